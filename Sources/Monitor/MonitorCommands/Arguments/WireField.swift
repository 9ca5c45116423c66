/// The fields of a command, by the names of their properties.
package typealias WireFields = [String: WireField]

/// How a property of a command is sent. A string literal only gives it another name.
package struct WireField: ExpressibleByStringLiteral, Sendable {
    enum Rule {
        /// An optional value may be missing or empty. Any other text or list may be neither.
        case usual
        /// The value may be missing or empty.
        case mayBeEmpty
        /// The value may be missing, but not empty. A list without elements is not sent.
        case nonEmpty
        /// The value is only on the command line. The monitor sees it as empty.
        case unsent
    }

    /// Empty for the name of the property in snake case.
    var name: String
    var rule: Rule
    /// Separates the elements of a list.
    var separator: Character = " "

    init(_ name: String = "", _ rule: Rule = .usual) { (self.name, self.rule) = (name, rule) }
    package init(stringLiteral name: String) { self.init(name) }

    static let unsent = WireField("", .unsent)
    static let mayBeEmpty = WireField("", .mayBeEmpty)
    static let nonEmpty = WireField("", .nonEmpty)
    static func mayBeEmpty(_ name: String) -> WireField { WireField(name, .mayBeEmpty) }
    static func nonEmpty(_ name: String) -> WireField { WireField(name, .nonEmpty) }

    /// A list whose elements may contain spaces.
    static func lines(_ name: String) -> WireField {
        var field = WireField(name)
        field.separator = "\n"
        return field
    }

    /// The properties that have the same field in most commands.
    static let common: WireFields = [
        "osd": "ids", "osds": "ids", "place": .mayBeEmpty("args"), "variable": "var", "number": "num",
        "deviceClass": "class", "yesIReallyMeanIt": "yes-i-really-mean-it",
    ]

    /// `volName` gives `vol_name`.
    static func snakeCase(_ property: some StringProtocol) -> String {
        property.reduce(into: "") { $0 += $1.isUppercase ? "_" + $1.lowercased() : String($1) }
    }
}
