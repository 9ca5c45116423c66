import Authentication
import CRUSH
import ClusterMap
import Wire

/// The next epoch, while changes are collected for it.
package struct MapDraft {
    /// The map with the changes so far, as the next epoch will have it.
    package private(set) var map: OSDMap
    package private(set) var increment: OSDMap.Increment { didSet { changes += 1 } }
    /// OSDs that went up or down, were added or were removed in this epoch. A second change of this kind must wait for
    /// the next epoch, so that every member sees both.
    package private(set) var settled: Set<OSDID> = []
    /// Records that only monitors see, with the changes so far.
    package private(set) var records: MonitorRecords
    private var recordChanges: [Bytes: RecordChange] = [:] { didSet { changes += 1 } }
    /// Lines for the cluster log from before this epoch. They come before the epoch's own lines.
    package var earlierLines: [LogLine] = []
    /// Increases with every change.
    package private(set) var changes = 0

    /// The previous map.
    private let base: OSDMap

    package init(after map: OSDMap, records: MonitorRecords = MonitorRecords()) {
        self.records = records
        self.map = map
        base = map
        self.map.epoch = map.epoch.next
        increment = OSDMap.Increment(epoch: map.epoch.next)
    }

    package var epoch: Epoch { increment.epoch }

    /// True when there is nothing to store.
    package var isEmpty: Bool { increment.isEmpty && recordChanges.isEmpty }

    /// Changes a record, or removes it. Only monitors ever see records.
    package mutating func setRecord(_ key: Bytes, to value: Bytes?) {
        let change = RecordChange(key: key, value: value)
        records.apply(change)
        recordChanges[key] = change
    }

    /// The keys of the records that differ from those of an earlier state of this draft, in order.
    package func changedRecords(since earlier: MapDraft) -> [Bytes] {
        recordChanges.keys.filter { records[$0] != earlier.records[$0] }.sorted()
    }

    /// Replaces the record of an OSD that does not go up or down.
    package mutating func set(_ osd: OSDID, _ record: OSDRecord) {
        precondition(map.osds[osd].map { $0.isUp == record.isUp } ?? false, "\(osd) is new, or goes up or down")
        map.osds[osd] = record
        increment.osds[osd] = record
    }

    /// Adds an OSD, or marks it up or down.
    package mutating func updateOSD(_ osd: OSDID, _ record: OSDRecord) {
        precondition(!settled.contains(osd), "\(osd) changes twice in epoch \(epoch)")
        settled.insert(osd)
        map.osds[osd] = record
        increment.osds[osd] = record
    }

    package mutating func remove(_ osd: OSDID) {
        precondition(!settled.contains(osd), "\(osd) changes twice in epoch \(epoch)")
        settled.insert(osd)
        map.osds[osd] = nil
        increment.osds[osd] = nil
        increment.removedOSDs.append(osd)
        let kinds =
            [
                MonitorRecords.divergedKey, MonitorRecords.journalEnd, MonitorRecords.diskFaultKey,
                MonitorRecords.repairCountKey, MonitorRecords.detectedClassKey, MonitorRecords.driveKey,
                MonitorRecords.slowOSDKey,
            ] as [(OSDID) -> Bytes]
        for key in kinds.map({ $0(osd) }) where records[key] != nil { setRecord(key, to: nil) }
        // Another disk may get this OSD ID, and will create its own key.
        let name = EntityName.osd(osd.rawValue)
        if records.entity(name) != nil { remove(name) }
        if records[MonitorRecords.locationKey(osd)] != nil { setRecord(MonitorRecords.locationKey(osd), to: nil) }
    }

    /// Replaces the CRUSH map. If one of its rules chooses disks, each OSD gets a disk bucket: otherwise the rule would
    /// not find it, and PGs would lack copies.
    package mutating func setCRUSH(_ crush: CRUSHMap) {
        var crush = crush
        // If the map cannot hold more buckets, it stays as it is.
        if crush.lacksDisks { try? crush.completeDisks() }
        if crush == map.crush { return }
        map.crush = crush
        increment.crush = crush
    }

    /// Changes exceptions of PGs. An empty list, or `OSDID.none` for a primary, removes the entry.
    package mutating func set(_ changes: PGExceptions) {
        map.exceptions.apply(changes)
        increment.exceptions.gather(changes)
    }

    /// Blocklists a client instance until a time of the monitors' clock, in seconds; 0 removes it from the list.
    package mutating func blocklist(_ client: UInt64, until end: UInt64) {
        map.blocklist[client] = end == 0 ? nil : end
        increment.blocklist[client] = end
        let key = MonitorRecords.address(ofBlocklisted: client)
        if end == 0, records[key] != nil { setRecord(key, to: nil) }
    }

    /// Blocklists all clients at an address until `end`; 0 removes the entry.
    package mutating func block(_ address: BlockedAddress, until end: UInt64) {
        map.blockedAddresses[address] = end == 0 ? nil : end
        increment.blockedAddresses[address] = end
    }

    package mutating func set(_ flags: MapFlags) {
        map.flags = flags
        increment.flags = flags
        // OSDs that do not know flags would see an epoch without changes. They would mistake it for one that the
        // monitor has lost, and exit.
        increment.nextPool = map.nextPool
    }

    /// Sets the voting monitors from the next epoch on; none for a monitor that continues alone.
    package mutating func set(_ monitors: [MonitorRecord]) {
        precondition(MonitorRecord.isSound(monitors), "\(monitors) are not told apart")
        map.monitors = monitors
        increment.monitors = monitors
        set(map.flags)
    }

    /// Adds a pool under the next pool ID.
    package mutating func add(_ pool: Pool) {
        precondition(pool.id == map.nextPool, "pool \(pool.id) does not have the next number")
        map.nextPool = PoolID(pool.id.rawValue + 1)
        increment.nextPool = map.nextPool
        set(pool)
    }

    /// Skips the pool IDs, and the snapshot IDs of each pool, that this many lost epochs may have allocated.
    package mutating func skipIDs(ofEpochs epochs: UInt32) {
        let count = UInt64(epochs) * UInt64(MonitorBounds.waitingChanges)
        map.nextPool = PoolID(map.nextPool.rawValue + Int64(min(count, MonitorBounds.poolsLeftOut)))
        increment.nextPool = map.nextPool
        for var pool in map.poolsInOrder {
            var snapshots = pool.snapshots ?? PoolSnapshots()
            snapshots.skip(count)
            pool.snapshots = snapshots
            set(pool)
        }
    }

    package mutating func set(_ pool: Pool) {
        map.pools[pool.id] = pool
        increment.pools.removeAll { $0.id == pool.id }
        increment.pools.append(pool)
    }

    package mutating func remove(_ pool: PoolID) {
        map.pools[pool] = nil
        increment.pools.removeAll { $0.id == pool }
        increment.removedPools.append(pool)
        map.exceptions.removeAll(of: pool)
        increment.exceptions.removeAll(of: pool)
        forgetSnapshots(of: pool)
    }

    /// The pools in which CRUSH may choose differently than before. After an upgrade, that is every pool.
    private var movedPools: [Pool] {
        let movesAll =
            increment.crush != nil || !increment.removedOSDs.isEmpty || map.flags.level != base.flags.level
            || increment.osds.contains { $0.value.reweight != base.osds[$0.key]?.reweight }
        guard !movesAll else { return map.poolsInOrder }
        return increment.pools.filter { pool in
            var before = base.pools[pool.id]
            before?.snapshots = pool.snapshots
            return before != pool
        }
    }

    /// Removes each `pg_temp` of an erasure-coded PG whose OSDs are all down. Such a PG would have no primary, whereas a
    /// replicated one falls back to its up set.
    private mutating func removeDeadTemporarySets() {
        guard !settled.isEmpty else { return }
        var changes = PGExceptions()
        for (pg, osds) in map.exceptions.temporary
        where map.pools[pg.pool]?.canShift == false && !osds.contains(where: map.isUp) {
            changes.temporary[pg] = []
        }
        if !changes.isEmpty { set(changes) }
    }

    /// Updates the exceptions, gives the increment the checksum of the resulting map, and returns the entry for the log.
    /// Throws when the increment exceeds a limit of its readers: if it were stored, no daemon could ever get past it.
    package mutating func finish() throws(WireError) -> MapLogEntry {
        let moved = movedPools
        if !moved.isEmpty { set(map.upmapChanges(of: moved, after: base, shardsPerDomain: records.shardsPerDomain)) }
        removeDeadTemporarySets()
        // OSDs mistake an epoch without changes for one that the monitor has lost. So this one contains a value that
        // has not changed.
        if increment.isEmpty, !recordChanges.isEmpty { increment.nextPool = map.nextPool }
        increment.resultChecksum = map.checksum()
        let entry = MapLogEntry(
            increment: increment.omittingRemovals(of: base).encoded, map: map,
            mayMoveGroups: increment.isEmpty || increment.mayMoveGroups(after: base),
            records: recordChanges.values.sorted { $0.key < $1.key }, monitors: increment.monitors)
        _ = try OSDMap.Increment(decoding: increment.encoded)
        return entry
    }
}
