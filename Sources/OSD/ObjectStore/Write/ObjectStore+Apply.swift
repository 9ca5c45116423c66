import KeyValueStore
import Storage
import Wire

/// Applies operations to the objects in memory. The resulting keys and blocks go into the batch.
extension ObjectStore {
    /// Applies a transaction's operations. `isLogged` is true if it has a PG log entry.
    func apply(
        _ operation: Transaction.Operation, isLogged: Bool, to batch: Batch, _ writer: inout KeyBatchWriter
    ) throws(StoreError) {
        switch operation {
        case .touch(let id):
            _ = try findOrCreate(id)
        case .write(let id, let offset, let data):
            try write(try findOrCreate(id), offset: offset, data: data, to: batch)
        case .zero(let id, let offset, let length):
            let object = try workingSet.loadObject(id)
            guard let size = object.record?.size, offset < size else { return }
            try zero(object, from: offset, to: min(size, offset + length), batch)
        case .truncate(let id, let size):
            try truncate(id, to: size, batch)
        case .remove(let id):
            try remove(id, batch, &writer)
        case .setAttribute(let id, let name, let value):
            try counter.setAttribute(name, of: findOrCreate(id), to: value)
        case .removeAttribute(let id, let name):
            let object = try workingSet.loadObject(id)
            guard object.record?.attribute(name) != nil else { return }
            try counter.setAttribute(name, of: object, to: nil)
            workingSet.markChanged(object)
        case .setOmap(let id, let entries):
            try keyEditor.setOmap(entries, of: findOrCreate(id), batch, &writer)
        case .removeOmap(let id, let keys):
            try keyEditor.removeOmap(keys, of: workingSet.loadObject(id), batch, &writer)
        case .removeOmapRange(let id, let from, let to):
            try keyEditor.removeOmap(from: from, to: to, of: workingSet.loadObject(id), batch, &writer)
        case .clone(let id, let target):
            try clone(id, to: target, batch, &writer)
        case .cloneRange(let id, let target, let offset, let length, let at):
            try cloneRange(id, to: target, offset: offset, length: length, at: at, batch)
        case .clearOmap(let id):
            try keyEditor.clearOmap(of: workingSet.loadObject(id), batch, &writer)
        case .setPGKeys(let pg, let entries):
            for entry in entries { keyEditor.setPGKey(entry, of: pg, &writer) }
        case .removePGKeys(let pg, let from, let to):
            try keyEditor.removePGKeys(from: from, to: to, of: pg, isLogged: isLogged, batch, &writer)
        case .removeGroup(let pg):
            try keyEditor.removePGKeys(from: .empty, to: nil, of: pg, isLogged: false, batch, &writer)
        }
    }

    // MARK: - Objects

    /// The object, which is created if it does not exist. Its record will be written.
    func findOrCreate(_ id: ObjectID) throws(StoreError) -> CachedObject {
        let object = try workingSet.loadObject(id)
        if !object.exists {
            object.replace(with: ObjectRecord(number: nextObject))
            coalescing.restartJobIfAffected(id)
            nextObject += 1
        }
        workingSet.markChanged(object)
        return object
    }

    /// Adds the keys of all records and units that the transaction has changed, and begins its last direct write.
    func putChangedRecords(_ writer: inout KeyBatchWriter, isRewrite: Bool = false) {
        if !isRewrite { rewriter.recordChanges(&writer) }
        if !allocator.compressedTotals.isEmpty { allocator.putChangedTotals(of: workingSet.changedObjects, &writer) }
        counter.putChanges(&writer)
        index.putChanges(of: workingSet.changedObjects, &writer)
        workingSet.putChangedRecords(&writer)
        allocator.putChangedReferences(&writer)
        if !directWrite.isEmpty, let batch = journal.currentBatch { beginDirectWrite(batch) }
    }

    func remove(_ id: ObjectID, _ batch: Batch, _ writer: inout KeyBatchWriter) throws(StoreError) {
        let object = try workingSet.loadObject(id)
        guard let record = object.record else { return }
        try workingSet.loadUnits(of: object)
        try keyEditor.clearOmap(of: object, batch, &writer)
        // Also remove the keys of units that earlier operations of this transaction have freed.
        var indices = object.changedUnits.filter { object.unit($0) == nil }
        for index in 0..<object.unitCount {
            guard let unit = object.unit(index) else { continue }
            try allocator.release(unit, batch)
            indices.append(index)
        }
        // Coalesce even if this version shares nothing: recovery may have put it between two versions that do.
        if allocator.conversion.hasNewVersion, id.snap != .head { coalescing.schedule(after: object, &writer) }
        coalescing.restartJobIfAffected(id)
        rewriter.recordRemoval(of: object, units: indices, &writer)
        indices.removeAll { record.slot(ofUnit: $0) != nil }
        if indices.count > StoreLimits.keysRemovedSingly {
            // One transaction may remove thousands of large objects, and one record must hold it.
            writer.removeRange(StoreKeys.unit(record.number, 0), StoreKeys.unit(record.number, .max))
        } else {
            for index in indices { writer.remove(StoreKeys.unit(record.number, UInt32(index))) }
        }
        writer.remove(object.key)
        // Pin the object until the transaction ends, because the metadata store has an outdated record until then.
        workingSet.recordChange(of: object)
        object.replace(with: nil)
        object.changedUnits = []
        object.recordChanged = false
    }

