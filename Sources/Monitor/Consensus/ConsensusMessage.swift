import Wire

/// The messages between members. Any of them may be lost, duplicated or late: a member that misses a reply asks again.
package enum ConsensusMessage: Hashable, Sendable {
    /// A heartbeat: which members the sender hears, how well, and which one it follows.
    case beat(QuorumHeartbeat)
    /// Paxos phase 1: asks for a promise to reject lower ballots.
    case collect(Ballot, incarnation: UInt64)
    /// The reply to `collect`, with the last accepted proposal.
    case promise(Ballot, committed: Epoch, accepted: Accepted?)
    /// A leader's proposal for an epoch.
    case begin(Accepted, incarnation: UInt64)
    /// Releases up to 0.2 send this before they accept an entry. No release needs it.
    case paused(Ballot, Epoch)
    /// The proposal for this epoch is on the sender's disk.
    case accepted(Ballot, Epoch)
    /// Asks for the decided entries after an epoch.
    case fetch(after: Epoch)
    /// The decided entries after an epoch, in order without a gap.
    case entries(after: Epoch, [Entry])
}

/// A timestamp of a member's clock, which only the same incarnation of that member can interpret.
package struct Stamp: Hashable, Sendable {
    /// The member's incarnation.
    package var incarnation: UInt64
    /// Milliseconds on the member's clock.
    package var time: UInt64
}

/// A heartbeat. One exchange shows how well two members hear each other, and renews the lease of the leader.
package struct QuorumHeartbeat: Hashable, Sendable {
    /// When the heartbeat was sent.
    package var sent: Stamp
    /// The `sent` stamp of the newest heartbeat that the sender got from the receiver.
    package var echo: Stamp?
    /// The newest epoch that the sender knows to be decided.
    package var committed: Epoch
    /// The highest ballot that the sender has promised.
    package var promised: Ballot
    /// The ballot in which the sender leads.
    package var leads: Ballot?
    /// The ballot of the leader that the sender follows. In a heartbeat to that leader, this grants a lease, counted
    /// from when the sender got the heartbeat in `echo`.
    package var follows: Ballot?
    /// The sender's election score: how well it is connected with a majority; 0 if it is not.
    package var claim: UInt8 = 0
    /// The member that the sender wants as leader.
    package var choice: MemberID?
    /// The members that the sender hears, and how well, in thousandths.
    package var linkScores: [LinkScore] = []
    /// The sender's watermark, and the one that it remembers for the receiver. Releases before 0.2 neither send nor
    /// read these.
    package var watermark: PromiseWatermark?
    package var receiverWatermark: PromiseWatermark?

    /// How well a member is heard.
    package struct LinkScore: Hashable, Sendable {
        package var member: MemberID
        /// The share of recent time in which the member was heard, in thousandths.
        package var score: UInt16
    }
}

extension ConsensusMessage {
    /// As many of the entries after `epoch` as fit into one message; `entry` returns the entry of an epoch, up to
    /// `newest`.
    package static func entries(after epoch: Epoch, until newest: Epoch, _ entry: (Epoch) throws -> Entry) rethrows
        -> Self
    {
        var found: [Entry] = [], size = 0, next = epoch.next
        while next <= newest, found.count < ConsensusLimits.entries {
            let entry = try entry(next)
            size += entry.value.count
            if !found.isEmpty, size > ConsensusLimits.entriesBytes { break }
            found.append(entry)
            next = next.next
        }
        return .entries(after: epoch, found)
    }

    /// The highest round among the message's ballots that the receiver acts on.
    var round: UInt64 {
        switch self {
        case .beat(let beat): max(beat.promised.round, beat.leads?.round ?? 0)
        case .collect(let ballot, _): ballot.round
        case .begin(let proposal, _): proposal.ballot.round
        case .promise, .paused, .accepted, .fetch, .entries: 0
        }
    }

    /// The message as bytes.
    package var encoded: Bytes { Bytes.encoding { $0.versioned(2, encode) } }

