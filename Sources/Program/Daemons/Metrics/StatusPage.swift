import FoundationEssentials
import Reports
import SecureTransport
import Wire

/// The web page that shows the overview. It is self-contained and read-only.
///
/// User-defined names are inserted as text, never as HTML. The content security policy has the checksums of the script
/// and the style, so the browser runs no other script.
enum StatusPage {
    static let reply = MetricsResponse(
        Bytes(
            "<!doctype html><html lang=\"en\"><head><meta charset=\"utf-8\"><title>Nacre</title>"
                + "<meta name=\"viewport\" content=\"width=device-width\"><style>\(style)</style></head>"
                + "<body><main id=\"page\"><p class=\"quiet\">Asking the monitors…</p></main><script>\(script)</script>"
                + "</body></html>"), type: "text/html; charset=utf-8",
        headers: [
            (
                "Content-Security-Policy",
                "default-src 'none'; connect-src 'self'; style-src '\(checksum(style))'; script-src '\(checksum(script))'; "
                    + "base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
            )
        ])

    private static func checksum(_ text: String) -> String {
        "sha256-" + Data(Bytes(text).sha256.array).base64EncodedString()
    }
}
