import Protocol
import RADOS
import S3Format
import Storage
import Synchronization
import Wire

/// The size thresholds of an index shard.
package struct IndexShardSizes: Sendable {
    /// The object count and the omap size in bytes above which a shard is split. They keep a move to a few requests.
    package var objects: UInt64 = 10_000
    package var bytes: UInt64 = 6 << 20

    package init() {}

    func needsSplit(_ sums: IndexShardUsage) -> Bool { sums.objects > objects || sums.rows > bytes }

    /// Whether two shards with these combined totals should be merged.
    func needsMerge(_ sums: IndexShardUsage) -> Bool {
        sums.objects + sums.versions < objects / 4 && sums.rows < bytes / 6
    }
}

/// Splits large index shards and merges small ones.
///
/// A part of a shard moves in steps. Each step is one idempotent request:
/// 1. The part is frozen. The shard records this, and the destination.
/// 2. Its omap entries are copied.
/// 3. The new shard serves the part.
/// 4. The old shard stops serving it.
///
/// The part stays frozen until the last step, so both shards have the same data and either can be read. A gateway that
/// wants to change it meanwhile finishes the move. A late copy finds that the new shard is already serving, or is gone,
/// and does nothing.
///
/// A move that cannot be finished, as in a full cluster, is aborted: first further copies are made impossible, then the
/// part is unfrozen.
final class Resharder: Sendable {
    private struct BucketShard: Hashable, Sendable {
        var bucket: UniqueID
        var shardID: IndexShardID
    }

    private let index: IndexPool
    private let shardMaps: IndexShardMaps
    private let shardSizes: IndexShardSizes
    private let report: @Sendable (String) -> Void

    private let shardsBeingSplit = Mutex<Set<BucketShard>>([])
    /// Moves between shards that are being finished.
    private let moves = SingleFlight<BucketShard, Void>()

    init(
        index: IndexPool, shardMaps: IndexShardMaps, shardSizes: IndexShardSizes,
        report: @escaping @Sendable (String) -> Void
    ) {
        self.index = index
        self.shardMaps = shardMaps
        self.shardSizes = shardSizes
        self.report = report
    }

    /// Splits a shard in the background, if its totals exceed the thresholds.
    func splitIfNeeded(_ shardID: IndexShardID, of bucket: S3Bucket, _ sums: IndexShardUsage) {
        guard shardSizes.needsSplit(sums) else { return }
        let shard = BucketShard(bucket: bucket.record.id, shardID: shardID)
        guard shardsBeingSplit.withLock({ $0.insert(shard).inserted }) else { return }
        Task {
            do throws(S3Error) { try await splitNow(shardID, of: bucket) } catch {
                report("bucket \(bucket.name) has an index shard that cannot be split now: \(error)")
            }
            shardsBeingSplit.withLock { _ = $0.remove(shard) }
        }
    }

    /// The range and totals of a shard; nil if it no longer exists.
    func readState(of shardID: IndexShardID, in bucket: S3Bucket) async throws(S3Error) -> (
        range: IndexShardRange, sums: IndexShardUsage
    )? {
        let what = "reading an index shard of bucket \(bucket.name)"
        let steps: [ObjectOperation] = [
            .getAttribute(name: IndexShardRange.attribute), .getOmap(keys: [IndexShardRow.sums.prefix]),
        ]
        guard
            let outputs = try await index.perform(
                steps, on: shardID.object(of: bucket.name), unless: [Errno.noEntry, Errno.noData], what)
        else { return nil }
        return try decode(what) { () throws(WireError) in
            var reader = ByteReader(outputs[1])
            let rows = try reader.readArray(atMost: 1) { r throws(WireError) in try KeyValue(from: &r) }
            let sums = try rows.first.map { row throws(WireError) in try IndexShardUsage(decoding: row.value) }
            return (try IndexShardRange(decoding: outputs[0]), sums ?? IndexShardUsage())
        }
    }

    /// The result of a request to change a shard's range.
    private enum ReshapeResult {
        case done(IndexShardRange)
        /// The shard has changed or is gone.
        case changed
        /// There is no space for the omap entries.
        case isFull
    }

    /// Changes a shard's range, and adds the omap entries in `rows`.
    private func changeRange(
        _ shardID: IndexShardID, of bucket: S3Bucket, _ change: IndexShardReshape, adding rows: [KeyValue] = []
    ) async throws(S3Error) -> ReshapeResult {
        var change = change
        change.new.changes = change.old.changes + 1
        let call = ClassCall(
            IndexShardRequest.className, IndexShardReshape.method, input: change.encoded, changes: true)
        // This must work in a full cluster, because shards are merged before a bucket can be removed.
        let steps: [ObjectOperation] =
            [.tryWhenFull, .assertExists] + (rows.isEmpty ? [] : [.setOmap(entries: rows)]) + [.call(call)]
        switch try await attemptSteps(
            of: steps, on: shardID, in: bucket, [Errno.noEntry, Errno.noData, Errno.canceled])
        {
        case 0: return .done(change.new)
        case Errno.noSpace, Errno.quota:
            guard !rows.isEmpty else { throw S3Error(.insufficientStorage, "The cluster is full") }
            return .isFull
        default: return .changed
        }
    }

