import Protocol
import Wire

/// Makes the changes of a mirrored image wait for a vote, both before they are sent and before they are acknowledged.
/// `WritePermit` decides when a vote is needed.
extension Image {
    /// The image and the term that `ImageObjects.askVoters` must confirm.
    package var termToConfirm: (image: UniqueID, number: UInt64)? { permit.term }

    /// Queues a change until a vote allows it, or fails it after a refusal. False if the change may continue now.
    func deferUntilVote(_ kind: Kind, _ offset: UInt64, _ length: UInt64, _ reply: Reply, beyondEnd: Int32) -> Bool {
        switch permit.verdict(now: objects.now) {
        case .allowed: return false
        case .refused: reply.finish(.failed(errno: Errno.readOnly))
        case .waits:
            // Changes wait for the takeover first, so that they keep their order.
            guard tracker.mayChange else { return false }
            let isFirst = !permit.isAwaited
            permit.queueChange(
                HeldChange(
                    kind: kind, offset: offset, length: length, reply: reply, beyondEnd: beyondEnd, since: objects.now))
            if isFirst { askVoters() }
        }
        return true
    }

    /// Acknowledges a durable change as soon as this site is known to be the primary.
    func acknowledgeIfPermitted(_ reply: Reply) {
        switch permit.verdict(now: objects.now) {
        case .allowed: reply.finish(.done)
        case .refused: reply.finish(.failed(errno: Errno.readOnly))
        case .waits:
            let isFirst = !permit.isAwaited
            if !permit.withholdsReplies { firstWithheldReply = objects.now }
            permit.withhold(reply)
            if isFirst { askVoters() }
        }
    }

    /// Handles the answer to `ImageObjects.askVoters`.
    package func voted(_ vote: Vote) {
        guard permit.applyVote(vote) else { return recheckWaitingWrites() }
        if vote != .unanswered { recheckWaitingWrites() }
    }

    /// Requests the next vote. Fails the queued changes whose clients have gone, so that the image can be closed.
    func renewPermit() {
        let (changes, replies) = permit.takeWaiting()
        let isOver = tracker.watch.isRemoved || isShutOut
        var abandoned: [Reply] = []
        for change in changes {
            if change.reply.isAwaited, !isOver { permit.queueChange(change) } else { abandoned.append(change.reply) }
        }
        for reply in replies {
            if reply.isAwaited, !isOver { permit.withhold(reply) } else { abandoned.append(reply) }
        }
        if !isOver { askVoters() }
        for reply in abandoned { reply.finish(.failed(errno: isShutOut ? Errno.blocklisted : Errno.inputOutput)) }
    }

    /// Rechecks all queued changes and withheld acknowledgements against the permit.
    func recheckWaitingWrites() {
        guard !tracker.isReopening else { return }
        let (changes, replies) = permit.takeWaiting()
        for change in changes {
            guard change.reply.isAwaited else {
                change.reply.finish(.failed(errno: Errno.inputOutput))
                continue
            }
            late(gateway: objects.now &- change.since) {
                begin(change.kind, change.offset, change.length, change.reply, beyondEnd: change.beyondEnd)
            }
        }
        for reply in replies { acknowledgeIfPermitted(reply) }
    }

    private func askVoters() {
        guard !tracker.watch.isClosing, permit.beginVoteRequest(now: objects.now), !objects.askVoters() else { return }
        voted(.refused)
    }
}
