import KeyValueStore
import Storage
import Wire

/// Changes the keys of omaps and of PGs for a transaction, and counts the bytes of omaps.
final class KeyEditor<Device: BlockDevice, Keys: KeyValueStore> {
    private let geometry: StoreGeometry
    private let metadata: MetadataView<Keys>
    private let workingSet: WorkingSet<Device, Keys>
    private let ledger: SpaceLedger

    init(
        geometry: StoreGeometry, metadata: MetadataView<Keys>, workingSet: WorkingSet<Device, Keys>, ledger: SpaceLedger
    ) {
        (self.geometry, self.metadata, self.workingSet, self.ledger) = (geometry, metadata, workingSet, ledger)
    }

    // MARK: PGs

    @inline(__always)
    func setPGKey(_ entry: KeyValue, of pg: PGID, _ writer: inout KeyBatchWriter) {
        writer.put(key: { StoreKeys.writePGKey(pg, entry.key, into: &$0) }, value: { $0.writeRaw(entry.value) })
    }

    /// Without `to`, the range ends with the PG's last key.
    func removePGKeys(
        from: Bytes, to: Bytes?, of pg: PGID, isLogged: Bool, _ batch: Batch, _ writer: inout KeyBatchWriter
    )
        throws(StoreError)
    {
        let upper = to.map { StoreKeys.group(pg, $0) } ?? StoreKeys.end(ofPrefix: StoreKeys.group(pg, .empty))
        try removeKeys(from: StoreKeys.group(pg, from), to: upper, isLogged: isLogged, batch, &writer)
    }

    // MARK: Omaps

    /// The object must exist, and its record must be marked as changed.
    func setOmap(_ entries: [KeyValue], of object: CachedObject, _ batch: Batch, _ writer: inout KeyBatchWriter)
        throws(StoreError)
    {
        if ledger.covers(object.id) { try count(entries.map { ($0.key, $0.value) }, of: object, batch, &writer) }
        object.record?.mayHaveOmap = true
        let number = object.number
        for entry in entries {
            writer.put(key: { StoreKeys.writeOmap(number, entry.key, into: &$0) }, value: { $0.writeRaw(entry.value) })
        }
    }

    func removeOmap(_ keys: [Bytes], of object: CachedObject, _ batch: Batch, _ writer: inout KeyBatchWriter)
        throws(StoreError)
    {
        guard let number = object.record?.number else { return }
        if ledger.covers(object.id) { try count(keys.map { ($0, nil) }, of: object, batch, &writer) }
        for key in keys { writer.remove(StoreKeys.omap(number, key)) }
    }

    func removeOmap(from: Bytes, to: Bytes?, of object: CachedObject, _ batch: Batch, _ writer: inout KeyBatchWriter)
        throws(StoreError)
    {
        guard let record = object.record, record.mayHaveOmap else { return }
        let lower = StoreKeys.omap(record.number, from)
        let upper =
            to.map { StoreKeys.omap(record.number, $0) }
            ?? StoreKeys.end(ofPrefix: StoreKeys.omap(record.number, .empty))
        if ledger.covers(object.id) {
            publishKeys(&writer, into: batch)
            object.countChange.omap -= try metadata.bytes(from: lower, to: upper)
            workingSet.recordChange(of: object)
        }
        try removeKeys(from: lower, to: upper, batch, &writer)
    }

    func clearOmap(of object: CachedObject, _ batch: Batch, _ writer: inout KeyBatchWriter) throws(StoreError) {
        guard object.record?.mayHaveOmap == true else { return }
        try removeOmap(from: .empty, to: nil, of: object, batch, &writer)
        object.record?.mayHaveOmap = false
        workingSet.markChanged(object)
    }

    /// The copy must be a new object.
    func copyOmap(of source: CachedObject, to copy: CachedObject, _ batch: Batch, _ writer: inout KeyBatchWriter)
        throws(StoreError)
    {
        guard source.record?.mayHaveOmap == true else { return }
        publishKeys(&writer, into: batch)
        let prefix = StoreKeys.omap(source.number, .empty)
        let entries = try metadata.entries(
            from: prefix, to: StoreKeys.end(ofPrefix: prefix), prefix: StoreKeys.omapPrefixLength, limit: .max)
        try setOmap(entries, of: copy, batch, &writer)
    }

    /// Counts the new values of an object's omap, before they are set; nil removes a key.
    private func count(
        _ changes: [(key: Bytes, value: Bytes?)], of object: CachedObject, _ batch: Batch,
        _ writer: inout KeyBatchWriter
    ) throws(StoreError) {
        publishKeys(&writer, into: batch)
        workingSet.recordChange(of: object)
        var seen: Set<Bytes> = []
        for (name, value) in changes.reversed() where changes.count == 1 || seen.insert(name).inserted {
            let key = StoreKeys.omap(object.number, name)
            let old = object.record?.mayHaveOmap == true ? try metadata.value(key) : nil
            object.countChange.omap += Int64(value.map { key.count + $0.count } ?? 0)
            object.countChange.omap -= Int64(old.map { key.count + $0.count } ?? 0)
        }
    }

    // MARK: Ranges

    /// Adds the transaction's key changes so far to the batch, so that reads within the transaction see them.
    private func publishKeys(_ writer: inout KeyBatchWriter, into batch: Batch) {
        if writer.count > 0 { metadata.append(writer.take(), to: batch) }
    }

    /// Removes the keys of the range. A few are removed one by one, which costs the metadata store least. Many are
    /// removed as a range, so that the size of the log does not depend on their number.
    ///
    /// With `isLogged`, the keys are not counted: a write that trims its PG's log must not wait for that.
    private func removeKeys(
        from lower: Bytes, to upper: Bytes, isLogged: Bool = false, _ batch: Batch, _ writer: inout KeyBatchWriter
    ) throws(StoreError) {
        guard lower < upper else { return }
        // The range can contain only this one key, so it does not matter whether the key exists.
        if upper.count == lower.count + 1, upper[lower.count] == 0, upper[0..<lower.count] == lower {
            return writer.remove(lower)
        }
        // The keys of many small ranges could still exceed the transaction's record, for example when an index is
        // split.
        let isLarge = batch.keyBytes + writer.count >= StoreLimits.batchTarget(journal: geometry.journalLength)
        if !isLarge, !isLogged, try !metadata.hasManyStoredKeys(from: lower, to: upper) {
            publishKeys(&writer, into: batch)
            var found: [Bytes] = []
            try metadata.scan(from: lower, to: upper) { key, _ in
                found.append(key)
                return found.count <= StoreLimits.keysRemovedSingly
            }
            if found.count <= StoreLimits.keysRemovedSingly {
                for key in found { writer.remove(key) }
                return
            }
        }
        writer.removeRange(lower, upper)
    }
}