    /// Decodes a message, which must take up all of `bytes`.
    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("message among monitors", supported: 2) { r, _ throws(WireError) in
            try ConsensusMessage(from: &r)
        }
        try reader.expectEnd()
    }

    private func encode(into writer: inout ByteWriter) {
        switch self {
        case .beat(let beat):
            writer.writeU8(1)
            beat.encode(into: &writer)
        case .collect(let ballot, let incarnation):
            writer.writeU8(2)
            ballot.encode(into: &writer)
            writer.writeU64(incarnation)
        case .promise(let ballot, let committed, let accepted):
            writer.writeU8(3)
            ballot.encode(into: &writer)
            writer.writeU32(committed.rawValue)
            writer.writeOptional(accepted) { $1.encode(into: &$0) }
        case .begin(let proposal, let incarnation):
            writer.writeU8(4)
            proposal.encode(into: &writer)
            writer.writeU64(incarnation)
        case .paused(let ballot, let epoch):
            writer.writeU8(5)
            ballot.encode(into: &writer)
            writer.writeU32(epoch.rawValue)
        case .accepted(let ballot, let epoch):
            writer.writeU8(6)
            ballot.encode(into: &writer)
            writer.writeU32(epoch.rawValue)
        case .fetch(let epoch):
            writer.writeU8(7)
            writer.writeU32(epoch.rawValue)
            // An unused field. Releases up to 0.2 reserve it for requesting part of a full copy, which none of them
            // has.
            writer.writeU64(0)
        case .entries(let epoch, let entries):
            writer.writeU8(8)
            writer.writeU32(epoch.rawValue)
            writer.writeArray(entries) { $1.encode(into: &$0) }
        }
    }

    private init(from reader: inout ByteReader) throws(WireError) {
        switch try reader.readU8() {
        case 1: self = .beat(try QuorumHeartbeat(from: &reader))
        case 2: self = .collect(try Ballot(from: &reader), incarnation: try reader.readU64())
        case 3:
            self = .promise(
                try Ballot(from: &reader), committed: try reader.readDecidedEpoch(),
                accepted: try reader.readOptional { r throws(WireError) in try Accepted(from: &r) })
        case 4: self = .begin(try Accepted(from: &reader), incarnation: try reader.readU64())
        case 5: self = .paused(try Ballot(from: &reader), try reader.readDecidedEpoch())
        case 6: self = .accepted(try Ballot(from: &reader), try reader.readDecidedEpoch())
        case 7:
            self = .fetch(after: try reader.readDecidedEpoch())
            _ = try reader.readU64()
        case 8:
            self = .entries(
                after: try reader.readDecidedEpoch(),
                try reader.readArray(atMost: ConsensusLimits.entries) { r throws(WireError) in try Entry(from: &r) })
        case let kind: throw WireError("a message among monitors of kind \(kind)")
        }
    }
}

extension Stamp: WireRecord {
    package init(fields: inout Fields<Self>) throws(WireError) {
        incarnation = try fields.next(\.incarnation)
        time = try fields.next(\.time)
    }
}

extension QuorumHeartbeat: WireRecord {
    package init(fields: inout Fields<Self>) throws(WireError) {
        sent = try fields.next(\.sent)
        echo = try fields.next(\.echo)
        committed = try fields.decidedEpoch(\.committed)
        promised = try fields.next(\.promised)
        leads = try fields.next(\.leads)
        follows = try fields.next(\.follows)
        // An unused field: how long a follower may serve reads. No release allows that.
        _ = try fields.derived(UInt32.self) { _ in 0 }
        claim = try fields.next(\.claim)
        choice = try fields.next(\.choice)
        linkScores = try fields.next(\.linkScores, atMost: ConsensusLimits.members + ConsensusLimits.nonMembers)
        guard fields.continues() else { return }
        watermark = try fields.next(\.watermark)
        receiverWatermark = try fields.next(\.receiverWatermark)
    }
}

extension QuorumHeartbeat.LinkScore: WireRecord {
    package init(fields: inout Fields<Self>) throws(WireError) {
        member = try fields.next(\.member)
        score = try fields.next(\.score)
    }
}
