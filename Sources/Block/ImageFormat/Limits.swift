import Wire

/// Limits on the stored format of images.
package enum FormatLimits {
    /// Bytes of an image's name. It is part of an object name (`rbd_id.NAME`), so the limit on object names may reduce
    /// it.
    package static let nameBytes = min(255, ObjectName.limit - ImageNaming.idPrefix.utf8.count)
    /// Bytes of a snapshot's name.
    package static let snapshotNameBytes = 255
    /// Bytes of the name of a namespace.
    package static let namespaceBytes = 240
    /// Bytes of an image. Backup tools create empty images and resize them later.
    package static let size = ByteCount(0)...ByteCount(1 << 62)
    /// Bytes of an image's id.
    package static let idBytes = 64
    /// Bytes of the name prefix of data objects.
    package static let prefixBytes = ObjectName.limit - 17
    /// Bytes of a data object, as a power of two.
    package static let order: ClosedRange<UInt8> = 12...25
    /// The smallest stripe unit. It ensures that each block of a clone maps to one block of its parent.
    package static let stripeUnit: UInt64 = 4096
    /// Objects that an image is striped over.
    package static let stripeCount: ClosedRange<UInt64> = 1...4096
    /// Bytes of a key of metadata, and of a value.
    package static let metadataKeyBytes = 255
    package static let metadataValueBytes = 64 << 10
    /// How many slow requests an open image keeps, for how many nanoseconds, and after how long a pending request is
    /// listed with them.
    package static let slowRequests = 8
    package static let slowNanoseconds: UInt64 = 600_000_000_000
    package static let longNanoseconds: UInt64 = 100_000_000
    /// How many images in use by Ceph clients an OSD reports, and the bytes of each entry.
    package static let imageUses = 1024
    package static let useBytes = 4096
}
