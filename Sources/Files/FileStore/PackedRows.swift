import Glibc
import Storage
import Wire

/// Rows that are sorted by key, in one buffer. Reading a row copies it.
struct PackedRows: RandomAccessCollection {
    private struct Slot {
        var offset: UInt32
        var keyCount: UInt32
        var valueCount: UInt32

        var key: Range<Int> { Int(offset)..<Int(offset + keyCount) }
        var value: Range<Int> { key.upperBound..<key.upperBound + Int(valueCount) }
    }

    private var slots: [Slot] = []
    /// The keys and values. It is compacted when more than half of it is garbage.
    private var buffer: [UInt8] = []
    private var usedBytes = 0

    init() {}

    /// The rows must be sorted.
    init(_ rows: [KeyValue]) {
        slots.reserveCapacity(rows.count)
        buffer.reserveCapacity(rows.reduce(0) { $0 + $1.key.count + $1.value.count })
        for row in rows { slots.append(append(row.key, row.value)) }
    }

    var startIndex: Int { 0 }
    var endIndex: Int { slots.count }

    /// The memory use in bytes after compaction.
    var size: Int { usedBytes + slots.count * MemoryLayout<Slot>.stride }

    static func size(of row: KeyValue) -> Int { row.key.count + row.value.count + MemoryLayout<Slot>.stride }

    subscript(index: Int) -> KeyValue {
        let slot = slots[index], both = copy(slot.key.lowerBound..<slot.value.upperBound)
        return KeyValue(both[0..<slot.key.count], both[slot.key.count..<both.count])
    }

    /// Returns the index of the first row with a key >= `key`, and whether that row is an exact match.
    func search(_ key: Bytes) -> (index: Int, isFound: Bool) {
        key.withUnsafeBytes { key in
            buffer.withUnsafeBytes { buffer in
                var (low, high) = (0, slots.count)
                while low < high {
                    let middle = (low + high) / 2, order = Self.compare(.init(rebasing: buffer[slots[middle].key]), key)
                    if order == 0 { return (middle, true) }
                    if order < 0 { low = middle + 1 } else { high = middle }
                }
                return (low, false)
            }
        }
    }

    func value(of key: Bytes) -> Bytes? {
        let (index, isFound) = search(key)
        return isFound ? copy(slots[index].value) : nil
    }

    /// Returns the previous value.
    mutating func replace(_ key: Bytes, with value: Bytes?) -> Bytes? {
        let (index, isFound) = search(key), previous = isFound ? copy(slots[index].value) : nil
        usedBytes -= previous.map { key.count + $0.count } ?? 0
        if let value {
            let slot = append(key, value)
            if isFound { slots[index] = slot } else { slots.insert(slot, at: index) }
        } else if isFound {
            slots.remove(at: index)
        }
        if buffer.count > 2 * usedBytes + 4096 { compact() }
        return previous
    }

    /// Frees the memory beyond `size`.
    mutating func compact() {
        var packed: [UInt8] = []
        packed.reserveCapacity(usedBytes)
        slots = slots.map { slot in
            defer { packed += buffer[slot.key.lowerBound..<slot.value.upperBound] }
            return Slot(offset: UInt32(packed.count), keyCount: slot.keyCount, valueCount: slot.valueCount)
        }
        buffer = packed
    }

    private mutating func append(_ key: Bytes, _ value: Bytes) -> Slot {
        let slot = Slot(offset: UInt32(buffer.count), keyCount: UInt32(key.count), valueCount: UInt32(value.count))
        key.withUnsafeBytes { buffer += $0 }
        value.withUnsafeBytes { buffer += $0 }
        usedBytes += key.count + value.count
        return slot
    }

    private func copy(_ range: Range<Int>) -> Bytes {
        buffer.withUnsafeBytes { Bytes(copying: .init(rebasing: $0[range])) }
    }

    private static func compare(_ one: UnsafeRawBufferPointer, _ other: UnsafeRawBufferPointer) -> Int {
        guard let left = one.baseAddress, let right = other.baseAddress else { return one.count - other.count }
        let order = Int(memcmp(left, right, Swift.min(one.count, other.count)))
        return order != 0 ? order : one.count - other.count
    }
}
