import Daemons
import Testing
import Wire

/// Access control for the status page.
@Suite struct PageTests {
    private func denial(_ host: String?, isLocal: Bool = true) -> String? {
        MetricsRequest(path: "/", isLocal: isLocal, host: host).denial(on: "Pearl")
    }

    @Test func pageRequiresLocalPeerAndLocalHostName() {
        for host in ["localhost", "127.0.0.1:9283", "[::1]:9283", "pearl:8080", "LOCALHOST:1"] {
            #expect(denial(host) == nil, "\(host)")
        }
        // DNS rebinding: a foreign page makes its own name resolve to this host.
        for host in [nil, "", "evil.example:9283", "127.0.0.1.evil.example", "pearl.evil.example", "[::2]"] {
            #expect(denial(host) != nil, "\(host ?? "nothing")")
        }
        #expect(denial("localhost", isLocal: false)?.contains("ssh -L") == true)
    }

    @Test func keyIsParsedFromBasicAuthentication() throws {
        func key(_ authorization: String?) -> String? {
            let request = MetricsRequest(path: "/", isLocal: true, host: "localhost", authorization: authorization)
            return request.key?.name.text
        }
        // admin:AQAAAAAAAAAAABAAAAAAAAAAAAAAAAAAAAAAAA==
        let shown = "YWRtaW46QVFBQUFBQUFBQUFBQUJBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUE9PQ=="
        #expect(key("Basic \(shown)") == "client.admin" && key("basic \(shown)") == "client.admin")
        for text in [nil, "", "Basic", "Basic !", "Basic YQ==", "Basic YTpi", "Bearer \(shown)"] {
            #expect(key(text) == nil, "\(text ?? "nothing")")
        }
    }
}
