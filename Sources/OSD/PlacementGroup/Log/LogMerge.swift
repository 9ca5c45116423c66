import Protocol
import Storage
import Wire

/// Objects that a copy lacks, by object.
public typealias MissingSet = [ObjectID: MissingObject]

extension MissingSet {
    /// The intact earlier state that the member has of an object, or else of its head.
    func outdatedCopy(of object: ObjectID) -> MissingObject? {
        [object, object.head].compactMap { self[$0] }.first { $0.have != .zero }
    }
}

/// What a member has to do to share the authoritative history: which of its entries are divergent, which objects it
/// lacks, and which it has to remove. The primary computes this for every member, including itself.
public struct LogMerge: Sendable {
    /// Entries after this version are not part of the authoritative history.
    public var rewindTo: Version
    /// The authoritative entries after that version.
    public var entries: [LogEntry]
    public var missing: MissingSet
    /// Objects that must not exist in their present form, oldest decision first.
    public var removals: [ObjectID]
    /// How much of the copy is valid. `.nothing` when the logs do not overlap: the member's log is replaced, and every
    /// object must be compared. If the log of a partly backfilled copy overlaps, its backfill continues where it was.
    public var position: BackfillPosition

    /// True when objects must be compared one by one.
    public var needsBackfill: Bool { position != .complete }

    /// The merge of a member's history into the authoritative one.
    ///
    /// - Parameters:
    ///   - memberLog: the member's entries; they need not reach back further than the point where the histories diverge.
    ///   - memberMissing: what the member was lacking already.
    public init(member info: PGInfo, memberLog: [LogEntry], memberMissing: MissingSet, authority: PGLog) {
        rewindTo = .zero
        entries = []
        missing = [:]
        removals = []
        position = info.lastBackfill
        guard position != .nothing, let common = Self.newestCommonVersion(info, memberLog, authority) else {
            resetForBackfill(authority)
            return
        }
        rewindTo = common
        // Objects beyond the backfill position are compared when backfill reaches them.
        missing = position == .complete ? memberMissing : memberMissing.filter { position.covers($0.key) }
        entries = authority.entries(after: common)
        var settled = Set<ObjectID>()
        resolve(
            divergent: memberLog.filter { $0.version > common && $0.kind != .error && position.covers($0.object) },
            settled: &settled)
        addMissingObjects(settled: settled)
        // After several outages, the missing set may be too large for a message. Use backfill instead.
        if missing.count > PGLimits.missingObjects { resetForBackfill(authority) }
    }

    /// Uses nothing of the member's history: its copy is compared object by object.
    private mutating func resetForBackfill(_ authority: PGLog) {
        position = .nothing
        rewindTo = .zero
        entries = Array(authority.entries)
        missing = [:]
        removals = []
    }

    /// The newest version that is in both histories; nil when no such version is known.
    private static func newestCommonVersion(_ info: PGInfo, _ memberLog: [LogEntry], _ authority: PGLog) -> Version? {
        if authority.reaches(info.lastUpdate) { return info.lastUpdate }
        for entry in memberLog.reversed() where authority.reaches(entry.version) { return entry.version }
        return authority.reaches(info.logTail) ? info.logTail : nil
    }

    /// Undoes the member's divergent entries, object by object: the four cases of the replication rules.
    private mutating func resolve(divergent: [LogEntry], settled: inout Set<ObjectID>) {
        guard !divergent.isEmpty else { return }
        var newest: [ObjectID: LogEntry] = [:]
        for entry in entries where entry.kind != .error { newest[entry.object] = entry }
        for first in divergent where settled.insert(first.object).inserted {
            let object = first.object
            if let authoritative = newest[object] {
                removals.append(object)
                missing[object] =
                    authoritative.kind == .delete
                    ? nil : MissingObject(object: object, need: authoritative.version, have: .zero)
            } else if first.prior == .zero {
                removals.append(object)
                missing[object] = nil
            } else if let missingItem = missing[object] {
                if missingItem.have == first.prior {
                    missing[object] = nil
                } else {
                    missing[object]?.need = first.prior
                }
            } else {
                removals.append(object)
                missing[object] = MissingObject(object: object, need: first.prior, have: .zero)
            }
        }
    }

    /// Adds the objects of the authoritative entries that the member lacks to its missing set.
    private mutating func addMissingObjects(settled: Set<ObjectID>) {
        var removed = Set<ObjectID>()
        for entry in entries
        where entry.kind != .error && position.covers(entry.object) && !settled.contains(entry.object) {
            switch entry.kind {
            case .modify, .clone:
                let have = removed.contains(entry.object) ? .zero : missing[entry.object]?.have ?? entry.prior
                missing[entry.object] = MissingObject(object: entry.object, need: entry.version, have: have)
            case .delete:
                missing[entry.object] = nil
                if removed.insert(entry.object).inserted { removals.append(entry.object) }
            case .error:
                break
            }
        }
    }
}
