import ClusterMap
import KeyValueStore
import Protocol
import Wire

/// Data for a monitor's disk: one atomic commit, durable when it is complete.
package struct MonitorWrite: Sendable {
    /// The changes.
    package var batch: KeyBatch
    /// The newest epoch in the batch, which is also recorded outside the store; nil if it has none.
    package var newest: Epoch?
    /// True if the store's write-ahead log should be flushed afterwards, space permitting. A damaged record in that log
    /// makes all later records unreadable, so records must not stay there for months.
    package var isFlushed = false
}

/// Why the stored maps cannot be used, in one line.
package struct MapLogError: Error, Hashable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// The cluster map as a log of epochs in an ordered store. Every epoch that may have moved a PG stays: an OSD derives
/// the past intervals of its PGs from these, however long it was down. Other old epochs are replaced by an `EpochGap`.
///
/// | key | value |
/// |---|---|
/// | `m/identity` | cluster id, monitor's name; its version refuses programs that could not vote here |
/// | `m/last` | u32 newest epoch, u32 the last epoch until then that may have moved PGs |
/// | `m/full/` + u32 big-endian epoch | CRC-32C, encoded map: epoch 1 and every `MonitorBounds.epochsBetweenFullMaps`th |
/// | `m/moved/` + u32 big-endian epoch | CRC-32C, u32 as in `m/last`: beside each whole map but the first |
/// | `m/increment/` + u32 big-endian epoch | CRC-32C, encoded increment: every epoch from 2, unless it is dropped |
/// | `m/gap/` + first and last dropped epoch, each u32 big-endian | CRC-32C, `EpochGap`: from level 12 |
/// | `m/record/` + key | CRC-32C, value: what `MonitorRecords` has at the newest epoch |
/// | `m/change/` + u32 big-endian epoch | CRC-32C, the records that changed with the epoch: each key, and its value if it has one |
/// | `m/changes` | u32 the epoch until which the log has all changes of records |
///
/// An epoch is one atomic durable commit of its increment, `m/last`, its records, and its full map if it has one. So
/// the log lacks no epoch, wherever a failure cuts it off.
package final class MapLog {
    /// The cluster whose maps these are.
    package let cluster: UniqueID
    /// The monitor's own name.
    package let name: String
    /// The newest epoch stored.
    package private(set) var last: Epoch
    /// The newest epoch passed to `prepare`.
    private var end: Epoch
    /// The last epoch up to `end` that may have moved PGs.
    private var lastMove: Epoch
    /// The version of the identity on disk. Programs that do not know this version refuse the store.
    private var version: UInt8
    var gaps = GapTable()
    let store: any KeyValueStore
    private static let fullMapInterval = MonitorBounds.epochsBetweenFullMaps

    private init(
        store: any KeyValueStore, cluster: UniqueID, name: String, last: Epoch, lastMove: Epoch, version: UInt8
    ) {
        self.store = store
        self.version = version
        self.cluster = cluster
        self.name = name
        self.last = last
        end = last
        self.lastMove = lastMove
    }

    // MARK: Creating and opening

    /// Creates the log of a new cluster with its first map, durable when this returns. Refuses a store that already has
    /// a log. `joins` is true when the cluster has other monitors.
    package static func create(
        in store: any KeyValueStore, name: String, firstMap map: OSDMap, joins: Bool = false
    ) throws(MapLogError) -> MapLog {
        precondition(map.epoch == Epoch(1), "the first map has epoch \(map.epoch)")
        guard (1...MonitorBounds.name).contains(name.utf8.count) else {
            throw MapLogError("the name of a monitor has 1 to \(MonitorBounds.name) bytes, '\(name)' does not")
        }
        if let other = try open(store) {
            throw MapLogError("monitor '\(other.name)' of cluster \(other.cluster) already exists")
        }
        var batch = KeyBatchWriter()
        let version = requiredIdentityVersion(of: map, isAlone: !joins && map.monitors.isEmpty)
        batch.put(Key.identity, encodeIdentity(map.cluster, name, version))
        batch.put(Key.last, encodeNewestEpoch(map.epoch, lastMove: map.epoch))
        batch.put(Key.full(map.epoch), withChecksum(map.encoded))
        batch.put(Key.changes, encodeEpoch(map.epoch))
        let log = MapLog(
            store: store, cluster: map.cluster, name: name, last: map.epoch, lastMove: map.epoch, version: version)
        try log.write(batch.finish())
        return log
    }

    /// The log in `store`; nil when there is none.
    package static func open(_ store: any KeyValueStore) throws(MapLogError) -> MapLog? {
        guard let identity = try value(Key.identity, in: store) else { return nil }
        guard let lastBytes = try value(Key.last, in: store) else {
            throw MapLogError("the monitor's store has no newest epoch: it is damaged")
        }
        let log: MapLog
        do throws(WireError) {
            let (cluster, name, version) = try decodeIdentity(identity)
            var lastReader = ByteReader(lastBytes)
            let last = Epoch(try lastReader.readU32())
            // Older logs do not store `lastMove`.
            let lastMove = lastReader.remaining > 0 ? Epoch(try lastReader.readU32()) : last
            log = MapLog(
                store: store, cluster: cluster, name: name, last: last, lastMove: lastMove, version: version)
        } catch {
            throw MapLogError("the monitor's store cannot be read: \(error)")
        }
        log.gaps = try GapTable(in: store)
        try log.relogAllRecordsIfNeeded()
        return log
    }

    /// The identity version that a release must support to vote with this map. It is 2 if other monitors vote too,
    /// because releases that support only one monitor would decide alone. From `FormatLevel` 2 on, it is one more than
    /// the level.
    private static func requiredIdentityVersion(of map: OSDMap, isAlone: Bool) -> UInt8 {
        map.supports(.levelsInQuorum) ? map.level.rawValue + 1 : isAlone ? 1 : 2
    }

    private static func encodeIdentity(_ cluster: UniqueID, _ name: String, _ version: UInt8) -> Bytes {
        Bytes.encoding { writer in
            writer.versioned(version, compatible: version) { w in
                cluster.encode(into: &w)
                w.writeString(name)
            }
        }
    }

    private static func decodeIdentity(
        _ identity: Bytes
    ) throws(WireError) -> (cluster: UniqueID, name: String, version: UInt8) {
        var reader = ByteReader(identity)
        let newest = FormatLevel.newest.rawValue + 1
        return try reader.versioned("monitor identity", supported: newest) { r, version throws(WireError) in
            (try UniqueID(from: &r), try r.readString(atMost: MonitorBounds.name), version)
        }
    }

    /// The name of the monitor whose log is in a store that is not open; nil without a log. `value` looks up keys.
    static func readMonitorName(_ value: (Bytes) throws -> Bytes?) throws -> String? {
        try value(Key.identity).map { try decodeIdentity($0).name }
    }

    /// Earlier releases do not log record changes, and one may have run on this store in between. In that case, logs
    /// all present and all removed records as changes of the newest epoch, so that other monitors learn them.
    private func relogAllRecordsIfNeeded() throws(MapLogError) {
        if let noted = try Self.value(Key.changes, in: store), (try? Self.decodeEpoch(noted)) == last { return }
        var known: Set<Bytes> = [], epochs: [Epoch] = []
        do throws(KeyValueError) {
            try store.scan(from: Key.change(Epoch(0)), to: Key.change(last.next)) { key, _ in
                var reader = ByteReader(key[(key.count - 4)..<key.count])
                if let number = try? reader.readU32() { epochs.append(Epoch(number.byteSwapped)) }
                return true
            }
        } catch { throw MapLogError(error.description) }
        for epoch in epochs { known.formUnion(try changes(of: epoch).map(\.key)) }
        let records = try records().all
        let gone = known.subtracting(records.map(\.key)).sorted().map { RecordChange(key: $0, value: nil) }
        var batch = KeyBatchWriter()
        batch.put(Key.changes, Self.encodeEpoch(last))
        if !records.isEmpty || !gone.isEmpty {
            batch.put(Key.change(last), Self.withChecksum(Self.encoded(gone + records)))
        }
        try write(batch.finish())
    }

    private static func encodeEpoch(_ epoch: Epoch) -> Bytes {
        Bytes.encoding(capacity: 4) { $0.writeU32(epoch.rawValue) }
    }

    /// The newest epoch of the log in a store that is not open; none without a log. `value` looks up keys.
    static func newestEpoch(_ value: (Bytes) throws -> Bytes?) throws -> Epoch {
        guard let bytes = try value(Key.last) else { return .none }
        return try decodeEpoch(bytes)
    }

    private static func decodeEpoch(_ bytes: Bytes) throws(WireError) -> Epoch {
        var reader = ByteReader(bytes)
        return Epoch(try reader.readU32())
    }

    package func newestMap() throws(MapLogError) -> OSDMap { try rebuildMap(at: last) }

    /// Computes a map from the full map before it and the increments in between, each verified by its checksum.
    func rebuildMap(at last: Epoch) throws(MapLogError) -> OSDMap {
        var epoch = last.rawValue - last.rawValue % Self.fullMapInterval
        if epoch == 0 { epoch = 1 }
        var map = try decodeMap(fullMap(Epoch(epoch)), epoch: Epoch(epoch))
        while map.epoch < last {
            let bytes = try increment(map.epoch.next)
            do {
                map = try map.applying(try OSDMap.Increment(decoding: bytes))
            } catch {
                throw MapLogError("epoch \(map.epoch.next) of the monitor's store does not apply: \(error)")
            }
        }
        return map
    }

    /// The records at the newest epoch; none in logs of earlier versions.
    package func records() throws(MapLogError) -> MonitorRecords {
        var keys: [Bytes] = []
        do throws(KeyValueError) {
            try store.scan(from: Key.records, to: Key.recordsEnd) { key, _ in
                keys.append(Bytes(key.array))
                return true
            }
        } catch {
            throw MapLogError(error.description)
        }
        var values: [Bytes: Bytes] = [:]
        for key in keys { values[key[Key.records.count..<key.count]] = try readVerified(key, "a record").compacted() }
        return MonitorRecords(values)
    }

    private func decodeMap(_ bytes: Bytes, epoch: Epoch) throws(MapLogError) -> OSDMap {
        do throws(WireError) {
            let map = try OSDMap(decoding: bytes)
            guard map.epoch == epoch, map.cluster == cluster else {
                throw WireError("it is of another epoch or cluster")
            }
            return map
        } catch {
            throw MapLogError("the map of epoch \(epoch) in the monitor's store is damaged: \(error)")
        }
    }

    // MARK: Read and append

    /// Stores the next epoch; durable when this returns.
    package func append(_ entry: MapLogEntry) throws(MapLogError) {
        let prepared = prepare([entry])
        try write(prepared.batch)
        markDurable(entry.epoch)
        if prepared.isFlushed { try? store.flush() }
    }

    /// Prepares the next epochs as one write. They are in the log when that write is durable and `markDurable` was
    /// called. Later epochs may be prepared before that.
    func prepare(_ entries: [MapLogEntry]) -> MonitorWrite {
        var batch = KeyBatchWriter(capacity: entries.reduce(256) { $0 + $1.increment.count })
        let before = end
        for entry in entries {
            precondition(entry.epoch == end.next, "epoch \(entry.epoch) does not follow \(end)")
            lastMove = Self.put(entry, after: lastMove, into: &batch)
            end = entry.epoch
            let needed = Self.requiredIdentityVersion(of: entry.map, isAlone: entry.map.monitors.isEmpty)
            if needed > version {
                version = needed
                batch.put(Key.identity, Self.encodeIdentity(cluster, name, version))
            }
        }
        let isFlushed = end.rawValue / Self.fullMapInterval > before.rawValue / Self.fullMapInterval
        return MonitorWrite(batch: batch.finish(), newest: end, isFlushed: isFlushed)
    }

    /// Prepares epochs that another monitor has dropped. `entry` is the last of them.
    func prepare(_ gap: EpochGap, endingIn entry: MapLogEntry) -> MonitorWrite {
        precondition(gap.after == end && gap.end == entry.epoch, "a gap after \(gap.after) does not follow \(end)")
        var batch = KeyBatchWriter()
        Self.putState(after: entry, lastMove: lastMove, into: &batch)
        put(gap, into: &batch)
        end = gap.end
        return MonitorWrite(batch: batch.finish(), newest: end, isFlushed: true)
    }

    /// Records that everything up to this epoch is durable.
    func markDurable(_ epoch: Epoch) {
        precondition(
            last < epoch && epoch <= end,
            "epoch \(epoch) is stored after \(last), but epochs are prepared only up to \(end)")
        last = epoch
    }

    /// Continues the log after permanently lost epochs. `newest` is the newest epoch known to be lost. Empty epochs
    /// replace the lost epochs, and some later epochs that peers might know. An empty epoch tells OSDs that anything
    /// may have happened. The last new epoch skips the IDs that the lost epochs may have allocated.
    ///
    /// All changes are durable when this returns; none is made if it throws. A sole voter that already has `newest`
    /// does not change. A monitor that votes with others, or has only followed them, continues alone. In that case
    /// `newest` must not be older than its own maps, which shows that the caller has checked. `me` is the monitor's ID
    /// if the store has none.
    package func skipLostEpochs(behind newest: Epoch, as me: UInt32? = nil) throws(MapLogError) {
        let monitors = try newestMap().monitors, found = try QuorumRecords.storedIdentity(in: store)
        let me = found?.id.rawValue ?? me
        let isAlone = monitors.isEmpty ? found?.isJoining != true : monitors.map(\.number) == [me]
        guard newest > last || !isAlone else { return }
        guard newest >= last else {
            throw MapLogError(
                "other monitors vote, and the maps here end at epoch \(last): leave out --accept-lost-epochs, or give "
                    + "\(last) if half of the monitors or more are lost")
        }
        guard isAlone || last > Epoch(1) else {
            throw MapLogError(
                "other monitors vote, and no map was received from them: there is no map to continue from")
        }
        guard newest.rawValue - last.rawValue <= MonitorBounds.lostEpochs else {
            throw MapLogError("epoch \(newest) is too far behind \(last), the newest one stored: check the number")
        }
        let end = Epoch(newest.rawValue + MonitorBounds.epochsLeftOut)
        var map = try newestMap()
        var batch = KeyBatchWriter(capacity: 1 << 20)
        var move = lastMove
        let witnessKeys = try records().witnessKeys
        while map.epoch < end {
            var draft = MapDraft(after: map)
            if draft.epoch == end {
                // A lost epoch may have given an image to another site, so a witness must be enrolled again.
                for key in witnessKeys { draft.setRecord(key, to: nil) }
                draft.skipIDs(ofEpochs: end.rawValue - last.rawValue)
                if !isAlone, !monitors.isEmpty { draft.set(monitors.filter { $0.number == me }) }
            }
            do throws(WireError) { move = Self.put(try draft.finish(), after: move, into: &batch) } catch {
                throw MapLogError("the map of epoch \(draft.epoch) would be unreadable: \(error)")
            }
            map = draft.map
        }
        if let found, !isAlone { QuorumRecords.putIdentity(found.id, isJoining: false, into: &batch) }
        try write(batch.finish())
        (last, self.end, lastMove) = (end, end, move)
    }

    private static func storesFullMap(_ epoch: Epoch) -> Bool { epoch.rawValue % fullMapInterval == 0 }

    /// Adds an entry to the batch. Returns the entry's epoch if it may have moved PGs, and otherwise `lastMove`.
    private static func put(_ entry: MapLogEntry, after lastMove: Epoch, into batch: inout KeyBatchWriter) -> Epoch {
        let lastMove = entry.mayMoveGroups ? entry.epoch : lastMove
        batch.put(Key.increment(entry.epoch), withChecksum(entry.increment))
        if !entry.records.isEmpty { batch.put(Key.change(entry.epoch), withChecksum(encoded(entry.records))) }
        putState(after: entry, lastMove: lastMove, into: &batch)
        return lastMove
    }

    /// Makes the entry's epoch the newest.
    private static func putState(after entry: MapLogEntry, lastMove: Epoch, into batch: inout KeyBatchWriter) {
        batch.put(Key.last, encodeNewestEpoch(entry.epoch, lastMove: lastMove))
        for change in entry.records {
            let key = Key.record(change.key)
            if let value = change.value { batch.put(key, withChecksum(value)) } else { batch.remove(key) }
        }
        batch.put(Key.changes, encodeEpoch(entry.epoch))
        if storesFullMap(entry.epoch) {
            batch.put(Key.full(entry.epoch), withChecksum(entry.map.encoded))
            batch.put(Key.lastMoveKey(entry.epoch), withChecksum(Bytes.encoding { $0.writeU32(lastMove.rawValue) }))
        }
    }

    private static func encodeNewestEpoch(_ epoch: Epoch, lastMove: Epoch) -> Bytes {
        Bytes.encoding { writer in
            writer.writeU32(epoch.rawValue)
            writer.writeU32(lastMove.rawValue)
        }
    }

    /// The newest full map up to which no PG has moved since `epoch`. A subscriber that tracks PGs may skip ahead to
    /// it. Nil if that would skip few epochs or none.
    package func skipTarget(from epoch: Epoch) throws(MapLogError) -> (epoch: Epoch, map: Bytes)? {
        if let gap = droppedRange(around: epoch.next) { return (gap.upperBound, try fullMap(gap.upperBound)) }
        let stretch = Self.fullMapInterval
        func whole(_ number: UInt32) -> Epoch {
            droppedRange(around: Epoch(number * stretch))?.upperBound ?? Epoch(number * stretch)
        }
        // Binary search over the full maps: the last move before a full map never decreases.
        var reached = (epoch.rawValue + stretch - 1) / stretch + 1, end = last.rawValue / stretch
        guard reached <= end, try !mayHaveMovedPGs(after: epoch, through: whole(reached)) else { return nil }
        while reached < end {
            let middle = (reached + end + 1) / 2
            if try mayHaveMovedPGs(after: epoch, through: whole(middle)) { end = middle - 1 } else { reached = middle }
        }
        return (whole(reached), try fullMap(whole(reached)))
    }

    /// `whole` must have a full map.
    func mayHaveMovedPGs(after epoch: Epoch, through whole: Epoch) throws(MapLogError) -> Bool {
        let key = Key.lastMoveKey(whole)
        // Earlier releases did not store the last move.
        guard try Self.value(key, in: store) != nil else { return true }
        let bytes = try readVerified(key, "last move before epoch \(whole)")
        guard let lastMove = try? Self.decodeEpoch(bytes) else {
            throw MapLogError("the last move before epoch \(whole) in the monitor's store is damaged")
        }
        return lastMove > epoch
    }

    /// The encoded map of an epoch that was stored whole.
    package func fullMap(_ epoch: Epoch) throws(MapLogError) -> Bytes {
        try readVerified(Key.full(epoch), "map of epoch \(epoch)")
    }

    /// The encoded increment that made an epoch from 2 to `last`, which is not dropped.
    package func increment(_ epoch: Epoch) throws(MapLogError) -> Bytes {
        try readVerified(Key.increment(epoch), "increment of epoch \(epoch)")
    }

    func decodedIncrement(_ epoch: Epoch) throws(MapLogError) -> OSDMap.Increment {
        let bytes = try increment(epoch)
        do throws(WireError) { return try OSDMap.Increment(decoding: bytes) } catch {
            throw MapLogError("epoch \(epoch) in the monitor's store is damaged: \(error)")
        }
    }

    /// The last epoch of those after `epoch` that the log has without a gap.
    func lastBeforeGap(after epoch: Epoch) -> Epoch { nextGap(from: epoch.next)?.lowerBound.previous ?? last }

    /// The records that changed with an epoch.
    func changes(of epoch: Epoch) throws(MapLogError) -> [RecordChange] {
        guard try Self.value(Key.change(epoch), in: store) != nil else { return [] }
        let bytes = try readVerified(Key.change(epoch), "records of epoch \(epoch)")
        do throws(WireError) {
            var reader = ByteReader(bytes)
            return try RecordChange.list(from: &reader)
        } catch { throw MapLogError("the records of epoch \(epoch) in the monitor's store are damaged: \(error)") }
    }

    private static func encoded(_ changes: [RecordChange]) -> Bytes {
        Bytes.encoding { writer in writer.writeArray(changes) { $1.encode(into: &$0) } }
    }

    /// The increments after `epoch`, in order and without a gap, as many as fit into one map update.
    package func increments(after epoch: Epoch) throws(MapLogError) -> [Bytes] {
        var found: [Bytes] = []
        var size = 0
        var next = epoch.next
        let last = lastBeforeGap(after: epoch)
        while next <= last, found.count < MonitorLimits.increments {
            let bytes = try increment(next)
            if !found.isEmpty, size + bytes.count > MonitorBounds.updateBytes { break }
            size += bytes.count
            found.append(bytes)
            next = next.next
        }
        return found
    }

    // MARK: Store

    static func withChecksum(_ bytes: Bytes) -> Bytes {
        Bytes.encoding(capacity: bytes.count + 4) { writer in
            writer.writeU32(Checksum.crc32c(bytes))
            writer.writeRaw(bytes)
        }
    }

    func readVerified(_ key: Bytes, _ what: String) throws(MapLogError) -> Bytes {
        guard let value = try Self.value(key, in: store) else {
            throw MapLogError("the \(what) is missing from the monitor's store: it is damaged")
        }
        do throws(WireError) {
            var reader = ByteReader(value)
            let checksum = try reader.readU32()
            let bytes = try reader.readRaw(reader.remaining)
            guard Checksum.crc32c(bytes) == checksum else { throw WireError("its checksum is wrong") }
            return bytes
        } catch {
            throw MapLogError("the \(what) in the monitor's store is damaged: \(error)")
        }
    }

    private static func value(_ key: Bytes, in store: any KeyValueStore) throws(MapLogError) -> Bytes? {
        do throws(KeyValueError) { return try store.value(key) } catch { throw MapLogError(error.description) }
    }

    private func write(_ batch: KeyBatch) throws(MapLogError) {
        do throws(KeyValueError) { try store.write([batch], .durable) } catch { throw MapLogError(error.description) }
    }

    enum Key {
        static let identity = Bytes("m/identity")
        static let last = Bytes("m/last")
        static let changes = Bytes("m/changes")
        static let records = Bytes("m/record/")
        /// The end of the records' key range.
        static let recordsEnd = Bytes("m/record0")
        static func record(_ key: Bytes) -> Bytes { Bytes(records.array + key.array) }
        static func full(_ epoch: Epoch) -> Bytes { epochKey("m/full/", epoch) }
        static func change(_ epoch: Epoch) -> Bytes { epochKey("m/change/", epoch) }
        static func lastMoveKey(_ epoch: Epoch) -> Bytes { epochKey("m/moved/", epoch) }
        static func increment(_ epoch: Epoch) -> Bytes { epochKey("m/increment/", epoch) }

        private static func epochKey(_ prefix: String, _ epoch: Epoch) -> Bytes {
            Bytes.encoding(capacity: 16) { writer in
                for byte in prefix.utf8 { writer.writeU8(byte) }
                writer.writeU32(epoch.rawValue.byteSwapped)
            }
        }
    }
}
