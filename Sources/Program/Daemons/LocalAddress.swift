import ClusterMap
import Glibc

/// Finds the address of this host that another host sees.
enum LocalAddress {
    /// The address that the system would use to reach this endpoint; nothing is sent. Nil if there is none.
    static func sourceAddress(_ endpoint: Endpoint) -> String? { probeSocketAddress(endpoint, connect) }

    /// Whether this address can be used for listening, on any port. The host may get it only after the start of this process.
    static func isBindable(_ host: String) -> Bool { probeSocketAddress(Endpoint(host: host, port: 0), bind) != nil }

    /// Whether another program listens at a TCP port.
    static func isTaken(_ endpoint: Endpoint) -> Bool {
        let address = probeSocketAddress(endpoint, type: SOCK_STREAM) { socket, address, size in
            // Closed connections do not count.
            var isOn: Int32 = 1
            setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &isOn, socklen_t(MemoryLayout<Int32>.size))
            return bind(socket, address, size)
        }
        return address == nil && isBindable(endpoint.host)
    }

    /// Whether the system can resolve a name.
    static func isResolvable(_ host: String) -> Bool {
        var found: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, nil, nil, &found) == 0 else { return false }
        freeaddrinfo(found)
        return true
    }

    /// The loopback address that a host name resolves to, as with `127.0.1.1 host1` in `/etc/hosts`. Nil for addresses,
    /// and for names that clearly mean loopback.
    static func loopback(of endpoint: Endpoint) -> String? {
        guard endpoint.isName, !endpoint.host.contains("localhost"),
            let address = probeSocketAddress(Endpoint(host: endpoint.host, port: 0), bind)
        else { return nil }
        return Endpoint(host: address, port: 0).isLoopback ? address : nil
    }

    /// The address of a socket after `take` was called with the endpoint. Nil if that fails.
    private static func probeSocketAddress(
        _ endpoint: Endpoint, type: __socket_type = SOCK_DGRAM,
        _ take: (Int32, UnsafePointer<sockaddr>, socklen_t) -> Int32
    ) -> String? {
        var wanted = addrinfo()
        wanted.ai_socktype = Int32(type.rawValue)
        var found: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(endpoint.host, "\(endpoint.port)", &wanted, &found) == 0, let first = found else {
            return nil
        }
        defer { freeaddrinfo(first) }
        for entry in sequence(first: first, next: { $0.pointee.ai_next }) {
            let descriptor = socket(entry.pointee.ai_family, Int32(type.rawValue) | O_CLOEXEC, 0)
            guard descriptor >= 0 else { continue }
            defer { close(descriptor) }
            guard take(descriptor, entry.pointee.ai_addr, entry.pointee.ai_addrlen) == 0 else { continue }
            var storage = sockaddr_storage()
            var size = socklen_t(MemoryLayout<sockaddr_storage>.size)
            var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
            let isKnown = withUnsafeMutablePointer(to: &storage) {
                $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                    getsockname(descriptor, $0, &size) == 0
                        && getnameinfo($0, size, &text, socklen_t(text.count), nil, 0, NI_NUMERICHOST) == 0
                }
            }
            if isKnown { return String(decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self) }
        }
        return nil
    }
}
