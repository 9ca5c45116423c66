import Wire

/// The limits of what is stored of images, in one place.
package enum FormatLimits {
    /// Bytes of an image's name. The name is part of the name of an object (`rbd_id.NAME`), so it is shorter while object
    /// names are limited to less than both need.
    package static let nameBytes = min(255, ObjectName.limit - ImageNaming.idPrefix.utf8.count)
    /// Bytes of a snapshot's name.
    package static let snapshotNameBytes = 255
    /// Bytes of the name of a namespace.
    package static let namespaceBytes = 240
    /// Bytes of an image. Backup tools make one without any, and give it a size later.
    package static let size = ByteCount(0)...ByteCount(1 << 62)
    /// Bytes of an image's id.
    package static let idBytes = 64
    /// Bytes of what the names of its data objects begin with.
    package static let prefixBytes = ObjectName.limit - 17
    /// Bytes of a data object, as a power of two.
    package static let order: ClosedRange<UInt8> = 12...25
    /// Bytes that stand together in an object, at least, where an image is striped: so a block of a clone is one of its parent.
    package static let stripeUnit: UInt64 = 4096
    /// Objects that an image is striped over.
    package static let stripeCount: ClosedRange<UInt64> = 1...4096
    /// Bytes of a key of metadata, and of a value.
    package static let metadataKeyBytes = 255
    package static let metadataValueBytes = 64 << 10
    /// Requests of an open image that are remembered because they took longest, for how many nanoseconds, and how long one that has not
    /// ended takes to be named with them.
    package static let slowRequests = 8
    package static let slowNanoseconds: UInt64 = 600_000_000_000
    package static let longNanoseconds: UInt64 = 100_000_000
    /// Images in use by Ceph's clients that an OSD reports, and bytes of what it says about one of them.
    package static let imageUses = 1024
    package static let useBytes = 4096
}
