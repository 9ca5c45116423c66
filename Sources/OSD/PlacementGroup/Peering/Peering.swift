import Protocol
import Storage
import Wire

/// What the primary has found out about the PG's members in this interval. Only `Peerer` changes it.
struct Peering {
    typealias History = (entries: [LogEntry], missing: MissingSet)

    /// The infos of this OSD, of those that have replied, and of strays that have announced a copy.
    var infos: [OSDID: PGInfo] = [:]
    /// Members whose answer is outstanding. Never empty in a phase that waits for answers; empty once activated.
    var awaiting: Set<OSDID> = []
    /// The newest valid `last_epoch_started`: all members of some acting set know of it, or a complete copy has stored
    /// it.
    var started = Epoch.none
    var authority: OSDID?
    /// This log and `logs` are freed once all members have stored the activation.
    var authorityLog = PGLog()
    /// Logs and missing sets of members whose history diverged from the authority's, or that lacked objects already.
    var logs: [OSDID: History] = [:]
    /// When the read leases of members of older intervals expire.
    var leases: [OSDID: UInt64] = [:]
    /// True if a member of the acting set turned out to need backfill, so another acting set must be chosen.
    var mustRechooseActingSet = false
    /// Objects that no participant has, but that absent OSDs may have.
    var searching: Set<ObjectID> = []
    /// The absent OSDs that might have the objects in `searching`. The PG does not serve until all of them have been
    /// queried or are permanently gone, or all objects are found.
    var mightHaveUnfound: Set<OSDID> = []
    /// OSDs whose disks were declared permanently gone since the interval began.
    var lostOSDs: Set<OSDID> = []
}
