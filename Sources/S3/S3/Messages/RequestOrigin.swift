import ClusterMap

/// The client of a request. `X-Forwarded` headers count only if they come from a trusted proxy.
struct RequestOrigin: Sendable {
    /// The client's IP address.
    private(set) var address: String
    /// Whether the client used TLS.
    private(set) var isSecure: Bool
    /// Whether the request may carry an encryption key.
    private(set) var mayCarryKeys: Bool
    /// Nil without TLS, and behind a proxy.
    private(set) var tlsVersion: String?
    let referer: String?
    let userAgent: String?

    init(_ request: S3Request, proxies: [IPNetwork]) {
        (address, isSecure, mayCarryKeys) = (request.peer, request.isEncrypted, request.isEncrypted)
        (tlsVersion, referer, userAgent) = (request.tlsVersion, request.fields["referer"], request.fields["user-agent"])
        func isTrusted(_ address: String) -> Bool { proxies.contains { $0.contains(address) } }
        func list(_ name: String) -> [String] {
            request.fields.values(name).flatMap { $0.split { $0 == "," || $0.isWhitespace } }.map(String.init)
        }
        guard isTrusted(address) else { return }
        tlsVersion = nil
        // Each proxy appends the address of its own client. Addresses to the left of the rightmost untrusted address
        // could be forged.
        let chain = list("x-forwarded-for").map(Self.withoutPort)
        address = chain.last { !isTrusted($0) } ?? chain.first ?? address
        let schemes = list("x-forwarded-proto")
        mayCarryKeys = schemes.allSatisfy { $0.lowercased() == "https" }
        if !schemes.isEmpty { isSecure = mayCarryKeys }
    }

    /// Some proxies write `192.0.2.1:4711` or `[2001:db8::1]:4711`.
    private static func withoutPort(_ text: String) -> String {
        if text.hasPrefix("[") { return String(text.dropFirst().prefix { $0 != "]" }) }
        return text.count { $0 == ":" } == 1 ? String(text.prefix { $0 != ":" }) : text
    }

    var scheme: String { isSecure ? "https" : "http" }
}
