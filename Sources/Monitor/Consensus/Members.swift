import Wire

/// The ID of a current or future quorum member. It belongs to a disk: a member that has lost its promises and accepted
/// entries returns under a new ID, which replaces the old one. 0 is not a valid ID.
package struct MemberID: Identifier, WireValue {
    package var rawValue: UInt32
    package init(rawValue: UInt32) { self.rawValue = rawValue }
}

/// The voting members: 1 to `ConsensusLimits.members`, sorted by ID.
package struct Members: Hashable, Sendable {
    /// The member IDs, without duplicates.
    package let ids: [MemberID]

    /// Fails if there are no IDs or too many, or if 0 is among them.
    package init?(_ ids: some Sequence<MemberID>) {
        self.ids = Set(ids).sorted()
        guard (1...ConsensusLimits.members).contains(self.ids.count), self.ids[0] != MemberID(0) else { return nil }
    }

    /// A quorum of one member.
    package init(alone id: MemberID) { ids = [id] }

    /// The size of a majority. Any two majorities have a member in common.
    package var majority: Int { ids.count / 2 + 1 }

    package func contains(_ id: MemberID) -> Bool { ids.contains(id) }

    /// True when the members for which `isFor` is true are a majority.
    func isMajority(where isFor: (MemberID) -> Bool) -> Bool {
        ids.reduce(0) { $0 + (isFor($1) ? 1 : 0) } >= majority
    }
}

extension Members: WireValue {
    package init(from reader: inout ByteReader) throws(WireError) {
        let ids = try [MemberID](from: &reader, atMost: ConsensusLimits.members)
        guard let members = Members(ids), members.ids == ids else { throw WireError("\(ids) are not a quorum") }
        self = members
    }

    package func encode(into writer: inout ByteWriter) { ids.encode(into: &writer) }
}
