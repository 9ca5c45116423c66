import Wire

/// The location and block checksums of one 64 KiB unit of an object.
///
/// Blocks are written to the unit's own extent. After a snapshot, unchanged blocks stay where they were, in layers:
/// units that the object shares with its older versions. Each block is in exactly one of these extents, at its own
/// offset.
///
/// Since format 7, a layer may be any `Piece`. A record with a compressed piece or loose blocks is *packed*: it has
/// only layers, and no extent of its own.
///
/// | bytes | what |
/// |---|---|
/// | 4 | unit number in the data region; all ones if the record is packed |
/// | 2 | which of the 16 blocks are present; others read as zeros |
/// | 4 each | per present block its CRC32C, xored with the seed of object number and block number |
/// | 0 or 1 | if the object has only a part of the unit: its first block in the upper half, their number in the lower; 0 if layers follow |
/// | 6 each | since format 6, per layer: its unit number (u32), and which blocks are there (u16) |
/// | … | instead of the last two, per layer of a packed record: which blocks are there (u16), and the `Piece` |
package struct UnitRecord: Equatable {
    /// A piece that holds some of the blocks.
    package struct Layer: Equatable {
        package var piece: Piece
        package var blocks: UInt16
    }

    /// The unit's own extent, large enough for all present blocks. If there are layers, it is a whole unit, or
    /// `absent`.
    package private(set) var extent: UnitExtent
    /// Bit n: block n holds data.
    package private(set) var present: UInt16 = 0
    /// Checksums of the blocks; undefined for absent blocks. Many thousands of these records are kept in memory.
    package var checksums = InlineArray<16, UInt32>(repeating: 0)
    package private(set) var layers: [Layer] = []

    init(extent: UnitExtent) { self.extent = extent }

    @inline(__always)
    package var isPacked: Bool { extent.count == 0 }

    package static func == (left: UnitRecord, right: UnitRecord) -> Bool {
        guard left.extent == right.extent, left.present == right.present, left.layers == right.layers else {
            return false
        }
        for block in 0..<StoreLimits.blocksPerUnit
        where left.has(block) && left.checksums[block] != right.checksums[block] {
            return false
        }
        return true
    }

    // MARK: Blocks

    package func has(_ block: Int) -> Bool { present & (1 << UInt16(block)) != 0 }

    /// Records that the block has been written to the unit's own extent.
    mutating func markWritten(_ block: Int, checksum: UInt32) {
        if !layers.isEmpty { clearBlock(block) }
        present |= 1 << UInt16(block)
        checksums[block] = checksum
    }

    mutating func clearBlock(_ block: Int) {
        present &= ~(1 << UInt16(block))
        for index in layers.indices { layers[index].blocks &= present }
    }

    // MARK: Extents

    /// The piece that holds a present block.
    package func piece(of block: Int) -> Piece {
        for layer in layers where layer.blocks & (1 << UInt16(block)) != 0 { return layer.piece }
        return .extent(extent)
    }

    /// Nil if the block is not compressed.
    @inline(__always)
    package func compressedPiece(of block: Int) -> CompressedPiece? { isPacked ? piece(of: block).compressed : nil }

    /// The unit's own extent, if it has one, and then its layers.
    package var pieces: [Layer] { isPacked ? layers : [Layer(piece: .extent(extent), blocks: ownBlocks)] + layers }

    /// The approximate memory of a packed record's layers, in multiples of a record's size.
    @inline(__always)
    var packedWeight: Int { isPacked ? 3 + layers.count / 2 : 0 }

    /// True if the unit is one extent that packing would hardly shrink.
    @inline(__always)
    var isDense: Bool { layers.isEmpty && !RewriteLimits.isSparse(present.nonzeroBitCount, in: Int(extent.count)) }

    private var ownBlocks: UInt16 { layers.reduce(present) { $0 & ~$1.blocks } }

    /// The mask of the blocks that are stored in a piece.
    func blockMask(in piece: Piece) -> UInt16 {
        piece == .extent(extent) ? ownBlocks : layers.first { $0.piece == piece }?.blocks ?? 0
    }

    /// The mask of the blocks that are stored in a whole unit.
    func blockMask(in unit: UInt32) -> UInt16 { blockMask(in: .extent(UnitExtent(unit: unit))) }

    /// The mask of the blocks that both records have at the same location.
    func blockMask(sharedWith other: UnitRecord) -> UInt16 {
        layers.reduce(ownBlocks & other.blockMask(in: .extent(extent))) {
            $0 | $1.blocks & other.blockMask(in: $1.piece)
        }
    }

    /// Passes each extent to `body`. The record holds one reference to each.
    package func forEachExtent<Failure: Error>(_ body: (UnitExtent) throws(Failure) -> Void) throws(Failure) {
        if !isPacked { try body(extent) }
        for layer in layers { try layer.piece.forEachExtent(body) }
    }

    /// New blocks go to this unit from now on. The former extent becomes a layer.
    mutating func addLayer(writingTo unit: UInt32) {
        precondition(!extent.isPart, "part \(extent) becomes a layer")
        layers.append(Layer(piece: .extent(extent), blocks: ownBlocks))
        extent = UnitExtent(unit: unit)
    }

    /// Turns the own extent into a layer. Writes then take loose blocks where they need new space.
    mutating func makePacked() {
        guard !isPacked else { return }
        layers.append(Layer(piece: .extent(extent), blocks: ownBlocks))
        extent = .absent
    }

    /// Records that the blocks are in this piece, which makes the record packed. Their checksums do not change.
    mutating func place(_ blocks: UInt16, in piece: Piece) {
        makePacked()
        present |= blocks
        for index in layers.indices { layers[index].blocks &= ~blocks }
        if let index = layers.firstIndex(where: { $0.piece == piece }) {
            layers[index].blocks |= blocks
        } else {
            layers.append(Layer(piece: piece, blocks: blocks))
        }
    }

    /// Removes a piece without blocks, and returns it. Nil if there is none, or only the own extent is left. A record
    /// stays packed only if it has to.
    mutating func removeEmptyPiece() -> Piece? {
        if let index = layers.firstIndex(where: { $0.blocks == 0 }) { return layers.remove(at: index).piece }
        guard case .extent(let last) = layers.last?.piece, ownBlocks == 0,
            layers.count == 1 || layers.allSatisfy({ $0.piece.isWholeUnit })
        else { return nil }
        defer { extent = last }
        layers.removeLast()
        return isPacked ? nil : .extent(extent)
    }

    /// Reassigns the blocks in unit `source` to unit `target`, which may already hold some blocks.
    mutating func reassignBlocks(from source: UInt32, to target: UInt32) {
        let moved = blockMask(in: source) | blockMask(in: target)
        layers.removeAll { $0.blocks & moved != 0 }
        if extent.unit == source || extent.unit == target {
            extent = UnitExtent(unit: target)
        } else {
            layers.append(Layer(piece: .extent(UnitExtent(unit: target)), blocks: moved))
        }
    }

    // MARK: Encoding

    /// What the record counts as metadata: its key, and its encoding.
    package var storedBytes: Int {
        let fixed = StoreKeys.unitKeyLength + 6 + 4 * present.nonzeroBitCount
        guard isPacked else { return fixed + 6 * layers.count + (extent.isPart || !layers.isEmpty ? 1 : 0) }
        return layers.reduce(fixed) { $0 + 2 + $1.piece.encodedBytes(holding: $1.blocks) }
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeU32(extent.unit)
        writer.writeU16(present)
        writer.writeRaw(atMost: StoreLimits.blocksPerUnit * 4) { target in
            var end = 0
            for block in 0..<StoreLimits.blocksPerUnit where has(block) {
                target.storeBytes(of: checksums[block].littleEndian, toByteOffset: end, as: UInt32.self)
                end += 4
            }
            return end
        }
        if isPacked { return writePieces(into: &writer) }
        if extent.isPart { writer.writeU8(extent.part) }
        guard !layers.isEmpty else { return }
        writer.writeU8(0)
        for layer in layers {
            writer.writeU32(layer.piece.firstExtent.unit)
            writer.writeU16(layer.blocks)
        }
    }

    private func writePieces(into writer: inout ByteWriter) {
        for layer in layers {
            writer.writeU16(layer.blocks)
            layer.piece.encode(holding: layer.blocks, into: &writer)
        }
    }

    package init(_ bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        extent = UnitExtent(unit: try reader.readU32())
        present = try reader.readU16()
        for block in 0..<StoreLimits.blocksPerUnit where has(block) { checksums[block] = try reader.readU32() }
        guard reader.remaining > 0 else { return }
        guard extent.unit != UnitExtent.absent.unit else {
            try readPieces(from: &reader)
            return
        }
        let part = try reader.readU8()
        guard part != 0 else {
            try readLayers(from: &reader)
            return
        }
        extent = try UnitExtent(unit: extent.unit, part: part)
        guard present >> UInt16(extent.count) == 0 else { throw WireError("blocks past the end of part \(extent)") }
        try reader.expectEnd()
    }

    private mutating func readLayers(from reader: inout ByteReader) throws(WireError) {
        repeat {
            let unit = try reader.readU32(), blocks = try reader.readU16()
            guard blocks != 0, blocks & ~ownBlocks == 0, blocks != ownBlocks, blockMask(in: unit) == 0 else {
                throw WireError("unit \(unit) cannot be a layer of unit \(extent)")
            }
            layers.append(Layer(piece: .extent(UnitExtent(unit: unit)), blocks: blocks))
        } while reader.remaining > 0
    }

    private mutating func readPieces(from reader: inout ByteReader) throws(WireError) {
        extent = .absent
        while ownBlocks != 0 {
            let blocks = try reader.readU16(), piece = try Piece(from: &reader, holding: blocks)
            guard blocks & ~ownBlocks == 0, blockMask(in: piece) == 0 else {
                throw WireError("the piece at \(piece.firstExtent) overlaps another one")
            }
            layers.append(Layer(piece: piece, blocks: blocks))
        }
        try reader.expectEnd()
    }

    /// The value that a block's checksum is xored with, so that a block written to or read from the wrong location does
    /// not verify.
    package static func seed(object: UInt64, block: UInt64) -> UInt32 {
        var mixed = (object &* 0x9e37_79b9_7f4a_7c15) ^ (block &* 0xc2b2_ae3d_27d4_eb4f)
        mixed ^= mixed >> 29
        mixed = mixed &* 0xbf58_476d_1ce4_e5b9
        return UInt32(truncatingIfNeeded: mixed >> 32)
    }

    /// The same record for another object or position. A block that fails verification in one also fails in the other.
    package func reseeded(from owner: UInt64, _ index: Int, to other: UInt64, _ otherIndex: Int) -> UnitRecord {
        var record = self
        for block in BlockMask.indices(present) {
            record.checksums[block] ^=
                Self.seed(object: owner, block: Self.blockNumber(index, block))
                ^ Self.seed(object: other, block: Self.blockNumber(otherIndex, block))
        }
        return record
    }

    /// The number within its object of a block of the unit at `index`.
    @inline(__always)
    static func blockNumber(_ index: Int, _ block: Int) -> UInt64 {
        UInt64(index) * UInt64(StoreLimits.blocksPerUnit) + UInt64(block)
    }
}

extension UnitRecord {
    /// Decodes a shared record for the object with this number.
    package init(shared bytes: Bytes?, in slot: RecordSlot, for object: UInt64) throws(WireError) {
        guard let bytes else { throw WireError("the shared record of unit \(slot.index) cannot be read") }
        self = try UnitRecord(bytes).reseeded(from: RecordSlot.seed, slot.index, to: object, slot.index)
    }
}
