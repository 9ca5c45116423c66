import JSONTree
import S3Wire
import Wire

/// The signed policy of an HTML form, which says what its fields may contain.
package struct FormPolicy: Sendable {
    private struct Condition {
        /// In lower case.
        var field: String
        var value: String
        var isPrefix: Bool
    }

    private let expiration: S3Timestamp
    private var conditions: [Condition] = []
    /// The sizes that the file may have.
    package private(set) var sizes: ClosedRange<UInt64> = 0 ... .max

    /// The fields that a form may contain without a condition in the policy. Checksum fields need no condition either,
    /// because they only add a check to the upload.
    private static let exemptFields = ["awsaccesskeyid", "policy", "signature", "x-amz-signature"]
    private static let exemptPrefixes = ["x-ignore-", "x-amz-checksum-"]

    private static func invalidPolicyError(_ reason: String) -> S3Error {
        S3Error(.invalidPolicyDocument, "Invalid Policy: \(reason)")
    }

    package init(_ document: Bytes) throws(S3Error) {
        guard case .object(let members)? = JSONValue(parsing: document), members.count == 2,
            let date = members["expiration"]?.scalar, case .list(let list)? = members["conditions"]
        else { throw Self.invalidPolicyError("it must be JSON with expiration and conditions") }
        guard let expiration = S3Timestamp(iso: date) else {
            throw Self.invalidPolicyError("the expiration is not a time like 2027-01-31T12:00:00Z")
        }
        self.expiration = expiration
        for condition in list { try add(condition) }
    }

    private mutating func add(_ condition: JSONValue) throws(S3Error) {
        let invalid = Self.invalidPolicyError("the condition \(String(condition.bytes)) is not understood")
        if case .object(let members) = condition, !members.isEmpty {
            for (field, value) in members {
                guard let value = value.scalar else { throw invalid }
                conditions.append(Condition(field: field.lowercased(), value: value, isPrefix: false))
            }
            return
        }
        let tokens = condition.elements.compactMap(\.scalar)
        guard tokens.count == 3, condition.elements.count == 3 else { throw invalid }
        switch tokens[0].lowercased() {
        case "content-length-range":
            guard let least = UInt64(tokens[1]), let most = UInt64(tokens[2]), least <= most,
                sizes.overlaps(least...most)
            else { throw invalid }
            sizes = sizes.clamped(to: least...most)
        case let name where (name == "eq" || name == "starts-with") && tokens[1].hasPrefix("$"):
            conditions.append(
                Condition(field: tokens[1].dropFirst().lowercased(), value: tokens[2], isPrefix: name != "eq"))
        default: throw invalid
        }
    }

    /// Throws if a condition fails, or if a field has no condition. Field names must be in lower case.
    package func check(_ fields: [String: String], at now: S3Timestamp) throws(S3Error) {
        func denied(_ reason: String) -> S3Error { S3Error(.accessDenied, "Invalid according to Policy: \(reason)") }
        guard now <= expiration else { throw denied("Policy expired.") }
        for condition in conditions {
            let value = fields[condition.field] ?? ""
            // If the value lists several content types, browsers use the last one. So each listed type must match the
            // prefix.
            let isList = condition.field == "content-type" && condition.isPrefix && value.contains(",")
            let parts = isList ? value.split(separator: ",").map { $0.drop { $0 == " " } } : [value[...]]
            let wanted = condition.value.utf8
            guard
                parts.allSatisfy({ condition.isPrefix ? $0.utf8.starts(with: wanted) : $0.utf8.elementsEqual(wanted) })
            else { throw denied("Policy Condition failed for the field \(condition.field)") }
        }
        let covered = Set(conditions.map(\.field) + Self.exemptFields)
        for name in fields.keys where !covered.contains(name) && !Self.exemptPrefixes.contains(where: name.hasPrefix) {
            throw denied("Extra input fields: \(name)")
        }
    }
}
