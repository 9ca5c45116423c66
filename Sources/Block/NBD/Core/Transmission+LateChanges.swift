import NIOCore
import Wire

/// Keeps the changes of an abandoned connection from replacing newer ones of its siblings. See `RecentChanges`.
extension Transmission {
    /// True while a change waits. No more requests are read meanwhile.
    package var hasDelayedChange: Bool { if case .delayed = incoming { end == nil } else { false } }

    /// True if `clientReceived` should be called, although nothing waits for it. That keeps the search for overlaps short.
    package var hasStaleConfirmation: Bool {
        recent.hasSiblings && recent.newest - max(use.confirmed ?? 0, lastLivenessCheck) >= Limits.unconfirmedChanges
    }

    /// False if the change is delayed.
    @inline(__always)
    func admit(_ header: RequestHeader, _ data: Bytes) -> Bool {
        guard recent.hasSiblings || use.confirmed != recent.newest || split != nil else { return true }
        let range = header.offset..<header.offset + header.length
        guard split != nil || !recent.admit(range, of: connection, confirmed: use.confirmed) else { return true }
        (incoming, reservedBytes, probedAfter) = (.delayed(header, data), data.count, nil)
        return false
    }

    /// True if the delayed change begins now.
    func endDelay() -> Bool {
        guard let barrier = recent.barrier(of: connection), use.isConfirmed(after: barrier) else { return false }
        if let split {
            recent.beginPiece(of: connection, length: split.piece.length)
        } else {
            recent.endDelay(of: connection, begins: true)
        }
        expectNextRequest()
        return true
    }

    /// Bytes whose acknowledgement confirms the delayed change. They begin the next reply. Call this when all replies are
    /// sent, and send each byte in a segment of its own: Linux delays the acknowledgement of a single one by 40 ms.
    package func takeProbe() -> [UInt8] {
        guard hasDelayedChange, !seesEnd, replies.isEmpty, let barrier = recent.barrier(of: connection),
            !use.isConfirmed(after: barrier), probedAfter ?? -1 < barrier
        else { return [] }
        let position = replies.dequeuedBytes
        let bytes = (0..<(replies.bytesSentAhead == 0 ? 2 : 1)).compactMap { _ in replies.takeByteAhead() }
        guard !bytes.isEmpty else {
            // Otherwise the next reply serves as a probe.
            if outstanding == 0 { stopAcceptingRequests(.violation("it is too slow to confirm an overlapping change")) }
            return []
        }
        use.sending(byte: position, after: recent.newest)
        probedAfter = recent.newest
        recent.renewPrecedence(of: connection)
        return bytes
    }

    /// True if the input that waits ends with NBD_CMD_DISC. Its client may still listen after the end of its stream.
    package var awaitsDisconnect: Bool {
        let count = RequestHeader.byteCount(isExtended: isExtended)
        guard backlog.isEmpty, held.readableBytes >= count,
            var last = held.getSlice(at: held.writerIndex - count, length: count)
        else { return false }
        return RequestHeader(takenFrom: &last, isExtended: isExtended)?.type == Command.disconnect
    }
}
