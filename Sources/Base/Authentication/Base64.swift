import Wire

/// Bytes as text in the alphabet of RFC 4648, with padding.
package enum Base64 {
    private static let digits = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
    private static let padding = UInt8(ascii: "=")

    private static let values: [UInt8: UInt32] = Dictionary(
        uniqueKeysWithValues: digits.enumerated().map { ($1, UInt32($0)) })

    package static func encode(_ bytes: Bytes) -> String {
        let input = bytes.array
        var text: [UInt8] = []
        text.reserveCapacity((input.count + 2) / 3 * 4)
        for start in stride(from: 0, to: input.count, by: 3) {
            let part = input[start..<min(start + 3, input.count)]
            let word = part.reduce(UInt32(0)) { $0 << 8 | UInt32($1) } << (8 * UInt32(3 - part.count))
            for position in 0..<4 {
                text.append(position <= part.count ? digits[Int(word >> (18 - 6 * UInt32(position)) & 63)] : padding)
            }
        }
        return String(decoding: text, as: UTF8.self)
    }

    /// Nil for text that `encode` would not produce.
    package static func decode(_ text: String) -> Bytes? {
        let input = Array(text.utf8)
        guard input.count % 4 == 0 else { return nil }
        let padded = input.suffix(2).count { $0 == padding }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(input.count / 4 * 3)
        var word: UInt32 = 0
        for (index, digit) in input.enumerated() {
            let isPadding = digit == padding && index >= input.count - padded
            guard let value = isPadding ? 0 : values[digit] else { return nil }
            word = word << 6 | value
            guard index % 4 == 3 else { continue }
            for shift in [UInt32(16), 8, 0] { bytes.append(UInt8(truncatingIfNeeded: word >> shift)) }
            word = 0
        }
        bytes.removeLast(padded)
        let result = Bytes(bytes)
        return encode(result) == text ? result : nil
    }
}
