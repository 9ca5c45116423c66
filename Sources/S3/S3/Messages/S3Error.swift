import Protocol
import RADOS
import Wire

/// Why a request is refused, in the words that clients of S3 know.
public struct S3Error: Error, Sendable, CustomStringConvertible {
    /// The words, with the status of HTTP that each has.
    public enum Code: String, Sendable {
        case accessDenied = "AccessDenied"
        case authorizationHeaderMalformed = "AuthorizationHeaderMalformed"
        case authorizationQueryParametersError = "AuthorizationQueryParametersError"
        case badDigest = "BadDigest"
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
        case invalidDigest = "InvalidDigest"
        case invalidLocationConstraint = "InvalidLocationConstraint"
        case invalidPart = "InvalidPart"
        case invalidPartOrder = "InvalidPartOrder"
        case invalidRange = "InvalidRange"
        case invalidRequest = "InvalidRequest"
        case invalidStorageClass = "InvalidStorageClass"
        case invalidURI = "InvalidURI"
        case keyTooLong = "KeyTooLongError"
        case malformedXML = "MalformedXML"
        case metadataTooLarge = "MetadataTooLarge"
        case methodNotAllowed = "MethodNotAllowed"
        case missingContentLength = "MissingContentLength"
        case noSuchBucket = "NoSuchBucket"
        case noSuchBucketPolicy = "NoSuchBucketPolicy"
        case noSuchCORSConfiguration = "NoSuchCORSConfiguration"
        case noSuchKey = "NoSuchKey"
        case noSuchLifecycleConfiguration = "NoSuchLifecycleConfiguration"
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
        case serverSideEncryptionConfigurationNotFound = "ServerSideEncryptionConfigurationNotFoundError"
        case serviceUnavailable = "ServiceUnavailable"
        case signatureDoesNotMatch = "SignatureDoesNotMatch"
        case slowDown = "SlowDown"
        case tooManyBuckets = "TooManyBuckets"
        case xAmzContentSHA256Mismatch = "XAmzContentSHA256Mismatch"

        var status: Int {
            switch self {
            case .notModified: 304
            case .accessDenied, .invalidAccessKeyID, .quotaExceeded, .requestTimeTooSkewed, .signatureDoesNotMatch: 403
            case .noSuchBucket, .noSuchBucketPolicy, .noSuchCORSConfiguration, .noSuchKey,
                .noSuchLifecycleConfiguration, .noSuchPublicAccessBlockConfiguration, .noSuchTagSet, .noSuchUpload,
                .noSuchVersion, .noSuchWebsiteConfiguration, .objectLockConfigurationNotFound,
                .ownershipControlsNotFound, .replicationConfigurationNotFound,
                .serverSideEncryptionConfigurationNotFound:
                404
            case .methodNotAllowed: 405
            case .bucketAlreadyExists, .bucketAlreadyOwnedByYou, .bucketNotEmpty, .conditionalRequestConflict: 409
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
    /// Headers that go with it.
    var fields: [(String, String)] = []
    /// True where a content was missing that a row has named: the row may be another by now.
    var isGone = false
    /// True where the cluster has not answered, so that what was asked for may still happen.
    private(set) var isUncertain = false

    public init(_ code: Code, _ description: String) { (self.code, self.description) = (code, description) }

    /// An answer of the cluster to a request that it may have carried out before, when it was sent for the first time.
    init(uncertain code: Code, _ description: String) {
        self.init(code, description)
        isUncertain = true
    }

    /// The same for a request that waited for this one and was not sent.
    var ofWaiting: S3Error { S3Error(code, description) }

    /// What the cluster answered to something that the client did not cause. `what` was to be done.
    init(_ error: RADOSError, _ what: String) {
        switch error.errno {
        case Errno.noSpace: self.init(.insufficientStorage, "The cluster is full")
        case Errno.quota: self.init(.quotaExceeded, "The pool has reached its quota")
        case Errno.timedOut, Errno.tryAgain, Errno.blocklisted:
            self.init(.serviceUnavailable, "The cluster does not answer, try again: \(what)")
        default: self.init(.internalError, "\(what): \(error.description)")
        }
        isUncertain = !error.isAnswer
    }

    /// What is stored cannot be read.
    init(_ error: WireError, _ what: String) { self.init(.internalError, "\(what): \(error)") }
}
