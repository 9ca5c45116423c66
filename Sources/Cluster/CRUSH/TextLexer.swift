import Wire

/// Splits a text map into words. Comments extend from `#` to the end of the line. A word is a run of letters, digits
/// and `-_.+`, or one of the brackets `{ } [ ]`. Line endings of all systems are accepted, and so are non-breaking
/// spaces, as from web pages.
struct TextLexer {
    /// A position in the text. Both numbers start at 1; columns count bytes.
    struct Location: Hashable {
        var line: Int
        var column: Int
    }

    /// A word and where it begins; the end of the text is an empty word.
    struct Token {
        var text: String
        var location: Location
    }

    private let bytes: UnsafeRawBufferPointer
    private var position = 0
    private var line = 1
    private var lineStart = 0
    /// The word that is taken next.
    private(set) var next = Token(text: "", location: Location(line: 1, column: 1))

    /// The bytes must outlive the lexer.
    init(_ bytes: UnsafeRawBufferPointer) throws(CRUSHError) {
        self.bytes = bytes
        try advance()
    }

    /// Takes the next word.
    mutating func consume() throws(CRUSHError) -> Token {
        let token = next
        try advance()
        return token
    }

    private mutating func advance() throws(CRUSHError) {
        skipSpace()
        let location = Location(line: line, column: position - lineStart + 1)
        let begin = position
        while position < bytes.count, Self.isWordByte(bytes[position]) { position += 1 }
        if begin == position, position < bytes.count {
            guard "{}[]".utf8.contains(bytes[position]) else {
                throw CRUSHError(at: location, "unexpected \(nextCharacter)")
            }
            position += 1
        }
        guard position - begin <= CRUSHLimits.name else {
            throw CRUSHError(at: location, "a word of \(position - begin) bytes: at most \(CRUSHLimits.name)")
        }
        next = Token(text: String(decoding: bytes[begin..<position], as: UTF8.self), location: location)
    }

    private mutating func skipSpace() {
        while position < bytes.count {
            switch bytes[position] {
            case UInt8(ascii: "\r") where position + 1 < bytes.count && bytes[position + 1] == UInt8(ascii: "\n"):
                position += 1
            case let byte where Self.isLineEnd(byte):
                position += 1
                line += 1
                lineStart = position
            case UInt8(ascii: "#"):
                while position < bytes.count, !Self.isLineEnd(bytes[position]) { position += 1 }
            case UInt8(ascii: " "), 0x09, 0x0b, 0x0c:
                position += 1
            case 0xc2 where position + 1 < bytes.count && bytes[position + 1] == 0xa0:
                position += 2
            default:
                return
            }
        }
    }

    private static func isLineEnd(_ byte: UInt8) -> Bool { byte == UInt8(ascii: "\n") || byte == UInt8(ascii: "\r") }

    private static func isWordByte(_ byte: UInt8) -> Bool {
        Validation.isNameByte(byte) || byte == UInt8(ascii: "+")
    }

    /// The next character, for a message.
    private var nextCharacter: String {
        let byte = bytes[position]
        if (0x21...0x7e).contains(byte) { return "'\(Character(UnicodeScalar(byte)))'" }
        let scalar = String(decoding: bytes[position...].prefix(4), as: UTF8.self).unicodeScalars.first
        guard let scalar, scalar.value >= 0xa1, scalar != "\u{fffd}" else { return "byte \(byte)" }
        return "'\(scalar)': names have letters from a to z, digits, '-', '_' and '.'"
    }
}

extension CRUSHError {
    init(at location: TextLexer.Location, _ text: String) {
        self.init("line \(location.line), column \(location.column): \(text)")
    }
}
