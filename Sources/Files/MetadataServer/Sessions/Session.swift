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
    /// The client's permissions at every path; nil if they depend on the path.
    var uniformAccess: Access? = []
    /// The inodes on which the client has a capability. `directories` is the subset that might be directories.
    var inodes: Set<InodeNumber> = []
    var directories: Set<InodeNumber> = []
    /// The client's pending requests, by tid.
    var requests: [UInt64: Operation] = [:]
    /// The number of stored records of its completed requests and flushes.
    var completions = 0
    /// The newest epoch barrier that was sent to the client.
    var barrier: UInt32 = 0
    /// The sequence number of the newest outgoing message at the time of the last forced revocation. The session stays
    /// stale until the client has acknowledged that message.
    var lastForcedRevocation: UInt64 = 0
    /// The handlers to call when the eviction completes. Nil unless the client is being evicted.
    var afterEviction: [() -> Void]?

    init(id: UInt64, _ record: SessionRecord) { (self.id, self.record) = (id, record) }

    var name: String { "client.\(id)" + (record.metadata["hostname"].map { " on \(Text.short($0))" } ?? "") }
    var isStale: Bool { record.isStale == true }
    var isLinux: Bool { record.metadata["kernel_version"] != nil }
}
