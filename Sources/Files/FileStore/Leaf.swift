import FileFormat
import Storage
import Wire

/// An object with the rows from `lower` up to the next leaf. The cache holds all its rows, or none.
final class Leaf {
    enum State {
        case absent, loading, loaded
        /// It could not be read at this time.
        case unreadable(since: UInt64)
    }

    let id: UInt64
    let lower: Bytes
    var state = State.absent
    /// Sorted by key, with all changes.
    private(set) var rows: [KeyValue] = []
    /// The memory that the rows take.
    private(set) var size = 0
    /// The keys that have changed since the last checkpoint began, and whether each existed then.
    var changed: [Bytes: Bool] = [:]
    /// True while a checkpoint writes it.
    var isWriting = false
    var lastUse: UInt64 = 0
    /// Called when it has been read.
    var waiting: [() -> Void] = []

    /// The memory of a row apart from its bytes.
    private static let rowOverhead = 96

    init(id: UInt64, lower: Bytes) { (self.id, self.lower) = (id, lower) }

    static func size(of row: KeyValue) -> Int { row.key.count + row.value.count + rowOverhead }

    var isLoaded: Bool { if case .loaded = state { true } else { false } }

    var isEvictable: Bool { isLoaded && changed.isEmpty && !isWriting && !RowKey.isResident(lower) }

    func fill(_ loaded: [KeyValue]) {
        (rows, size, state) = (loaded, loaded.reduce(0) { $0 + Self.size(of: $1) }, .loaded)
    }

    func evict() { (rows, size, state) = ([], 0, .absent) }

    /// The position of the first row whose key is not below this one.
    func position(of key: Bytes) -> Int {
        rows.withUnsafeBufferPointer { rows in
            var (low, high) = (0, rows.count)
            while low < high {
                let middle = (low + high) / 2
                if rows[middle].key < key { low = middle + 1 } else { high = middle }
            }
            return low
        }
    }

    subscript(key: Bytes) -> Bytes? {
        let index = position(of: key)
        return index < rows.count && rows[index].key == key ? rows[index].value : nil
    }

    /// Returns the former value.
    func replace(_ key: Bytes, with value: Bytes?) -> Bytes? {
        let index = position(of: key)
        let former = index < rows.count && rows[index].key == key ? rows[index] : nil
        size -= former.map(Self.size) ?? 0
        if let value {
            let row = KeyValue(former?.key ?? key, value)
            size += Self.size(of: row)
            if former == nil { rows.insert(row, at: index) } else { rows[index] = row }
        } else if former != nil {
            rows.remove(at: index)
        }
        return former?.value
    }
}

/// An operation needs rows that are being read. It must run again from its start; see `RowStore.whenLoaded`.
package struct RowsNotLoaded: Error, @unchecked Sendable {
    let leaf: Leaf
}
