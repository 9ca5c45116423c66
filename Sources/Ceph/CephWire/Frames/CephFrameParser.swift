import Wire

/// Assembles frames from a connection's bytes. A frame's body is copied once, into its final buffer.
public struct CephFrameParser: ~Copyable {
    /// Longer frames are refused before anything is allocated. The limit is raised after the handshake.
    public var limit = CephLimits.maxHandshakeFrameBytes
    /// An incomplete preamble.
    private var partial: [UInt8] = []
    private var preamble: CephPreamble?
    private var body = ByteWriter(capacity: 0)

    /// If a frame lacks at least this many bytes, the rest is received directly into its buffer.
    private static let directBytes = 16 << 10

    public init() {}

    /// Consumes `input` up to the end of the next frame. Returns nil if more input is needed. After an error the
    /// connection is unusable.
    public mutating func next(_ input: inout UnsafeRawBufferPointer) throws(WireError) -> CephFrame? {
        if preamble == nil {
            guard try readPreamble(&input) else { return nil }
        }
        guard let head = preamble else { preconditionFailure("no head taken") }
        let missing = head.bodyCount - body.count
        let piece = min(missing, input.count)
        body.writeRaw(UnsafeRawBufferPointer(rebasing: input[..<piece]))
        input = UnsafeRawBufferPointer(rebasing: input[piece...])
        guard piece == missing else { return nil }
        preamble = nil
        var taken = ByteWriter(capacity: 0)
        swap(&taken, &body)
        return try Self.decodeFrame(head, taken.finish())
    }

    /// Lets `source` write the next bytes of a long frame directly into its buffer. Returns false if no such frame is
    /// in progress, or nothing arrived.
    public mutating func take(from source: (UnsafeMutableRawBufferPointer) -> Int) -> Bool {
        guard let preamble else { return false }
        let before = body.count, missing = preamble.bodyCount - before
        guard missing >= Self.directBytes else { return false }
        body.writeRaw(atMost: missing, source)
        return body.count > before
    }

    private mutating func readPreamble(_ input: inout UnsafeRawBufferPointer) throws(WireError) -> Bool {
        let size = CephPreamble.byteCount
        if partial.isEmpty, input.count >= size {
            beginFrame(try CephPreamble(decoding: input, limit: limit))
            input = UnsafeRawBufferPointer(rebasing: input[size...])
            return true
        }
        let piece = min(size - partial.count, input.count)
        partial.append(contentsOf: input[..<piece])
        input = UnsafeRawBufferPointer(rebasing: input[piece...])
        guard partial.count == size else { return false }
        let decoded: Result<CephPreamble, WireError> = partial.withUnsafeBytes { bytes in
            do throws(WireError) { return .success(try CephPreamble(decoding: bytes, limit: limit)) } catch {
                return .failure(error)
            }
        }
        partial.removeAll(keepingCapacity: true)
        beginFrame(try decoded.get())
        return true
    }

    private mutating func beginFrame(_ head: CephPreamble) {
        preamble = head
        if head.bodyCount > 0 { body = ByteWriter(capacity: head.bodyCount) }
    }

    private static func decodeFrame(_ head: CephPreamble, _ body: Bytes) throws(WireError) -> CephFrame {
        var reader = ByteReader(body)
        let first = try reader.readRaw(head.lengths.0)
        if !first.isEmpty, try reader.readU32() != CephChecksum.ofPart(first) { throw wrongChecksum }
        guard head.count > 1 else {
            return CephFrame(tag: head.tag, first: first, front: .empty, middle: .empty, data: .empty)
        }
        let front = try reader.readRaw(head.lengths.1)
        let middle = try reader.readRaw(head.lengths.2)
        let data = try reader.readRaw(head.lengths.3)
        guard try reader.readU8() & 0xf == CephPreamble.whole else { throw WireError("an aborted frame") }
        for part in [front, middle, data] {
            let sum = try reader.readU32()
            // The checksums of empty parts are ignored.
            guard part.isEmpty || sum == CephChecksum.ofPart(part) else { throw wrongChecksum }
        }
        return CephFrame(tag: head.tag, first: first, front: front, middle: middle, data: data)
    }

    private static let wrongChecksum = WireError("a part of a frame has a wrong checksum")
}

extension ByteWriter {
    /// Writes a frame with one part.
    public mutating func writeCephFrame(_ tag: CephTag, _ part: Bytes) {
        writeRaw(CephPreamble.encode(tag, [part.count]))
        guard !part.isEmpty else { return }
        writeRaw(part)
        writeU32(CephChecksum.ofPart(part))
    }

    /// Writes the frame of a message. Parts at the end that are empty are left out.
    mutating func writeCephFrame(_ tag: CephTag, _ header: Bytes, front: Bytes, data: Payload) {
        guard front.count + data.count > 0 else { return writeCephFrame(tag, header) }
        writeRaw(
            CephPreamble.encode(
                tag, data.count > 0 ? [header.count, front.count, 0, data.count] : [header.count, front.count]))
        writeRaw(header)
        writeU32(CephChecksum.ofPart(header))
        writeRaw(front)
        writeRaw(data)
        writeU8(CephPreamble.whole)
        writeU32(CephChecksum.ofPart(front))
        // An omitted part has the checksum 0. An empty part that is present has a normal checksum.
        writeU32(data.count > 0 ? CephChecksum.ofPart(.empty as Bytes) : 0)
        writeU32(data.count > 0 ? CephChecksum.ofPart(data) : 0)
    }
}
