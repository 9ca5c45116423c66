import Protocol
import Wire

/// OSDs whose disks were rolled back to an older copy, for example to a snapshot of their host. Such a disk lacks
/// writes that it has acknowledged, and does not know it.
///
/// Records in the journal of a store have numbers that only rise. OSDs report the newest number, and monitors store it:
/// for an OSD that is marked down, for all OSDs with an epoch that is created anyway, and for all once an hour. An OSD
/// that comes up with a lower number was rolled back. It serves like others, but PGs do not rely on it for what was
/// written: they wait for another copy, or for `osd lost`. Copies that are newer than the last stored number are not
/// recognised.
extension MonitorRecords {
    package static func journalEnd(_ osd: OSDID) -> Bytes { Bytes("osd-journal/\(osd.rawValue)") }

    /// Whether the disk of an OSD lacks records that it had; nil if that is unknown.
    package func hasLostRecords(_ boot: OSDBoot) -> Bool? {
        guard boot.journalEnd > 0, let known = journalEnd(of: boot.id) else { return nil }
        return boot.journalEnd < known
    }

    package func journalEnd(of osd: OSDID) -> UInt64? {
        self[Self.journalEnd(osd)].flatMap { UInt64(String($0)) }
    }
}

extension MapDraft {
    /// Forgets an OSD's journal position, so that an older copy of its disk is accepted.
    package mutating func forgetJournal(of osd: OSDID) {
        let key = MonitorRecords.journalEnd(osd)
        if records[key] != nil { setRecord(key, to: nil) }
    }
}
