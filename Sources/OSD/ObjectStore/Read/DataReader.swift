import Storage
import Wire

private let blockChecksums = BlockChecksums(size: StoreLimits.blockSize)
private let checksumOfHole = Checksum.crc32c(Bytes(repeating: 0, count: StoreLimits.blockSize))

/// Reads object data from memory, the block cache and the device. Every block is verified against its checksum before
/// it is returned. The owner must call `invalidate` for each block that is overwritten or freed.
///
/// A disk may try to read a bad sector for half a minute and do nothing else. It hangs, and the cluster continues
/// without its OSD. When the read fails at last, no client is waiting for it any more. So the copy is not repaired, and
/// the next read of it would take the OSD out again.
///
/// So if a read hangs and fails twice, later reads of its blocks fail at once, which triggers a repair. This lasts
/// until the blocks are overwritten. One hang is not enough: the cause may be a temporary path failure, and there may
/// be no other copy.
final class DataReader<Device: BlockDevice> {
    private unowned let device: Device
    private let geometry: StoreGeometry
    private let buffers: BufferPool
    private let cache: BlockCache?
    private let recent: RecentBlocks
    private let writeback: Writeback<Device>

    private var reads: [UInt64: ReadOperation] = [:]
    private var nextRead: UInt64 = 0
    /// Reads that are queued but not submitted to the device.
    private var readsQueued = 0
    private var hungReads = HungReads()
    /// Reads in flight when the store stopped: the device may still write into their memory.
    private var abandonedReads: [ReadOperation] = []
    private lazy var frameBuffer = BlockBuffer(count: FrameLayout.blocksPerFrame * StoreLimits.blockSize)
    private var corruptBlocks: UInt64 = 0
    private var cachedBlocks: UInt64 = 0
    private var readBytes: UInt64 = 0

    init(
        device: Device, geometry: StoreGeometry, buffers: BufferPool, cache: BlockCache?, recent: RecentBlocks,
        writeback: Writeback<Device>
    ) {
        self.device = device
        (self.geometry, self.buffers) = (geometry, buffers)
        (self.cache, self.recent, self.writeback) = (cache, recent, writeback)
    }

    func addCounters(to counters: inout StoreCounters) {
        counters.corruptBlocks += corruptBlocks
        counters.cachedBlocks += cachedBlocks
        counters.readBytes += readBytes
    }

    var isIdle: Bool { reads.isEmpty }
    var isRetryingHungRead: Bool { reads.values.contains { $0.hungAttempts > 0 } }

    var oldestRead: DeviceWork? {
        guard let (number, read) = reads.min(by: { $0.key < $1.key }) else { return nil }
        return DeviceWork(kind: .read, number: number, left: read.outstanding)
    }

    /// Records that the device's queue was submitted.
    @inline(__always)
    func resetQueuedReadCount() { readsQueued = 0 }

    /// Drops the cached content and the read failures of a block.
    @inline(__always)
    func invalidate(_ finalBlock: UInt64) {
        cache?.invalidate(finalBlock)
        hungReads.invalidate(finalBlock)
    }

    /// Abandons all reads in flight, and returns their tokens.
    func abandonAll() -> [UInt64] {
        abandonedReads = Array(reads.values)
        reads = [:]
        return abandonedReads.map { $0.token }
    }

    // MARK: - Reading

