import KeyValueStore
import Storage
import Wire

/// Applies the steps of `Rewriter`.
extension ObjectStore {
    /// Sets the pools that compress, and for how long a unit must be unchanged before it is compressed or packed. No unit is rewritten before the
    /// first call.
    public func setCompression(_ policies: [PoolID: CompressionPolicy], delaySeconds: Int) {
        rewriter.configure(policies, delaySeconds: delaySeconds)
    }

    public func compresses(_ pool: PoolID) -> Bool { rewriter.policies?[pool] != nil }

    /// What is saved and what is left to do, for each pool that has a policy or compressed data.
    public var compressionUsage: [PoolID: CompressionUsage] {
        throttle.markingDelays(in: rewriter.usage(commitPoint: journal.durableCommitPoint))
    }

    /// True while any unit has yet to be counted or examined, cold or not.
    public var isRewriting: Bool {
        counter.isCounting || rewriter.hasWork || rewriter.hasNewPools
            || compressionUsage.values.contains { $0.pendingBytes > 0 }
    }

    /// Lets the rewriter, and the first count, do about this much work; see `RewritePace`. Nil removes the limit.
    package func limitRewriting(to work: Int?) { rewriter.pace.allowance = work }

    /// True once the work of `limitRewriting` is done and committed.
    package var isRewritingPaused: Bool { rewriter.isPaused && rewriter.lastLSN <= journal.committedLSN }

    /// An estimate of the bytes that are due to be counted, packed or compressed.
    package var rewriteBacklog: UInt64 { counter.uncountedBytes + rewriter.backlogBytes }

    /// The last object in which the rewriter has found damage since the previous call.
    public func takeDamagedObject() -> ObjectID? { rewriter.takeDamagedObject() }

    /// Runs the next steps, once the previous ones are committed.
    func advanceRewriting() {
        guard stopReason == nil, rewriter.lastLSN <= journal.committedLSN else { return }
        let isUrgent = throttle.isRewritingUrgent
        do throws(StoreError) {
            if rewriter.hasRewrites { try applyRewrites() }
            for _ in 0..<RewriteLimits.stepsPerTurn {
                guard rewriter.isStepDue(isUrgent: isUrgent) else { break }
                var writer = KeyBatchWriter(capacity: 256)
                let needsLoad = try rewriter.beginStep(isUrgent: isUrgent, &writer)
                if writer.count > 0 {
                    let batch = journal.currentOrNewBatch(nextObject: nextObject)
                    metadata.append(writer.finish(), to: batch)
                    rewriter.recordLogged(in: batch)
                    closeBatchIfFull()
                }
                if needsLoad { _ = try startLoad(Load(.rewriting)) }
            }
        } catch {
            stop(error)
        }
        // Freed space returns only when the commit point covers it.
        if isUrgent, journal.isIdle, journal.durableCommitPoint < rewriter.lastLSN { requestCommitPoint() }
    }

    /// Runs the next step of the current job, unless data must be loaded first.
    func runRewritingStep(with load: Load) throws(StoreError) {
        guard let (head, step) = try rewriter.planStep(with: load), !step.keys.isEmpty || !step.versions.isEmpty else {
            return
        }
        logKeyChanges { batch, writer in
            for change in step.keys {
                if let value = change.value { writer.put(change.key, value) } else { writer.remove(change.key) }
            }
            metadata.markChanged(head)
            step.versions.forEach(workingSet.markChanged)
            ledger.add(step.count, for: head)
            putChangedRecords(&writer, isRewrite: true)
            rewriter.recordLogged(in: batch)
        }
        closeBatchIfFull()
    }

    private func applyRewrites() throws(StoreError) {
        try logKeyChanges { (batch, writer: inout KeyBatchWriter) throws(StoreError) in
            try rewriter.applyRewrites { group, task throws(StoreError) in
                if let result = task.result { return try relocate(group.index, of: group.users, to: result, batch) }
                try task.plain.withUnsafeBytes { plain throws(StoreError) in
                    try relocate(group.index, of: group.users, toPlain: plain, blocks: group.blocks, batch)
                }
            }
            putChangedRecords(&writer, isRewrite: true)
            rewriter.recordLogged(in: batch)
        }
        closeBatchIfFull()
    }

    /// Stores a write to one unit as it was prepared for recovery. False if the caller must write the blocks.
    func write(_ form: PreparedForm, to object: CachedObject, _ index: Int, _ batch: Batch) throws(StoreError) -> Bool {
        switch form {
        case .alreadyStored: return true
        case .loose:
            object.setUnit(index, UnitRecord(extent: .absent))
            return false
        case .compressed(let result):
            try write(result, to: object, index, batch)
            ownCounters.precompressedUnits += 1
            return true
        }
    }
}
