/// Damaged input for the tests that `tools/check --sanitize` runs.
extension Seeded {
    private static let edgeBytes: [UInt8] = [0, 1, 0x7f, 0x80, 0xff]
    private static let edgeNumbers = [
        "0", "-1", "255", "2147483648", "4294967296", "4611686018427387904", "9223372036854775807",
        "18446744073709551615", "99999999999999999999", "ffffffffffffffff", "1e308",
    ]

    public mutating func pick<Element>(_ elements: [Element]) -> Element {
        elements[Int.random(in: elements.indices, using: &self)]
    }

    /// The bytes with one to three random changes.
    public mutating func mutated(_ original: [UInt8]) -> [UInt8] {
        var bytes = original
        for _ in 0..<pick([1, 1, 2, 3]) where !bytes.isEmpty {
            let start = Int.random(in: bytes.indices, using: &self)
            let range = start..<min(bytes.count, start + pick([1, 2, 4, 8]))
            switch Int.random(in: 0..<8, using: &self) {
            case 0: bytes.removeSubrange(range)
            case 1: bytes.removeSubrange(start...)
            case 2: bytes.insert(contentsOf: Array(bytes[range]), at: start)
            case 3, 4: bytes[start] ^= 1 << UInt8.random(in: 0..<8, using: &self)
            default: bytes.replaceSubrange(range, with: repeatElement(pick(Self.edgeBytes), count: range.count))
            }
        }
        return bytes
    }

    /// The text with random changes, or with one of its numbers at the edge of a type's range.
    public mutating func mutated(_ text: String) -> String {
        let numbers = text.ranges(of: #/[0-9]+/#)
        guard !numbers.isEmpty, oneIn(2) else { return String(decoding: mutated(Array(text.utf8)), as: UTF8.self) }
        var changed = text
        changed.replaceSubrange(pick(numbers), with: pick(Self.edgeNumbers))
        return changed
    }
}
