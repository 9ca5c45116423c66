import Wire

/// A page of the stored map of units, since format 6: the references to the extents in 32 adjacent units.
///
/// A transaction logs the pages that it changes like its other keys. So the map always agrees with the units' records,
/// and startup need not read them. A page without references has no key. The value has one entry for each unit, but may
/// end early:
///
/// | bytes | what |
/// |---|---|
/// | 1 | the number of references; 254 for more; 255 if small objects share the unit |
/// | 4 | after 254: the number of references |
/// | 6 | after 255, three masks of blocks (u16): those of parts, those that begin a part, and those that begin a shared one |
/// | 4 each | then for each shared part its number of references |
///
/// Pages leave out loose blocks, because small writes would log a page each. A unit with loose blocks has a key for
/// them, whose value has the form of the last two rows.
package enum MapPage {
    static let units = 32

    /// The page that has the extent.
    package static func number(of extent: UnitExtent) -> UInt32 { extent.unit / UInt32(units) }

    /// Passes each extent of a page, or each loose block of a unit, to `body`, with its number of references.
    package static func forEachExtent(key: Bytes, value: Bytes, _ body: (UnitExtent, UInt32) throws(WireError) -> Void)
        throws(WireError)
    {
        var reader = ByteReader(value)
        guard key[0] == StoreKeys.pageTag else {
            try forEachPart(of: try StoreKeys.decodeNumber32(key), &reader, body)
            return try reader.expectEnd()
        }
        let page = try StoreKeys.decodeNumber32(key)
        guard page <= .max / UInt32(units) else { throw WireError("page \(page) of the map of units") }
        for index in 0..<UInt32(units) where reader.remaining > 0 {
            let unit = page * UInt32(units) + index
            switch try reader.readU8() {
            case 0: break
            case Units.largeCountMark: try body(UnitExtent(unit: unit), try readCount(&reader))
            case Units.subdividedMark: try forEachPart(of: unit, &reader, body)
            case let count: try body(UnitExtent(unit: unit), UInt32(count))
            }
        }
        try reader.expectEnd()
    }

    private static func forEachPart(
        of unit: UInt32, _ reader: inout ByteReader, _ body: (UnitExtent, UInt32) throws(WireError) -> Void
    ) throws(WireError) {
        let (used, starts, shared) = (try reader.readU16(), try reader.readU16(), try reader.readU16())
        guard starts & ~used == 0, shared & ~starts == 0 else {
            throw WireError("parts of unit \(unit) without blocks")
        }
        for first in 0..<StoreLimits.blocksPerUnit where starts & (1 << UInt16(first)) != 0 {
            let extent = SubdividedUnits.part(of: unit, at: first, used: used, starts: starts)
            guard extent.isPart else { throw WireError("unit \(unit) is a part of itself") }
            try body(extent, shared & (1 << UInt16(first)) == 0 ? 1 : try readCount(&reader))
        }
    }

    private static func readCount(_ reader: inout ByteReader) throws(WireError) -> UInt32 {
        let count = try reader.readU32()
        guard count > 1 else { throw WireError("a shared extent with \(count) references") }
        return count
    }
}
