import KeyValueStore
import Storage

/// Limits on what one transaction may log.
struct RecordBounds<Device: BlockDevice, Keys: KeyValueStore> {
    let geometry: StoreGeometry
    let metadata: MetadataView<Keys>
    let workingSet: WorkingSet<Device, Keys>

    /// Rejects a transaction that would not fit into a record, before any of it is applied or logged. Returns an
    /// estimate, which is an upper bound for the logged content. Half of a record's slack
    /// covers operations without content, and the other half covers overestimates.
    func loggedBytes(of transaction: Transaction, overwritingUnits: Bool) throws(StoreError) -> Int {
        let limit = StoreLimits.largestTransaction(journal: geometry.journalLength)
        let most = limit + StoreLimits.batchTarget(journal: geometry.journalLength) / 2
        var bytes = 0
        // Bytes of keys so far. Cloning an object that this transaction has already cloned or changed may copy them
        // again.
        var keys = transaction.logEntry.map { $0.entry.key.count + $0.entry.value.count + StoreLimits.keyOverhead } ?? 0
        var largestClone = 0
        bytes += keys
        for operation in transaction.operations {
            let before = keys
            switch operation {
            case .write(_, let offset, let data):
                bytes += loggedBytes(ofWrite: data.count, at: Int(offset), overwritingUnits: overwritingUnits)
            case .setAttribute(_, let name, let value):
                keys += name.utf8.count + value.count
            case .setOmap(_, let entries), .setPGKeys(_, let entries):
                for entry in entries { keys += entry.key.count + entry.value.count + StoreLimits.keyOverhead }
            case .removeOmap(_, let names):
                for name in names { keys += name.count + StoreLimits.keyOverhead }
            case .clone(let id, _):
                largestClone = max(largestClone, try loggedBytes(ofCloneOf: id, limit: most)) + keys
                bytes += largestClone
            case .cloneRange(_, _, _, let length, _):
                bytes += (Int(length) / StoreLimits.unitSize + 2) * StoreLimits.maxDirectUnitRecordBytes
            case .touch, .zero, .truncate, .remove, .removeAttribute, .removeOmapRange, .clearOmap, .removePGKeys,
                .removeGroup:
                break
            }
            bytes += keys - before
            guard bytes <= most else {
                throw StoreError(
                    .tooLarge,
                    "a transaction would log more than \(limit) bytes, a quarter of the journal; nothing of it "
                        + "was logged. The caller must split it")
            }
        }
        return bytes
    }

    /// Whole units are written directly. The blocks of partial units at both ends go into the record.
    private func loggedBytes(ofWrite count: Int, at offset: Int, overwritingUnits: Bool) -> Int {
        let unitSize = StoreLimits.unitSize, blockSize = StoreLimits.blockSize
        let end = offset + count
        let first = (offset + unitSize - 1) / unitSize, last = end / unitSize
        let whole = overwritingUnits ? 0 : max(0, last - first)
        let blocks = (end + blockSize - 1) / blockSize - offset / blockSize - whole * StoreLimits.blocksPerUnit
        return blocks * (blockSize + 12) + (whole + 2) * StoreLimits.maxDirectUnitRecordBytes
    }

    private func loggedBytes(ofCloneOf id: ObjectID, limit: Int) throws(StoreError) -> Int {
        let object = try workingSet.loadObject(id)
        guard let record = object.record else { return 0 }
        try workingSet.loadUnits(of: object)
        var bytes = record.encodedBytes
        // The unit's record, and the references to each of its extents.
        for index in 0..<object.unitCount {
            bytes += StoreLimits.maxUnitRecordBytes * (1 + (object.unit(index)?.layers.count ?? 0))
        }
        return bytes + (try omapBytes(of: id, limit: limit - bytes))
    }

    /// Bytes that the object's omap takes in a record. Counting stops when it passes `limit`.
    func omapBytes(of id: ObjectID, limit: Int) throws(StoreError) -> Int {
        guard let record = try workingSet.loadObject(id).record, record.mayHaveOmap else { return 0 }
        let prefix = StoreKeys.omap(record.number, .empty), end = StoreKeys.end(ofPrefix: prefix)
        return Int(try metadata.bytes(from: prefix, to: end, overhead: StoreLimits.keyOverhead, limit: limit))
    }
}
