import JSONTree
import Wire

/// A result as YAML, with the same fields as its JSON, sorted by name.
package enum YAMLText {
    /// Words that YAML 1.1 does not read as text.
    private static let keywords: Set<String> = ["true", "false", "null", "yes", "no", "on", "off", "y", "n"]

    package static func of(_ json: Bytes) -> String { lines(JSONValue(output: json)).map { $0 + "\n" }.joined() }

    private static func lines(_ value: JSONValue) -> [String] {
        switch value {
        case .text(let text): [quoted(text)]
        case .null, .flag, .number, .largeNumber, .decimal: [literal(value.scalar ?? "null")]
        case .list(let values) where values.isEmpty: ["[]"]
        case .object(let fields) where fields.isEmpty: ["{}"]
        case .list(let values): values.flatMap { lines($0).enumerated().map { ($0 == 0 ? "- " : "  ") + $1 } }
        case .object(let fields): fields.sorted { $0.key < $1.key }.flatMap { lines($0.value, named: quoted($0.key)) }
        }
    }

    private static func lines(_ value: JSONValue, named key: String) -> [String] {
        switch value {
        case .list(let values) where !values.isEmpty: ["\(key):"] + lines(value)
        case .object(let fields) where !fields.isEmpty: ["\(key):"] + lines(value).map { "  " + $0 }
        default: lines(value).map { "\(key): \($0)" }
        }
    }

    /// Adds a decimal point to a number that has an exponent but no point. YAML 1.1 would not read it as a number
    /// otherwise.
    private static func literal(_ text: String) -> String {
        let isBare = text.last?.isNumber == true && text.contains("e") && !text.contains(".")
        return isBare ? text.split(separator: "e").joined(separator: ".0e") : text
    }

    private static func quoted(_ text: String) -> String {
        let isWord = text.first?.isLetter == true && !keywords.contains(text.lowercased())
        if isWord, text.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "_-./+".contains($0)) }) {
            return text
        }
        let escaped = text.unicodeScalars.map { scalar -> String in
            switch scalar.value {
            case 0x22, 0x5c: return "\\\(scalar)"
            case ..<0x20, 0x7f...0x9f, 0x2028, 0x2029, 0xfeff, 0xfffe, 0xffff:
                let digits = String(scalar.value, radix: 16)
                return "\\u" + String(repeating: "0", count: 4 - digits.count) + digits
            default: return String(scalar)
            }
        }
        return "\"\(escaped.joined())\""
    }
}
