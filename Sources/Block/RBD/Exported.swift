/// What programs do with open images, and what they know of others, is in a module of its own.
@_exported import ImageEngine
