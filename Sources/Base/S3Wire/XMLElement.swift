import Wire

/// An element of an XML document. Only the subset of XML that S3 uses is supported: the five predefined
/// entities exist, attributes are ignored, and namespace prefixes are dropped.
package struct XMLElement: Sendable {
    package var name: String
    /// The element's own text, concatenated.
    package var text = ""
    package var children: [XMLElement] = []

    /// The first child with this name.
    package subscript(name: String) -> XMLElement? { children.first { $0.name == name } }

    /// The children with this name.
    package func all(_ name: String) -> [XMLElement] { children.filter { $0.name == name } }

    /// Parses a document; nil if it is not well-formed.
    package init?(parsing bytes: Bytes) {
        var parser = XMLParser(bytes)
        guard let element = parser.parseDocument() else { return nil }
        self = element
    }

    package init(_ name: String, _ text: String = "", children: [XMLElement] = []) {
        (self.name, self.text, self.children) = (name, text, children)
    }
}

/// A single-pass parser. Any error makes it return nil.
private struct XMLParser {
    private let bytes: [UInt8]
    private var position = 0
    /// The open elements, outermost first.
    private var openElements: [XMLElement] = []
    private var count = 0

    /// The maximum nesting depth of a document, and its maximum number of elements.
    private static let maxDepth = 16
    private static let maxElements = 100_000

    init(_ bytes: Bytes) {
        self.bytes = bytes.array
        if starts(with: [0xef, 0xbb, 0xbf]) { position = 3 }
    }

    mutating func parseDocument() -> XMLElement? {
        guard String(validating: bytes, as: UTF8.self) != nil else { return nil }
        while position < bytes.count {
            guard bytes[position] == UInt8(ascii: "<") else {
                guard parseText() else { return nil }
                continue
            }
            if starts(with: "<?") {
                guard skip(behind: "?>") else { return nil }
            } else if starts(with: "<!--") {
                guard skip(behind: "-->") else { return nil }
            } else if starts(with: "<![CDATA[") {
                guard !openElements.isEmpty, let content = readText(behind: "<![CDATA[", until: "]]>") else {
                    return nil
                }
                openElements[openElements.count - 1].text += content
            } else if starts(with: "</") {
                guard let name = readText(behind: "</", until: ">"), var element = openElements.popLast(),
                    Self.localName(name.split { $0.isWhitespace }.first ?? "") == element.name
                else { return nil }
                if !element.children.isEmpty, element.text.allSatisfy(\.isWhitespace) { element.text = "" }
                guard !openElements.isEmpty else { return isAtEnd() ? element : nil }
                openElements[openElements.count - 1].children.append(element)
            } else {
                guard let whole = parseStartTag() else { return nil }
                if let whole { return isAtEnd() ? whole : nil }
            }
        }
        return nil
    }

    /// Parses a start tag. Returns nil on error, the element if it is the whole document, and `.some(nil)` otherwise.
    private mutating func parseStartTag() -> XMLElement?? {
        position += 1
        let start = position
        while position < bytes.count, !Self.endsName(bytes[position]) { position += 1 }
        let name = Self.localName(String(decoding: bytes[start..<position], as: UTF8.self))
        count += 1
        guard let first = name.unicodeScalars.first, first.properties.isAlphabetic || first == "_",
            openElements.count < Self.maxDepth, count <= Self.maxElements
        else { return nil }
        // Skip the attributes. Quoted values may contain any character except `<`.
        var quote: UInt8?
        while position < bytes.count {
            let byte = bytes[position]
            if byte == UInt8(ascii: "<") { return nil }
            if let sign = quote {
                if byte == sign { quote = nil }
            } else if byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "'") {
                quote = byte
            } else if byte == UInt8(ascii: ">") {
                break
            }
            position += 1
        }
        guard position < bytes.count else { return nil }
        let isEmpty = bytes[position - 1] == UInt8(ascii: "/")
        position += 1
        let element = XMLElement(name)
        guard isEmpty else {
            openElements.append(element)
            return .some(nil)
        }
        guard !openElements.isEmpty else { return element }
        openElements[openElements.count - 1].children.append(element)
        return .some(nil)
    }

    /// Parses text up to the next `<`.
    private mutating func parseText() -> Bool {
        let end = bytes[position...].firstIndex(of: UInt8(ascii: "<")) ?? bytes.count
        defer { position = end }
        let raw = bytes[position..<end]
        guard !openElements.isEmpty else { return raw.allSatisfy(Self.isSpace) }
        guard raw.contains(UInt8(ascii: "&")) else {
            openElements[openElements.count - 1].text += String(decoding: raw, as: UTF8.self)
            return true
        }
        guard let text = Self.unescaped(raw) else { return false }
        openElements[openElements.count - 1].text += text
        return true
    }

    /// True if only whitespace and comments follow the document.
    private mutating func isAtEnd() -> Bool {
        while position < bytes.count {
            if Self.isSpace(bytes[position]) {
                position += 1
            } else {
                guard starts(with: "<!--"), skip(behind: "-->") else { return false }
            }
        }
        return true
    }

    private static func unescaped(_ raw: ArraySlice<UInt8>) -> String? {
        var text = String.UnicodeScalarView()
        var rest = Substring(String(decoding: raw, as: UTF8.self)).unicodeScalars
        while let next = rest.popFirst() {
            guard next == "&" else {
                text.append(next)
                continue
            }
            guard let end = rest.prefix(12).firstIndex(of: ";") else { return nil }
            guard let scalar = decodeEntity(String(rest[..<end])) else { return nil }
            text.append(scalar)
            rest = rest[rest.index(after: end)...]
        }
        return String(text)
    }

    private static func decodeEntity(_ name: String) -> Unicode.Scalar? {
        switch name {
        case "amp": return "&"
        case "lt": return "<"
        case "gt": return ">"
        case "quot": return "\""
        case "apos": return "'"
        default:
            guard name.hasPrefix("#") else { return nil }
            let isHexadecimal = name.hasPrefix("#x")
            let digits = name.dropFirst(isHexadecimal ? 2 : 1)
            guard digits.first?.isHexDigit == true else { return nil }
            return UInt32(digits, radix: isHexadecimal ? 16 : 10).flatMap { $0 == 0 ? nil : Unicode.Scalar($0) }
        }
    }

    // MARK: Characters

    private static func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || (9...13).contains(byte) }

    private static func endsName(_ byte: UInt8) -> Bool {
        isSpace(byte) || byte == UInt8(ascii: ">") || byte == UInt8(ascii: "/") || byte == UInt8(ascii: "<")
    }

    /// The name without its namespace prefix.
    private static func localName(_ name: some StringProtocol) -> String {
        name.lastIndex(of: ":").map { String(name[name.index(after: $0)...]) } ?? String(name)
    }

    private func starts(with sign: String) -> Bool { starts(with: Array(sign.utf8)) }
    private func starts(with sign: [UInt8]) -> Bool { bytes[position...].starts(with: sign) }

    private mutating func skip(behind end: String) -> Bool { readText(behind: "", until: end) != nil }

    private mutating func readText(behind start: String, until end: String) -> String? {
        let (first, sign) = (position + start.utf8.count, Array(end.utf8))
        var cursor = first
        while cursor + sign.count <= bytes.count {
            if bytes[cursor] == sign[0], bytes[cursor...].starts(with: sign) {
                position = cursor + sign.count
                return String(decoding: bytes[first..<cursor], as: UTF8.self)
            }
            cursor += 1
        }
        return nil
    }
}