    private func truncate(_ id: ObjectID, to size: UInt64, _ batch: Batch) throws(StoreError) {
        precondition(size <= StorageLimits.objectSize, "object \(id) to \(size) bytes")
        let object = try findOrCreate(id)
        let before = object.record?.size ?? 0
        if size < before { try zero(object, from: size, to: before, batch) }
        try counter.setSize(of: object, to: size)
    }

    /// Makes `start ..< end` read as zeros. Whole blocks are freed, parts of blocks are merged. The bytes from the
    /// object's size to the end of its last block are always zeros, so `end` may be rounded up to there.
    private func zero(_ object: CachedObject, from start: UInt64, to end: UInt64, _ batch: Batch) throws(StoreError) {
        guard start < end, let size = object.record?.size else { return }
        let indices = CachedObject.unitIndices(offset: start, length: end - start)
        try workingSet.loadUnits(indices, of: object)
        let blockSize = UInt64(StoreLimits.blockSize)
        let end = end == size ? (end + blockSize - 1) / blockSize * blockSize : end
        let unitSize = UInt64(StoreLimits.unitSize)
        for index in indices.clamped(to: 0..<object.unitCount) {
            guard let unit = object.unit(index) else { continue }
            let base = UInt64(index) * unitSize
            let from = Int(max(start, base) - base), to = Int(min(end, base + unitSize) - base)
            try zero(object, unit: unit, index: index, from: from, to: to, batch)
        }
    }

    private func zero(
        _ object: CachedObject, unit before: UnitRecord, index: Int, from start: Int, to end: Int, _ batch: Batch
    ) throws(StoreError) {
        var unit = before
        let whole = BlockMask.covered(by: start, end), touched = BlockMask.touched(by: start, end)
        if touched & ~whole & unit.present != 0 {
            try makeWritable(&unit, of: object, index, keeping: ~whole, capacity: 1, batch)
        }
        var at = start
        while at < end {
            let block = at / StoreLimits.blockSize
            let next = min(end, (block + 1) * StoreLimits.blockSize)
            if next - at == StoreLimits.blockSize {
                unit.clearBlock(block)
            } else if unit.has(block) {
                try writeBlock(object, &unit, index, block, from: at % StoreLimits.blockSize, .zeros(next - at), batch)
            }
            at = next
        }
        guard unit != before else { return }
        try store(&unit, in: object, index, batch)
        workingSet.recordChange(of: object)
    }

    // MARK: - Data

    func write(_ object: CachedObject, offset: UInt64, data: Bytes, to batch: Batch) throws(StoreError) {
        precondition(
            offset + UInt64(data.count) <= StorageLimits.objectSize, "write to \(object.id) at \(offset)+\(data.count)")
        try workingSet.loadUnits(CachedObject.unitIndices(offset: offset, length: UInt64(data.count)), of: object)
        let unitSize = StoreLimits.unitSize
        var done = 0
        while done < data.count {
            let at = Int(offset) + done
            let within = at % unitSize
            var whole = within == 0 ? (data.count - done) / unitSize : 0
            if isOverwritingUnits, whole > 0 {
                whole = allocator.hasSpace(in: object.unit(at / unitSize), for: .max) ? 0 : 1
            }
            let isPrepared = recoveryCompressor.hasSelectedUnits, index = at / unitSize
            let count = whole > 0 && !isPrepared ? whole * unitSize : min(unitSize - within, data.count - done)
            defer { done += count }
            let form = isPrepared ? recoveryCompressor.take(count, of: object, index, replacesUnit: whole > 0) : nil
            if let form, rewriter.compresses(object.id), try write(form, to: object, index, batch) { continue }
            if whole > 0 {
                try writeUnits(object, index, data[done..<done + count], batch)
            } else {
                try writeBlocks(object, index, within, data[done..<done + count], batch)
                ownCounters.overwrittenUnits += count == unitSize ? 1 : 0
            }
        }
        let end = offset + UInt64(data.count)
        if end > object.record?.size ?? 0 { try counter.setSize(of: object, to: end) }
    }

