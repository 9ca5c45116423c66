extension ObjectStore {
    // MARK: - Writing a record

    /// Whether a batch has to wait for the checkpoint of earlier ones, because its keys would be too many to keep in
    /// memory.
    private func hasTooManyKeys(_ batch: Batch) -> Bool {
        guard let oldest = metadata.changes.firstLSN, batch.lsn > oldest else { return false }
        return metadata.changes.bytes > StoreLimits.maxPendingKeyBytes
    }

    /// Writes the oldest closed batch as the next record. False when the journal has no space for it yet, or too many
    /// keys are in memory.
    func trySealAndWrite(_ batch: Batch) -> Bool {
        guard journal.hasSpace(for: batch, superblock), !hasTooManyKeys(batch) else {
            ownCounters.journalFull += 1
            return false
        }
        let meta = BlockBuffer(count: RecordHeader.metaBytes(body: batch.bodyBytes), from: buffers)
        journal.seal(batch, into: meta, superblock)
        ownCounters.records += 1
        ownCounters.journalBytes += UInt64(batch.recordBytes)
        writeToRing(batch, parts: recordBuffers(of: batch, meta))
        return true
    }

    /// The record's buffers in order. Adjacent blocks are merged into one part.
    private func recordBuffers(of batch: Batch, _ meta: BlockBuffer) -> [UnsafeRawBufferPointer] {
        var parts = [UnsafeRawBufferPointer(meta.bytes)]
        for block in batch.blocks { parts.append(joining: UnsafeRawBufferPointer(block.content.bytes)) }
        return parts
    }

    /// Writes the record durably: in one write, or two if it wraps around the end of the ring.
    private func writeToRing(_ batch: Batch, parts: [UnsafeRawBufferPointer]) {
        let length = superblock.ringLength
        let overwritten = (batch.end.offset - min(batch.end.offset, length)) / UInt64(StoreLimits.blockSize)
        precondition(writeback.deferred.isEmpty(before: overwritten), "record \(batch.lsn) overwrites deferred blocks")
        let offset = (batch.end.offset - UInt64(batch.recordBytes)) % length
        let tag = IOTag(.journal, batch.lsn)
        let bytesToEnd = Int(length - offset)
        if batch.recordBytes <= bytesToEnd {
            batch.outstanding += 1
            device.write(parts, at: StoreLimits.journalStart + offset, durable: true, tag: tag)
            return
        }
        ownCounters.wraps += 1
        var first: [UnsafeRawBufferPointer] = []
        var second: [UnsafeRawBufferPointer] = []
        var left = bytesToEnd
        for part in parts {
            if part.count <= left {
                first.append(part)
            } else {
                if left > 0 { first.append(UnsafeRawBufferPointer(rebasing: part[0..<left])) }
                second.append(UnsafeRawBufferPointer(rebasing: part[left...]))
            }
            left = max(0, left - part.count)
        }
        batch.outstanding += 2
        device.write(first, at: StoreLimits.journalStart + offset, durable: true, tag: tag)
        device.write(second, at: StoreLimits.journalStart, durable: true, tag: tag)
    }

    // MARK: - Committing

    /// A write of the record, or one of its direct writes, is complete.
    func completeBatchWrite(_ lsn: UInt64) {
        journal.completeWrite(of: lsn)
        while stopReason == nil, let batch = journal.commitNext() { handleCommittedBatch(batch) }
    }

    /// The record and everything before it are durable. Notifies the owner, and makes its keys and blocks eligible for
    /// checkpoint and writeback.
    private func handleCommittedBatch(_ batch: Batch) {
        for token in batch.tokens { completions.append(.committed(token)) }
        metadata.recordCommit(batch)
        recent.trimAfterCommit(batch)
        writeback.addCommittedBlocks(batch)
        for extent in batch.freed { invalidate(extent) }
        allocator.recordCommit(batch)
    }

    /// Drops the content of a freed extent.
    private func invalidate(_ extent: UnitExtent) {
        let blocks = geometry.blocks(of: extent)
        writeback.discard(blocks)
        recent.discard(blocks)
        for block in blocks { invalidateBlock(at: block) }
        guard extent.isPart, allocator.hasFormat7 else { return }
        for alias in geometry.aliases(ofPieceAt: extent) { reader.invalidate(alias) }
    }
}
