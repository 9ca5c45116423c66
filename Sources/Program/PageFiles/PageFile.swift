import CPage
import Wire

/// A file of the dashboard or of the status page. It has no data of the cluster, so it needs no login.
package struct PageFile: Sendable {
    /// The media type.
    package let type: String
    package let body: Bytes

    package static let dashboard = document("dashboard.html")
    /// The read-only page on loopback.
    package static let status = document("status.html")

    /// The browser loads only these files, and refuses to turn a string into markup or code.
    package static let securityPolicy = """
        default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; \
        form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'
        """

    private static let folder = "/page/"
    private static let types = [
        ".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml",
    ]

    /// The script, style sheet or icon at the path of a request.
    package init?(path: String) {
        guard path.hasPrefix(Self.folder), let type = Self.types.first(where: { path.hasSuffix($0.key) })?.value
        else { return nil }
        self.init(name: String(path.dropFirst(Self.folder.count)), type: type)
    }

    private init?(name: String, type: String) {
        guard let text = nacre_page_file(name) else { return nil }
        (self.type, body) = (type, Bytes(String(cString: text)))
    }

    private static func document(_ name: String) -> PageFile {
        guard let file = PageFile(name: name, type: "text/html; charset=utf-8") else {
            preconditionFailure("files.c lacks \(name)")
        }
        return file
    }
}
