import Protocol
import Storage
import Wire

/// The size of one or more versions of objects.
struct VersionBytes {
    /// The sum of their sizes.
    var whole: UInt64 = 0
    /// The bytes that each version shares with the next older one.
    var shared: UInt64 = 0
    /// In an erasure-coded pool, the bytes that are not in shards.
    var replicated: UInt64 = 0
    /// In an erasure-coded pool, the bytes in shards, without those that a version shares with the next older one.
    var coded: UInt64 = 0

    /// The bytes that are not shared.
    var own: UInt64 { whole - min(whole, shared) }

    mutating func add(_ other: VersionBytes) {
        whole &+= other.whole
        shared &+= other.shared
        replicated &+= other.replicated
        coded &+= other.coded
    }

    mutating func subtract(_ other: VersionBytes) {
        whole -= min(whole, other.whole)
        shared -= min(shared, other.shared)
        replicated -= min(replicated, other.replicated)
        coded -= min(coded, other.coded)
    }
}

/// How many objects a PG has, and their sizes, for a store that does not count its space. The primary counts them in the
/// background when it begins to serve, and updates the count with every write from then on.
struct ObjectTotals {
    private var objects: UInt64 = 0
    private var bytes = VersionBytes()
    /// Everything up to this object is counted.
    private(set) var cursor: ObjectID?
    private(set) var isDone = false
    /// The result of the previous count.
    private var last: (objects: UInt64, bytes: VersionBytes)?

    init() {}

    /// A new count of the same objects.
    init(after before: ObjectTotals) {
        last = before.last
        if before.isDone { last = (before.objects, before.bytes) }
    }

    /// The totals to report. The previous count stays valid until this one is complete. Otherwise a pool would seem to
    /// gain free space each time one of its PGs was scrubbed.
    var reported: (objects: UInt64, bytes: VersionBytes) {
        if !isDone, let last { return last }
        return (objects, bytes)
    }

    /// True while `reported` is the beginning of a first count.
    var isPartial: Bool { !isDone && last == nil }

    /// True if the object has been counted, so that a change to it must update the totals.
    func hasCounted(_ object: ObjectID) -> Bool { isDone || cursor.map { object <= $0 } ?? false }

    /// Adds the next objects, with `details` if more than their sizes is known.
    mutating func add(_ count: ObjectCount, details: VersionBytes? = nil) {
        objects += UInt64(count.objects)
        bytes.add(details ?? VersionBytes(whole: count.bytes))
        if let last = count.last { cursor = last } else { isDone = true }
    }

    /// Updates the totals for an object that was already counted. Nil means that the object does not exist.
    mutating func recordChange(from before: VersionBytes?, to after: VersionBytes?) {
        if let before {
            objects -= min(objects, 1)
            bytes.subtract(before)
        }
        if let after {
            objects += 1
            bytes.add(after)
        }
    }
}

/// Takes the counts of the PG from the store. Until that has any, it counts the objects in steps between other work.
final class ObjectCounter<Host: PGHost>: PGComponent<Host> {
    /// The size of the PG, as far as the primary has counted.
    private(set) var totals = ObjectTotals()

    /// Forgets all counts, because the PG covers other objects now.
    func reset() { totals = ObjectTotals() }

    /// Ends the count with the interval, because another primary may change many objects.
    func cancel() { totals = isPrimary ? ObjectTotals(after: totals) : ObjectTotals() }

    func recordChange(from before: VersionBytes?, to after: VersionBytes?) {
        totals.recordChange(from: before, to: after)
    }

    /// Starts a new count, in steps.
    func startCountingObjects() {
        guard host.space(in: range) == nil else { return reset() }
        totals = ObjectTotals(after: totals)
        host.requestScrubStep(for: slot, isUrgent: false)
    }

    /// The counts to report. They are zero and partial until the PG is activated.
    var reported: (objects: UInt64, bytes: VersionBytes, details: CountDetails) {
        var details = CountDetails(bits: UInt8(range.bits))
        details.missing = UInt64(missing.count)
        guard isActivated, let count = host.space(in: range) else {
            details.isPartial = !isActivated || totals.isPartial
            return isActivated
                ? (totals.reported.objects, totals.reported.bytes, details) : (0, VersionBytes(), details)
        }
        details.isMeasured = true
        details.allocatedBytes = UInt64(clamping: count.allocated)
        (details.metadataBytes, details.omapBytes) = (UInt64(clamping: count.metadata), UInt64(clamping: count.omap))
        let (data, coded) = (UInt64(clamping: count.data), UInt64(clamping: count.coded))
        let bytes = VersionBytes(whole: data, replicated: data - min(data, coded), coded: coded)
        return (UInt64(clamping: count.objects), bytes, details)
    }

    func continueCountingObjects() {
        guard isActivated, !totals.isDone, host.space(in: range) == nil else { return }
        if !snapIndex.isEmpty || isErasureCoded {
            countVersions()
        } else {
            totals.add(host.count(in: range, after: totals.cursor, limit: ScrubLimits.counted))
        }
        if !totals.isDone { host.requestScrubStep(for: slot, isUrgent: false) }
    }

    /// Counts the next objects of a PG with snapshots or layouts, for which more has to be read.
    private func countVersions() {
        let objects = host.objects(in: range, after: totals.cursor, limit: ScrubLimits.countedVersions)
        var sum = VersionBytes()
        for object in objects { sum.add(store.versionBytes(of: object) ?? VersionBytes()) }
        var count = ObjectCount()
        (count.objects, count.bytes) = (objects.count, sum.whole)
        if objects.count == ScrubLimits.countedVersions { count.last = objects.last }
        totals.add(count, details: sum)
    }

    /// Estimates how many objects come after `reached`, assuming that hashes are spread evenly.
    func estimatedObjects(after reached: ObjectID?, of objects: UInt64) -> UInt64 {
        guard let reached else { return objects }
        let whole = UInt64(range.lastReversedHash - range.firstReversedHash) + 1
        let left = UInt64(range.lastReversedHash - min(reached.reversedHash, range.lastReversedHash))
        return (objects.multipliedFullWidth(by: left).low / whole)
    }
}
