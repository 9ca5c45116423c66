import Wire

/// A set of small numbers, such as the blocks or stripes of an object.
package struct BitSet: Hashable, Sendable {
    /// The last word is never zero.
    private var words: [UInt64] = []

    package init() {}

    package var isEmpty: Bool { words.isEmpty }

    package func contains(_ number: Int) -> Bool {
        number >> 6 < words.count && words[number >> 6] >> UInt64(number & 63) & 1 == 1
    }

    /// The members in ascending order.
    package var members: [Int] { (0..<words.count * 64).filter(contains) }

    package var count: Int { words.reduce(0) { $0 + $1.nonzeroBitCount } }

    /// The number of members in a range.
    package func count(in range: Range<Int>) -> Int {
        let range = range.clamped(to: 0..<words.count * 64)
        return (range.lowerBound >> 6..<(range.upperBound + 63) >> 6).reduce(0) { sum, index in
            let (below, above) = (max(0, range.lowerBound - index * 64), max(0, (index + 1) * 64 - range.upperBound))
            return sum + (words[index] & .max << below & .max >> above).nonzeroBitCount
        }
    }

    package mutating func insert(_ number: Int) {
        while words.count <= number >> 6 { words.append(0) }
        words[number >> 6] |= 1 << UInt64(number & 63)
    }

    mutating func insert(contentsOf range: Range<Int>) {
        guard let last = range.last else { return }
        insert(last)
        for index in range.lowerBound >> 6...last >> 6 {
            let (below, above) = (max(0, range.lowerBound - index * 64), max(0, (index + 1) * 64 - range.upperBound))
            words[index] |= .max << below & .max >> above
        }
    }

    mutating func formUnion(_ other: BitSet) {
        while words.count < other.words.count { words.append(0) }
        for (index, word) in other.words.enumerated() { words[index] |= word }
    }

    /// The runs of consecutive members, in ascending order.
    var ranges: [Range<Int>] {
        var ranges: [Range<Int>] = []
        for (index, var word) in words.enumerated() {
            while word != 0 {
                let first = word.trailingZeroBitCount, end = first + (~(word >> first)).trailingZeroBitCount
                let start =
                    ranges.last?.upperBound == index * 64 + first ? ranges.removeLast().lowerBound : index * 64 + first
                ranges.append(start..<index * 64 + end)
                word &= .max << end
            }
        }
        return ranges
    }

    /// True if the number was a member.
    @discardableResult
    package mutating func remove(_ number: Int) -> Bool {
        guard contains(number) else { return false }
        words[number >> 6] &= ~(1 << UInt64(number & 63))
        while words.last == 0 { words.removeLast() }
        return true
    }

    /// Decodes a set whose members are below `limit`.
    init(from reader: inout ByteReader, limit: Int) throws(WireError) {
        words = try reader.readArray(atMost: (limit + 63) / 64) { r throws(WireError) in try r.readU64() }
        guard words.last != 0 else { throw WireError("a bitmap ends with an empty word") }
    }

    func encode(into writer: inout ByteWriter) { writer.writeArray(words) { $0.writeU64($1) } }
}
