import KeyValueStore
import Storage
import Wire

/// Loads what a request needs before it begins, so that the event loop never waits for the disk.
///
/// A load works in passes. Each pass asks for everything that it finds missing. The next one may find more: the keys of
/// units follow from the record, and the addresses of blocks from the units. A pass without a `Load` only checks.
///
/// Loads are only an optimization. Anything still missing when a transaction is applied is read then, which blocks the
/// loop.
extension ObjectStore {
    /// True if the store has what is needed in memory. Otherwise it loads this, and reports `.loaded` with the token.
    /// The data stays in memory while the owner handles that completion, unless the objects have changed in the
    /// meantime. With compression, a write may also wait here for space. The owner must ask again after each wait.
    public func load(_ need: StoreNeed, token: UInt64) -> Bool {
        guard stopReason == nil else { return true }
        do throws(StoreError) {
            if try !workingSet.prefetchIfMissing(need, nil), try !startLoad(Load(.owner(need, token: token))) {
                return false
            }
            guard rewriter.hasCompression else { return true }
            return !throttle.delay(need, token: token, committedLSN: journal.committedLSN)
                && recoveryCompressor.prepare(need, token: token) { rewriter.policy(of: $0) }
        } catch {
            stop(error)
            return true
        }
    }

    /// Runs the first pass. Returns true if it found everything without disk I/O, which completes the load.
    func startLoad(_ load: Load) throws(StoreError) -> Bool {
        guard try runPass(load) else { return false }
        workingSet.release(load)
        return true
    }

    private func runPass(_ load: Load) throws(StoreError) -> Bool {
        workingSet.beginPass(of: load)
        switch load.purpose {
        case .owner(let need, _):
            _ = try workingSet.prefetchIfMissing(need, load)
        case .read(let read):
            _ = try workingSet.prefetchIfMissing(read, load)
        case .coalescing:
            try runCoalescingStep(with: load)
        case .deduplication:
            try runDeduplicationStep(with: load)
        case .rewriting:
            try runRewritingStep(with: load)
        case .counting:
            try runCountingStep(with: load)
        }
        return load.outstanding == 0
    }

    /// Continues a load whose lookups and reads have ended.
    private func resume(_ load: Load) {
        do throws(StoreError) {
            guard stopReason == nil, try runPass(load) else { return }
        } catch {
            return failLoadAndStop(load, error)
        }
        switch load.purpose {
        case .owner(_, let token):
            completions.append(.loaded(token))
            workingSet.deferRelease(load)
        case .read(let read):
            startRead(read)
            workingSet.release(load)
        case .coalescing, .deduplication, .rewriting, .counting:
            workingSet.release(load)
        }
    }

    /// The metadata store has failed, so nothing can be trusted.
    private func failLoadAndStop(_ load: Load, _ error: StoreError) {
        stop(error)
        if case .read(let read) = load.purpose, load.outstanding == 0 {
            completions.append(.read(read.token, .failure(error)))
        }
    }

    /// Takes the lookups that have ended.
    func collectLookups() {
        guard workingSet.loads.hasLookups else { return }
        keys.pollLookups { number, result in
            guard stopReason == nil, let lookup = workingSet.endLookup(number) else { return }
            do throws(StoreError) {
                let found = try result.mapError { StoreError(.failed, $0.description) }.get()
                try workingSet.applyLookup(found, for: lookup.wanted, of: lookup.object)
            } catch {
                return failLoadAndStop(lookup.load, error)
            }
            if lookup.load.outstanding == 0 { resume(lookup.load) }
        }
    }

    /// Handles a completed block read. If it failed, the blocks fail their checksums, and are read again when needed.
    func completeBlockRead(_ number: UInt64) {
        for load in workingSet.endRead(number) { resume(load) }
    }

    /// Pads a short write with the stored bytes around it, out to block boundaries. Replicas can then apply it without
    /// a read. Nil if the write is not short, needs no read, or the blocks are not loaded.
    public func widened(_ id: ObjectID, offset: UInt64, data: Bytes) -> (offset: UInt64, data: Bytes)? {
        workingSet.paddedToBlocks(id, offset: offset, data: data)
    }

    /// The record caches get what the allocator leaves of `bytes`. They take the memory only as they fill.
    public func setMemoryBudget(_ bytes: Int) { workingSet.setCacheSize(bytes - allocator.space.units.memoryBytes) }
}
