import ClusterMap
import Glibc
import Messenger
import Simulation

/// A socket that never blocks. Only TCP over IPv4 connects, so programs on one host use TCP too.
final class SocketFile: OpenFile, Listener {
    private let stack: NetworkStack
    private let domain: Int32
    private let isStream: Bool
    private var port: UInt16 = 0
    /// Nil unless it listens.
    private var backlog: [TCPSocket]?
    private var connection: TCPSocket?

    init(domain: Int32, isStream: Bool, in stack: NetworkStack) {
        (self.domain, self.isStream, self.stack) = (domain, isStream, stack)
    }

    private func adopt(_ socket: TCPSocket) {
        connection = socket
        socket.onChange = { [unowned self] in notifyWatchers() }
    }

    // MARK: Connecting

    var localAddress: Endpoint { Endpoint(host: stack.host.address, port: port) }
    var peerAddress: Endpoint? { connection?.peer }

    func bind(to address: Endpoint?) -> Int {
        guard let address, [stack.host.address, "0.0.0.0"].contains(address.host) else { return -Int(EADDRNOTAVAIL) }
        port = address.port
        return 0
    }

    func listen() -> Int {
        backlog = backlog ?? []
        stack.network.listen(self, at: localAddress)
        return 0
    }

    func connect(to address: Endpoint?) -> Int {
        guard let address else { return -Int(ECONNREFUSED) }
        // Programs connect a datagram socket only to learn their own address.
        guard isStream else { return 0 }
        adopt(TCPSocket(connectingTo: address, from: stack))
        return -Int(EINPROGRESS)
    }

    func accept() -> SocketFile? {
        guard backlog?.isEmpty == false, let socket = backlog?.removeFirst() else { return nil }
        let file = SocketFile(domain: domain, isStream: true, in: stack)
        file.port = port
        file.adopt(socket)
        return file
    }

    var entity: Entity { stack.entity }
    /// Its connections outlive a listener.
    var isAlive: Bool { true }

    func accept(from address: Endpoint) -> (any StreamEnd)? {
        guard backlog != nil else { return nil }
        let socket = TCPSocket(acceptedFrom: address, by: stack)
        backlog?.append(socket)
        notifyWatchers()
        return socket
    }

    // MARK: Options

    var unacknowledgedBytes: Int { connection?.unacknowledgedBytes ?? 0 }

    func option(_ name: Int32, at level: Int32) -> [UInt8] {
        if level == IPPROTO_TCP, name == TCP_INFO { return connection?.info ?? [] }
        var value: Int32 = 0
        if level == SOL_SOCKET, name == SO_DOMAIN { value = domain }
        if level == SOL_SOCKET, name == SO_ERROR, case .failed(let errno) = connection?.state { value = errno }
        return withUnsafeBytes(of: value, Array.init)
    }

    func enableOption(_ name: Int32, at level: Int32) {
        if level == SOL_SOCKET, name == SO_KEEPALIVE { connection?.enableKeepAlive() }
    }

    // MARK: OpenFile

    override var readiness: UInt32 {
        guard let connection else { return backlog?.isEmpty == false ? Self.readable : 0 }
        let space = connection.writableBytes > 0 ? Self.writable : 0
        switch connection.state {
        case .connecting: return 0
        case .open: return space | (connection.readableBytes > 0 ? Self.readable : 0)
        case .ended: return space | Self.readable | Self.peerHasClosed
        case .failed: return Self.readable | Self.writable | Self.peerHasClosed | Self.failed | Self.hungUp
        }
    }

    override func read(into memory: UnsafeMutableRawBufferPointer) -> Int {
        guard let connection else { return -Int(ENOTCONN) }
        let count = min(memory.count, connection.readableBytes)
        guard count > 0 else {
            switch connection.state {
            case .connecting, .open: return -Int(EAGAIN)
            case .ended: return 0
            case .failed(let errno): return -Int(errno)
            }
        }
        connection.withInput { memory.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[..<count])) }
        connection.consume(count)
        return count
    }

    override func write(_ pieces: UnsafeBufferPointer<iovec>) -> Int {
        guard let connection else { return -Int(ENOTCONN) }
        if case .failed = connection.state { return -Int(EPIPE) }
        let total = pieces.reduce(0) { $0 + $1.iov_len }, count = min(total, connection.writableBytes)
        guard count > 0 else { return total == 0 ? 0 : -Int(EAGAIN) }
        connection.send([UInt8](gathering: pieces, count: count))
        return count
    }

    override func release(isPowerCut: Bool) {
        for socket in (backlog.take() ?? []) + [connection].compactMap(\.self) {
            if isPowerCut { socket.vanish() } else { socket.close() }
        }
    }
}

extension [UInt8] {
    /// The first bytes of the pieces.
    init(gathering pieces: UnsafeBufferPointer<iovec>, count: Int) {
        self.init(unsafeUninitializedCapacity: count) { bytes, filled in
            for piece in pieces where piece.iov_len > 0 && filled < count {
                let part = Swift.min(piece.iov_len, count - filled)
                UnsafeMutableRawPointer(bytes.baseAddress)?.advanced(by: filled)
                    .copyMemory(from: piece.iov_base, byteCount: part)
                filled += part
            }
        }
    }
}

extension Endpoint {
    /// Nil unless it is an address of IPv4.
    init?(_ address: UnsafePointer<sockaddr_in>) {
        guard address.pointee.sin_family == AF_INET else { return nil }
        let host = withUnsafeBytes(of: address.pointee.sin_addr) { $0.map(String.init).joined(separator: ".") }
        self.init(host: host, port: UInt16(bigEndian: address.pointee.sin_port))
    }

    var socketAddress: [UInt8] {
        var address = sockaddr_in()
        (address.sin_family, address.sin_port) = (sa_family_t(AF_INET), port.bigEndian)
        inet_pton(AF_INET, host, &address.sin_addr)
        return withUnsafeBytes(of: address, Array.init)
    }
}
