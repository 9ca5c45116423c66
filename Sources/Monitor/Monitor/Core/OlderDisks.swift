import ClusterMap
import ClusterState
import Protocol
import Wire

/// When to keep how far all journals have come.
struct JournalTracker {
    private var next: UInt64
    /// Before this, they cost more than the epoch that could take them along.
    private var mayFollow: UInt64 = 0

    private static let period: UInt64 = 3_600_000
    /// For each OSD, epochs take them along so many milliseconds later. So a small cluster keeps them with every epoch.
    private static let pause: UInt64 = 50
    private static let longestPause: UInt64 = 60_000

    /// Monitors may lead for less than a period each.
    init(now: UInt64) { next = now + Self.period / 6 }

    mutating func isDue(now: UInt64) -> Bool {
        guard now >= next else { return false }
        next = now + Self.period
        return true
    }

    /// Whether an epoch takes them along. The leader that knows them may be the next to go.
    mutating func follow(_ osds: Int, now: UInt64) -> Bool {
        guard now >= mayFollow else { return false }
        mayFollow = now + min(UInt64(osds) * Self.pause, Self.longestPause)
        return true
    }
}

/// Finds OSDs whose disks were set back to an older copy. `JournalRecords.swift` explains how.
extension MonitorCore {
    /// Keeps how far the journal of an OSD has come, as it said last.
    func noteJournal(of osd: OSDID, _ draft: inout MapDraft) {
        guard let end = watch.reports[osd]?.statistics.journalEnd, end > draft.records.journalEnd(of: osd) ?? 0 else {
            return
        }
        draft.setRecord(MonitorRecords.journalEnd(osd), to: Bytes("\(end)"))
    }

    /// Keeps that of all OSDs that are up, with an epoch that is made for something else.
    func noteJournals(_ draft: inout MapDraft) {
        guard journals.follow(watch.reports.count, now: process.nowMilliseconds) else { return }
        for osd in watch.reports.keys.sorted() where draft.map.isUp(osd) { noteJournal(of: osd, &draft) }
    }

    /// True for the report of an OSD that is up and has said before that its journal had come further: its machine was
    /// set back with its memory, as a running virtual machine is by a snapshot. It goes down, and comes up again as one
    /// whose disk was set back.
    ///
    /// Must not be asked about reports that may be late. Below the second level, boots do not say how far the journal has
    /// come, so the OSD would go down again and again.
    func isSetBack(_ run: OSDIncarnation, _ statistics: OSDStatistics) -> Bool {
        guard map.level >= .second else { return false }
        let said = watch.reports[run.id]?.statistics.journalEnd ?? 0
        let known = max(said, records.journalEnd(of: run.id) ?? 0)
        guard statistics.journalEnd > 0, statistics.journalEnd < known else { return false }
        // Its process lives, so others wait until its leases have ended.
        want(.down(.init(run: run, reason: "its machine was set back to an earlier state", isOwnWord: true)))
        return true
    }

    /// True for a disk on which the OSD was not up last, as far as epochs tell. One that is killed as soon as it is up does not know that
    /// either.
    func knowsLess(_ boot: OSDBoot, _ record: OSDRecord) -> Bool {
        guard let known = boot.known else { return false }
        return known.epoch < record.upFrom && record.lostAt < record.upFrom
    }

    /// Has a disk that was set back come up, and says so to all groups.
    func admitOlderCopy(_ boot: OSDBoot, _ record: inout OSDRecord, _ draft: inout MapDraft) {
        record.setBackAt = draft.epoch
        // From here on that is what it has.
        draft.setRecord(MonitorRecords.journalEnd(boot.id), to: Bytes("\(boot.journalEnd)"))
        tell(
            "\(boot.id) comes back with an older copy of its disk: its groups wait for another copy that is newer",
            .warning, &draft)
    }
}
