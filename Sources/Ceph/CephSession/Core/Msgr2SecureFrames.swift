import CephWire
import SecureTransport
import Wire

/// The frames of msgr2's secure mode. Three pieces are encrypted separately: the preamble with the beginning of the
/// first segment, the rest of that segment, and the other segments.
package struct Msgr2SecureFrames: ~Copyable {
    /// The nonce sequence. Each piece uses a new value.
    private struct Nonce {
        private let fixed: Bytes
        private var counter: UInt64

        init(_ bytes: Bytes) {
            fixed = bytes[0..<4]
            counter = bytes.withUnsafeBytes {
                UInt64(littleEndian: $0.loadUnaligned(fromByteOffset: 4, as: UInt64.self))
            }
        }

        mutating func next() -> Bytes {
            defer { counter &+= 1 }
            return .encoding(capacity: AESGCM.nonceSize) { w in
                w.writeRaw(fixed)
                w.writeU64(counter)
            }
        }
    }

    /// Longer frames are refused before anything is allocated.
    var limit = CephLimits.maxHandshakeFrameBytes
    private let key: Bytes
    private var sending: Nonce
    private var receiving: Nonce
    /// The piece being received, and the number of bytes that it still lacks.
    private var piece = ByteWriter(capacity: headCount)
    private var missingBytes = headCount
    /// The decoded preamble, and the bytes of the first segment received so far.
    private var head: (preamble: CephPreamble, first: Bytes)?

    /// The size of the connection secret in bytes.
    static let secretSize = 64
    /// Bytes of the first segment that are encrypted with the preamble.
    private static let inlineBytes = 48
    private static let cipherBlockBytes = 16
    private static let headCount = CephPreamble.byteCount + inlineBytes + AESGCM.tagSize

    /// Derives the key and the nonces for the server side from the connection secret.
    package init(_ secret: Bytes) {
        precondition(secret.count == Self.secretSize, "a secret of \(secret.count) bytes")
        key = secret[0..<16]
        sending = Nonce(secret[16..<28])
        receiving = Nonce(secret[28..<40])
    }

    private static func paddedLength(_ count: Int) -> Int {
        (count + cipherBlockBytes - 1) / cipherBlockBytes * cipherBlockBytes
    }

    // MARK: Output

    package mutating func write(
        _ tag: CephTag, _ first: Bytes, front: Bytes = .empty, data: Payload = .empty, into writer: inout ByteWriter
    ) {
        let lengths = data.count > 0 ? [first.count, front.count, 0, data.count] : [first.count, front.count]
        let hasMore = front.count + data.count > 0
        let beginning = min(Self.inlineBytes, first.count)
        seal(Self.headCount - AESGCM.tagSize, into: &writer) { w in
            w.writeRaw(CephPreamble.encode(tag, hasMore ? lengths : [first.count]))
            w.writeRaw(first[0..<beginning])
            w.writeZeros(Self.inlineBytes - beginning)
        }
        let rest = first[beginning..<first.count]
        if !rest.isEmpty {
            seal(Self.paddedLength(rest.count), into: &writer) { w in
                w.writeRaw(rest)
                w.writeZeros(Self.paddedLength(rest.count) - rest.count)
            }
        }
        guard hasMore else { return }
        seal(Self.paddedLength(front.count) + Self.paddedLength(data.count) + Self.cipherBlockBytes, into: &writer) {
            w in
            w.writeRaw(front)
            w.writeZeros(Self.paddedLength(front.count) - front.count)
            w.writeRaw(data.joined)
            w.writeZeros(Self.paddedLength(data.count) - data.count)
            w.writeU8(CephPreamble.whole)
            w.writeZeros(Self.cipherBlockBytes - 1)
        }
    }

    private mutating func seal(_ count: Int, into writer: inout ByteWriter, _ body: (inout ByteWriter) -> Void) {
        let plain = Bytes.encoding(capacity: count, body)
        writer.writeRaw(AESGCM.seal(plain, header: .empty, key: key, nonce: sending.next()))
    }

    // MARK: Input

    /// Consumes `input` up to the end of the next frame. Returns nil if more input is needed.
    package mutating func next(_ input: inout UnsafeRawBufferPointer) throws(WireError) -> CephFrame? {
        while true {
            let count = min(missingBytes, input.count)
            piece.writeRaw(UnsafeRawBufferPointer(rebasing: input[..<count]))
            input = UnsafeRawBufferPointer(rebasing: input[count...])
            missingBytes -= count
            guard missingBytes == 0 else { return nil }
            if let frame = try decryptPiece() { return frame }
        }
    }

    /// Decrypts and processes a complete piece.
    private mutating func decryptPiece() throws(WireError) -> CephFrame? {
        var sealed = ByteWriter(capacity: 0)
        swap(&sealed, &piece)
        guard let plain = AESGCM.open(sealed.finish(), header: .empty, key: key, nonce: receiving.next()) else {
            throw WireError("a frame was tampered with")
        }
        guard let (preamble, first) = head else {
            let preamble = try plain.withUnsafeBytes { bytes throws(WireError) in
                try CephPreamble(
                    decoding: UnsafeRawBufferPointer(rebasing: bytes[..<CephPreamble.byteCount]), limit: limit)
            }
            let beginning = min(preamble.lengths.0, Self.inlineBytes)
            let first = plain[CephPreamble.byteCount..<CephPreamble.byteCount + beginning]
            return try finishFrameOrAwaitPiece(preamble, first)
        }
        guard first.count == preamble.lengths.0 else {
            let rest = plain[0..<preamble.lengths.0 - first.count]
            return try finishFrameOrAwaitPiece(
                preamble,
                .encoding(capacity: preamble.lengths.0) { w in
                    w.writeRaw(first)
                    w.writeRaw(rest)
                })
        }
        var reader = ByteReader(plain)
        func part(_ count: Int) throws(WireError) -> Bytes {
            try reader.readRaw(Self.paddedLength(count))[0..<count]
        }
        let frame = CephFrame(
            tag: preamble.tag, first: first, front: try part(preamble.lengths.1), middle: try part(preamble.lengths.2),
            data: try part(preamble.lengths.3))
        guard try reader.readU8() & 0xf == CephPreamble.whole else { throw WireError("an aborted frame") }
        expectPiece(nil)
        return frame
    }

    /// Given the first segment so far, waits for the next piece or returns the complete frame.
    private mutating func finishFrameOrAwaitPiece(_ preamble: CephPreamble, _ first: Bytes) throws(WireError)
        -> CephFrame?
    {
        let (whole, front, middle, data) = preamble.lengths
        if first.count < whole {
            expectPiece((preamble, first), Self.paddedLength(whole - first.count) + AESGCM.tagSize)
            return nil
        }
        guard preamble.count > 1 else {
            expectPiece(nil)
            return CephFrame(tag: preamble.tag, first: first, front: .empty, middle: .empty, data: .empty)
        }
        let rest =
            Self.paddedLength(front) + Self.paddedLength(middle) + Self.paddedLength(data) + Self.cipherBlockBytes
        expectPiece((preamble, first), rest + AESGCM.tagSize)
        return nil
    }

    private mutating func expectPiece(_ head: (preamble: CephPreamble, first: Bytes)?, _ count: Int = headCount) {
        (self.head, missingBytes) = (head, count)
        piece = ByteWriter(capacity: count)
    }
}
