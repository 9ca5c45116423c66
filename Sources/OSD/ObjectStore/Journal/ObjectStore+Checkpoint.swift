import KeyValueStore

/// The step that a checkpoint has reached, for observers of the store.
public enum CheckpointStep: CaseIterable, Sendable {
    /// No checkpoint is in progress.
    case idle
    /// The commit point is being written.
    case mark
    /// Blocks are being written to their final location.
    case writeback
    /// Device and metadata store are being flushed.
    case flush
    /// The superblock with the new start of replay is being written.
    case superblock
}

/// The step that a checkpoint has reached. The position is where replay will begin.
enum CheckpointPhase: Equatable {
    case idle
    /// The commit point is being written, either to allow writeback or because it was requested.
    case writingCommitPoint(JournalPosition?, Superblock)
    /// Blocks are being written back, because records after the position will overwrite them in the journal.
    case writingBack(JournalPosition)
    /// The device is being flushed.
    case flushingDevice(JournalPosition)
    /// The metadata store takes the keys and is being flushed.
    case flushingKeys(JournalPosition)
    /// The superblock with the position is being written.
    case writingSuperblock(Superblock)
}

/// A checkpoint moves the start of replay, in this order:
///
/// - The commit point becomes durable. This allows writeback.
/// - The blocks that the journal will overwrite from the new start on are written back to their final locations.
/// - The device is flushed. This comes before the keys, which may say that a block is at its final location.
/// - The metadata store takes the keys of all records before the new start, and the changes in the lists of blocks that
///   stay in the journal. It is flushed.
/// - The superblock records the new start, durably. Only then is the space used again.
///
/// After a crash between two steps, replay begins at the old start. It gives the same result, since it writes results
/// and runs to the end.
extension ObjectStore {
    /// The step that the current checkpoint has reached.
    public var checkpointStep: CheckpointStep {
        switch checkpoint {
        case .idle: .idle
        case .writingCommitPoint: .mark
        case .writingBack: .writeback
        case .flushingDevice, .flushingKeys: .flush
        case .writingSuperblock: .superblock
        }
    }

    func advanceCheckpoint() {
        switch checkpoint {
        case .idle:
            guard
                isCheckpointWanted || journal.freeBytes(superblock) < superblock.journalLength / 2
                    || metadata.changes.hasEnded
                    || metadata.changes.activeBytes > StoreLimits.checkpointKeyBytes
            else { return writeSuperblockIfDue() }
            if !metadata.changes.hasEnded { closeGeneration() }
            // A checkpoint begins when the last record of the oldest generation is committed.
            guard let target = metadata.changes.firstEnd else { return }
            if journal.durableCommitPoint < target.lsn - 1 {
                checkpoint = .writingCommitPoint(target, writeSuperblock(position: superblock.position))
            } else {
                checkpoint = .writingBack(target)
                advanceCheckpoint()
            }
        case .writingBack(let target):
            guard writeback.deferred.isEmpty(before: geometry.firstDeferredIndex(at: target.offset)) else { return }
            device.flush(tag: IOTag(.flush, 0))
            var own = KeyBatchWriter(capacity: 64)
            own.put(StoreKeys.binding, Binding(store: superblock.identity.store, lsn: target.lsn).encoded())
            // Store the block lists as they are now, because that is the state that the flush covers.
            writeback.writeBlockLists(into: &own)
            metadata.addToOldestGeneration(own.finish())
            checkpoint = .flushingDevice(target)
        case .flushingKeys(let target):
            switch keys.pollFlush() {
            case .idle, .running: return
            case .failed(let error): stop(StoreError(.failed, error.description))
            case .done:
                metadata.endFlush()
                checkpoint = .writingSuperblock(writeSuperblock(position: target))
            }
        case .flushingDevice, .writingSuperblock, .writingCommitPoint:
            break
        }
    }

    /// Called in a quiet second. Requests a checkpoint if enough is waiting for one. Otherwise reads would have to
    /// search the pending changes until more writes trigger a checkpoint.
    func checkpointWhenIdle() {
        guard checkpoint == .idle, !isCheckpointWanted,
            metadata.changes.activeBytes >= StoreLimits.idleKeyThreshold(journal: superblock.journalLength)
                || writeback.needsCheckpoint(replayStart: superblock.position.offset)
        else { return }
        requestCheckpoint()
        ownCounters.idleCheckpoints += 1
    }

    /// Frees the space of the keys that the rewriter has replaced.
    func compactKeys() {
        keys.compactAtNextFlush()
        requestCheckpoint()
    }

    /// Writes a superblock outside a checkpoint: to store a new format version, or a requested commit point that no
    /// record has carried.
    private func writeSuperblockIfDue() {
        guard journal.isCommitPointDue || allocator.conversion.isVersionWriteDue else { return }
        checkpoint = .writingCommitPoint(nil, writeSuperblock(position: superblock.position))
    }

    /// Closes the active generation of key changes, unless it is empty.
    func closeGeneration() {
        closeBatch()
        metadata.endGeneration(committed: journal.committed)
    }

    func completeFlush() {
        guard case .flushingDevice(let target) = checkpoint else {
            preconditionFailure("a flush completes while the checkpoint is \(checkpoint)")
        }
        metadata.beginFlush()
        checkpoint = .flushingKeys(target)
    }

    /// Starts writing the next superblock, with the current state.
    private func writeSuperblock(position: JournalPosition) -> Superblock {
        var next = journal.nextSuperblock(after: superblock, position: position)
        if allocator.conversion.isVersionWriteDue { next.version = allocator.conversion.version + 1 }
        let buffer = BlockBuffer(count: StoreLimits.blockSize, from: buffers)
        next.encode(into: buffer.bytes)
        superblockBuffer = buffer
        device.write(
            [UnsafeRawBufferPointer(buffer.bytes)], at: next.offset, durable: true, tag: IOTag(.superblock, 0))
        return next
    }

    func completeSuperblockWrite() {
        superblockBuffer = nil
        // The other superblock copy was written earlier, and the version never decreases.
        allocator.markWritten(version: superblock.version)
        switch checkpoint {
        case .writingCommitPoint(let target, let next):
            superblock = next
            journal.markDurable(next)
            checkpoint = target.map { .writingBack($0) } ?? .idle
        case .writingSuperblock(let next):
            superblock = next
            journal.markDurable(next)
            checkpoint = .idle
            ownCounters.checkpoints += 1
            allocator.refreshGrowthLimit()
            chooseAndLogHoles()
        case .idle, .writingBack, .flushingDevice, .flushingKeys:
            preconditionFailure("a superblock completes while the checkpoint is \(checkpoint)")
        }
    }

    /// The journal offset before which blocks may be written back. A durable commit point covers those records.
    @inline(__always)
    var writebackLimit: UInt64 {
        if case .writingBack(let target) = checkpoint { target.offset } else { superblock.position.offset }
    }
}
