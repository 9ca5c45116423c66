import Protocol
import Storage
import Wire

/// Stores new bases on the keepers.
extension PlacementGroup {
    /// True while a new base would survive the loss of one more keeper.
    var hasEnoughKeepers: Bool { keepers.count { $0 != .none } > coding.scheme.dataShards }

    func encodingPolicy(for object: ObjectID) -> EncodingPolicy {
        let newestClone = object.snap == .head ? snapSet(of: object).clones.last ?? .none : .head
        return EncodingPolicy(scheme: coding.scheme, tuning: host.tuning.erasure, newestClone: newestClone)
    }

    /// Encodes the plan's stripes, which `data` has one after the other. The completion gets the base once every keeper that
    /// is up has its shard on disk, or nil. A keeper whose rebuild waits for space is left out, if k + 1 others remain. The
    /// caller must end with `releaseUnlessNamed`.
    ///
    /// - Returns: the base that is being stored; nil if the completion has been called already.
    @discardableResult
    func storeBase(
        _ plan: EncodingPlan, data: Bytes, of head: ObjectID, for purpose: ShardPut.Purpose, isAhead: Bool = false,
        then completion: @escaping (BaseID?) -> Void
    ) -> BaseID? {
        // A member without space for the object would get a whole shard of it in this way, with the rights of a client.
        let takers = keepers.filter { $0 != .none && (plan.source != nil || !recovery.lacksSpace(for: head, on: $0)) }
        let isPossible = takers.count > coding.scheme.dataShards
        guard isPossible, let base = bases.begin(in: host.epoch) else {
            // The monitors answer with a new epoch, which has new numbers.
            if isPossible { host.requestUpThru(host.epoch) }
            completion(nil)
            return nil
        }
        // The source of a base that is stored ahead may have been refused or dropped, so its absence is no damage.
        let source = isAhead ? nil : plan.source
        let puts = zip(keepers, encode(plan, data, as: base, of: head, for: purpose)).filter { takers.contains($0.0) }
        let spared = keepers.count { $0 != .none } - puts.count
        ask(puts.map { ($0, .put($1)) }) { [unowned self] replies in
            var (isStored, leftOut) = (true, 0)
            for ((osd, _), reply) in zip(puts, replies) {
                if case .done? = reply { continue }
                if case .absent? = reply, keeperState.awaitingSpace.contains(osd),
                    puts.count - leftOut > coding.scheme.dataShards + 1
                {
                    leftOut += 1
                    continue
                }
                isStored = false
                if case .noSpace? = reply { noteFullness(ofKeeper: osd, isFull: true) }
                if case .absent? = reply, let source { repairShards(of: source, head, readsData: false) }
            }
            if !isStored {
                host.occurred(.shardRefused)
                releaseUnlessNamed(base, by: head)
            } else if leftOut + spared > 0 {
                host.occurred(.keeperLeftOut)
                bases.markIncomplete(base)
                audit.noteIncomplete()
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
        var puts = keepers.indices.map { position in
            var put = ShardPut(
                ShardID(head, base, position: position),
                source: plan.source.map { ShardID(head, $0, position: position) },
                purpose: purpose, chunkSize: plan.chunkSize)
            if host.flags.level.supports(.deltaTransfers) { put.origins = [] }
            return put
        }
        let code = coding.code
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
}
