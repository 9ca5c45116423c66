import Glibc

/// The name of a pool, an image, a snapshot or an attribute. Names are compared byte by byte. A `String` uses Unicode
/// equivalence instead, so a precomposed `é` equals a decomposed `é`. File names, `rbd` and object names distinguish
/// the two forms. With `String`, a search for one form could return the other.
public struct Name: Sendable {
    /// The name for messages and files; never to be compared.
    public let text: String

    @inlinable
    public init(_ text: String) { self.text = text }

    @inlinable public var isEmpty: Bool { text.isEmpty }
    /// The name's UTF-8 bytes.
    @inlinable public var utf8: String.UTF8View { text.utf8 }

    /// True for an ASCII name, which has only one Unicode representation.
    public var isASCII: Bool { utf8.allSatisfy { $0 < 128 } }

    /// What follows `prefix`; nil when the name does not begin with its bytes.
    public func dropping(_ prefix: String) -> Name? {
        guard utf8.starts(with: prefix.utf8) else { return nil }
        return Name(String(Substring(utf8.dropFirst(prefix.utf8.count))))
    }

    /// On Linux, strings are always contiguous. The copy is for other cases that the type allows.
    @inlinable
    func withBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        text.utf8.withContiguousStorageIfAvailable { body(UnsafeRawBufferPointer($0)) }
            ?? Array(text.utf8).withUnsafeBytes(body)
    }
}

extension Name: Hashable, Comparable {
    @inlinable
    public static func == (left: Name, right: Name) -> Bool {
        let count = left.utf8.count
        guard count == right.utf8.count else { return false }
        // A short string has its bytes in these two words.
        if unsafeBitCast(left.text, to: (Int, Int).self) == unsafeBitCast(right.text, to: (Int, Int).self) {
            return true
        }
        return left.withBytes { a in
            right.withBytes { b in
                guard let first = a.baseAddress, let second = b.baseAddress else { return true }
                return memcmp(first, second, count) == 0
            }
        }
    }

    /// Compares by unsigned byte, which is the order of code points.
    public static func < (left: Name, right: Name) -> Bool { left.utf8.lexicographicallyPrecedes(right.utf8) }

    public func hash(into hasher: inout Hasher) {
        withBytes { hasher.combine(bytes: $0) }
        hasher.combine(0xff as UInt8)
    }
}

extension Name: CustomStringConvertible, ExpressibleByStringInterpolation {
    public var description: String { text }
    public init(stringLiteral text: String) { self.init(text) }
}

/// In JSON a name is its text.
extension Name: Codable {
    public init(from decoder: any Decoder) throws { self.init(try decoder.singleValueContainer().decode(String.self)) }

    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(text)
    }
}

extension ByteReader {
    /// A u32 length of at most `limit` bytes, then a name. Bytes that are not UTF-8 are refused.
    public mutating func readName(atMost limit: Int) throws(WireError) -> Name { Name(try readString(atMost: limit)) }
}

extension ByteWriter {
    /// A u32 length, then the name's bytes.
    public mutating func writeName(_ name: Name) { writeString(name.text) }
}

extension StringProtocol {
    /// The parts between bytes that equal `separator`, an ASCII character. Splitting by characters would miss a
    /// separator that is followed by a combining mark.
    public func split(atByte separator: Unicode.Scalar, maxSplits: Int = .max, omittingEmptySubsequences: Bool = true)
        -> [String]
    {
        utf8.split(
            separator: UInt8(ascii: separator), maxSplits: maxSplits,
            omittingEmptySubsequences: omittingEmptySubsequences
        ).map { String(decoding: $0, as: UTF8.self) }
    }
}
