import Wire

/// A lower bound on what a member has promised and accepted. It never decreases, unless the disk is rolled back to an
/// older copy: then the member has forgotten promises that others rely on.
public struct PromiseWatermark: Hashable, Sendable {
    /// The highest ballot that it has promised.
    public var promised: Ballot
    /// The newest epoch for which it has accepted an entry.
    public var accepted: Epoch

    public init(promised: Ballot = .none, accepted: Epoch = .none) {
        self.promised = promised
        self.accepted = accepted
    }

    /// True if this is less than `other` in any way.
    public func lacks(_ other: PromiseWatermark) -> Bool { promised < other.promised || accepted < other.accepted }

    func merged(with other: PromiseWatermark) -> PromiseWatermark {
        PromiseWatermark(promised: max(promised, other.promised), accepted: max(accepted, other.accepted))
    }
}

extension PromiseWatermark {
    public init(from reader: inout ByteReader) throws(WireError) {
        promised = try Ballot(from: &reader)
        accepted = try reader.readDecidedEpoch()
    }

    public func encode(into writer: inout ByteWriter) {
        promised.encode(into: &writer)
        writer.writeU32(accepted.rawValue)
    }
}

extension ConsensusState {
    /// The member's own watermark, according to its disk.
    var word: PromiseWatermark {
        PromiseWatermark(promised: promised, accepted: max(committed, accepted?.epoch ?? .none))
    }
}

/// A member whose disk was rolled back has forgotten promises, and could help to decide an epoch differently. So
/// members store each other's watermarks with each of their own writes, and report them in heartbeats. A member that is
/// sent a higher watermark than its own stops voting. Unless this was a single bad message, it returns under another
/// number, as after the loss of its disk.
extension ConsensusCore {
    /// The reply to a rolled-back member, or to a clone of a member; nil for all others. The sender of such a message
    /// is otherwise ignored.
    public func reminder(to message: ConsensusMessage, from member: MemberID) -> ConsensusMessage? {
        guard case .beat(let beat) = message, let word = beat.word, let known = state.words[member], word.lacks(known)
        else { return nil }
        var answer = QuorumHeartbeat(
            sent: Stamp(run: run, time: now), committed: state.committed, promised: state.promised)
        answer.echo = beat.sent
        answer.yours = known
        return .beat(answer)
    }

    /// Records a member's own watermark, and the one that it remembers for this member.
    mutating func remember(_ beat: QuorumHeartbeat, from member: MemberID) {
        if let yours = beat.yours, word.lacks(yours) {
            knowingMore[member] = knowingMore[member] ?? now
        } else {
            knowingMore[member] = nil
        }
        // It has heard of this incarnation, and would have reported a higher watermark if it had one.
        if beat.echo?.run == run { confirmed.insert(member) }
        guard let theirs = beat.word, theirs.promised <= beat.promised, theirs.accepted <= beat.committed.next,
            let members = state.members, members.contains(me), members.contains(member)
        else { return }
        // A removed member may be added again, so it is forgotten only when others need the space.
        if state.words[member] == nil, state.words.count >= ConsensusLimits.members + ConsensusLimits.strangers {
            state.words = state.words.filter { members.contains($0.key) }
        }
        state.words[member] = state.words[member]?.merged(with: theirs) ?? theirs
    }

    /// Whether this member may promise something to another one, or rely on what that one promises.
    func trusts(_ member: MemberID) -> Bool {
        member == me || (confirmed.contains(member) && knowingMore.isEmpty)
    }

    /// True when others remember a higher watermark for this member than it has. Its disk is then an older copy, and
    /// its owner starts over under another number.
    public var hasForgotten: Bool { knowingMore.values.contains { now - $0 >= times.silence } }

    /// Raises the watermark after a write has become durable.
    mutating func raiseWatermark(_ record: ConsensusWrite.Record) {
        switch record {
        case .promise(let ballot): word.promised = max(word.promised, ballot)
        case .accept(let accepted):
            word.promised = max(word.promised, accepted.ballot)
            // A sole voter writes an accepted entry only as a decided one, and that write may still be in flight.
            if state.members != Members(alone: me) { word.accepted = max(word.accepted, accepted.epoch) }
        }
    }
}
