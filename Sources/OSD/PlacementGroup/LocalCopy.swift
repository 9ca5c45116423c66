import Protocol
import Storage
import Wire

/// This member's stored copy of the PG: the info, the log, and the missing objects. Only this type changes them, so
/// they always agree.
///
/// A method that changes the copy returns the operations that have to be stored with the change, and has no other side
/// effects.
final class LocalCopy {
    /// The state of the copy. Its last update, log tail and count of missing objects match the log and `missing`.
    private(set) var info: PGInfo
    /// The newest operations, and the requests that made them.
    private(set) var log = PGLog()
    /// The objects whose local version is absent or differs from the version in the log.
    private(set) var missing: MissingSet = [:]
    /// The changes that have left the log since the PG was clean.
    private(set) var history = ChangeHistory()
    /// Everything up to here is durable.
    private(set) var committedThrough = Version.zero
    /// Partly received objects, each with the space that its remaining parts may need.
    private(set) var arriving: [ObjectID: Int] = [:]

    private var pg: PGID { info.group }

    init(of pg: PGID, cutAt epoch: Epoch) { info = PGInfo(group: pg, cutAt: epoch) }

    /// Becomes the copy of a member that has nothing.
    func reset(of pg: PGID, cutAt epoch: Epoch) {
        (info, log, missing, committedThrough, arriving) = (PGInfo(group: pg, cutAt: epoch), PGLog(), [:], .zero, [:])
        history = ChangeHistory()
    }

    /// Reads the copy from the store. False when there is none.
    ///
    /// - Parameter keys: the PG's keys in a range, in order.
    func load(from keys: (_ from: Bytes, _ to: Bytes) -> [KeyValue]) throws(WireError) -> Bool {
        guard let first = keys(PGKeys.info, PGKeys.logStart).first else { return false }
        var reader = ByteReader(first.value)
        info = try PGInfo(from: &reader)
        log = PGLog(tail: info.logTail)
        for pair in keys(PGKeys.requestsStart, PGKeys.requestsEnd) {
            let records = try PGKeys.requests(from: pair.value)
            log.remember(PGLog.DupBatch(upTo: try PGKeys.decodeVersion(pair.key), requests: records))
        }
        for pair in keys(PGKeys.logStart, PGKeys.logEnd) {
            var reader = ByteReader(pair.value)
            log.append(try LogEntry(from: &reader))
        }
        for pair in keys(PGKeys.missingStart, PGKeys.missingEnd) {
            var reader = ByteReader(pair.value)
            let missingItem = try MissingObject(from: &reader)
            missing[missingItem.object] = missingItem
        }
        for pair in keys(PGKeys.historyStart, PGKeys.historyEnd) { try history.load(pair) }
        return true
    }

    /// Call this once all keys were read without a store error. Each write stores its log entry, but the info is only
    /// stored with other changes, so it may be older than the log.
    func reconcileInfoWithLog() {
        precondition(
            log.head >= info.lastUpdate, "PG \(pg): log ends at \(log.head), info says \(info.lastUpdate)")
        info.lastUpdate = log.head
        committedThrough = log.head
        // Release 0.10 could store a count that was too low.
        info.missingCount = UInt32(missing.count)
    }

    /// Checks the cheap invariants, which hold after every event.
    func checkInvariants() {
        precondition(
            log.head == info.lastUpdate && log.tail == info.logTail,
            "PG \(pg): log \(log.tail)..\(log.head), info \(info.logTail)..\(info.lastUpdate)")
        precondition(
            missing.count == Int(info.missingCount), "PG \(pg): \(missing.count) objects missing, \(info)")
        precondition(committedThrough <= info.lastUpdate, "group \(pg) committed \(committedThrough) of \(info)")
    }

    /// The operation that stores the current info.
    var infoUpdate: Transaction.Operation { .setPGKeys(pg, entries: [PGKeys.entry(info)]) }

    /// Everything up to a version is durable.
    func markCommitted(through version: Version) { committedThrough = version }

    /// Forgets all incoming pushes at the end of an interval, because their remaining parts will not arrive.
    func endInterval() { arriving.removeAll() }

    // MARK: The log

    /// Logs entries in the transaction that makes the changes they describe.
    @inline(__always)
    func append(_ entries: some Collection<LogEntry>, to transaction: inout Transaction) {
        for entry in entries {
            append(entry)
            if let before = transaction.logEntry {
                transaction.operations.append(.setPGKeys(pg, entries: [before.entry]))
            }
            transaction.logEntry = (pg, PGKeys.entry(entry))
        }
    }

    /// Logs an entry that the caller stores.
    func append(_ entry: LogEntry) {
        log.append(entry)
        info.lastUpdate = entry.version
    }

