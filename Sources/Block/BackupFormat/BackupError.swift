import Glibc

/// Why an operation on backups failed: the errno, and one line that names the thing and what to do.
package struct BackupError: Error, Hashable, Sendable, CustomStringConvertible {
    package enum Kind: Sendable {
        /// The target cannot be reached, is not mounted, or hangs.
        case away
        /// Something that the target should have is missing, or is not what was written.
        case damaged
        /// The backup needs another key, or none.
        case wrongKey
        /// The server has the object, but does not hand it out before it is restored from an archive.
        case archived
        case other
    }

    package let errno: Int32
    package let description: String
    package let kind: Kind

    package init(errno: Int32, _ description: String, kind: Kind = .other) {
        (self.errno, self.description, self.kind) = (errno, description, kind)
    }

    package var isAway: Bool { kind == .away }

    package static func invalid(_ text: String) -> BackupError { BackupError(errno: EINVAL, text) }
    static func damaged(_ text: String) -> BackupError { BackupError(errno: EIO, text, kind: .damaged) }

    /// The same error, after the name of what has failed.
    package func about(_ subject: String) -> BackupError {
        BackupError(errno: errno, "\(subject): \(description)", kind: kind)
    }
}

/// Something that a health check must tell the administrator.
package struct BackupFinding: Hashable, Sendable {
    package enum Kind: Sendable {
        /// A copy of the cluster has written a backup of the same image.
        case foreignCommit
        /// Nothing is collected in a chain that has one.
        case damagedManifest
    }

    package var kind: Kind
    package var message: String

    package init(_ kind: Kind, _ message: String) { (self.kind, self.message) = (kind, message) }
}
