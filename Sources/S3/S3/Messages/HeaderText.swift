import Authentication
import Wire

/// Prevents user text from being interpreted as HTTP.
enum HeaderText {
    /// Whether `name` is a valid HTTP header name.
    static func isName(_ name: String) -> Bool {
        !name.isEmpty && name.utf8.allSatisfy { (0x21...0x7e).contains($0) && !"\"(),/:;<=>?@[\\]{}".utf8.contains($0) }
    }

    /// Makes headers safe to send. Like S3, it encodes values with control characters as in RFC 2047. Metadata with an
    /// invalid name is omitted and counted.
    static func sanitize(_ fields: [(name: String, value: String)]) -> [(name: String, value: String)] {
        var safe = fields.filter {
            !$0.name.hasPrefix(S3Call.metadataPrefix) && !$0.name.hasPrefix(SwiftCall.metadataPrefix) || isName($0.name)
        }
        if safe.count < fields.count { safe.append(("x-amz-missing-meta", "\(fields.count - safe.count)")) }
        for index in safe.indices where safe[index].value.utf8.contains(where: isControl) {
            safe[index].value = "=?UTF-8?B?\(Base64.encode(Bytes(safe[index].value)))?="
        }
        return safe
    }

    static func isControl(_ byte: UInt8) -> Bool { byte < 0x20 && byte != UInt8(ascii: "\t") || byte == 0x7f }
}
