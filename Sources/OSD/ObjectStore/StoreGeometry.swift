/// The positions of the journal and of the data units in the block file. They are fixed when the store is formatted.
package struct StoreGeometry {
    let journalLength: UInt64
    let deferredLength: UInt64
    let dataStart: UInt64

    package init(_ superblock: Superblock) {
        (journalLength, deferredLength) = (superblock.journalLength, superblock.deferredLength)
        dataStart = superblock.dataStart
    }

    var ringLength: UInt64 { journalLength + deferredLength }

    /// Where a unit begins in the file.
    @inline(__always)
    func offset(of unit: UInt32) -> UInt64 { dataStart + UInt64(unit) * UInt64(StoreLimits.unitSize) }

    /// The number in the file of a unit's first block.
    @inline(__always)
    func firstBlock(of unit: UInt32) -> UInt64 { offset(of: unit) / UInt64(StoreLimits.blockSize) }

    /// The number in the file of an extent's first block.
    @inline(__always)
    func firstBlock(of extent: UnitExtent) -> UInt64 { firstBlock(of: extent.unit) + UInt64(extent.first) }

    /// The final location of a block of a unit: its number in the file. For a compressed block, this is its alias.
    @inline(__always)
    package func finalBlock(of block: Int, in unit: UnitRecord) -> UInt64 {
        unit.layers.isEmpty
            ? firstBlock(of: unit.extent) + UInt64(block) : finalBlock(of: block, in: unit.piece(of: block))
    }

    private func finalBlock(of block: Int, in piece: Piece) -> UInt64 {
        switch piece {
        case .extent(let extent): firstBlock(of: extent) + UInt64(block)
        case .loose(let part, let blocks, _): firstBlock(of: part) + UInt64(BlockMask.rank(of: block, in: blocks))
        case .compressed(let piece): aliases(ofPieceAt: piece.parts[0]).lowerBound + UInt64(block)
        }
    }

    /// The numbers under which the plain blocks of a compressed piece are cached. They lie beyond any file.
    func aliases(ofPieceAt part: UnitExtent) -> Range<UInt64> {
        let count = UInt64(StoreLimits.blocksPerUnit), first = firstBlock(of: part) * count | 1 << 62
        return first..<first + count
    }

    /// The number in the file of a compressed piece's stored block. Such blocks are never in the journal.
    func storedBlock(_ number: Int, of piece: CompressedPiece) -> UInt64 {
        var rest = number
        for part in piece.parts {
            if rest < Int(part.count) { return firstBlock(of: part) + UInt64(rest) }
            rest -= Int(part.count)
        }
        preconditionFailure("the piece at \(piece.parts) has no block \(number)")
    }

    /// The numbers of an extent's blocks in the file.
    @inline(__always)
    func blocks(of extent: UnitExtent) -> Range<UInt64> {
        let first = firstBlock(of: extent)
        return first..<first + UInt64(extent.count)
    }

    func holeOffset(of hole: UInt32) -> UInt64 { offset(of: hole * UInt32(StoreLimits.unitsPerHole)) }

    /// Journal indices before the result must be written back before replay may begin at `offset`.
    @inline(__always)
    func firstDeferredIndex(at offset: UInt64) -> UInt64 {
        (offset - min(offset, deferredLength)) / UInt64(StoreLimits.blockSize)
    }

    /// The file block number for a journal index. Journal indices keep growing around the ring.
    func block(ofJournal journalIndex: UInt64) -> UInt64 {
        let blockSize = UInt64(StoreLimits.blockSize)
        return StoreLimits.journalStart / blockSize + journalIndex % (ringLength / blockSize)
    }
}
