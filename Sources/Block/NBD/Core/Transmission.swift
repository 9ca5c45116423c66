import NIOCore
import Wire

/// The transmission phase of one connection: bytes in, operations to the export, replies out. No I/O.
///
/// An object confined to the event loop, not a value, because the export may answer while it is being given requests.
///
/// - The export gets requests in the order of arrival, and replies leave in the order of completion.
/// - Limits are enforced by reading no further bytes (`wantsBytes`), never by dropping a request.
/// - After `end` is set, the export gets no more requests. Operations that it already has continue; if the connection
///   is gone, their answers are dropped. So when a client repeats a write elsewhere, the repetition comes after the
///   first copy, or replaces it: unread bytes of a failed connection are discarded, including those held back here for
///   lack of space.
/// - A client that had to wait for space may meanwhile have given up the connection, and sent its requests again on
///   another one, followed by newer ones. This may be invisible here, because its disconnect request is behind earlier
///   input that is not read. So no more requests are read from it until the client has shown that it is alive
///   (`needsLivenessCheck`).
/// - The network may deliver a change long after its client has given up. So a change that overlaps a recent one of
///   another connection waits for the same check.
package final class Transmission {
    /// Why no more requests are accepted.
    package enum End: Hashable {
        /// The client sent NBD_CMD_DISC: outstanding requests are completed, then the connection is closed.
        case disconnected
        /// The server is stopping. As with `disconnected`, outstanding requests are completed; the client has to send
        /// unread ones again elsewhere.
        case stopped
        /// The client broke the protocol: the connection is closed at once.
        case violation(String)
        /// The connection is gone.
        case lost
    }

    /// What the next byte of input belongs to.
    enum InputState {
        case header
        case payload(RequestHeader)
        /// What follows the header of a request that is longer than `Limits.ownBytes`, and has no memory yet.
        case long(RequestHeader)
        /// The rest of the split request.
        case piece
        /// The payload of a refused request, which is answered once the payload has been skipped.
        case skipping(Int, RequestHeader, IOFailure)
        /// What follows a change that may not begin yet.
        case delayed(RequestHeader, Bytes)
    }

    /// A request in flight at the export. The generation distinguishes a duplicate reply from the reply to the slot's
    /// next request.
    struct Slot {
        var address = ReplyAddress(cookie: 0, offset: 0)
        var heldBytes: UInt32 = 0
        var generation: UInt32 = 0
        /// Counts the connection's requests in the order of their arrival.
        var number: UInt64 = 0
        /// Zeros that a read gets beyond the end of the export.
        var padding: UInt16 = 0
        var isRead = false
        /// The client wants the content of a read in one piece.
        var isWhole = false
        var isBusy = false
    }

    package let connection: ConnectionID
    /// Replies that wait to be sent.
    package var replies: ReplyQueue
    /// Set once. From then on, no input is kept and no request begins.
    package internal(set) var end: End?
    /// The number of requests in flight at the export, each in a busy slot.
    package internal(set) var outstanding = 0

    let negotiated: NegotiatedOptions
    let offer: ExportConstraints
    let isExtended: Bool
    let budget: ByteBudget
    let recent: RecentChanges
    /// True if the socket shows at once that the client has closed it.
    let seesEnd: Bool
    var use: ConfirmedUse
    /// The newest change at the last liveness check, and at the last probe for the delayed change.
    private(set) var lastLivenessCheck = 0
    var probedAfter: Int?
    var lastRequest: UInt64 = 0
    private let requestTurn: () -> Void
    private var isTurnRequested = false
    /// True while input is being processed: the caller checks the result, so no turn needs to be requested.
    private var isProcessing = false
    /// True once the connection has closed or was handed over. No reply is queued from then on.
    var isDisconnected = false
    /// True once the client has sent a change.
    var isWriter = false
    /// The client has gone without a disconnect request: it may repeat its requests elsewhere.
    package var isAbandoned: Bool { isDisconnected && end != .disconnected }
    private var isSocketFull = false
    /// Set when a turn ends without capacity, which stalls the client. Cleared once the client has received more reply
    /// bytes than this, which proves that it is alive.
    var replyBytesAtStall: Int?
    var incoming = InputState.header
    /// The part of a payload that has arrived. Set exactly while `incoming` is `payload`.
    var payload: ByteWriter?
    /// What the budget holds for a payload that is incomplete or delayed.
    var reservedBytes = 0 {
        didSet {
            budget.hold(reservedBytes)
            budget.release(oldValue)
        }
    }
    /// While it is set, at most one request is outstanding: its current piece.
    var split: SplitRequest?
    /// Input that is not processed yet: part of a header, or what arrived after the limit was reached.
    var held = ByteBuffer()
    /// What follows `held` of the input that a predecessor has handed over.
    var backlog = ByteChain()
    /// The sum over the busy slots.
    var heldBytes = 0
    /// Bytes of reply data since the socket last had space: they wait here or in the channel.
    private var unsentBytes = 0
    var slots: ContiguousArray<Slot> = []
    /// The slots that are not busy.
    var free: ContiguousArray<UInt32> = []
    /// Block status requests that are not fully answered, by slot.
    var statuses: [UInt32: StatusRequest] = [:]

    /// `requestTurn` must schedule a call of `resume`. It is called when a reply is added outside `receive` and
    /// `resume`, at most once until the next `resume`. `budget` is shared by the whole server, and `recent` by the
    /// connections of the export.
    package init(
        connection: ConnectionID, export: some Export, negotiated: NegotiatedOptions = NegotiatedOptions(),
        budget: ByteBudget, recent: RecentChanges, seesEnd: Bool,
        requestTurn: @escaping () -> Void
    ) {
        self.connection = connection
        (self.budget, self.recent, self.seesEnd) = (budget, recent, seesEnd)
        use = ConfirmedUse(since: recent.newest)
        recent.join()
        self.requestTurn = requestTurn
        self.negotiated = negotiated
        replies = ReplyQueue(negotiated.format)
        offer = ExportConstraints(export.description, negotiated)
        isExtended = negotiated.format == .extended
        Invariants.register(self)
    }

    /// Whether the shell should read from the socket.
    package var wantsBytes: Bool { acceptsInput && backlog.isEmpty }

    private var acceptsInput: Bool { end == nil && hasCapacity && replyBytesAtStall == nil && !hasWaitingRequest }

    /// True if the newest request must proceed before more input is processed.
    private var hasWaitingRequest: Bool {
        switch incoming {
        case .header, .payload, .skipping: false
        case .long, .piece, .delayed: true
        }
    }

    /// True if a stalled client has capacity again, or a change is delayed. Nothing is read until `clientReceived` shows
    /// that the client is alive.
    package var needsLivenessCheck: Bool { canEndStall || hasDelayedChange }

    private var canEndStall: Bool { end == nil && hasCapacity && replyBytesAtStall != nil }

    /// The next replies to send; nil when none waits.
    package func nextReplies() -> Payload? {
        let position = replies.dequeuedBytes
        guard let payload = replies.next() else { return nil }
        if use.confirmed != recent.newest { use.sending(byte: position, after: recent.newest) }
        return payload
    }

    /// True once no more requests are accepted and none is in flight.
    package var isFinished: Bool { end != nil && outstanding == 0 }

    var hasCapacity: Bool {
        outstanding < Limits.requestsInFlight && heldBytes < Limits.bytesInFlight
            && (heldBytes < Limits.ownBytes || budget.hasCapacity) && replies.byteCount < Limits.replyBytes
            && !isSocketFull
    }

    // MARK: Events

    /// Bytes arrived from the client.
    package func receive(_ bytes: ByteBuffer, for export: some Export) {
        guard end == nil else { return }
        isProcessing = true
        defer { isProcessing = false }
        var input = bytes
        guard held.readableBytes > 0 else {
            process(&input, for: export)
            bufferInput(input)
            return
        }
        var head = held
        held = ByteBuffer()
        // Complete only the header, so that the rest need not be copied behind it.
        let missing = RequestHeader.byteCount(isExtended: isExtended) - head.readableBytes
        if missing > 0, var part = input.readSlice(length: min(missing, input.readableBytes)) {
            head.writeBuffer(&part)
        }
        process(&head, for: export)
        if head.readableBytes > 0 {
            head.writeBuffer(&input)
            if end == nil { held = head }
            return
        }
        process(&input, for: export)
        bufferInput(input)
    }

    /// Call this after `receive`: `source` writes the available bytes of a long payload directly to their final place,
    /// and returns their number.
    package func receive(from source: (UnsafeMutableRawBufferPointer) -> Int, for export: some Export) {
        guard end == nil, replyBytesAtStall == nil, case .payload(let header) = incoming else { return }
        let missing = Int(header.payloadBytes) - (payload?.count ?? 0)
        guard missing >= Limits.directBytes else { return }
        payload?.writeRaw(atMost: missing, source)
        guard payload?.count == Int(header.payloadBytes), let data = payload.take()?.finish() else { return }
        isProcessing = true
        defer { isProcessing = false }
        write(data, header, for: export)
    }

    /// Continues with input that was held back, if there is space now. Call this once per turn after the replies have
    /// been drained, with whether the socket is full.
    package func resume(for export: some Export, isSocketFull: Bool) {
        isTurnRequested = false
        self.isSocketFull = isSocketFull
        if !isSocketFull { releaseReplyBudget() }
        guard hasWaitingRequest || (held.readableBytes > 0 || !backlog.isEmpty) && acceptsInput else { return }
        isProcessing = true
        defer { isProcessing = false }
        repeat {
            var input = held
            held = ByteBuffer()
            if acceptsInput { backlog.popFirst()?.withUnsafeBytes { _ = input.writeBytes($0) } }
            process(&input, for: export)
            bufferInput(input)
        } while !backlog.isEmpty && acceptsInput
    }

    /// Ends the turn. If there is no capacity now, the client is stalled.
    package func endTurn() {
        // A piece in flight has no reply of its own.
        guard end == nil, !hasCapacity, replyBytesAtStall == nil, split == nil || isSocketFull else { return }
        // If the socket is full, its last byte has yet to be received. Otherwise, wait for the next reply. There will
        // be one, because only replies free capacity.
        replyBytesAtStall = isSocketFull ? replies.dequeuedBytes - 1 : replies.dequeuedBytes
    }

    /// Records that the client is still connected, and that its host has received all but the last `count` reply bytes.
    /// If it has received a byte sent after the stall began, the client is alive. It still uses this connection, so it
    /// has not resent its requests elsewhere. `resume` then processes the buffered input.
    package func clientReceived(allBut count: Int) {
        lastLivenessCheck = recent.newest
        if seesEnd {
            use = ConfirmedUse(since: recent.newest)
        } else {
            use.acknowledged(bytes: replies.dequeuedBytes - count)
        }
        guard canEndStall, let mark = replyBytesAtStall else { return }
        if replies.dequeuedBytes - count > mark { replyBytesAtStall = nil }
    }

    /// Releases the memory budget of sent replies. Their remaining bytes either fit into the channel, or were lost when
    /// it closed.
    package func releaseReplyBudget() {
        budget.release(unsentBytes)
        unsentBytes = 0
    }

    /// The server is stopping: accepts no more requests. An incomplete request is dropped.
    package func stop() {
        if end == nil { stopAcceptingRequests(.stopped) }
    }

    /// The connection has ended, for whatever reason.
    package func connectionClosed(for export: some Export) {
        precondition(!isDisconnected, "\(connection) closed twice")
        isDisconnected = true
        let isClean = end == .disconnected || (end == .stopped && outstanding == 0)
        if end == nil { stopAcceptingRequests(.lost) }
        replies = ReplyQueue(negotiated.format)
        releaseReplyBudget()
        if !isClean { export.connectionLost(connection, hasAsked: isWriter || !slots.isEmpty) }
        endWriting(to: export)
    }

    /// No more changes will come from this connection.
    package func endWriting(to export: some Export) {
        guard isWriter else { return }
        isWriter = false
        export.writerLeft()
    }

    // MARK: Replies

    /// A reply's data stays in memory until the client receives it, so it counts against the byte limits.
    func countUnsentBytes(_ count: Int) {
        unsentBytes += count
        budget.hold(count)
    }

    /// Reads no more requests until the client has received a later reply.
    func stall() { replyBytesAtStall = replyBytesAtStall ?? replies.dequeuedBytes }

    func signalPendingReply() {
        guard !isProcessing, !isTurnRequested else { return }
        isTurnRequested = true
        requestTurn()
    }
}

extension Transmission: InvariantChecking {
    package func checkInvariants() {
        let busy = slots.filter(\.isBusy)
        assert(outstanding == busy.count && outstanding + free.count == slots.count, "\(connection) has lost a slot")
        assert(heldBytes == busy.reduce(0) { $0 + Int($1.heldBytes) }, "\(connection) has miscounted its memory")
        assert(statuses.keys.allSatisfy { slots[Int($0)].isBusy }, "a block status request has no slot")
        assert(split == nil || outstanding <= 1, "a split request does not run alone")
        assert(end == nil || held.readableBytes == 0 && backlog.isEmpty, "input is kept after the end")
        assert(!isDisconnected || replies.isEmpty, "a reply waits for a closed connection")
        switch incoming {
        case .payload(let header): assert(payload != nil && reservedBytes == header.payloadBytes)
        case .delayed(_, let data): assert(payload == nil && reservedBytes == data.count)
        case .header, .long, .piece, .skipping: assert(payload == nil && reservedBytes == 0)
        }
    }
}
