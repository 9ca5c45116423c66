/// The limits of a file system.
package enum FileLimits {
    /// The maximum lengths in bytes of a name and of a symbolic link's target.
    package static let (name, linkTarget) = (255, 4096)
    /// The maximum length in bytes of a path in a request.
    package static let path = 1 << 16
    /// How many directories may be nested.
    package static let depth = 4096
    /// The maximum number of hard links to a file.
    package static let links: UInt32 = 1 << 20
    /// How many hard links an inode records besides the newest.
    package static let otherLinks = 15
    /// The maximum total size of a file's extended attributes. It is slightly above Linux's limit for one value.
    package static let attributes = 68 << 10
    /// A file is a series of objects of this size.
    package static let objectSize: UInt64 = 4 << 20
    /// The maximum number of snapshots of a subvolume.
    package static let snapshots = 1000
    /// The maximum size in bytes of a subvolume's record, including its snapshots and all custom metadata.
    package static let subvolumeRecord = 512 << 10

    /// Rounds a size up to a multiple of `objectSize`.
    package static func roundUpToObjectSize(_ size: UInt64) -> UInt64 {
        (size + objectSize - 1) / objectSize * objectSize
    }
}

/// Why an operation on a file system fails.
package struct FileError: Error, Equatable, CustomStringConvertible {
    package var errno: Int32
    /// For administrators. Clients get only the errno.
    package var description: String

    package init(_ errno: Int32, _ description: String = "") { (self.errno, self.description) = (errno, description) }
}
