import ClusterMap
import ErasureCode
import Protocol
import Storage
import Wire

/// Stores new bases on the shard holders, and drops old bases. No other code can destroy the data of a base. Shards are
/// dropped in three cases:
///
/// - A write has released the base, all copies have committed that write, and no version refers to the base.
/// - A shard scan finds that no copy refers to the base, and the base is not being stored.
/// - A shard is on the wrong OSD, and all shards of its base are in place on distinct OSDs.
///
/// In the first two cases the object must be settled: see `PlacementGroup.isSettled`.
final class BaseStore<Host: PGHost>: ErasurePart<Host>, UsesReader, UsesReplicator, ReadsRecovery, UsesRecoverer {
    private var bases = BaseLedger()

    // MARK: New bases

    func encodingPolicy(for object: ObjectID) -> EncodingPolicy {
        let newestClone = object.snap == .head ? store.snapSet(of: object).clones.last ?? .none : .head
        return EncodingPolicy(scheme: parts.scheme, tuning: host.tuning.erasure, newestClone: newestClone)
    }

    /// Encodes and stores the plan's stripes, which are concatenated in `data`. The completion gets the base once its
    /// shards are durable on all shard holders that are up. On failure it gets nil. A shard holder that has no space
    /// for a rebuild is skipped, if k + 1 others remain. The caller must eventually call `releaseIfUnreferenced`.
    ///
    /// - Returns: the base that is being stored; nil if the completion has been called already.
    @discardableResult
    func storeBase(
        _ plan: EncodingPlan, data: Bytes, of head: ObjectID, for purpose: ShardPut.Purpose, isAhead: Bool = false,
        then completion: @escaping (BaseID?) -> Void
    ) -> BaseID? {
        // Skip members that have no space to recover the object. A base without a source would send them a whole shard,
        // and bypass the space limit of recovery.
        let recipients = shardHolders.filter {
            $0 != .none && (plan.source != nil || !recovery.lacksSpace(for: head, on: $0))
        }
        let isPossible = recipients.count > parts.scheme.dataShards
        guard isPossible, let base = bases.allocateID(for: head, in: host.epoch) else {
            // This epoch's base IDs are used up. Requesting `up_thru` makes the monitors begin a new epoch.
            if isPossible { host.requestUpThru(host.epoch) }
            completion(nil)
            return nil
        }
        // If this base is stored ahead, its source may have been refused or dropped. Do not try to repair that source.
        let source = isAhead ? nil : plan.source
        let puts = zip(shardHolders, encode(plan, data, as: base, of: head, for: purpose)).filter {
            recipients.contains($0.0)
        }
        let spared = shardHolders.count { $0 != .none } - puts.count
        parts.client.send(puts.map { ($0, .put($1)) }) { [unowned self] replies in
            var (isStored, leftOut) = (true, 0)
            for ((osd, _), reply) in zip(puts, replies) {
                if case .done? = reply { continue }
                if case .absent? = reply, parts.client.isAwaitingSpace(osd),
                    puts.count - leftOut > parts.scheme.dataShards + 1
                {
                    leftOut += 1
                    continue
                }
                isStored = false
                if case .noSpace? = reply { parts.client.recordFullness(ofShardHolder: osd, isFull: true) }
                if case .absent? = reply, let source { parts.scanner.repairShards(of: source, head, readsData: false) }
            }
            if !isStored {
                host.occurred(.shardRefused)
                releaseIfUnreferenced(base, by: head)
            } else if leftOut + spared > 0 {
                host.occurred(.shardHolderLeftOut)
                bases.markIncomplete(base)
                parts.scanner.markIncomplete()
            }
            completion(isStored ? base : nil)
        }
        return base
    }

    private func encode(
        _ plan: EncodingPlan, _ data: Bytes, as base: BaseID, of head: ObjectID, for purpose: ShardPut.Purpose
    )
        -> [ShardPut]
    {
        var puts = shardHolders.indices.map { position in
            var put = ShardPut(
                ShardID(head, base, position: position),
                source: plan.source.map { ShardID(head, $0, position: position) },
                purpose: purpose, chunkSize: plan.chunkSize)
            if host.flags.level.supports(.deltaTransfers) { put.origins = [] }
            return put
        }
        let code = parts.code
        for (index, stripe) in plan.stripes.enumerated() {
            var chunks = plan.chunks(of: index).map { chunk in
                data[(chunk * plan.chunkSize..<(chunk + 1) * plan.chunkSize).clamped(to: 0..<data.count)].padded(
                    to: plan.chunkSize)
            }
            chunks += code.parity(of: chunks)
            let sums = chunks.map(ChunkChecksums.sum)
            for position in puts.indices {
                puts[position].checksums.append((stripe, sums))
                if position < plan.dataShards, plan.unchangedChunks.contains(stripe * plan.dataShards + position) {
                    continue
                }
                puts[position].chunks.append(
                    .init(stripe: stripe, data: sums[position] == 0 ? .empty : chunks[position]))
            }
        }
        return puts
    }

    /// Keeps a new base until its direct write releases the object lock.
    func retainForWrite(of head: ObjectID, naming base: BaseID) { bases.retainForWrite(of: head, naming: base) }

    /// Releases the base that was stored for a direct write to the object, if any.
    func releaseDirectWriteBase(of head: ObjectID) {
        if let base = bases.takeDirectWriteBase(of: head) { releaseIfUnreferenced(base, by: head) }
    }

    /// True if a base that is being stored was not sent to every shard holder.
    var hasIncompleteBases: Bool { !bases.incomplete.isEmpty }

