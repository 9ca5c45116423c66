import Glibc
import NIOCore

/// What the system knows about the client at the other end of a socket.
package enum PeerLiveness {
    /// The time before the first check, and the longest time between two checks. A client's system acknowledges at once
    /// when the client reads, and within 40 ms otherwise.
    static let firstCheckDelay = TimeAmount.microseconds(100)
    static let maxCheckDelay = TimeAmount.milliseconds(10)

    /// POLLRDHUP of Linux, which Glibc's module does not show.
    private static let endOfInput: Int16 = 0x2000

    /// How many of the bytes written to the channel the client's system has not received yet; nil when the client is
    /// known to have closed the connection.
    ///
    /// If a program has closed or shut down its TCP socket, Linux answers data for it with a reset, never with an
    /// acknowledgement. This is so even while the end of the stream is not visible here, because unread bytes precede
    /// it. On a unix socket the end is always visible: every byte counts as received until the client has closed.
    static func unacknowledgedBytes(on channel: any Channel, mayBeHalfClosed: Bool) -> Int? {
        // A reset, or a unix socket that was closed, is reported without being asked for.
        let end = mayBeHalfClosed ? 0 : endOfInput
        let buffered = (try? channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0
        let count = try? channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            descriptor -> Int? in
            guard !isLocal(descriptor) else { return hasClosed(descriptor, end) ? nil : 0 }
            // Checked in this order, so that a visible end takes precedence over an older acknowledgement.
            guard let count = unacknowledged(descriptor), !hasClosed(descriptor, end) else { return nil }
            return count + buffered
        }
        return count ?? nil
    }

    /// True if the client's machine has left probes or data unanswered for `Limits.silenceSeconds`. The machine of a
    /// stopped process still answers.
    package static func isSilent(on channel: any Channel) -> Bool {
        let isSilent = try? channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(
            of: NIOBSDSocket.Handle.self
        ) { descriptor -> Bool in
            var info = tcp_info()
            var length = socklen_t(MemoryLayout<tcp_info>.size)
            guard getsockopt(descriptor, Int32(IPPROTO_TCP), TCP_INFO, &info, &length) == 0 else { return false }
            // A client that does not read is probed only every two minutes, so a long silence alone does not show that
            // it is dead.
            let isUnanswered = info.tcpi_probes > 1 || info.tcpi_retransmits > 1
            return isUnanswered
                && min(info.tcpi_last_ack_recv, info.tcpi_last_data_recv) >= Limits.silenceSeconds * 1000
        }
        return isSilent ?? false
    }

    private static func isLocal(_ socket: NIOBSDSocket.Handle) -> Bool {
        var domain: Int32 = 0
        var length = socklen_t(MemoryLayout<Int32>.size)
        return getsockopt(socket, SOL_SOCKET, SO_DOMAIN, &domain, &length) == 0 && domain == AF_UNIX
    }

    private static func unacknowledged(_ socket: NIOBSDSocket.Handle) -> Int? {
        var count: Int32 = 0
        return ioctl(socket, UInt(TIOCOUTQ), &count) == 0 ? Int(count) : nil
    }

    private static func hasClosed(_ socket: NIOBSDSocket.Handle, _ events: Int16) -> Bool {
        var state = pollfd(fd: socket, events: events, revents: 0)
        return poll(&state, 1, 0) != 0
    }
}
