import CommandSupport
import Glibc
import NBD

/// The supervisor that has started this process, if it wants to be notified or has opened sockets for it. This is
/// systemd, as described in sd_notify(3) and sd_listen_fds(3).
package enum ServiceManager {
    /// The notifications.
    package enum Notification: String {
        /// All daemons are ready.
        case ready = "READY=1"
        /// The process is about to end.
        case stopping = "STOPPING=1"
    }

    /// The sockets that the supervisor has opened for this process. Child processes do not inherit them. Throws EINVAL
    /// when one of them is not a listening socket.
    package static func takeSockets() throws(CommandError) -> [InheritedSocket] {
        guard let process = environmentNumber("LISTEN_PID"), process == getpid(),
            let count = environmentNumber("LISTEN_FDS"), count > 0
        else {
            return []
        }
        for name in ["LISTEN_PID", "LISTEN_FDS", "LISTEN_FDNAMES"] { unsetenv(name) }
        var sockets: [InheritedSocket] = []
        for descriptor in firstSocket..<firstSocket + min(count, mostSockets) {
            guard fcntl(descriptor, F_SETFD, FD_CLOEXEC) == 0, let socket = InheritedSocket(descriptor: descriptor)
            else {
                throw CommandError(
                    errno: EINVAL,
                    "descriptor \(descriptor), one of the \(count) that LISTEN_FDS says were opened for this "
                        + "process, is not a listening socket: check the .socket unit")
            }
            sockets.append(socket)
        }
        return sockets
    }

    private static let firstSocket: Int32 = 3
    private static let mostSockets: Int32 = 64

    private static func environmentNumber(_ variable: String) -> Int32? {
        getenv(variable).flatMap { Int32(String(cString: $0)) }
    }

    /// Sends a notification to the socket that the environment names, if there is one.
    static func notify(_ notification: Notification) {
        guard let socket = getenv("NOTIFY_SOCKET") else { return }
        notify(notification, at: String(cString: socket))
    }

    /// Sends a notification to the socket with this path. A leading `@` denotes an abstract socket. If the receiver
    /// does not listen, this does not wait. If the receiver's queue is full, it waits for a few seconds.
    package static func notify(_ notification: Notification, at path: String) {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        var name = Array(path.utf8)
        guard name.count > 1, name.count < MemoryLayout.size(ofValue: address.sun_path) else { return }
        if name[0] == UInt8(ascii: "@") { name[0] = 0 }
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: name) }
        let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        var timeout = timeval(tv_sec: 5, tv_usec: 0)
        setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
        // An abstract socket's name has no terminator: the address length delimits it.
        let length = socklen_t(MemoryLayout<sa_family_t>.size + name.count)
        let text = Array(notification.rawValue.utf8)
        withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                while sendto(descriptor, text, text.count, Int32(MSG_NOSIGNAL), $0, length) < 0, errno == EINTR {}
            }
        }
    }
}
