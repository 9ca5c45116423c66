import S3Format

/// Why a request is refused, as an S3 error.
public struct S3Error: Error, Sendable, CustomStringConvertible {
    /// The S3 error codes, each with its HTTP status.
    public enum Code: String, Sendable {
        case accessDenied = "AccessDenied"
        case accessForbidden = "AccessForbidden"
        case authorizationHeaderMalformed = "AuthorizationHeaderMalformed"
        case authorizationQueryParametersError = "AuthorizationQueryParametersError"
        case badDigest = "BadDigest"
        case badRequest = "BadRequest"
        case bucketAlreadyExists = "BucketAlreadyExists"
        case bucketAlreadyOwnedByYou = "BucketAlreadyOwnedByYou"
        case bucketNotEmpty = "BucketNotEmpty"
        case conditionalRequestConflict = "ConditionalRequestConflict"
        case entityTooLarge = "EntityTooLarge"
        case entityTooSmall = "EntityTooSmall"
        case incompleteBody = "IncompleteBody"
        case insufficientStorage = "InsufficientStorage"
        case internalError = "InternalError"
        case invalidAccessKeyID = "InvalidAccessKeyId"
        case invalidArgument = "InvalidArgument"
        case invalidBucketName = "InvalidBucketName"
        case invalidBucketState = "InvalidBucketState"
        case invalidDigest = "InvalidDigest"
        case invalidEncryptionAlgorithmError = "InvalidEncryptionAlgorithmError"
        case invalidLocationConstraint = "InvalidLocationConstraint"
        case invalidPart = "InvalidPart"
        case invalidPartOrder = "InvalidPartOrder"
        case invalidPolicyDocument = "InvalidPolicyDocument"
        case invalidRange = "InvalidRange"
        case invalidRequest = "InvalidRequest"
        case invalidRetentionPeriod = "InvalidRetentionPeriod"
        case invalidStorageClass = "InvalidStorageClass"
        case invalidTag = "InvalidTag"
        case invalidURI = "InvalidURI"
        case keyTooLong = "KeyTooLongError"
        case malformedPOSTRequest = "MalformedPOSTRequest"
        case malformedPolicy = "MalformedPolicy"
        case malformedXML = "MalformedXML"
        case maxVersionsExceeded = "MaxVersionsExceeded"
        case metadataTooLarge = "MetadataTooLarge"
        case methodNotAllowed = "MethodNotAllowed"
        case missingContentLength = "MissingContentLength"
        case noSuchBucket = "NoSuchBucket"
        case noSuchBucketPolicy = "NoSuchBucketPolicy"
        case noSuchCORSConfiguration = "NoSuchCORSConfiguration"
        case noSuchKey = "NoSuchKey"
        case noSuchLifecycleConfiguration = "NoSuchLifecycleConfiguration"
        case noSuchObjectLockConfiguration = "NoSuchObjectLockConfiguration"
        case noSuchPublicAccessBlockConfiguration = "NoSuchPublicAccessBlockConfiguration"
        case noSuchTagSet = "NoSuchTagSet"
        case noSuchUpload = "NoSuchUpload"
        case noSuchVersion = "NoSuchVersion"
        case noSuchWebsiteConfiguration = "NoSuchWebsiteConfiguration"
        case notImplemented = "NotImplemented"
        case notModified = "NotModified"
        case objectLockConfigurationNotFound = "ObjectLockConfigurationNotFoundError"
        case ownershipControlsNotFound = "OwnershipControlsNotFoundError"
        case preconditionFailed = "PreconditionFailed"
        case quotaExceeded = "QuotaExceeded"
        case replicationConfigurationNotFound = "ReplicationConfigurationNotFoundError"
        case requestHeaderSectionTooLarge = "RequestHeaderSectionTooLarge"
        case requestTimeTooSkewed = "RequestTimeTooSkewed"
        case requestTimeout = "RequestTimeout"
        case segmentConflict = "SegmentConflict"
        case serverSideEncryptionConfigurationNotFound = "ServerSideEncryptionConfigurationNotFoundError"
        case serviceUnavailable = "ServiceUnavailable"
        case signatureDoesNotMatch = "SignatureDoesNotMatch"
        case slowDown = "SlowDown"
        case tooManyBuckets = "TooManyBuckets"
        case xAmzContentSHA256Mismatch = "XAmzContentSHA256Mismatch"

        package var status: Int {
            switch self {
            case .notModified: 304
            case .accessDenied, .accessForbidden, .invalidAccessKeyID, .quotaExceeded, .requestTimeTooSkewed,
                .signatureDoesNotMatch:
                403
            case .noSuchBucket, .noSuchBucketPolicy, .noSuchCORSConfiguration, .noSuchKey,
                .noSuchLifecycleConfiguration, .noSuchObjectLockConfiguration, .noSuchPublicAccessBlockConfiguration,
                .noSuchTagSet, .noSuchUpload,
                .noSuchVersion, .noSuchWebsiteConfiguration, .objectLockConfigurationNotFound,
                .ownershipControlsNotFound, .replicationConfigurationNotFound,
                .serverSideEncryptionConfigurationNotFound:
                404
            case .methodNotAllowed: 405
            case .bucketAlreadyExists, .bucketAlreadyOwnedByYou, .bucketNotEmpty, .conditionalRequestConflict,
                .invalidBucketState, .segmentConflict:
                409
            case .missingContentLength: 411
            case .preconditionFailed: 412
            case .invalidRange: 416
            case .internalError: 500
            case .notImplemented: 501
            case .serviceUnavailable, .slowDown: 503
            case .insufficientStorage: 507
            default: 400
            }
        }
    }

    public let code: Code
    public let description: String
    /// Additional response headers.
    package var fields: [(String, String)] = []
    /// True if an index entry referred to missing content. The entry may have been replaced since.
    package var isContentMissing = false
    /// True if the cluster did not answer, so the request may still take effect.
    package var isUncertain = false

    /// The reason, if the object class refused to change an object's versions.
    package var refusal: VersionRefusal?
    /// The HTTP status.
    package let status: Int

    /// Creates an error. `status` overrides the code's HTTP status, for cases in which the Swift API differs from S3.
    public init(_ code: Code, _ description: String, status: Int? = nil) {
        (self.code, self.description, self.status) = (code, description, status ?? code.status)
    }

    package static let denied = S3Error(.accessDenied, "Access Denied")
    package static let malformed = S3Error(
        .malformedXML, "The XML you provided was not well-formed or did not validate")

    package static func notImplemented(_ what: String) -> S3Error {
        S3Error(.notImplemented, "\(what) implies functionality that is not implemented.")
    }

    /// An error for a resent request whose first attempt may have taken effect.
    package init(uncertain code: Code, _ description: String) {
        self.init(code, description)
        isUncertain = true
    }

    /// A copy with only the code and the description. It is for requests that were queued behind the failed request.
    /// They were never sent, so their outcome is not uncertain.
    package var forUnsentRequest: S3Error { S3Error(code, description) }
}
