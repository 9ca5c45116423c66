import ClusterMap
import Protocol
import Storage
import Wire

/// A shard that is being rebuilt.
struct ShardRebuild {
    enum Failure { case noSpace, tooFewShards, interrupted }

    /// The starting point of a rebuild: a similar shard of another base, already on the target OSD.
    struct Source {
        let shard: ShardID
        let table: ChunkChecksums
        /// The stripes that are known to be equal in both shards, and so need not be sent.
        var equalStripes: Set<Int> = []
    }

    let shard: ShardID
    let table: ChunkChecksums
    /// The OSD to read from at each position.
    let locations: [OSDID]
    let purpose: ShardPut.Purpose
    let replacesBadShard: Bool
    /// The target OSD's shards of unreferenced bases. They are candidates for `source`.
    let outdated: [ShardID]
    var source: Source?

    var stripes: [Int] { table.stripes(at: shard.position) }

    func stripes(like other: ChunkChecksums) -> [Int] { table.stripes(at: shard.position, like: other) }

    /// True if the rebuilt shard and the source have inherited this stripe from a common base.
    func hasSameOrigin(_ stripe: Int, as source: Source) -> Bool {
        table.origins[stripe] ?? shard.base == source.table.origins[stripe] ?? source.shard.base
    }

    func byteRange(of stripes: Range<Int>) -> Range<Int> {
        stripes.lowerBound * table.chunkSize..<stripes.upperBound * table.chunkSize
    }
}

/// Rebuilds one shard on its shard holder. The new shard starts as a clone of the most similar shard on that OSD. So
/// bases share chunks there, as they do on the other shard holders.
///
/// Equal checksums do not prove that two chunks are equal. A chunk is skipped only in these cases:
///
/// - Both bases have inherited the stripe from a common base.
/// - The two chunks share disk space on another OSD.
/// - The two bases share disk space for k other chunks of the stripe.
/// - A comparison has shown that the bytes are equal.
final class ShardRebuilder<Host: PGHost>: ErasurePart<Host> {
    func rebuildShard(_ rebuild: ShardRebuild, then completion: @escaping (ShardRebuild.Failure?) -> Void) {
        findSource(for: rebuild) { [unowned self] source in
            var rebuild = rebuild
            rebuild.source = source
            if source != nil { host.occurred(.rebuiltOntoShard) }
            let stripes = rebuild.stripes.filter { source?.equalStripes.contains($0) != true }
            send(stripes[...], of: rebuild, isFirst: true, then: completion)
        }
    }

    // MARK: The source

    private func findSource(for rebuild: ShardRebuild, then completion: @escaping (ShardRebuild.Source?) -> Void) {
        let shard = rebuild.shard
        let named = parts.scanner.referencedBases(of: shard.object)
        let nearest = named.filter { $0 < shard.base }.reversed() + named.filter { $0 > shard.base }
        let candidates = rebuild.outdated + nearest.map { ShardID(shard.object, $0, position: shard.position) }
        let others = candidates.prefix(ShardLimits.sourceCandidates)
        // When replacing a bad shard, verify the candidates' data, because they may share its bad chunks.
        let checks = others.map {
            (shardHolders[shard.position], ShardRequest.check($0, readsData: rebuild.replacesBadShard))
        }
        parts.client.send(checks) { [unowned self] replies in
            var best: (source: ShardRebuild.Source, similar: Int)?
            for (other, reply) in zip(others, replies) {
                guard case .checksums(let bytes)? = reply, let table = try? ChunkChecksums(decoding: bytes) else {
                    continue
                }
                let similar = rebuild.stripes(like: table).count
                if similar > best?.similar ?? 0 { best = (ShardRebuild.Source(shard: other, table: table), similar) }
            }
            guard let source = best?.source, host.flags.level.supports(.deltaTransfers) else {
                return completion(best?.source)
            }
            findEqualStripes(of: rebuild, source, then: completion)
        }
    }

    private func findEqualStripes(
        of rebuild: ShardRebuild, _ source: ShardRebuild.Source,
        then completion: @escaping (ShardRebuild.Source?) -> Void
    ) {
        let shard = rebuild.shard, positions = rebuild.locations.indices.filter { rebuild.locations[$0] != .none }
        let requests = positions.map { position in
            let own = ShardID(shard.object, shard.base, position: position)
            return (rebuild.locations[position], ShardRequest.compare(own, with: source.shard.base))
        }
        parts.client.send(requests) { [unowned self] replies in
            var differences: [Int: RangeSet<UInt64>] = [:]
            for case (let position, .differences(let ranges)?) in zip(positions, replies) {
                differences[position] = RangeSet(ranges)
            }
            func isEqual(_ stripe: Int, at position: Int) -> Bool {
                let sum = rebuild.table.sum(ofStripe: stripe, at: position),
                    bytes = rebuild.byteRange(of: stripe..<stripe + 1)
                guard sum == source.table.sum(ofStripe: stripe, at: position) else { return false }
                let chunk = RangeSet(UInt64(bytes.lowerBound)..<UInt64(bytes.upperBound))
                // Only a chunk of zeros has the sum 0.
                return sum == 0 || differences[position]?.isDisjoint(chunk) == true
            }
            var source = source
            source.equalStripes = Set(
                rebuild.stripes(like: source.table).filter { stripe in
                    rebuild.hasSameOrigin(stripe, as: source) || isEqual(stripe, at: shard.position)
                        || shardHolders.indices.count { isEqual(stripe, at: $0) } >= parts.scheme.dataShards
                })
            completion(source)
        }
    }

