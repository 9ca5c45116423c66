import COpenSSL
import Wire

/// An X.509 certificate. It never changes, so several threads may use it.
package final class Certificate: @unchecked Sendable {
    let pointer: OpaquePointer
    /// When it is valid, in seconds since 1970.
    package let validity: ClosedRange<UInt64>

    private static let maxTextBytes = 64 << 10

    /// The first certificate of a PEM text; nil if there is none.
    package init?(pem: String) {
        guard let pointer = nacre_certificate_read(pem) else { return nil }
        var start: Int64 = 0, end: Int64 = 0
        guard nacre_certificate_validity(pointer, &start, &end) == 1, start <= end else {
            nacre_certificate_free(pointer)
            return nil
        }
        self.pointer = pointer
        validity = UInt64(clamping: start)...UInt64(clamping: end)
    }

    deinit { nacre_certificate_free(pointer) }

    /// Creates a self-signed server certificate and its key, as PEM. The names must contain no commas.
    package static func generate(
        subject: String, hostNames: [String], addresses: [String], days: Int32
    ) throws(TLSError) -> (pem: String, privateKey: String) {
        let names: [String] = hostNames.map { "DNS:\($0)" } + addresses.map { "IP:\($0)" }
        var pem = [CChar](repeating: 0, count: maxTextBytes)
        var key = pem
        guard nacre_certificate_generate(subject, names.joined(separator: ","), days, &pem, &key, maxTextBytes) == 1
        else { throw TLSError(.broken, "cannot generate a certificate: \(TLSContext.lastErrorText())") }
        return (TLSContext.decodeCString(pem), TLSContext.decodeCString(key))
    }

    /// The common name of its subject.
    package var subject: String { text { nacre_certificate_subject(pointer, $0, $1) } }

    /// The host names and addresses that it is for.
    package var names: [String] {
        let entries = text { nacre_certificate_names(pointer, $0, $1) }.split(separator: ",")
        return entries.map { entry in String(entry.drop(while: { $0 != ":" }).dropFirst()) }
    }

    /// Its SHA-256, which browsers show.
    package var fingerprint: Bytes {
        var bytes = [UInt8](repeating: 0, count: 32)
        let done = nacre_certificate_fingerprint(pointer, &bytes)
        precondition(done == 1, "OpenSSL computes no digest")
        return Bytes(bytes)
    }

    /// Whether it is for this host name or address, possibly through a wildcard.
    package func covers(_ host: String) -> Bool { nacre_certificate_covers(pointer, host) == 1 }

    /// Whether it names the other as its issuer. The signature is not checked.
    package func isIssued(by other: Certificate) -> Bool { nacre_certificate_issued(other.pointer, pointer) == 1 }

    private func text(_ write: (UnsafeMutablePointer<CChar>, Int) -> Int32) -> String {
        var text = [CChar](repeating: 0, count: Self.maxTextBytes)
        return write(&text, Self.maxTextBytes) == 1 ? TLSContext.decodeCString(text) : ""
    }
}
