import Authentication
import SecureTransport
import Wire

/// The cluster's keys for encrypting objects. They are in a file on each gateway, and never in the cluster.
package struct MasterKeys: Sendable {
    /// The key for new objects.
    let newest: (number: UInt32, secret: Bytes)
    let secrets: [UInt32: Bytes]

    /// Parses lines `NUMBER BASE64`, of which the first is for new objects. Throws the reason.
    package init(_ text: String) throws(WireError) {
        var all: [(number: UInt32, secret: Bytes)] = []
        for (index, line) in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).enumerated() {
            let tokens = line.prefix { $0 != "#" }.split { $0.isWhitespace || $0 == "\u{feff}" }.map(String.init)
            guard !tokens.isEmpty else { continue }
            guard tokens.count == 2, let number = UInt32(tokens[0]), let secret = Base64.decode(tokens[1]),
                secret.count == AESGCM.keySize
            else { throw WireError("line \(index + 1) is not a number and \(AESGCM.keySize) bytes in Base64") }
            guard !all.contains(where: { $0.number == number }) else {
                throw WireError("two keys have the number \(number)")
            }
            all.append((number, secret))
        }
        guard let first = all.first else { throw WireError("it has no key") }
        (newest, secrets) = (first, Dictionary(all.map { ($0.number, $0.secret) }) { $1 })
    }
}
