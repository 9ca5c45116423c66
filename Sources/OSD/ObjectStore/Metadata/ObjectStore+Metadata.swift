import KeyValueStore
import Storage
import Wire

/// Metadata reads. They are synchronous, and see everything submitted, committed or not.
extension ObjectStore {
    /// The object's size; nil when it does not exist.
    public func stat(_ object: ObjectID) throws(StoreError) -> UInt64? {
        try workingSet.loadObject(object).record?.size
    }

    /// An attribute's value; nil when there is none, or no object.
    public func attribute(_ object: ObjectID, _ name: Name) throws(StoreError) -> Bytes? {
        try workingSet.loadObject(object).record?.attribute(name)
    }

    /// All attributes, by name; empty when there is no object.
    public func attributes(_ object: ObjectID) throws(StoreError) -> [(name: Name, value: Bytes)] {
        (try workingSet.loadObject(object).record?.attributes ?? []).map { ($0.name, $0.value) }.sorted { $0.0 < $1.0 }
    }

    /// Up to `limit` entries of the object's omap from key `from` on, in order. Stops after the entry that brings the
    /// total size to `bytes`, and after the last key that begins with `prefix`.
    public func omap(
        _ object: ObjectID, from: Bytes = .empty, prefix: Bytes = .empty, limit: Int, bytes: Int = .max
    ) throws(StoreError) -> [KeyValue] {
        guard let record = try workingSet.loadObject(object).record, record.mayHaveOmap else { return [] }
        let end = StoreKeys.end(ofPrefix: StoreKeys.omap(record.number, prefix))
        return try metadata.entries(
            from: StoreKeys.omap(record.number, from), to: end, prefix: StoreKeys.omapPrefixLength, limit: limit,
            bytes: bytes)
    }

    /// Bytes that the object's omap takes in a journal record. Counting stops when it passes `limit`. A clone of the
    /// object logs this much, and 120 bytes more for every 64 KiB of data. Callers keep clones below
    /// `StoreLimits.largestTransaction`.
    public func omapSize(_ object: ObjectID, limit: Int) throws(StoreError) -> Int {
        try bounds.omapBytes(of: object, limit: limit)
    }

    /// One value of the object's omap.
    public func omapValue(_ object: ObjectID, _ key: Bytes) throws(StoreError) -> Bytes? {
        guard let record = try workingSet.loadObject(object).record, record.mayHaveOmap else { return nil }
        return try metadata.value(StoreKeys.omap(record.number, key))
    }

    /// Up to `limit` keys of the PG in `from ..< to`, in order; without `to`, to the PG's last.
    public func pgKeys(_ pg: PGID, from: Bytes = .empty, to: Bytes? = nil, limit: Int) throws(StoreError)
        -> [KeyValue]
    {
        let end = to.map { StoreKeys.group(pg, $0) } ?? StoreKeys.end(ofPrefix: StoreKeys.group(pg, .empty))
        return try metadata.entries(
            from: StoreKeys.group(pg, from), to: end, prefix: StoreKeys.pgPrefixLength, limit: limit)
    }

    /// One value of the PG's keys.
    public func pgValue(_ pg: PGID, _ key: Bytes) throws(StoreError) -> Bytes? {
        try metadata.value(StoreKeys.group(pg, key))
    }

    /// The PGs that have keys, in order.
    public func groups() throws(StoreError) -> [PGID] {
        try metadata.listPGs()
    }

    // MARK: - The owner's epoch

    /// Remembers the owner's newest epoch, with its content checksum and level. No write waits for this. The values are
    /// logged with the next journal record. If there is none within a second, `secondPassed` writes a record for them.
    public func remember(_ epoch: Epoch, checksum: UInt32, level: FormatLevel) {
        unloggedEpoch = (epoch, checksum, level)
    }

    /// The LSN of the newest journal record that is on disk with all earlier ones. It never decreases, so a store with
    /// a lower value than it once reported is an older copy.
    public var journalEnd: UInt64 { journal.committedLSN }

    /// The newest epoch that a record has stored; `.none` if the store was never given one.
    public func rememberedEpoch() throws(StoreError) -> Epoch { try rememberedEpochAndChecksum().epoch }

    /// The newest stored epoch with its checksum. Releases before 0.2 neither write nor read the checksum.
    public func rememberedEpochAndChecksum() throws(StoreError) -> (epoch: Epoch, checksum: UInt32?) {
        guard let stored = try metadata.value(StoreKeys.epoch) else { return (.none, nil) }
        do throws(WireError) {
            var reader = ByteReader(stored)
            return (Epoch(try reader.readU32()), reader.remaining > 0 ? try reader.readU32() : nil)
        } catch {
            throw StoreError(.failed, "metadata store: the newest epoch: \(error)")
        }
    }

    /// The cluster's level in the newest stored epoch. Levels below 11 are not stored, and are reported as the oldest
    /// level.
    public func rememberedLevel() throws(StoreError) -> FormatLevel {
        guard let stored = try metadata.value(StoreKeys.epoch), stored.count > 8 else { return .oldest }
        return FormatLevel(rawValue: stored[8])
    }

    /// Adds the epoch to the current batch.
    func logEpoch() {
        guard let (epoch, checksum, level) = unloggedEpoch else { return }
        unloggedEpoch = nil
        let value = Bytes.encoding(capacity: 9) { writer in
            writer.writeU32(epoch.rawValue)
            writer.writeU32(checksum)
            if level.supports(.deltaTransfers) { writer.writeU8(level.rawValue) }
        }
        logKeyChanges { _, writer in writer.put(StoreKeys.epoch, value) }
    }
}
