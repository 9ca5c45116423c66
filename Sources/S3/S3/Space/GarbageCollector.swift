import Protocol
import RADOS
import S3Format
import Storage
import Synchronization
import Wire

/// Removes unreferenced content, mostly in the background. Content that it skips, or that is not due yet, keeps its
/// garbage entry in the index shard, where the sweep finds it.
package final class GarbageCollector: Sendable {
    private struct State {
        var waiting: [ShardAddress: [Garbage]] = [:]
        var count = 0
        /// Shards whose garbage is being removed. Garbage that arrives meanwhile forms the next batch.
        var busy: Set<ShardAddress> = []
        /// The number of unfinished jobs passed to `run`.
        var jobs = 0
        var idle: [CheckedContinuation<Void, Never>] = []

        /// If the collector is idle, removes and returns the callers that wait for that.
        mutating func takeWaitersIfIdle() -> [CheckedContinuation<Void, Never>] {
            guard busy.isEmpty, jobs == 0 else { return [] }
            defer { idle = [] }
            return idle
        }
    }

    private let index: IndexPool
    private let clock: GatewayClock
    private let contentPools: ContentPools
    private let uploadStore: UploadStore
    private let report: @Sendable (String) -> Void

    private let state = Mutex(State())

    init(
        index: IndexPool, clock: GatewayClock, contentPools: ContentPools, uploadStore: UploadStore,
        report: @escaping @Sendable (String) -> Void
    ) {
        self.index = index
        self.clock = clock
        self.contentPools = contentPools
        self.uploadStore = uploadStore
        self.report = report
    }

    /// Queues the garbage that is already due.
    func add(_ garbage: [Garbage], of shard: ShardAddress) {
        let now = clock.now().milliseconds
        let due = garbage.filter { $0.due <= now }
        guard !due.isEmpty else { return }
        let isFirst = state.withLock { state in
            guard state.count + due.count <= S3Limits.maxQueuedGarbage else { return false }
            state.waiting[shard, default: []] += due
            state.count += due.count
            return state.busy.insert(shard).inserted
        }
        if isFirst { Task { await drain(on: shard) } }
    }

    /// Runs another job in the background.
    func run(_ job: @escaping @Sendable () async -> Void) {
        state.withLock { $0.jobs += 1 }
        Task {
            await job()
            let idle = state.withLock { state in
                state.jobs -= 1
                return state.takeWaitersIfIdle()
            }
            for waiting in idle { waiting.resume() }
        }
    }

    private func drain(on shard: ShardAddress) async {
        while let garbage = takeQueuedGarbage(of: shard) {
            do throws(S3Error) { try await remove(garbage, of: shard) } catch {
                report("garbage of \(shard.shardObject) stays until the next sweep: \(error)")
            }
        }
    }

    /// The queued garbage of a shard. If there is none, marks the shard as idle and returns nil.
    private func takeQueuedGarbage(of shard: ShardAddress) -> [Garbage]? {
        let (garbage, idle) = state.withLock { state -> ([Garbage]?, [CheckedContinuation<Void, Never>]) in
            if let garbage = state.waiting.removeValue(forKey: shard) {
                state.count -= garbage.count
                return (garbage, [])
            }
            state.busy.remove(shard)
            return (nil, state.takeWaitersIfIdle())
        }
        for waiting in idle { waiting.resume() }
        return garbage
    }

    /// Waits until no removal or job is queued or running.
    package func finish() async {
        await withCheckedContinuation { continuation in
            let isIdle = state.withLock { state in
                let isIdle = state.busy.isEmpty && state.jobs == 0
                if !isIdle { state.idle.append(continuation) }
                return isIdle
            }
            if isIdle { continuation.resume() }
        }
    }

    // MARK: Removal

    /// Removes content of at most `size` bytes. Returns true if nothing is left.
    private func remove(_ location: ContentLocation, size: UInt64) async -> Bool {
        switch location {
        case .inline: return true
        case .body(let id, let order):
            do throws(RADOSError) {
                try await contentPools.remove(pieces: (max(size, 1) - 1) >> UInt64(order) + 1, of: id)
            } catch {
                report("unused data cannot be removed yet: \(error)")
                return false
            }
            return true
        case .upload(let number, _): return await removeUpload(number)
        }
    }

    /// Removes content, a few items at a time. Returns those that were removed completely.
    private func remove(_ garbage: [Garbage]) async -> [Garbage] {
        await withTaskGroup(of: Garbage?.self) { group in
            var (removed, rest): ([Garbage], ArraySlice<Garbage>) = ([], garbage[...])
            func begin() {
                guard let next = rest.popFirst() else { return }
                group.addTask { await self.remove(next.location, size: next.size) ? next : nil }
            }
            for _ in 0..<S3Limits.removalsInFlight { begin() }
            while let ended = await group.next() {
                if let ended { removed.append(ended) }
                begin()
            }
            return removed
        }
    }

    /// Removes content, and then its garbage entries.
    func remove(_ garbage: [Garbage], of shard: ShardAddress) async throws(S3Error) {
        var keys = await remove(garbage).map(\.row.key)[...]
        while !keys.isEmpty {
            let part = Array(keys.prefix(S3FormatLimits.changes))
            keys = keys.dropFirst(part.count)
            let request = IndexShardRequest(
                bucket: shard.bucket, now: clock.now().milliseconds, changes: [.forget(keys: part)])
            let call = ClassCall(
                IndexShardRequest.className, IndexShardRequest.method, input: request.encoded, changes: true)
            // The bucket may be gone, or the omap entries may have moved to another shard, where they are collected
            // later.
            _ = try await index.perform(
                [.tryWhenFull, .call(call)], on: shard.shardObject, unless: [Errno.noEntry, Errno.stale],
                "removing garbage")
        }
    }

    /// Removes all garbage of a shard that is due before `end`. Returns false if there is no such shard.
    @discardableResult
    func collectGarbage(of shardID: ObjectName, dueBefore end: UInt64) async throws(S3Error) -> Bool {
        let what = "looking for garbage in \(shardID)"
        var after = Bytes.empty
        while true {
            let steps: [ObjectOperation] = [
                .getAttribute(name: IndexShardRange.attribute),
                .listOmap(after: after, prefix: IndexShardRow.garbage.prefix, limit: UInt32(S3FormatLimits.changes)),
            ]
            guard
                let outputs = try await index.perform(steps, on: shardID, unless: [Errno.noEntry, Errno.noData], what)
            else {
                return false
            }
            let (bucket, garbage, next) = try decode(what) { () throws(WireError) in
                let page = try Omap.decodePage(outputs[1])
                let all = try page.rows.map { row throws(WireError) in try Garbage(row) }
                let due = all.filter { $0.due < end }
                let next = page.hasMore && due.count == all.count ? page.rows.last?.key : nil
                return (try IndexShardRange(decoding: outputs[0]).bucket, due, next)
            }
            if !garbage.isEmpty {
                try await remove(garbage, of: ShardAddress(shardObject: shardID, bucket: bucket))
            }
            guard let next else { return true }
            after = next
        }
    }

    /// Removes all garbage of a bucket that is about to be removed.
    func collectGarbage(of bucket: S3Bucket) async throws(S3Error) {
        try await collectGarbage(of: BucketRecord.object(bucket.name), dueBefore: .max)
    }

    // MARK: Uploads

    /// Removes parts that were replaced before this call, unless a manifest lists them.
    func removeReplacedParts(_ replaced: [Garbage], of upload: UInt64) async throws(S3Error) {
        let referenced = try await uploadStore.bodiesInManifests(of: upload)
        let unused = replaced.filter {
            if case .body(let body, _) = $0.location { !referenced.contains(body) } else { false }
        }
        let keys = await remove(unused).map(\.row.key)
        for start in stride(from: 0, to: keys.count, by: S3FormatLimits.changes) {
            let step = ObjectOperation.removeOmap(keys: Array(keys[start...].prefix(S3FormatLimits.changes)))
            _ = try await index.perform(
                [.assertExists, step], on: UploadRecord.object(upload), unless: [Errno.noEntry],
                "removing replaced parts")
        }
    }

    /// Removes the parts of a completed upload that its object does not use, in the background.
    func queueUnusedParts(of upload: UInt64, keeping attempt: UInt32) {
        run { [self] in await removeUnusedParts(upload, keeping: attempt) }
    }

    private func removeUnusedParts(_ upload: UInt64, keeping attempt: UInt32) async {
        let (object, what) = (UploadRecord.object(upload), "removing unused parts")
        do throws(S3Error) {
            let close = ObjectOperation.setAttribute(name: UploadRecord.closed, value: Bytes("1"))
            let closing: [ObjectOperation] = [.tryWhenFull, .assertExists, close]
            guard try await index.perform(closing, on: object, unless: [Errno.noEntry], what) != nil else { return }
            let used = Set(try await uploadStore.manifest(ofUpload: upload, attempt).parts.map(\.body))
            let replaced = try await index.garbage(of: object)
            let entered = try await uploadStore.parts(of: upload).map {
                Garbage(due: 0, location: $0.part.location, size: $0.part.size)
            }
            let left = (replaced + entered).filter { content in
                guard case .body(let body, _) = content.location else { return false }
                return !used.contains(body)
            }
            guard await remove(left).count == left.count else { return }
            let steps: [ObjectOperation] = [
                .assertExists,
                .removeOmapRange(from: PartRecord.prefix, to: Bytes([PartRecord.prefix[0] + 1])),
                .removeOmapRange(from: IndexShardRow.garbage.prefix, to: IndexShardRow.garbage.end),
            ]
            _ = try await index.perform(steps, on: object, unless: [Errno.noEntry], what)
        } catch {
            report("unused parts of an upload stay until its object is removed: \(error)")
        }
    }

    /// Removes an upload with all its parts, including replaced ones. Returns true if nothing is left.
    private func removeUpload(_ number: UInt64) async -> Bool {
        let object = UploadRecord.object(number)
        let what = "removing an upload"
        do throws(S3Error) {
            // New parts are refused from now on, so the omap entries below are complete.
            let close = ObjectOperation.setAttribute(name: UploadRecord.closed, value: Bytes("1"))
            let closing: [ObjectOperation] = [.tryWhenFull, .assertExists, close]
            guard try await index.perform(closing, on: object, unless: [Errno.noEntry], what) != nil else {
                return true
            }
            var contents: Set<Garbage> = []
            for row in try await index.rows(of: object, prefix: .empty, what) {
                try decode(what) { () throws(WireError) in
                    switch row.key[0] {
                    case UInt8(ascii: "p"):
                        let part = try PartRecord(decoding: row.value)
                        contents.insert(Garbage(due: 0, location: part.location, size: part.size))
                    case UInt8(ascii: "m"):
                        for part in try Manifest(decoding: row.value).parts {
                            let location = ContentLocation.body(part.body, order: part.order)
                            contents.insert(Garbage(due: 0, location: location, size: part.size))
                        }
                    case IndexShardRow.garbage.rawValue:
                        let garbage = try Garbage(row)
                        contents.insert(Garbage(due: 0, location: garbage.location, size: garbage.size))
                    default: break
                    }
                }
            }
            guard await remove(Array(contents)).count == contents.count else { return false }
            _ = try await index.perform([.remove], on: object, unless: [Errno.noEntry], what)
            return true
        } catch {
            report("an abandoned upload cannot be removed yet: \(error)")
            return false
        }
    }
}
