import Storage
import Wire

/// Writes compressed pieces and loose blocks, which need format 7. Each call takes at most one free unit.
extension ObjectStore {
    /// A version of an object, and the blocks of its unit that move.
    typealias PieceUser = (object: CachedObject, blocks: UInt16)

    /// Moves blocks of these versions into a new compressed piece with the same content.
    func relocate(_ index: Int, of users: [PieceUser], to data: CompressedBlocks, _ batch: Batch) throws(StoreError) {
        let piece = try writePiece(data, for: users[0].object.id, batch)
        try relocate(index, of: users, to: piece, checksums: data.checksums, batch)
    }

    /// Moves blocks of these versions into a whole unit if they fill it, and otherwise into loose blocks. The blocks of
    /// the mask follow each other in `plain`.
    func relocate(
        _ index: Int, of users: [PieceUser], toPlain plain: UnsafeRawBufferPointer, blocks: UInt16, _ batch: Batch
    ) throws(StoreError) {
        let pieces: [Piece] =
            try blocks == .max
            ? [.extent(UnitExtent(unit: allocateUnits(1).first))] : allocateLoose(blocks, for: users[0].object)
        var rest = plain[...]
        for piece in pieces {
            try relocate(index, of: users, to: piece, checksums: fill(piece.firstExtent, from: &rest, batch), batch)
        }
    }

    /// Writes new content for the blocks in `data`. The unit's other blocks stay.
    func write(_ data: CompressedBlocks, to object: CachedObject, _ index: Int, _ batch: Batch) throws(StoreError) {
        var unit = object.unit(index) ?? UnitRecord(extent: .absent)
        unit.place(data.layout.blocks, in: try writePiece(data, for: object.id, batch))
        for (block, checksum) in zip(BlockMask.indices(data.layout.blocks), data.checksums) {
            unit.checksums[block] = checksum ^ object.seed(of: block, inUnit: index)
        }
        try store(&unit, in: object, index, batch)
    }

    /// Adds empty layers to a packed unit, for those of the blocks that cannot be written in place.
    func reserve(_ blocks: UInt16, in unit: inout UnitRecord, of object: CachedObject) throws(StoreError) {
        for piece in try allocateLoose(allocator.blocksWithoutPlace(blocks, in: unit), for: object) {
            unit.place(0, in: piece)
        }
    }

    /// Moves a block of a packed unit to a place that no other record uses. The caller then writes it.
    func makeWritable(_ block: Int, of unit: inout UnitRecord, in object: CachedObject) throws(StoreError) {
        try reserve(1 << UInt16(block), in: &unit, of: object)
        guard let own = allocator.ownPiece(for: block, of: unit) else {
            preconditionFailure("block \(block) has no place")
        }
        if own != unit.piece(of: block) { unit.place(1 << UInt16(block), in: own) }
    }

    /// The unit as a packed record, if a few blocks of a cold transaction would otherwise take a whole unit.
    func packedForColdWrite(_ object: CachedObject, _ index: Int) -> UnitRecord? {
        guard looseUnits.contains(index), object.record?.size ?? 0 > StoreLimits.maxSmallObjectBytes else { return nil }
        guard var unit = object.unit(index) else { return UnitRecord(extent: .absent) }
        guard !unit.extent.isPart, allocator.space.units.isShared(unit.extent) else { return nil }
        unit.makePacked()
        return unit
    }

    /// The users take over a new piece, whose blocks have these checksums.
    private func relocate(_ index: Int, of users: [PieceUser], to piece: Piece, checksums: [UInt32], _ batch: Batch)
        throws(StoreError)
    {
        for (object, blocks) in users where blocks & piece.capacity != 0 {
            guard var unit = object.unit(index) else { preconditionFailure("\(object.id) has no unit \(index)") }
            for block in BlockMask.indices(blocks & piece.capacity) {
                let checksum = checksums[BlockMask.rank(of: block, in: piece.capacity)]
                precondition(
                    unit.has(block) && unit.checksums[block] == checksum ^ object.seed(of: block, inUnit: index),
                    "block \(block) of unit \(index) of \(object.id) has changed before it was moved")
            }
            if unit.blockMask(in: piece) == 0 { try piece.forEachExtent(allocator.addReference) }
            unit.place(blocks & piece.capacity, in: piece)
            try store(&unit, in: object, index, batch)
            workingSet.recordChange(of: object)
        }
        try allocator.release(piece, batch)
    }

    private func allocateLoose(_ blocks: UInt16, for object: CachedObject) throws(StoreError) -> [Piece] {
        guard blocks != 0 else { return [] }
        ownCounters.looseBlocks += UInt64(blocks.nonzeroBitCount)
        let isCounted = !allocator.hasFormat8 || rewriter.hasPolicy(object.id)
        return try allocator.allocateLoose(
            blocks, countedFor: isCounted ? object.id.owningPool : nil, newUnits: allocateUnits)
    }

    private func writePiece(_ data: CompressedBlocks, for id: ObjectID, _ batch: Batch) throws(StoreError) -> Piece {
        let piece = try allocator.allocatePiece(data.layout, for: id, newUnits: allocateUnits)
        data.bytes.withUnsafeBytes { bytes in
            var rest = bytes[...]
            for part in piece.parts { _ = fill(part, from: &rest, batch) }
        }
        ownCounters.compressedPieces += 1
        return .compressed(piece)
    }

    /// Writes the first blocks of `bytes` directly to a new extent, and returns their checksums.
    private func fill(_ extent: UnitExtent, from bytes: inout Slice<UnsafeRawBufferPointer>, _ batch: Batch) -> [UInt32]
    {
        let buffer = BlockBuffer(count: Int(extent.count) * StoreLimits.blockSize, from: buffers)
        buffer.bytes.copyMemory(from: UnsafeRawBufferPointer(rebasing: bytes.prefix(buffer.count)))
        bytes.removeFirst(buffer.count)
        batch.directParts.append(extent)
        writeDirectly(buffer, at: geometry.firstBlock(of: extent) * UInt64(StoreLimits.blockSize), batch)
        return geometry.blocks(of: extent).enumerated().map { index, finalBlock in
            let checksum = Checksum.crc32c(UnsafeRawBufferPointer(buffer.block(index)))
            batch.direct.append(BlockEntry(block: finalBlock, checksum: checksum))
            recent.add(BlockReference(buffer: buffer, index: index), at: finalBlock, batch)
            return checksum
        }
    }
}