    // MARK: The chunks

    /// Sends the stripes in several messages. The shard is built under a temporary name. The last message gives it the
    /// final name, which replaces any bad shard.
    private func send(
        _ stripes: ArraySlice<Int>, of rebuild: ShardRebuild, isFirst: Bool,
        then completion: @escaping (ShardRebuild.Failure?) -> Void
    ) {
        let (shard, table, start) = (rebuild.shard, rebuild.table, host.nowMilliseconds)
        let part = stripes.prefix(max(1, 2 * host.tuning.part / table.chunkSize)), rest = stripes.dropFirst(part.count)
        let runs = RangeSet(part.map { $0..<$0 + 1 }).ranges
        readChunks(in: Array(runs)[...], of: rebuild, after: []) { [unowned self] chunks in
            guard let chunks else { return completion(.tooFewShards) }
            let partial = ShardID(shard.object, shard.base, position: shard.position, isPartial: true)
            var put = ShardPut(
                rest.isEmpty ? shard : partial, source: isFirst ? rebuild.source?.shard : partial,
                purpose: rebuild.purpose, chunkSize: table.chunkSize)
            put.chunks = chunks
            if isFirst {
                let all = 0..<max(table.stripeCount, rebuild.source?.table.stripeCount ?? 0)
                put.checksums = all.map { ($0, table[$0]) }
                if !table.origins.isEmpty { put.origins = table.origins.sorted { $0.key < $1.key }.map { ($0, $1) } }
                put.chunks += all.filter { table.sum(ofStripe: $0, at: shard.position) == 0 }.map {
                    ShardPut.Chunk(stripe: $0, data: .empty)
                }
            }
            parts.client.send(shardHolders[shard.position], .put(put)) { [unowned self] reply in
                switch reply {
                case .done?:
                    parts.scanner.pause(after: .recovery, since: start) { [unowned self] in
                        rest.isEmpty ? completion(nil) : send(rest, of: rebuild, isFirst: false, then: completion)
                    }
                case .noSpace?: completion(.noSpace)
                default: completion(.interrupted)
                }
            }
        }
    }

    /// Reads the chunks to send for these stripes. Omits chunks that are identical in the source. The completion gets
    /// nil if a read fails.
    private func readChunks(
        in runs: ArraySlice<Range<Int>>, of rebuild: ShardRebuild, after found: [ShardPut.Chunk],
        then completion: @escaping ([ShardPut.Chunk]?) -> Void
    ) {
        guard let run = runs.first else { return completion(found) }
        readVerified(run, of: rebuild, excluding: nil) { [unowned self] data in
            guard let data else { return completion(nil) }
            readSource(in: run, of: rebuild) { [unowned self] existing in
                let chunks = run.enumerated().compactMap { index, stripe -> ShardPut.Chunk? in
                    let bytes = rebuild.byteRange(of: index..<index + 1)
                    return existing?[bytes] == data[bytes] ? nil : ShardPut.Chunk(stripe: stripe, data: data[bytes])
                }
                readChunks(in: runs.dropFirst(), of: rebuild, after: found + chunks, then: completion)
            }
        }
    }

    /// Reads stripes of the source shard for comparison. The completion gets nil if the read fails, or if the checksums
    /// already show that all of them differ.
    private func readSource(in run: Range<Int>, of rebuild: ShardRebuild, then completion: @escaping (Bytes?) -> Void) {
        guard let source = rebuild.source, rebuild.stripes(like: source.table).contains(where: run.contains) else {
            return completion(nil)
        }
        let bytes = rebuild.byteRange(of: run)
        parts.client.send(
            shardHolders[rebuild.shard.position], .get(source.shard, offset: bytes.lowerBound, length: bytes.count)
        ) {
            reply in
            guard case .data(let data)? = reply, data.count <= bytes.count else { return completion(nil) }
            completion(data.padded(to: bytes.count))
        }
    }

    /// Reads or decodes stripes of a shard, and verifies their checksums. On a mismatch, retries with each shard
    /// position excluded in turn, to bypass the corrupt shard.
    private func readVerified(
        _ stripes: Range<Int>, of rebuild: ShardRebuild, excluding position: Int?,
        then completion: @escaping (Bytes?) -> Void
    ) {
        let (table, wanted) = (rebuild.table, rebuild.shard.position)
        var read = ShardRead(rebuild.shard, rebuild.byteRange(of: stripes), locations: rebuild.locations)
        (read.excluded, read.repairsDamage) = (position, false)
        parts.reader.read(read) { [unowned self] result in
            let data = try? result.get()
            if let data, table.matches(data, stripes: stripes, at: wanted) { return completion(data) }
            let next = position.map { $0 + 1 } ?? 0
            guard next < shardHolders.count, data != nil || position != nil else { return completion(nil) }
            readVerified(stripes, of: rebuild, excluding: next, then: completion)
        }
    }
}
