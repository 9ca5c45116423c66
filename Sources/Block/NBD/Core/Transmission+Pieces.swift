/// A long read or write that is executed one piece at a time, because the server's budget has no room for all of it.
/// Waiting for room instead would let the stuck requests of one export stop the long requests of all others.
struct SplitRequest {
    let whole: RequestHeader
    /// The bytes of the pieces that have ended.
    var doneBytes: UInt64 = 0

    var isRead: Bool { whole.type == Command.read }

    /// The current piece. Only the first one may be short, so the padding of the last sector is in the last one.
    var piece: RequestHeader {
        var piece = whole
        piece.offset += doneBytes
        piece.length = (whole.length - doneBytes - 1) % UInt64(Limits.ownBytes) + 1
        piece.payloadBytes = isRead ? 0 : piece.length
        return piece
    }
}

/// A split request is the only request of its connection, so every operation at the export is one of its pieces.
extension Transmission {
    /// Accepts a long request, whole or in pieces. False if it must first wait for the connection's other requests.
    func acceptLong(_ header: RequestHeader, for export: some Export) -> Bool {
        if budget.hasRoom(for: Int(header.length)) {
            incoming = .header
            if header.payloadBytes > 0 { awaitPayload(of: header) } else { read(header, export) }
        } else if outstanding == 0 {
            begin(SplitRequest(whole: header))
        } else {
            stall()
            return false
        }
        return true
    }

    func begin(_ request: SplitRequest) {
        assert(split == nil && outstanding == 0, "\(connection): a split request does not run alone")
        (split, incoming) = (request, .piece)
        guard !request.isRead else { return }
        let rest = request.piece.offset..<request.whole.offset + request.whole.length
        recent.delay(rest, of: connection, confirmed: use.confirmed)
    }

    /// False while the previous piece is in flight, or while its data waits for the socket.
    func beginPiece(for export: some Export) -> Bool {
        guard let split, outstanding == 0, hasCapacity, !split.isRead || replies.isEmpty else { return false }
        if split.isRead { read(split.piece, export) } else { awaitPayload(of: split.piece) }
        return true
    }

    /// The current piece has ended. `parts` are what a read has returned.
    func endPiece(failure: IOFailure?, parts: [ReadPart] = []) {
        guard var request = split.take(), !isDisconnected else { return }
        let (whole, isFirst) = (request.whole, request.doneBytes == 0)
        request.doneBytes += request.piece.length
        let remaining = Int(whole.length - request.doneBytes)
        if request.isRead, failure == nil {
            if isFirst { replies.beginRead(of: Int(whole.length), to: whole.address) }
            countUnsentBytes(replies.continueRead(with: parts))
        } else if request.isRead, !isFirst {
            // The header of the reply has announced success for all bytes.
            if end == nil { stopAcceptingRequests(.violation("a long read has failed after its reply began")) }
            return
        } else if failure != nil && request.isRead || remaining == 0 {
            replies.append(failure, to: whole.address, isRead: request.isRead)
        }
        guard end == nil else { return }
        if failure == nil, remaining > 0 {
            (split, incoming) = (request, .piece)
            return recent.renewPrecedence(of: connection)
        }
        recent.endDelay(of: connection, begins: false)
        if let failure, !request.isRead, remaining > 0 {
            incoming = .skipping(remaining, whole, failure)
        } else {
            // The following requests have waited.
            incoming = .header
            stall()
        }
    }

    private func read(_ header: RequestHeader, _ export: some Export) {
        if let header = recheck(header, for: export) { begin(header, .empty, at: export) }
    }
}
