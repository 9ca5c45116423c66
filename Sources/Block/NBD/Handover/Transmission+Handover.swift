import NIOCore
import Wire

/// How a transmission continues in another process.
extension Transmission {
    /// Begins no more requests, but keeps all input. Returns nil while requests are in flight or replies are queued.
    /// With the export's `unanswered` changes, requests in flight become unread input again, if they all can.
    ///
    /// After any result other than nil, replies are dropped, and the transmission must get no more input.
    package func pause(repeating unanswered: [UnansweredChange]? = nil) -> (
        progress: PausedTransmission, unread: ByteChain
    )? {
        replyBytesAtStall = .max
        guard replies.isEmpty, var unread = outstanding == 0 ? ByteChain() : unanswered.flatMap(requestsInFlight)
        else { return nil }
        isDisconnected = true
        var progress = PausedTransmission(
            negotiated: negotiated, isWriter: isWriter, bytesSentAhead: replies.bytesSentAhead,
            doneBytes: split?.doneBytes ?? 0)
        switch incoming {
        case .header: break
        case .long(let header): unread.append(encode(header))
        case .piece: if let split, outstanding == 0 { unread.append(encode(split.whole)) }
        case .payload(let header):
            unread.append(encode(split?.whole ?? header))
            unread.append(payload.take()?.finish() ?? .empty)
        case .delayed(let header, let data):
            unread.append(encode(split?.whole ?? header))
            unread.append(data)
        case .skipping(let count, let header, let failure):
            unread.append(encode(header))
            progress.refusal = .init(failure: failure, remainingBytes: count)
        }
        unread.append(held)
        unread.append(backlog)
        recent.endDelay(of: connection, begins: false)
        (incoming, reservedBytes, backlog) = (.header, 0, ByteChain())
        releaseReplyBudget()
        return (progress, unread)
    }

    /// Encodes requests with the same effects and replies as those in flight, in their order. Nil if one of them is not known.
    private func requestsInFlight(_ changes: [UnansweredChange]) -> ByteChain? {
        // A refused request must stay the first of the unread input.
        if case .skipping = incoming { return nil }
        let own = changes.filter { $0.reply.requester === self }
        let effects = Dictionary(own.map { (Int($0.reply.slot), $0.effect) }) { first, _ in first }
        var requests = ByteChain()
        for (index, slot) in slots.enumerated().filter(\.element.isBusy).sorted(by: {
            $0.element.number < $1.element.number
        }) {
            switch effects[index] {
            case .write(let data):
                let length = split?.piece.length ?? UInt64(data.count)
                requests.append(
                    encode(Command.write, .fua, split?.whole.address ?? slot.address, split?.whole.length ?? length))
                requests.append(data)
                // The padding of the last sector.
                requests.append(Bytes(repeating: 0, count: Int(length) - data.count))
            case .zeroes(let length, let noHole):
                requests.append(encode(Command.writeZeroes, noHole ? [.fua, .noHole] : .fua, slot.address, length))
            case nil where slot.isRead:
                let length = UInt64(slot.heldBytes) + UInt64(slot.padding)
                requests.append(
                    split.map { encode($0.whole) }
                        ?? encode(Command.read, slot.isWhole ? .dontFragment : [], slot.address, length))
            case nil:
                guard let status = statuses[UInt32(index)], status.left == negotiated.contexts.count else { return nil }
                requests.append(
                    encode(Command.blockStatus, status.isOne ? .requestOne : [], slot.address, status.length))
            }
        }
        return requests
    }

    private func encode(_ header: RequestHeader) -> ByteBuffer {
        encode(header.type, header.flags, header.address, header.length)
    }

    private func encode(_ type: UInt16, _ flags: CommandFlags, _ address: ReplyAddress, _ length: UInt64) -> ByteBuffer
    {
        var buffer = ByteBuffer()
        let magic = isExtended ? Magic.extendedRequest : Magic.request
        buffer.writeMultipleIntegers(magic, flags.rawValue, type, address.cookie, address.offset)
        if isExtended { buffer.writeInteger(length) } else { buffer.writeInteger(UInt32(length)) }
        return buffer
    }

    /// Continues a paused transmission, before any other event. `unread` must have a whole request header if one has
    /// arrived. Returns the bytes to send before all replies, or nil if the connection must be closed.
    ///
    /// If a request has waited, the client counts as stalled. It must acknowledge a reply, but all requests that
    /// had begun are answered. So it gets the first byte of the next reply ahead of time.
    package func proceed(
        from paused: PausedTransmission, unread: ByteChain, unsent: Bytes, for export: some Export
    ) -> Bytes? {
        (backlog, isWriter) = (unread, paused.isWriter)
        while held.readableBytes < RequestHeader.byteCount(isExtended: isExtended), let part = backlog.popFirst() {
            part.withUnsafeBytes { _ = held.writeBytes($0) }
        }
        if isWriter { export.writerJoined() }
        replies.proceed(after: unsent.count, bytesSentAhead: paused.bytesSentAhead)
        countUnsentBytes(unsent.count)
        // The predecessor's recent changes are not known.
        use = ConfirmedUse(since: nil)
        use.sending(byte: 0, after: recent.newest)
        var rest = held
        guard let first = RequestHeader(takenFrom: &rest, isExtended: isExtended), first.type != Command.disconnect
        else { return unsent }
        if let refusal = paused.refusal {
            (incoming, held) = (.skipping(refusal.remainingBytes, first, refusal.failure), rest)
        } else if paused.doneBytes > 0 {
            held = rest
            begin(SplitRequest(whole: first, doneBytes: paused.doneBytes))
            // Its reply has begun, and it stalls the client when it ends.
            if first.type == Command.read { return unsent }
        }
        replyBytesAtStall = seesEnd ? -1 : 0
        return seesEnd || !unsent.isEmpty ? unsent : replies.takeByteAhead().map { Bytes([$0]) }
    }
}

/// A change that an export has been given, and has not answered.
package struct UnansweredChange {
    package enum Effect {
        case write(Bytes)
        /// Also stands for a trim.
        case zeroes(length: UInt64, noHole: Bool)
    }

    let effect: Effect
    let reply: PendingReply

    package init(_ effect: Effect, reply: PendingReply) { (self.effect, self.reply) = (effect, reply) }
}
