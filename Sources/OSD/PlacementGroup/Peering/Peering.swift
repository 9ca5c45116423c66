import Protocol
import Storage
import Wire

/// What the primary has found out about the PG's members in this interval.
///
/// Only this type changes this state. It has no side effects: the PG queries the members, and passes in their replies.
struct Peering {
    typealias History = (entries: [LogEntry], missing: MissingSet)

    private(set) var infos: [OSDID: PGInfo] = [:]
    /// Members whose answer is outstanding.
    private(set) var awaiting: Set<OSDID> = []
    /// The newest valid `last_epoch_started`: all members of some acting set know of it, or a complete copy has stored
    /// it.
    private(set) var started = Epoch.none
    private(set) var authority: OSDID?
    private(set) var authorityLog = PGLog()
    /// Logs and missing sets of members whose history diverged from the authority's, or that lacked objects already.
    private(set) var logs: [OSDID: History] = [:]
    /// When the read leases of members of older intervals expire.
    private(set) var leases: [OSDID: UInt64] = [:]
    /// True if a member of the acting set turned out to need backfill, so another acting set must be chosen.
    private(set) var mustRechooseActingSet = false
    /// Objects that no participant has, but that absent OSDs may have.
    private(set) var searching: Set<ObjectID> = []
    /// The absent OSDs that might have the objects in `searching`. The PG does not serve until all of them have been
    /// queried or are permanently gone, or all objects are found.
    private(set) var mightHaveUnfound: Set<OSDID> = []
    /// OSDs whose disks were declared permanently gone since the interval began.
    private(set) var lostOSDs: Set<OSDID> = []

    // MARK: Queries and replies

    /// Sets the OSDs whose replies are awaited.
    mutating func expectReplies(_ osds: Set<OSDID>) { awaiting = osds }

    /// Records an OSD's reply. False if none was awaited.
    mutating func recordReply(_ osd: OSDID) -> Bool { awaiting.remove(osd) != nil }

    /// Records an OSD's info. False if it is unchanged.
    @discardableResult
    mutating func record(_ info: PGInfo, of osd: OSDID) -> Bool { infos.updateValue(info, forKey: osd) != info }

    /// Forgets the info of an OSD whose copy is removed.
    mutating func forget(_ osd: OSDID) { infos[osd] = nil }

    /// Records a lease that a member granted to an OSD of an older interval, and when it expires.
    mutating func recordLease(of osd: OSDID, until end: UInt64) { leases[osd] = max(leases[osd] ?? 0, end) }

    /// The OSD's disk is permanently gone.
    mutating func recordLostOSD(_ osd: OSDID) { lostOSDs.insert(osd) }

    // MARK: The history

    /// Finds the newest valid `last_epoch_started`, once all infos have arrived.
    mutating func findLastEpochStarted() {
        started = infos.values.map(\.historyLastEpochStarted).max() ?? .none
        for info in infos.values where info.isComplete { started = max(started, info.lastEpochStarted) }
    }

    /// Makes this OSD's log the authoritative one.
    mutating func setAuthority(_ osd: OSDID) { authority = osd }

    /// Stores the authoritative log.
    mutating func setAuthoritativeLog(_ log: PGLog) { authorityLog = log }

    /// A member has sent its log.
    mutating func record(_ history: History, of osd: OSDID) {
        awaiting.remove(osd)
        logs[osd] = history
    }

    /// Frees the logs, once all members have stored the activation.
    mutating func dropLogs() {
        logs.removeAll()
        authorityLog = PGLog()
    }

    // MARK: Activation

    /// Records the members that are being activated. `mustRechooseActingSet` is true if one of them needs backfill,
    /// so that another acting set should serve afterwards.
    mutating func beginActivation(_ participants: [OSDID], mustRechooseActingSet: Bool) {
        awaiting = Set(participants)
        self.mustRechooseActingSet = mustRechooseActingSet
    }

    /// No participant has the object, but these absent OSDs may have it.
    mutating func recordPossibleHolders(_ object: ObjectID, on absent: [OSDID]) {
        searching.insert(object)
        mightHaveUnfound.formUnion(absent)
    }
}
