import Glibc
import Wire

/// The newest change of each of many keys, found by the key's hash. It refers to the memory of logged batches, which
/// its owner must keep.
///
/// Sendable: that memory never changes.
struct NewestChanges: @unchecked Sendable {
    struct Change {
        var key: UnsafeRawBufferPointer
        /// Nil removes the key.
        var value: UnsafeRawBufferPointer?
        /// The sequence number of this change; negative if it is obsolete.
        var sequence: Int
        /// The key's hash.
        var hash: UInt32
    }

    private(set) var changes: [Change] = []
    /// Indices in `changes` plus one, by hash; 0 for none. At least twice as many as there are changes.
    private var table = [UInt32](repeating: 0, count: 1 << 12)

    mutating func put(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer?, sequence: Int = 0) {
        let hash = Checksum.crc32c(key)
        let slot = slot(of: key, hash)
        guard table[slot] == 0 else {
            changes[Int(table[slot]) - 1].value = value
            changes[Int(table[slot]) - 1].sequence = sequence
            return
        }
        changes.append(Change(key: key, value: value, sequence: sequence, hash: hash))
        table[slot] = UInt32(changes.count)
        if changes.count * 2 > table.count { grow() }
    }

    func change(of key: UnsafeRawBufferPointer) -> Change? {
        let number = table[slot(of: key, Checksum.crc32c(key))]
        return number == 0 ? nil : changes[Int(number) - 1]
    }

    /// The slot that has the key, or the free one where it belongs.
    private func slot(of key: UnsafeRawBufferPointer, _ hash: UInt32) -> Int {
        var slot = Int(hash) & (table.count - 1)
        while table[slot] != 0 {
            let index = Int(table[slot]) - 1
            if changes[index].hash == hash, Self.compare(changes[index].key, key) == 0 { break }
            slot = (slot + 1) & (table.count - 1)
        }
        return slot
    }

    private mutating func grow() {
        table = [UInt32](repeating: 0, count: table.count * 4)
        for (index, change) in changes.enumerated() {
            var slot = Int(change.hash) & (table.count - 1)
            while table[slot] != 0 { slot = (slot + 1) & (table.count - 1) }
            table[slot] = UInt32(index + 1)
        }
    }

    /// Negative if the left key sorts first, 0 if the keys are equal.
    static func compare(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Int {
        guard let first = left.baseAddress, let second = right.baseAddress else { return left.count - right.count }
        let compared = memcmp(first, second, min(left.count, right.count))
        return compared == 0 ? left.count - right.count : Int(compared)
    }
}
