import KeyValueStore
import Storage
import Wire

/// Brings device and metadata store to the state of the last complete record, and finds where the journal continues.
///
/// First it follows the chain of records from the position in the superblock, which also finds the highest commit
/// point. Above the commit point, the chain ends at the first record that fails a check, or whose direct writes fail
/// one. That record was never complete. At or below the commit point, a failure is damage:
///
/// - If the header or the keys of a record fail, the store is refused, because the record's changes are unknown.
/// - If a journalled block fails, it is left out. The keys say which object it belongs to and what its checksum must
///   be, so reads of it fail. It also gets a key, so that each startup reports it until the owner has recorded it.
///
/// An unreadable block counts as a checksum failure, unless the device cannot read anything at all. In that case
/// startup fails, without changing anything that the next startup needs.
///
/// Then the keys are applied, and the blocks in the journal are listed. Only those blocks that the journal will soon
/// overwrite are written to their final location.
///
/// Order of writes: first the records are flushed, since a killed process may have left them unflushed. Then, before
/// any block is written to its final location, the superblock says, durably, that the records up to the end are
/// complete. Otherwise replay could overwrite a direct write of an earlier record, and after a crash the check of that
/// block would fail. At the end, device and metadata store are flushed. Then the superblock moves the start to the end
/// and begins a new incarnation.
package struct Replay<Device: BlockDevice, Keys: KeyValueStore> {
    let device: Device
    let keys: Keys
    var superblock: Superblock
    package private(set) var counters = StoreCounters()
    /// Numbers in the file of blocks whose newest content is lost, unless it had reached its final location.
    private var lostBlocks: Set<UInt64> = []
    /// The blocks that are still in the journal after replay.
    package private(set) var deferred = DeferredBlocks()
    /// The state of the format conversion after replay.
    package private(set) var conversion = FormatConversion()

    private struct Record {
        var header: RecordHeader
        var checksum: UInt32
        var journalled: [BlockEntry]
        var direct: [BlockEntry]
        /// The journalled blocks that fail their checksums.
        var damaged: Set<Int>

        var end: JournalPosition {
            JournalPosition(
                lsn: header.lsn + 1, offset: header.offset + UInt64(header.totalBytes), previous: checksum)
        }
    }

    private let ring: RingImage<Device>
    private let keyBytesPerSort: Int

    /// `keyBytesPerSort`: bytes of records whose keys are sorted together.
    package init(
        device: Device, keys: Keys, superblock: Superblock, keyBytesPerSort: Int = StoreOptions().replaySortBytes
    ) {
        self.keyBytesPerSort = keyBytesPerSort
        self.device = device
        self.keys = keys
        self.superblock = superblock
        ring = RingImage(device, length: superblock.ringLength)
    }

    /// Replays, and returns the superblock with which the store continues, written durably.
    package mutating func run() throws(StoreError) -> Superblock {
        try verifyMetadataBinding()
        let records = try readCompleteRecords()
        let end = records.last?.end ?? superblock.position
        counters.replayedRecords = UInt64(records.count)
        if let last = records.last {
            // The records must be on disk before a commit point covers them, or the metadata store gets their keys.
            try mappingDeviceErrors { () throws(DeviceError) in try device.flushNow() }
            superblock.nextObject = last.header.nextObject
            superblock.commitPoint = end.lsn - 1
            try writeSuperblock()
        }
        let holes = try applyKeys(of: records)
        let blockSize = UInt64(StoreLimits.blockSize)
        let oldest =
            (superblock.position.offset - min(superblock.position.offset, superblock.deferredLength)) / blockSize
        deferred = try .load(
            in: keys, within: oldest..<end.offset / blockSize, firstDataBlock: superblock.dataStart / blockSize)
        indexJournalledBlocks(of: records)
        // The extents of these blocks were freed. Writing there would take space that may not be available.
        for (finalBlock, _) in deferred.all
        where holes.contains(unit(of: finalBlock) / UInt32(StoreLimits.unitsPerHole)) {
            deferred.remove(finalBlock)
        }
        lostBlocks = lostBlocks.filter { !holes.contains(unit(of: $0) / UInt32(StoreLimits.unitsPerHole)) }
        // New records continue at the end, and overwrite blocks from the previous lap.
        let leaving = deferred.blocks(
            in: oldest..<(end.offset - min(end.offset, superblock.deferredLength)) / blockSize)
        try writeBack(leaving)
        try mappingDeviceErrors { () throws(DeviceError) in try device.flushNow() }
        for (finalBlock, _) in leaving { deferred.remove(finalBlock) }
        let isNew = superblock.incarnation == 1 && superblock.version >= Superblock.layeredVersion
        try writeKeys { writer in
            // A new store's unit map is empty, so it needs no conversion.
            if isNew { writer.put(StoreKeys.conversion, conversion.recordProgress(before: 0, of: 0, lsn: 0)) }
            deferred.writeChanges(into: &writer)
            // Record the losses, because these journal records are never replayed again.
            for block in lostBlocks.sorted() { writer.put(StoreKeys.lostBlock(block), .empty) }
            writer.put(StoreKeys.binding, Binding(store: superblock.identity.store, lsn: end.lsn).encoded())
        }
        do throws(KeyValueError) {
            try keys.flush()
        } catch {
            throw StoreError(.failed, error.description)
        }
        superblock.position = end
        superblock.incarnation += 1
        try writeSuperblock()
        // Now both superblocks have this version.
        if superblock.version >= Superblock.layeredVersion { try readConversion() }
        return superblock
    }

    private mutating func readConversion() throws(StoreError) {
        do {
            conversion = try FormatConversion(version: superblock.version, stored: try keys.value(StoreKeys.conversion))
        } catch {
            throw StoreError(.failed, "metadata store: state of the conversion: \(error)")
        }
    }

    /// Records where the newest content of each journalled block is.
    private mutating func indexJournalledBlocks(of records: [Record]) {
        for record in records {
            // A directly written unit was new, so blocks that the same record journals for it are newer.
            for entry in record.direct {
                deferred.remove(entry.block)
                lostBlocks.remove(entry.block)
            }
            let first = (record.header.offset + UInt64(record.header.metaBytes)) / UInt64(StoreLimits.blockSize)
            for (n, entry) in record.journalled.enumerated() {
                if record.damaged.contains(n) {
                    // The block may have been written back since.
                    deferred.remove(entry.block)
                    lostBlocks.insert(entry.block)
                } else {
                    deferred.put(entry.block, at: first + UInt64(n))
                    lostBlocks.remove(entry.block)
                }
            }
        }
    }

    // MARK: - Keys

    private func writeKeys(_ body: (inout KeyBatchWriter) -> Void) throws(StoreError) {
        var writer = KeyBatchWriter()
        body(&writer)
        try writeKeys(writer.finish())
    }

    private func writeKeys(_ batch: KeyBatch) throws(StoreError) {
        do throws(KeyValueError) {
            try keys.write([batch], .atFlush)
        } catch {
            throw StoreError(.failed, error.description)
        }
    }

    /// Applies the records' key changes to the metadata store, a few records at a time. After a crash, replay begins at
    /// the same record and gives the same result. Returns the ranges of units that are holes afterwards.
    private func applyKeys(of records: [Record]) throws(StoreError) -> Set<UInt32> {
        var holes = try storedHoles()
        var gathered = LoggedKeys()
        for record in records {
            let batch = try readKeys(of: record)
            var failure: WireError?
            batch.forEach { key, value in
                guard key.first == StoreKeys.holeTag else { return }
                do throws(WireError) {
                    let hole = try StoreKeys.decodeNumber32(Bytes(copying: key))
                    if value == nil { holes.remove(hole) } else { holes.insert(hole) }
                } catch {
                    failure = error
                }
            } removingRange: { _, _ in
            }
            if let failure { throw StoreError(.failed, "record \(record.header.lsn) of the journal: \(failure)") }
            gathered.append(batch)
            guard gathered.bytes >= keyBytesPerSort else { continue }
            try writeKeys(gathered.inOrder())
            gathered = LoggedKeys()
        }
        try writeKeys(gathered.inOrder())
        return holes
    }

    private func storedHoles() throws(StoreError) -> Set<UInt32> {
        var result: Set<UInt32> = []
        let first = Bytes([StoreKeys.holeTag]), end = StoreKeys.end(ofPrefix: Bytes([StoreKeys.holeTag]))
        do {
            var found: [Bytes] = []
            try keys.scan(from: first, to: end) { key, _ in
                found.append(key)
                return true
            }
            for key in found { result.insert(try StoreKeys.decodeNumber32(key)) }
        } catch {
            throw StoreError(.failed, "metadata store: \(error)")
        }
        return result
    }

    /// The keys of a record that was verified before.
    private func readKeys(of record: Record) throws(StoreError) -> KeyBatch {
        let count = Int(record.header.keyBytes)
        let found = try readRingBytes(record.header.offset + UInt64(RecordHeader.size), count)
        do throws(WireError) {
            return try withExtendedLifetime(found.copy) { () throws(WireError) in
                try KeyBatch(checking: Bytes(copying: found.bytes))
            }
        } catch {
            throw StoreError(.failed, "record \(record.header.lsn) of the journal: \(error)")
        }
    }

    private func unit(of block: UInt64) -> UInt32 {
        UInt32((block * UInt64(StoreLimits.blockSize) - superblock.dataStart) / UInt64(StoreLimits.unitSize))
    }

    /// Checks that the metadata store has everything that the superblock says it has. It is empty before the first
    /// startup.
    private func verifyMetadataBinding() throws(StoreError) {
        var found: Binding?
        do {
            if let bytes = try keys.value(StoreKeys.binding) { found = try Binding(bytes) }
        } catch let error as KeyValueError {
            throw StoreError(.failed, error.description)
        } catch {
            throw StoreError(.failed, "metadata store: binding: \(error)")
        }
        guard found != nil || superblock.incarnation > 1 else { return }
        guard let found, found.store == superblock.identity.store else {
            throw StoreError(
                .foreign, "the metadata store belongs to another store than the block file: put the right one back")
        }
        guard found.lsn >= superblock.position.lsn else {
            throw StoreError(
                .failed,
                "the metadata store is older than the block file: it ends before record \(found.lsn), the journal begins with "
                    + "\(superblock.position.lsn). Recreate this OSD from its peers")
        }
    }

    private mutating func writeSuperblock() throws(StoreError) {
        superblock.generation += 1
        let buffer = BlockBuffer(count: StoreLimits.blockSize)
        superblock.encode(into: buffer.bytes)
        let offset = superblock.offset
        try mappingDeviceErrors { () throws(DeviceError) in
            try device.writeNow(UnsafeRawBufferPointer(buffer.bytes), at: offset)
            try device.flushNow()
        }
    }

    private func mappingDeviceErrors(_ body: () throws(DeviceError) -> Void) throws(StoreError) {
        do throws(DeviceError) {
            try body()
        } catch {
            throw StoreError(.failed, "replay: \(error)")
        }
    }

    // MARK: - The chain of records

    private func readCompleteRecords() throws(StoreError) -> [Record] {
        var records: [Record] = []
        var position = superblock.position
        var commitPoint = superblock.commitPoint
        while let record = try readRecord(at: position) {
            records.append(record)
            commitPoint = max(commitPoint, record.header.commitPoint)
            position = record.end
        }
        guard commitPoint < position.lsn else { throw damageError(at: position, commitPoint: commitPoint) }
        if let later = try laterCommitPoint(position) { throw damageError(at: position, commitPoint: later) }
        // Only above the commit point may blocks be missing because their record was never complete.
        for (n, record) in records.enumerated() where record.header.lsn > commitPoint {
            guard record.damaged.isEmpty, try areDirectWritesComplete(record) else { return Array(records[0..<n]) }
        }
        return records
    }

    private func damageError(at position: JournalPosition, commitPoint: UInt64) -> StoreError {
        StoreError(
            .failed,
            "the journal is damaged at record \(position.lsn) (offset "
                + "\(position.offset % superblock.ringLength)), which was complete: a later record shows that all up "
                + "to \(commitPoint) were committed. Recreate this OSD from its peers")
    }

    private func readRecord(at position: JournalPosition) throws(StoreError) -> Record? {
        let first = try readRingBytes(position.offset, StoreLimits.blockSize)
        guard let (header, checksum) = RecordHeader.decode(first.bytes),
            header.store == superblock.journalID, header.incarnation == superblock.incarnation,
            header.lsn == position.lsn, header.offset == position.offset, header.previous == position.previous,
            UInt64(header.totalBytes) <= superblock.journalLength
        else { return nil }
        let found = try readRingBytes(position.offset, header.totalBytes)
        defer { withExtendedLifetime(found.copy) {} }
        let whole = found.bytes
        let body = UnsafeRawBufferPointer(rebasing: whole[RecordHeader.size..<RecordHeader.size + header.bodyBytes])
        guard Checksum.crc32c(body) == header.bodyChecksum else { return nil }
        do throws(WireError) {
            var reader = ByteReader(Bytes(copying: body))
            _ = try KeyBatch(checking: try reader.readRaw(Int(header.keyBytes)))
            var journalled: [BlockEntry] = []
            var damaged: Set<Int> = []
            for n in 0..<Int(header.journalled) {
                let entry = BlockEntry(block: try reader.readU64(), checksum: try reader.readU32())
                let start = header.metaBytes + n * StoreLimits.blockSize
                let bytes = UnsafeRawBufferPointer(rebasing: whole[start..<start + StoreLimits.blockSize])
                if Checksum.crc32c(bytes) != entry.checksum { damaged.insert(n) }
                journalled.append(entry)
            }
            var direct: [BlockEntry] = []
            for _ in 0..<header.direct {
                direct.append(BlockEntry(block: try reader.readU64(), checksum: try reader.readU32()))
            }
            return Record(
                header: header, checksum: checksum, journalled: journalled, direct: direct, damaged: damaged)
        } catch {
            throw StoreError(
                .failed, "record \(header.lsn) of the journal has a valid checksum but cannot be decoded: \(error)")
        }
    }

    /// Searches the rest of the journal for a record whose commit point covers the missing record at `position`, and
    /// returns that commit point. A record of a later incarnation proves that this superblock is stale.
    private func laterCommitPoint(_ position: JournalPosition) throws(StoreError) -> UInt64? {
        let end = superblock.position.offset + superblock.journalLength
        for at in stride(from: position.offset, to: end, by: UInt64.Stride(StoreLimits.blockSize)) {
            let block = try readRingBytes(at, StoreLimits.blockSize)
            guard let (header, _) = RecordHeader.decode(block.bytes), header.store == superblock.journalID,
                header.offset == at
            else { continue }
            guard header.incarnation <= superblock.incarnation else {
                throw StoreError(
                    .failed,
                    "the newest superblock is damaged: the journal has records of opening \(header.incarnation), the "
                        + "superblock found is of opening \(superblock.incarnation). Recreate this OSD from its peers"
                )
            }
            guard header.incarnation == superblock.incarnation, header.lsn > position.lsn,
                header.commitPoint >= position.lsn
            else { continue }
            return header.commitPoint
        }
        return nil
    }

    private func areDirectWritesComplete(_ record: Record) throws(StoreError) -> Bool {
        let buffer = BlockBuffer(count: StoreLimits.blockSize)
        for entry in record.direct {
            let offset = entry.block * UInt64(StoreLimits.blockSize)
            guard offset + UInt64(StoreLimits.blockSize) <= device.size else { return false }
            try mappingDeviceErrors { () throws(DeviceError) in
                try device.readZeroingBadBlocks(into: buffer.bytes, at: offset)
            }
            guard Checksum.crc32c(UnsafeRawBufferPointer(buffer.bytes)) == entry.checksum else { return false }
        }
        return true
    }

    /// Reads bytes of the ring, wrapping around its end. Unreadable blocks are returned as zeros.
    private func readRingBytes(_ offset: UInt64, _ count: Int) throws(StoreError) -> (
        bytes: UnsafeRawBufferPointer, copy: BlockBuffer?
    ) {
        do throws(DeviceError) {
            return try ring.bytes(at: offset, count: count)
        } catch {
            throw StoreError(.failed, "replay: \(error)")
        }
    }

    // MARK: - Writeback

    /// Writes blocks of the journal to their final location: adjacent ones in one write, and many writes at a time.
    private func writeBack(_ blocks: [(finalBlock: UInt64, journalIndex: UInt64)]) throws(StoreError) {
        let blockSize = StoreLimits.blockSize
        let blocks = blocks.sorted { $0.finalBlock < $1.finalBlock }
        guard let last = blocks.last else { return }
        let end = (last.finalBlock + 1) * UInt64(blockSize)
        if end > device.size { try keys.recordTruncation(at: device.size) }
        try mappingDeviceErrors { () throws(DeviceError) in try device.growNow(to: end) }
        var writes: [PositionedWrite] = []
        var start = 0
        while start < blocks.count {
            var write = PositionedWrite(offset: blocks[start].finalBlock * UInt64(blockSize), parts: [])
            while start < blocks.count, write.parts.count < StoreLimits.blocksPerWritebackWrite,
                blocks[start].finalBlock * UInt64(blockSize) == write.offset + UInt64(write.parts.count * blockSize)
            {
                // A block never wraps around the end of the ring.
                write.parts.append(try readRingBytes(blocks[start].journalIndex * UInt64(blockSize), blockSize).bytes)
                start += 1
            }
            writes.append(write)
        }
        try mappingDeviceErrors { () throws(DeviceError) in try device.writeNow(writes) }
        withExtendedLifetime(ring) {}
    }
}
