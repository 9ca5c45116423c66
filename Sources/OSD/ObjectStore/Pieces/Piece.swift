import Storage
import Wire

/// A place that holds blocks of a unit. Each record that uses it has one reference to each of its extents.
///
/// | bytes | what |
/// |---|---|
/// | 1 | the kind: 0 for a whole unit, 1 for a small object's part, 3 for a compressed piece, 4 for a loose block; 2 for one without a pool is only read. Format 8: 5 and 6 for loose blocks outside of compression |
/// | 4 | kind 0: the unit's number |
/// | 5 | kinds 1, 2 and 4 to 6: the unit's number, and the part as in `UnitRecord` |
/// | 8 | kind 4: the pool for which the block is counted |
/// | 2 | kind 6: the blocks that it holds. In kind 5, these are the record's |
/// | … | kind 3: see `CompressedPiece` |
package enum Piece: Hashable {
    /// Each block is at its own offset.
    case extent(UnitExtent)
    /// A part that holds these blocks of the unit, without gaps. With a pool, it is one block, and counts in that pool's
    /// `CompressedTotals`.
    case loose(UnitExtent, blocks: UInt16, pool: PoolID?)
    case compressed(CompressedPiece)

    package var compressed: CompressedPiece? { if case .compressed(let piece) = self { piece } else { nil } }

    var isWholeUnit: Bool { if case .extent(let extent) = self { !extent.isPart } else { false } }

    /// All extents of a piece have as many references as this one.
    package var firstExtent: UnitExtent {
        switch self {
        case .extent(let extent), .loose(let extent, _, _): extent
        case .compressed(let piece): piece.parts[0]
        }
    }

    /// The blocks that the piece takes on the device.
    var storedBlocks: Int { compressed?.layout.storedBlocks ?? Int(firstExtent.count) }

    /// The mask of the unit's blocks for which the piece has a place.
    var capacity: UInt16 {
        switch self {
        case .extent(let extent): extent.blocks >> UInt16(extent.first)
        case .loose(_, let blocks, _): blocks
        case .compressed(let piece): piece.layout.blocks
        }
    }

    func forEachExtent<Failure: Error>(_ body: (UnitExtent) throws(Failure) -> Void) throws(Failure) {
        guard let compressed else { return try body(firstExtent) }
        for part in compressed.parts { try body(part) }
    }

    /// The size of the encoding; for a compressed piece, its usual size.
    func encodedBytes(holding blocks: UInt16) -> Int {
        switch self {
        case .extent(let extent): extent.isPart ? 6 : 5
        case .loose(_, let all, let pool): pool != nil ? 14 : all == blocks ? 6 : 8
        case .compressed(let piece): 36 + 5 * piece.parts.count
        }
    }

    func encode(holding blocks: UInt16, into writer: inout ByteWriter) {
        switch self {
        case .extent(let extent) where !extent.isPart:
            writer.writeU8(0)
            writer.writeU32(extent.unit)
        case .extent(let part):
            writer.writeU8(1)
            part.encodePart(into: &writer)
        case .loose(let part, let all, nil):
            writer.writeU8(all == blocks ? 5 : 6)
            part.encodePart(into: &writer)
            if all != blocks { writer.writeU16(all) }
        case .loose(let part, _, let pool?):
            writer.writeU8(4)
            part.encodePart(into: &writer)
            writer.writeI64(pool.rawValue)
        case .compressed(let piece):
            writer.writeU8(3)
            piece.encode(into: &writer)
        }
    }

    /// Decodes the piece in which a record has `blocks`.
    init(from reader: inout ByteReader, holding blocks: UInt16) throws(WireError) {
        switch try reader.readU8() {
        case 0: self = .extent(UnitExtent(unit: try reader.readU32()))
        case 1: self = .extent(try UnitExtent(partFrom: &reader))
        case 2: self = .loose(try UnitExtent(partFrom: &reader), blocks: blocks, pool: PoolID(-1))
        case 3: self = .compressed(try CompressedPiece(from: &reader))
        case 4: self = .loose(try UnitExtent(partFrom: &reader), blocks: blocks, pool: PoolID(try reader.readI64()))
        case 5: self = .loose(try UnitExtent(partFrom: &reader), blocks: blocks, pool: nil)
        case 6: self = .loose(try UnitExtent(partFrom: &reader), blocks: try reader.readU16(), pool: nil)
        case let kind: throw WireError("a piece of kind \(kind)")
        }
        guard blocks != 0, blocks & ~capacity == 0, compressed != nil || capacity.nonzeroBitCount == storedBlocks else {
            throw WireError("the piece at \(firstExtent) cannot hold its blocks")
        }
    }
}

/// Compressed blocks of one unit, which never change. Their bytes fill the parts in order.
///
/// | bytes | what |
/// |---|---|
/// | 8 | the pool for which the piece is counted |
/// | … | `FrameLayout` |
/// | 5 each | the parts, until they hold all frames: a unit's number, and the part as in `UnitRecord` |
package final class CompressedPiece: Hashable {
    package let layout: FrameLayout
    package let pool: PoolID
    package let parts: [UnitExtent]

    init(pool: PoolID, layout: FrameLayout, parts: [UnitExtent]) {
        (self.pool, self.layout, self.parts) = (pool, layout, parts)
    }

    package static func == (left: CompressedPiece, right: CompressedPiece) -> Bool {
        left === right || (left.parts == right.parts && left.layout == right.layout)
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(parts[0]) }

    fileprivate func encode(into writer: inout ByteWriter) {
        writer.writeI64(pool.rawValue)
        layout.encode(into: &writer)
        for part in parts { part.encodePart(into: &writer) }
    }

    fileprivate convenience init(from reader: inout ByteReader) throws(WireError) {
        let pool = PoolID(try reader.readI64()), layout = try FrameLayout(from: &reader)
        var parts: [UnitExtent] = [], missing = layout.storedBlocks
        while missing > 0 {
            let part = try UnitExtent(partFrom: &reader)
            parts.append(part)
            missing -= Int(part.count)
        }
        guard missing == 0 else { throw WireError("the piece at \(parts[0]) is larger than its frames") }
        self.init(pool: pool, layout: layout, parts: parts)
    }
}

extension UnitExtent {
    fileprivate func encodePart(into writer: inout ByteWriter) {
        writer.writeU32(unit)
        writer.writeU8(part)
    }

    fileprivate init(partFrom reader: inout ByteReader) throws(WireError) {
        try self.init(unit: try reader.readU32(), part: try reader.readU8())
    }
}