    /// Copies what is in memory, and issues reads for the rest, one for each range of adjacent blocks. A range may span
    /// a few blocks whose newest content is elsewhere. That content is copied into the buffer when everything has been
    /// read.
    ///
    /// The object's units in the range must be loaded. Returns true if the caller should submit the device's queue now.
    func start(
        _ read: ReadOperation, of object: CachedObject, after verified: CachedObject?, second: Int,
        _ completions: inout [Completion]
    )
        throws(StoreError) -> Bool
    {
        try checkForHungBlocks(read, object)
        read.startSecond = second
        let number = object.number
        let blockSize = UInt64(StoreLimits.blockSize)
        let first = read.offset / blockSize
        let count = Int((read.end + blockSize - 1) / blockSize - first)
        let buffer = AlignedMemory(count: count * StoreLimits.blockSize, alignment: StoreLimits.blockSize)
        read.buffer = buffer
        read.checksums.removeAll(keepingCapacity: true)
        if !read.isCached { read.checksums.reserveCapacity(count) }
        var run: (address: UInt64, index: Int, count: Int)?
        nextRead += 1
        func issue() {
            guard let found = run else { return }
            let target = UnsafeMutableRawBufferPointer(
                start: buffer.base + found.index * StoreLimits.blockSize, count: found.count * StoreLimits.blockSize)
            issueDeviceRead(read, into: target, at: found.address)
            run = nil
        }
        // Copying a record is costly, so its blocks share one copy.
        var unit = UnitRecord(extent: .absent)
        var skipped: UInt16 = 0
        for index in 0..<count {
            let block = first + UInt64(index)
            let within = Int(block) % StoreLimits.blocksPerUnit
            if index == 0 || within == 0 {
                unit = object.unit(Int(block) / StoreLimits.blocksPerUnit) ?? UnitRecord(extent: .absent)
                skipped =
                    verified?.equalBlocks(inUnit: Int(block) / StoreLimits.blocksPerUnit, as: unit, of: number) ?? 0
            }
            guard unit.has(within) else {
                issue()
                if !read.isVerification { _ = buffer.block(index).initializeMemory(as: UInt8.self, repeating: 0) }
                if !read.isCached { read.checksums.append(checksumOfHole) }
                continue
            }
            let address = geometry.finalBlock(of: within, in: unit)
            let plain = unit.checksums[within] ^ UnitRecord.seed(object: number, block: block)
            if !read.isCached { read.checksums.append(plain) }
            if skipped & (1 << UInt16(within)) != 0 {
                issue()
                continue
            }
            let piece = unit.compressedPiece(of: within)
            if piece == nil, let content = recent.newestContent(address) {
                buffer.block(index).copyMemory(from: UnsafeRawBufferPointer(content.bytes))
                guard Checksum.crc32c(UnsafeRawBufferPointer(buffer.block(index))) == plain else {
                    corruptBlocks += 1
                    let reason = StoreError.corrupt(
                        read.object, block: block, "checksum does not match; repair it from another copy")
                    guard read.outstanding > 0 else { throw reason }
                    // The device is still writing into the buffer.
                    read.corruption = reason
                    reads[nextRead] = read
                    return false
                }
                read.relocatedBlocks.append((index, content))
                continue
            }
            if read.isCached, let content = cache?.find(address) {
                buffer.block(index).copyMemory(from: content)
                // Verify the block like one read from the device.
                if Checksum.crc32c(UnsafeRawBufferPointer(buffer.block(index))) == plain {
                    issue()
                    cachedBlocks += 1
                    continue
                }
            }
            read.expected.append((index, address, plain, cache?.invalidationCount(of: address) ?? 0))
            if let piece {
                issue()
                if read.compressed == nil { read.compressed = CompressedRead() }
                read.compressed?.add(within, of: piece, at: index)
                continue
            }
            let location = writeback.location(of: address)
            if location != address, count > 1 {
                let content = BlockReference(buffer: BlockBuffer(count: StoreLimits.blockSize, from: buffers), index: 0)
                read.relocatedBlocks.append((index, content))
                issueDeviceRead(read, into: content.bytes, at: location)
            } else if let found = run, location == found.address + UInt64(index - found.index),
                index - found.index - found.count <= (hungReads.hasHung ? 0 : read.maxSpannedBlocks)
            {
                run = (found.address, found.index, index - found.index + 1)
            } else {
                issue()
                run = (location, index, 1)
            }
        }
        issue()
        if let compressed = read.compressed { try fetch(compressed, for: read, into: buffer) }
        if read.outstanding == 0 { verifyAndDeliver(read, &completions) } else { reads[nextRead] = read }
        return readsQueued >= StoreLimits.readsPerEarlySubmit
    }

    /// Issues the reads of compressed blocks. Decodes them at once if the read needs nothing from the device.
    private func fetch(_ compressed: CompressedRead, for read: ReadOperation, into buffer: AlignedMemory)
        throws(StoreError)
    {
        compressed.fetch(geometry, recent, buffers) { issueDeviceRead(read, into: $0, at: $1) }
        guard read.outstanding == 0, let bad = decodeAndVerify(read, in: buffer) else { return }
        corruptBlocks += 1
        let block = read.offset / UInt64(StoreLimits.blockSize) + UInt64(bad)
        throw .corrupt(read.object, block: block, "checksum does not match; repair it from another copy")
    }

    /// Returns the index of the first fetched block that is damaged.
    @inline(__always)
    private func decodeAndVerify(_ read: ReadOperation, in buffer: AlignedMemory) -> Int? {
        let undecoded = read.compressed?.decode(into: buffer.base, scratch: frameBuffer)
        return read.expected.first {
            $0.index == undecoded || Checksum.crc32c(UnsafeRawBufferPointer(buffer.block($0.index))) != $0.checksum
        }?.index
    }

    private func issueDeviceRead(_ read: ReadOperation, into target: UnsafeMutableRawBufferPointer, at address: UInt64)
    {
        read.outstanding += 1
        readsQueued += 1
        readBytes += UInt64(target.count)
        device.read(into: target, at: address * UInt64(StoreLimits.blockSize), tag: IOTag(.read, nextRead))
    }

