import Protocol
import Wire

/// Makes the changes of a mirrored image wait for a vote, both before they are sent and before they are acknowledged.
/// `WritePermit` decides when a vote is needed.
extension Image {
    /// The image and the term that `ImageObjects.askVoters` must confirm.
    package var termToConfirm: (image: UniqueID, number: UInt64)? { permit.term }

    /// Parks a change. The first one asks for the vote.
    func waitForVote(_ change: Parked, as reason: ParkedRequests<Reply>.Reason) {
        let isFirst = !parked.awaitsVote
        parked.add(change, for: reason)
        permit.requireVotes()
        if isFirst { askVoters() }
    }

    /// Acknowledges a durable change as soon as this site is known to be the primary.
    func acknowledgeIfPermitted(_ change: Parked) {
        switch permit.verdict(now: objects.now) {
        case .allowed: change.reply.finish(.done)
        case .refused: change.fail(Errno.readOnly)
        case .waits:
            // The wait counts from the first acknowledgement that needs this vote.
            var change = change
            change.since = parked.first(.acknowledgement)?.since ?? objects.now
            waitForVote(change, as: .acknowledgement)
        }
    }

    /// Handles the answer to `ImageObjects.askVoters`.
    package func voted(_ vote: Vote) {
        if !permit.applyVote(vote) || vote != .unanswered { resumeAfterVote() }
    }

    /// Requests the next vote. Fails the parked changes whose clients have gone, so that the image can be closed.
    func renewPermit() {
        let isOver = tracker.watch.isRemoved || isShutOut
        let abandoned = [.vote, .acknowledgement].flatMap { isOver ? parked.take($0) : parked.takeAbandoned($0) }
        if !isOver { askVoters() }
        for change in abandoned { change.fail(isShutOut ? Errno.blocklisted : Errno.inputOutput) }
    }

    /// Checks everything that waits for a vote against the permit again.
    func resumeAfterVote() {
        guard !tracker.isReopening else { return }
        let (changes, durable) = (parked.take(.vote), parked.take(.acknowledgement))
        resume(changes, failingAbandonedWith: Errno.inputOutput)
        durable.forEach(acknowledgeIfPermitted)
    }

    private func askVoters() {
        guard !tracker.watch.isClosing, permit.beginVoteRequest(now: objects.now), !objects.askVoters() else { return }
        voted(.refused)
    }
}
