import Glibc
import KeyValueStore
import Storage
import Wire

/// Lets versions of an object share units again that were stored once for each of them.
///
/// Checksums only choose the units to read. A unit is shared if all its bytes are equal, and both copies verify. Each
/// step is one internal transaction, and is planned anew after each load.
extension ObjectStore {
    /// True while units are being compared.
    public var isResharing: Bool { !resharing.isIdle }

    /// In the background, replaces the object's units that lie within `ranges` by equal ones of an older version.
    public func shareEqualUnits(of version: ObjectID, with older: ObjectID, in ranges: [Range<UInt64>]) {
        guard conversion.hasNewVersion, version != older else { return }
        let size = UInt64(StoreLimits.unitSize)
        let units = ranges.map { range in
            let first = Int((range.lowerBound + size - 1) / size)
            return first..<max(first, Int(range.upperBound / size))
        }
        resharing.add(Resharing.Job(version: version, older: older, units: RangeSet(units)))
    }

    @inline(__always)
    func advanceResharing() { if isResharing { takeResharingSteps() } }

    private func takeResharingSteps() {
        do throws(StoreError) {
            for _ in 0..<StoreLimits.resharingStepsPerTurn where isResharing && !resharing.isLoading {
                _ = try begin(Load(.resharing))
            }
        } catch {
            stop(error)
        }
    }

    /// Runs the next step of the first job, unless data must be loaded first.
    func reshare(with load: Load) throws(StoreError) {
        defer { resharing.isLoading = load.outstanding > 0 }
        guard let job = resharing.job else { return }
        let loaded = (
            try gather(job.version, units: CachedObject.allUnits, load),
            try gather(job.older, units: CachedObject.allUnits, load)
        )
        guard let version = loaded.0, let older = loaded.1 else { return }
        let indices = job.units.ranges.flatMap { $0.clamped(to: 0..<version.unitCount) }
        let candidates = indices.filter { mayBeCopy($0, of: version, from: older) }
        let step = candidates.prefix(StoreLimits.unitsPerResharingStep)
        for unit in step.flatMap({ [version.unit($0), older.unit($0)] }) {
            if let unit { _ = gather(blocks: unit.present, of: unit, load) }
        }
        guard load.outstanding == 0 else { return }
        let copies = step.filter { isCopy($0, of: version, from: older) }
        if !copies.isEmpty { try share(copies, of: version, with: older) }
        resharing.advance(to: candidates.dropFirst(step.count).first)
    }

    private func share(_ indices: [Int], of version: CachedObject, with older: CachedObject) throws(StoreError) {
        try log { (batch, writer: inout KeyBatchWriter) throws(StoreError) in
            for index in indices {
                guard let copy = version.unit(index), let original = older.unit(index) else { continue }
                version.setUnit(
                    index, try share(original, of: number(of: older), index, with: number(of: version), index))
                try release(copy, batch)
            }
            objects.noteChange(of: version)
            putChangedRecords(into: batch, &writer)
        }
        counters.resharedUnits += UInt64(indices.count)
        closeBatchIfFull()
    }

    // MARK: - Comparing

    private func checksum(of block: Int, in unit: UnitRecord, _ index: Int, of object: CachedObject) -> UInt32 {
        unit.checksums[block] ^ UnitRecord.seed(object: number(of: object), block: blockNumber(index, block))
    }

    /// True if both versions have the same blocks of the unit, with the same checksums, but not at the same locations.
    private func mayBeCopy(_ index: Int, of version: CachedObject, from older: CachedObject) -> Bool {
        guard let unit = version.unit(index), let original = older.unit(index), unit.present == original.present,
            unit.blocks(sharedWith: original) != unit.present
        else { return false }
        return (0..<StoreLimits.blocksPerUnit).allSatisfy { block in
            !unit.has(block)
                || checksum(of: block, in: unit, index, of: version)
                    == checksum(of: block, in: original, index, of: older)
        }
    }

    /// True if the loaded blocks of both versions verify, and have the same bytes.
    private func isCopy(_ index: Int, of version: CachedObject, from older: CachedObject) -> Bool {
        guard let unit = version.unit(index), let original = older.unit(index) else { return false }
        let buffer = BlockBuffer(count: 2 * StoreLimits.blockSize, from: buffers)
        defer { withExtendedLifetime(buffer) {} }
        return (0..<StoreLimits.blocksPerUnit).allSatisfy { block in
            guard unit.has(block) else { return true }
            let checksum = checksum(of: block, in: unit, index, of: version)
            return copyFromMemory(finalBlock(of: block, in: unit), checksum: checksum, into: buffer.block(0))
                && copyFromMemory(finalBlock(of: block, in: original), checksum: checksum, into: buffer.block(1))
                && memcmp(buffer.base, buffer.base + StoreLimits.blockSize, StoreLimits.blockSize) == 0
        }
    }
}
