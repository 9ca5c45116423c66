/// The form of a text parameter. It keeps a value from becoming an option, a path, or another part of a spec. The
/// command checks the rest.
struct TextPattern: Equatable {
    /// A regular expression for the whole text, in the syntax that Swift shares with JSON Schema.
    let expression: String?
    let expectation: String
    let example: String?

    /// In Unicode scalars, as JSON Schema counts.
    static let lengthLimit = 1024

    private init(_ expression: String?, _ form: String, example: String? = nil) {
        (self.expression, self.example) = (expression, example)
        expectation = form + (example.map { ", as in \($0)" } ?? "")
    }

    func matches(_ text: String) -> Bool {
        guard let expression else { return true }
        // Otherwise a combining mark would hide the '/' before it.
        return (try? Regex(expression).matchingSemantics(.unicodeScalar).wholeMatch(in: text)) != nil
    }

    private static let controls = #"\x00-\x1f\x7f-\x9f"#
    private static let part = "[^/@\(controls)]+"
    private static let word = #"[^\-./@ \#(controls)][^/@ \#(controls)]*"#
    private static let wordForm = "without '/', '@' and spaces, and without '.' or '-' at the start"

    /// Never for a command.
    static let any = TextPattern(nil, "a text")
    static let line = TextPattern(#"[^\-\#(controls)][^\#(controls)]*"#, "one line that does not begin with '-'")
    static let name = TextPattern(part, "a name without '/' and '@'")
    static let pool = TextPattern(word, "a pool's name, \(wordForm)", example: "rbd")
    static let place = TextPattern("\(word)(/\(part))?", "pool or pool/namespace", example: "rbd")
    static let image = TextPattern("\(word)(/\(part)){1,2}", "pool/image or pool/namespace/image", example: "rbd/vm1")
    /// Commands would also take a path or a URL in this position.
    static let target = TextPattern(word, "the name of a backup target, and no path or URL")
    static let host = TextPattern(word, "a host's name, \(wordForm)")
    static let size = TextPattern("[0-9]+([Bb]|[KMGTPEkmgtpe]i?[Bb]?)", "a whole number with a unit", example: "10G")
    static let amount = TextPattern("[0-9]+[A-Za-z]{0,3}", "a whole number, perhaps with a unit", example: "500G")
    static let duration = TextPattern("[0-9]+[smhdw]", "a number of minutes, hours, days or weeks", example: "12h")
    static let timeOfDay = TextPattern(#"[0-9][0-9:+Z\-]*"#, "a time of day", example: "02:00")
    static let retention = TextPattern("[0-9]+[hdwmy]?(,[0-9]+[hdwmy]?)*", "a number, or periods", example: "7d,4w")
    static let date = TextPattern(#"[0-9A-Za-z][0-9A-Za-z:+ \-]*"#, "a date or a time", example: "7 days")
    static let digest = TextPattern("[0-9a-f]{16}", "the digest of a plan")
    static let healthCheck = TextPattern("[A-Z][A-Z0-9_]*", "the code of a health check", example: "OSD_DOWN")
}
