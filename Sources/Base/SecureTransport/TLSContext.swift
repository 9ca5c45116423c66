import COpenSSL
import Glibc
import Wire

/// The state that many sessions share. Creating it takes milliseconds, so it is created once; several threads may then
/// use it.
public final class TLSContext: @unchecked Sendable {
    let pointer: OpaquePointer
    let isAcceptor: Bool
    /// For compatibility with other programs: also allows TLS 1.2, and named pre-shared keys.
    let isLenient: Bool
    /// How many records are sent with one key.
    let recordsPerKey: Int
    /// The file with the lists of revoked certificates; nil without one. Set before there are sessions.
    private(set) var revocations: String?

    /// For connections between Nacre's own processes, with keys: TLS 1.3 only. Created when it is first used.
    public static let initiator = try! TLSContext(isAcceptor: false, isLenient: false)
    /// The acceptor's counterpart of `initiator`.
    public static let acceptor = try! TLSContext(isAcceptor: true, isLenient: false)

    package init(
        isAcceptor: Bool, isLenient: Bool, recordsPerKey: Int = TLSLimits.recordsPerKey
    ) throws(TLSError) {
        guard let pointer = nacre_tls_context_new(isAcceptor ? 1 : 0, isLenient ? 1 : 0) else { throw .noMemory }
        self.pointer = pointer
        self.isAcceptor = isAcceptor
        self.isLenient = isLenient
        self.recordsPerKey = recordsPerKey
    }

    deinit { nacre_tls_context_free(pointer) }

    /// For a server that other programs connect to. If there is a directory, the server presents its `server-cert.pem`
    /// with `server-key.pem`. With `wantsCertificate`, clients must present a certificate that an authority in
    /// `ca-cert.pem` has signed, and that is in no list of `ca-crl.pem`, if that file exists. Fails with a line that
    /// names the file.
    public static func server(certificates directory: String?, wantsCertificate: Bool) throws(TLSError) -> TLSContext {
        let context = try TLSContext(isAcceptor: true, isLenient: true)
        if let directory { try context.loadCertificate("server", in: directory) }
        if wantsCertificate { try context.loadTrustedAuthorities(directory ?? ".") }
        return context
    }

    /// For a client of other programs. It trusts the authorities in `ca-cert.pem` of a directory. With
    /// `showsCertificate`, it presents `client-cert.pem` with `client-key.pem` on request. Without a directory, it
    /// accepts only servers that authenticate with its key.
    public static func client(certificates directory: String?, showsCertificate: Bool) throws(TLSError) -> TLSContext {
        let context = try TLSContext(isAcceptor: false, isLenient: true)
        if let directory { try context.loadTrustedAuthorities(directory) }
        if let directory, showsCertificate { try context.loadCertificate("client", in: directory) }
        return context
    }

    /// For a server whose certificates and private key are PEM texts.
    package static func server(chain: String, privateKey: String) throws(TLSError) -> TLSContext {
        let context = try TLSContext(isAcceptor: true, isLenient: true)
        guard nacre_tls_show_pem(context.pointer, chain, privateKey) == 1 else {
            throw TLSError(.broken, lastErrorText())
        }
        return context
    }

    /// For a client that trusts only this certificate.
    package static func client(pinning certificate: Certificate) throws(TLSError) -> TLSContext {
        let context = try TLSContext(isAcceptor: false, isLenient: true)
        let done = withExtendedLifetime(certificate) { nacre_tls_pin(context.pointer, certificate.pointer) }
        guard done == 1 else { throw .noMemory }
        return context
    }

    /// For a protocol that prescribes TLS 1.3 with pre-shared keys, a cipher suite and groups. The names are OpenSSL's.
    package static func prescribed(
        isAcceptor: Bool, suite: String, groups: String, recordsPerKey: Int
    ) throws(TLSError) -> TLSContext {
        let context = try TLSContext(isAcceptor: isAcceptor, isLenient: false, recordsPerKey: recordsPerKey)
        guard nacre_tls_use_algorithms(context.pointer, suite, groups) == 1 else {
            throw TLSError(.broken, "cannot use \(suite) with \(groups): \(lastErrorText())")
        }
        return context
    }

    /// Whether its own certificate has expired.
    package var hasExpired: Bool { nacre_tls_has_expired(pointer) == 1 }

    private func loadCertificate(_ role: String, in directory: String) throws(TLSError) {
        let certificate = "\(directory)/\(role)-cert.pem", key = "\(directory)/\(role)-key.pem"
        guard nacre_tls_show_certificate(pointer, certificate, key) == 1 else {
            throw TLSError(.broken, "cannot use \(certificate) with \(key): \(Self.lastErrorText())")
        }
    }

    private func loadTrustedAuthorities(_ directory: String) throws(TLSError) {
        let file = "\(directory)/ca-cert.pem"
        guard nacre_tls_require_certificate(pointer, file) == 1 else {
            throw TLSError(.broken, "cannot use \(file): \(Self.lastErrorText())")
        }
        let lists = "\(directory)/ca-crl.pem"
        guard access(lists, F_OK) == 0 || errno != ENOENT else { return }
        var text = [CChar](repeating: 0, count: 256)
        guard nacre_tls_refuse_revoked(pointer, lists, &text, text.count) == 1 else {
            throw TLSError(.broken, "cannot use \(lists): \(Self.decodeCString(text))")
        }
        revocations = lists
    }

    static func lastErrorText() -> String {
        var text = [CChar](repeating: 0, count: 256)
        nacre_tls_context_why(&text, text.count)
        return decodeCString(text)
    }

    static func decodeCString(_ text: [CChar]) -> String {
        String(decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}

/// The limits of encrypted connections.
public enum TLSLimits {
    /// The maximum size in bytes of an initiator's label: a name or a ticket.
    public static let labelBytes = 8192
    /// The maximum size in bytes of a key name that other programs accept.
    public static let nameBytes = 128
    /// The maximum number of bytes that are encrypted in one record.
    public static let recordBytes = 16384
    /// The maximum number of bytes that a record adds to its content.
    static let recordOverhead = 64
    /// The number of records that are sent with one key. AES-GCM allows some 24 million full records.
    package static let recordsPerKey = 1 << 22
    /// Bytes of output memory that a session keeps between uses.
    static let keptBytes = 4096
}

/// Why a connection was not opened, or ended; the text is one line.
public struct TLSError: Error, Hashable, CustomStringConvertible {
    /// The kind of failure.
    public enum Reason: Sendable {
        /// The peer rejected this end's credential.
        case refused
        /// The peer failed to authenticate.
        case unproven
        /// Any other error: the input is not TLS, it was modified in transit, or the ends have nothing in common.
        case broken
    }

    public let reason: Reason
    public let description: String

    init(_ reason: Reason, _ description: String) {
        self.reason = reason
        self.description = description
    }

    static let noMemory = TLSError(.broken, "no memory for an encrypted connection")

    /// An error of OpenSSL, with the peer's alert, or -1 when the peer failed to authenticate. A peer that rejects a
    /// credential sends one of these alerts: handshake failure, those about certificates, illegal parameter, unknown
    /// authority, access denied, decrypt error, unknown key, certificate required.
    init(alert: Int, _ line: String) {
        let refusals: Set<Int> = [40, 41, 42, 43, 44, 45, 46, 47, 48, 49, 51, 115, 116]
        if refusals.contains(alert) {
            self.init(.refused, "the peer rejects the credentials (\(line))")
        } else {
            self.init(alert < 0 ? .unproven : .broken, line)
        }
    }
}
