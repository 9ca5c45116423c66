import ClusterMap
import RADOS
import Reports
import S3Wire
import SecureTransport
import Wire

/// The result of `dashboard status`.
struct DashboardReport: ReadableReport {
    struct Server: Codable {
        let url: String
        /// Whether the host of the command reaches it.
        let answers: Bool
        let loopbackOnly: Bool
        let inCertificate: Bool

        init(_ endpoint: Endpoint, listensEverywhere: Bool, answers: Bool, _ certificate: Certificate) {
            let host = endpoint.isLoopback && listensEverywhere ? HostName.current : endpoint.host
            url = "https://\(Endpoint(host: host, port: endpoint.port))"
            self.answers = answers
            inCertificate = certificate.covers(host)
            loopbackOnly = endpoint.isLoopback && !listensEverywhere
        }

        func text(isGenerated: Bool) -> String {
            guard answers else { return "\(url) (no answer)" }
            if isGenerated, !inCertificate { return "\(url) (not in the certificate: run `nacre dashboard renew`)" }
            return loopbackOnly ? "\(url) (for other hosts, run `nacre dashboard enable --listen all`)" : url
        }
    }

    struct CertificateSummary: Codable {
        let generated: Bool
        let names: [String]
        let expires: String
        let fingerprint: String

        init(_ certificate: Certificate) {
            (generated, names) = (certificate.isGenerated, certificate.names)
            expires = TextFormat.time(certificate.validity.upperBound)
            fingerprint = certificate.fingerprint.hexadecimal
        }
    }

    let enabled: Bool
    let users: Int
    var servers: [Server] = []
    var certificate: CertificateSummary?
    var trustedProxies: [String]?

    var answers: Bool { servers.contains(where: \.answers) }

    var text: String {
        guard enabled, let certificate else { return "the dashboard is disabled" }
        let addresses = servers.map { "address:      " + $0.text(isGenerated: certificate.generated) }
        return """
            \(addresses.joined(separator: "\n"))
            certificate:  \(certificate.generated ? "generated " : "")for \(certificate.names.joined(separator: ", "))
            expires:      \(certificate.expires)
            SHA-256:      \(certificate.fingerprint)
            users:        \(users > 0 ? "\(users)" : "none; add one with `nacre dashboard user set admin`")
            """ + (trustedProxies.map { "\nproxies:      " + $0.joined(separator: ", ") } ?? "")
    }
}
