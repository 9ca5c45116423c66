import Glibc
import Wire

/// Where a daemon listens: a numeric IP address or host name, and a TCP port. Written `host:port`, IPv6 in brackets.
public struct Endpoint: Hashable, Sendable, CustomStringConvertible, WireRecord {
    public var host: String
    public var port: UInt16

    public init(host: String, port: UInt16) {
        self.host = host
        self.port = port
    }

    /// Nil unless `text` is `host:port`, `[v6]:port`, or only a host if there is a `defaultPort`.
    public init?(_ text: String, defaultPort: UInt16? = nil) {
        var host = Substring(text)
        var port = defaultPort
        if host.hasPrefix("["), let close = host.lastIndex(of: "]") {
            let rest = host[host.index(after: close)...]
            host = host[host.index(after: host.startIndex)..<close]
            if !rest.isEmpty {
                guard rest.first == ":", let given = UInt16(rest.dropFirst()) else { return nil }
                port = given
            }
        } else if let colon = host.lastIndex(of: ":") {
            guard let given = UInt16(host[host.index(after: colon)...]) else { return nil }
            port = given
            host = host[..<colon]
            guard !host.contains(":") else { return nil }
        }
        guard let port, !host.isEmpty, host.utf8.count <= 255 else { return nil }
        self.init(host: Self.canonicalHost(String(host)), port: port)
    }

    /// Converts an IPv4-mapped IPv6 address to IPv4, and normalises the loopback address.
    private static func canonicalHost(_ host: String) -> String {
        var address = in6_addr()
        guard host.contains(":"), inet_pton(AF_INET6, host, &address) == 1 else { return host }
        var text = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
        inet_ntop(AF_INET6, &address, &text, socklen_t(text.count))
        let usual = String(decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
        let mapped = "::ffff:"
        if usual.hasPrefix(mapped), usual.contains(".") { return String(usual.dropFirst(mapped.count)) }
        return usual == "::1" ? usual : host
    }

    public var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

    /// True for addresses that only this host can reach.
    public var isLoopback: Bool { host == "localhost" || host == "::1" || host.hasPrefix("127.") }

    /// True for a name that the system has to resolve.
    public var isName: Bool { !host.contains(":") && host.contains { !$0.isNumber && $0 != "." } }

    /// True for the wildcard addresses: a daemon can listen there, but no client can connect to them.
    public var isEverywhere: Bool { host == "0.0.0.0" || host == "::" }

    public init(fields: inout Fields<Self>) throws(WireError) {
        host = try fields.next(\.host, atMost: 255)
        port = try fields.next(\.port)
    }
}
