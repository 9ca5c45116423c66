import Wire

/// The units that small objects and pieces share: which of their blocks are in use, and how many references each part
/// has. `UnitMap` counts each of these units as in use.
///
/// Allocation is best-fit, which limits fragmentation. A new unit is subdivided only if no
/// subdivided unit has space.
package struct SubdividedUnits {
    private struct Subdivision {
        /// The unit's index in its list in `byLargestGap`.
        var index: UInt32 = 0
        /// The mask of blocks in use, and the mask of blocks at which a part begins.
        var used: UInt16 = 0
        var starts: UInt16 = 0
        /// Blocks of parts that are in use, but have no references any more.
        var dropped: UInt16 = 0
        /// Blocks at which a shared part begins.
        var shared: UInt16 = 0
        /// Loose blocks, which the stored map lists apart from the other parts.
        var loose: UInt16 = 0

        /// The length of the longest run of free blocks.
        var largestGap: Int {
            var free = ~used, count = 0
            while free != 0 {
                free &= free << 1
                count += 1
            }
            return count
        }

        /// Whether exactly this part is in use.
        func containsPart(_ extent: UnitExtent) -> Bool {
            starts & (1 << UInt16(extent.first)) != 0
                && SubdividedUnits.part(of: extent.unit, at: Int(extent.first), used: used, starts: starts) == extent
        }

        /// The first of `count` adjacent free blocks.
        func firstFree(_ count: Int) -> Int? {
            var runs = ~used
            for _ in 1..<count { runs &= runs >> 1 }
            return runs == 0 ? nil : runs.trailingZeroBitCount
        }
    }

    private var subdivisions = UnitTable<Subdivision>()
    /// The units with free blocks, grouped by their longest run. The order in a group is arbitrary but deterministic.
    private var byLargestGap = [[UInt32]](repeating: [], count: StoreLimits.blocksPerUnit + 1)
    /// For shared parts, the number of references beyond the first, at the part's first block. From 255 on, the number
    /// is in `largeCounts`.
    private var extraReferences = UnitTable<InlineArray<16, UInt8>>()
    private var largeCounts = UnitTable<InlineArray<16, UInt32>>()
    /// The unit that was subdivided last.
    private var newest: UInt32?
    /// The free blocks of all subdivided units.
    package private(set) var freeBlocks = 0

    package init() {}

    /// Parts with more than one reference.
    package private(set) var shared = 0
    /// The number of subdivided units.
    package var count: Int { subdivisions.count }

    package var memoryBytes: Int {
        let tables = subdivisions.memoryBytes + extraReferences.memoryBytes + largeCounts.memoryBytes
        return byLargestGap.reduce(tables) { $0 + $1.memoryBytes }
    }

    /// The free blocks for each block in use.
    var gapRatio: Double { Double(freeBlocks) / Double(max(1, count * StoreLimits.blocksPerUnit - freeBlocks)) }

    package func isSubdivided(_ unit: UInt32) -> Bool { subdivisions[unit] != nil }

    /// Whether the block belongs to a part that is in use.
    package func isUsed(_ block: Int, of unit: UInt32) -> Bool {
        (subdivisions[unit]?.used ?? 0) & (1 << UInt16(block)) != 0
    }

    /// Whether exactly this part is in use.
    package func isUsed(_ extent: UnitExtent) -> Bool {
        subdivisions[extent.unit]?.containsPart(extent) ?? false
    }

    /// The blocks of a unit that have references; nil if it is not subdivided.
    func usedBlocks(of unit: UInt32) -> Int? {
        subdivisions[unit].map { ($0.used & ~$0.dropped).nonzeroBitCount }
    }

    /// The mask of a unit's loose blocks that have references.
    func looseMask(of unit: UInt32) -> UInt16 { subdivisions[unit].map { $0.loose & ~$0.dropped } ?? 0 }

    /// Declares a part that is in use to be a loose block, until it is released.
    mutating func markLoose(_ part: UnitExtent) { subdivisions[part.unit]?.loose |= part.blocks }

    // MARK: - Allocation

    /// Allocates `count` adjacent blocks; nil if no subdivided unit has space for them. Of the units that have at most
    /// `sparseBlocks` in use, only the newest is used.
    package mutating func allocate(_ count: Int, avoiding sparseBlocks: Int? = nil) -> UnitExtent? {
        for largestGap in count...StoreLimits.blocksPerUnit {
            guard let unit = byLargestGap[largestGap].last,
                sparseBlocks.map({ usedBlocks(of: unit) ?? 0 > $0 }) ?? true
            else { continue }
            return allocate(count, in: unit)
        }
        guard sparseBlocks != nil, let newest else { return nil }
        return allocate(count, in: newest)
    }

    /// Allocates the first `count` adjacent free blocks of a unit.
    mutating func allocate(_ count: Int, in unit: UInt32) -> UnitExtent? {
        guard let first = subdivisions[unit]?.firstFree(count) else { return nil }
        let extent = UnitExtent(unit: unit, first: first, count: count)
        return claim(extent) ? extent : nil
    }

    /// Lets small objects share a unit, which must be free.
    package mutating func subdivide(_ unit: UInt32) {
        precondition(!isSubdivided(unit), "unit \(unit) is divided twice")
        put(Subdivision(), for: unit)
        newest = unit
    }

    /// Claims a given part. False when one of its blocks is in use.
    package mutating func claim(_ extent: UnitExtent) -> Bool {
        guard var subdivision = subdivisions[extent.unit], subdivision.used & extent.blocks == 0 else {
            return false
        }
        unlist(subdivision, of: extent.unit)
        subdivision.used |= extent.blocks
        subdivision.starts |= 1 << UInt16(extent.first)
        put(subdivision, for: extent.unit)
        return true
    }

    /// Frees a part. True when no other part of the unit is in use; the unit is then no longer subdivided.
    package mutating func release(_ extent: UnitExtent) -> Bool {
        guard var subdivision = subdivisions[extent.unit], isUsed(extent) else {
            preconditionFailure("part \(extent) is not in use")
        }
        unlist(subdivision, of: extent.unit)
        subdivision.used &= ~extent.blocks
        subdivision.starts &= ~extent.blocks
        subdivision.dropped &= ~extent.blocks
        subdivision.loose &= ~extent.blocks
        if subdivision.used == 0 { subdivisions[extent.unit] = nil } else { put(subdivision, for: extent.unit) }
        return subdivision.used == 0
    }

    private mutating func put(_ subdivision: Subdivision, for unit: UInt32) {
        var subdivision = subdivision
        let largestGap = subdivision.largestGap
        subdivision.index = UInt32(byLargestGap[largestGap].count)
        if largestGap > 0 { byLargestGap[largestGap].append(unit) }
        subdivisions[unit] = subdivision
        freeBlocks += (~subdivision.used).nonzeroBitCount
    }

    private mutating func unlist(_ subdivision: Subdivision, of unit: UInt32) {
        freeBlocks -= (~subdivision.used).nonzeroBitCount
        let largestGap = subdivision.largestGap
        // All units may pass through each list, so a list must return its memory.
        if byLargestGap[largestGap].capacity > 3 * byLargestGap[largestGap].count + 64 {
            byLargestGap[largestGap] = byLargestGap[largestGap].withUnsafeBufferPointer { Array($0) }
        }
        guard let last = byLargestGap[largestGap].popLast(), last != unit else { return }
        // The last unit in the list fills the gap.
        byLargestGap[largestGap][Int(subdivision.index)] = last
        subdivisions[last]?.index = subdivision.index
    }

    // MARK: - References

    /// The number of references to a part; 0 if it is not in use.
    package func references(_ extent: UnitExtent) -> UInt32 {
        guard let subdivision = subdivisions[extent.unit], subdivision.containsPart(extent),
            subdivision.dropped & extent.blocks == 0
        else { return 0 }
        return subdivision.shared & extent.blocks == 0 ? 1 : extraCount(of: extent) + 1
    }

    /// Adds references to a part that already has at least one.
    package mutating func share(_ extent: UnitExtent, times: UInt32 = 1) {
        precondition(references(extent) > 0, "part \(extent) is shared and has no reference")
        setExtraCount(of: extent, to: extraCount(of: extent) + times)
    }

    /// Decrements the part's reference count, which must be positive.
    package mutating func dropReference(to extent: UnitExtent) {
        let others = extraCount(of: extent)
        guard others == 0 else { return setExtraCount(of: extent, to: others - 1) }
        subdivisions[extent.unit]?.dropped |= extent.blocks
    }

    private func extraCount(of part: UnitExtent) -> UInt32 {
        let count = extraReferences[part.unit]?[Int(part.first)] ?? 0
        return count < .max ? UInt32(count) : largeCounts[part.unit]?[Int(part.first)] ?? 0
    }

    private mutating func setExtraCount(of part: UnitExtent, to count: UInt32) {
        let before = extraCount(of: part)
        extraReferences.set(UInt8(clamping: count), for: part)
        if max(before, count) >= UInt8.max { largeCounts.set(count >= UInt8.max ? count : 0, for: part) }
        guard (before == 0) != (count == 0) else { return }
        subdivisions[part.unit]?.shared ^= 1 << UInt16(part.first)
        shared += count == 0 ? -1 : 1
    }

    // MARK: - Encoding

    /// The part that begins at a block, according to the masks of a unit.
    static func part(of unit: UInt32, at first: Int, used: UInt16, starts: UInt16) -> UnitExtent {
        let ends = (UInt32(starts | ~used) | 1 << UInt32(StoreLimits.blocksPerUnit)) >> UInt32(first + 1)
        return UnitExtent(unit: unit, first: first, count: ends.trailingZeroBitCount + 1)
    }

    /// Encodes either the referenced loose blocks of a subdivided unit or its other parts, in the format of `MapPage`.
    func encode(_ unit: UInt32, loose: Bool, into writer: inout ByteWriter) {
        let subdivision = subdivisions[unit] ?? Subdivision()
        let listed = (loose ? subdivision.loose : ~subdivision.loose) & ~subdivision.dropped
        var shared = subdivision.shared & listed
        writer.writeU16(subdivision.used & listed)
        writer.writeU16(subdivision.starts & listed)
        writer.writeU16(shared)
        while shared != 0 {
            let extent = Self.part(
                of: unit, at: shared.trailingZeroBitCount, used: subdivision.used, starts: subdivision.starts)
            writer.writeU32(references(extent))
            shared &= shared - 1
        }
    }
}

extension UnitTable {
    /// Sets the number at a part's first block. A unit with only zeros has no entry.
    fileprivate mutating func set<Count: BinaryInteger>(_ count: Count, for part: UnitExtent)
    where Value == InlineArray<16, Count> {
        var counts = self[part.unit] ?? Value(repeating: 0)
        counts[Int(part.first)] = count
        self[part.unit] = counts.indices.allSatisfy { counts[$0] == 0 } ? nil : counts
    }
}
