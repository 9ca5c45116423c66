import ClusterMap
import NIOCore

/// A second socket for a listener on a loopback address: a unix socket in the abstract namespace, named after the
/// address. It belongs to the same network namespace and exists as long as the process, so it refuses connections when
/// the TCP port does. Its traffic skips the TCP stack, which is half the cost of sending.
enum LocalSocket {
    /// Bytes in flight in one direction: enough for several large writes.
    static let bufferBytes = 2 << 20

    /// The socket for a TCP address; nil for addresses that other hosts can reach.
    static func unixAddress(_ address: SocketAddress?) -> SocketAddress? {
        guard let address, SocketOptions.isLocal(address), let host = address.ipAddress, let port = address.port else {
            return nil
        }
        // A name that begins with a zero byte is not a path.
        return try? SocketAddress(unixDomainSocketPath: "\0nacre/\(Endpoint(host: host, port: UInt16(port)))")
    }
}
