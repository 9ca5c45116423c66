import Authentication
import SecureTransport
import Wire

/// A request's content, without its transfer encoding. At the end it is checked against every length and checksum that
/// the client sent, and a mismatch throws.
///
/// Used by one task at a time.
package final class RequestBody: ContentSource, @unchecked Sendable {
    /// The body format that `x-amz-content-sha256` declares.
    package enum Format: Hashable {
        /// Not chunked, with an optional SHA-256 in hexadecimal.
        case whole(String?)
        case chunks(isSigned: Bool, hasTrailers: Bool)

        package init(_ text: String?) throws(S3Error) {
            switch text {
            case nil, "UNSIGNED-PAYLOAD": self = .whole(nil)
            case "STREAMING-AWS4-HMAC-SHA256-PAYLOAD": self = .chunks(isSigned: true, hasTrailers: false)
            case "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER": self = .chunks(isSigned: true, hasTrailers: true)
            case "STREAMING-UNSIGNED-PAYLOAD-TRAILER": self = .chunks(isSigned: false, hasTrailers: true)
            case let text?:
                guard let digest = Bytes(hexadecimal: text), digest.count == 32 else {
                    throw S3Error(
                        .invalidArgument, "x-amz-content-sha256 must be UNSIGNED-PAYLOAD, or a valid sha256 value")
                }
                self = .whole(text.lowercased())
            }
        }
    }

    private let source: any ContentSource
    /// The content length; nil if the request does not declare it.
    let length: UInt64?
    /// Bytes received so far.
    private(set) var received: UInt64 = 0
    private var decoder: ChunkDecoder?
    private var decodedBuffers: [Bytes] = []
    private var isAtEnd = false

    private let md5 = Digest(.md5)
    private let sha256: Digest?
    private let expectedSHA256: String?
    private let expectedMD5: Bytes?
    private var runningChecksums: [ContentChecksum] = []
    /// The checksum that the client declared. The value is nil if it comes in a trailer.
    private var declaredChecksum: (kind: ChecksumKind, value: String?)?
    /// The memory lease for a long XML document.
    private var lease: MemoryBudget.Lease?

    /// The content's MD5, valid after the last byte.
    private(set) var digest = Bytes.empty
    /// The client's checksum and those added by `addChecksumAlgorithm`, valid once the whole body is verified.
    private(set) var checksums: [ChecksumKind: String] = [:]

    /// `signatures` verifies the chunk signatures of a request that is signed in its header.
    package init(
        _ source: any ContentSource, of request: S3Request, _ format: Format, _ signatures: ChunkDecoder.Signatures?,
        hasChecksum: Bool = true
    ) throws(S3Error) {
        self.source = source
        let fields = request.fields
        switch format {
        case .whole(let digest):
            expectedSHA256 = digest
            sha256 = digest == nil ? nil : Digest(.sha256)
            let decoded = try Self.parseLength(fields["x-amz-decoded-content-length"])
            length = try Self.parseLength(fields["content-length"]) ?? decoded
            guard decoded ?? length == length else {
                throw S3Error(.invalidRequest, "x-amz-decoded-content-length is not the length of the body")
            }
            guard length ?? 0 <= S3Limits.maxPutBytes else { throw Self.tooLarge }
        case .chunks(let isSigned, let hasTrailers):
            (expectedSHA256, sha256) = (nil, nil)
            guard let count = try Self.parseLength(fields["x-amz-decoded-content-length"]) else {
                throw S3Error(.missingContentLength, "You must provide the x-amz-decoded-content-length HTTP header")
            }
            length = count
            guard count <= S3Limits.maxPutBytes else { throw Self.tooLarge }
            guard !isSigned || signatures != nil else {
                throw S3Error(.invalidRequest, "Signed chunks need a signature of version 4")
            }
            decoder = ChunkDecoder(isSigned ? signatures : nil, hasTrailers: hasTrailers)
        }
        expectedMD5 = try fields["content-md5"].map { text throws(S3Error) in
            guard let digest = Base64.decode(text), digest.count == 16 else {
                throw S3Error(.invalidDigest, "The Content-MD5 you specified is not valid")
            }
            return digest
        }
        if hasChecksum { try findChecksum(fields) }
    }

    /// The body of a copy, read from the cluster.
    init(copying source: any ContentSource, length: UInt64, expectedMD5: Bytes? = nil) {
        (self.source, self.length) = (source, length)
        (sha256, expectedSHA256, self.expectedMD5) = (nil, nil, expectedMD5)
    }

    private static func parseLength(_ text: String?) throws(S3Error) -> UInt64? {
        guard let text else { return nil }
        guard let number = UInt64(text) else { throw S3Error(.invalidArgument, "'\(text)' is not a length of a body") }
        return number
    }

    private func findChecksum(_ fields: HeaderFields) throws(S3Error) {
        if let (kind, value) = try fields.declaredChecksum() {
            guard kind.isWellFormed(value) else {
                throw S3Error(.badDigest, "Value for \(kind.field) header is invalid.")
            }
            declaredChecksum = (kind, value)
        } else if let trailer = fields["x-amz-trailer"]?.lowercased() {
            guard let kind = ChecksumKind.allCases.first(where: { $0.field == trailer }) else {
                throw S3Error(.invalidRequest, "The value specified in the x-amz-trailer header is not supported")
            }
            declaredChecksum = (kind, nil)
        } else if let name = fields["x-amz-sdk-checksum-algorithm"], ChecksumKind(rawValue: name.uppercased()) == nil {
            throw S3Error(
                .invalidRequest, "The algorithm type you specified in x-amz-sdk-checksum-algorithm is invalid.")
        }
        if let declaredKind { addChecksumAlgorithm(declaredKind) }
    }

    /// The kind of the checksum that the client sends.
    var declaredKind: ChecksumKind? { declaredChecksum?.kind }

    /// Adds an algorithm to `checksums`. Call it before reading the content.
    func addChecksumAlgorithm(_ kind: ChecksumKind) {
        if !runningChecksums.contains(where: { $0.kind == kind }) { runningChecksums.append(ContentChecksum(kind)) }
    }

    package func next() async throws(S3Error) -> Bytes? {
        while decodedBuffers.isEmpty, !isAtEnd {
            guard let bytes = try await source.next() else {
                isAtEnd = true
                try finish()
                return nil
            }
            guard length ?? .max > S3Limits.maxBytesHashedInline else {
                try decode(bytes)
                continue
            }
            // Hashing a large body here would block the other tasks on this thread.
            try await withTaskExecutorPreference(globalConcurrentExecutor) { () async throws(S3Error) in
                try decode(bytes)
            }
        }
        return decodedBuffers.isEmpty ? nil : decodedBuffers.removeFirst()
    }

    private func decode(_ bytes: Bytes) throws(S3Error) {
        guard decoder != nil else { return try add(bytes) }
        var found: [Bytes] = []
        try decoder?.decode(bytes) { found.append($0) }
        for part in found { try add(part) }
    }

    private func add(_ bytes: Bytes) throws(S3Error) {
        received += UInt64(bytes.count)
        guard received <= length ?? .max else { throw Self.wrongLength }
        guard received <= S3Limits.maxPutBytes else { throw Self.tooLarge }
        md5.add(bytes)
        sha256?.add(bytes)
        for index in runningChecksums.indices { runningChecksums[index].add(bytes) }
        decodedBuffers.append(bytes)
    }

    static let tooLarge = S3Error(
        .entityTooLarge, "Your proposed upload exceeds the maximum allowed size")
    private static let wrongLength = S3Error(
        .incompleteBody, "You did not provide the number of bytes specified by the Content-Length HTTP header")

    private func finish() throws(S3Error) {
        let trailers = try decoder?.finish()
        guard length == nil || received == length else { throw Self.wrongLength }
        if let sha256, sha256.finish().hexadecimal != expectedSHA256 {
            throw S3Error(
                .xAmzContentSHA256Mismatch,
                "The provided 'x-amz-content-sha256' header does not match what was computed.")
        }
        digest = md5.finish()
        if let expectedMD5, expectedMD5 != digest {
            throw S3Error(.badDigest, "The Content-MD5 you specified did not match what we received.")
        }
        for checksum in runningChecksums { checksums[checksum.kind] = checksum.finish() }
        try verifyDeclaredChecksum(trailers ?? HeaderFields())
    }

    private func verifyDeclaredChecksum(_ trailers: HeaderFields) throws(S3Error) {
        for (name, _) in trailers.all where name != declaredKind?.field {
            throw S3Error(.invalidRequest, "The trailer \(name) is not the one that x-amz-trailer announces")
        }
        guard let (kind, inHeader) = declaredChecksum else { return }
        let values = trailers.all.map(\.value) + (inHeader.map { [$0] } ?? [])
        guard !values.isEmpty else {
            throw S3Error(.invalidRequest, "The \(kind.field) that x-amz-trailer announces did not come")
        }
        guard values.allSatisfy({ $0 == checksums[kind] }) else { throw kind.mismatch }
    }

    /// Reads the whole body as a document. Its memory stays leased as long as this body exists.
    package func document(within memory: MemoryBudget) async throws(S3Error) -> Bytes {
        guard length ?? 0 <= S3Limits.maxDocumentBytes else { throw Self.tooLong }
        var parts: [UInt8] = []
        while let part = try await next() {
            guard parts.count + part.count <= S3Limits.maxDocumentBytes else { throw Self.tooLong }
            if lease == nil, parts.count + part.count > S3Limits.smallBuffer {
                let size = length.map { Int($0) } ?? S3Limits.maxDocumentBytes
                // The parsed elements need about as much memory again.
                lease = try await memory.leaseForDocument(2 * size)
                parts.reserveCapacity(size)
            }
            part.withUnsafeBytes { parts += $0 }
        }
        return Bytes(parts)
    }

    private static let tooLong = S3Error(
        .malformedXML, "The document has more than \(S3Limits.maxDocumentBytes) bytes")
}