    /// Writes whole units directly to new space. The units that held the range before are freed.
    private func writeUnits(_ object: CachedObject, _ first: Int, _ data: Bytes, _ batch: Batch) throws(StoreError) {
        let unitSize = StoreLimits.unitSize
        let owner = object.number
        var done = 0
        while done < data.count {
            let wanted = min((data.count - done) / unitSize, StoreLimits.largestDirectWrite / unitSize)
            let (firstUnit, count) = try allocateUnits(wanted)
            let buffer = BlockBuffer(count: count * unitSize, from: buffers)
            try data[done..<done + count * unitSize].withUnsafeBytes { source throws(StoreError) in
                for n in 0..<count {
                    let index = first + done / unitSize + n
                    let number = firstUnit + UInt32(n)
                    var unit = UnitRecord(extent: UnitExtent(unit: number))
                    let finalBlock = geometry.firstBlock(of: unit.extent)
                    for block in 0..<StoreLimits.blocksPerUnit {
                        // Copies and checksums block by block, while the block is in the innermost CPU cache.
                        let from = n * unitSize + block * StoreLimits.blockSize
                        let target = buffer.block(n * StoreLimits.blocksPerUnit + block)
                        target.copyMemory(
                            from: UnsafeRawBufferPointer(rebasing: source[from..<from + StoreLimits.blockSize]))
                        let plain = Checksum.crc32c(UnsafeRawBufferPointer(target))
                        batch.direct.append(BlockEntry(block: finalBlock + UInt64(block), checksum: plain))
                        unit.markWritten(
                            block,
                            checksum: plain
                                ^ UnitRecord.seed(object: owner, block: UnitRecord.blockNumber(index, block)))
                    }
                    // A smaller write may have to be merged with this unit before it is on disk.
                    recent.add(unit: number, in: buffer, at: n * StoreLimits.blocksPerUnit, blocks: .max, batch)
                    if let before = object.unit(index) { try allocator.release(before, batch) }
                    object.setUnit(index, unit)
                }
            }
            writeDirectly(buffer, at: geometry.offset(of: firstUnit), batch)
            done += count * unitSize
        }
    }

    /// Writes a part of a unit in place, through the journal.
    private func writeBlocks(_ object: CachedObject, _ index: Int, _ start: Int, _ data: Bytes, _ batch: Batch)
        throws(StoreError)
    {
        var unit: UnitRecord
        let needed = (start + data.count + StoreLimits.blockSize - 1) / StoreLimits.blockSize
        if !looseUnits.isEmpty, let packed = packedForColdWrite(object, index) {
            unit = packed
        } else if let found = object.unit(index) {
            unit = found
            if needed > unit.extent.count || allocator.space.units.isShared(unit.extent) {
                let whole = BlockMask.covered(by: start, start + data.count)
                try makeWritable(&unit, of: object, index, keeping: ~whole, capacity: needed, batch)
            }
        } else {
            unit = UnitRecord(extent: try allocateExtent(for: object, index, blocks: needed))
        }
        if unit.isPacked { try reserve(BlockMask.touched(by: start, start + data.count), in: &unit, of: object) }
        var done = 0
        while done < data.count {
            let block = (start + done) / StoreLimits.blockSize
            let within = (start + done) % StoreLimits.blockSize
            let count = min(StoreLimits.blockSize - within, data.count - done)
            try writeBlock(object, &unit, index, block, from: within, .bytes(data[done..<done + count]), batch)
            done += count
        }
        try store(&unit, in: object, index, batch)
    }

    /// Journals one block with `content` merged into it at `within`.
    private func writeBlock(
        _ object: CachedObject, _ unit: inout UnitRecord, _ index: Int, _ block: Int, from within: Int,
        _ content: BlockContent, _ batch: Batch
    ) throws(StoreError) {
        let reference = recent.nextJournalBlock()
        let target = reference.bytes
        let seed = UnitRecord.seed(object: object.number, block: UnitRecord.blockNumber(index, block))
        var isIntact = true
        if content.count < StoreLimits.blockSize {
            isIntact = try workingSet.fillAndVerify(target, with: block, of: unit, seed: seed)
        }
        switch content {
        case .bytes(let bytes):
            bytes.withUnsafeBytes { UnsafeMutableRawBufferPointer(rebasing: target[within...]).copyMemory(from: $0) }
        case .zeros(let count):
            (target.baseAddress! + within).initializeMemory(as: UInt8.self, repeating: 0, count: count)
        }
        let plain = Checksum.crc32c(UnsafeRawBufferPointer(target))
        // A block whose old content failed its checksum stays unreadable, because the rest of it is unknown.
        let checksum = isIntact ? plain ^ seed : ~(plain ^ seed)
        if unit.isPacked {
            try makeWritable(block, of: &unit, in: object)
            unit.checksums[block] = checksum
        } else {
            unit.markWritten(block, checksum: checksum)
        }
        journalBlock(reference, checksum: plain, at: geometry.finalBlock(of: block, in: unit), batch)
    }

    /// Records `content` as the newest data of the block at `finalBlock`.
    @inline(__always)
    func journalBlock(_ content: BlockReference, checksum: UInt32, at finalBlock: UInt64, _ batch: Batch) {
        batch.blocks.append(Batch.Block(entry: BlockEntry(block: finalBlock, checksum: checksum), content: content))
        recent.add(content, at: finalBlock, batch)
        invalidateBlock(at: finalBlock)
    }
}

/// The new bytes for a block, or for a part of it.
private enum BlockContent {
    case bytes(Bytes)
    case zeros(Int)

    var count: Int {
        switch self {
        case .bytes(let bytes): bytes.count
        case .zeros(let count): count
        }
    }
}
