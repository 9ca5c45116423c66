import NIOCore
import Wire

/// How a transmission continues in another process.
extension Transmission {
    /// Begins no more requests, but keeps all input. Returns nil while requests are in flight or replies are queued.
    /// With the export's `unanswered` changes, requests in flight become unread input again, if they all can.
    ///
    /// After any result other than nil, replies are dropped, and the transmission must get no more input.
    package func pause(repeating unanswered: [UnansweredChange]? = nil) -> (
        progress: PausedTransmission, unread: ByteBuffer
    )? {
        replyBytesAtStall = .max
        guard replies.isEmpty, var unread = outstanding == 0 ? ByteBuffer() : unanswered.flatMap(requestsInFlight)
        else { return nil }
        isDisconnected = true
        var progress = PausedTransmission(
            negotiated: negotiated, isWriter: isWriter, bytesSentAhead: replies.bytesSentAhead)
        switch incoming {
        case .header: break
        case .payload(let header):
            writeHeader(header.type, header.flags, header.address, header.length, to: &unread)
            if let received = payload.take()?.finish() { received.withUnsafeBytes { _ = unread.writeBytes($0) } }
        case .delayed(let header, let data):
            writeHeader(header.type, header.flags, header.address, header.length, to: &unread)
            data.withUnsafeBytes { _ = unread.writeBytes($0) }
        case .skipping(let count, let header, let failure):
            writeHeader(header.type, header.flags, header.address, header.length, to: &unread)
            progress.refusal = .init(failure: failure, remainingBytes: count)
        }
        unread.writeImmutableBuffer(held)
        recent.endDelay(of: connection, begins: false)
        incoming = .header
        releaseReplyBudget()
        return (progress, unread)
    }

    /// Encodes requests with the same effects and replies as those in flight, in their order. Nil if one of them is not known.
    private func requestsInFlight(_ changes: [UnansweredChange]) -> ByteBuffer? {
        // A refused request must stay the first of the unread input.
        if case .skipping = incoming { return nil }
        let own = changes.filter { $0.reply.requester === self }
        let effects = Dictionary(own.map { (Int($0.reply.slot), $0.effect) }) { first, _ in first }
        var requests = ByteBuffer()
        for (index, slot) in slots.enumerated().filter(\.element.isBusy).sorted(by: {
            $0.element.number < $1.element.number
        }) {
            switch effects[index] {
            case .write(let data):
                writeHeader(Command.write, .fua, slot.address, UInt64(data.count), to: &requests)
                data.withUnsafeBytes { _ = requests.writeBytes($0) }
            case .zeroes(let length, let noHole):
                writeHeader(Command.writeZeroes, noHole ? [.fua, .noHole] : .fua, slot.address, length, to: &requests)
            case nil where slot.isRead:
                let length = UInt64(slot.heldBytes) + UInt64(slot.padding)
                writeHeader(Command.read, slot.isWhole ? .dontFragment : [], slot.address, length, to: &requests)
            case nil:
                guard let status = statuses[UInt32(index)], status.left == negotiated.contexts.count else { return nil }
                writeHeader(
                    Command.blockStatus, status.isOne ? .requestOne : [], slot.address, status.length, to: &requests)
            }
        }
        return requests
    }

    private func writeHeader(
        _ type: UInt16, _ flags: CommandFlags, _ address: ReplyAddress, _ length: UInt64, to buffer: inout ByteBuffer
    ) {
        let magic = isExtended ? Magic.extendedRequest : Magic.request
        buffer.writeMultipleIntegers(magic, flags.rawValue, type, address.cookie, address.offset)
        if isExtended { buffer.writeInteger(length) } else { buffer.writeInteger(UInt32(length)) }
    }

    /// Continues a paused transmission, before any other event. `unread` must have a whole request header if one has
    /// arrived. Returns the bytes to send
    /// before all replies, or nil if the connection must be closed.
    ///
    /// If a request has waited, the client counts as stalled. It must acknowledge a reply, but all requests that
    /// had begun are answered. So it gets the first byte of the next reply ahead of time.
    package func proceed(
        from paused: PausedTransmission, unread: ByteBuffer, unsent: Bytes, for export: some Export
    ) -> Bytes? {
        (held, isWriter) = (unread, paused.isWriter)
        if isWriter { export.writerJoined() }
        replies.proceed(after: unsent.count, bytesSentAhead: paused.bytesSentAhead)
        countUnsentBytes(unsent.count)
        // The predecessor's recent changes are not known.
        use = ConfirmedUse(since: nil)
        use.sending(byte: 0, after: recent.newest)
        var rest = unread
        guard let first = RequestHeader(takenFrom: &rest, isExtended: isExtended), first.type != Command.disconnect
        else { return unsent }
        if let refusal = paused.refusal {
            (incoming, held) = (.skipping(refusal.remainingBytes, first, refusal.failure), rest)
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
