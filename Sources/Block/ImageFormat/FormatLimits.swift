import Wire

/// Limits on the stored format of images.
package enum FormatLimits {
    /// The maximum length of an image name in bytes. The name is part of an object name (`rbd_id.NAME`), so the limit
    /// on object names may reduce it.
    package static let nameBytes = min(255, ObjectName.limit - ImageNaming.idPrefix.utf8.count)
    /// The maximum length of a snapshot name in bytes.
    package static let snapshotNameBytes = 255
    /// The maximum length of a namespace name in bytes.
    package static let namespaceBytes = 240
    /// The valid image sizes in bytes. Backup tools create empty images and resize them later.
    package static let size = ByteCount(0)...ByteCount(1 << 62)
    /// The maximum length of an image id in bytes.
    package static let idBytes = 64
    /// The maximum length of the data objects' name prefix in bytes.
    package static let prefixBytes = ObjectName.limit - 17
    /// The valid orders. The order is the base-2 logarithm of the object size.
    package static let order: ClosedRange<UInt8> = 12...25
    /// The smallest stripe unit. It ensures that each block of a clone maps to one block of its parent.
    package static let stripeUnit: UInt64 = 4096
    /// The valid stripe counts.
    package static let stripeCount: ClosedRange<UInt64> = 1...4096
    /// The maximum lengths of a metadata key and value in bytes.
    package static let metadataKeyBytes = 255
    package static let metadataValueBytes = 64 << 10
    /// The number of slow requests that an open image keeps. The next two values are their lifetime in nanoseconds, and
    /// the age at which a pending request is also listed.
    package static let slowRequests = 8
    package static let slowRequestRetentionNanoseconds: UInt64 = 600_000_000_000
    package static let slowPendingNanoseconds: UInt64 = 100_000_000
    /// How many images in use by Ceph clients an OSD reports, and the bytes of each entry.
    package static let imageUses = 1024
    package static let maxImageUseBytes = 4096
}
