import KeyValueStore
import Wire

/// A change of a key: the new value, or nil for a removal.
package struct KeyChange: Equatable, Sendable {
    package var key: Bytes
    package var value: Bytes?

    package init(key: Bytes, value: Bytes?) {
        self.key = key
        self.value = value
    }
}

/// The newest change of each of many keys, in the order of the keys.
///
/// For reads of changes that the metadata store does not have yet.
package struct KeyTable: Sendable {
    fileprivate var changes = OrderedKeys<Bytes?>()
    /// Removed ranges. Any change within such a range is newer than the removal.
    fileprivate var removed = KeyRanges()

    package init() {}

    /// Adds the changes of a batch to keys that begin with `kind`, and keeps the batch's memory.
    mutating func apply(_ batch: KeyBatch, to kind: UInt8) {
        batch.forEachShared(beginningWith: kind) {
            set($0, $1)
        } removingRange: {
            removeRange(KeyRange($0, $1))
        }
    }

    /// Records a change; nil removes the key.
    package mutating func set(_ key: Bytes, _ value: Bytes?) { changes.set(key, value) }

    /// Records that the keys of a range are removed.
    package mutating func removeRange(_ range: KeyRange) {
        changes.removeRange(range.lower, range.upper)
        removed.insert(range)
    }

    /// The change of a key, if there is one.
    package func change(of key: Bytes) -> KeyChange? {
        if let value = changes[key] { return KeyChange(key: key, value: value) }
        return removed.range(of: key) == nil ? nil : KeyChange(key: key, value: nil)
    }
}

/// Combines several tables, each newer than the one before, for a range of keys: the newest change of each key, in
/// order. A caller that stops early pays only for what it has read.
package struct MergedChangeCursor {
    private struct Source {
        let table: KeyTable
        /// The cursor and key of the table's next change; the key is nil when none is left in the range.
        var cursor: OrderedKeys<Bytes?>.Cursor
        var key: Bytes?

        init(_ table: KeyTable, from lower: Bytes, to upper: Bytes) {
            self.table = table
            cursor = table.changes.cursor(of: lower)
            refreshKey(before: upper)
        }

        mutating func refreshKey(before upper: Bytes) {
            key = table.changes[cursor].flatMap { $0.key < upper ? $0.key : nil }
        }
    }

    /// The newest table first.
    private var sources: [Source]
    private let upper: Bytes
    /// The next change.
    package private(set) var first: KeyChange?

    /// The changes of keys from `lower` on and before `upper`.
    package init(_ tables: [KeyTable], from lower: Bytes, to upper: Bytes) {
        sources = tables.reversed().map { Source($0, from: lower, to: upper) }
        self.upper = upper
        findFirst()
    }

    /// Moves to the next change.
    package mutating func removeFirst() {
        guard let key = first?.key else { return }
        for index in sources.indices where sources[index].key == key {
            sources[index].cursor = sources[index].table.changes.cursor(after: sources[index].cursor)
            sources[index].refreshKey(before: upper)
        }
        findFirst()
    }

    /// A removed range that contains the key. If there is a change of the key, that is newer.
    package func removal(of key: Bytes) -> KeyRange? {
        for source in sources {
            if let range = source.table.removed.range(of: key) { return range }
        }
        return nil
    }

    private mutating func findFirst() {
        first = nil
        while let (key, index) = leastKey {
            let newer = sources[..<index].lazy.compactMap { $0.table.removed.range(of: key) }.first
            guard let newer else {
                first = sources[index].table.changes[sources[index].cursor].map { KeyChange(key: key, value: $0.value) }
                return
            }
            // Skip the whole range, which a newer table has removed. It may hold many more keys.
            sources[index].cursor = sources[index].table.changes.cursor(of: newer.upper)
            sources[index].refreshKey(before: upper)
        }
    }

    /// The smallest next key of all tables, and the newest table that has it.
    private var leastKey: (key: Bytes, source: Int)? {
        var least: (key: Bytes, source: Int)?
        for (index, source) in sources.enumerated() {
            guard let key = source.key else { continue }
            if let found = least, !(key < found.key) { continue }
            least = (key, index)
        }
        return least
    }
}
