import S3Format
import Wire

/// What a request needs the permission for. The raw value is the action's name in policies, apart from case.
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
    /// Restricted keys tell these apart from `listBucket` and `putObjectLegalHold`. Policies do not.
    case headBucket, liftLegalHold

    /// The name in policies, in lower case.
    var name: String {
        switch self {
        case .headBucket: S3Action.listBucket.name
        case .liftLegalHold: S3Action.putObjectLegalHold.name
        default: "s3:" + rawValue.lowercased()
        }
    }

    /// Actions that common policies name, and that no request here needs from a bucket's policy.
    static let otherNames = [
        "CreateBucket", "ListAllMyBuckets", "GetObjectTorrent",
        "GetObjectVersionTorrent", "RestoreObject", "PutAccelerateConfiguration", "PutBucketLogging",
        "PutBucketNotification", "PutBucketRequestPayment", "PutBucketWebsite", "PutReplicationConfiguration",
        "GetObjectVersionForReplication", "ReplicateObject", "ReplicateDelete", "ReplicateTags",
    ].map { "s3:" + $0.lowercased() }

    package var isListing: Bool { [.listBucket, .listBucketVersions, .listBucketMultipartUploads].contains(self) }

    /// Whether its resource is an object, and not the bucket.
    var isOnObject: Bool { self == .bypassGovernanceRetention || right != nil && !isListing }

    /// The action for a request that names a version.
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

    /// The right that a restricted key needs; nil if no right is enough.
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
    package func reaches(_ bucket: Name) -> Bool { self.bucket ?? bucket == bucket }

    func allows(_ request: AccessRequest) -> Bool {
        guard reaches(request.bucket) else { return false }
        // Clients ask for these before they do anything else.
        if [.headBucket, .getBucketLocation, .getBucketVersioning, .getBucketObjectLockConfiguration].contains(
            request.action)
        {
            return true
        }
        guard let right = request.action.right, rights.contains(right) else { return false }
        return (request.key ?? request.prefix ?? "").utf8.starts(with: prefix.utf8)
    }
}
