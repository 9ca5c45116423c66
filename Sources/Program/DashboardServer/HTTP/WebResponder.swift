import ClusterMap
import Tasks
import Wire

/// The rules for all requests and responses of a site, whatever their route.
package struct WebResponder: Sendable {
    private let requestGuard: RequestGuard
    private let standardHeaders: [(name: String, value: String)]
    private let site: @Sendable (WebRequest) async -> WebResponse
    private let proxies: [IPNetwork]
    private let isHealthy: @Sendable () async -> Bool

    package init(
        _ requestGuard: RequestGuard, securityPolicy: String, proxies: [IPNetwork] = [],
        isHealthy: @escaping @Sendable () async -> Bool = { true },
        site: @escaping @Sendable (WebRequest) async -> WebResponse
    ) {
        (self.requestGuard, self.site, self.proxies, self.isHealthy) = (requestGuard, site, proxies, isHealthy)
        // No HSTS: it would apply to all ports of the host, also to those of S3 and the metrics.
        standardHeaders = [
            ("Cache-Control", "no-store"), ("Content-Security-Policy", securityPolicy),
            ("Cross-Origin-Opener-Policy", "same-origin"), ("Cross-Origin-Resource-Policy", "same-origin"),
            ("Referrer-Policy", "same-origin"), ("X-Content-Type-Options", "nosniff"),
        ]
    }

    func respond(to request: WebRequest, isEncrypted: Bool) async -> WebResponse {
        var request = request, response: WebResponse
        let client = proxies.client(behind: request.peer, forwardedFor: request.headers["X-Forwarded-For"])
        // Some proxies write `unknown`, or a name that the client has chosen.
        if IPNetwork(client) != nil, !client.contains("/") { request.peer = client }
        do { response = try await forward(request, isEncrypted: isEncrypted) } catch { response = WebResponse(error) }
        response.headers += standardHeaders
        return response
    }

    private func forward(_ request: WebRequest, isEncrypted: Bool) async throws(WebError) -> WebResponse {
        // Load balancers often check without a host name, and without TLS. HAProxy's default is `OPTIONS /`.
        if request.path == "/health" && ["GET", "OPTIONS"].contains(request.method)
            || request.method == "OPTIONS" && request.path == "/"
        {
            guard await isHealthy() else { throw WebError(503, "this host's monitor is in no quorum") }
            return WebResponse(type: "text/plain", body: Bytes("ok\n"))
        }
        try requestGuard.check(request)
        guard isEncrypted else {
            // Scripts are not redirected: they would keep sending their secrets in the clear.
            let location = "https://\(request.authority)/"
            throw WebError(
                request.path == "/" ? 307 : 400, "this port needs HTTPS: use \(location)",
                headers: [("Location", location)])
        }
        guard request.body.count <= WebLimits.bodyBytes else {
            throw WebError(413, "the body is too large: send at most \(WebLimits.bodyBytes >> 10) KiB")
        }
        guard let response = try? await withTimeout(WebLimits.responseTime, then: .abandon, { await site(request) })
        else { throw WebError(504, "the cluster has not answered in time: check its health") }
        return response
    }
}
