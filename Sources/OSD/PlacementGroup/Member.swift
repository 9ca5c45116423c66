import Protocol
import Storage
import Wire

/// What the primary knows of an OSD that takes part in writes, including itself.
struct Member {
    let osd: OSDID
    /// The newest version that is on the member's disk. It only grows, and never passes the log's head.
    private(set) var committed = Version.zero
    /// Whether the member last reported that it is full. For the local store, ask the host instead.
    private(set) var isFull = false
    /// How much of the member's copy is valid.
    private(set) var position: BackfillPosition
    /// The member's missing set. The primary's own set is in `LocalCopy` instead.
    private(set) var missing: MissingSet
    /// The first write that is withheld from the member. It gets only the log entry, once other members have the data
    /// on disk. Nil unless recovery is working.
    private(set) var withheld: Version?

    init(_ osd: OSDID, position: BackfillPosition, missing: MissingSet) {
        (self.osd, self.position, self.missing) = (osd, position, missing)
    }

    var isComplete: Bool { position == .complete }

    /// True if the object is in the member's missing set.
    func isMissing(_ object: ObjectID) -> Bool { missing[object] != nil }

    /// True if backfill has covered the object, and the member has the right version.
    func hasCurrentVersion(_ object: ObjectID) -> Bool { position.covers(object) && missing[object] == nil }

    /// False if the entries of another write could make the missing set too large for a message.
    var mayMissAnotherWrite: Bool { missing.count + PGLimits.entriesPerWrite <= PGLimits.missingObjects }

    // MARK: What it reports

    /// Records that the member has committed everything up to the version. False if this was already known.
    mutating func recordCommit(through version: Version) -> Bool {
        guard version > committed else { return false }
        committed = version
        return true
    }

    /// Records whether the member is full. False if this was already known.
    mutating func record(isFull: Bool) -> Bool {
        defer { self.isFull = isFull }
        return self.isFull != isFull
    }

    // MARK: What it has

    mutating func markMissing(_ object: MissingObject) { missing[object.object] = object }

    /// Removes the object from the member's missing set.
    mutating func clearMissing(_ object: ObjectID) { missing[object] = nil }

    /// Records the member's backfill position.
    mutating func advanceBackfill(to position: BackfillPosition) { self.position = position }

    // MARK: Withheld writes

    mutating func withholdWrites(from version: Version) { withheld = version }

    /// Resumes sending writes to the member.
    mutating func stopWithholding() { withheld = nil }
}

extension [Member] {
    subscript(osd: OSDID) -> Member? { first { $0.osd == osd } }
    func index(of osd: OSDID) -> Int? { firstIndex { $0.osd == osd } }
    func contains(_ osd: OSDID) -> Bool { contains { $0.osd == osd } }
}

/// The members that take part in writes. Only the primary has any, from the start of an activation.
final class Roster {
    /// Once the PG is activated: the acting set in its order, then the members that are being backfilled.
    private(set) var members: [Member] = []
    /// The members except the primary. Empty until the PG is activated.
    private(set) var others: [OSDID] = []

    subscript(index: Int) -> Member {
        @inline(__always) get { members[index] }
        @inline(__always) _modify { yield &members[index] }
    }

    func add(_ member: Member) {
        assert(others.isEmpty && !members.contains(member.osd))
        members.append(member)
    }

    func removeAll() { (members, others) = ([], []) }

    /// All members have stored the history up to `version`.
    func activate(acting: [OSDID], primary: OSDID, at version: Version) {
        assert(others.isEmpty && members.contains(primary) && acting.allSatisfy(members.contains))
        func rank(_ osd: OSDID) -> Int { acting.firstIndex(of: osd) ?? acting.count + Int(osd.rawValue) }
        members.sort { rank($0.osd) < rank($1.osd) }
        for index in members.indices { _ = members[index].recordCommit(through: version) }
        others = members.map(\.osd).filter { $0 != primary }
    }
}
