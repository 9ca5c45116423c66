/// Re-export the module for opening and inspecting images.
@_exported import ImageEngine
