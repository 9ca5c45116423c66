import JSONTree
import Wire

/// A parsed bucket policy. Unknown elements are refused, because ignoring one could grant unintended access.
package struct BucketPolicy: Sendable {
    enum Effect: String {
        case allow = "Allow"
        case deny = "Deny"
    }

    private struct Statement {
        var effect: Effect
        /// The principals; nil for `*`.
        var users: Set<Name>?
        var excludesUsers: Bool
        var actions: Set<S3Action>
        var resources: [Wildcard]
        var excludesResources: Bool
        var conditions: [PolicyCondition]
        /// Maps each action name or pattern in the statement to the matching actions. Unimplemented actions are left
        /// out.
        var namedActions: [String: Set<S3Action>]

        /// Explains why the statement is ineffective; nil if it has no fault. A Deny statement is faulty if any of its
        /// actions can never match a request. An Allow statement is faulty only if none of its actions can match.
        func fault(in bucket: Name) -> String? {
            if let fault = conditions.compactMap(\.fault).first { return fault }
            if excludesUsers, users == nil { return "NotPrincipal * leaves nobody" }
            let hasBucket = excludesResources || resources.contains { $0.matches(bucket.text) }
            let hasObjects = excludesResources || resources.contains(where: \.canMatchKeys)
            let ineffective = namedActions.filter { _, actions in
                !actions.contains { action in
                    (action.isOnObject ? hasObjects : hasBucket) && conditions.allSatisfy { $0.canHold(for: action) }
                }
            }
            guard let name = ineffective.keys.min(), effect == .deny || ineffective.count == namedActions.count else {
                return nil
            }
            return
                "The action \(name) fits no resource or condition of its statement: objects are \(resourcePrefix)\(bucket)/*, "
                + "and the bucket is \(resourcePrefix)\(bucket)"
        }

        func applies(to request: AccessRequest, _ resource: String) -> Bool {
            let user = request.caller.user
            let isNamed = users.map { users in user.map(users.contains) ?? false } ?? true
            return actions.contains(request.action) && isNamed != excludesUsers
                && resources.contains { $0.matches(resource, user: user) } != excludesResources
                && conditions.allSatisfy { $0.holds(for: request) }
        }
    }

    /// The maximum size of a policy, in bytes.
    package static let maxBytes = 64 << 10
    private static let resourcePrefix = "arn:aws:s3:::"
    package static let userPrefix = "arn:aws:iam:::user/"

    private let statements: [Statement]
    /// Whether any condition tests the object's existing tags.
    package let needsObjectTags: Bool
    /// Whether a statement allows access to any user from any network.
    package let isPublic: Bool
    /// See `BucketSettings.faults`.
    let faults: [String]

    /// The users that the policy names as principals.
    package var users: Set<Name> { Set(statements.flatMap { $0.users ?? [] }) }
    /// True if the policy has a condition that requires `ClusterFeature.morePolicyConditions`.
    package var usesExtendedConditions: Bool { statements.contains { $0.conditions.contains(where: \.isExtended) } }

    package init(_ document: Bytes, of bucket: Name) throws(S3Error) {
        guard document.count <= Self.maxBytes else {
            throw Self.malformedError("A policy has at most \(Self.maxBytes) bytes")
        }
        guard let policy = JSONValue(parsing: document) else {
            throw Self.malformedError(
                "The policy is not valid JSON, or has the same member twice")
        }
        try Self.checkMemberNames(["Version", "Id", "Statement"], in: policy)
        guard ["2012-10-17", "2008-10-17"].contains(policy["Version"].map(\.scalar) ?? "2012-10-17") else {
            throw Self.malformedError("The Version of a policy is 2012-10-17")
        }
        guard let list = policy["Statement"]?.elements, !list.isEmpty else {
            throw Self.malformedError("A policy needs a Statement")
        }
        statements = try list.map { value throws(S3Error) in try Self.parseStatement(value, of: bucket) }
        let hasOldVariables = policy["Version"]?.scalar != "2012-10-17" && String(document).contains("${")
        faults =
            statements.compactMap { $0.fault(in: bucket) }
            + (hasOldVariables ? ["A policy with variables needs the Version 2012-10-17"] : [])
        needsObjectTags = statements.contains { $0.conditions.contains(where: \.needsObjectTags) }
        isPublic = statements.contains { statement in
            statement.effect == .allow && statement.users == nil
                && !statement.conditions.contains(where: \.limitsCallers)
        }
    }

    /// Nil if no statement applies.
    func effect(on request: AccessRequest) -> Effect? {
        let resource = request.bucket.text + (request.key.map { "/\($0)" } ?? "")
        let effects = statements.filter { $0.applies(to: request, resource) }.map(\.effect)
        return effects.contains(.deny) ? .deny : effects.first
    }

    // MARK: Parsing

    static func malformedError(_ reason: String) -> S3Error { S3Error(.malformedPolicy, reason) }

    static func members(of value: JSONValue) throws(S3Error) -> [String: JSONValue] {
        guard case .object(let members) = value else {
            throw malformedError("The policy has a value where {…} is expected")
        }
        return members
    }

    private static func checkMemberNames(_ names: Set<String>, in value: JSONValue) throws(S3Error) {
        for name in try members(of: value).keys where !names.contains(name) {
            throw malformedError(
                "The element \(name) is not supported here: use \(names.sorted().joined(separator: ", "))")
        }
    }

    /// Parses a single string or a non-empty list of strings.
    static func parseStrings(_ value: JSONValue, of name: String) throws(S3Error) -> [String] {
        let strings = value.elements.compactMap(\.scalar)
        guard !strings.isEmpty, strings.count == value.elements.count else {
            throw malformedError("\(name) needs a string, or a list of strings")
        }
        return strings
    }

    static func parsePattern(_ text: String, isLiteral: Bool = false) throws(S3Error) -> Wildcard {
        guard let pattern = Wildcard(policy: text, isLiteral: isLiteral) else {
            throw malformedError("'\(text)' has a variable that is not supported: there is ${aws:username}")
        }
        return pattern
    }

    /// Reads an element such as `Action`, or its negation `NotAction`. A statement must have exactly one of the two.
    private static func valueOrNegation(
        _ name: String, in statement: JSONValue
    ) throws(S3Error) -> (value: JSONValue, isNegated: Bool) {
        switch (statement[name], statement["Not" + name]) {
        case (let value?, nil): return (value, false)
        case (nil, let value?): return (value, true)
        default: throw malformedError("A statement needs either \(name) or Not\(name)")
        }
    }

    private static func parseStatement(_ value: JSONValue, of bucket: Name) throws(S3Error) -> Statement {
        try checkMemberNames(
            [
                "Sid", "Effect", "Principal", "NotPrincipal", "Action", "NotAction", "Resource", "NotResource",
                "Condition",
            ],
            in: value)
        guard let effect = value["Effect"]?.scalar.flatMap(Effect.init) else {
            throw malformedError("The Effect of a statement is Allow or Deny")
        }
        let (principal, action) = (
            try valueOrNegation("Principal", in: value), try valueOrNegation("Action", in: value)
        )
        let resource = try valueOrNegation("Resource", in: value)
        guard effect == .deny || !principal.isNegated else { throw malformedError("NotPrincipal goes only with Deny") }
        var named = try parseActions(action.value)
        if action.isNegated { named = ["NotAction": Set(S3Action.allCases).subtracting(named.values.joined())] }
        return Statement(
            effect: effect, users: try parsePrincipals(principal.value), excludesUsers: principal.isNegated,
            actions: Set(named.values.joined()),
            resources: try parseResources(resource.value, of: bucket), excludesResources: resource.isNegated,
            conditions: try PolicyCondition.parseConditions(in: value["Condition"] ?? .object([:])), namedActions: named
        )
    }

    private static func parsePrincipals(_ value: JSONValue) throws(S3Error) -> Set<Name>? {
        if value == .text("*") { return nil }
        try checkMemberNames(["AWS"], in: value)
        let all = try parseStrings(value["AWS"] ?? .null, of: "Principal")
        let users = try all.filter { $0 != "*" }.map { text throws(S3Error) in
            guard let user = Name(text).dropping(userPrefix), !user.isEmpty, !user.text.contains("*") else {
                throw malformedError("The principal '\(text)' is not supported: use * or \(userPrefix)NAME")
            }
            return user
        }
        return all.contains("*") ? nil : Set(users)
    }

    private static func parseActions(_ value: JSONValue) throws(S3Error) -> [String: Set<S3Action>] {
        var actions: [String: Set<S3Action>] = [:]
        let names = S3Action.allCases.map { (action: $0, name: $0.name) }
        for text in Set(try parseStrings(value, of: "Action")) {
            let pattern = Wildcard(text.lowercased())
            let found = names.filter { pattern.matches($0.name) }.map(\.action)
            guard !found.isEmpty || S3Action.unimplementedNames.contains(where: { pattern.matches($0) }) else {
                throw malformedError("Policy has invalid action '\(text)'")
            }
            if !found.isEmpty { actions[text] = Set(found) }
        }
        return actions
    }

    private static func parseResources(_ value: JSONValue, of bucket: Name) throws(S3Error) -> [Wildcard] {
        try parseStrings(value, of: "Resource").map { text throws(S3Error) in
            guard let path = text == "*" ? text : Name(text).dropping(resourcePrefix)?.text,
                Wildcard(path.prefix { $0 != "/" }).matches(bucket.text)
            else {
                throw malformedError(
                    "Policy has invalid resource '\(text)': it must begin with \(resourcePrefix)\(bucket)")
            }
            return try parsePattern(path)
        }
    }
}
