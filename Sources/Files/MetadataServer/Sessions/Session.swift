import FileFormat
import Reports
import Wire

/// A client that has mounted the file system. After a takeover, the new server waits for it to reconnect.
final class Session {
    /// The client's global ID.
    let id: UInt64
    var record: SessionRecord
    /// Nil after a takeover, until the client has reconnected.
    var link: Link?
    var grants: PathGrants?
    /// Nil if its access depends on the path.
    var uniformAccess: Access? = []
    /// The inodes on which it has a capability, and those among them that may be directories.
    var inodes: Set<InodeNumber> = []
    var directories: Set<InodeNumber> = []
    /// The client's pending requests, by tid.
    var requests: [UInt64: Operation] = [:]
    /// The number of stored records of its completed requests and flushes.
    var completions = 0
    /// The newest epoch barrier that was sent to the client.
    var barrier: UInt32 = 0
    /// For a stale session: the sequence number of the message up to which revocations were forced.
    var lastForcedRevocation: UInt64 = 0
    /// The handlers to call when the eviction completes. Nil unless the client is being evicted.
    var afterEviction: [() -> Void]?

    init(id: UInt64, _ record: SessionRecord) { (self.id, self.record) = (id, record) }

    var name: String { "client.\(id)" + (record.metadata["hostname"].map { " on \(Text.short($0))" } ?? "") }
    var isStale: Bool { record.isStale == true }
    var isLinux: Bool { record.metadata["kernel_version"] != nil }
}
