import FileFormat
import Storage
import Wire

/// A RADOS object that stores the rows from the key `lower` up to the start of the next leaf. A leaf is always loaded
/// and evicted as a whole.
final class Leaf {
    enum State {
        case absent, loading, loaded
        /// The last read failed at the given time.
        case unreadable(since: UInt64)
    }

    let id: UInt64
    let lower: Bytes
    var state = State.absent
    /// The current rows, including changes that no checkpoint has written yet.
    var rows = PackedRows()
    /// The keys that have changed since the last checkpoint began, and whether each existed then.
    var changed: [Bytes: Bool] = [:]
    /// True while a checkpoint is writing this leaf.
    var isWriting = false
    var lastUse: UInt64 = 0
    /// The callbacks to run when the read of this leaf ends.
    var waiting: [() -> Void] = []

    init(id: UInt64, lower: Bytes) { (self.id, self.lower) = (id, lower) }

    var size: Int { rows.size }

    var isLoaded: Bool { if case .loaded = state { true } else { false } }

    var isEvictable: Bool { isLoaded && changed.isEmpty && !isWriting && !RowKey.isResident(lower) }

    func fill(_ loaded: [KeyValue]) { (rows, state) = (PackedRows(loaded), .loaded) }

    func evict() {
        precondition(isEvictable, "leaf \(id) is evicted with unwritten or resident rows")
        (rows, state) = (PackedRows(), .absent)
    }
}

/// An operation needs rows that are being read. It must run again from its start; see `RowStore.whenLoaded`.
package struct RowsNotLoaded: Error, @unchecked Sendable {
    let leaf: Leaf
}
