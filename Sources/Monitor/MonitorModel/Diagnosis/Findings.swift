/// The failing health checks, and which of them the diagnosis has not explained yet. Muted checks need no explanation.
struct Findings {
    private let checks: [String: HealthReport.Check]
    private let arguments: [String: [AddCheck.Arguments]]
    private let muted: Set<String>
    private(set) var unexplained: Set<String>

    /// The placeholders whose values are parts of the cluster. The others, such as PGs, come and go in large numbers.
    private static let subjectPlaceholders = ["OSD", "POOL", "NAME", "TARGET", "FLAG", "HOST", "ENTITY"]

    init(_ checks: [String: HealthReport.Check], arguments: [String: [AddCheck.Arguments]]) {
        (self.checks, self.arguments) = (checks.filter { $0.value.muted != true }, arguments)
        unexplained = Set(self.checks.keys)
        muted = Set(checks.keys).subtracting(unexplained)
    }

    subscript(name: String) -> HealthReport.Check? { checks[name] }

    func hasAny(_ names: String...) -> Bool { names.contains { checks[$0] != nil } }

    /// A mute hides a check, but does not make its problem milder.
    func hasAnyEvenMuted(_ names: String...) -> Bool { names.contains { checks[$0] != nil || muted.contains($0) } }

    /// For a check of which only a part has been explained.
    mutating func reopen(_ name: String) { if checks[name] != nil { unexplained.insert(name) } }

    /// Marks these checks as explained, and returns those that fail. A check may have several causes.
    mutating func explain(_ names: [String]) -> [String] {
        unexplained.subtract(names)
        return Set(names).filter { checks[$0] != nil }.sorted()
    }

    /// Like `explain`, but leaves out the checks that another cause explains.
    mutating func explainRest(_ names: [String]) -> [String] { explain(names.filter(unexplained.contains)) }

    func values(of placeholder: String, in name: String) -> [String] {
        (arguments[name] ?? []).compactMap { $0[placeholder] }
    }

    func subjects(of name: String) -> [String] { Self.subjectPlaceholders.flatMap { values(of: $0, in: name) } }

    /// The first details of a check, or else its summary.
    func cause(of name: String) -> String {
        guard let check = checks[name] else { return "" }
        // The details of these two only list what exists.
        guard !check.detail.isEmpty, name != "TOO_FEW_HOSTS", name != "TOO_FEW_DISKS" else {
            return Wording.sentence(check.summary.message)
        }
        let shown = check.detail.prefix(3).map(\.message), more = check.detail.count - shown.count
        return Wording.sentence(shown.joined(separator: "; ") + (more > 0 ? "; and more" : ""))
    }

    /// The advice of a check, with the values of its first item in the commands.
    func remedy(for name: String) -> String {
        guard let advice = checks[name]?.advice else { return "" }
        let items = arguments[name] ?? []
        let parts = advice.split(separator: "`", omittingEmptySubsequences: false).enumerated().map { index, part in
            guard !index.isMultiple(of: 2) else { return String(part) }
            return part.split(separator: " ").map { word in
                items.first?[String(word)].map { Text.shellWord(Text.clean($0)) } ?? String(word)
            }.joined(separator: " ")
        }
        let filled = parts.joined(separator: "`")
        return Wording.sentence(filled) + (items.count > 1 && filled != advice ? " Do the same for the others." : "")
    }
}
