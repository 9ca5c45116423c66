import KeyValueStore
import Storage
import Wire

/// Keeps the `SpaceLedger` up to date: it measures what transactions change, and counts the data of earlier formats.
///
/// `CachedObject` counts the changes of its units and of its record by itself. `KeyEditor` counts omaps. All other changes
/// of an object must go through this type.
final class SpaceCounter<Device: BlockDevice, Keys: KeyValueStore> {
    private let ledger: SpaceLedger
    private let metadata: MetadataView<Keys>
    private let allocator: ExtentAllocator<Device, Keys>
    private let workingSet: WorkingSet<Device, Keys>
    private let recordsPerStep: Int
    /// True while a step of the first count waits for a load.
    private var isLoading = false
    /// The record with the last step.
    private var lastLSN: UInt64 = 0

    init(
        ledger: SpaceLedger, metadata: MetadataView<Keys>, allocator: ExtentAllocator<Device, Keys>,
        workingSet: WorkingSet<Device, Keys>, options: StoreOptions
    ) {
        recordsPerStep = options.recordsPerCountingStep
        (self.ledger, self.metadata, self.allocator, self.workingSet) = (ledger, metadata, allocator, workingSet)
    }

    func loadLedger() throws(StoreError) {
        guard allocator.hasFormat8 else { return }
        for tag in [StoreKeys.countedTag, StoreKeys.countTag] {
            try metadata.forEach(tag, removedSingly: true) { key, value throws(WireError) in
                try ledger.load(key: key, value: value)
            }
        }
    }

    // MARK: Results

    func count(in range: ObjectRange) -> SpaceCount? {
        ledger.isComplete ? addingGaps(to: ledger.count(in: range)) : nil
    }

    var countsByPool: [PoolID: SpaceCount]? { ledger.isComplete ? ledger.pools.mapValues(addingGaps) : nil }

    /// Spreads the gaps in divided units evenly over the allocated space. The share is rounded, so that the count of an
    /// idle PG seldom changes.
    private func addingGaps(to count: SpaceCount) -> SpaceCount {
        let gaps = Int64(allocator.space.units.freePartBlocks * StoreLimits.blockSize)
        var count = count
        count.allocated &+= count.allocated / 256 &* (gaps * 256 / max(1, Int64(allocator.space.usage.used) - gaps))
        return count
    }

    // MARK: Changes

    /// Counts for this object what was allocated and freed since the last call.
    @inline(__always)
    func chargeExtents(to object: @autoclosure () -> ObjectID?) {
        var change = SpaceCount()
        change.allocated = Int64(allocator.takeAllocatedChange() * StoreLimits.blockSize)
        if change.allocated != 0, let object = object() { ledger.add(change, for: object) }
    }

    /// Ends a transaction. An internal one changes the versions of only one object.
    func putChanges(_ writer: inout KeyBatchWriter) {
        chargeExtents(to: workingSet.changedObjects.first?.id)
        for object in workingSet.changedObjects { ledger.add(object.takeCountChange(), for: object.id) }
        ledger.putChanges(&writer)
    }

    /// Sets an attribute of an existing object, or with nil removes it.
    func setAttribute(_ name: Name, of object: CachedObject, to value: Bytes?) throws(StoreError) {
        if name == VersionAttributes.snapshots { object.rememberSequence() }
        let isRecounted = VersionAttributes.mayInclude(name) && ledger.covers(object.id)
        try recount(isRecounted ? object.unitsRecounted(bySetting: name, to: value) : nil, of: object) {
            if let value { object.record?.set(name, value) } else { object.record?.remove(name) }
        }
    }

    func setSize(of object: CachedObject, to size: UInt64) throws(StoreError) {
        let old = CachedObject.unitOfPartialBlock(size: object.record?.size ?? 0)
        let new = CachedObject.unitOfPartialBlock(size: size)
        let isRecounted = (old ?? new) != nil && ledger.covers(object.id)
        try recount(isRecounted ? [old, old == new ? nil : new].compactMap { $0 } : nil, of: object) {
            object.record?.size = size
        }
    }

    /// Counts the data of these units before and after a change.
    @inline(__always)
    private func recount(_ indices: [Int]?, of object: CachedObject, _ change: () -> Void) throws(StoreError) {
        guard let indices else { return change() }
        try workingSet.loadUnits(covering: indices, of: object)
        object.countChange.add(object.dataCount(ofUnits: indices), times: -1)
        change()
        object.countChange.add(object.dataCount(ofUnits: indices))
    }

    // MARK: The first count

    var isCounting: Bool { !ledger.isComplete && allocator.hasFormat8 }

    var uncountedBytes: UInt64 {
        let counted = UInt64(clamping: ledger.pools.values.reduce(0) { $0 &+ $1.allocated })
        return isCounting ? max(allocator.space.usage.used, counted) - counted : 0
    }

    func isStepDue(committedLSN: UInt64) -> Bool { !isLoading && lastLSN <= committedLSN }

    /// The next objects to count, each with all its versions; nil if the load must complete first.
    func nextStep(with load: Load) throws(StoreError) -> [[CachedObject]]? {
        defer { isLoading = load.outstanding > 0 }
        var objects: [[CachedObject]] = []
        for id in try listNextVersions() {
            guard let version = try workingSet.prefetchIfMissing(id, units: CachedObject.allUnits, load) else {
                continue
            }
            if objects.last?[0].id.isSameObject(as: id) != true { objects.append([]) }
            objects[objects.count - 1].append(version)
        }
        return load.outstanding == 0 ? objects : nil
    }

    private func listNextVersions() throws(StoreError) -> [ObjectID] {
        let all = Bytes([StoreKeys.objectTag])
        var (versions, records) = ([ObjectID](), 0)
        try metadata.forEach(from: ledger.lastCounted.map(StoreKeys.object) ?? all, to: StoreKeys.end(ofPrefix: all)) {
            key, value throws(WireError) in
            let id = try StoreKeys.objectID(key)
            guard ledger.covers(id) || records < recordsPerStep || versions.last?.isSameObject(as: id) == true
            else { return false }
            if !ledger.covers(id) { versions.append(id) }
            let record = try ObjectRecord(value)
            records += CachedObject.unitIndices(offset: 0, length: record.size).count
            // An omap is scanned whole, and its size is not known yet.
            records += record.mayHaveOmap ? recordsPerStep / 8 + 1 : 4
            return true
        }
        return versions
    }

    /// Counts the objects of a step. Without any, the count is complete.
    func count(_ objects: [[CachedObject]], _ batch: Batch, _ writer: inout KeyBatchWriter) throws(StoreError) {
        ledger.advance(through: objects.last?[0].id, &writer)
        for versions in objects { ledger.add(try count(of: versions), for: versions[0].id) }
        ledger.putChanges(&writer)
        lastLSN = batch.lsn
    }

    private func count(of versions: [CachedObject]) throws(StoreError) -> SpaceCount {
        var count = SpaceCount()
        var extents: Set<UnitExtent> = []
        for version in versions {
            count.objects += 1
            count.metadata += Int64(version.recordBytes)
            count.add(version.contentCount)
            for index in 0..<version.unitCount { version.unit(index)?.forEachExtent { extents.insert($0) } }
            guard version.record?.mayHaveOmap == true else { continue }
            let prefix = StoreKeys.omap(version.number, .empty)
            count.omap += try metadata.bytes(from: prefix, to: StoreKeys.end(ofPrefix: prefix))
        }
        count.allocated = extents.reduce(0) { $0 + Int64($1.count) } * Int64(StoreLimits.blockSize)
        return count
    }
}