    /// Trims the log; the caller has to store the info, too. The trimmed entries' requests are kept longer, to detect
    /// duplicates.
    func trimLog(to version: Version, requestsKept: Int) -> [Transaction.Operation] {
        let (added, dropped) = log.trim(to: version, requestsKept: requestsKept)
        info.logTail = log.tail
        var steps: [Transaction.Operation] = [
            .removePGKeys(pg, from: PGKeys.logStart, to: PGKeys.logKeyAfter(version))
        ]
        steps += dropped.map { PGKeys.removal(of: PGKeys.requests($0), in: pg) }
        if let added { steps.append(.setPGKeys(pg, entries: [PGKeys.entry(added)])) }
        return steps
    }

    /// Adds the entries that are about to be trimmed to the history. Each operation fits into a transaction.
    func recordHistory(through version: Version) -> [Transaction.Operation] {
        history.add(log.entries.lazy.prefix { $0.version <= version }).map { .setPGKeys(pg, entries: $0) }
    }

    /// Adds dups: requests that are older than the log's tail.
    func addDups(_ batch: PGLog.DupBatch) -> Transaction.Operation {
        log.remember(batch)
        return .setPGKeys(pg, entries: [PGKeys.entry(batch)])
    }

    /// Adopts the authoritative history; the caller has to store the info, too.
    func applyActivation(_ activation: Activation) -> [Transaction.Operation] {
        var steps: [Transaction.Operation] = []
        var keys: [KeyValue] = []
        if activation.info.lastBackfill == .nothing {
            // The copy will be compared object by object, so its old log is meaningless.
            log = PGLog(tail: activation.info.logTail)
            steps.append(.removePGKeys(pg, from: PGKeys.logStart, to: PGKeys.logEnd))
            steps.append(.removePGKeys(pg, from: PGKeys.requestsStart, to: PGKeys.requestsEnd))
            if !activation.requests.isEmpty {
                let batch = PGLog.DupBatch(upTo: log.tail, requests: activation.requests)
                log.remember(batch)
                keys.append(PGKeys.entry(batch))
            }
        } else {
            precondition(
                activation.rewindTo >= log.tail, "PG \(pg): rewind to \(activation.rewindTo) behind \(log.tail)")
            log.rewind(to: activation.rewindTo)
            steps.append(
                .removePGKeys(pg, from: PGKeys.logKeyAfter(activation.rewindTo), to: PGKeys.logEnd))
        }
        for entry in activation.entries where entry.version > log.head { log.append(entry) }
        steps.append(.removePGKeys(pg, from: PGKeys.missingStart, to: PGKeys.missingEnd))
        info = activation.info
        info.logTail = log.tail
        precondition(log.head == info.lastUpdate, "group \(pg): activated \(info), log ends at \(log.head)")
        setMissing(Dictionary(activation.missing.map { ($0.object, $0) }, uniquingKeysWith: { $1 }))
        arriving.removeAll()
        committedThrough = min(committedThrough, info.lastUpdate)
        keys += activation.entries.map { PGKeys.entry($0) } + activation.missing.map { PGKeys.entry($0) }
        steps.append(.setPGKeys(pg, entries: keys))
        return steps
    }

    // MARK: What is missing

    private func setMissing(_ next: MissingSet) {
        missing = next
        info.missingCount = UInt32(missing.count)
    }

    private func addToMissingSet(_ missingItem: MissingObject) {
        missing[missingItem.object] = missingItem
        info.missingCount = UInt32(missing.count)
    }

    /// Adds the object to the missing set, or changes the version that is needed.
    func markMissing(_ missingItem: MissingObject) -> Transaction.Operation {
        addToMissingSet(missingItem)
        return .setPGKeys(pg, entries: [PGKeys.entry(missingItem), PGKeys.entry(info)])
    }

    /// Marks the object missing, because its log entry came without data.
    func markMissing(resultOf entry: LogEntry) -> Transaction.Operation {
        let have = missing[entry.object]?.have ?? entry.prior
        return markMissing(MissingObject(object: entry.object, need: entry.version, have: have))
    }

    /// Removes the object from the missing set: the copy has the right version, or no longer needs the object.
    func clearMissing(_ object: ObjectID) -> [Transaction.Operation] {
        arriving[object] = nil
        guard missing.removeValue(forKey: object) != nil else { return [] }
        info.missingCount = UInt32(missing.count)
        return [PGKeys.removal(of: PGKeys.missing(object), in: pg), infoUpdate]
    }

