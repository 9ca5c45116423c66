import Glibc
import NIOCore

/// The socket file of a unix listener. An existing file is removed only if it is the stale socket of a server that has
/// exited.
package struct UnixSocketFile {
    let path: String

    /// The file at `path`, whether it exists or not.
    package init(path: String) { self.path = path }

    /// Prepares the path for a bind. Throws when the path is too long, is not a socket, or belongs to a server that
    /// answers.
    package func prepare() throws(ListenFailure) {
        let length = path.utf8.count
        guard length > 0, length <= Limits.unixPathBytes else {
            throw failure("the path has \(length) bytes, the limit is \(Limits.unixPathBytes): choose a shorter one")
        }
        var status = stat()
        guard lstat(path, &status) == 0 else {
            if errno == ENOENT { return }
            throw failure(String(cString: strerror(errno)))
        }
        guard status.st_mode & S_IFMT == S_IFSOCK else {
            throw failure("a file that is not a socket is there: remove it or choose another path")
        }
        switch probeForServer() {
        case 0, EAGAIN, EINPROGRESS:
            throw failure("another server is listening there: stop it or choose another path")
        case ECONNREFUSED:
            guard unlink(path) == 0 || errno == ENOENT else {
                throw failure("the socket of a dead server cannot be removed: \(String(cString: strerror(errno)))")
            }
        case ENOENT:
            break
        case let code:
            throw failure("the socket there cannot be examined: \(String(cString: strerror(code)))")
        }
    }

    /// True if a server answers at the path.
    package var isServed: Bool {
        path.utf8.count <= Limits.unixPathBytes && [0, EAGAIN, EINPROGRESS].contains(probeForServer())
    }

    /// The file of a listening server. Others may remove it, and create their own in its place.
    package struct BoundFile: Sendable {
        private let path: String
        private let number: ino_t?

        /// The file that exists now.
        package init(_ path: String) {
            self.path = path
            number = Self.inodeNumber(at: path)
        }

        /// Whether clients that open the path reach this server.
        var exists: Bool { number != nil && Self.inodeNumber(at: path) == number }

        /// Removes the file, unless another server has replaced it.
        package func remove() { if exists { _ = unlink(path) } }

        private static func inodeNumber(at path: String) -> ino_t? {
            var status = stat()
            return lstat(path, &status) == 0 ? status.st_ino : nil
        }
    }

    /// Creates a socket that listens at the path. Call it after `prepare`.
    package func listen(backlog: CInt = 16) throws(ListenFailure) -> CInt {
        let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        let isListening = withAddress { Glibc.bind(descriptor, $0, $1) } == 0 && Glibc.listen(descriptor, backlog) == 0
        guard isListening else {
            let error = IOError(errnoCode: errno, reason: "bind")
            close(descriptor)
            throw ListenFailure(.unix(path: path), error: error)
        }
        return descriptor
    }

    private func withAddress(_ body: (UnsafePointer<sockaddr>, socklen_t) -> CInt) -> CInt {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
        return withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                body($0, socklen_t(MemoryLayout<sockaddr_un>.size))
            }
        }
    }

    private func failure(_ reason: String) -> ListenFailure {
        ListenFailure(.unix(path: path), reason)
    }

    /// The error of a connection attempt, 0 when it succeeds. It never waits: a full backlog also shows that a server
    /// is there.
    private func probeForServer() -> Int32 {
        let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | UInt32(SOCK_NONBLOCK.rawValue)), 0)
        guard descriptor >= 0 else { return errno }
        defer { close(descriptor) }
        return withAddress { connect(descriptor, $0, $1) } == 0 ? 0 : errno
    }
}
