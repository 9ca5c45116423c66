import KeyValueStore

/// Tracks the committed blocks that exist only in the journal, and writes them back to their final locations.
///
/// An overwritten block is written to the journal, and stays there until the ring needs the space again, a lap later.
/// If each block were written twice, throughput would be lower, and a block that is soon overwritten again never has to
/// be written back. Blocks are written back when the journal is about to begin another lap over them. This also happens
/// in seconds with few writes, since long reads are slower while blocks are scattered.
///
/// The journal is longer than the part that is replayed at startup. No record overwrites the `deferredLength` bytes
/// before the start of replay, so the metadata store may say that blocks are there.
///
/// One round of writeback runs at a time, so at most one write to each final location is in flight.
final class Writeback<Device: BlockDevice> {
    private unowned let device: Device
    private let geometry: StoreGeometry
    private let buffers: BufferPool
    /// The journal locations of committed blocks that have not been written back yet.
    private(set) var deferred: DeferredBlocks
    private var current: WritebackRound?
    /// How many more writeback rounds may start in this quiet second.
    private var idleWritebacks = 0
    private var writebackWrites: UInt64 = 0
    private var writebackBytes: UInt64 = 0

    init(device: Device, geometry: StoreGeometry, buffers: BufferPool, deferred: DeferredBlocks) {
        self.device = device
        (self.geometry, self.buffers, self.deferred) = (geometry, buffers, deferred)
    }

    func addCounters(to counters: inout StoreCounters) {
        counters.writebackWrites += writebackWrites
        counters.writebackBytes += writebackBytes
    }

    // MARK: - Deferred blocks

    /// Records the journal locations of the batch's blocks.
    @inline(__always)
    func addCommittedBlocks(_ batch: Batch) {
        // The blocks are at the end of the record.
        let first = batch.end.offset / UInt64(StoreLimits.blockSize) - UInt64(batch.blocks.count)
        for index in batch.blocks.indices { deferred.put(batch.blocks[index].entry.block, at: first + UInt64(index)) }
    }

    /// Drops the blocks of a freed extent.
    func discard(_ blocks: Range<UInt64>) {
        if deferred.mayHave(anyOf: blocks) { for block in blocks { deferred.remove(block) } }
    }

    /// Drops the blocks whose final locations match. It visits every block, so it is only for startup.
    func discard(where isFreed: (UInt64) -> Bool) {
        for (finalBlock, _) in deferred.all where isFreed(finalBlock) { deferred.remove(finalBlock) }
    }

    /// Writes the block lists that have changed since the last checkpoint.
    func writeBlockLists(into writer: inout KeyBatchWriter) { deferred.writeChanges(into: &writer) }

    /// The block number on the device that has the block's newest content: in the journal, or its final location.
    func location(of finalBlock: UInt64) -> UInt64 {
        guard let journalIndex = deferred.journalIndex(of: finalBlock) else { return finalBlock }
        return geometry.block(ofJournal: journalIndex)
    }

    // MARK: - Rounds

    /// The progress of the current round, for detecting a hanging device.
    var deviceWork: DeviceWork? {
        guard let round = current else { return nil }
        let left = round.reads + round.writes + round.blocks.count - round.next
        return DeviceWork(kind: .writeback, number: round.first, left: left)
    }

    /// Starts a round with the oldest blocks, if one is due. `head` is the journal offset of the next record.
    ///
    /// A durable commit point must cover all records before the offset `covered`. Later blocks are not written back,
    /// because replay must find the direct writes of uncovered records unchanged.
    func startRound(before covered: UInt64, head: UInt64) {
        guard current == nil, let oldest = deferred.oldest else { return }
        let due = geometry.firstDeferredIndex(at: head)
        let end = min(oldest + UInt64(StoreLimits.blocksPerWriteback), covered / UInt64(StoreLimits.blockSize))
        guard oldest < due || idleWritebacks > 0, oldest < end else { return }
        if oldest >= due { idleWritebacks -= 1 }
        let blocks = deferred.blocks(in: oldest..<end)
        let count = Int(blocks[blocks.count - 1].journalIndex - oldest) + 1
        let buffer = BlockBuffer(count: count * StoreLimits.blockSize, from: buffers)
        current = WritebackRound(buffer: buffer, first: oldest, blocks: blocks.sorted { $0.finalBlock < $1.finalBlock })
        readJournal(from: oldest, into: buffer)
    }

    /// Reads blocks of the journal, in two parts if they wrap around the end of the ring.
    private func readJournal(from journalIndex: UInt64, into buffer: BlockBuffer) {
        let blockSize = StoreLimits.blockSize
        let count = buffer.count / blockSize
        let blocksToEnd = Int(
            (geometry.ringLength / UInt64(blockSize)) - journalIndex % (geometry.ringLength / UInt64(blockSize)))
        for part in [0..<min(count, blocksToEnd), min(count, blocksToEnd)..<count] where !part.isEmpty {
            current?.reads += 1
            let target = UnsafeMutableRawBufferPointer(
                start: buffer.base + part.lowerBound * blockSize, count: part.count * blockSize)
            let start = geometry.block(ofJournal: journalIndex + UInt64(part.lowerBound))
            device.read(
                into: target, at: start * UInt64(blockSize), tag: IOTag(.writebackRead, UInt64(part.lowerBound)))
        }
    }

