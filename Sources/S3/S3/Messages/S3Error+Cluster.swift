import Protocol
import RADOS
import S3Format
import Wire

extension S3Error {
    /// A cluster error that the client did not cause. `what` describes the operation.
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

    /// Stored data cannot be decoded.
    init(_ error: WireError, _ what: String) { self.init(.internalError, "\(what): \(error)") }

    init(_ refusal: VersionRefusal) {
        switch refusal {
        case .locked: self.init(.accessDenied, "Access Denied because object protected by object lock.")
        case .tooMany:
            self.init(
                .maxVersionsExceeded,
                "The object has \(S3FormatLimits.versions) versions: remove some, or let a lifecycle rule do so")
        case .notNewest, .notInline: self.init(.slowDown, "The object is changing too much: try again")
        }
        self.refusal = refusal
    }

    static let noSuchBucket = S3Error(.noSuchBucket, "The specified bucket does not exist")
    static let noSuchKey = S3Error(.noSuchKey, "The specified key does not exist.")
    static let bucketRecreated = S3Error(.slowDown, "The bucket was removed and created again: try again")
    static let noSuchUpload = S3Error(
        .noSuchUpload,
        "The specified multipart upload does not exist. The upload ID might be invalid, or the multipart upload might have "
            + "been aborted or completed.")
}