    /// Handles a device completion. Returns the read if the caller must start it again with the object's current units.
    func completeDeviceRead(_ number: UInt64, result: Int64, second: Int, _ completions: inout [Completion])
        -> ReadOperation?
    {
        guard let read = reads[number] else { preconditionFailure("read \(number) completes and is not in flight") }
        if result < 0 { read.failure = result }
        read.outstanding -= 1
        guard read.outstanding == 0 else { return nil }
        reads[number] = nil
        if let reason = read.corruption {
            completions.append(.read(read.token, .failure(reason)))
            return nil
        }
        guard let buffer = read.buffer else { preconditionFailure("read \(number) has no buffer") }
        for block in read.relocatedBlocks {
            buffer.block(block.index).copyMemory(from: UnsafeRawBufferPointer(block.content.bytes))
        }
        let bad = decodeAndVerify(read, in: buffer)
        guard bad != nil || read.failure != 0 else {
            if let cache, read.isCached {
                for block in read.expected {
                    cache.insert(
                        block.address, UnsafeRawBufferPointer(buffer.block(block.index)), readIn: block.state)
                }
            }
            verifyAndDeliver(read, &completions)
            return nil
        }
        if read.failure != 0 { recordFailure(of: read, second: second) }
        // The blocks may have been written or moved since the read was issued, so it begins again with the current
        // addresses.
        if read.attempt < StoreLimits.readAttempts {
            read.attempt += 1
            read.failure = 0
            read.compressed = nil
            read.expected.removeAll(keepingCapacity: true)
            read.relocatedBlocks.removeAll(keepingCapacity: true)
            return read
        }
        corruptBlocks += 1
        let block = read.offset / UInt64(StoreLimits.blockSize) + UInt64(bad ?? 0)
        let reason =
            read.failure != 0
            ? "the device cannot read it (errno \(-read.failure))"
            : "checksum does not match; repair it from another copy"
        completions.append(.read(read.token, .failure(.corrupt(read.object, block: block, reason))))
        return nil
    }

    private func verifyAndDeliver(_ read: ReadOperation, _ completions: inout [Completion]) {
        guard let buffer = read.buffer else { preconditionFailure("read of \(read.object) has no buffer") }
        guard !read.isVerification else {
            let checksums = Bytes.encoding(capacity: 4 * read.checksums.count) {
                for sum in read.checksums { $0.writeU32(sum) }
            }
            return completions.append(.read(read.token, .success(checksums)))
        }
        let skip = Int(read.offset) % StoreLimits.blockSize
        let range = skip..<skip + Int(read.end - read.offset)
        let isWhole = range.count == read.checksums.count * StoreLimits.blockSize
        let bytes =
            isWhole ? buffer.bytes(range, checksum: blockChecksums.joined(read.checksums)) : buffer.bytes(range)
        completions.append(.read(read.token, .success(bytes)))
    }

    // MARK: - Hung reads

    /// Records a failed device read, but only if it took long enough to count as a hang.
    private func recordFailure(of read: ReadOperation, second: Int) {
        guard second - read.startSecond >= StoreLimits.operationTimeoutSeconds else { return }
        // The bad block may be one whose content is elsewhere, and which the read only spanned.
        hungReads.recordHang()
        read.hungAttempts += 1
        read.hungBlocks = Set(read.expected.map { $0.address })
    }

    /// Throws if the device would hang in the read again.
    private func checkForHungBlocks(_ read: ReadOperation, _ object: CachedObject) throws(StoreError) {
        guard read.hungAttempts > 1 || !hungReads.isEmpty else { return }
        let wanted = addresses(wantedBy: read, in: object)
        // If the object still has these addresses, they cannot have been given to another object in the meantime.
        if read.hungAttempts > 1, read.hungBlocks.isSubset(of: wanted) { hungReads.add(read.hungBlocks) }
        guard hungReads.wouldHang(wanted) else { return }
        corruptBlocks += 1
        throw .corrupt(
            read.object, block: read.offset / UInt64(StoreLimits.blockSize),
            "the device cannot read it, and hung when it tried")
    }

    /// The final locations of the blocks that the read would request from the device.
    private func addresses(wantedBy read: ReadOperation, in object: CachedObject) -> Set<UInt64> {
        let blockSize = UInt64(StoreLimits.blockSize)
        var addresses: Set<UInt64> = []
        for block in Int(read.offset / blockSize)...Int((read.end - 1) / blockSize) {
            let within = block % StoreLimits.blocksPerUnit
            guard let unit = object.unit(block / StoreLimits.blocksPerUnit), unit.has(within) else { continue }
            let address = geometry.finalBlock(of: within, in: unit)
            if !read.isCached || cache?.find(address) == nil { addresses.insert(address) }
        }
        return addresses
    }
}

extension CachedObject {
    /// The blocks of a unit that another object's record has at the same location, with the same checksums.
    fileprivate func equalBlocks(inUnit index: Int, as other: UnitRecord, of owner: UInt64) -> UInt16 {
        guard let own = unit(index)?.reseeded(from: number, index, to: owner, index) else { return 0 }
        return BlockMask.indices(own.blockMask(sharedWith: other)).reduce(0) { mask, block in
            own.checksums[block] == other.checksums[block] ? mask | 1 << UInt16(block) : mask
        }
    }
}

extension AlignedMemory {
    /// The bytes of block `index`.
    fileprivate func block(_ index: Int) -> UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(start: base + index * StoreLimits.blockSize, count: StoreLimits.blockSize)
    }
}
