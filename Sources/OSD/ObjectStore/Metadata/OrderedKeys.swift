import Wire

/// A sorted map, in pieces of limited length. An insertion moves only what follows in its piece, and reading a range
/// costs only what is in it.
struct OrderedKeys<Value: Sendable>: Sendable {
    struct Entry: Sendable {
        fileprivate let beginning: Beginning
        let key: Bytes
        var value: Value
    }

    /// Where an entry is. The place after the last entry is in a piece that does not exist.
    struct Place: Equatable, Sendable {
        fileprivate var piece: Int
        fileprivate var index: Int
    }

    /// The first bytes of a key as numbers, padded with zeros. They decide most comparisons without a look at the key.
    fileprivate struct Beginning: Sendable {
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

    private static var longestPiece: Int { 128 }

    /// None is empty.
    private var pieces: [[Entry]] = []

    var isEmpty: Bool { pieces.isEmpty }

    // MARK: - Finding

    /// The first entry that is not before the key.
    func place(of key: Bytes) -> Place {
        let place = position(of: key, Beginning(key))
        guard place.piece < pieces.count, place.index == pieces[place.piece].count else { return place }
        return Place(piece: place.piece + 1, index: 0)
    }

    /// The entry at a place; nil after the last.
    subscript(place: Place) -> Entry? { place.piece < pieces.count ? pieces[place.piece][place.index] : nil }

    /// The place after that of an entry.
    func place(after place: Place) -> Place {
        place.index + 1 < pieces[place.piece].count
            ? Place(piece: place.piece, index: place.index + 1) : Place(piece: place.piece + 1, index: 0)
    }

    /// The value of a key.
    subscript(key: Bytes) -> Value? {
        guard let entry = self[place(of: key)], entry.key == key else { return nil }
        return entry.value
    }

    /// The last entry before the key.
    func last(before key: Bytes) -> Entry? {
        let place = position(of: key, Beginning(key))
        if place.index > 0 { return pieces[place.piece][place.index - 1] }
        return place.piece > 0 ? pieces[place.piece - 1].last : nil
    }

    /// Where the key is or belongs: in the last piece that does not begin after it, perhaps at the end of that piece.
    private func position(of key: Bytes, _ beginning: Beginning) -> Place {
        var low = 0, high = pieces.count - 1
        while low < high {
            let middle = (low + high + 1) / 2
            if Self.isBehind(pieces[middle][0], key, beginning) { high = middle - 1 } else { low = middle }
        }
        guard low < pieces.count else { return Place(piece: 0, index: 0) }
        let index = pieces[low].withUnsafeBufferPointer { piece in
            // New keys often come last.
            guard !Self.isBefore(piece[piece.count - 1], key, beginning) else { return piece.count }
            var low = 0, high = piece.count - 1
            while low < high {
                let middle = (low + high) / 2
                if Self.isBefore(piece[middle], key, beginning) { low = middle + 1 } else { high = middle }
            }
            return low
        }
        return Place(piece: low, index: index)
    }

    private static func isBefore(_ entry: Entry, _ key: Bytes, _ beginning: Beginning) -> Bool {
        if entry.beginning.high != beginning.high { return entry.beginning.high < beginning.high }
        if entry.beginning.low != beginning.low { return entry.beginning.low < beginning.low }
        return entry.key < key
    }

    private static func isBehind(_ entry: Entry, _ key: Bytes, _ beginning: Beginning) -> Bool {
        if entry.beginning.high != beginning.high { return entry.beginning.high > beginning.high }
        if entry.beginning.low != beginning.low { return entry.beginning.low > beginning.low }
        return key < entry.key
    }

    // MARK: - Changing

    mutating func set(_ key: Bytes, _ value: Value) {
        let beginning = Beginning(key)
        let place = position(of: key, beginning)
        let entry = Entry(beginning: beginning, key: key, value: value)
        guard place.piece < pieces.count else { return pieces.append([entry]) }
        if place.index < pieces[place.piece].count, pieces[place.piece][place.index].key == key {
            pieces[place.piece][place.index].value = value
            return
        }
        pieces[place.piece].insert(entry, at: place.index)
        if pieces[place.piece].count > Self.longestPiece { split(place.piece, at: place.index) }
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
        let start = place(of: lower), end = place(of: upper)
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
