import Glibc
import Wire

/// A connection to a gateway during the handshake. Calls block until the reply arrives or the timeout expires.
package final class GatewayConnection {
    /// The socket, which stays open while this object exists; the kernel keeps its own reference.
    package let socket: Int32
    private let address: GatewayAddress
    private var isGreeted = false

    /// Connects. Throws a message for the user if no gateway answers. The timeout applies to each reply.
    package init(
        _ address: GatewayAddress, milliseconds: Int = MappingLimits.gatewayTimeoutMilliseconds
    ) throws(MappingError) {
        self.address = address
        var failure = ENOENT
        var connected: Int32 = -1
        switch address {
        case .unix(let path):
            var name = sockaddr_un()
            name.sun_family = sa_family_t(AF_UNIX)
            withUnsafeMutableBytes(of: &name.sun_path) { $0.copyBytes(from: path.utf8) }
            connected = Self.connect(AF_UNIX, &name, milliseconds, &failure)
        case .tcp(let host, let port):
            var name = sockaddr_in()
            name.sin_family = sa_family_t(AF_INET)
            name.sin_port = port.bigEndian
            guard inet_pton(AF_INET, host == "localhost" ? "127.0.0.1" : host, &name.sin_addr) == 1 else {
                throw MappingError(EINVAL, "'\(host)' is not an address: give a numeric one, as in 127.0.0.1:\(port)")
            }
            connected = Self.connect(AF_INET, &name, milliseconds, &failure)
            Self.setSocketOption(connected, Int32(IPPROTO_TCP), TCP_NODELAY, 1)
            // Keepalives let the kernel detect a dead host instead of waiting forever for replies.
            Self.setSocketOption(connected, SOL_SOCKET, SO_KEEPALIVE, 1)
            Self.setSocketOption(connected, Int32(IPPROTO_TCP), TCP_KEEPIDLE, MappingLimits.keepAliveIdleSeconds)
            Self.setSocketOption(connected, Int32(IPPROTO_TCP), TCP_KEEPINTVL, MappingLimits.keepAliveIdleSeconds)
            Self.setSocketOption(
                connected, Int32(IPPROTO_TCP), TCP_USER_TIMEOUT, Int32(MappingLimits.sendTimeoutMilliseconds))
        }
        guard failure != EACCES else { throw MappingError(EACCES, "\(address) needs root: use sudo") }
        guard connected >= 0 else {
            throw MappingError(
                failure,
                "no gateway answers at \(address) (\(String(cString: strerror(failure)))): start `nacre nbd`, or name another "
                    + "with --gateway")
        }
        Self.setTimeout(connected, SO_SNDTIMEO, MappingLimits.sendTimeoutMilliseconds)
        socket = connected
    }

    deinit { close(socket) }

    /// Requests a device's image by identity, regardless of its current name. After `open`, the connection serves that
    /// image. Throws ESTALE if the image no longer exists and another image has its name.
    package func request(_ purpose: ExportQuery.Purpose, for device: MappedDevice) throws(MappingError)
        -> ExportProperties
    {
        let claim = device.backend.claim?.forNewConnection()
        // Older gateways, and those that export only configured names, do not support requests by identity.
        let claimed = claim.map { [device.backend.exactExport() + $0, device.backend.export + $0] } ?? []
        let facts = try request(purpose, claimed, or: [device.exactExport, device.backend.export])
        // A server with a single disk returns it for any name, so check the identity.
        guard facts.identity == device.backend.identity else { throw device.staleImageError }
        return facts
    }

    /// Tries the `claimed` names in order, and then the `plain` names. It falls back to a plain name only if the server
    /// does not support options. On other servers, a plain name would bypass the rules that apply to the device.
    package func request(
        _ purpose: ExportQuery.Purpose, _ claimed: [String], or plain: [String]
    ) throws(MappingError) -> ExportProperties {
        var refusals: [ExportRefusal] = []
        for name in claimed {
            switch try runQuery(purpose, name) {
            case .success(let facts): return facts
            case .failure(let refusal): refusals.append(refusal)
            }
        }
        for name in plain {
            if let refusal = refusals.last, case .success(let facts) = try runQuery(.describe, name), facts.takesOptions
            {
                throw Self.failure(refusal)
            }
            if name == plain.last { return try request(purpose, name) }
            if case .success(let facts) = try runQuery(purpose, name) { return facts }
        }
        throw MappingError(EINVAL, "no export was named")
    }

    private static func failure(_ refusal: ExportRefusal) -> MappingError {
        if case .unknown = refusal { MappingError(ENOENT, "\(refusal)") } else { MappingError(EBUSY, "\(refusal)") }
    }

    /// Requests an export by its name. After `open`, the connection serves it.
    package func request(_ purpose: ExportQuery.Purpose, _ name: String) throws(MappingError) -> ExportProperties {
        switch try runQuery(purpose, name) {
        case .success(let facts): return facts
        case .failure(let refusal): throw Self.failure(refusal)
        }
    }

    /// Sends one export query and waits for the reply. After a refusal, the connection remains usable for further
    /// queries.
    private func runQuery(
        _ purpose: ExportQuery.Purpose, _ name: String
    ) throws(MappingError) -> Result<ExportProperties, ExportRefusal> {
        var query = ExportQuery(purpose, name)
        if isGreeted {
            let (next, message) = ExportQuery.nextRequest(purpose, name)
            query = next
            try send(message)
        }
        isGreeted = true
        while query.needed > 0 {
            let bytes = try receive(query.needed)
            let message: Bytes
            do throws(ExportRefusal) { message = try query.receive(bytes) } catch {
                if case .nonsense(let text) = error { throw MappingError(EPROTO, text) }
                return .failure(error)
            }
            try send(message)
        }
        guard let reply = query.reply else {
            throw MappingError(EPROTO, "\(address) sent no information about '\(name)'")
        }
        // The kernel must wait for replies without a timeout.
        if purpose == .open { Self.setTimeout(socket, SO_RCVTIMEO, 0) }
        return .success(reply)
    }

    private static func connect<Name>(_ family: Int32, _ name: inout Name, _ milliseconds: Int, _ failure: inout Int32)
        -> Int32
    {
        let descriptor = Glibc.socket(family, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else {
            failure = errno
            return -1
        }
        setTimeout(descriptor, SO_RCVTIMEO, milliseconds)
        setTimeout(descriptor, SO_SNDTIMEO, milliseconds)
        let result = withUnsafePointer(to: &name) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                Glibc.connect(descriptor, $0, socklen_t(MemoryLayout<Name>.size))
            }
        }
        guard result == 0 else {
            failure = errno
            close(descriptor)
            return -1
        }
        return descriptor
    }

    private static func setSocketOption(_ descriptor: Int32, _ level: Int32, _ option: Int32, _ value: Int32) {
        var value = value
        setsockopt(descriptor, level, option, &value, socklen_t(MemoryLayout<Int32>.size))
    }

    private static func setTimeout(_ descriptor: Int32, _ option: Int32, _ milliseconds: Int) {
        var time = timeval(tv_sec: milliseconds / 1000, tv_usec: milliseconds % 1000 * 1000)
        setsockopt(descriptor, SOL_SOCKET, option, &time, socklen_t(MemoryLayout<timeval>.size))
    }

    private func send(_ bytes: Bytes) throws(MappingError) {
        guard bytes.count > 0 else { return }
        let count = bytes.withUnsafeBytes { Glibc.send(socket, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL)) }
        guard count == bytes.count else { throw .system(errno, "the gateway at \(address)") }
    }

    private func receive(_ count: Int) throws(MappingError) -> Bytes {
        var buffer = [UInt8](repeating: 0, count: count)
        let received = recv(socket, &buffer, count, Int32(MSG_WAITALL))
        guard received == count else {
            let reason = received < 0 ? errno == EAGAIN ? ETIMEDOUT : errno : ECONNRESET
            throw .system(reason, "the gateway at \(address)")
        }
        return Bytes(buffer)
    }
}
