import Glibc

/// An exclusive lock between processes and threads, which lasts while this object exists.
package final class FileLock: Sendable {
    private let descriptor: Int32

    /// Creates the file if necessary. Returns nil if another owner has the lock, and `waits` is false.
    package init?(_ path: String, waits: Bool = true) throws(CommandError) {
        let descriptor = open(path, O_RDONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw LocalFile.failure(path) }
        // A service must be able to open a lock that root has created in its directory.
        var status = stat()
        if geteuid() == 0, stat(LocalFile.directory(of: path), &status) == 0 {
            _ = fchown(descriptor, status.st_uid, status.st_gid)
        }
        while flock(descriptor, waits ? LOCK_EX : LOCK_EX | LOCK_NB) != 0 {
            if errno == EINTR { continue }
            let failure = LocalFile.failure(path)
            close(descriptor)
            guard failure.errno == EWOULDBLOCK else { throw failure }
            return nil
        }
        self.descriptor = descriptor
    }

    deinit {
        // A child process that was just forked also has the file open for a moment.
        flock(descriptor, LOCK_UN)
        close(descriptor)
    }

    /// Runs `body` with the lock.
    package static func withLock(_ path: String, _ body: () throws(CommandError) -> Void) throws(CommandError) {
        let lock = try FileLock(path)
        defer { withExtendedLifetime(lock) {} }
        try body()
    }
}
