import NIOCore
import Wire

/// Passes the client's requests to the export.
extension Transmission {
    func process(_ input: inout ByteBuffer, for export: some Export) {
        while end == nil, replyBytesAtStall == nil {
            switch incoming {
            case .header:
                guard hasCapacity, let header = RequestHeader(takenFrom: &input, isExtended: isExtended) else { return }
                handle(header, &input, for: export)
            case .payload(let header):
                guard let data = collectPayload(&input, of: header) else { return }
                write(data, header, for: export)
            case .long(let header):
                guard acceptLong(header, for: export) else { return }
            case .piece:
                guard beginPiece(for: export) else { return }
            case .delayed(let header, let data):
                guard endDelay() else { return }
                if let header = recheck(header, for: export) { begin(header, data, at: export) }
            case .skipping(let count, let header, let failure):
                let skipped = min(count, input.readableBytes)
                input.moveReaderIndex(forwardBy: skipped)
                guard skipped == count else {
                    incoming = .skipping(count - skipped, header, failure)
                    return
                }
                incoming = .header
                respond(header, failure)
            }
        }
    }

    private func handle(_ header: RequestHeader, _ input: inout ByteBuffer, for export: some Export) {
        guard header.magic == (isExtended ? Magic.extendedRequest : Magic.request) else {
            return stopAcceptingRequests(.violation("request with magic 0x\(String(header.magic, radix: 16))"))
        }
        if header.type == Command.disconnect { return stopAcceptingRequests(.disconnected) }
        if header.payloadBytes > Limits.payloadBytes {
            return stopAcceptingRequests(
                .violation("payload of \(header.payloadBytes) bytes, the limit is \(Limits.payloadBytes)"))
        }
        var header = header
        if let refusal = refusal(of: &header, size: export.size) {
            if header.payloadBytes > 0 {
                incoming = .skipping(Int(header.payloadBytes), header, refusal)
            } else {
                respond(header, refusal)
            }
            return
        }
        if header.length > Limits.ownBytes, header.type == Command.read || header.type == Command.write {
            incoming = .long(header)
        } else if header.payloadBytes == 0 {
            submit(header, .empty, to: export)
        } else if input.readableBytes < header.payloadBytes {
            awaitPayload(of: header)
        } else {
            let length = Int(header.payloadBytes)
            let data = input.readWithUnsafeReadableBytes { bytes in
                (length, Bytes(copying: UnsafeRawBufferPointer(rebasing: bytes[..<length])))
            }
            submit(header, data, to: export)
        }
    }

    func awaitPayload(of header: RequestHeader) {
        (incoming, reservedBytes) = (.payload(header), Int(header.payloadBytes))
        payload = ByteWriter(capacity: reservedBytes)
    }

    /// The payload of a request has arrived, or its delay has ended.
    func expectNextRequest() { (incoming, reservedBytes) = (split == nil ? .header : .piece, 0) }

    /// Validates a request. Returns the error, or nil for a valid request. Sets `bytesPastEnd` if the request extends
    /// into the padding of a partial last sector.
    @inline(__always)
    private func refusal(of header: inout RequestHeader, size: UInt64) -> IOFailure? {
        guard let refusal = header.refusal(size: size, under: offer) else { return nil }
        let whole = negotiated.format.reportedSize(of: size)
        guard whole > size, header.refusal(size: whole, under: offer) == nil else { return refusal }
        header.bytesPastEnd = min(header.length, header.offset + header.length - size)
        return nil
    }

    /// Adds the bytes in `input` to the payload; returns the payload once it is complete.
    private func collectPayload(_ input: inout ByteBuffer, of header: RequestHeader) -> Bytes? {
        let have = payload?.count ?? 0
        let part = min(Int(header.payloadBytes) - have, input.readableBytes)
        input.readWithUnsafeReadableBytes { bytes in
            payload?.writeRaw(UnsafeRawBufferPointer(rebasing: bytes[..<part]))
            return part
        }
        guard have + part == Int(header.payloadBytes) else { return nil }
        return payload.take()?.finish()
    }

    /// Submits a write whose payload arrived in parts.
    func write(_ data: Bytes, _ header: RequestHeader, for export: some Export) {
        expectNextRequest()
        if let header = recheck(header, for: export) { submit(header, data, to: export) }
    }

    /// The export's size may have changed since the header was checked. Nil if the request is refused now.
    func recheck(_ header: RequestHeader, for export: some Export) -> RequestHeader? {
        var header = header
        header.bytesPastEnd = 0
        guard let refusal = refusal(of: &header, size: export.size) else { return header }
        respond(header, refusal)
        return nil
    }

    /// Begins a checked request, unless it is a change that must be delayed.
    @inline(__always)
    private func submit(_ header: RequestHeader, _ data: Bytes, to export: some Export) {
        if !header.isChange || admit(header, data) { begin(header, data, at: export) }
    }

