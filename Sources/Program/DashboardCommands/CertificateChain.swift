import CommandSupport
import SecureTransport

/// The certificates of a PEM file, in the order that TLS needs: the server's first, and then each one's issuer.
struct CertificateChain {
    private var links: [(pem: String, certificate: Certificate?)]

    private static let systemAuthorities = "/etc/ssl/certs/ca-certificates.crt"

    init(in text: String) {
        var rest = PEM.blocks("CERTIFICATE", in: text).map { (pem: $0, certificate: Certificate(pem: $0)) }
        func issues(_ one: Int, _ other: Certificate?) -> Bool {
            rest[one].certificate.map { other?.isIssued(by: $0) == true } ?? false
        }
        links = []
        var next = rest.indices.first { one in
            rest[one].certificate?.names.isEmpty == false
                && !rest.indices.contains { rest[$0].pem != rest[one].pem && issues(one, rest[$0].certificate) }
        }
        while let index = next {
            let link = rest.remove(at: index)
            links.append(link)
            next = rest.indices.first { issues($0, link.certificate) }
        }
        links += rest
    }

    var text: String { links.map(\.pem).joined() }

    /// True if the chain reaches neither a self-signed certificate nor an authority of this host.
    var lacksIssuer: Bool {
        let all = links.compactMap(\.certificate)
        let bundle = (try? LocalFile.text(Self.systemAuthorities, atMost: 16 << 20, what: "certificates")) ?? ""
        let authorities = PEM.blocks("CERTIFICATE", in: bundle).compactMap { Certificate(pem: $0) }
        guard var last = all.first else { return false }
        for _ in all {
            if last.isIssued(by: last) || authorities.contains(where: last.isIssued) { return false }
            guard let issuer = all.first(where: last.isIssued) else { break }
            last = issuer
        }
        return true
    }
}

enum PEM {
    /// The blocks of a text whose label ends with these words.
    static func blocks(_ label: String, in text: String) -> [String] {
        var (blocks, isInside) = ([String](), false)
        for line in text.split(whereSeparator: \.isNewline) {
            if line.contains("-----BEGIN") {
                isInside = line.hasPrefix("-----BEGIN") && line.contains(label + "-----")
                if isInside { blocks.append("") }
            }
            if isInside { blocks[blocks.count - 1] += line + "\n" }
            if line.hasPrefix("-----END") { isInside = false }
        }
        return blocks
    }
}