    /// Performs steps of a move. Returns 0, one of `errnos`, ENOSPC or EDQUOT, and throws on any other error.
    private func attemptSteps(
        of steps: [ObjectOperation], on shardID: IndexShardID, in bucket: S3Bucket, _ errnos: Set<Int32>
    ) async throws(S3Error) -> Int32 {
        do throws(RADOSError) { _ = try await index.pool.perform(steps, on: shardID.object(of: bucket.name)) } catch {
            guard error.isAnswer, errnos.contains(error.errno) || [Errno.noSpace, Errno.quota].contains(error.errno)
            else { throw S3Error(error, "dividing bucket \(bucket.name)") }
            return error.errno
        }
        return 0
    }

    // MARK: Splitting

    /// Splits a shard that is too large, or finishes its interrupted move.
    func splitNow(_ shardID: IndexShardID, of bucket: S3Bucket) async throws(S3Error) {
        guard let (range, sums) = try await readState(of: shardID, in: bucket), range.bucket == bucket.record.id else {
            return
        }
        guard range.moving == nil else { return try await finishMove(of: shardID, in: bucket) }
        guard shardSizes.needsSplit(sums), let splitPoint = try await splitPoint(of: shardID, in: bucket) else {
            return
        }
        // Create the new shard before any gateway can copy to it, so that a late copy cannot recreate it after removal.
        let target = IndexShardID(UInt64.random(in: 1 ... .max))
        _ = try await index.perform([.create(exclusive: true)], on: target.object(of: bucket.name), "dividing a bucket")
        var frozen = range
        frozen.moving = IndexShardRange.Move(start: splitPoint, other: target, isArriving: false)
        guard case .done = try await changeRange(shardID, of: bucket, IndexShardReshape(range, to: frozen)) else {
            _ = try await index.perform([.remove], on: target.object(of: bucket.name), unless: [Errno.noEntry], "")
            return
        }
        try await finishMove(of: shardID, in: bucket)
    }

    /// The name that has about half of a shard's versions before it; nil if there are fewer than two names.
    private func splitPoint(of shardID: IndexShardID, in bucket: S3Bucket) async throws(S3Error) -> Bytes? {
        let what = "dividing a bucket"
        var counts: [Bytes: UInt64] = [:]
        for kind in [IndexShardRow.entry, .history] {
            for row in try await index.rows(of: shardID.object(of: bucket.name), prefix: kind.prefix, what) {
                counts[IndexShardRow.name(in: row.key), default: 0] += try decode(what) { () throws(WireError) in
                    kind == .entry ? 1 : UInt64(try VersionHistory(decoding: row.value).count)
                }
            }
        }
        let (names, half) = (counts.keys.sorted(), counts.values.reduce(0, +) / 2)
        var before: UInt64 = 0
        for (previous, name) in zip(names, names.dropFirst()) {
            before += counts[previous] ?? 0
            if before >= half || name == names.last { return name.compacted() }
        }
        return nil
    }

    /// All omap entries of a shard for the names from `start` on, and their totals.
    private func readRows(
        of shardID: IndexShardID, in bucket: S3Bucket, from start: Bytes, _ kinds: [IndexShardRow]
    ) async throws(S3Error) -> (rows: [KeyValue], sums: IndexShardUsage) {
        var (found, sums): ([KeyValue], IndexShardUsage) = ([], IndexShardUsage())
        for kind in kinds {
            let all = try await index.rows(
                of: shardID.object(of: bucket.name), after: Omap.predecessor(kind.key(start)), prefix: kind.prefix,
                "dividing a bucket")
            for row in all {
                found.append(row)
                guard kind == .entry || kind == .version else { continue }
                let version = try decode("dividing a bucket") { () throws(WireError) in try ListedVersion(row) }
                sums.add(IndexShardUsage(version.entry, version.name, in: kind))
            }
        }
        return (found, sums)
    }

    /// Finishes a shard's move. Concurrent callers share one attempt, because each would copy all omap entries.
    func finishMove(of shardID: IndexShardID, in bucket: S3Bucket) async throws(S3Error) {
        try await moves.run(BucketShard(bucket: bucket.record.id, shardID: shardID)) { [self] () throws(S3Error) in
            try await finishMoveNow(of: shardID, in: bucket)
        }
    }

