import KeyValueStore
import Storage
import Wire

/// Applies the steps of `CoalescingPlanner`.
extension ObjectStore {
    /// True while the space of removed snapshots is being reclaimed.
    public var isCoalescing: Bool { allocator.conversion.hasNewVersion && !coalescing.isIdle }

    /// Runs the next steps, once the previous one is committed.
    @inline(__always)
    func advanceCoalescing() { if isCoalescing { takeCoalescingSteps() } }

    private func takeCoalescingSteps() {
        do throws(StoreError) {
            for _ in 0..<StoreLimits.coalescingStepsPerTurn {
                guard try coalescing.isStepDue(committedLSN: journal.committedLSN) else { return }
                _ = try startLoad(Load(.coalescing))
            }
        } catch {
            stop(error)
        }
    }

    /// Runs the next step of the first job, unless data must be loaded first.
    func runCoalescingStep(with load: Load) throws(StoreError) {
        guard let step = try coalescing.nextStep(with: load) else { return }
        try logKeyChanges { (batch, writer: inout KeyBatchWriter) throws(StoreError) in
            for move in step.moves { try apply(move, batch) }
            putChangedRecords(&writer)
            coalescing.recordLoggedStep(step, batch, &writer)
        }
        closeBatchIfFull()
    }

    /// Applies a move. Changes nothing if a block fails its checksum: repair will replace the object.
    private func apply(_ move: BlockMove, _ batch: Batch) throws(StoreError) {
        let source = UnitExtent(unit: move.source), target = UnitExtent(unit: move.target)
        var copies: [(block: Int, content: BlockReference, checksum: UInt32)] = []
        var copied: UInt16 = 0
        for user in move.users {
            guard let unit = user.unit(move.index) else { continue }
            let blocks = unit.blockMask(in: move.source) & ~copied
            for block in 0..<StoreLimits.blocksPerUnit where blocks & (1 << UInt16(block)) != 0 {
                let seed = UnitRecord.seed(object: user.number, block: UnitRecord.blockNumber(move.index, block))
                let (content, checksum) = (recent.nextJournalBlock(), unit.checksums[block] ^ seed)
                guard workingSet.copyFromMemory(block, of: unit, seed: seed, into: content.bytes) else { return }
                copies.append((block, content, checksum))
            }
            copied |= blocks
        }
        for (block, content, checksum) in copies {
            journalBlock(content, checksum: checksum, at: geometry.firstBlock(of: target) + UInt64(block), batch)
        }
        for user in move.users {
            guard var unit = user.unit(move.index) else { continue }
            if unit.blockMask(in: move.target) == 0 { try allocator.addReference(target) }
            try allocator.release(source, batch)
            unit.reassignBlocks(from: move.source, to: move.target)
            user.setUnit(move.index, unit)
            workingSet.recordChange(of: user)
        }
        ownCounters.coalescedUnits += 1
    }
}
