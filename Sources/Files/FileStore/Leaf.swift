import FileFormat
import Storage
import Wire

/// An object with the rows from `lower` up to the next leaf. The cache holds all its rows, or none.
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
    /// True while a checkpoint writes it.
    var isWriting = false
    var lastUse: UInt64 = 0
    /// Called when it has been read.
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
