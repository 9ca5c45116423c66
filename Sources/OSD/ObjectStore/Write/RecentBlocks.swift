/// The content of recently written blocks, by final location.
///
/// Every block stays here from its submission until its batch is committed, so reads see uncommitted writes. The last
/// `committedLimit` journalled blocks stay longer, because a small write is often followed by one to the same block.
final class RecentBlocks {
    private struct JournalledBlock {
        var lsn: UInt64
        var content: BlockReference
    }

    /// A directly written unit. `index` is the position of its first block in `buffer`.
    private struct UncommittedUnit {
        var buffer: BlockBuffer
        var index: Int
        /// The mask of the unit's blocks that hold data.
        var blocks: UInt16
    }

    private let geometry: StoreGeometry
    private let buffers: BufferPool
    private let committedLimit: Int
    /// The buffer that takes the next journalled block.
    private var chunk: BlockBuffer
    private var chunkUsed = 0
    /// Journalled blocks in memory: all uncommitted ones, and the latest committed ones. Also direct writes to parts of
    /// units, until they are committed.
    private var journalled = BlockTable<JournalledBlock>()
    /// The committed blocks in `journalled`, oldest first.
    private var latest = Queue<(block: UInt64, lsn: UInt64)>()
    /// Units that are submitted but not committed. A block in `journalled` is newer than the same block here.
    private var uncommittedUnits: [UInt32: UncommittedUnit] = [:]

    init(geometry: StoreGeometry, buffers: BufferPool, committedLimit: Int) {
        (self.geometry, self.buffers, self.committedLimit) = (geometry, buffers, committedLimit)
        chunk = BlockBuffer(count: StoreLimits.chunkSize, from: buffers)
    }

    /// The newest content of a block, if it was written recently and is still in memory.
    func newestContent(_ address: UInt64) -> BlockReference? {
        if let found = journalled[address] { return found.content }
        if !uncommittedUnits.isEmpty, address >= geometry.firstBlock(of: 0) {
            let number = address - geometry.firstBlock(of: 0)
            let within = Int(number) % StoreLimits.blocksPerUnit
            if let unit = uncommittedUnits[UInt32(Int(number) / StoreLimits.blocksPerUnit)],
                unit.blocks & (1 << UInt16(within)) != 0
            {
                return BlockReference(buffer: unit.buffer, index: unit.index + within)
            }
        }
        return nil
    }

    /// Memory for a block that will be journalled.
    @inline(__always)
    func nextJournalBlock() -> BlockReference {
        if chunkUsed == StoreLimits.chunkSize / StoreLimits.blockSize {
            chunk = BlockBuffer(count: StoreLimits.chunkSize, from: buffers)
            chunkUsed = 0
        }
        chunkUsed += 1
        return BlockReference(buffer: chunk, index: chunkUsed - 1)
    }

    /// Adds a block that the batch journals, or writes directly to a part of a unit.
    @inline(__always)
    func add(_ content: BlockReference, at finalBlock: UInt64, _ batch: Batch) {
        journalled[finalBlock] = JournalledBlock(lsn: batch.lsn, content: content)
    }

    /// Adds a unit that the batch writes directly. `index` is the position of its first block in `buffer`.
    func add(unit: UInt32, in buffer: BlockBuffer, at index: Int, blocks: UInt16, _ batch: Batch) {
        batch.directUnits.append(unit)
        uncommittedUnits[unit] = UncommittedUnit(buffer: buffer, index: index, blocks: blocks)
    }

    /// Drops the batch's direct writes, and the oldest committed blocks above the limit.
    func trimAfterCommit(_ batch: Batch) {
        for unit in batch.directUnits { uncommittedUnits[unit] = nil }
        for extent in batch.directParts {
            for block in geometry.blocks(of: extent) where journalled[block]?.lsn == batch.lsn {
                journalled.removeValue(for: block)
            }
        }
        for index in batch.blocks.indices { latest.append((batch.blocks[index].entry.block, batch.lsn)) }
        while latest.count > committedLimit, let (block, lsn) = latest.popFirst() {
            if journalled[block]?.lsn == lsn { journalled.removeValue(for: block) }
        }
    }

    /// Drops the blocks of a freed extent.
    func discard(_ blocks: Range<UInt64>) {
        if journalled.mayHave(anyOf: blocks) { for block in blocks { journalled.removeValue(for: block) } }
    }
}
