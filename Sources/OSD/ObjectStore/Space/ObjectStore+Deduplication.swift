import KeyValueStore
import Storage
import Wire

/// Applies the steps of `SnapshotDeduplicator`.
extension ObjectStore {
    /// True while units are being compared.
    public var isDeduplicating: Bool { !deduplicator.isIdle }

    /// In the background, replaces the object's units that lie within `ranges` by equal ones of an older version.
    public func shareEqualUnits(of version: ObjectID, with older: ObjectID, in ranges: [Range<UInt64>]) {
        guard allocator.conversion.hasNewVersion, version != older else { return }
        deduplicator.scheduleComparison(version, older: older, in: ranges)
    }

    @inline(__always)
    func advanceDeduplication() { if isDeduplicating { takeDeduplicationSteps() } }

    private func takeDeduplicationSteps() {
        do throws(StoreError) {
            for _ in 0..<StoreLimits.deduplicationStepsPerTurn where isDeduplicating && !deduplicator.isLoading {
                _ = try startLoad(Load(.deduplication))
            }
        } catch {
            stop(error)
        }
    }

    /// Runs the next step of the first job, unless data must be loaded first.
    func runDeduplicationStep(with load: Load) throws(StoreError) {
        guard let step = try deduplicator.nextStep(with: load) else { return }
        if !step.copies.isEmpty { try shareUnits(step.copies, of: step.version, with: step.older) }
        deduplicator.finish(step)
    }

    private func shareUnits(_ indices: [Int], of version: CachedObject, with older: CachedObject) throws(StoreError) {
        try logKeyChanges { (batch, writer: inout KeyBatchWriter) throws(StoreError) in
            for index in indices {
                guard let copy = version.unit(index), let original = older.unit(index) else { continue }
                version.setUnit(index, try share(original, of: older.number, index, with: version.number, index))
                try allocator.release(copy, batch)
            }
            workingSet.recordChange(of: version)
            putChangedRecords(&writer)
        }
        ownCounters.resharedUnits += UInt64(indices.count)
        closeBatchIfFull()
    }
}
