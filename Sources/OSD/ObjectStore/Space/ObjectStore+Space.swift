/// Chooses extents for the units of objects, and reclaims freed extents.
///
/// A small object takes only a part of a unit, in whole blocks, and shares the unit with others. The first write shows
/// whether an object is small. If it outgrows its part, it moves to one that is at least twice as large. So an object
/// that is written bit by bit is copied at most four times, and never again once it has a whole unit.
extension ObjectStore {
    /// Up to `wanted` adjacent units, at least one. All of them are physically allocated.
    func allocateUnits(_ wanted: Int) throws(StoreError) -> (first: UInt32, count: Int) {
        if let found = allocator.allocate(wanted) { return found }
        // Preallocation did not keep up. Use what it has added so far, or else wait for it.
        allocator.addPreallocatedUnits()
        if let found = allocator.allocate(wanted) { return found }
        if fillHolesNow(), let found = allocator.allocate(wanted) { return found }
        if allocator.growNow(), let found = allocator.allocate(wanted) { return found }
        throw StoreError(
            .noSpace,
            "no space left for data: \(allocator.space.units.count) units of 64 KiB are in use; add OSDs or free space")
    }

    /// Allocates an extent for blocks `0 ..< needed` of a unit of the object. `before` is the unit's previous extent,
    /// which cannot take the write.
    func allocateExtent(for object: CachedObject, _ index: Int, blocks needed: Int, insteadOf before: UnitExtent? = nil)
        throws(StoreError) -> UnitExtent
    {
        let blockSize = UInt64(StoreLimits.blockSize)
        let size = object.record?.size ?? 0
        guard index == 0, size <= UInt64(StoreLimits.maxSmallObjectBytes),
            needed * StoreLimits.blockSize <= StoreLimits.maxSmallObjectBytes
        else { return UnitExtent(unit: try allocateUnits(1).first) }
        var count = max(needed, Int((size + blockSize - 1) / blockSize), 1)
        if let before, needed > before.count { count = max(count, 2 * Int(before.count)) }
        guard count < StoreLimits.blocksPerUnit else { return UnitExtent(unit: try allocateUnits(1).first) }
        ownCounters.smallExtents += 1
        if let found = allocator.allocatePart(count) { return found }
        let unit = try allocateUnits(1).first
        return allocator.subdivide(unit, for: count)
    }

    /// Gives a unit an extent that is not shared and has space for blocks `0 ..< needed`. The blocks outside `keeping`
    /// are about to be replaced. A packed unit does not change: it gets a place for each block instead.
    func makeWritable(
        _ unit: inout UnitRecord, of object: CachedObject, _ index: Int, keeping: UInt16, capacity needed: Int,
        _ batch: Batch
    ) throws(StoreError) {
        if allocator.mustCopy(unit, capacity: needed) {
            unit = try copyOnWrite(object, index, insteadOf: unit, keeping: keeping, capacity: needed, batch)
        } else if allocator.space.units.isShared(unit.extent) {
            unit.addLayer(writingTo: try allocateUnits(1).first)
            ownCounters.layers += 1
        }
    }

    /// Stores `unit` in the object, and releases the extents in which it no longer has blocks.
    func store(_ unit: inout UnitRecord, in object: CachedObject, _ index: Int, _ batch: Batch) throws(StoreError) {
        while !unit.layers.isEmpty, let empty = unit.removeEmptyPiece() { try allocator.release(empty, batch) }
        if unit.present == 0 { try allocator.release(unit, batch) }
        object.setUnit(index, unit.present == 0 ? nil : unit)
    }

    /// Returns freed units to the allocator once neither replay nor writeback can access them.
    func releaseFreed() {
        guard allocator.releaseFreed(coveredBy: journal.durableCommitPoint, writeback) else { return }
        // While there is work, the next record advances the commit point. An idle store has no such record. If space is
        // short, rejected clients are waiting for these units, so a checkpoint advances it.
        if journal.isIdle, checkpoint == .idle, allocator.space.needsFreedExtents(upTo: journal.committedLSN) {
            requestCheckpoint()
        }
    }

    /// How full the store is.
    public var usage: StoreUsage { allocator.space.usage }

    /// The errno with which the store keeps failing to grow; nil if it can grow.
    public var growthError: Int32? { allocator.space.failure.flatMap { $0.isRepeated ? $0.errno : nil } }

    /// How full the store is, in the steps that the cluster acts on.
    public var fullness: StoreFullness { allocator.space.fullness }
}
