import Wire

/// Where an OSD's store is, so that administrators can find the disk.
public struct StoreLocation: Hashable, Sendable, WireRecord {
    /// The directory on the OSD's machine.
    public var directory: String
    /// The name of the underlying block device, such as `sdb1`; empty if the file system has none of its own.
    public var device: String

    /// The maximum size in bytes of the directory or device name. Longer names are not sent.
    public static let limit = 1024

    public init(directory: String, device: String) { (self.directory, self.device) = (directory, device) }

    public init(fields: inout Fields<Self>) throws(WireError) {
        directory = try fields.next(\.directory, atMost: Self.limit)
        device = try fields.next(\.device, atMost: Self.limit)
    }
}
