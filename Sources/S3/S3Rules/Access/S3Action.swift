import S3Format
import Wire

/// An action that policies allow or deny. The raw value is its name in policies, ignoring case.
package enum S3Action: String, CaseIterable, Sendable {
    case getObject, getObjectVersion, getObjectAcl, getObjectVersionAcl, getObjectTagging, getObjectVersionTagging
    case getObjectAttributes, getObjectVersionAttributes, getObjectRetention, getObjectLegalHold
    case putObject, putObjectAcl, putObjectVersionAcl, putObjectTagging, putObjectVersionTagging
    case deleteObjectTagging, deleteObjectVersionTagging, putObjectRetention, putObjectLegalHold
    case abortMultipartUpload, listMultipartUploadParts
    case deleteObject, deleteObjectVersion, bypassGovernanceRetention
    case listBucket, listBucketVersions, listBucketMultipartUploads, getBucketLocation
    case deleteBucket, getBucketAcl, putBucketAcl, getBucketVersioning, putBucketVersioning
    case getBucketPolicy, putBucketPolicy, deleteBucketPolicy, getBucketPolicyStatus
    case getLifecycleConfiguration, putLifecycleConfiguration, getBucketCORS, putBucketCORS
    case getBucketTagging, putBucketTagging, getEncryptionConfiguration, putEncryptionConfiguration
    case getBucketObjectLockConfiguration, putBucketObjectLockConfiguration
    case getBucketPublicAccessBlock, putBucketPublicAccessBlock, getBucketOwnershipControls, putBucketOwnershipControls
    case getAccelerateConfiguration, getBucketLogging, getBucketNotification, getBucketRequestPayment
    case getReplicationConfiguration, getBucketWebsite, deleteBucketWebsite
    case putAccelerateConfiguration, putBucketLogging, putBucketNotification, putBucketRequestPayment
    case putReplicationConfiguration
    /// Only restricted keys distinguish these actions. Policies treat them as `listBucket` and `putObjectLegalHold`.
    case headBucket, liftLegalHold

    /// The name in policies, in lower case.
    var name: String {
        switch self {
        case .headBucket: S3Action.listBucket.name
        case .liftLegalHold: S3Action.putObjectLegalHold.name
        default: "s3:" + rawValue.lowercased()
        }
    }

    /// The names of unimplemented actions. A policy may list them, but no request is ever checked for them.
    static let unimplementedNames = [
        "CreateBucket", "ListAllMyBuckets", "GetObjectTorrent", "GetObjectVersionTorrent", "RestoreObject",
        "PutBucketWebsite", "GetObjectVersionForReplication", "ReplicateObject", "ReplicateDelete", "ReplicateTags",
    ].map { "s3:" + $0.lowercased() }

    package var isListing: Bool { [.listBucket, .listBucketVersions, .listBucketMultipartUploads].contains(self) }

    /// True if the action applies to an object, false if it applies to the bucket.
    var isOnObject: Bool { self == .bypassGovernanceRetention || right != nil && !isListing }

    /// The action to check instead of this one if the request has a version ID.
    package var forVersion: S3Action {
        switch self {
        case .getObject: .getObjectVersion
        case .getObjectAcl: .getObjectVersionAcl
        case .getObjectAttributes: .getObjectVersionAttributes
        case .getObjectTagging: .getObjectVersionTagging
        case .putObjectAcl: .putObjectVersionAcl
        case .putObjectTagging: .putObjectVersionTagging
        case .deleteObjectTagging: .deleteObjectVersionTagging
        case .deleteObject: .deleteObjectVersion
        default: self
        }
    }

    /// The right that a restricted key needs; nil if no right grants this action.
    fileprivate var right: KeyScope.Right? {
        switch self {
        case .getObject, .getObjectVersion, .getObjectAcl, .getObjectVersionAcl, .getObjectTagging,
            .getObjectVersionTagging, .getObjectAttributes, .getObjectVersionAttributes, .getObjectRetention,
            .getObjectLegalHold:
            .read
        case .putObject, .putObjectAcl, .putObjectVersionAcl, .putObjectTagging, .putObjectVersionTagging,
            .deleteObjectTagging, .deleteObjectVersionTagging, .putObjectRetention, .putObjectLegalHold,
            .abortMultipartUpload, .listMultipartUploadParts:
            .write
        case .listBucket, .listBucketVersions, .listBucketMultipartUploads: .list
        case .deleteObject: .delete
        case .deleteObjectVersion, .liftLegalHold: .deleteVersions
        default: nil
        }
    }
}

extension KeyScope {
    package func includes(_ bucket: Name) -> Bool { self.bucket ?? bucket == bucket }

    func allows(_ request: AccessRequest) -> Bool {
        guard includes(request.bucket) else { return false }
        // These actions need no specific right, because clients use them before any other request.
        if [.headBucket, .getBucketLocation, .getBucketVersioning, .getBucketObjectLockConfiguration].contains(
            request.action)
        {
            return true
        }
        guard let right = request.action.right, rights.contains(right) else { return false }
        return (request.key ?? request.prefix ?? "").utf8.starts(with: prefix.utf8)
    }
}
