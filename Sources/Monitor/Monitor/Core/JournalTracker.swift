import ClusterMap
import ClusterState
import Protocol
import Wire

/// Decides when to store the journal positions of all OSDs, and whether a lower position is only a late report.
struct JournalTracker {
    private var nextDueTime: UInt64
    /// The earliest time at which another epoch may carry the positions. Storing them with every epoch could cost more
    /// than the epochs themselves.
    private var nextPiggybackTime: UInt64 = 0

    /// The session in which each OSD has reported its highest position, and when.
    private var newest: [OSDID: (session: SessionID, time: UInt64)] = [:]
    private var suspected: [OSDID: (incarnation: OSDIncarnation, since: UInt64)] = [:]

    /// A session that is in use reports within this time.
    private static let reportMilliseconds: UInt64 = 2000
    private static let intervalMilliseconds: UInt64 = 3_600_000
    /// The minimum interval between epochs that carry the positions, in milliseconds per OSD. So a small cluster stores
    /// them with every epoch.
    private static let pauseMillisecondsPerOSD: UInt64 = 50
    private static let longestPause: UInt64 = 60_000

    /// The first write comes early, because a leader may last less than one interval.
    init(now: UInt64) { nextDueTime = now + Self.intervalMilliseconds / 6 }

    mutating func isDue(now: UInt64) -> Bool {
        guard now >= nextDueTime else { return false }
        nextDueTime = now + Self.intervalMilliseconds
        return true
    }

    /// Whether this epoch should carry the positions. Only the leader knows them, and it may be the next to fail.
    mutating func shouldPiggybackPositions(_ osds: Int, now: UInt64) -> Bool {
        guard now >= nextPiggybackTime else { return false }
        nextPiggybackTime = now + min(UInt64(osds) * Self.pauseMillisecondsPerOSD, Self.longestPause)
        return true
    }

    mutating func recordNewest(of osd: OSDID, in session: SessionID, now: UInt64) {
        if newest[osd]?.session == session { suspected[osd] = nil }
        newest[osd] = (session, now)
    }

    /// Handles a lower position. A session that was stuck on its way may reach the leader after its successor. So while
    /// another session may still be in use, this returns false, and the verdict waits for its next report.
    mutating func confirmsRollback(of osd: OSDIncarnation, in session: SessionID, now: UInt64) -> Bool {
        guard let (other, time) = newest[osd.id], other != session, now < time + Self.reportMilliseconds else {
            return true
        }
        suspected[osd.id] = suspected[osd.id] ?? (osd, time)
        return false
    }

    /// A machine that was rolled back soon passes its former position.
    func isSuspected(_ osd: OSDID, in session: SessionID) -> Bool {
        suspected[osd] != nil && newest[osd]?.session != session
    }

    mutating func takeConfirmedRollbacks(now: UInt64) -> [OSDIncarnation] {
        let confirmed = suspected.values.filter { now >= $0.since + Self.reportMilliseconds }.map(\.incarnation)
        for osd in confirmed { suspected[osd.id] = nil }
        return confirmed.sorted()
    }
}

extension FailureDetector.Verdict {
    /// The OSD's process is alive, so its peers must wait until its leases have expired.
    static func rolledBack(_ osd: OSDIncarnation) -> Self {
        Self(incarnation: osd, reason: "its machine was rolled back to an earlier state", isFromOSD: true)
    }
}

/// Detects OSDs whose disks were rolled back to an older copy. `JournalRecords.swift` explains how.
extension MonitorCore {
    /// Stores the journal position that an OSD reported last.
    func recordJournalEnd(of osd: OSDID, _ draft: inout MapDraft) {
        guard let end = watch.reports[osd]?.statistics.journalEnd, end > draft.records.journalEnd(of: osd) ?? 0 else {
            return
        }
        draft.setRecord(MonitorRecords.journalEnd(osd), to: Bytes("\(end)"))
    }

    /// Adds the journal positions of all OSDs that are up to an epoch that is created anyway.
    func recordJournalEnds(_ draft: inout MapDraft) {
        guard journals.shouldPiggybackPositions(watch.reports.count, now: process.nowMilliseconds) else { return }
        for osd in watch.reports.keys.sorted() where draft.map.isUp(osd) { recordJournalEnd(of: osd, &draft) }
    }

    /// True if an OSD that is up reports a lower journal position than before. Its machine was then rolled back with
    /// its memory, like a running virtual machine that is reverted to a snapshot. The OSD goes down, and boots again as
    /// one whose disk was rolled back.
    ///
    /// Must not be called for reports that may be late. Below level 2, boots do not carry the journal position, so the
    /// OSD would go down repeatedly.
    func isRolledBack(_ incarnation: OSDIncarnation, _ statistics: OSDStatistics, in session: SessionID) -> Bool {
        guard map.supports(.rollbackDetection) else { return false }
        let reported = watch.reports[incarnation.id]?.statistics.journalEnd ?? 0
        let known = max(reported, records.journalEnd(of: incarnation.id) ?? 0)
        guard statistics.journalEnd > 0 else { return false }
        guard statistics.journalEnd < known else { return journals.isSuspected(incarnation.id, in: session) }
        if journals.confirmsRollback(of: incarnation, in: session, now: process.nowMilliseconds) {
            submitChange(.down(.rolledBack(incarnation)))
        }
        return true
    }

    /// True if the disk's newest epoch is older than the OSD's last boot, which suggests an older copy. This also holds
    /// for an OSD that was killed right after it came up.
    func isDiskStale(_ boot: OSDBoot, _ record: OSDRecord) -> Bool {
        guard let known = boot.known else { return false }
        return known.epoch < record.upFrom && record.lostAt < record.upFrom
    }

    /// Lets an OSD with a rolled-back disk come up, and records this in the map for all PGs.
    func admitOlderCopy(_ boot: OSDBoot, _ record: inout OSDRecord, _ draft: inout MapDraft) {
        record.setBackAt = draft.epoch
        // From now on, this position counts as current.
        draft.setRecord(MonitorRecords.journalEnd(boot.id), to: Bytes("\(boot.journalEnd)"))
        logEvent(
            "\(boot.id) comes back with an older copy of its disk: its PGs wait for another copy that is newer",
            .warning, &draft)
    }
}
