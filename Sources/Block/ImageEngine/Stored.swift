/// Users of images see what is stored of them, which has a module of its own.
@_exported import ImageFormat
