import Wire

/// The location of an object's unit: a whole unit of the data region, or a part of one that small objects share.
package struct UnitExtent: Hashable, CustomStringConvertible {
    /// The unit's number in the data region.
    package var unit: UInt32
    /// The extent's first block in the unit, and its number of blocks.
    package var first: UInt8 = 0
    package var count = UInt8(StoreLimits.blocksPerUnit)

    /// The own extent of a packed record. It has no blocks.
    static var absent: UnitExtent { UnitExtent(unit: .max, first: 0, count: 0) }

    /// A whole unit.
    package init(unit: UInt32) { self.unit = unit }

    /// `count` blocks of a unit, from `first` on.
    package init(unit: UInt32, first: Int, count: Int) {
        self.unit = unit
        self.first = UInt8(first)
        self.count = UInt8(count)
    }

    /// Whether other objects may have the rest of the unit.
    package var isPart: Bool { count < UInt8(StoreLimits.blocksPerUnit) }

    /// The blocks of the unit that belong to this extent.
    var blocks: UInt16 { UInt16(truncatingIfNeeded: ((UInt32(1) << UInt32(count)) - 1) << UInt32(first)) }

    package var description: String { isPart ? "\(unit).\(first)" : "\(unit)" }

    /// A part as one byte: its first block in the upper half, and how many there are.
    package var part: UInt8 { first << 4 | count }

    /// The extent that `part` encodes.
    package init(unit: UInt32, part: UInt8) throws(WireError) {
        self.init(unit: unit, first: Int(part >> 4), count: Int(part & 15))
        guard count > 0, Int(first) + Int(count) <= StoreLimits.blocksPerUnit else {
            throw WireError("\(count) blocks from \(first) on are not a valid part of a unit")
        }
    }
}
