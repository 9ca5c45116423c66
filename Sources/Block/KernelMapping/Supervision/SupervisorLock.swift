import Glibc

/// Shows whether a supervisor runs on this host. The lock is released when its process exits, for whatever reason.
package struct SupervisorLock {
    private let descriptor: Int32

    /// Takes the lock: waits for it, or returns nil when another process has it. Throws when the lock file cannot be
    /// created.
    package init?(in directory: String = "/run/nacre", waits: Bool) throws(MappingError) {
        if mkdir(directory, 0o755) != 0, errno != EEXIST { throw .system(errno, "cannot make \(directory)") }
        let path = "\(directory)/keeper.lock"
        descriptor = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw .system(errno, path) }
        while flock(descriptor, waits ? LOCK_EX : LOCK_EX | LOCK_NB) != 0 {
            guard errno != EINTR else { continue }
            let reason = errno
            close(descriptor)
            if reason == EWOULDBLOCK { return nil }
            throw .system(reason, path)
        }
    }

    /// Releases the lock.
    package func release() { close(descriptor) }
}
