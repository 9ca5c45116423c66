import KeyValueStore
import Wire

/// The records of the journal: where the next one goes, which batches are pending, and how far they are committed.
///
/// A batch gathers transactions, is closed, is queued, is in flight, and is committed. Batches pass each of these steps
/// in the order of their LSNs.
///
/// Accessors on the write path are inlined, because a call would copy the whole struct.
struct Journal {
    /// Position of the next record: its offset, its LSN, and the checksum of the record before it.
    private(set) var head: JournalPosition
    /// LSN of the next batch. Batches from `head.lsn` up to this one are not written yet.
    private var nextLSN: UInt64
    /// Everything before this position is committed, up to and including `committedLSN`.
    private(set) var committed: JournalPosition
    /// The next object number, as of the last committed record.
    private var committedNextObject: UInt64
    /// The highest commit point that is on disk.
    private(set) var durableCommitPoint: UInt64
    /// The last LSN that the commit point was asked to cover.
    private var wantedCommitPoint: UInt64 = 0

    /// The batch that collects transactions.
    private(set) var currentBatch: Batch?
    /// Closed batches that are not written yet.
    private var waiting = Queue<Batch>()
    /// Batches that are written but not committed, in order of LSN.
    private var inFlight: [Batch] = []
    /// How many small batches may be in flight.
    private let maxBatchesInFlight: Int

    private var preparation: JournalPreparation
    private var bytesWrittenAtLastSecond: UInt64 = 0

    /// A journal that continues at the superblock's position, with nothing to replay.
    init(_ superblock: Superblock, batchesInFlight: Int) {
        head = superblock.position
        nextLSN = superblock.position.lsn
        committed = superblock.position
        committedNextObject = superblock.nextObject
        durableCommitPoint = superblock.commitPoint
        maxBatchesInFlight = batchesInFlight
        preparation = JournalPreparation(upTo: superblock.prepared)
    }

    /// The LSN of the newest batch.
    @inline(__always)
    var lastLSN: UInt64 { nextLSN - 1 }

    /// The LSN of the newest committed batch.
    @inline(__always)
    var committedLSN: UInt64 { committed.lsn - 1 }

    /// True when every batch is committed.
    @inline(__always)
    var isIdle: Bool { currentBatch == nil && waiting.isEmpty && inFlight.isEmpty }

    /// True while a record is in flight.
    @inline(__always)
    var isWriting: Bool { !inFlight.isEmpty }

    /// The free bytes: those not used by records that a restart would replay.
    @inline(__always)
    func freeBytes(_ superblock: Superblock) -> UInt64 {
        superblock.journalLength - (head.offset - superblock.position.offset)
    }

    // MARK: Gathering

    /// The batch that collects transactions. Begins one if there is none.
    @inline(__always)
    mutating func currentOrNewBatch(nextObject: UInt64) -> Batch { currentBatch ?? beginBatch(nextObject: nextObject) }

    private mutating func beginBatch(nextObject: UInt64) -> Batch {
        let batch = Batch(lsn: nextLSN)
        batch.nextObject = nextObject
        nextLSN += 1
        currentBatch = batch
        return batch
    }

    /// Closes the open batch, which then waits to be written.
    mutating func closeBatch() {
        guard let batch = currentBatch else { return }
        waiting.append(batch)
        currentBatch = nil
    }

    /// Whether the gathering batch is to be closed at the end of a turn. While the device is busy, it gathers more.
    @inline(__always)
    var isBatchDue: Bool {
        guard let currentBatch else { return false }
        return canStartWriting(currentBatch)
    }

    /// Whether the batch is still gathering, and would be written at once if it were closed.
    @inline(__always)
    func mayBeginEarly(_ batch: Batch) -> Bool { currentBatch === batch && waiting.isEmpty && canStartWriting(batch) }

    /// Whether one more batch may be in flight. Small transactions collect in the meantime, so they form fewer batches.
    /// Twice as many large batches may be in flight, to keep the device busy.
    @inline(__always)
    private func canStartWriting(_ batch: Batch) -> Bool {
        let isLarge = batch.directBytes >= StoreLimits.largeBatchBytes
        return inFlight.count < maxBatchesInFlight * (isLarge ? 2 : 1)
    }

    // MARK: Writing

    /// The oldest closed batch, if one more may be in flight.
    @inline(__always)
    var nextToWrite: Batch? {
        guard let batch = waiting.first, canStartWriting(batch) else { return nil }
        return batch
    }

    /// Whether the space for the batch's record is free, and no zeros are being written to it.
    @inline(__always)
    func hasSpace(for batch: Batch, _ superblock: Superblock) -> Bool {
        let bytes = UInt64(batch.recordBytes)
        return bytes <= freeBytes(superblock) && !preparation.isInProgress(before: head.offset + bytes)
    }

    /// Makes the oldest closed batch the next record, and encodes its header, keys and tables into `meta`. The batch is
    /// in flight from now on: the caller must write it.
    mutating func seal(_ batch: Batch, into meta: BlockBuffer, _ superblock: Superblock) {
        precondition(batch.lsn == head.lsn, "batch \(batch.lsn) after record \(head.lsn)")
        batch.commitPoint = committedLSN
        batch.encode(into: meta, at: head, superblock)
        batch.meta = meta
        batch.isSealed = true
        head = batch.end
        waiting.popFirst()
        inFlight.append(batch)
        preparation.stopIdlePreparation()
    }

    /// The oldest record that the device is writing.
    var oldestWrite: DeviceWork? {
        inFlight.first.map { DeviceWork(kind: .journal, number: $0.lsn, left: $0.outstanding) }
    }

    // MARK: Committing

