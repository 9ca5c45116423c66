import Wire

/// A proposal number. The higher ballot wins, and no two monitors ever use the same one.
package struct Ballot: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The election round, which is compared first.
    package var round: UInt64
    /// The proposer.
    package var member: MemberID

    package init(round: UInt64, member: MemberID) {
        self.round = round
        self.member = member
    }

    /// The value before the first proposal.
    package static let none = Ballot(round: 0, member: MemberID(0))

    package static func < (left: Ballot, right: Ballot) -> Bool {
        (left.round, left.member) < (right.round, right.member)
    }

    package var description: String { "\(round).\(member)" }
}

extension Ballot: WireRecord {
    /// Reads a ballot. Rejects a round so high that no other ballot could follow.
    package init(fields: inout Fields<Self>) throws(WireError) {
        round = try fields.next(\.round)
        member = try fields.next(\.member)
        try fields.require(round <= ConsensusLimits.maxRound, "round \(round) is not valid for a ballot")
    }
}
