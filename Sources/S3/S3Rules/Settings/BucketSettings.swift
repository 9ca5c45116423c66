import S3Format
import S3Wire
import Wire

/// The configuration documents of a bucket, as they are stored and in parsed form.
package final class BucketSettings: Sendable {
    /// A kind of bucket setting. The raw value is its omap key. For settings of the S3 API, the raw value is also the
    /// query parameter that selects the setting.
    package enum Setting: String, CaseIterable, Sendable {
        case policy, lifecycle, cors, tagging, encryption, publicAccessBlock, ownershipControls
        case objectLock = "object-lock"
        /// A `BucketACL`.
        case acl
        /// Swift's container metadata, as `ObjectDetails`.
        case metadata
        /// The decimal ID of the pool for new content.
        case dataPool = "data-pool"
        /// Present once any object in the bucket has had a Swift expiry time.
        case expiring
    }

    /// The maximum size of a document, in bytes.
    package static let maxBytes = 512 << 10
    private static let maxRetentionDays: Int64 = 36_500

    package let documents: [Setting: Bytes]
    package let policy: BucketPolicy?
    package let acl: BucketACL?
    package let publicAccessBlock: PublicAccessBlock
    package let lifecycle: [LifecycleRule]
    package let cors: CORSRules?
    /// The retention of new versions.
    package let retention: (mode: Retention.Mode, days: UInt64)?
    package let dataPool: PoolID?
    /// Descriptions of rules that are malformed or can never apply. The gateway refuses new settings with such faults.
    /// Parsing does not throw for them, because settings that are already stored must still load.
    package let faults: [String]

    /// Whether new objects are encrypted with the cluster's key.
    package let encrypts: Bool
    /// Whether new objects with a key of their client (SSE-C) are refused.
    package let blocksClientKeys: Bool

    /// Throws the error for the client if a document is not valid.
    package init(_ documents: [Setting: Bytes], of bucket: Name) throws(S3Error) {
        func xml<Value>(_ setting: Setting, _ read: (XMLElement) throws(S3Error) -> Value?) throws(S3Error) -> Value? {
            guard let document = documents[setting] else { return nil }
            guard document.count <= Self.maxBytes else {
                throw S3Error(.malformedXML, "A bucket's configuration has at most \(Self.maxBytes) bytes")
            }
            return try read(try XMLElement(document: document))
        }
        self.documents = documents
        policy = try documents[.policy].map { text throws(S3Error) in try BucketPolicy(text, of: bucket) }
        acl = documents[.acl].flatMap { BucketACL(rawValue: String($0)) }
        dataPool = documents[.dataPool].flatMap { Int64(String($0)) }.map { PoolID($0) }
        publicAccessBlock = try xml(.publicAccessBlock, PublicAccessBlock.init) ?? PublicAccessBlock()
        let rules = try xml(.lifecycle) { $0 }
        lifecycle = try rules.map(LifecycleRule.parseEnabledRules) ?? []
        faults =
            (policy?.faults ?? [])
            + (rules?.children ?? []).compactMap { rule in
                rule.malformedElement.map {
                    "The lifecycle rule '\(rule.trimmedText("ID") ?? "")' has a malformed \($0), and removes nothing"
                }
            }
        cors = try xml(.cors, CORSRules.init)
        retention = try xml(.objectLock, Self.parseRetention)
        _ = try xml(.tagging) { document throws(S3Error) in
            try TagSet.parseTags(in: document, atMost: TagSet.maxPerBucket)
        }
        (encrypts, blocksClientKeys) = try xml(.encryption, Self.parseEncryption) ?? (false, false)
        _ = try xml(.ownershipControls, Self.checkOwnership)
    }

    private static func parseRetention(_ document: XMLElement) throws(S3Error) -> (mode: Retention.Mode, days: UInt64)?
    {
        try document.expect("ObjectLockConfiguration", ["ObjectLockEnabled", "Rule"])
        guard document.trimmedText("ObjectLockEnabled") == "Enabled" else { throw .malformed }
        guard let rule = document["Rule"] else { return nil }
        try rule.expect(nil, ["DefaultRetention"])
        guard let retention = rule["DefaultRetention"],
            let mode = retention.trimmedText("Mode").flatMap(Retention.Mode.init)
        else { throw .malformed }
        try retention.expect(nil, ["Mode", "Days", "Years"])
        let (days, years) = (try retention.number("Days"), try retention.number("Years"))
        guard let number = days ?? years, days == nil || years == nil else { throw .malformed }
        guard (1...(days == nil ? maxRetentionDays / 365 : maxRetentionDays)).contains(number) else {
            throw S3Error(.invalidRetentionPeriod, "A default retention lasts from 1 day to 100 years")
        }
        // Convert years to days. Add one leap day for every four years, rounded up.
        return (mode, UInt64(days ?? number * 365 + (number + 3) / 4))
    }

    private static func parseEncryption(_ document: XMLElement) throws(S3Error) -> (Bool, Bool)? {
        try document.expect("ServerSideEncryptionConfiguration", ["Rule"])
        guard let rule = document["Rule"] else { throw .malformed }
        try rule.expect(nil, ["ApplyServerSideEncryptionByDefault", "BlockedEncryptionTypes", "BucketKeyEnabled"])
        let (method, blocked) = (rule["ApplyServerSideEncryptionByDefault"], rule["BlockedEncryptionTypes"])
        guard method != nil || blocked != nil else { throw .malformed }
        try blocked?.expect(nil, [], repeated: ["EncryptionType"])
        let types = Set(blocked?.children.map { $0.text.filter { !$0.isWhitespace } } ?? [])
        guard types.isSubset(of: ["NONE"]) || types == ["SSE-C"] else {
            throw S3Error(.malformedXML, "EncryptionType is either NONE or SSE-C")
        }
        if let method {
            try method.expect(nil, ["SSEAlgorithm", "KMSMasterKeyID"])
            guard method.trimmedText("SSEAlgorithm") == "AES256", method.trimmedText("KMSMasterKeyID") ?? "" == ""
            else {
                throw S3Error(.notImplemented, "There is no key management service: use the algorithm AES256")
            }
        }
        return (method != nil, types == ["SSE-C"])
    }

    private static func checkOwnership(_ document: XMLElement) throws(S3Error) {
        try document.expect("OwnershipControls", ["Rule"])
        guard document["Rule"]?.trimmedText("ObjectOwnership") == "BucketOwnerEnforced" else {
            throw S3Error(.notImplemented, "The owner of a bucket owns all its objects: use BucketOwnerEnforced")
        }
    }
}
