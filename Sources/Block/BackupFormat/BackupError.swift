import Glibc

/// Why an operation on backups failed: the errno, and a one-line message with the cause and the remedy.
package struct BackupError: Error, Hashable, Sendable, CustomStringConvertible {
    package enum Kind: Sendable {
        /// The target cannot be reached, is not mounted, or hangs.
        case unavailable
        /// A stored object is missing or corrupt.
        case damaged
        /// The backup needs another key, or none.
        case wrongKey
        /// The object is in an archive storage class, and must be thawed before it can be read.
        case archived
        /// The target refuses a request for one object or folder, for example because of its permissions.
        case refused
        case other
    }

    package let errno: Int32
    package let description: String
    package let kind: Kind

    package init(errno: Int32, _ description: String, kind: Kind = .other) {
        (self.errno, self.description, self.kind) = (errno, description, kind)
    }

    package var isUnavailable: Bool { kind == .unavailable }

    /// True if an object cannot be read, although others may be.
    package var isOfOneObject: Bool { [.damaged, .archived, .refused].contains(kind) }

    package var isFull: Bool { errno == ENOSPC || errno == EDQUOT }

    package static func invalid(_ text: String) -> BackupError { BackupError(errno: EINVAL, text) }
    static func damaged(_ text: String) -> BackupError { BackupError(errno: EIO, text, kind: .damaged) }

    /// Returns the error of a single object as a failure. Throws only if the target itself fails.
    static func catchingDamage<Value>(_ read: () async throws -> Value) async throws -> Result<Value, BackupError> {
        do { return .success(try await read()) } catch let error as BackupError where error.isOfOneObject {
            return .failure(error)
        }
    }

    /// Returns the error with `subject` as a prefix of its message.
    package func withContext(_ subject: String) -> BackupError {
        BackupError(errno: errno, "\(subject): \(description)", kind: kind)
    }
}

/// A problem that a health check reports to the administrator.
package struct BackupFinding: Hashable, Sendable {
    package enum Kind: Sendable {
        /// A copy of the cluster has written a backup of the same image.
        case foreignCommit
        /// A manifest is unreadable, which stops garbage collection in its chain.
        case damagedManifest
    }

    package var kind: Kind
    package var message: String

    package init(_ kind: Kind, _ message: String) { (self.kind, self.message) = (kind, message) }
}
