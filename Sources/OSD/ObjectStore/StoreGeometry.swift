/// The positions of the journal and of the data units in the block file. They are fixed when the store is formatted.
struct StoreGeometry {
    let journalLength: UInt64
    let deferredLength: UInt64
    let dataStart: UInt64

    init(_ superblock: Superblock) {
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

    /// The final location of a block of a unit: its number in the file.
    @inline(__always)
    func finalBlock(of block: Int, in unit: UnitRecord) -> UInt64 {
        firstBlock(of: unit.extent(of: block)) + UInt64(block)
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
