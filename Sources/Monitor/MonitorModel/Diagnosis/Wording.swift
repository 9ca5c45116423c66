import ClusterMap

/// Builds the sentences of the diagnosis.
enum Wording {
    /// Adds the full stop. A name at the start, such as `osd.3` or `rbd/vm1`, keeps its case.
    static func sentence(_ clause: String) -> String {
        guard !clause.isEmpty else { return "" }
        let first = clause.prefix { $0 != " " }
        if ["pg", "nbd", "mds", "s3"].contains(first) {
            return first.uppercased() + clause.dropFirst(first.count) + "."
        }
        let isWord = first.allSatisfy { $0.isASCII && $0.isLetter } && !MapFlags.settable.contains { $0.word == first }
        return (isWord ? clause.prefix(1).uppercased() + clause.dropFirst() : clause) + "."
    }

    /// Clauses as one sentence.
    static func sentence(_ clauses: [String]) -> String {
        let all = clauses.count > 4 ? clauses.prefix(3) + ["there are \(clauses.count - 3) more faults"] : clauses
        return sentence(
            all.count > 1 ? all.dropLast().joined(separator: ", ") + ", and " + all[all.count - 1] : all.joined())
    }

    /// `a, b and c`. A long list ends with the number of the others.
    static func list(_ items: [some CustomStringConvertible]) -> String {
        let names = items.map { Text.short($0.description) }
        let shown = names.count > 4 ? names.prefix(3) + ["\(names.count - 3) more"] : names
        return shown.count > 1
            ? shown.dropLast().joined(separator: ", ") + " and " + shown[shown.count - 1] : shown.joined()
    }

    /// `host a`, or `hosts a and b`.
    static func named(_ noun: String, _ items: [some CustomStringConvertible]) -> String {
        "\(noun)\(items.count == 1 ? "" : "s") \(list(items))"
    }

    static func pools(_ pools: [Pool]) -> String { named("pool", pools.map { "'\($0.name)'" }) }

    /// `1 image hangs`, or `2 images hang`.
    static func count(_ number: Int, _ noun: String, _ singular: String, _ plural: String) -> String {
        number == 1 ? "1 \(noun) \(singular)" : "\(number) \(noun)s \(plural)"
    }

    static func command(_ words: String, _ arguments: String...) -> String {
        "`" + (["nacre", words] + arguments.map { Text.shellWord(Text.clean($0)) }).joined(separator: " ") + "`"
    }
}
