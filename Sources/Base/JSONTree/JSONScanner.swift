/// Reads JSON byte by byte, and tells its punctuation from the content of strings. It does not validate.
package struct JSONScanner {
    package enum Punctuation { case open, close, colon, comma }

    /// The number of open objects and arrays.
    package private(set) var depth = 0
    private var (isInString, isEscaped) = (false, false)

    package init() {}

    /// Nil for white space, and for the bytes of strings, numbers and literals.
    package mutating func scan(_ byte: UInt8) -> Punctuation? {
        guard !isInString else {
            isInString = isEscaped || byte != UInt8(ascii: "\"")
            isEscaped = !isEscaped && byte == UInt8(ascii: "\\")
            return nil
        }
        switch byte {
        case UInt8(ascii: "["), UInt8(ascii: "{"):
            depth += 1
            return .open
        case UInt8(ascii: "]"), UInt8(ascii: "}"):
            depth -= 1
            return .close
        case UInt8(ascii: ":"): return .colon
        case UInt8(ascii: ","): return .comma
        default:
            isInString = byte == UInt8(ascii: "\"")
            return nil
        }
    }
}
