import ClusterMap
import NIOCore
import NIOHTTP1
import Wire

/// Refuses the requests that another site can make a browser send.
package struct RequestGuard: Sendable {
    private let isOwnName: @Sendable (String) -> Bool

    /// `isOwnName` gets host names in lower case.
    package init(isOwnName: @escaping @Sendable (String) -> Bool) { self.isOwnName = isOwnName }

    package func check(_ request: WebRequest) throws(WebError) {
        try checkHost(request)
        try checkOrigin(request)
        // A form cannot send JSON, and a foreign script needs a permission that this server never gives.
        let type = request.headers.first(name: "Content-Type")?.prefix { $0 != ";" && $0 != " " }
        guard request.body.isEmpty || type?.lowercased() == "application/json" else {
            throw WebError(415, "the body must be JSON: send the header 'Content-Type: application/json'")
        }
    }

    /// In DNS rebinding, a foreign name resolves to this host. An address cannot be rebound.
    private func checkHost(_ request: WebRequest) throws(WebError) {
        guard let host = Endpoint(request.authority, defaultPort: 443)?.host else {
            throw WebError(400, "the request needs one valid header 'Host'")
        }
        guard (try? SocketAddress(ipAddress: host, port: 0)) != nil || isOwnName(host) else {
            throw WebError(
                421,
                "the certificate is not for the name '\(host)': use the host's address, or get a certificate for the "
                    + "name with `nacre dashboard enable --hostname NAME`")
        }
    }

    /// Another port of this host, such as that of S3, is foreign too, although browsers send our cookie for it.
    private func checkOrigin(_ request: WebRequest) throws(WebError) {
        let headers = request.headers
        let isLink = request.method == "GET" && request.path == "/" && headers["Sec-Fetch-Mode"] == ["navigate"]
        for origin in headers["Origin"] where Self.endpoint(of: origin) != Endpoint(request.authority, defaultPort: 443)
        {
            throw WebError(
                403,
                "the request comes from another site: 'Origin' is \(origin), and 'Host' is \(request.authority). "
                    + "A proxy must pass on 'Host' with its port")
        }
        guard isLink || headers["Sec-Fetch-Site"].allSatisfy({ $0 == "same-origin" || $0 == "none" })
        else { throw WebError(403, "the request comes from another site: open the dashboard itself") }
    }

    private static func endpoint(of origin: String) -> Endpoint? {
        origin.hasPrefix("https://") ? Endpoint(origin.trimmingPrefix("https://").lowercased(), defaultPort: 443) : nil
    }
}
