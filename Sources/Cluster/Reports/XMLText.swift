import JSONTree
import Wire

/// The XML names of a result and its rows, as in `rbd`. JSON has no such names.
package struct XMLNames: Sendable {
    let root: String
    let row: String

    /// The name of the result, and of each row if it is a list.
    package init(_ root: String, _ row: String = "row") { (self.root, self.row) = (root, row) }
}

/// A result as XML, with the same field names as its JSON, sorted by name. The elements of a list are named after the
/// list, without the last letter of its name.
package struct XMLText {
    private let isPretty: Bool
    private var text = ""

    package static func of(_ json: Bytes, _ names: XMLNames, isPretty: Bool) -> String {
        var writer = XMLText(isPretty: isPretty)
        writer.write(JSONValue(output: json), names.root, row: names.row, depth: 0)
        return writer.text
    }

    private init(isPretty: Bool) { self.isPretty = isPretty }

    private mutating func write(_ value: JSONValue, _ name: String, row: String, depth: Int) {
        let indent = isPretty ? String(repeating: " ", count: depth) : ""
        let end = isPretty ? "\n" : ""
        let element = Self.elementName(name)
        switch value {
        case .null, .text, .flag, .number, .largeNumber, .decimal:
            text += "\(indent)<\(element)>\(Self.escaped(value.scalar ?? ""))</\(element)>\(end)"
        case .list(let values):
            text += "\(indent)<\(element)>\(end)"
            for value in values { write(value, Self.rowElementName(value, row), row: "row", depth: depth + 1) }
            text += "\(indent)</\(element)>\(end)"
        case .object(let fields):
            text += "\(indent)<\(element)>\(end)"
            for (key, value) in fields.sorted(by: { $0.key < $1.key }) {
                write(value, key, row: String(key.dropLast()), depth: depth + 1)
            }
            text += "\(indent)</\(element)>\(end)"
        }
    }

    /// In `rbd ls -l`, the rows of snapshots are named `snapshot`.
    private static func rowElementName(_ value: JSONValue, _ name: String) -> String {
        guard name == "image or snapshot", case .object(let fields) = value else { return name }
        return fields["snapshot"] == nil ? "image" : "snapshot"
    }

    /// Converts a key to an XML element name. User-chosen keys can be invalid as element names.
    private static func elementName(_ key: String) -> String {
        let name = String(
            key.unicodeScalars.map { scalar in
                let isFit =
                    scalar.value > 127 || scalar.properties.isAlphabetic
                    || "0123456789_-.".unicodeScalars.contains(scalar)
                return isFit ? Character(scalar) : "_"
            })
        return name.first.map { $0.isNumber || $0 == "-" || $0 == "." } ?? true ? "_" + name : name
    }

    private static func escaped(_ text: String) -> String {
        guard text.utf8.contains(where: { $0 < 0x20 || $0 == 0x26 || $0 == 0x3c || $0 == 0x3e }) else { return text }
        return text.unicodeScalars.reduce(into: "") { escaped, scalar in
            switch scalar {
            case "&": escaped += "&amp;"
            case "<": escaped += "&lt;"
            case ">": escaped += "&gt;"
            // XML cannot contain other control characters.
            case "\t", "\n", "\r": escaped += "&#\(scalar.value);"
            case _ where scalar.value < 0x20: escaped += "\u{fffd}"
            default: escaped.unicodeScalars.append(scalar)
            }
        }
    }
}