    /// A write of a record, or one of its direct writes, is complete.
    mutating func completeWrite(of lsn: UInt64) {
        let batch: Batch
        if let found = inFlight.first(where: { $0.lsn == lsn }) {
            batch = found
        } else if let currentBatch, currentBatch.lsn == lsn {
            batch = currentBatch
        } else if let found = waiting.first(where: { $0.lsn == lsn }) {
            batch = found
        } else {
            preconditionFailure("a write of batch \(lsn) completes, in flight are \(inFlight.map(\.lsn))")
        }
        batch.outstanding -= 1
        precondition(batch.outstanding >= 0, "batch \(lsn) has \(batch.outstanding) writes outstanding")
    }

    /// Commits the oldest batch in flight and returns it, if all its writes are complete.
    mutating func commitNext() -> Batch? {
        guard let batch = inFlight.first, batch.outstanding == 0 else { return nil }
        inFlight.removeFirst()
        committed = batch.end
        committedNextObject = batch.nextObject
        durableCommitPoint = max(durableCommitPoint, batch.commitPoint)
        return batch
    }

    // MARK: The commit point

    /// Requests that the commit point on the device cover every batch so far.
    mutating func requestCommitPoint() { wantedCommitPoint = lastLSN }

    /// True when the commit point on the device covers every batch.
    @inline(__always)
    var isCommitPointCurrent: Bool { durableCommitPoint >= lastLSN }

    /// Whether a superblock must be written for the requested commit point: that LSN is committed, but no record has
    /// carried it.
    @inline(__always)
    var isCommitPointDue: Bool { durableCommitPoint < wantedCommitPoint && wantedCommitPoint < committed.lsn }

    /// The next superblock, with the current commit point and preparation progress. Replay will begin at `position`.
    func nextSuperblock(after last: Superblock, position: JournalPosition) -> Superblock {
        var next = last
        next.generation += 1
        next.position = position
        next.commitPoint = committedLSN
        next.nextObject = committedNextObject
        next.prepared = preparation.end
        return next
    }

    /// The superblock is on disk, and so is its commit point.
    mutating func markDurable(_ superblock: Superblock) {
        durableCommitPoint = max(durableCommitPoint, superblock.commitPoint)
    }

    // MARK: Quiet seconds and preparation

    /// Call this every second. Returns true if the second had few writes. More of the journal may be zeroed in such a
    /// second, but only once the store has written much data. So a store that is barely used causes no extra disk
    /// writes.
    ///
    /// - Parameter directBytes: the total bytes of direct writes.
    mutating func secondPassed(directBytes: UInt64, _ superblock: Superblock) -> Bool {
        let written = head.offset + directBytes
        let isQuiet = written - bytesWrittenAtLastSecond < StoreLimits.idleBytesPerSecond && waiting.isEmpty
        bytesWrittenAtLastSecond = written
        let isUsed = head.offset >= superblock.journalLength / 4
        preparation.allowIdlePieces(isQuiet && isUsed ? StoreLimits.preparationsPerIdleSecond : 0)
        return isQuiet
    }

    /// Gives priority to a read: for the rest of the second, only the pieces that records will soon need are prepared.
    @inline(__always)
    mutating func yieldToRead() { preparation.stopIdlePreparation() }

    /// The next piece to fill with zeros, if one is due.
    @inline(__always)
    mutating func nextPieceToPrepare(_ superblock: Superblock) -> Range<UInt64>? {
        preparation.nextPiece(from: head.offset, superblock)
    }

    /// Records that zeros are being written to the piece. No journal record may be written there before `endZeroFill`.
    mutating func beginZeroFill(_ piece: Range<UInt64>, with zeros: BlockBuffer) {
        preparation.beginPiece(at: piece.lowerBound, zeros)
    }

    /// The write of the zeros has ended.
    mutating func endZeroFill() { preparation.endPiece() }

    /// The piece that the device is filling with zeros.
    var preparingWrite: DeviceWork? { preparation.inProgress.map { DeviceWork(kind: .prepare, number: $0.start) } }
}

extension Batch {
    /// Encodes the header, keys and tables of the record that begins at `position`, and records where it ends.
    fileprivate func encode(into meta: BlockBuffer, at position: JournalPosition, _ superblock: Superblock) {
        let body = bodyBytes
        var at = meta.base + RecordHeader.size
        for keys in keyBatches {
            keys.bytes.withUnsafeBytes { bytes in
                guard let from = bytes.baseAddress, bytes.count > 0 else { return }
                at.copyMemory(from: from, byteCount: bytes.count)
                at += bytes.count
            }
        }
        func store(_ entry: BlockEntry) {
            at.storeBytes(of: entry.block.littleEndian, as: UInt64.self)
            at.storeBytes(of: entry.checksum.littleEndian, toByteOffset: 8, as: UInt32.self)
            at += 12
        }
        for block in blocks { store(block.entry) }
        for entry in direct { store(entry) }
        let used = RecordHeader.size + body
        (meta.base + used).initializeMemory(as: UInt8.self, repeating: 0, count: meta.count - used)
        let header = RecordHeader(
            store: superblock.journalID, incarnation: superblock.incarnation, lsn: lsn, offset: position.offset,
            commitPoint: commitPoint, nextObject: nextObject, previous: position.previous, keyBytes: UInt32(keyBytes),
            journalled: UInt32(blocks.count), direct: UInt32(direct.count),
            bodyChecksum: Checksum.crc32c(UnsafeRawBufferPointer(start: meta.base + RecordHeader.size, count: body)))
        let checksum = header.encode(into: meta.base)
        end = JournalPosition(lsn: lsn + 1, offset: position.offset + UInt64(recordBytes), previous: checksum)
    }
}
