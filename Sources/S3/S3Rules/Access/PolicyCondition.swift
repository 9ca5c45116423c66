import S3Wire
import Wire

/// One key with one operator, in the `Condition` of a statement.
package struct PolicyCondition: Sendable {
    private typealias Test = @Sendable (_ value: String, _ user: Name?) -> Bool

    private enum KeyType { case text, number, date, flag, address }

    /// The prefixes of the keys that end with the name of a tag.
    package static let (existingTag, requestedTag) = ("s3:existingobjecttag/", "s3:requestobjecttag/")

    private static let keys: [String: KeyType] = [
        "aws:currenttime": .date, "aws:referer": .text, "aws:securetransport": .flag, "aws:sourceip": .address,
        "aws:useragent": .text, "aws:username": .text, "s3:delimiter": .text, "s3:max-keys": .number,
        "s3:prefix": .text, "s3:versionid": .text, "s3:x-amz-acl": .text, "s3:x-amz-copy-source": .text,
        "s3:x-amz-metadata-directive": .text, "s3:x-amz-server-side-encryption": .text,
        "s3:x-amz-server-side-encryption-customer-algorithm": .text, "s3:x-amz-storage-class": .text,
        existingTag: .text, requestedTag: .text,
    ]

    private static let comparisons: [String: @Sendable (Int64, Int64) -> Bool] = [
        "Equals": { $0 == $1 }, "LessThan": { $0 < $1 }, "LessThanEquals": { $0 <= $1 }, "GreaterThan": { $0 > $1 },
        "GreaterThanEquals": { $0 >= $1 },
    ]

    private let key: String
    private let isNegated: Bool
    /// The result for a request without the key.
    private let holdsIfAbsent: Bool
    /// One for each value of the condition.
    private let tests: [Test]
    /// Whether only certain users or networks can meet it.
    let limitsCallers: Bool

    var needsObjectTags: Bool { key.hasPrefix(Self.existingTag) }

    static func all(in block: JSONValue) throws(S3Error) -> [PolicyCondition] {
        var all: [PolicyCondition] = []
        for (operation, keys) in try BucketPolicy.members(of: block) {
            let members = try BucketPolicy.members(of: keys)
            guard !members.isEmpty else { throw BucketPolicy.refused("The condition \(operation) has no key") }
            for (key, values) in members {
                all.append(try PolicyCondition(operation, key, try BucketPolicy.texts(values, of: key)))
            }
        }
        return all
    }

    private init(_ operation: String, _ stated: String, _ values: [String]) throws(S3Error) {
        let end = stated.firstIndex(of: "/").map(stated.index(after:)) ?? stated.endIndex
        guard let type = Self.keys[stated[..<end].lowercased()] else {
            throw BucketPolicy.refused("The condition key \(stated) is not supported")
        }
        key = stated[..<end].lowercased() + stated[end...]
        let isOptional = operation.hasSuffix("IfExists")
        let name = String(operation.dropLast(isOptional ? "IfExists".count : 0))
        let positive = Self.negations[name] ?? name
        isNegated = positive != name
        tests = try values.map { value throws(S3Error) in
            guard let test = try Self.test(positive, type, value) else {
                throw BucketPolicy.refused("The condition \(operation) is not supported for \(stated) and '\(value)'")
            }
            return test
        }
        holdsIfAbsent = isOptional || (name == "Null" ? values.contains { $0.lowercased() == "true" } : isNegated)
        limitsCallers =
            operation == "StringEquals" && key == "aws:username"
            || operation == "IpAddress" && values.allSatisfy { IPNetwork($0)?.length ?? 0 >= 8 }
    }

    private static let negations = [
        "StringNotEquals": "StringEquals", "StringNotEqualsIgnoreCase": "StringEqualsIgnoreCase",
        "StringNotLike": "StringLike", "NumericNotEquals": "NumericEquals", "DateNotEquals": "DateEquals",
        "NotIpAddress": "IpAddress",
    ]

    /// Nil if the operator is unknown, or does not fit the key or the value.
    private static func test(_ name: String, _ type: KeyType, _ wanted: String) throws(S3Error) -> Test? {
        switch (name, type) {
        case ("Null", _):
            guard let wantsAbsent = Bool(wanted.lowercased()) else { return nil }
            return { _, _ in !wantsAbsent }
        case ("Bool", .flag):
            guard let flag = Bool(wanted.lowercased()) else { return nil }
            return { value, _ in Bool(value) == flag }
        case ("IpAddress", .address):
            guard let network = IPNetwork(wanted) else { return nil }
            return { value, _ in network.contains(value) }
        case ("StringEquals", .text), ("StringEquals", .flag), ("StringEquals", .number), ("StringLike", .text):
            let pattern = try BucketPolicy.pattern(wanted, isLiteral: name == "StringEquals")
            return { pattern.matches($0, user: $1) }
        case ("StringEqualsIgnoreCase", .text):
            let pattern = try BucketPolicy.pattern(wanted.lowercased(), isLiteral: true)
            return { pattern.matches($0.lowercased(), user: $1.map { Name($0.text.lowercased()) }) }
        case (_, .number), (_, .date):
            let parse: @Sendable (String) -> Int64? = { type == .number ? Int64($0) : S3Timestamp(iso: $0)?.seconds }
            guard let rest = Name(name).dropping(type == .number ? "Numeric" : "Date"),
                let compare = comparisons[rest.text], let limit = parse(wanted)
            else { return nil }
            return { value, _ in parse(value).map { compare($0, limit) } ?? false }
        default: return nil
        }
    }

    func holds(for request: AccessRequest) -> Bool {
        guard let value = request.value(key) else { return holdsIfAbsent }
        return tests.contains { $0(value, request.caller.user) } != isNegated
    }
}
