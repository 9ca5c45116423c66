import S3Format
import SecureTransport
import Wire

/// Encrypts one body with AES-256-GCM, in segments. The nonce is the segment's number, so segments cannot be reordered.
struct ContentCipher {
    let key: Bytes

    private static let (segment, storedSegment) = (
        S3FormatLimits.segment, S3FormatLimits.segment + S3FormatLimits.segmentTag
    )

    /// Where the segment with this plain offset is stored in its piece.
    static func storedOffset(of offset: UInt64) -> UInt64 { offset / segment * storedSegment }

    /// The whole segments that hold a plain range. The last one of a body is shorter.
    static func storedRange(of range: Range<UInt64>) -> Range<UInt64> {
        storedOffset(of: range.lowerBound)..<storedOffset(of: range.upperBound + segment - 1)
    }

    private func nonce(_ number: UInt64) -> Bytes {
        .encoding(capacity: AESGCM.nonceSize) { writer in
            writer.writeU32(0)
            writer.writeU64(number)
        }
    }

    /// Encrypts the bytes at `offset`, which is the start of a segment.
    func seal(_ plain: Bytes, at offset: UInt64) -> Bytes {
        precondition(offset % Self.segment == 0, "content is encrypted from the middle of a segment")
        let size = Int(Self.segment)
        return .encoding(capacity: Int(Self.storedOffset(of: UInt64(plain.count)) + Self.storedSegment)) { writer in
            for start in stride(from: 0, to: plain.count, by: size) {
                let nonce = nonce((offset + UInt64(start)) / Self.segment)
                writer.writeRaw(
                    AESGCM.seal(plain[start..<min(start + size, plain.count)], header: .empty, key: key, nonce: nonce))
            }
        }
    }

    /// Decrypts a range of the body from the segments that hold it.
    func open(_ sealed: Bytes, _ range: Range<UInt64>) throws(S3Error) -> Bytes {
        let damaged = S3Error(.internalError, "The encrypted content of the object is damaged")
        var writer = ByteWriter(capacity: sealed.count + 1)
        for (index, start) in stride(from: 0, to: sealed.count, by: Int(Self.storedSegment)).enumerated() {
            let segment = sealed[start..<min(start + Int(Self.storedSegment), sealed.count)]
            let nonce = nonce(range.lowerBound / Self.segment + UInt64(index))
            guard let plain = AESGCM.open(segment, header: .empty, key: key, nonce: nonce) else { throw damaged }
            writer.writeRaw(plain)
        }
        let (plain, skipped) = (writer.finish(), Int(range.lowerBound % Self.segment))
        guard plain.count >= skipped + range.count else { throw damaged }
        return plain[skipped..<skipped + range.count]
    }
}
