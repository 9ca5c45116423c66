import Authentication
import CSupport
import S3Format
import SecureTransport
import Wire

/// The checksum algorithms that clients may use.
package enum ChecksumKind: String, CaseIterable, Sendable {
    case crc32 = "CRC32"
    case crc32c = "CRC32C"
    case crc64nvme = "CRC64NVME"
    case sha1 = "SHA1"
    case sha256 = "SHA256"

    /// The header name.
    var field: String { "x-amz-checksum-" + rawValue.lowercased() }

    /// The XML element name.
    var element: String { "Checksum" + rawValue }

    /// The size in bytes.
    var size: Int {
        switch self {
        case .crc32, .crc32c: 4
        case .crc64nvme: 8
        case .sha1: 20
        case .sha256: 32
        }
    }

    /// Whether `text` is well-formed for this algorithm.
    func isWellFormed(_ text: String) -> Bool { Base64.decode(text)?.count == size }

    var mismatch: S3Error {
        S3Error(.badDigest, "The \(rawValue) you specified did not match the calculated checksum.")
    }
}

extension HeaderFields {
    /// The checksum that the request's headers declare.
    func declaredChecksum() throws(S3Error) -> (kind: ChecksumKind, value: String)? {
        let stated = ChecksumKind.allCases.flatMap { kind in Set(values(kind.field)).map { (kind: kind, value: $0) } }
        guard stated.count <= 1 else {
            throw S3Error(
                .invalidRequest, "Expecting a single x-amz-checksum- header. Multiple checksum Types are not allowed.")
        }
        return stated.first
    }
}

extension ObjectDetails {
    /// The algorithm of the object's checksum.
    var checksumKind: ChecksumKind? {
        ChecksumKind.allCases.first { kind in fields.contains { $0.name == kind.field } }
    }

    /// The checksum's value; empty for none.
    var checksum: String { fields.first { $0.name == checksumKind?.field }?.value ?? "" }

    /// Whether the checksum covers the content or the checksums of the parts.
    var checksumType: String { checksum.contains("-") ? "COMPOSITE" : "FULL_OBJECT" }
}

extension XMLDocument {
    /// Adds the object's checksum, if it has one.
    mutating func addChecksum(of details: ObjectDetails) {
        guard let kind = details.checksumKind else { return }
        add(kind.element, details.checksum)
        add("ChecksumType", details.checksumType)
    }
}

/// Computes a checksum incrementally.
struct ContentChecksum {
    let kind: ChecksumKind
    private var sum: UInt64 = 0
    private let digest: Digest?

    init(_ kind: ChecksumKind) {
        self.kind = kind
        digest = kind == .sha1 ? Digest(.sha1) : kind == .sha256 ? Digest(.sha256) : nil
    }

    mutating func add(_ bytes: Bytes) {
        switch kind {
        case .crc32: sum = bytes.withUnsafeBytes { UInt64(nacre_crc32(UInt32(sum), $0.baseAddress, $0.count)) }
        case .crc32c: sum = UInt64(Checksum.crc32c(bytes, after: UInt32(sum)))
        case .crc64nvme: sum = bytes.withUnsafeBytes { nacre_crc64_nvme(sum, $0.baseAddress, $0.count) }
        case .sha1, .sha256: digest?.add(bytes)
        }
    }

    /// The checksum in header format.
    func finish() -> String {
        if let digest { return Base64.encode(digest.finish()) }
        return Base64.encode(
            .encoding(capacity: 8) { writer in
                if kind == .crc64nvme {
                    writer.writeU64(sum.byteSwapped)
                } else {
                    writer.writeU32(UInt32(sum).byteSwapped)
                }
            })
    }
}
