import Storage

/// Limits on what one transaction may log.
extension ObjectStore {
    /// Rejects a transaction that would not fit into a record, before any of it is applied or logged. Gives a large
    /// transaction a record of its own. The estimate is an upper bound for the logged content. Half of a record's slack
    /// covers operations without content, and the other half covers overestimates.
    func reserveRecordSpace(for transaction: Transaction) throws(StoreError) {
        let limit = StoreLimits.largestTransaction(journal: superblock.journalLength)
        let most = limit + StoreLimits.batchTarget(journal: superblock.journalLength) / 2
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
                bytes += loggedBytes(ofWrite: data.count, at: Int(offset))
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
        if let batch = journal.currentBatch, batch.recordBytes + bytes > limit { closeBatch() }
    }

    /// Whether the transaction overwrites whole units in place, through the journal. Whole units usually go to new
    /// space, but when the store is full, new space is reserved for other writes. False if this is too much for one
    /// record.
    func shouldOverwriteUnitsInPlace(_ transaction: Transaction) -> Bool {
        guard allocator.space.isFull else { return false }
        let bytes = transaction.operations.reduce(0) { sum, operation in
            if case .write(_, _, let data) = operation { sum + data.count } else { sum }
        }
        return bytes <= StoreLimits.largestTransaction(journal: superblock.journalLength) / 2
    }

    /// Whole units are written directly. The blocks of partial units at both ends go into the record.
    private func loggedBytes(ofWrite count: Int, at offset: Int) -> Int {
        let unitSize = StoreLimits.unitSize, blockSize = StoreLimits.blockSize
        let end = offset + count
        let first = (offset + unitSize - 1) / unitSize, last = end / unitSize
        let whole = isOverwritingUnits ? 0 : max(0, last - first)
        let blocks = (end + blockSize - 1) / blockSize - offset / blockSize - whole * StoreLimits.blocksPerUnit
        return blocks * (blockSize + 12) + (whole + 2) * StoreLimits.maxDirectUnitRecordBytes
    }

    private func loggedBytes(ofCloneOf id: ObjectID, limit: Int) throws(StoreError) -> Int {
        let object = try workingSet.loadObject(id)
        guard let record = object.record else { return 0 }
        try workingSet.loadUnits(of: object)
        var bytes = record.attributes.reduce(0) { $0 + $1.name.utf8.count + $1.value.count }
        // The unit's record, and the references to each of its extents.
        for index in 0..<object.unitCount {
            bytes += StoreLimits.maxUnitRecordBytes * (1 + (object.unit(index)?.layers.count ?? 0))
        }
        return bytes + (try omapSize(id, limit: limit - bytes))
    }
}
