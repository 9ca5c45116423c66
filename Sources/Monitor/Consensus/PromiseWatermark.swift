import Wire

/// A lower bound on what a member has promised and accepted. It never decreases, unless the disk is rolled back to an
/// older copy: then the member has forgotten promises that others rely on.
package struct PromiseWatermark: Hashable, Sendable {
    /// The highest ballot that the member has promised.
    package var promised: Ballot
    /// The newest epoch for which the member has accepted an entry.
    package var accepted: Epoch

    package init(promised: Ballot = .none, accepted: Epoch = .none) {
        self.promised = promised
        self.accepted = accepted
    }

    /// True if either field is lower than in `other`.
    package func isBehind(_ other: PromiseWatermark) -> Bool { promised < other.promised || accepted < other.accepted }

    func merged(with other: PromiseWatermark) -> PromiseWatermark {
        PromiseWatermark(promised: max(promised, other.promised), accepted: max(accepted, other.accepted))
    }
}

extension PromiseWatermark: WireRecord {
    package init(fields: inout Fields<Self>) throws(WireError) {
        promised = try fields.next(\.promised)
        accepted = try fields.decidedEpoch(\.accepted)
    }
}

extension ConsensusState {
    /// The member's own watermark, according to its disk.
    var watermark: PromiseWatermark {
        PromiseWatermark(promised: promised, accepted: max(committed, accepted?.epoch ?? .none))
    }
}

/// A member whose disk was rolled back has forgotten promises, and could help to decide an epoch differently. So
/// members store each other's watermarks with each of their own writes, and report them in heartbeats. A member that is
/// sent a higher watermark than its own stops voting. Unless this was a single bad message, it returns under a new ID,
/// as after the loss of its disk.
extension ConsensusCore {
    /// The reply to a rolled-back member, or to a clone of a member; nil for all others. The sender of such a message
    /// is otherwise ignored.
    package func rollbackNotice(to message: ConsensusMessage, from member: MemberID) -> ConsensusMessage? {
        guard case .beat(let beat) = message, let watermark = beat.watermark, let known = state.peerWatermarks[member],
            watermark.isBehind(known)
        else { return nil }
        var reply = QuorumHeartbeat(
            sent: Stamp(incarnation: incarnation, time: now), committed: state.committed, promised: state.promised)
        reply.echo = beat.sent
        reply.receiverWatermark = known
        return .beat(reply)
    }

    /// Records the two watermarks in a heartbeat: the sender's own, and the one that the sender remembers for us.
    mutating func recordWatermarks(_ beat: QuorumHeartbeat, from member: MemberID) {
        if let yours = beat.receiverWatermark, watermark.isBehind(yours) {
            higherWatermarkSince[member] = higherWatermarkSince[member] ?? now
        } else {
            higherWatermarkSince[member] = nil
        }
        // The sender has heard of this incarnation, and would have reported a higher watermark if it had one.
        if beat.echo?.incarnation == incarnation { confirmed.insert(member) }
        guard let remote = beat.watermark, remote.promised <= beat.promised, remote.accepted <= beat.committed.next,
            let members = state.members, members.contains(me), members.contains(member)
        else { return }
        // A removed member may be added again, so it is forgotten only when others need the space.
        if state.peerWatermarks[member] == nil,
            state.peerWatermarks.count >= ConsensusLimits.members + ConsensusLimits.nonMembers
        {
            state.peerWatermarks = state.peerWatermarks.filter { members.contains($0.key) }
        }
        state.peerWatermarks[member] = state.peerWatermarks[member]?.merged(with: remote) ?? remote
    }

    /// Whether this member is allowed to make promises to `member`, and to rely on promises from it.
    func trusts(_ member: MemberID) -> Bool {
        member == me || (confirmed.contains(member) && higherWatermarkSince.isEmpty)
    }

    /// True when peers remember a higher watermark for this member than its own. The member's disk is then an older
    /// copy, and the monitor starts over under a new ID.
    package var isRolledBack: Bool { higherWatermarkSince.values.contains { now - $0 >= times.heartbeatTimeout } }

    /// Raises the watermark after a write has become durable.
    mutating func raiseWatermark(_ record: ConsensusWrite.Record) {
        switch record {
        case .promise(let ballot): watermark.promised = max(watermark.promised, ballot)
        case .accept(let accepted):
            watermark.promised = max(watermark.promised, accepted.ballot)
            // A sole voter writes an accepted entry only as a decided one, and that write may still be in flight.
            if state.members != Members(alone: me) { watermark.accepted = max(watermark.accepted, accepted.epoch) }
        }
    }
}
