import KeyValueStore

/// How blocks move from the journal to their final location.
///
/// An overwritten block is written to the journal, and stays there until the ring needs the space again, a lap later.
/// If each block were written twice, the disk could do less, and a block that is soon overwritten again never has to be
/// written to its final location. Blocks are written there when the journal is about to begin another lap over them.
/// This also happens in seconds with few writes, since long reads are slower while blocks are scattered.
///
/// The journal is longer than the part that a start replays. No record overwrites the `keptLength` bytes before the
/// start of replay, so the metadata store may say that blocks are there.
extension ObjectStore {
    /// Where the content of a block is on the device, if it is not in memory. `home` is its final location.
    func location(of home: UInt64) -> UInt64 {
        guard let place = kept.place(of: home) else { return home }
        return superblock.block(ofJournal: place)
    }

    /// Places of the journal before this one must be empty before replay may begin at the offset.
    func firstKept(at offset: UInt64) -> UInt64 {
        (offset - min(offset, superblock.keptLength)) / UInt64(StoreLimits.blockSize)
    }

    /// Begins to write the oldest blocks to their final location, if that is due.
    func bringHome() {
        guard writeBack == nil, let oldest = kept.oldest else { return }
        // Only blocks that a durable commit point covers may move: until then, a start must find the blocks next to
        // earlier records as they were written.
        var marked = superblock.position.offset
        if case .writingHome(let target) = checkpoint { marked = target.offset }
        let due = firstKept(at: journal.head.offset)
        let end = min(oldest + UInt64(StoreLimits.blocksBroughtHome), marked / UInt64(StoreLimits.blockSize))
        guard oldest < due || quietReturns > 0, oldest < end else { return }
        if oldest >= due { quietReturns -= 1 }
        let blocks = kept.blocks(in: oldest..<end)
        let count = Int(blocks[blocks.count - 1].place - oldest) + 1
        let buffer = BlockBuffer(count: count * StoreLimits.blockSize, from: buffers)
        writeBack = WriteBack(buffer: buffer, first: oldest, blocks: blocks.sorted { $0.home < $1.home })
        readJournal(from: oldest, into: buffer)
    }

    /// Reads blocks of the journal, in two parts if they wrap around the end of the ring.
    private func readJournal(from place: UInt64, into buffer: BlockBuffer) {
        let blockSize = StoreLimits.blockSize
        let count = buffer.count / blockSize
        let room = Int(
            (superblock.ringLength / UInt64(blockSize)) - place % (superblock.ringLength / UInt64(blockSize)))
        for part in [0..<min(count, room), min(count, room)..<count] where !part.isEmpty {
            writeBack?.reads += 1
            let target = UnsafeMutableRawBufferPointer(
                start: buffer.base + part.lowerBound * blockSize, count: part.count * blockSize)
            let start = superblock.block(ofJournal: place + UInt64(part.lowerBound))
            device.read(into: target, at: start * UInt64(blockSize), tag: IOTag(.recall, UInt64(part.lowerBound)))
        }
    }

    /// A part of the blocks that are being moved is in memory.
    func completeRecall(_ index: Int, _ result: Int64) {
        guard let coming = writeBack else { preconditionFailure("the journal was read and nobody asked for it") }
        writeBack?.reads -= 1
        guard result < 0 else { return }
        for block in coming.blocks where block.place - coming.first >= UInt64(index) {
            let start = superblock.block(ofJournal: block.place) * UInt64(StoreLimits.blockSize)
            do throws(DeviceError) {
                guard try !device.readUnlessBad(coming.content(of: block.place), at: start) else { continue }
            } catch {
                return stop(StoreError(.failed, "the journal cannot be read: \(error)"))
            }
            // The content at the final location does not verify, so the next read, or a scrub, has it repaired from
            // another copy.
            if kept.place(of: block.home) == block.place { kept.remove(block.home) }
        }
    }

