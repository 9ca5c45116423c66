import KeyValueStore
import Storage
import Wire

/// Clones: several objects share a unit until one of them changes it.
///
/// Blocks in use in a shared extent are never overwritten. For a partial write to such a unit, the object gets a new
/// extent and keeps the old extent as a layer. In format 5, or if the extent is smaller than a unit, the unchanged
/// blocks are copied instead. The copy is written directly, like any large write. Journalled blocks are indexed by
/// final location, so all objects that share a block find it.
///
/// A unit's checksums are seeded with its object and position. A clone's checksums are derived from the original's by
/// replacing the seed. So a block that fails verification in the original also fails in every clone.
extension ObjectStore {
    /// Makes `target` a clone of the object.
    func clone(_ id: ObjectID, to target: ObjectID, _ batch: Batch, _ writer: inout KeyBatchWriter) throws(StoreError) {
        guard id != target else { return }
        try requireCountable(cloneOf: id, to: target)
        let source = try workingSet.loadObject(id)
        guard let record = source.record else { return try remove(target, batch, &writer) }
        try workingSet.loadUnits(of: source)
        try remove(target, batch, &writer)
        let copy = try findOrCreate(target)
        let number = copy.number
        copy.record?.size = record.size
        copy.record?.setAttributes(record.attributes)
        copy.countChange.add(copy.dataCount(ofUnits: []))
        try keyEditor.copyOmap(of: source, to: copy, batch, &writer)
        for index in (0..<source.unitCount).reversed() {
            guard let unit = source.unit(index) else { continue }
            copy.setUnit(index, try share(unit, of: record.number, index, with: number, index))
        }
    }

    /// Clones a range of the object, as it is now, into `target`.
    func cloneRange(
        _ id: ObjectID, to target: ObjectID, offset: UInt64, length: UInt64, at: UInt64, _ batch: Batch
    ) throws(StoreError) {
        try requireCountable(cloneOf: id, to: target)
        let source = try workingSet.loadObject(id)
        guard let record = source.record else { return }
        try workingSet.loadUnits(of: source)
        let copy = try findOrCreate(target)
        try workingSet.loadUnits(of: copy)
        let end = min(record.size, offset + length)
        guard offset < end else { return }
        let from = CloneSource(number: record.number, size: record.size, units: (0..<source.unitCount).map(source.unit))
        let unitSize = UInt64(StoreLimits.unitSize)
        // When an object is cloned onto itself, a unit may be freed before it is copied.
        let held = source === copy ? (Int(offset / unitSize)...Int((end - 1) / unitSize)).compactMap(from.unit) : []
        for unit in held { try unit.forEachExtent(allocator.addReference) }
        let last = at + (end - offset)
        precondition(last <= StorageLimits.objectSize, "\(id) \(offset)..<\(end) to \(target) at \(at)")
        var next = at
        while next < last {
            let index = Int(next / unitSize)
            let stop = min(last, UInt64(index + 1) * unitSize)
            try cloneUnit(from, at: offset + (next - at), count: Int(stop - next), to: copy, index, at: next, batch)
            next = stop
        }
        for unit in held { try allocator.release(unit, batch) }
        if last > copy.record?.size ?? 0 { try counter.setSize(of: copy, to: last) }
    }

    /// An extent is counted for one PG. So in format 8, only versions of one object can share it.
    private func requireCountable(cloneOf id: ObjectID, to target: ObjectID) throws(StoreError) {
        guard allocator.hasFormat8, !id.isSameObject(as: target) else { return }
        throw StoreError(.failed, "\(target) cannot be a clone of \(id), which is another object")
    }

    /// Clones the part of the range that falls into one unit of `copy`. The unit is shared if that part is the whole
    /// content of both the source and the target unit. Otherwise the data is copied.
    private func cloneUnit(
        _ source: CloneSource, at from: UInt64, count: Int, to copy: CachedObject, _ index: Int, at: UInt64,
        _ batch: Batch
    ) throws(StoreError) {
        let unitSize = UInt64(StoreLimits.unitSize)
        let owner = copy.number
        let isAll = at % unitSize == 0 && (count == Int(unitSize) || at + UInt64(count) >= copy.record?.size ?? 0)
        if isAll, from % unitSize == 0, count == Int(unitSize) || from + UInt64(count) == source.size {
            let before = copy.unit(index)
            let unit = try source.unit(Int(from / unitSize)).map { unit throws(StoreError) in
                try share(unit, of: source.number, Int(from / unitSize), with: owner, index)
            }
            if let before { try allocator.release(before, batch) }
            if before != nil || unit != nil { copy.setUnit(index, unit) }
            return
        }
        let buffer = BlockBuffer(count: StoreLimits.unitSize, from: buffers)
        _ = buffer.bytes.initializeMemory(as: UInt8.self, repeating: 0)
        let start = Int(at % unitSize), stop = start + count
        var content = UnitContent()
        if let before = copy.unit(index) {
            // Blocks outside the range are kept.
            content.present = before.present & ~BlockMask.covered(by: start, stop)
            content.damaged = try workingSet.copy(content.present, of: before, owner: owner, index, into: buffer)
            (buffer.base + start).initializeMemory(as: UInt8.self, repeating: 0, count: count)
        }
        try source.copyRange(from: from, count: count, to: start, of: buffer, &content, workingSet, buffers)
        if content.present == 0 {
            if let before = copy.unit(index) {
                try allocator.release(before, batch)
                copy.setUnit(index, nil)
            }
        } else {
            try writeNewUnit(copy, index, buffer, content, batch)
        }
    }

