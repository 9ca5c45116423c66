/// Re-export the stored format, which is a separate module.
@_exported import ImageFormat
