import Wire

/// A sorted map, stored in pieces of limited length. An insertion moves only the later entries of one piece. The cost
/// of reading a range is proportional to the number of entries in the range.
struct OrderedKeys<Value: Sendable>: Sendable {
    struct Entry: Sendable {
        fileprivate let keyPrefix: KeyPrefix
        let key: Bytes
        var value: Value
    }

    /// The position of an entry. The cursor after the last entry is in a piece that does not exist.
    struct Cursor: Equatable, Sendable {
        fileprivate var piece: Int
        fileprivate var index: Int
    }

    /// The first bytes of a key as numbers, padded with zeros. They decide most comparisons without a look at the key.
    fileprivate struct KeyPrefix: Sendable {
        let high: UInt64
        let low: UInt64

        init(_ key: Bytes) {
            (high, low) = key.withUnsafeBytes { bytes in
                if bytes.count >= 16 {
                    return (
                        UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: 0, as: UInt64.self)),
                        UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
                    )
                }
                var parts: (UInt64, UInt64) = (0, 0)
                withUnsafeMutableBytes(of: &parts) { $0.copyMemory(from: bytes) }
                return (UInt64(bigEndian: parts.0), UInt64(bigEndian: parts.1))
            }
        }
    }

    private static var maxEntriesPerPiece: Int { 128 }

    /// No piece is empty.
    private var pieces: [[Entry]] = []

    var isEmpty: Bool { pieces.isEmpty }

    // MARK: - Finding

    /// The cursor of the first entry at or after the key.
    func cursor(of key: Bytes) -> Cursor {
        let cursor = position(of: key, KeyPrefix(key))
        guard cursor.piece < pieces.count, cursor.index == pieces[cursor.piece].count else { return cursor }
        return Cursor(piece: cursor.piece + 1, index: 0)
    }

    /// The entry at a cursor; nil after the last.
    subscript(cursor: Cursor) -> Entry? { cursor.piece < pieces.count ? pieces[cursor.piece][cursor.index] : nil }

    /// The cursor of the next entry.
    func cursor(after cursor: Cursor) -> Cursor {
        cursor.index + 1 < pieces[cursor.piece].count
            ? Cursor(piece: cursor.piece, index: cursor.index + 1) : Cursor(piece: cursor.piece + 1, index: 0)
    }

    /// The value of a key.
    subscript(key: Bytes) -> Value? {
        guard let entry = self[cursor(of: key)], entry.key == key else { return nil }
        return entry.value
    }

    /// The last entry before the key.
    func last(before key: Bytes) -> Entry? {
        let cursor = position(of: key, KeyPrefix(key))
        if cursor.index > 0 { return pieces[cursor.piece][cursor.index - 1] }
        return cursor.piece > 0 ? pieces[cursor.piece - 1].last : nil
    }

    /// The key's position or insertion point: in the last piece that starts at or before the key, perhaps at its end.
    private func position(of key: Bytes, _ keyPrefix: KeyPrefix) -> Cursor {
        var low = 0, high = pieces.count - 1
        while low < high {
            let middle = (low + high + 1) / 2
            if Self.isAfter(pieces[middle][0], key, keyPrefix) { high = middle - 1 } else { low = middle }
        }
        guard low < pieces.count else { return Cursor(piece: 0, index: 0) }
        let index = pieces[low].withUnsafeBufferPointer { piece in
            // New keys often come last.
            guard !Self.isBefore(piece[piece.count - 1], key, keyPrefix) else { return piece.count }
            var low = 0, high = piece.count - 1
            while low < high {
                let middle = (low + high) / 2
                if Self.isBefore(piece[middle], key, keyPrefix) { low = middle + 1 } else { high = middle }
            }
            return low
        }
        return Cursor(piece: low, index: index)
    }

    private static func isBefore(_ entry: Entry, _ key: Bytes, _ keyPrefix: KeyPrefix) -> Bool {
        if entry.keyPrefix.high != keyPrefix.high { return entry.keyPrefix.high < keyPrefix.high }
        if entry.keyPrefix.low != keyPrefix.low { return entry.keyPrefix.low < keyPrefix.low }
        return entry.key < key
    }

    private static func isAfter(_ entry: Entry, _ key: Bytes, _ keyPrefix: KeyPrefix) -> Bool {
        if entry.keyPrefix.high != keyPrefix.high { return entry.keyPrefix.high > keyPrefix.high }
        if entry.keyPrefix.low != keyPrefix.low { return entry.keyPrefix.low > keyPrefix.low }
        return key < entry.key
    }

    // MARK: - Changing

    mutating func set(_ key: Bytes, _ value: Value) {
        let keyPrefix = KeyPrefix(key)
        let cursor = position(of: key, keyPrefix)
        let entry = Entry(keyPrefix: keyPrefix, key: key, value: value)
        guard cursor.piece < pieces.count else { return pieces.append([entry]) }
        if cursor.index < pieces[cursor.piece].count, pieces[cursor.piece][cursor.index].key == key {
            pieces[cursor.piece][cursor.index].value = value
            return
        }
        pieces[cursor.piece].insert(entry, at: cursor.index)
        if pieces[cursor.piece].count > Self.maxEntriesPerPiece { split(cursor.piece, at: cursor.index) }
    }

    /// Splits a piece in halves. If it has grown at its end, splits it there, because it will probably grow there
    /// again.
    private mutating func split(_ piece: Int, at index: Int) {
        let count = pieces[piece].count
        let middle = index == count - 1 ? count - 1 : count / 2
        pieces.insert(Array(pieces[piece][middle...]), at: piece + 1)
        pieces[piece].removeLast(count - middle)
    }

    /// Removes the entries from `lower` on and before `upper`.
    mutating func removeRange(_ lower: Bytes, _ upper: Bytes) {
        guard lower < upper else { return }
        let start = cursor(of: lower), end = cursor(of: upper)
        guard start != end else { return }
        if start.piece == end.piece {
            pieces[start.piece].removeSubrange(start.index..<end.index)
        } else {
            if end.index > 0 { pieces[end.piece].removeSubrange(..<end.index) }
            pieces[start.piece].removeSubrange(start.index...)
            pieces.removeSubrange(start.piece + 1..<end.piece)
        }
        if pieces[start.piece].isEmpty { pieces.remove(at: start.piece) }
    }
}
