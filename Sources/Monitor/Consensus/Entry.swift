import Wire

/// The value that is decided for one epoch.
package struct Entry: Hashable, Sendable {
    /// The payload, which is opaque to the consensus layer.
    package var value: Bytes
    /// The voters from the next epoch on; nil if they do not change.
    package var members: Members?

    package init(value: Bytes, members: Members? = nil) {
        self.value = value
        self.members = members
    }
}

/// An entry that a member has accepted for its next epoch. It may or may not be decided.
package struct Accepted: Hashable, Sendable {
    /// The ballot in which the entry was proposed.
    package var ballot: Ballot
    /// The epoch that the entry is for.
    package var epoch: Epoch
    /// The proposed entry.
    package var entry: Entry

    package init(ballot: Ballot, epoch: Epoch, entry: Entry) {
        self.ballot = ballot
        self.epoch = epoch
        self.entry = entry
    }
}

/// A member's persistent state, apart from the log.
package struct ConsensusState: Hashable, Sendable {
    /// The member accepts nothing with a lower ballot.
    package var promised: Ballot
    /// The entry that the member has accepted but does not know to be decided.
    package var accepted: Accepted?
    /// The newest epoch that the member knows to be decided. Its log has all epochs up to this one.
    package var committed: Epoch
    /// The voters for the next epoch; nil for a new member that must first learn them from others.
    package var members: Members?
    /// The watermarks that the other members have reported. It does no harm if these lag behind their latest reports.
    package var peerWatermarks: [MemberID: PromiseWatermark] = [:]

    package init(
        promised: Ballot = .none, accepted: Accepted? = nil, committed: Epoch = .none, members: Members? = nil
    ) {
        self.promised = promised
        self.accepted = accepted
        self.committed = committed
        self.members = members
    }

    /// Commits the next epoch, which is decided.
    package mutating func commit(_ entry: Entry) {
        committed = committed.next
        if let members = entry.members { self.members = members }
        if let accepted, accepted.epoch <= committed { self.accepted = nil }
    }
}

extension Entry: WireRecord {
    package init(fields: inout Fields<Self>) throws(WireError) {
        members = try fields.next(\.members)
        value = try fields.next(\.value, atMost: ConsensusLimits.value)
    }
}

extension Accepted: WireRecord {
    package init(fields: inout Fields<Self>) throws(WireError) {
        ballot = try fields.next(\.ballot)
        epoch = try fields.decidedEpoch(\.epoch)
        entry = try fields.next(\.entry)
    }
}

extension ByteReader {
    /// Reads an epoch, and rejects one so high that no other could follow.
    mutating func readDecidedEpoch() throws(WireError) -> Epoch {
        let epoch = Epoch(try readU32())
        guard epoch.rawValue <= ConsensusLimits.maxEpoch else { throw WireError("epoch \(epoch) is not decided") }
        return epoch
    }
}

extension Fields {
    mutating func decidedEpoch(_ path: KeyPath<Record, Epoch>) throws(WireError) -> Epoch {
        try next(path, read: { r throws(WireError) in try r.readDecidedEpoch() }, write: { $1.encode(into: &$0) })
    }
}
