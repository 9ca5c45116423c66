import BackupFormat
import CommandSupport
import Glibc
import Wire

/// The access to Kubernetes that a pod has: the files of its service account, and the address in its environment.
package struct ServiceAccount: Sendable {
    private static let fileBytes = 1 << 20
    private static let answerBytes = 256 << 20

    private let directory: String
    private let server: String
    private let client: HTTPClient

    package init(directory: String) throws(CommandError) {
        guard let host = getenv("KUBERNETES_SERVICE_HOST").map({ String(cString: $0) }),
            let port = getenv("KUBERNETES_SERVICE_PORT").map({ String(cString: $0) })
        else {
            throw CommandError(
                errno: EINVAL,
                "--service-account needs KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT: set them, as a pod has them"
            )
        }
        self.directory = directory
        server = "https://\(host.contains(":") ? "[\(host)]" : host):\(port)"
        client = HTTPClient(
            certificates: try LocalFile.text("\(directory)/ca.crt", atMost: Self.fileBytes, what: "a certificate"))
    }

    /// Reads the token each time, because the kubelet renews it.
    func send(_ method: String, _ path: String, _ body: Bytes?) async throws -> (status: Int, body: Bytes) {
        let token = try LocalFile.text("\(directory)/token", atMost: Self.fileBytes, what: "a token")
        let type = method == "PATCH" ? "strategic-merge-patch+json" : "json"
        let headers = [
            "Authorization: Bearer \(token.filter { !$0.isWhitespace })", "Content-Type: application/\(type)",
        ]
        switch try await client.send(method, server + path, headers: headers, body: body, limit: Self.answerBytes) {
        case .response(let status, _, let body): return (status, body)
        case .failure(let reason, _): throw CommandError(errno: EIO, "Kubernetes does not answer: \(reason)")
        }
    }
}
