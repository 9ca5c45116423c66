import FileFormat
import Reports
import Wire

/// A client that has mounted the file system. A successor finds its record, and waits for it to reconnect.
final class Session {
    /// The client's global ID.
    let id: UInt64
    var record: SessionRecord
    /// Nil until it has reconnected.
    var link: Link?
    var grants: PathGrants?
    /// Nil if its access depends on the path.
    var uniformAccess: Access? = []
    /// The inodes on which it has a capability, and those among them that may be directories.
    var inodes: Set<InodeNumber> = []
    var directories: Set<InodeNumber> = []
    /// Its requests that wait, by tid.
    var requests: [UInt64: Operation] = [:]
    /// The number of its rows for executed requests and flushes.
    var completions = 0
    /// The newest barrier that it was told.
    var barrier: UInt32 = 0
    /// While it is stale: the last message that has taken bits from it.
    var lastEnforced: UInt64 = 0
    /// Called when its eviction is complete; nil unless that has begun.
    var afterEviction: [() -> Void]?

    init(id: UInt64, _ record: SessionRecord) { (self.id, self.record) = (id, record) }

    var name: String { "client.\(id)" + (record.metadata["hostname"].map { " on \(Text.short($0))" } ?? "") }
    var isStale: Bool { record.isStale == true }
    var isLinux: Bool { record.metadata["kernel_version"] != nil }
}