    /// Continues to write the blocks that are in memory to their final locations.
    func writeHome() {
        guard let coming = writeBack, coming.reads == 0 else { return }
        var next = coming.next, writes = coming.writes
        // On a hard disk, a read waits for each write before it. So only blocks that are in the journal's way hurry.
        let mayHurry = secondsSinceRead > 1 || coming.first < firstKept(at: journal.head.offset)
        while writes < (mayHurry ? StoreLimits.homeWritesInFlight : 1), next < coming.blocks.count {
            let first = coming.blocks[next]
            next += 1
            // The block was written again in the meantime, or its unit was freed.
            guard kept.place(of: first.home) == first.place else { continue }
            var parts = [UnsafeRawBufferPointer(coming.content(of: first.place))]
            var count = 1
            while count < StoreLimits.blocksPerHomeWrite, next < coming.blocks.count,
                coming.blocks[next].home == first.home + UInt64(count),
                kept.place(of: coming.blocks[next].home) == coming.blocks[next].place
            {
                parts.append(joining: UnsafeRawBufferPointer(coming.content(of: coming.blocks[next].place)))
                next += 1
                count += 1
            }
            counters.homeWrites += 1
            counters.homeBytes += UInt64(count * StoreLimits.blockSize)
            writes += 1
            device.write(parts, at: first.home * UInt64(StoreLimits.blockSize), durable: false, tag: IOTag(.home, 0))
        }
        writeBack?.next = next
        writeBack?.writes = writes
        if writes == 0 { endWriteBack() }
    }

    func completeHomeWrite() {
        guard let coming = writeBack, coming.writes > 0 else {
            preconditionFailure("a block comes home and nobody sent it")
        }
        writeBack?.writes -= 1
        if coming.writes == 1, coming.next == coming.blocks.count { endWriteBack() }
    }

    private func endWriteBack() {
        guard let coming = writeBack else { return }
        for block in coming.blocks where kept.place(of: block.home) == block.place { kept.remove(block.home) }
        writeBack = nil
    }

    /// Whether a write to the place may be in flight.
    func isComingHome(_ place: UnitExtent) -> Bool {
        guard let blocks = writeBack?.blocks, let last = blocks.last else { return false }
        let first = firstBlock(of: place), end = first + UInt64(place.count)
        guard first <= last.home else { return false }
        var low = 0, high = blocks.count
        while low < high {
            let middle = (low + high) / 2
            if blocks[middle].home < first { low = middle + 1 } else { high = middle }
        }
        return low < blocks.count && blocks[low].home < end
    }

    /// Called every second: if there are few writes, blocks are written to their final location.
    func allowReturns(isQuiet: Bool) { quietReturns = isQuiet ? StoreLimits.returnsPerQuietSecond : 0 }

    /// Whether blocks that could move wait for a checkpoint, since a start would still replay their records.
    var areReturnsHeldUp: Bool {
        guard kept.count >= StoreLimits.blocksBroughtHome, let oldest = kept.oldest else { return false }
        return oldest >= superblock.position.offset / UInt64(StoreLimits.blockSize)
    }
}

/// Blocks on the way to their final location: read from the journal together, then written in the order of these
/// locations.
struct WriteBack {
    let buffer: BlockBuffer
    /// The place of the buffer's first block in the journal.
    let first: UInt64
    let blocks: [(home: UInt64, place: UInt64)]
    /// Reads and writes in flight, and the first block that has not been written.
    var reads = 0
    var writes = 0
    var next = 0

    init(buffer: BlockBuffer, first: UInt64, blocks: [(home: UInt64, place: UInt64)]) {
        self.buffer = buffer
        self.first = first
        self.blocks = blocks
    }

    func content(of place: UInt64) -> UnsafeMutableRawBufferPointer { buffer.block(Int(place - first)) }
}

extension [UnsafeRawBufferPointer] {
    /// Appends memory, as part of the last element if it directly follows that.
    mutating func append(joining bytes: UnsafeRawBufferPointer) {
        if let last, let base = last.baseAddress, base + last.count == bytes.baseAddress {
            self[count - 1] = UnsafeRawBufferPointer(start: base, count: last.count + bytes.count)
        } else {
            append(bytes)
        }
    }
}
