import JSONTree
import Wire

/// A value that can be part of the JSON of a `CephReport`.
package protocol JSONPart {
    /// Adds the value to a text.
    func writeJSON(to text: inout String)
    /// True for a value that is omitted together with its name.
    var isAbsent: Bool { get }
}

extension JSONPart {
    package var isAbsent: Bool { false }
    /// The value's JSON, without a name.
    package var json: String {
        var text = ""
        writeJSON(to: &text)
        return text
    }
}

/// The fields of a JSON object, in the given order. This is for reports whose field names are data, or whose fields
/// depend on the request.
package struct JSONFields: JSONPart, ExpressibleByDictionaryLiteral {
    private var fields: [(name: String, json: String)] = []

    /// An object with these fields.
    package init(dictionaryLiteral elements: (String, any JSONPart)...) { self.init(elements) }

    /// An object with these fields, whose names must differ.
    package init(_ elements: [(String, any JSONPart)]) {
        fields = elements.filter { !$0.1.isAbsent }.map { ($0.0, $0.1.json) }
    }

    /// An object with the fields of a report.
    package init(_ report: some Report) {
        fields = Self.splitFields(of: Array(report.json().array.dropFirst().dropLast()))
    }

    /// The fields between the braces of an object. Their names must not contain escapes.
    private static func splitFields(of json: [UInt8]) -> [(name: String, json: String)] {
        var (parts, start, colon) = ([(name: String, json: String)](), 0, 0)
        var scanner = JSONScanner()
        func text(_ range: Range<Int>) -> String { String(decoding: json[range], as: UTF8.self) }
        for (index, byte) in json.enumerated() {
            switch scanner.scan(byte) {
            case .colon where scanner.depth == 0 && colon <= start: colon = index
            case .comma where scanner.depth == 0:
                parts.append((text(start + 1..<colon - 1), text(colon + 1..<index)))
                start = index + 1
            default: break
            }
        }
        if colon > start { parts.append((text(start + 1..<colon - 1), text(colon + 1..<json.count))) }
        return parts
    }

    /// The value of a field. Setting it replaces the previous value.
    package subscript(name: String) -> any JSONPart {
        get { JSONText(json: fields.first { $0.name == name }?.json ?? "null") }
        set {
            let position = fields.firstIndex { $0.name == name }
            if newValue.isAbsent {
                if let position { fields.remove(at: position) }
            } else if let position {
                fields[position].json = newValue.json
            } else {
                fields.append((name, newValue.json))
            }
        }
    }

    /// Returns the object with additional fields. Their names must not exist in the object yet.
    package func with(_ others: JSONFields) -> JSONFields {
        var sum = self
        sum.fields += others.fields
        return sum
    }

    package func writeJSON(to text: inout String) {
        text += "{"
        for (index, field) in fields.enumerated() {
            if index > 0 { text += "," }
            field.name.writeJSON(to: &text)
            text += ":" + field.json
        }
        text += "}"
    }
}

/// A text that is already JSON.
package struct JSONText: JSONPart {
    package let json: String
    package init(json: String) { self.json = json }
    package init(_ report: some Report) { json = String(report.json()) }
    package func writeJSON(to text: inout String) { text += json }
}

extension JSONPart where Self: BinaryInteger {
    package func writeJSON(to text: inout String) { text += String(self) }
}

extension Int: JSONPart {}
extension Int32: JSONPart {}
extension Int64: JSONPart {}
extension UInt8: JSONPart {}
extension UInt32: JSONPart {}
extension UInt64: JSONPart {}

extension Double: JSONPart {
    /// Writes 0 for infinity and NaN, because JSON cannot represent them.
    package func writeJSON(to text: inout String) { text += isFinite ? "\(self)" : "0" }
}

extension Bool: JSONPart {
    package func writeJSON(to text: inout String) { text += self ? "true" : "false" }
}

extension Name: JSONPart {
    package func writeJSON(to text: inout String) { self.text.writeJSON(to: &text) }
}

extension String: JSONPart {
    package func writeJSON(to text: inout String) {
        text += "\""
        defer { text += "\"" }
        if utf8.allSatisfy({ $0 >= 0x20 && $0 != UInt8(ascii: "\"") && $0 != UInt8(ascii: "\\") }) {
            text += self
            return
        }
        for scalar in unicodeScalars {
            switch scalar {
            case "\"": text += "\\\""
            case "\\": text += "\\\\"
            case "\n": text += "\\n"
            case "\t": text += "\\t"
            case _ where scalar.value < 0x20:
                let digits = String(scalar.value, radix: 16)
                text += "\\u" + String(repeating: "0", count: 4 - digits.count) + digits
            default: text.unicodeScalars.append(scalar)
            }
        }
    }
}

extension Array: JSONPart where Element: JSONPart {
    package func writeJSON(to text: inout String) {
        text += "["
        for (index, element) in enumerated() {
            if index > 0 { text += "," }
            element.writeJSON(to: &text)
        }
        text += "]"
    }
}

extension Optional: JSONPart where Wrapped: JSONPart {
    package var isAbsent: Bool { self == nil }
    package func writeJSON(to text: inout String) {
        if let self { self.writeJSON(to: &text) } else { text += "null" }
    }
}
