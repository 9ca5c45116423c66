import SecureTransport
import Wire

/// Computes version 4 signatures of requests, chunks and trailers.
package struct SignatureV4: Sendable {
    private let key: Bytes
    private let date: String
    private let scope: String

    package static let algorithm = "AWS4-HMAC-SHA256"

    package init(secret: String, date: String, scope: String) {
        (self.date, self.scope) = (date, scope)
        key = scope.split(separator: "/", omittingEmptySubsequences: false)
            .reduce(Bytes("AWS4" + secret)) { Digest.hmac(Bytes(String($1)), key: $0) }
    }

    private func sign(_ lines: String...) -> String {
        Digest.hmac(Bytes(lines.joined(separator: "\n")), key: key).hexadecimal
    }

    /// The signature of a request. The path and the query are not encoded yet. `names` are the signed headers, in
    /// order, and `content` is the declared payload hash.
    package func signature(
        method: String, path: String, query: [(name: String, value: String)], names: [String], content: String,
        values: (_ name: String) -> [String]
    ) -> String {
        var items: [(name: String, value: String)] = []
        for (name, value) in query where name != "X-Amz-Signature" {
            items.append((PercentCoding.encode(name), PercentCoding.encode(value)))
        }
        items.sort { $0.name == $1.name ? $0.value < $1.value : $0.name < $1.name }
        let sorted = items.map { "\($0.name)=\($0.value)" }.joined(separator: "&")
        var lines = "\(method)\n\(PercentCoding.encode(path, keepsSlashes: true))\n\(sorted)\n"
        for name in names {
            let value = values(name).map(Self.trimmed).joined(separator: ",")
            lines += "\(name):\(value)\n"
        }
        lines += "\n\(names.joined(separator: ";"))\n\(content)"
        return sign(Self.algorithm, date, scope, Digest.of(Bytes(lines)).hexadecimal)
    }

    /// Trims whitespace, and collapses each sequence of it into one space.
    private static func trimmed(_ value: String) -> String {
        value.utf8.contains(UInt8(ascii: " ")) || value.utf8.contains(UInt8(ascii: "\t"))
            ? value.split { $0 == " " || $0 == "\t" }.joined(separator: " ") : value
    }

    private static let emptyDigest = Digest.of(.empty).hexadecimal

    /// The signature of a chunk, chained to the previous signature.
    package func signature(ofChunk digest: Bytes, after previous: String) -> String {
        sign("\(Self.algorithm)-PAYLOAD", date, scope, previous, Self.emptyDigest, digest.hexadecimal)
    }

    /// The signature of a form's policy, which is given in Base64.
    package func signature(ofPolicy policy: String) -> String { sign(policy) }

    /// The signature of the trailers, given as one line per header.
    package func signature(ofTrailers lines: String, after previous: String) -> String {
        sign("\(Self.algorithm)-TRAILER", date, scope, previous, Digest.of(Bytes(lines)).hexadecimal)
    }
}
