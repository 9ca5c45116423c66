import CRUSH
import Wire

/// The keys of a file system's rows. Numbers are big-endian, so keys sort as the numbers do.
///
/// | key | value |
/// |---|---|
/// | 0, `s`, client | `SessionRecord` |
/// | 0, `r` or `f`, client, tid | a request or a flush that was executed: the inode of its result |
/// | 0, `v`, subvolume | `Subvolume` |
/// | 0, `x`, subvolume | a `Subvolume` that is moving to another rank |
/// | 0, `p`, subvolume | `RankAssignment`, only at rank 0 |
/// | 0, `u`, subvolume | `Usage` |
/// | 0, `q`, group name | `GroupQuota` |
/// | 0, `n` | the next free range |
/// | 1, inode | empty: the inode needs a truncation or a purge |
/// | 2, range, `i`, index | a generation and an `Inode` |
/// | 2, range, `d`, index, hash, name | a generation and a `DirectoryEntry` |
/// | the same with `I` or `D`, then 0 and a generation | an older value, which snapshots up to that generation need |
package enum RowKey {
    package enum Completion: UInt8, CaseIterable {
        case request = 0x72
        case flush = 0x66
    }

    package enum Kind: UInt8 {
        case inode = 0x69
        case entry = 0x64
    }

    /// Whether a row always stays in memory. This is true for keys that begin with the byte 0.
    package static func isResident(_ key: Bytes) -> Bool { key.isEmpty || key[0] == 0 }

    package static let sessions = Bytes([0, 0x73])
    package static let subvolumes = Bytes([0, 0x76])
    package static let assignments = Bytes([0, 0x70])
    package static let groupQuotas = Bytes([0, 0x71])
    package static let nextRange = Bytes([0, 0x6e])
    package static let work = Bytes([1])

    package static func session(_ client: UInt64) -> Bytes { sessions.appending(client, bytes: 8) }
    package static func subvolume(_ id: UInt32) -> Bytes { subvolumes.appending(UInt64(id), bytes: 3) }
    package static func exporting(_ id: UInt32) -> Bytes { Bytes([0, 0x78]).appending(UInt64(id), bytes: 3) }
    package static func assignment(_ id: UInt32) -> Bytes { assignments.appending(UInt64(id), bytes: 3) }
    package static func work(inRange range: UInt32) -> Bytes { work.appending(UInt64(range), bytes: 3) }
    package static func groupQuota(_ group: Name) -> Bytes { Bytes(joining: [groupQuotas, Bytes(group.text)]) }
    package static func usage(_ id: UInt32) -> Bytes { Bytes([0, 0x75]).appending(UInt64(id), bytes: 3) }
    package static func work(_ inode: InodeNumber) -> Bytes { work.appending(inode.rawValue, bytes: 6) }

    package static func completions(_ kind: Completion) -> Bytes { Bytes([0, kind.rawValue]) }

    package static func completions(_ kind: Completion, of client: UInt64) -> Bytes {
        completions(kind).appending(client, bytes: 8)
    }

    package static func completion(_ kind: Completion, of client: UInt64, tid: UInt64) -> Bytes {
        completions(kind, of: client).appending(tid, bytes: 8)
    }

    // MARK: The tree

    private static let kindOffset = 4
    private static let historyBit: UInt8 = 0x20
    /// The length of an inode's key, and of an entry's key without the name.
    private static let (inodeLength, entryLength) = (8, 11)
    private static let historySuffix = 9

    /// The prefix of all rows of a range.
    package static func rows(ofRange range: UInt32) -> Bytes { Bytes([2]).appending(UInt64(range), bytes: 3) }

    package static func rows(_ kind: Kind, ofRange range: UInt32) -> Bytes {
        rows(ofRange: range).appending(UInt64(kind.rawValue), bytes: 1)
    }

    package static func inode(_ number: InodeNumber) -> Bytes { .encoding(capacity: 8) { $0.write(.inode, number) } }

    package static func entries(of directory: InodeNumber) -> Bytes {
        .encoding(capacity: 8) { $0.write(.entry, directory) }
    }

    /// The key of a directory entry. The name's hash precedes the name, because clients expect listings in hash order.
    package static func entry(_ name: Bytes, in directory: InodeNumber, hash: UInt32? = nil) -> Bytes {
        .encoding(capacity: entryLength + name.count) { w in
            w.write(.entry, directory)
            w.write(UInt64(hash ?? name.withUnsafeBytes { StringHash.rjenkins($0) }), bytes: 3)
            w.writeRaw(name)
        }
    }

    /// The inode number in a key. For a directory entry, it is that of the directory.
    package static func owner(of key: Bytes) -> InodeNumber {
        InodeNumber(range: UInt32(key.number(at: 1, bytes: 3)), index: UInt32(key.number(at: kindOffset + 1, bytes: 3)))
    }

    package static func name(ofEntry key: Bytes) -> Bytes { key[min(entryLength, key.count)..<key.count] }

    /// Returns nil for a history key.
    package static func kind(of key: Bytes) -> Kind? {
        key.count >= inodeLength ? Kind(rawValue: key[kindOffset]) : nil
    }

    /// The kind of row that a history key refers to. Returns nil for other keys.
    package static func kind(ofHistory key: Bytes) -> Kind? {
        guard key.count >= inodeLength + historySuffix, kind(of: key) == nil else { return nil }
        return Kind(rawValue: key[kindOffset] ^ historyBit)
    }

    /// Converts a live key or prefix to the matching history prefix. Given a history prefix, it converts in the other
    /// direction.
    package static func togglingHistory(_ key: Bytes) -> Bytes {
        var bytes = key.array
        bytes[kindOffset] ^= historyBit
        return Bytes(bytes)
    }

    package static func history(_ key: Bytes, upTo generation: UInt64) -> Bytes {
        togglingHistory(key).appending(0, bytes: 1).appending(generation, bytes: 8)
    }

    /// Splits a history key into the live key and the generation. This is the inverse of `history`.
    package static func parts(ofHistory key: Bytes) -> (key: Bytes, generation: UInt64) {
        (togglingHistory(key[0..<key.count - historySuffix]), key.number(at: key.count - 8, bytes: 8))
    }
}

extension ByteWriter {
    fileprivate mutating func write(_ value: UInt64, bytes count: Int) {
        for index in (0..<count).reversed() { writeU8(UInt8(truncatingIfNeeded: value >> UInt64(8 * index))) }
    }

    fileprivate mutating func write(_ kind: RowKey.Kind, _ number: InodeNumber) {
        writeU8(2)
        write(UInt64(number.range), bytes: 3)
        writeU8(kind.rawValue)
        write(UInt64(number.index), bytes: 3)
    }
}

extension Bytes {
    fileprivate func appending(_ value: UInt64, bytes: Int) -> Bytes {
        .encoding(capacity: count + bytes) { w in
            w.writeRaw(self)
            w.write(value, bytes: bytes)
        }
    }

    /// The big-endian number at an offset. Bytes beyond the end count as zeros.
    package func number(at offset: Int, bytes: Int) -> UInt64 {
        (offset..<offset + bytes).reduce(0) { $0 << 8 | ($1 < count ? UInt64(self[$1]) : 0) }
    }

    package func starts(with prefix: Bytes) -> Bool { count >= prefix.count && self[0..<prefix.count] == prefix }

    /// The smallest key that sorts after this one.
    package var successor: Bytes { appending(0, bytes: 1) }
}
