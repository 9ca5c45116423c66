import Authentication
import SecureTransport
import Wire

/// Decodes an `aws-chunked` body: chunks with their lengths, and optional trailers. The data of a signed chunk is
/// passed on before its signature is verified, so the caller must not commit anything before the end.
package struct ChunkDecoder {
    /// Verifies chunk signatures. Each one covers the previous signature.
    package struct Signatures {
        var by: SignatureV4
        var previous: String

        package init(by: SignatureV4, previous: String) { (self.by, self.previous) = (by, previous) }
    }

    private enum State {
        /// The line before a chunk.
        case line
        /// Chunk data, with the number of bytes remaining.
        case data(Int)
        /// The line ending after the data.
        case dataEnd
        /// The trailers after the last chunk.
        case trailers
    }

    private var state = State.line
    /// The part of the current line, or of the trailers, received so far.
    private var text: [UInt8] = []
    private var signatures: Signatures?
    private let hasTrailers: Bool
    private var digest: Digest?
    /// The signature that the client sent for the current chunk.
    private var chunkSignature = ""

    init(_ signatures: Signatures?, hasTrailers: Bool) {
        (self.signatures, self.hasTrailers) = (signatures, hasTrailers)
    }

    private static let malformedBodyError = S3Error(.invalidRequest, "The body is not encoded as aws-chunked")
    private static let signatureMismatchError = S3Error(
        .signatureDoesNotMatch, "The signature of a part of the body does not match the signature you provided")

    /// Decodes `input` and passes its data to `take`.
    mutating func decode(_ input: Bytes, _ take: (Bytes) -> Void) throws(S3Error) {
        var rest = input
        while !rest.isEmpty {
            switch state {
            case .line:
                guard let line = try takeLine(&rest) else { return }
                try beginChunk(line)
            case .data(let count):
                let data = rest[0..<min(count, rest.count)]
                rest = rest[data.count..<rest.count]
                digest?.add(data)
                take(data)
                state = data.count < count ? .data(count - data.count) : .dataEnd
                if case .dataEnd = state { try verifyChunkSignature() }
            case .dataEnd:
                guard let line = try takeLine(&rest) else { return }
                guard line.isEmpty else { throw Self.malformedBodyError }
                state = .line
            case .trailers:
                guard text.count + rest.count <= S3Limits.maxTrailerBytes else { throw Self.malformedBodyError }
                text += rest.array
                return
            }
        }
    }

    /// The next line without its ending; nil if it is incomplete.
    private mutating func takeLine(_ rest: inout Bytes) throws(S3Error) -> String? {
        while !rest.isEmpty {
            let byte = rest[0]
            rest = rest[1..<rest.count]
            guard byte == UInt8(ascii: "\n") else {
                guard text.count < S3Limits.maxChunkHeaderBytes else { throw Self.malformedBodyError }
                text.append(byte)
                continue
            }
            guard text.popLast() == UInt8(ascii: "\r") else { throw Self.malformedBodyError }
            defer { text = [] }
            return String(decoding: text, as: UTF8.self)
        }
        return nil
    }

    private mutating func beginChunk(_ line: String) throws(S3Error) {
        let parts = line.split(separator: ";", maxSplits: 1)
        guard let size = parts.first, size.utf8.count <= 15, size.first?.isHexDigit == true,
            let count = Int(size, radix: 16)
        else { throw Self.malformedBodyError }
        if signatures != nil {
            let name = "chunk-signature="
            guard parts.count == 2, parts[1].hasPrefix(name) else { throw Self.signatureMismatchError }
            chunkSignature = String(parts[1].dropFirst(name.utf8.count))
            digest = Digest(.sha256)
        }
        if count > 0 {
            state = .data(count)
        } else {
            try verifyChunkSignature()
            state = .trailers
        }
    }

    private mutating func verifyChunkSignature() throws(S3Error) {
        guard let signatures, let digest else { return }
        let signature = signatures.by.signature(ofChunk: digest.finish(), after: signatures.previous)
        guard signature.isSameSecret(as: chunkSignature) else { throw Self.signatureMismatchError }
        self.signatures?.previous = signature
        self.digest = nil
    }

    /// Returns the trailers at the end of the body. Throws if the body is incomplete.
    func finish() throws(S3Error) -> HeaderFields {
        guard case .trailers = state else {
            throw S3Error(
                .incompleteBody, "You did not provide the number of bytes specified by the Content-Length HTTP header")
        }
        var fields = HeaderFields()
        var signed = ""
        var claimed: String?
        for line in text.split(whereSeparator: { $0 == UInt8(ascii: "\n") || $0 == UInt8(ascii: "\r") }) {
            let tokens = String(decoding: line, as: UTF8.self).split(separator: ":", maxSplits: 1)
            guard tokens.count == 2 else { throw Self.malformedBodyError }
            let name = tokens[0].lowercased(), value = String(tokens[1].drop { $0 == " " })
            if name == "x-amz-trailer-signature" {
                claimed = value
            } else {
                fields.add(name, value)
                signed += "\(name):\(value)\n"
            }
        }
        guard hasTrailers, let signatures else { return fields }
        let signature = signatures.by.signature(ofTrailers: signed, after: signatures.previous)
        guard let claimed, signature.isSameSecret(as: claimed) else { throw Self.signatureMismatchError }
        return fields
    }
}
