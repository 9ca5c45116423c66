import KeyValueStore
import Wire

/// The key changes of consecutive journal records, as they were logged. They are sorted first, because the metadata
/// store ingests millions of sorted keys many times faster. The last change of a key wins.
package struct LoggedKeys: Sendable {
    private typealias Change = NewestChanges.Change

    /// The sort key of a change.
    private struct SortKey {
        /// The first bytes of the key as numbers, padded with zeros. They decide nearly every comparison without a look
        /// at the key.
        var order: (UInt64, UInt64, UInt64, UInt64)
        /// Bytes of the key.
        var count: UInt32
        /// The index of the change.
        var index: UInt32
    }

    private struct Removal {
        var range: KeyRange
        var sequence: Int
    }

    /// The batches, in the order of the records.
    package private(set) var batches: [KeyBatch] = []
    /// Bytes of the batches.
    package private(set) var bytes = 0

    package init() {}

    /// Appends the changes of the next record.
    package mutating func append(_ batch: KeyBatch) {
        batches.append(batch)
        bytes += batch.bytes.count
    }

    /// The combined result: first the removed ranges, then the changes of keys in order. No change is older than a
    /// removed range that contains it.
    package func inOrder() -> KeyBatch {
        var newest = NewestChanges()
        var removals: [Removal] = []
        var sequence = 0
        for batch in batches {
            batch.forEach { key, value in
                newest.put(key, value, sequence: sequence)
                sequence += 1
            } removingRange: { lower, upper in
                let range = KeyRange(Bytes(copying: lower), Bytes(copying: upper))
                // If the same range is removed again and again, with keys set in between, only the last removal counts.
                if removals.last?.range == range { removals.removeLast() }
                removals.append(Removal(range: range, sequence: sequence))
                sequence += 1
            }
        }
        var changes = newest.changes
        var sortKeys = changes.enumerated().map { index, change in
            SortKey(order: Self.sortPrefix(change.key), count: UInt32(change.key.count), index: UInt32(index))
        }
        // The keys point into the batches' memory, which must stay alive until the end.
        return withExtendedLifetime(batches) {
            changes.withUnsafeBufferPointer { all in sortKeys.sort { Self.isBefore($0, $1, in: all) } }
            var writer = KeyBatchWriter(capacity: bytes + 1024)
            for removal in removals {
                writer.removeRange(removal.range.lower, removal.range.upper)
                Self.drop(from: &changes, whatIn: removal, sortKeys)
            }
            for sortKey in sortKeys {
                let change = changes[Int(sortKey.index)]
                if change.sequence >= 0 { writer.put(change.key, change.value) }
            }
            return writer.finish()
        }
    }

    private static let ordered = 32

    private static func sortPrefix(_ key: UnsafeRawBufferPointer) -> (UInt64, UInt64, UInt64, UInt64) {
        var order: (UInt64, UInt64, UInt64, UInt64) = (0, 0, 0, 0)
        withUnsafeMutableBytes(of: &order) {
            $0.copyMemory(from: UnsafeRawBufferPointer(rebasing: key.prefix(ordered)))
        }
        return (
            UInt64(bigEndian: order.0), UInt64(bigEndian: order.1), UInt64(bigEndian: order.2),
            UInt64(bigEndian: order.3)
        )
    }

    private static func isBefore(_ left: SortKey, _ right: SortKey, in changes: UnsafeBufferPointer<Change>) -> Bool {
        if left.order.0 != right.order.0 { return left.order.0 < right.order.0 }
        if left.order.1 != right.order.1 { return left.order.1 < right.order.1 }
        if left.order.2 != right.order.2 { return left.order.2 < right.order.2 }
        if left.order.3 != right.order.3 { return left.order.3 < right.order.3 }
        // If one key ends within these bytes, the other can only continue with zeros.
        if min(left.count, right.count) <= UInt32(ordered) { return left.count < right.count }
        return NewestChanges.compare(changes[Int(left.index)].key, changes[Int(right.index)].key) < 0
    }

    /// Marks the changes in a removed range that are older than the removal.
    private static func drop(from changes: inout [Change], whatIn removal: Removal, _ sortKeys: [SortKey]) {
        removal.range.lower.withUnsafeBytes { lower in
            removal.range.upper.withUnsafeBytes { upper in
                var low = 0, high = sortKeys.count
                while low < high {
                    let middle = (low + high) / 2
                    if NewestChanges.compare(changes[Int(sortKeys[middle].index)].key, lower) < 0 {
                        low = middle + 1
                    } else {
                        high = middle
                    }
                }
                while low < sortKeys.count, NewestChanges.compare(changes[Int(sortKeys[low].index)].key, upper) < 0 {
                    let index = Int(sortKeys[low].index)
                    if changes[index].sequence < removal.sequence { changes[index].sequence = -1 }
                    low += 1
                }
            }
        }
    }
}
