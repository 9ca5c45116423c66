import ArgumentParser

/// The arguments of `ceph osd pool create` after the name of the pool: `[PG [PGP]] [replicated] [RULE]`, or
/// `[PG [PGP]] erasure [PROFILE [RULE]]`.
struct NewPoolArguments {
    /// The number of placement groups; nil when it is not given.
    private(set) var groupCount: NumberArgument<UInt32>?
    /// The CRUSH rule's name.
    private(set) var rule: String?
    /// `replicated` or `erasure`; nil when it is not given.
    private(set) var type: String?
    /// The erasure code profile's name.
    private(set) var profile: String?

    init(_ arguments: [String]) throws(ValidationError) {
        var rest = arguments[...]
        if let count = try Self.takeLeadingNumber(&rest) {
            // `ceph` treats 0 as the default PG count.
            groupCount = count == 0 ? nil : NumberArgument(count)
            // A new pool has no data yet that a different pgp_num could keep together.
            if let placed = try Self.takeLeadingNumber(&rest), placed != count {
                throw ValidationError("pgp_num is \(placed) and pg_num \(count): they must be equal for a new pool")
            }
        }
        let isErasureCoded = rest.first == "erasure"
        if isErasureCoded || rest.first == "replicated" { type = rest.removeFirst() }
        if isErasureCoded, let name = rest.popFirst(), !name.isEmpty { profile = name }
        rule = rest.popFirst()
        guard let extra = rest.first else { return }
        let syntax = isErasureCoded ? "erasure [PROFILE [RULE]]" : "[replicated] [RULE]"
        throw ValidationError("'\(extra)' is an unexpected argument: give NAME [PG [PGP]] \(syntax)")
    }

    /// Adds the values of options. Refuses a value that was already given as a positional argument.
    mutating func addOptions(groupCount: NumberArgument<UInt32>?, rule: String?) throws(ValidationError) {
        if let groupCount {
            guard self.groupCount == nil else { throw ValidationError("pg_num is given twice") }
            self.groupCount = groupCount
        }
        if let rule {
            guard self.rule == nil else {
                throw ValidationError("the rule is given twice: '\(self.rule ?? "")' and '\(rule)'")
            }
            self.rule = rule
        }
    }

    private static func takeLeadingNumber(_ arguments: inout ArraySlice<String>) throws(ValidationError) -> UInt32? {
        guard let argument = arguments.first, argument.allSatisfy(\.isNumber) else { return nil }
        arguments.removeFirst()
        guard let number = UInt32(argument) else {
            throw ValidationError("'\(argument)' is not a valid number of placement groups")
        }
        return number
    }
}
