import ClusterMap
import JSONTree
import S3Wire
import Wire

/// One test in a statement's `Condition` block: an operator applied to one condition key.
package struct PolicyCondition: Sendable {
    private typealias Test = @Sendable (_ value: String, _ user: Name?) -> Bool

    private static let comparisons: [String: @Sendable (Double, Double) -> Bool] = [
        "Equals": { $0 == $1 }, "LessThan": { $0 < $1 }, "LessThanEquals": { $0 <= $1 }, "GreaterThan": { $0 > $1 },
        "GreaterThanEquals": { $0 >= $1 },
    ]

    private let key: ConditionKey
    /// The name of the tag, in lower case; empty for other keys.
    private let tag: String
    private let isNegated: Bool
    /// Whether the condition holds for a request that has no value for the key.
    private let holdsIfAbsent: Bool
    /// One test for each value that the condition lists.
    private let tests: [Test]
    /// Whether the condition restricts access to specific users or networks.
    let limitsCallers: Bool
    /// True if this requires `ClusterFeature.morePolicyConditions`.
    let isExtended: Bool
    /// The reason why the condition is invalid, if any.
    let fault: String?

    var needsObjectTags: Bool { key == .existingTag }

    func canHold(for action: S3Action) -> Bool { holdsIfAbsent || key.occurs(in: action) }

    static func parseConditions(in block: JSONValue) throws(S3Error) -> [PolicyCondition] {
        var all: [PolicyCondition] = []
        for (operation, keys) in try BucketPolicy.members(of: block) {
            let members = try BucketPolicy.members(of: keys)
            guard !members.isEmpty else { throw BucketPolicy.malformedError("The condition \(operation) has no key") }
            for (key, values) in members {
                all.append(try PolicyCondition(operation, key, try BucketPolicy.parseStrings(values, of: key)))
            }
        }
        return all
    }

    private init(_ operation: String, _ keyName: String, _ values: [String]) throws(S3Error) {
        let end = keyName.firstIndex(of: "/").map(keyName.index(after:)) ?? keyName.endIndex
        guard let key = ConditionKey(rawValue: keyName[..<end].lowercased()) else {
            throw BucketPolicy.malformedError("The condition key \(keyName) is not supported")
        }
        (self.key, tag) = (key, keyName[end...].lowercased())
        let isOptional = operation.hasSuffix("IfExists")
        let name = String(operation.dropLast(isOptional ? "IfExists".count : 0))
        let positive = Self.negations[name] ?? name
        isNegated = positive != name
        tests = try values.map { value throws(S3Error) in
            guard
                let test = try Self.makeTest(
                    positive, key, key == .copySource ? String(value.trimmingPrefix("/")) : value)
            else {
                throw BucketPolicy.malformedError(
                    "The condition \(operation) is not supported for \(keyName) and '\(value)'")
            }
            return test
        }
        holdsIfAbsent = isOptional || (name == "Null" ? values.contains { $0.lowercased() == "true" } : isNegated)
        limitsCallers =
            operation == "StringEquals" && key == .userName
            || key == .principalARN && !isNegated && !isOptional && name != "Null"
                && !values.joined().contains(where: "*?$".contains)
            || operation == "IpAddress" && values.allSatisfy { IPNetwork($0)?.length ?? 0 >= 8 }
        isExtended =
            key.isExtended || values.contains { Double($0) != nil && (key.type == .date || Int64($0) == nil) }
        fault =
            if key.takesTagName, end == keyName.endIndex {
                "The condition key \(keyName) needs the name of a tag"
            } else if operation == "NullIfExists" { "There is no condition NullIfExists: use Null" } else { nil }
    }

    private static let negations = [
        "StringNotEquals": "StringEquals", "StringNotEqualsIgnoreCase": "StringEqualsIgnoreCase",
        "StringNotLike": "StringLike", "NumericNotEquals": "NumericEquals", "DateNotEquals": "DateEquals",
        "NotIpAddress": "IpAddress", "ArnNotEquals": "ArnEquals", "ArnNotLike": "ArnLike",
    ]

    /// Builds the test for one operand. Returns nil if the operator is unknown, or cannot be used with this key or
    /// operand.
    private static func makeTest(_ name: String, _ key: ConditionKey, _ operand: String) throws(S3Error) -> Test? {
        switch (name, key.type) {
        case ("Null", _):
            guard let wantsAbsent = Bool(operand.lowercased()) else { return nil }
            // A listing without a prefix reports an empty prefix. So `Null` treats an empty prefix as absent.
            return { value, _ in (key == .prefix && value.isEmpty) == wantsAbsent }
        case ("Bool", .flag):
            guard let flag = Bool(operand.lowercased()) else { return nil }
            return { value, _ in Bool(value) == flag }
        case ("IpAddress", .address):
            guard let network = IPNetwork(operand) else { return nil }
            return { value, _ in network.contains(value) }
        case ("StringEquals", .text), ("StringEquals", .flag), ("StringEquals", .number), ("StringLike", .text),
            ("ArnEquals", _) where key == .principalARN, ("ArnLike", _) where key == .principalARN:
            let pattern = try BucketPolicy.parsePattern(operand, isLiteral: name == "StringEquals")
            return { pattern.matches($0, user: $1) }
        case ("StringEqualsIgnoreCase", .text):
            let pattern = try BucketPolicy.parsePattern(operand.lowercased(), isLiteral: true)
            return { pattern.matches($0.lowercased(), user: $1.map { Name($0.text.lowercased()) }) }
        case (_, .number), (_, .date):
            // A date may be given in seconds since 1970.
            let parse: @Sendable (String) -> Double? = { text in
                let date = key.type == .date ? S3Timestamp(iso: text) : nil
                return date.map { Double($0.seconds) } ?? Double(text).flatMap { $0.isFinite ? $0 : nil }
            }
            let isNumeric = key.type == .number || key == .epochTime && name.hasPrefix("Numeric")
            guard let rest = Name(name).dropping(isNumeric ? "Numeric" : "Date"),
                let compare = comparisons[rest.text], let limit = parse(operand)
            else { return nil }
            return { value, _ in parse(value).map { compare($0, limit) } ?? false }
        default: return nil
        }
    }

    func holds(for request: AccessRequest) -> Bool {
        let values = request.values(key, tag)
        guard !values.isEmpty else { return holdsIfAbsent }
        return values.contains { value in tests.contains { $0(value, request.caller.user) } } != isNegated
    }
}
