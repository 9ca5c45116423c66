import Wire

/// What a frame is for.
package enum FrameKind: UInt8 {
    /// Initiator → acceptor, first: a `Hello`.
    case hello = 1
    /// Acceptor → initiator: a `Welcome`; the session is connected.
    case welcome = 2
    /// Acceptor → initiator, last: one line with the reason.
    case refusal = 3
    /// A message of the session, with its sequence number.
    case message = 4
    /// Nothing but the acknowledgement in the header.
    case acknowledgement = 5
    /// Asks for an acknowledgement, to learn whether the peer is alive.
    case probe = 6
    /// Initiator → acceptor, last: the session has ended and can be forgotten.
    case goodbye = 7
}

/// The header of every frame: 64 bytes, little-endian. The payload follows at once.
///
/// | offset | bytes | field |
/// |---|---|---|
/// | 0 | 4 | magic `NCRM` |
/// | 4 | 1 | protocol version that the rest of the header follows: 1 |
/// | 5 | 1 | kind, see `FrameKind` |
/// | 6 | 2 | flags, 0 in version 1; unknown ones are refused |
/// | 8 | 4 | bytes of payload |
/// | 12 | 4 | CRC-32C of the payload |
/// | 16 | 8 | sequence: 1 for the session's first message, 0 in frames that are not messages |
/// | 24 | 8 | the last sequence received from the peer in this session |
/// | 32 | 28 | zero; reserved for the authentication tag |
/// | 60 | 4 | CRC-32C of bytes 0 to 59 |
///
/// The header has a checksum of its own, so that a length is trusted only if it is what the peer wrote.
package struct FrameHeader: Equatable {
    package static let byteCount = 64
    package static let magic: UInt32 = 0x4d52_434e
    package static let version: UInt8 = 1

    package var kind: FrameKind
    package var payloadCount: UInt32
    package var payloadChecksum: UInt32
    package var sequence: UInt64
    package var acknowledged: UInt64

    package init(_ kind: FrameKind, payload: Payload, payloadChecksum: UInt32, sequence: UInt64, acknowledged: UInt64) {
        precondition(payload.count <= MessengerLimits.payloadBytes, "payload of \(payload.count) bytes")
        self.kind = kind
        payloadCount = UInt32(payload.count)
        self.payloadChecksum = payloadChecksum
        self.sequence = sequence
        self.acknowledged = acknowledged
    }

    /// A frame that is not part of the sequence.
    package init(_ kind: FrameKind, payload: Payload = .empty, acknowledged: UInt64 = 0) {
        self.init(
            kind, payload: payload, payloadChecksum: payload.checksum, sequence: 0, acknowledged: acknowledged)
    }

    /// Writes the 64 bytes.
    package func encode(into bytes: UnsafeMutableRawBufferPointer) {
        precondition(bytes.count >= Self.byteCount, "room for a header: \(bytes.count) bytes")
        bytes.storeBytes(of: Self.magic.littleEndian, toByteOffset: 0, as: UInt32.self)
        bytes.storeBytes(of: Self.version, toByteOffset: 4, as: UInt8.self)
        bytes.storeBytes(of: kind.rawValue, toByteOffset: 5, as: UInt8.self)
        bytes.storeBytes(of: 0, toByteOffset: 6, as: UInt16.self)
        bytes.storeBytes(of: payloadCount.littleEndian, toByteOffset: 8, as: UInt32.self)
        bytes.storeBytes(of: payloadChecksum.littleEndian, toByteOffset: 12, as: UInt32.self)
        bytes.storeBytes(of: sequence.littleEndian, toByteOffset: 16, as: UInt64.self)
        bytes.storeBytes(of: acknowledged.littleEndian, toByteOffset: 24, as: UInt64.self)
        for offset in stride(from: 32, to: 56, by: 8) { bytes.storeBytes(of: 0, toByteOffset: offset, as: UInt64.self) }
        bytes.storeBytes(of: 0, toByteOffset: 56, as: UInt32.self)
        let checksum = Checksum.crc32c(UnsafeRawBufferPointer(rebasing: bytes[..<60]))
        bytes.storeBytes(of: checksum.littleEndian, toByteOffset: 60, as: UInt32.self)
    }

    /// Reads 64 bytes from a peer. Throws unless they are a header of this version whose payload has at most `limit` bytes.
    package init(decoding bytes: UnsafeRawBufferPointer, payloadLimit limit: Int) throws(WireError) {
        precondition(bytes.count >= Self.byteCount, "a whole header: \(bytes.count) bytes")
        func u32(_ offset: Int) -> UInt32 {
            UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self))
        }
        func u64(_ offset: Int) -> UInt64 {
            UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
        }
        guard u32(0) == Self.magic else { throw WireError("not Nacre's messenger protocol (wrong magic)") }
        guard u32(60) == Checksum.crc32c(UnsafeRawBufferPointer(rebasing: bytes[..<60])) else {
            throw WireError("frame header with a wrong checksum")
        }
        guard bytes[4] == Self.version else { throw WireError("frame of unknown version \(bytes[4])") }
        guard let kind = FrameKind(rawValue: bytes[5]) else { throw WireError("unknown kind of frame \(bytes[5])") }
        guard bytes[6] == 0, bytes[7] == 0 else { throw WireError("unknown frame flags") }
        self.kind = kind
        payloadCount = u32(8)
        guard payloadCount <= limit else {
            throw WireError("payload of \(payloadCount) bytes is over the limit of \(limit)")
        }
        payloadChecksum = u32(12)
        sequence = u64(16)
        acknowledged = u64(24)
        guard (kind == .message) == (sequence > 0) else { throw WireError("\(kind) with sequence \(sequence)") }
        let isBare = kind == .acknowledgement || kind == .probe || kind == .goodbye
        guard !isBare || payloadCount == 0 else { throw WireError("\(kind) with a payload") }
    }
}

