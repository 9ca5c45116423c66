import Protocol
import Storage
import Wire

/// The PG's scrub stamps and inconsistent objects. Every member stores this.
///
/// A method that changes it returns the operations that have to be stored with the change, and has no other side
/// effects.
struct KnownDamage {
    private let pg: PGID
    private(set) var record = ScrubRecord()
    private(set) var objects: [ObjectID: InconsistentObject] = [:]

    /// A PG that was never scrubbed.
    init(of pg: PGID) { self.pg = pg }

    /// The record as it is stored.
    ///
    /// - Parameter keys: the PG's keys in a range, in order.
    init(of pg: PGID, stored keys: (_ from: Bytes, _ to: Bytes) -> [KeyValue]) throws(WireError) {
        self.pg = pg
        for pair in keys(PGKeys.scrub, PGKeys.scrubEnd) {
            var reader = ByteReader(pair.value)
            record = try ScrubRecord(from: &reader)
        }
        for pair in keys(PGKeys.inconsistentStart, PGKeys.inconsistentEnd) {
            var reader = ByteReader(pair.value)
            let found = try InconsistentObject(from: &reader)
            objects[found.object] = found
        }
    }

    /// The keys and values that store the inconsistent objects.
    var entries: [KeyValue] { objects.values.map { PGKeys.entry($0) } }

    // MARK: The list

    /// True if the member's copy is listed as bad, and another copy is good.
    func needsRepair(_ object: ObjectID, on osd: OSDID) -> Bool {
        guard let finding = objects[object], finding.good != nil else { return false }
        return finding.shards.contains { $0.osd == osd && !$0.errors.isEmpty }
    }

    /// Adds findings to the list and removes objects from it.
    mutating func updateFindings(_ findings: [InconsistentObject], forget gone: [ObjectID]) -> [Transaction.Operation] {
        for object in gone { objects[object] = nil }
        for finding in findings { objects[finding.object] = finding }
        record.serial += 1
        let entries = findings.map { PGKeys.entry($0) } + [PGKeys.entry(record)]
        return gone.map { PGKeys.removal(of: PGKeys.inconsistentKey($0), in: pg) }
            + [.setPGKeys(pg, entries: entries)]
    }

    /// Adopts the newer record of another member.
    mutating func replaceRecord(_ record: ScrubRecord, _ listed: [InconsistentObject]) -> [Transaction.Operation] {
        self.record = record
        objects = Dictionary(listed.map { ($0.object, $0) }, uniquingKeysWith: { $1 })
        return [
            .removePGKeys(pg, from: PGKeys.inconsistentStart, to: PGKeys.inconsistentEnd),
            .setPGKeys(pg, entries: listed.map { PGKeys.entry($0) } + [PGKeys.entry(record)]),
        ]
    }

    /// Records that a member's copy was replaced with one verified at its source. Returns what is left of the finding;
    /// nil if the member's copy was not listed as bad.
    mutating func recordReplacedCopy(_ object: ObjectID, on osd: OSDID) -> InconsistentObject? {
        guard var finding = objects[object] else { return nil }
        let replaced = finding.shards.indices.filter {
            finding.shards[$0].osd == osd && !finding.shards[$0].errors.isEmpty
        }
        guard !replaced.isEmpty else { return nil }
        for index in replaced { finding.shards[index].errors = [] }
        record.repaired += UInt64(replaced.count)
        return finding
    }

    // MARK: Scrubs

    /// Starts a new PG's scrub schedule now, because it has nothing to scrub yet.
    mutating func beginSchedule(at seconds: UInt64) -> Transaction.Operation {
        record.last.seconds = seconds
        record.lastDeep.seconds = seconds
        return recordUpdate()
    }

    /// Records a completed scrub.
    mutating func recordScrub(
        _ stamp: ScrubRecord.Stamp, isDeep: Bool, unlisted: UInt32, in interval: Epoch
    ) -> Transaction.Operation {
        record.last = stamp
        if isDeep { record.lastDeep = stamp }
        record.unlisted = unlisted
        // This scrub covered the whole PG, so its record must outrank an earlier primary's, however often that was
        // updated.
        record.serial = max(record.serial, UInt64(interval.rawValue) << 24)
        return recordUpdate()
    }

    private mutating func recordUpdate() -> Transaction.Operation {
        record.serial += 1
        return .setPGKeys(pg, entries: [PGKeys.entry(record)])
    }

    // MARK: Splits and merges

    /// The part that belongs to a PG that splits off.
    func part(of pg: PGID, where isOwn: (ObjectID) -> Bool) -> KnownDamage {
        var part = KnownDamage(of: pg)
        part.record = record
        part.objects = objects.filter { isOwn($0.key) }
        return part
    }

    /// After a PG split, drops the entries of objects that moved to other PGs.
    mutating func retainObjects(where isOwn: (ObjectID) -> Bool) { objects = objects.filter { isOwn($0.key) } }

    /// Combines the damage of all parts of a merged PG. The scrub times are those of the part that was scrubbed longest
    /// ago.
    mutating func merge(_ parts: [KnownDamage]) {
        self = KnownDamage(of: pg)
        if let first = parts.first {
            record = parts.dropFirst().reduce(first.record) { $0.joined(with: $1.record) }
            record.serial += 1
        }
        for part in parts { objects.merge(part.objects) { $1 } }
    }
}

extension InconsistentObject {
    /// True if there is a good copy, and every bad copy is unreadable or fails its own checksums. False if copies
    /// merely differ.
    var isCertainDamage: Bool {
        let certain: ScrubErrors = [.readError, .infoCorrupted, .attributesMismatchInfo, .omapMismatchInfo]
        return good != nil && errors.isEmpty && shards.allSatisfy { certain.isSuperset(of: $0.errors) }
    }

    /// False when all copies are intact again.
    var hasErrors: Bool { !errors.isEmpty || shards.contains { !$0.errors.isEmpty } }
}