    private func finishMoveNow(of shardID: IndexShardID, in bucket: S3Bucket) async throws(S3Error) {
        guard let (range, _) = try await readState(of: shardID, in: bucket), let move = range.moving else { return }
        if move.isArriving { return try await endMerge(into: shardID, range, move, in: bucket) }
        // The whole shard is merging into the preceding one.
        if move.start == range.start {
            _ = try await merge(shardID, range, into: move.other, in: bucket)
            return
        }
        let (rows, sums) = try await readRows(of: shardID, in: bucket, from: move.start, IndexShardRow.ofNames)
        guard let target = try await fillNewShard(rows, sums, of: range, move, in: bucket) else {
            // The copy has not completed, and can no longer complete. Keep the range in this shard, and unfreeze it.
            var whole = range
            whole.moving = nil
            _ = try await changeRange(shardID, of: bucket, IndexShardReshape(range, to: whole))
            return
        }
        var rest = range
        (rest.end, rest.next, rest.moving) = (move.start, move.other, nil)
        var truncation = IndexShardReshape(range, to: rest)
        truncation.leaving = sums
        guard case .done = try await changeRange(shardID, of: bucket, truncation) else { return }
        shardMaps.record(move.other, from: move.start, in: bucket.record.id)
        await storeHints([(shardID, rest.end), (move.other, target.end)], in: bucket)
    }

    /// Fills the new shard and activates it. Returns nil if that shard is gone, or was removed for lack of space.
    private func fillNewShard(
        _ rows: [KeyValue], _ sums: IndexShardUsage, of range: IndexShardRange, _ move: IndexShardRange.Move,
        in bucket: S3Bucket
    ) async throws(S3Error) -> IndexShardRange? {
        var target = IndexShardRange(of: bucket.record.id)
        (target.start, target.end, target.next) = (move.start, range.end, range.next)
        // Never write to a shard that is already active: its entries may be newer.
        let isNew = ObjectOperation.compareAttribute(name: IndexShardRange.attribute, .equal, value: .bytes(.empty))
        let begin: [ObjectOperation] = [
            .setOmap(entries: [KeyValue(IndexShardRow.sums.prefix, sums.encoded)]),
            .setAttribute(name: IndexShardRange.attribute, value: target.encoded),
        ]
        let errnos: Set<Int32> = [Errno.canceled, Errno.noEntry]
        for steps in Self.batches(of: rows).map({ [.setOmap(entries: $0)] }) + [begin] {
            switch try await attemptSteps(of: [.assertExists, isNew] + steps, on: move.other, in: bucket, errnos) {
            case 0: continue
            case Errno.canceled: return target
            case Errno.noEntry: return nil
            default:
                // Remove the new shard, unless another gateway found space and completed it.
                let errno = try await attemptSteps(
                    of: [.assertExists, isNew, .remove], on: move.other, in: bucket, errnos)
                return errno == Errno.canceled ? target : nil
            }
        }
        return target
    }

    /// Splits omap entries into batches that each fit into a request.
    private static func batches(of rows: [KeyValue]) -> [[KeyValue]] {
        var (batches, size): ([[KeyValue]], Int) = ([], 0)
        for row in rows {
            let bytes = row.key.count + row.value.count
            if batches.isEmpty || size + bytes > S3Limits.bytesPerCopy
                || batches[batches.count - 1].count == S3Limits.entriesPerCopy
            {
                batches.append([])
                size = 0
            }
            batches[batches.count - 1].append(row)
            size += bytes
        }
        return batches
    }

    // MARK: Merging

    /// Merges small shards into their predecessors. Returns true if there was any work.
    func mergeShards(of bucket: S3Bucket) async throws(S3Error) -> Bool {
        var (shardID, hasMerged) = (IndexShardID.first, false)
        while let (range, sums) = try await readState(of: shardID, in: bucket), range.bucket == bucket.record.id {
            if range.moving != nil {
                try await finishMove(of: shardID, in: bucket)
                hasMerged = true
                continue
            }
            guard let next = range.next, let (other, more) = try await readState(of: next, in: bucket) else { break }
            var both = sums
            both.add(more)
            guard other.moving == nil else {
                try await finishMove(of: next, in: bucket)
                hasMerged = true
                continue
            }
            guard shardSizes.needsMerge(both) else {
                shardID = next
                continue
            }
            var frozen = other
            frozen.moving = IndexShardRange.Move(
                start: other.start, other: shardID, isArriving: false, otherChanges: range.changes)
            if case .done(let frozen) = try await changeRange(next, of: bucket, IndexShardReshape(other, to: frozen)),
                try await merge(next, frozen, into: shardID, in: bucket)
            {
                hasMerged = true
            } else {
                shardID = next
            }
        }
        return hasMerged
    }

