import S3Format
import S3Wire
import Wire

/// The identity of a request's sender.
package struct Caller: Sendable {
    /// Nil for an anonymous request.
    package var user: Name?
    /// Nil unless the key is restricted.
    package var scope: KeyScope?

    package init(user: Name? = nil, scope: KeyScope? = nil) { (self.user, self.scope) = (user, scope) }
    package init(_ key: KeyRecord) { self.init(user: key.user, scope: key.scope) }
}

/// Everything that decides whether a request is allowed.
package struct AccessRequest: Sendable {
    package var caller: Caller
    package var action: S3Action
    package var bucket: Name
    /// Nil for an action on the bucket.
    package var key: Name?
    /// The prefix of a listing.
    package var prefix: Name?
    /// Returns the request's values for a condition key. Tag names ignore case, so `tag` may match several tags.
    package var values: @Sendable (ConditionKey, _ tag: String) -> [String] = { _, _ in [] }

    package init(_ caller: Caller, _ action: S3Action, bucket: Name, key: Name? = nil, prefix: Name? = nil) {
        (self.caller, self.action, self.bucket, self.key, self.prefix) = (caller, action, bucket, key, prefix)
    }

    /// Whether the request is allowed. The checks run in this order: the scope of the access key, Deny statements,
    /// bucket ownership, Allow statements, and the ACL.
    package func isAllowed(in settings: BucketSettings, ownedBy owner: Name) -> Bool {
        guard caller.scope?.allows(self) ?? true else { return false }
        let isOwner = caller.user == owner
        // The owner may always read, replace or delete the policy. So a wrong policy cannot lock the owner out.
        if isOwner, [.getBucketPolicy, .putBucketPolicy, .deleteBucketPolicy].contains(action) { return true }
        let effect = settings.policy?.effect(on: self)
        if effect == .deny { return false }
        if isOwner { return true }
        let block = settings.publicAccessBlock
        if effect == .allow, !block.restrictsPublicBuckets || settings.policy?.isPublic == false { return true }
        return !block.ignoresPublicACLs && settings.acl?.allows(self) == true
    }
}

/// A canned ACL that opens a bucket to others. It acts as a policy on the bucket and all its objects.
package enum BucketACL: String, Sendable {
    case publicRead = "public-read"
    case publicReadWrite = "public-read-write"
    case authenticatedRead = "authenticated-read"
    /// Anyone may read objects, but not list them. In the Swift API, this is the ACL `.r:*` without `.rlistings`.
    case publicObjects = "public-objects"

    fileprivate func allows(_ request: AccessRequest) -> Bool {
        guard self != .authenticatedRead || request.caller.user != nil else { return false }
        return switch request.action {
        case .getObject, .getObjectAttributes: true
        case .headBucket, .listBucket: self != .publicObjects
        case .putObject, .putObjectTagging, .abortMultipartUpload, .deleteObject: self == .publicReadWrite
        default: false
        }
    }
}

/// Restrictions on public access, which override the bucket's policy and ACL.
package struct PublicAccessBlock: Sendable {
    package var blocksPublicACLs = false
    package var ignoresPublicACLs = false
    package var blocksPublicPolicy = false
    package var restrictsPublicBuckets = false

    init() {}

    init(_ document: XMLElement) throws(S3Error) {
        try document.expect(
            "PublicAccessBlockConfiguration",
            ["BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"])
        blocksPublicACLs = try document.flag("BlockPublicAcls") ?? false
        ignoresPublicACLs = try document.flag("IgnorePublicAcls") ?? false
        blocksPublicPolicy = try document.flag("BlockPublicPolicy") ?? false
        restrictsPublicBuckets = try document.flag("RestrictPublicBuckets") ?? false
    }
}