/// Assembles frames from the pieces that arrive on a connection. Payloads are copied once, to their destination buffer.
package struct FrameParser: ~Copyable {
    /// Larger payloads are refused before memory is allocated for them; raised when the handshake is complete.
    package var payloadLimit = MessengerLimits.handshakeBytes
    /// A header of which only a part has arrived.
    private var partial: [UInt8] = []
    /// The header of a frame whose payload has not arrived completely.
    private var header: FrameHeader?
    private var payload = ByteWriter(capacity: 0)

    package init() {}

    /// Consumes bytes from `input`, and returns the next complete frame. Nil when more bytes are needed. After an error
    /// the connection cannot be used any more.
    package mutating func next(
        _ input: inout UnsafeRawBufferPointer
    ) throws(WireError) -> (header: FrameHeader, payload: Bytes)? {
        if header == nil {
            guard try takeHeader(&input) else { return nil }
        }
        guard let complete = header else { preconditionFailure("no header taken") }
        let missing = Int(complete.payloadCount) - payload.count
        let piece = min(missing, input.count)
        payload.writeRaw(UnsafeRawBufferPointer(rebasing: input[..<piece]))
        input = UnsafeRawBufferPointer(rebasing: input[piece...])
        guard piece == missing else { return nil }
        header = nil
        let bytes: Bytes
        if complete.payloadCount == 0 { bytes = .empty } else { bytes = takePayload() }
        guard Checksum.crc32c(bytes) == complete.payloadChecksum else {
            throw WireError("frame payload with a wrong checksum")
        }
        return (complete, bytes)
    }

    /// Lets `source` write the rest of a long payload directly to its destination buffer. False when no such payload is
    /// in progress, or nothing arrived.
    package mutating func receive(from source: (UnsafeMutableRawBufferPointer) -> Int) -> Bool {
        guard let header else { return false }
        let before = payload.count, missing = Int(header.payloadCount) - before
        guard missing >= MessengerLimits.directBytes else { return false }
        payload.writeRaw(atMost: missing, source)
        return payload.count > before
    }

    private mutating func takePayload() -> Bytes {
        var taken = ByteWriter(capacity: 0)
        swap(&taken, &payload)
        return taken.finish()
    }

    /// False when the header is not complete yet.
    private mutating func takeHeader(_ input: inout UnsafeRawBufferPointer) throws(WireError) -> Bool {
        let size = FrameHeader.byteCount
        if partial.isEmpty, input.count >= size {
            try beginFrame(FrameHeader(decoding: input, payloadLimit: payloadLimit))
            input = UnsafeRawBufferPointer(rebasing: input[size...])
            return true
        }
        let piece = min(size - partial.count, input.count)
        partial.append(contentsOf: input[..<piece])
        input = UnsafeRawBufferPointer(rebasing: input[piece...])
        // A peer with another protocol may wait for a reply after a few bytes, so check the magic as soon as four have
        // arrived.
        if partial.count >= 4, Array(partial[..<4]) != [0x4e, 0x43, 0x52, 0x4d] {
            throw WireError("not Nacre's messenger protocol (wrong magic)")
        }
        guard partial.count == size else { return false }
        let decoded: Result<FrameHeader, WireError> = partial.withUnsafeBytes { bytes in
            do throws(WireError) {
                return .success(try FrameHeader(decoding: bytes, payloadLimit: payloadLimit))
            } catch { return .failure(error) }
        }
        partial.removeAll(keepingCapacity: true)
        beginFrame(try decoded.get())
        return true
    }

    private mutating func beginFrame(_ header: FrameHeader) {
        self.header = header
        if header.payloadCount > 0 { payload = ByteWriter(capacity: Int(header.payloadCount)) }
    }
}