    /// Moves all omap entries of a frozen shard to the preceding one. Returns false if the merge was aborted.
    private func merge(
        _ shardID: IndexShardID, _ range: IndexShardRange, into target: IndexShardID, in bucket: S3Bucket
    ) async throws(S3Error) -> Bool {
        let old = try await readState(of: target, in: bucket)?.range
        if let old, let move = old.moving, move.isArriving, move.other == shardID {
            try await endMerge(into: target, old, move, in: bucket)
            return true
        }
        let (rows, sums) = try await readRows(of: shardID, in: bucket, from: .empty, IndexShardRow.ofNames + [.garbage])
        guard let old, old.changes == range.moving?.otherChanges, old.next == shardID, old.moving == nil,
            Self.batches(of: rows).count <= 1
        else {
            // The preceding shard has changed or is being split, or there is too much garbage for one request.
            return try await abortMerge(shardID, range, from: target, old, in: bucket)
        }
        var new = old
        (new.end, new.next) = (range.end, range.next)
        new.moving = IndexShardRange.Move(start: range.start, other: shardID, isArriving: true)
        var change = IndexShardReshape(old, to: new)
        change.arriving = sums
        switch try await changeRange(target, of: bucket, change, adding: rows) {
        case .done(let new):
            if let move = new.moving { try await endMerge(into: target, new, move, in: bucket) }
            return true
        // Another gateway was faster. The next pass sees the result.
        case .changed: return true
        case .isFull: return try await abortMerge(shardID, range, from: target, old, in: bucket)
        }
    }

    /// Aborts the merge of a shard into `target`. Another gateway might have read the omap entries already. To make
    /// that gateway's copy fail, this first changes `target`, unless `target` has changed since the move began. Returns
    /// true if the caller must check again.
    private func abortMerge(
        _ shardID: IndexShardID, _ range: IndexShardRange, from target: IndexShardID, _ old: IndexShardRange?,
        in bucket: S3Bucket
    ) async throws(S3Error) -> Bool {
        if let old, old.changes == range.moving?.otherChanges {
            guard case .done = try await changeRange(target, of: bucket, IndexShardReshape(old, to: old)) else {
                return true
            }
        }
        var free = range
        free.moving = nil
        _ = try await changeRange(shardID, of: bucket, IndexShardReshape(range, to: free))
        return false
    }

    /// Ends a merge once this shard has the next shard's entries: removes the next shard, then unfreezes the range.
    private func endMerge(
        into shardID: IndexShardID, _ range: IndexShardRange, _ move: IndexShardRange.Move, in bucket: S3Bucket
    ) async throws(S3Error) {
        _ = try await index.perform(
            [.remove], on: move.other.object(of: bucket.name), unless: [Errno.noEntry], "dividing a bucket")
        shardMaps.forget(move.other, in: bucket.record.id)
        var free = range
        free.moving = nil
        guard case .done = try await changeRange(shardID, of: bucket, IndexShardReshape(range, to: free)) else {
            return
        }
        await storeHints([(shardID, range.end)], without: move.start, in: bucket)
    }

    // MARK: Hints

    /// The omap key of the hint for the shard whose range ends at `end`.
    private static func hintKey(_ end: Bytes?) -> Bytes { IndexShardRow.shardHint.key(end ?? Bytes([0xff])) }

    /// Stores hints, which save other gateways a walk through all shards. Failures are ignored.
    private func storeHints(
        _ found: [(shardID: IndexShardID, end: Bytes?)], without end: Bytes? = nil, in bucket: S3Bucket
    )
        async
    {
        let rows = found.map { shardID, end in
            KeyValue(Self.hintKey(end), .encoding(capacity: 8) { $0.writeU64(shardID.rawValue) })
        }
        var steps: [ObjectOperation] = [
            .tryWhenFull, .assertExists,
            BucketCatalog.assertUnchanged(bucket),
            .setOmap(entries: rows),
        ]
        if let end { steps.append(.removeOmap(keys: [Self.hintKey(end)])) }
        _ = try? await index.perform(steps, on: BucketRecord.object(bucket.name), unless: [Errno.canceled], "")
    }

    /// The shard that the bucket's hints give for a name.
    func lookUpHint(for name: Bytes, in bucket: S3Bucket) async throws(S3Error) -> IndexShardID? {
        let what = "finding an index shard of bucket \(bucket.name)"
        let step = ObjectOperation.listOmap(
            after: IndexShardRow.shardHint.key(name), prefix: IndexShardRow.shardHint.prefix, limit: 1)
        guard
            let output = try await index.perform(
                [step], on: BucketRecord.object(bucket.name), unless: [Errno.noEntry], what)
        else { return nil }
        return try decode(what) { () throws(WireError) in
            guard let row = try Omap.decodePage(output[0]).rows.first else { return nil }
            var reader = ByteReader(row.value)
            return IndexShardID(try reader.readU64())
        }
    }
}
