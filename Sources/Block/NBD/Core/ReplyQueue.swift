import Wire

/// Identifies the request that a reply answers.
struct ReplyAddress {
    var cookie: UInt64
    /// The offset of the request, which extended replies repeat.
    var offset: UInt64
}

/// Encodes replies, and keeps them until the socket gets them.
package struct ReplyQueue: ~Copyable {
    private var batch = OutputBatch()
    private let format: NegotiatedOptions.ReplyFormat
    /// The bytes that `next` has yet to return.
    package private(set) var byteCount = 0
    /// The bytes that `next` has returned so far.
    private(set) var dequeuedBytes = 0
    /// How many bytes of the next reply were sent before that reply existed.
    private(set) var bytesSentAhead = 0
    /// Only the magic of a reply is known in advance.
    static let predictableBytes = 4

    package init(_ format: NegotiatedOptions.ReplyFormat) { self.format = format }

    package var isEmpty: Bool { byteCount == 0 }

    /// Queues the end of a request without data; a nil `failure` means success.
    mutating func append(_ failure: IOFailure?, to address: ReplyAddress, isRead: Bool = false) {
        // A chunked reply to a read always has data or an error. Other successes use the shortest form.
        if format == .simple || (format == .structured && failure == nil && !isRead && bytesSentAhead == 0) {
            beginSimple(error: failure?.rawValue ?? 0, address)
        } else if let failure {
            appendFailure(failure, to: address, isLast: true)
        } else {
            beginChunk(ChunkType.none, to: address, isLast: true, bytes: 0)
        }
    }

    /// Queues the data that was read.
    mutating func append(_ data: Bytes, to address: ReplyAddress) {
        beginRead(of: data.count, to: address)
        byteCount += data.count
        batch.writer.writeRaw(data)
        if data.count >= Payload.shortestRun { batch.finish() }
    }

    /// Queues a read reply, and returns the number of data bytes sent. Zeros are sent as holes if the client supports
    /// that; `isWhole` (NBD_CMD_FLAG_DF) forces a single chunk.
    mutating func append(_ parts: [ReadPart], to address: ReplyAddress, isWhole: Bool) -> Int {
        guard format == .simple || (isWhole && parts.count > 1) else { return appendChunks(parts, to: address) }
        beginRead(of: parts.reduce(0) { $0 + $1.count }, to: address)
        return continueRead(with: parts)
    }

    /// Queues the header of a read's only chunk. No other reply may come before the end of its `count` bytes.
    @inline(__always)
    mutating func beginRead(of count: Int, to address: ReplyAddress) {
        if format == .simple {
            beginSimple(error: 0, address)
        } else {
            beginData(at: address.offset, count: count, to: address, isLast: true)
            byteCount -= count
        }
    }

    /// Queues data of the read that has begun, and returns its length.
    mutating func continueRead(with parts: [ReadPart]) -> Int {
        var isLong = false
        for part in parts { isLong = write(part) || isLong }
        if isLong { batch.finish() }
        let count = parts.reduce(0) { $0 + $1.count }
        byteCount += count
        return count
    }

    /// One chunk for each hole, and one for the data between two holes.
    private mutating func appendChunks(_ parts: [ReadPart], to address: ReplyAddress) -> Int {
        var (offset, sent, isLong, index) = (address.offset, 0, false, 0)
        while index < parts.count {
            var (end, count) = (index + 1, parts[index].count)
            if case .zeroes = parts[index] {
                beginChunk(ChunkType.offsetHole, to: address, isLast: end == parts.count, bytes: 12)
                batch.writer.writeU64(offset.byteSwapped)
                batch.writer.writeU32(UInt32(count).byteSwapped)
            } else {
                while end < parts.count, case .data(let next) = parts[end] {
                    count += next.count
                    end += 1
                }
                beginData(at: offset, count: count, to: address, isLast: end == parts.count)
                for part in parts[index..<end] { isLong = write(part) || isLong }
                sent += count
            }
            offset += UInt64(count)
            index = end
        }
        if isLong { batch.finish() }
        return sent
    }

    /// Queues the status that one context reports for a range.
    mutating func append(_ extents: [StatusExtent], of context: UInt32, to address: ReplyAddress, isLast: Bool) {
        if format == .extended {
            beginChunk(
                ChunkType.blockStatusExtended, to: address, isLast: isLast, bytes: 8 + 16 * extents.count)
            batch.writer.writeU32(context.byteSwapped)
            batch.writer.writeU32(UInt32(extents.count).byteSwapped)
            for extent in extents {
                batch.writer.writeU64(extent.length.byteSwapped)
                batch.writer.writeU64(extent.flags.byteSwapped)
            }
        } else {
            beginChunk(ChunkType.blockStatus, to: address, isLast: isLast, bytes: 4 + 8 * extents.count)
            batch.writer.writeU32(context.byteSwapped)
            for extent in extents {
                batch.writer.writeU32(UInt32(extent.length).byteSwapped)
                batch.writer.writeU32(UInt32(truncatingIfNeeded: extent.flags).byteSwapped)
            }
        }
    }

    /// Queues a failure with its text, in a chunk that may be one of several.
    mutating func appendFailure(_ failure: IOFailure, to address: ReplyAddress, isLast: Bool) {
        let text = Bytes(failure.text)
        beginChunk(ChunkType.error, to: address, isLast: isLast, bytes: 6 + text.count)
        batch.writer.writeU32(failure.rawValue.byteSwapped)
        batch.writer.writeU16(UInt16(text.count).byteSwapped)
        batch.writer.writeRaw(text)
    }

    /// Queues the end of a reply whose other chunks are already queued.
    mutating func appendEnd(to address: ReplyAddress) {
        beginChunk(ChunkType.none, to: address, isLast: true, bytes: 0)
    }

    /// Returns the next collected payload; nil when nothing waits.
    package mutating func next() -> Payload? {
        guard let payload = batch.next() else { return nil }
        byteCount -= payload.count
        dequeuedBytes += payload.count
        return bytesSentAhead == 0 ? payload : withoutBytesSentAhead(payload)
    }

    // MARK: Handover

    /// Continues the replies of another queue. The caller sends the `unsent` bytes that it had left.
    mutating func proceed(after unsent: Int, bytesSentAhead: Int) {
        (dequeuedBytes, self.bytesSentAhead) = (unsent, bytesSentAhead)
    }

    /// Dequeues one byte of a reply that does not exist yet; nil if no more are known.
    mutating func takeByteAhead() -> UInt8? {
        guard bytesSentAhead < Self.predictableBytes else { return nil }
        let magic =
            switch format {
            case .simple: Magic.simpleReply
            case .structured: Magic.structuredReply
            case .extended: Magic.extendedReply
            }
        bytesSentAhead += 1
        dequeuedBytes += 1
        return UInt8(truncatingIfNeeded: magic >> (32 - 8 * bytesSentAhead))
    }

    @inline(never)
    private mutating func withoutBytesSentAhead(_ payload: Payload) -> Payload {
        defer { bytesSentAhead = 0 }
        dequeuedBytes -= bytesSentAhead
        return Payload(payload.joined[bytesSentAhead..<payload.count])
    }

    // MARK: Headers

    /// "Simple reply message": magic, error, cookie; big-endian.
    private mutating func beginSimple(error: UInt32, _ address: ReplyAddress) {
        batch.reserve()
        batch.writer.writeU32(Magic.simpleReply.byteSwapped)
        batch.writer.writeU32(error.byteSwapped)
        batch.writer.writeU64(address.cookie.byteSwapped)
        byteCount += 16
    }

    /// "Structured reply chunk message" or "Extended reply chunk message": magic, flags, type, cookie, in the extended one the
    /// request's offset, then the length of the payload in 32 or 64 bits; big-endian.
    private mutating func beginChunk(_ type: UInt16, to address: ReplyAddress, isLast: Bool, bytes: Int) {
        batch.reserve()
        let isExtended = format == .extended
        batch.writer.writeU32((isExtended ? Magic.extendedReply : Magic.structuredReply).byteSwapped)
        batch.writer.writeU16((isLast ? 1 as UInt16 : 0).byteSwapped)
        batch.writer.writeU16(type.byteSwapped)
        batch.writer.writeU64(address.cookie.byteSwapped)
        if isExtended {
            batch.writer.writeU64(address.offset.byteSwapped)
            batch.writer.writeU64(UInt64(bytes).byteSwapped)
        } else {
            batch.writer.writeU32(UInt32(bytes).byteSwapped)
        }
        byteCount += (isExtended ? 32 : 20) + bytes
    }

    private mutating func beginData(at offset: UInt64, count: Int, to address: ReplyAddress, isLast: Bool) {
        beginChunk(ChunkType.offsetData, to: address, isLast: isLast, bytes: 8 + count)
        batch.writer.writeU64(offset.byteSwapped)
    }

    // MARK: Bytes

    /// True when the data is long enough to be sent without copying.
    private mutating func write(_ part: ReadPart) -> Bool {
        switch part {
        case .data(let data):
            batch.writer.writeRaw(data)
            return data.count >= Payload.shortestRun
        case .zeroes(let count):
            batch.writer.writeRaw(atMost: count) { $0.initializeMemory(as: UInt8.self, repeating: 0).count }
            return false
        }
    }
}