    /// Gives a request to the export, or answers it here if the export has nothing to do.
    func begin(_ header: RequestHeader, _ data: Bytes, at export: some Export) {
        if header.type == Command.flush { return export.flush(reply: allocateSlot(header)) }
        if header.bytesPastEnd > 0 { return submitLastSector(header, data, to: export) }
        if header.length == 0 || header.type == Command.cache { return respond(header, nil) }
        if header.type == Command.blockStatus { return submitStatus(header, to: export) }
        let reply = allocateSlot(header)
        let isDurable = header.flags.contains(.fua)
        if !isWriter, header.type != Command.read {
            isWriter = true
            export.writerJoined()
        }
        switch header.type {
        case Command.read:
            export.read(offset: header.offset, length: Int(header.length), reply: reply)
        case Command.write:
            export.write(offset: header.offset, data: data, fua: isDurable, reply: reply)
        case Command.trim:
            export.trim(offset: header.offset, length: header.length, fua: isDurable, reply: reply)
        case Command.writeZeroes:
            var options: ZeroOptions = isDurable ? .durable : []
            if header.flags.contains(.noHole) { options.insert(.noHole) }
            if header.flags.contains(.fastZero) { options.insert(.fast) }
            export.writeZeroes(offset: header.offset, length: header.length, options: options, reply: reply)
        default:
            preconditionFailure("request of type \(header.type) passed the checks")
        }
    }

    /// Submits only the part of a request that lies within the disk. See `NegotiatedOptions` for the padding of the
    /// last sector.
    private func submitLastSector(_ header: RequestHeader, _ data: Bytes, to export: some Export) {
        var inside = header
        inside.length -= header.bytesPastEnd
        inside.bytesPastEnd = 0
        switch header.type {
        case Command.read where inside.length > 0:
            let reply = allocateSlot(inside)
            slots[Int(reply.slot)].padding = UInt16(header.bytesPastEnd)
            export.read(offset: inside.offset, length: Int(inside.length), reply: reply)
        case Command.read where split != nil:
            endPiece(failure: nil, parts: [.zeroes(Int(header.length))])
        case Command.read:
            countUnsentBytes(replies.append([.zeroes(Int(header.length))], to: header.address, isWhole: true))
        case Command.write:
            let length = Int(inside.length)
            guard data[length..<data.count].isAllZero else { return respond(header, .noSpace) }
            begin(inside, data[0..<length], at: export)
        default:
            begin(inside, data, at: export)
        }
    }

    /// Answers a request without the export.
    private func respond(_ header: RequestHeader, _ failure: IOFailure?) {
        guard split == nil else { return endPiece(failure: failure) }
        replies.append(failure, to: header.address, isRead: header.type == Command.read)
    }

    func allocateSlot(_ header: RequestHeader) -> PendingReply {
        assert(end == nil, "\(connection): a request begins after the end")
        let index: UInt32
        if let last = free.popLast() {
            index = last
        } else {
            index = UInt32(slots.count)
            slots.append(Slot())
        }
        let bytes = cost(of: header)
        let generation = slots[Int(index)].generation
        lastRequest += 1
        slots[Int(index)] = Slot(
            address: header.address, heldBytes: bytes, generation: generation, number: lastRequest,
            isRead: header.type == Command.read,
            isWhole: header.flags.contains(.dontFragment), isBusy: true)
        outstanding += 1
        heldBytes += Int(bytes)
        budget.hold(Int(bytes))
        return PendingReply(requester: self, slot: index, generation: generation)
    }

    /// The bytes that a request carries or asks for. A block status request counts as the largest possible reply,
    /// because its size is not known in advance. That also applies if only one extent is wanted, because finding its
    /// end takes as much work.
    @inline(__always)
    private func cost(of header: RequestHeader) -> UInt32 {
        switch header.type {
        case Command.read, Command.write: return UInt32(header.length)
        case Command.blockStatus:
            let extents = Int(min(header.length, UInt64(Limits.statusExtents)))
            return UInt32(negotiated.contexts.count * extents * 16)
        default: return 0
        }
    }

    /// Buffers input that cannot be handled yet. Input shorter than a header is copied, so that it does not retain a
    /// large receive buffer.
    func bufferInput(_ input: ByteBuffer) {
        guard end == nil, input.readableBytes > 0 else { return }
        let isShort = input.readableBytes < RequestHeader.byteCount(isExtended: isExtended)
        held = isShort ? ByteBuffer(bytes: input.readableBytesView) : input
    }

    func stopAcceptingRequests(_ reason: End) {
        assert(end == nil, "\(connection) ends twice")
        recent.endDelay(of: connection, begins: false)
        recent.leave()
        (end, incoming, reservedBytes) = (reason, .header, 0)
        payload = nil
        (held, backlog) = (ByteBuffer(), ByteChain())
    }
}

extension RequestHeader {
    var address: ReplyAddress { ReplyAddress(cookie: cookie, offset: offset) }
    var isChange: Bool { length > 0 && (type == Command.write || type == Command.trim || type == Command.writeZeroes) }
}
