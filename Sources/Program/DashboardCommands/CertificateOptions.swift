import ArgumentParser
import Authentication
import CommandSupport
import Glibc
import MonitorModel
import NIOCore
import Reports
import S3Wire
import SecureTransport
import Wire

/// Chooses the certificate: the administrator's, the stored one, or a new one.
struct CertificateOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Your certificate as PEM, followed by its intermediate ones.", valueName: "file"))
    var certificate: String?
    @Option(help: ArgumentHelp("Its key, if that is in another file.", valueName: "file"))
    var privateKey: String?
    @Option(help: ArgumentHelp("A further name for the generated certificate. May be repeated.", valueName: "name"))
    var hostname: [String] = []
    @Flag(help: "Replace the certificate and its key with generated ones. Earlier names are dropped.")
    var generate = false

    private static let maxNames = 32
    /// Apple's systems refuse more than 825.
    private static let validDays: Int32 = 820
    /// The DER of the object identifiers for RSA, P-256 and P-384. Not all browsers accept other keys.
    private static let keyTypes = ["06092a864886f70d010101", "06082a8648ce3d030107", "06052b81040022"]
    private static var now: UInt64 { UInt64(clamping: time(nil)) }

    func validate() throws {
        if privateKey != nil, certificate == nil { throw ValidationError("--private-key needs --certificate") }
        if certificate != nil, generate || !hostname.isEmpty {
            throw ValidationError("--generate and --hostname are for a generated certificate: leave out --certificate")
        }
        if hostname.count > Self.maxNames { throw ValidationError("give --hostname at most \(Self.maxNames) times") }
        if let name = hostname.first(where: { !Self.isAddress($0) && !Self.isHostName($0) }) {
            throw ValidationError("--hostname \(name.debugDescription) is invalid: give a DNS name or an IP address")
        }
    }

    /// The administrator's certificate, if one is given. Refuses one that browsers could not use.
    func read() throws(CommandError) -> DashboardCertificate? {
        guard let path = certificate else { return nil }
        let keyPath = privateKey ?? path
        let text = try LocalFile.text(path, atMost: 1 << 20, what: "a certificate")
        let keyText = keyPath == path ? text : try LocalFile.text(keyPath, atMost: 1 << 20, what: "a private key")
        // The chain is not secret, so it must not contain the key of a combined file.
        let certificates = CertificateChain(in: text), key = PEM.blocks("PRIVATE KEY", in: keyText).joined()
        let chain = certificates.text
        guard let leaf = Certificate(pem: chain) else {
            throw CommandError(errno: EINVAL, "\(path) has no certificate: give a file in the format PEM")
        }
        guard !leaf.names.isEmpty else {
            throw CommandError(errno: EINVAL, "\(path) names no host: give a certificate with a subjectAltName")
        }
        let validity = leaf.validity
        guard validity.contains(Self.now) else {
            let (start, end) = (TextFormat.time(validity.lowerBound), TextFormat.time(validity.upperBound))
            throw CommandError(errno: EINVAL, "\(path) is valid from \(start) to \(end): give a current certificate")
        }
        guard !key.isEmpty, !key.contains("ENCRYPTED") else {
            throw CommandError(errno: EINVAL, "\(keyPath) has no unencrypted key as PEM: give one with --private-key")
        }
        do { _ = try TLSContext.server(chain: chain, privateKey: key) } catch {
            throw CommandError(errno: EINVAL, "cannot use \(path) with the key in \(keyPath): \(error)")
        }
        guard Self.hasCommonKeyType(chain) else {
            throw CommandError(errno: EINVAL, "browsers refuse the type of key in \(path): use RSA, P-256 or P-384")
        }
        if certificates.lacksIssuer {
            Notice.printMessage(
                "\(path) lacks an issuer that this host trusts: append its intermediate certificates, unless all clients "
                    + "have them")
        }
        return DashboardCertificate(chain: chain, privateKey: key, validity: validity)
    }

    /// Keeps the stored certificate while it is usable, because browsers warn about each new one.
    func renew(_ stored: DashboardCertificate?, for hosts: [String]) throws -> DashboardCertificate {
        let names = hostname + hosts.filter { Self.isAddress($0) || Self.isHostName($0) }
        guard !generate, let stored, let old = Certificate(pem: stored.chain) else {
            return try Self.generate(for: names)
        }
        guard old.isGenerated || hostname.isEmpty else {
            throw CommandError(
                errno: EINVAL, "--hostname cannot change your certificate: to replace it, add --generate")
        }
        let isDue = stored.renewal <= Self.now
        if old.isGenerated, isDue || !names.allSatisfy(old.covers) { return try Self.generate(for: old.names + names) }
        if isDue { Notice.printMessage("your certificate needs renewal: give a new one with --certificate") }
        return stored
    }

    private static func generate(for hosts: [String]) throws -> DashboardCertificate {
        let names = Set(hosts.map { address($0) ?? $0.lowercased() }).sorted()
        let (pem, key) = try Certificate.generate(
            subject: Certificate.generatedSubject, hostNames: names.filter(isHostName),
            addresses: names.filter(isAddress), days: validDays)
        return DashboardCertificate(chain: pem, privateKey: key, validity: now...now + UInt64(validDays) * 86400)
    }

    private static func hasCommonKeyType(_ chain: String) -> Bool {
        let leaf = chain.split(separator: "\n").dropFirst().prefix { !$0.hasPrefix("-") }.joined()
        let encoded = Base64.decode(String(leaf.filter { !$0.isWhitespace }))?.hexadecimal ?? ""
        return keyTypes.contains { encoded.contains($0) }
    }

    /// The canonical form of an IP address; nil for other text.
    private static func address(_ text: String) -> String? { try? SocketAddress(ipAddress: text, port: 0).ipAddress }

    private static func isAddress(_ text: String) -> Bool { address(text) != nil }

    private static func isHostName(_ text: String) -> Bool {
        text.utf8.count <= 253 && text.contains(where: \.isLetter)
            && text.wholeMatch(of: #/(\*\.)?[A-Za-z0-9_-]{1,63}(\.[A-Za-z0-9_-]{1,63})*/#) != nil
    }
}

extension DashboardCertificate {
    /// Renewal is due only after automatic tools, which renew when a third of the time is left, should have done it.
    fileprivate init(chain: String, privateKey: String, validity: ClosedRange<UInt64>) {
        let end = validity.upperBound, margin: UInt64 = min(30 * 86400, (end - validity.lowerBound) / 5)
        self.init(chain: chain, privateKey: privateKey, expires: end, renewal: end - margin)
    }
}

extension Certificate {
    fileprivate static let generatedSubject = "Nacre dashboard"

    var isGenerated: Bool { subject == Self.generatedSubject }
}