    /// Records that the first part of a pushed object is stored. The partial data is not a valid version, so the object
    /// now counts as missing, with no local version. Objects beyond the backfill position need no record, because
    /// backfill compares them anyway.
    func beginIncomingPush(of object: ObjectID, need: Version, taking space: Int) -> [Transaction.Operation] {
        arriving[object] = space
        let missingItem = missing[object]
        guard missingItem?.have != .zero, missingItem != nil || info.lastBackfill.covers(object) else { return [] }
        return [markMissing(MissingObject(object: object, need: missingItem?.need ?? need, have: .zero))]
    }

    /// Deducts a received part from the space that the object still needs.
    func continueIncomingPush(of object: ObjectID, taking bytes: Int) {
        arriving[object] = arriving[object].map { max(0, $0 - bytes) }
    }

    /// The outdated copy of a missing object is removed.
    func discardOutdated(_ object: ObjectID) -> [Transaction.Operation] {
        guard let missingItem = missing[object] else { return [] }
        return [markMissing(MissingObject(object: object, need: missingItem.need, have: .zero))]
    }

    /// Abandons a partly received object. Parts that arrive later must not be added to its stored data.
    func abortIncomingPush(of object: ObjectID) { arriving[object] = nil }

    /// Records that the copy is valid up to `position`, except for the objects in `missingItems`. The position and the
    /// missing objects are stored together. Otherwise a missing object would look as if it had never existed.
    func advanceBackfill(to position: BackfillPosition, except missingItems: [MissingObject])
        -> Transaction.Operation
    {
        info.lastBackfill = position
        for object in missingItems { addToMissingSet(object) }
        return .setPGKeys(pg, entries: missingItems.map { PGKeys.entry($0) } + [PGKeys.entry(info)])
    }

    // MARK: What all members know

    /// Records `last_epoch_started`: all members have stored the interval's activation. Nil if already recorded.
    func recordLastEpochStarted(_ interval: Epoch) -> Transaction.Operation? {
        guard interval > info.historyLastEpochStarted else { return nil }
        info.historyLastEpochStarted = interval
        return infoUpdate
    }

    /// Records `last_epoch_clean`: every copy was complete in the interval, and on the right OSD. Nil if already
    /// recorded.
    func markClean(_ interval: Epoch) -> [Transaction.Operation]? {
        guard interval > info.historyLastEpochClean else { return nil }
        info.historyLastEpochClean = interval
        return dropHistory() + [infoUpdate]
    }

    private func dropHistory() -> [Transaction.Operation] {
        guard !exchange(&history, with: ChangeHistory()).isEmpty else { return [] }
        return [.removePGKeys(pg, from: PGKeys.historyStart, to: PGKeys.historyEnd)]
    }

    // MARK: Removal, splits and merges

    /// Makes this an empty copy that is being backfilled, before its objects are removed. So it is never mistaken for a
    /// valid copy.
    func beginRemoval() -> [Transaction.Operation] {
        let (before, steps) = (info, dropHistory())
        reset(of: pg, cutAt: before.cutAt)
        info.lastBackfill = .nothing
        info.historyLastEpochStarted = before.historyLastEpochStarted
        info.historyLastEpochClean = before.historyLastEpochClean
        return steps + [
            .removePGKeys(pg, from: PGKeys.logStart, to: PGKeys.snapsStart),
            .removePGKeys(pg, from: PGKeys.trimmedStart, to: PGKeys.trimmedEnd),
            infoUpdate,
        ]
    }

    /// Becomes the part of another copy that belongs to a PG that splits off.
    func takePart(of whole: LocalCopy, for pg: PGID, at epoch: Epoch, where isOwn: (ObjectID) -> Bool) {
        (info, log, missing, committedThrough) = (whole.info, whole.log, whole.missing, whole.committedThrough)
        info.group = pg
        shrinkAfterSplit(at: epoch, where: isOwn)
    }

    /// After a PG split at `epoch`, drops everything that moved to other PGs.
    func shrinkAfterSplit(at epoch: Epoch, where isOwn: (ObjectID) -> Bool) {
        log = log.part(where: isOwn)
        info.cutAt = epoch
        arriving.removeAll()
        setMissing(missing.filter { isOwn($0.key) })
    }

    /// Turns this copy into the result of a PG merge. The log is empty, and its tail is newer than every version of the
    /// merged PGs.
    ///
    /// - Parameter parts: all copies that make up the merged PG; nil if it must be compared object by object.
    func mergeCopies(_ parts: [LocalCopy]?, at version: Version) {
        log = PGLog(tail: version)
        if info.isEmpty { info = PGInfo(group: pg, cutAt: version.epoch) }
        info.cutAt = version.epoch
        (info.lastUpdate, info.logTail) = (version, version)
        info.lastBackfill = parts == nil ? .nothing : .complete
        setMissing(parts?.reduce(into: [:]) { $0.merge($1.missing) { $1 } } ?? [:])
        committedThrough = version
    }
}
