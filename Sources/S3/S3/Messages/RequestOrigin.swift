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
        address = proxies.client(behind: address, forwardedFor: list("x-forwarded-for"))
        let schemes = list("x-forwarded-proto")
        mayCarryKeys = schemes.allSatisfy { $0.lowercased() == "https" }
        if !schemes.isEmpty { isSecure = mayCarryKeys }
    }

    var scheme: String { isSecure ? "https" : "http" }
}
