import CSupport
import Glibc
import Wire

/// Sends requests to the kernel's nbd driver. One caller at a time.
package final class KernelDriver {
    private let socket: Int32
    private let family: NetlinkFamily
    private var lastNumber: UInt32 = 0

    /// Finds the driver. Throws ENODEV when it is not loaded. The time limit applies to waiting for events.
    package init(milliseconds: Int32 = MappingLimits.kernelTimeoutMilliseconds) throws(MappingError) {
        socket = try Self.open(milliseconds)
        do throws(MappingError) {
            // The kernel's family lookup blocks while any netlink driver hangs.
            let helper = NetlinkHelper(socket, Self.familyRequest)
            let reply = try decodeReplies(try helper.run(capacity: Self.replyBufferBytes))
            guard case .message(let message)? = reply.first else {
                if case .result(let code)? = reply.first { throw .system(code, "the kernel refuses") }
                throw MappingError(EPROTO, "the kernel did not identify its nbd driver")
            }
            do throws(WireError) { family = try NetlinkFamily(message) } catch {
                throw MappingError(EPROTO, "the kernel's nbd driver: \(error)")
            }
        } catch {
            close(socket)
            throw Self.withAdvice(error)
        }
    }

    deinit { close(socket) }

    /// Sends a request. Returns the device if the kernel has chosen one.
    package func send(_ request: DeviceRequest) throws(MappingError) -> UInt32? {
        lastNumber += 1
        let message = request.message(family: family.id).request(number: lastNumber)
        return try Self.exchange(message, socket).flatMap(DeviceRequest.device)
    }

    /// Sends a request that passes no socket and may hang, from a child process. Throws ETIMEDOUT on timeout; the
    /// kernel then continues with the request. `draining` names a file in `/sys` that is written first, which makes the
    /// kernel wait for all requests in flight on the device. If the timeout expires during that wait, the request is
    /// not sent.
    package static func sendFromChildProcess(_ request: DeviceRequest, draining path: String? = nil)
        throws(MappingError)
    {
        let socket = try open(MappingLimits.kernelTimeoutMilliseconds)
        defer { close(socket) }
        var helper = NetlinkHelper(socket, request.message(family: 0).request(number: 1), familyRequest: familyRequest)
        if let path {
            let file = Glibc.open(path, O_RDWR | O_CLOEXEC)
            guard file >= 0 else { throw .system(errno, path) }
            helper.fileToRewrite = file
        }
        defer { if helper.fileToRewrite >= 0 { close(helper.fileToRewrite) } }
        // Only one drain runs at a time: an abandoned child process holds the lock while it waits.
        guard path == nil || flock(helper.fileToRewrite, LOCK_EX | LOCK_NB) == 0 else {
            throw .system(ETIMEDOUT, "the kernel")
        }
        do throws(MappingError) {
            for case .result(let code) in try decodeReplies(try helper.run(capacity: replyBufferBytes)) where code != 0
            {
                throw .system(code, "the kernel refuses")
            }
        } catch {
            throw withAdvice(error)
        }
    }

    /// From now on, receives events when devices lose their connections.
    package func listen() throws(MappingError) {
        guard let group = family.groups[NetlinkFamily.nbdEventGroup], nacre_netlink_join(socket, group) == 0 else {
            throw .system(errno, "the kernel does not report when a device loses its connection")
        }
    }

    /// The devices that have lost a connection since the last call; waits for one, with a time limit. Nil when events
    /// may have been lost.
    package func waitForDisconnectedDevices() -> [UInt32]? {
        do throws(MappingError) {
            let replies = try decodeReplies(try Self.receive(socket))
            return replies.compactMap {
                guard case .message(let message) = $0 else { return nil }
                return DeviceRequest.deviceWithoutConnection(message)
            }
        } catch {
            return error.errno == EAGAIN || error.errno == EINTR ? [] : nil
        }
    }

    private static func receive(_ socket: Int32) throws(MappingError) -> Bytes {
        var buffer = [UInt8](repeating: 0, count: 1 << 16)
        let count = recv(socket, &buffer, buffer.count, 0)
        guard count >= 0 else { throw .system(errno, "the kernel does not answer") }
        return Bytes(Array(buffer[..<count]))
    }

    /// Sends a request, and returns the kernel's reply, if it is more than an acknowledgement. The acknowledgement
    /// comes last.
    private static func exchange(_ message: Bytes, _ socket: Int32) throws(MappingError) -> NetlinkMessage? {
        let count = message.withUnsafeBytes { Glibc.send(socket, $0.baseAddress, $0.count, 0) }
        guard count == message.count else { throw .system(errno, "cannot send a message to the kernel") }
        var reply: NetlinkMessage?
        while true {
            for response in try decodeReplies(try receive(socket)) {
                switch response {
                case .message(let message): reply = message
                case .result(0): return reply
                case .result(let code): throw .system(code, "the kernel refuses")
                }
            }
        }
    }

    private static let replyBufferBytes = 4096
    private static let familyRequest = NetlinkFamily.lookupRequest(NetlinkFamily.nbd).request(
        number: 0, isAcknowledged: false)

    private static func open(_ milliseconds: Int32) throws(MappingError) -> Int32 {
        let socket = nacre_netlink_open(milliseconds)
        guard socket >= 0 else { throw .system(errno, "cannot open a netlink socket to the kernel") }
        return socket
    }

    private static func withAdvice(_ error: MappingError) -> MappingError {
        error.errno == ENOENT
            ? MappingError(ENODEV, "the kernel's nbd driver is not loaded: run `modprobe nbd`") : error
    }
}

private func decodeReplies(_ bytes: Bytes) throws(MappingError) -> [NetlinkMessage.Reply] {
    do throws(WireError) { return try NetlinkMessage.answers(in: bytes) } catch {
        throw MappingError(EPROTO, "the kernel's answer: \(error)")
    }
}