    /// One of the journal reads for the writeback has completed.
    func completeRead(_ index: Int, _ result: Int64) throws(StoreError) {
        guard let round = current else { preconditionFailure("a writeback read completes, but none is in flight") }
        current?.reads -= 1
        guard result < 0 else { return }
        for block in round.blocks where block.journalIndex - round.first >= UInt64(index) {
            let start = geometry.block(ofJournal: block.journalIndex) * UInt64(StoreLimits.blockSize)
            do throws(DeviceError) {
                guard try !device.readUnlessBad(round.content(of: block.journalIndex), at: start) else { continue }
            } catch {
                throw StoreError(.failed, "the journal cannot be read: \(error)")
            }
            // The stale content at the final location fails its checksum, so the next read or scrub repairs it from
            // another copy.
            if deferred.journalIndex(of: block.finalBlock) == block.journalIndex { deferred.remove(block.finalBlock) }
        }
    }

    /// Issues the next writes of the current writeback, once its blocks are in memory.
    func continueRound(head: UInt64, secondsSinceRead: Int) {
        guard let round = current, round.reads == 0 else { return }
        var next = round.next, writes = round.writes
        // On a hard disk, a read waits for each write before it. So after a recent read, several writes are in flight
        // only if the journal needs the space.
        let mayRunInParallel = secondsSinceRead > 1 || round.first < geometry.firstDeferredIndex(at: head)
        while writes < (mayRunInParallel ? StoreLimits.writebackWritesInFlight : 1), next < round.blocks.count {
            let first = round.blocks[next]
            next += 1
            // The block was written again in the meantime, or its unit was freed.
            guard deferred.journalIndex(of: first.finalBlock) == first.journalIndex else { continue }
            var parts = [UnsafeRawBufferPointer(round.content(of: first.journalIndex))]
            var count = 1
            while count < StoreLimits.blocksPerWritebackWrite, next < round.blocks.count,
                round.blocks[next].finalBlock == first.finalBlock + UInt64(count),
                deferred.journalIndex(of: round.blocks[next].finalBlock) == round.blocks[next].journalIndex
            {
                parts.append(joining: UnsafeRawBufferPointer(round.content(of: round.blocks[next].journalIndex)))
                next += 1
                count += 1
            }
            writebackWrites += 1
            writebackBytes += UInt64(count * StoreLimits.blockSize)
            writes += 1
            device.write(
                parts, at: first.finalBlock * UInt64(StoreLimits.blockSize), durable: false, tag: IOTag(.writeback, 0))
        }
        current?.next = next
        current?.writes = writes
        if writes == 0 { endRound() }
    }

    func completeWrite() {
        guard let round = current, round.writes > 0 else {
            preconditionFailure("a writeback write completes, but none is in flight")
        }
        current?.writes -= 1
        if round.writes == 1, round.next == round.blocks.count { endRound() }
    }

    private func endRound() {
        guard let round = current else { return }
        for block in round.blocks where deferred.journalIndex(of: block.finalBlock) == block.journalIndex {
            deferred.remove(block.finalBlock)
        }
        current = nil
    }

    /// Whether writeback to the extent may be in flight.
    func isWriting(to extent: UnitExtent) -> Bool {
        guard let blocks = current?.blocks, let last = blocks.last else { return false }
        let first = geometry.firstBlock(of: extent), end = first + UInt64(extent.count)
        guard first <= last.finalBlock else { return false }
        var low = 0, high = blocks.count
        while low < high {
            let middle = (low + high) / 2
            if blocks[middle].finalBlock < first { low = middle + 1 } else { high = middle }
        }
        return low < blocks.count && blocks[low].finalBlock < end
    }

    /// Called every second. Allows writeback if the second was quiet.
    func secondPassed(isQuiet: Bool) { idleWritebacks = isQuiet ? StoreLimits.writebacksPerIdleSecond : 0 }

    /// Whether writeback is waiting for a checkpoint, because a restart would still replay the blocks' records.
    func needsCheckpoint(replayStart: UInt64) -> Bool {
        guard deferred.count >= StoreLimits.blocksPerWriteback, let oldest = deferred.oldest else { return false }
        return oldest >= replayStart / UInt64(StoreLimits.blockSize)
    }
}

/// One round of writeback. Its blocks are read from the journal together, and then written in the order of their final
/// locations.
struct WritebackRound {
    let buffer: BlockBuffer
    /// The journal index of the buffer's first block.
    let first: UInt64
    let blocks: [(finalBlock: UInt64, journalIndex: UInt64)]
    /// Reads and writes in flight, and the first block that has not been written.
    var reads = 0
    var writes = 0
    var next = 0

    init(buffer: BlockBuffer, first: UInt64, blocks: [(finalBlock: UInt64, journalIndex: UInt64)]) {
        self.buffer = buffer
        self.first = first
        self.blocks = blocks
    }

    func content(of journalIndex: UInt64) -> UnsafeMutableRawBufferPointer { buffer.block(Int(journalIndex - first)) }
}

extension [UnsafeRawBufferPointer] {
    /// Appends a buffer, merging it with the last one if they are contiguous.
    mutating func append(joining bytes: UnsafeRawBufferPointer) {
        if let last, let base = last.baseAddress, base + last.count == bytes.baseAddress {
            self[count - 1] = UnsafeRawBufferPointer(start: base, count: last.count + bytes.count)
        } else {
            append(bytes)
        }
    }
}
