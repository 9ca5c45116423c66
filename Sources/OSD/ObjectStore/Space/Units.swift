import Wire

/// The units of the data region: which are free, which of them small objects share, and how many references each extent
/// has.
///
/// An extent whose last reference is dropped is still in use, until it is released.
struct Units {
    private var map = UnitMap()
    private var subdivided = SubdividedUnits()
    /// For each unit, its number of references, or one of the marker values below.
    private var counts: [UInt8] = []
    /// The number of references is in `largeCounts`.
    static let largeCountMark: UInt8 = 254
    /// Small objects share the unit.
    static let subdividedMark: UInt8 = 255
    private var largeCounts = UnitTable<UInt32>()
    /// Whole units with more than one reference.
    private var sharedUnits = 0

    var count: Int { map.count }
    var free: Int { map.free }
    /// Units in use.
    var used: Int { map.used }
    var memoryBytes: Int { map.memoryBytes + counts.memoryBytes + largeCounts.memoryBytes + subdivided.memoryBytes }

    /// Adds free units up to `total`.
    mutating func grow(to total: Int) {
        map.grow(to: total)
        counts += repeatElement(0, count: total - counts.count)
    }

    // MARK: Extents

    /// Takes up to `wanted` adjacent units, with one reference each; nil when none is free.
    mutating func allocate(_ wanted: Int) -> (first: UInt32, count: Int)? {
        guard let (first, count) = map.allocate(wanted) else { return nil }
        for unit in Int(first)..<Int(first) + count { counts[unit] = 1 }
        return (first, count)
    }

    /// Allocates a part of `count` blocks in a unit that small objects share; nil if no such unit has space.
    mutating func allocatePart(_ count: Int, avoiding sparseBlocks: Int?) -> UnitExtent? {
        subdivided.allocate(count, avoiding: sparseBlocks)
    }

    mutating func markLoose(_ part: UnitExtent) { subdivided.markLoose(part) }

    /// The mask of a unit's loose blocks that have references.
    func looseMask(of unit: UInt32) -> UInt16 { subdivided.looseMask(of: unit) }

    /// The blocks that have references, in a unit that is in use.
    func usedBlocks(of unit: UInt32) -> Int { subdivided.usedBlocks(of: unit) ?? StoreLimits.blocksPerUnit }

    /// The free blocks of all subdivided units.
    var freePartBlocks: Int { subdivided.freeBlocks }
    /// The blocks of all parts.
    var usedPartBlocks: Int { subdivided.count * StoreLimits.blocksPerUnit - subdivided.freeBlocks }
    var gapRatio: Double { subdivided.gapRatio }

    /// Lets small objects share a unit that was just allocated, and takes a part of it.
    mutating func subdivide(_ unit: UInt32, for count: Int) -> UnitExtent {
        subdivided.subdivide(unit)
        counts[Int(unit)] = Self.subdividedMark
        guard let found = subdivided.allocate(count, in: unit) else {
            preconditionFailure("a whole unit has no \(count) blocks")
        }
        return found
    }

    /// Adds references to an extent when the store opens, and allocates the extent if it is free. Returns false if the
    /// extent overlaps a different extent of another object, which means that the store is corrupt.
    mutating func claim(_ extent: UnitExtent, references: UInt32) -> Bool {
        let wasFree = map.claim(extent.unit)
        guard extent.isPart else {
            guard counts[Int(extent.unit)] != Self.subdividedMark else { return false }
            setCount(of: extent.unit, to: self.referenceCount(extent) &+ references)
            return true
        }
        if wasFree {
            subdivided.subdivide(extent.unit)
            counts[Int(extent.unit)] = Self.subdividedMark
        }
        let isNew = subdivided.claim(extent)
        guard isNew || subdivided.isUsed(extent) else { return false }
        if references > (isNew ? 1 : 0) { subdivided.share(extent, times: references - (isNew ? 1 : 0)) }
        return true
    }

    /// Frees an extent that is in use and has no references.
    mutating func release(_ extent: UnitExtent) {
        guard !extent.isPart || subdivided.release(extent) else { return }
        map.release(extent.unit)
        counts[Int(extent.unit)] = 0
    }

    /// Whether a block of a unit is in use.
    func isInUse(block: Int, of unit: UInt32) -> Bool {
        subdivided.isSubdivided(unit) ? subdivided.isUsed(block, of: unit) : !map.isFree(unit)
    }

    // MARK: References

    /// Inlined, because a call would copy the whole struct for each write.
    @inline(__always)
    func isShared(_ extent: UnitExtent) -> Bool { sharedUnits + subdivided.shared > 0 && referenceCount(extent) > 1 }

    /// The extent's reference count; 0 if it is unused or does not exist.
    func referenceCount(_ extent: UnitExtent) -> UInt32 {
        guard Int(extent.unit) < counts.count else { return 0 }
        return switch counts[Int(extent.unit)] {
        case Self.subdividedMark: extent.isPart ? subdivided.references(extent) : 0
        case _ where extent.isPart: 0
        case Self.largeCountMark: largeCounts[extent.unit] ?? 0
        case let count: UInt32(count)
        }
    }

    /// Increments the extent's reference count, which must be positive.
    mutating func addReference(to extent: UnitExtent) {
        if extent.isPart { subdivided.share(extent) } else { setCount(of: extent.unit, to: referenceCount(extent) + 1) }
    }

    /// Decrements the extent's reference count, which must be positive.
    mutating func dropReference(to extent: UnitExtent) {
        if extent.isPart {
            subdivided.dropReference(to: extent)
        } else {
            setCount(of: extent.unit, to: referenceCount(extent) - 1)
        }
    }

    private mutating func setCount(of unit: UInt32, to count: UInt32) {
        let before = counts[Int(unit)]
        sharedUnits += (count > 1 ? 1 : 0) - (before > 1 ? 1 : 0)
        counts[Int(unit)] = UInt8(min(count, UInt32(Self.largeCountMark)))
        if count >= Self.largeCountMark || before == Self.largeCountMark {
            largeCounts[unit] = count >= Self.largeCountMark ? count : nil
        }
    }

    // MARK: Pages

    private func units(ofPage page: UInt32) -> Range<Int> {
        (Int(page) * MapPage.units..<Int(page + 1) * MapPage.units).clamped(to: 0..<count)
    }

    /// Whether a unit of the page has references, or is subdivided.
    func hasReferences(inPage page: UInt32) -> Bool { counts[units(ofPage: page)].contains { $0 != 0 } }

    /// Writes the page as `MapPage` describes it.
    func encode(page: UInt32, into writer: inout ByteWriter) {
        for unit in units(ofPage: page) {
            let count = counts[unit]
            writer.writeU8(count)
            if count == Self.largeCountMark { writer.writeU32(largeCounts[UInt32(unit)] ?? 0) }
            if count == Self.subdividedMark { subdivided.encode(UInt32(unit), loose: false, into: &writer) }
        }
    }

    func encodeLooseBlocks(of unit: UInt32, into writer: inout ByteWriter) {
        subdivided.encode(unit, loose: true, into: &writer)
    }

    // MARK: Hole-sized ranges

    /// Takes ranges of units that are completely free, beginning at the end.
    mutating func takeFreeRanges(atMost limit: Int) -> [UInt32] { map.takeFreeRanges(atMost: limit) }

    /// Claims a range of units. False when one of them does not exist or is in use.
    mutating func claim(hole: UInt32) -> Bool { map.claim(hole: hole) }

    /// Frees a range of units that was taken.
    mutating func release(hole: UInt32) { map.release(hole: hole) }
}