    /// Returns a predicate that is true for bases that are being stored now or are created later. A shard listing that
    /// starts now may miss these bases.
    func newBaseFilter() -> (BaseID) -> Bool {
        let (pending, newest) = (
            bases.pending, max(bases.last, BaseID(rawValue: UInt64(interval.rawValue) << 32 - 1))
        )
        return { $0 > newest || pending[$0] != nil }
    }

    /// The bases that are being stored for the object need a check, once a layout refers to them.
    func markPendingAsSuspect(of head: ObjectID) { bases.markPendingAsSuspect(of: head) }

    func isSuspect(_ base: BaseID) -> Bool { bases.suspect.contains(base) }

    /// Forgets all pending and released bases. The next shard scan drops any that are unreferenced.
    func forgetTrackedBases() { bases.forgetAll() }

    // MARK: Releases

    /// Makes the base a candidate for `dropReleasedBases`, once the writes so far are committed.
    func markReleased(_ base: BaseID, of head: ObjectID) { bases.markReleased(base, of: head, at: lastUpdate) }

    /// Drops the base after all writes so far are committed, unless a version of the object then refers to it.
    func releaseIfUnreferenced(_ base: BaseID, by head: ObjectID) {
        markReleased(base, of: head)
        dropReleasedBases()
    }

    func dropReleasedBases() {
        guard !bases.released.isEmpty else { return }
        for (base, release) in bases.committedReleases(committed: replicator.leastCommitted) {
            dropIfUnreferenced(for: base, release, among: nil)
        }
    }

    /// Drops the base unless a version of the object refers to it. Versions are checked one at a time, because each may
    /// need a load. A concurrent rollback is harmless: the clone that it copies still refers to the base.
    ///
    /// - Parameter rest: the versions that were not seen yet; nil at the beginning.
    private func dropIfUnreferenced(for base: BaseKey, _ release: BaseLedger.Release, among rest: ArraySlice<ObjectID>?)
    {
        var rest = rest
        while let version = rest == nil ? base.head : rest?.first {
            let resume = PendingRead.Purpose.resume { [unowned self, rest] in
                bases.setLoading(false, for: base)
                let isCurrent = bases.released[base]?.version == release.version
                isCurrent ? dropIfUnreferenced(for: base, release, among: rest) : dropReleasedBases()
            }
            guard reader.ensureLoaded(.record(version), for: resume) else { return bases.setLoading(true, for: base) }
            if store.layoutSummary(of: version)?.base == base.number { return bases.forget(base) }
            rest = (rest ?? store.listedVersions(of: base.head)[...]).dropFirst()
        }
        bases.forget(base)
        guard recoverer.isLayoutDurable(base.head) else { return parts.scanner.recordOrphans() }
        drop(
            shardHolders.enumerated().filter { $1 != .none }.map {
                ($1, ShardID(base.head, base.number, position: $0))
            })
    }

    // MARK: The shard scan

    /// Drops the shards of bases that the local copy does not refer to. All other complete copies must first confirm
    /// that they have no reference either.
    func dropOrphans(_ orphans: [(osd: OSDID, shard: ShardID)], then completion: @escaping () -> Void) {
        func mayDrop(_ shard: ShardID) -> Bool {
            recoverer.isLayoutDurable(shard.object) && !bases.isInUse(BaseKey(of: shard))
        }
        let candidates = orphans.filter { mayDrop($0.shard) }
        if orphans.contains(where: { !recoverer.isLayoutDurable($0.shard.object) }) { parts.scanner.recordOrphans() }
        // Releasing a base does not drop its misplaced shards, so they need another pass.
        let isLeftOver = orphans.contains { osd, shard in
            bases.isInUse(BaseKey(of: shard)) && shardHolders.firstIndex(of: osd) != shard.position
        }
        if isLeftOver { parts.scanner.requestPass() }
        guard !candidates.isEmpty else { return completion() }
        let request = ShardRequest.namedBases(Set(candidates.map(\.shard.object)).sorted())
        parts.client.send(members.filter(\.isComplete).map { ($0.osd, request) }) { [unowned self] replies in
            defer { completion() }
            var named: Set<BaseID> = []
            for reply in replies {
                guard case .bases(let bases)? = reply else { return }
                named.formUnion(bases)
            }
            let dropped = candidates.filter { !named.contains($0.shard.base) && mayDrop($0.shard) }
            // A member that has not recovered the object still refers to the old base. Try again after recovery.
            if dropped.count < candidates.count, recovery.isWorking { parts.scanner.recordOrphans() }
            if !dropped.isEmpty { host.occurred(.orphanDropped) }
            drop(dropped)
        }
    }

    /// Drops the shards of a base that are on the wrong OSDs.
    ///
    /// - Parameter inPlace: the positions whose shard holders have a good shard on disk.
    func dropMisplaced(_ misplaced: [(osd: OSDID, shard: ShardID)], inPlace: Set<Int>) {
        if inPlace.count == shardHolders.count, parts.client.hasAllShardHolders { drop(misplaced) }
    }

    /// Drops the partial shards of interrupted rebuilds.
    func dropPartial(_ shards: [(osd: OSDID, shard: ShardID)]) { drop(shards.filter(\.shard.isPartial)) }

    private func drop(_ shards: [(osd: OSDID, shard: ShardID)]) {
        for (osd, own) in Dictionary(grouping: shards, by: \.osd).sorted(by: { $0.key < $1.key }) {
            for start in stride(from: 0, to: own.count, by: PGLimits.removals) {
                parts.client.send(osd, .drop(own[start...].prefix(PGLimits.removals).map(\.shard)))
            }
        }
    }
}