    // MARK: - Units

    /// Shares a unit with another object, and returns that object's record for it.
    func share(_ unit: UnitRecord, of owner: UInt64, _ index: Int, with other: UInt64, _ otherIndex: Int)
        throws(StoreError) -> UnitRecord
    {
        try unit.forEachExtent { extent throws(StoreError) in try allocator.addReference(extent) }
        ownCounters.sharedUnits += 1
        return unit.reseeded(from: owner, index, to: other, otherIndex)
    }

    /// Gives the object a unit that is not shared and has space for blocks `0 ..< needed`. The blocks `keeping` are
    /// copied from the old unit, which is shared or too small.
    func copyOnWrite(
        _ object: CachedObject, _ index: Int, insteadOf before: UnitRecord, keeping: UInt16, capacity needed: Int,
        _ batch: Batch
    ) throws(StoreError) -> UnitRecord {
        let preserved = before.present & keeping
        if preserved == 0 {
            let extent = try allocateExtent(for: object, index, blocks: needed, insteadOf: before.extent)
            try allocator.release(before, batch)
            object.setUnit(index, UnitRecord(extent: extent))
        } else {
            let buffer = BlockBuffer(count: StoreLimits.unitSize, from: buffers)
            let damaged = try workingSet.copy(preserved, of: before, owner: object.number, index, into: buffer)
            try writeNewUnit(
                object, index, buffer, UnitContent(present: preserved, damaged: damaged), capacity: needed, batch)
        }
        guard let unit = object.unit(index) else { preconditionFailure("unit \(index) of \(object.id) is not there") }
        return unit
    }

    /// Writes a new unit of the object directly, from its first block with data to its last. The previous unit loses a
    /// reference.
    private func writeNewUnit(
        _ object: CachedObject, _ index: Int, _ buffer: BlockBuffer, _ content: UnitContent, capacity needed: Int = 1,
        _ batch: Batch
    ) throws(StoreError) {
        let owner = object.number
        let end = StoreLimits.blocksPerUnit - content.present.leadingZeroBitCount
        let extent = try allocateExtent(
            for: object, index, blocks: max(needed, end), insteadOf: object.unit(index)?.extent)
        var unit = UnitRecord(extent: extent)
        let finalBlock = geometry.firstBlock(of: unit.extent)
        for block in 0..<StoreLimits.blocksPerUnit where content.present & (1 << UInt16(block)) != 0 {
            let plain = Checksum.crc32c(UnsafeRawBufferPointer(buffer.block(block)))
            let seed = UnitRecord.seed(object: owner, block: UnitRecord.blockNumber(index, block))
            let isIntact = content.damaged & (1 << UInt16(block)) == 0
            batch.direct.append(BlockEntry(block: finalBlock + UInt64(block), checksum: plain))
            unit.markWritten(block, checksum: isIntact ? plain ^ seed : ~(plain ^ seed))
        }
        if extent.isPart {
            // Other objects use this unit too, so index the uncommitted content per block, not per unit.
            for block in 0..<end where content.present & (1 << UInt16(block)) != 0 {
                let reference = BlockReference(buffer: buffer, index: block)
                recent.add(reference, at: finalBlock + UInt64(block), batch)
            }
            batch.directParts.append(extent)
        } else {
            recent.add(unit: extent.unit, in: buffer, at: 0, blocks: content.present, batch)
        }
        if let before = object.unit(index) { try allocator.release(before, batch) }
        object.setUnit(index, unit)
        let first = content.present.trailingZeroBitCount
        // There may be empty blocks between those with data. Their bytes do not matter, but must be initialised.
        for block in first..<end where content.present & (1 << UInt16(block)) == 0 {
            _ = buffer.block(block).initializeMemory(as: UInt8.self, repeating: 0)
        }
        let bytes = UnsafeRawBufferPointer(
            rebasing: UnsafeRawBufferPointer(buffer.bytes)[first * StoreLimits.blockSize..<end * StoreLimits.blockSize])
        batch.outstanding += 1
        batch.directBuffers.append(buffer)
        batch.directBytes += bytes.count
        ownCounters.directBytes += UInt64(bytes.count)
        ownCounters.copiedUnits += 1
        device.write(
            [bytes], at: (finalBlock + UInt64(first)) * UInt64(StoreLimits.blockSize), durable: true,
            tag: IOTag(.direct, batch.lsn))
    }
}
