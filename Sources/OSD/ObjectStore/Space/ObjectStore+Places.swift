/// Which place a unit of an object gets.
///
/// A small object takes only a part of a unit, in whole blocks, and shares the unit with others. The first write shows
/// whether an object is small. If it outgrows its part, it moves to one that is at least twice as large. So an object
/// that is written bit by bit is copied at most four times, and never again once it has a whole unit.
extension ObjectStore {
    /// The number in the file of a place's first block.
    func firstBlock(of place: UnitExtent) -> UInt64 { firstBlock(of: place.unit) + UInt64(place.first) }

    /// A free place for blocks `0 ..< needed` of a unit of the object. It replaces `before`, which is not suitable.
    func allocatePlace(for object: CachedObject, _ index: Int, blocks needed: Int, insteadOf before: UnitExtent? = nil)
        throws(StoreError) -> UnitExtent
    {
        let blockSize = UInt64(StoreLimits.blockSize)
        let size = object.record?.size ?? 0
        guard index == 0, size <= UInt64(StoreLimits.smallObject),
            needed * StoreLimits.blockSize <= StoreLimits.smallObject
        else { return UnitExtent(unit: try allocate(1).first) }
        var count = max(needed, Int((size + blockSize - 1) / blockSize), 1)
        if let before, needed > before.count { count = max(count, 2 * Int(before.count)) }
        guard count < StoreLimits.blocksPerUnit else { return UnitExtent(unit: try allocate(1).first) }
        counters.smallPlaces += 1
        if let found = space.allocatePart(count) {
            noteAllocated(found)
            return found
        }
        let unit = try allocate(1).first
        return space.divide(unit, for: count)
    }

    /// Whether a write to blocks `0 ..< needed` of the unit has to copy the others to a new place. With `isCloned`, the
    /// unit will be shared by then.
    func mustCopy(_ unit: UnitRecord, roomFor needed: Int, isCloned: Bool = false) -> Bool {
        guard unit.place.isPart || !conversion.isMarked else { return false }
        return needed > unit.place.count || isCloned || space.units.isShared(unit.place)
    }

    /// Gives a unit a place that is not shared and has space for blocks `0 ..< needed`. The blocks outside `keeping`
    /// are about to be replaced.
    func makeWritable(
        _ unit: inout UnitRecord, of object: CachedObject, _ index: Int, keeping: UInt16, roomFor needed: Int,
        _ batch: Batch
    ) throws(StoreError) {
        if mustCopy(unit, roomFor: needed) {
            unit = try ownUnit(object, index, insteadOf: unit, keeping: keeping, roomFor: needed, batch)
        } else if space.units.isShared(unit.place) {
            unit.addLayer(writingTo: try allocate(1).first)
            counters.layers += 1
        }
    }

    /// Makes this the object's unit, and gives up the places in which it has no blocks any more.
    func store(_ unit: inout UnitRecord, in object: CachedObject, _ index: Int, _ batch: Batch) throws(StoreError) {
        while let empty = unit.removeEmptyPlace() { try release(empty, batch) }
        if unit.present == 0 { try release(unit.place, batch) }
        object.setUnit(index, unit.present == 0 ? nil : unit)
    }

    /// Whether the block, by its number in the file, belongs to an object.
    func isInUse(block: UInt64) -> Bool {
        let first = firstBlock(of: 0), perUnit = UInt64(StoreLimits.blocksPerUnit)
        guard block >= first, (block - first) / perUnit < UInt64(space.units.count) else { return false }
        let unit = UInt32((block - first) / perUnit)
        return space.units.isInUse(block: Int((block - first) % perUnit), of: unit)
    }
}
