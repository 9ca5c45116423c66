import JSONTree
import Reports

/// A field of a query or of a JSON body. Its kind gives both the check and the schema, so that they cannot differ.
package struct Parameter: Sendable {
    enum Kind: Equatable {
        case text(TextPattern)
        case integer(ClosedRange<Int>)
        case choice([String])
    }

    package private(set) var name: String
    /// The label in a form.
    private let title: String
    let kind: Kind
    private let help: String
    private(set) var isRequired = true

    init(_ name: String, _ title: String, _ kind: Kind, help: String = "") {
        (self.name, self.title, self.kind, self.help) = (name, title, kind, help)
    }

    var optional: Parameter {
        var copy = self
        copy.isRequired = false
        return copy
    }

    func named(_ name: String) -> Parameter {
        var copy = self
        copy.name = name
        return copy
    }

    /// The value as text; nil if it is not valid.
    func text(of value: JSONValue) -> String? {
        switch (kind, value) {
        case (.text(let pattern), .text(let text)) where pattern.matches(text): text
        case (.integer(let range), .number(let number)) where range.contains(Int(number)): "\(number)"
        case (.choice(let words), .text(let text)) where words.contains(text): text
        default: nil
        }
    }

    /// The value that a text in a query stands for.
    func value(inQuery text: String) -> JSONValue {
        if case .integer = kind, let number = Int64(text) { .number(number) } else { .text(text) }
    }

    /// What to give, for an error message.
    var expectation: String {
        switch kind {
        case .text(let pattern): pattern.expectation
        case .integer(let range): "a number from \(range.lowerBound) to \(range.upperBound)"
        case .choice(let words): "one of " + words.joined(separator: ", ")
        }
    }

    var schema: JSONFields {
        var schema: JSONFields = ["title": title, "type": "string"]
        if !help.isEmpty { schema["description"] = help }
        switch kind {
        case .text(let pattern):
            schema["pattern"] = pattern.expression.map { "^\($0)$" }
            schema["maxLength"] = TextPattern.lengthLimit
            schema["examples"] = pattern.example.map { [$0] }
        case .integer(let range):
            schema["type"] = "integer"
            schema["minimum"] = range.lowerBound
            schema["maximum"] = range.upperBound
        case .choice(let words): schema["enum"] = words
        }
        return schema
    }
}

extension Parameter {
    static let image = Parameter("image", "Image", .text(.image))
    static let pool = Parameter("pool", "Pool", .text(.pool))
    /// A pool, or one of its namespaces.
    static let place = Parameter("pool", "Pool", .text(.place))
    static let snapshot = Parameter("snapshot", "Snapshot", .text(.name))
    static let trashID = Parameter("id", "Image ID", .text(.name))
    static let undoID = Parameter("id", "Entry", .text(.line))
    static let target = Parameter("target", "Target", .text(.target))
    static let host = Parameter("host", "Host", .text(.host))
    static let osd = Parameter("id", "OSD", .integer(0...Int(Int32.max)))
    static let s3User = Parameter("user", "User", .text(.line))
}
