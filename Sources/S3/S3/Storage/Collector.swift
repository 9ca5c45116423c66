import Protocol
import RADOS
import S3Format
import Storage
import Synchronization
import Wire

/// Removes contents that no object has any more, behind the answers to those who caused it. What it does not come to, or not yet, stands in the
/// leaves as garbage, and is found by the sweep.
package final class Collector: Sendable {
    /// The leaf that has the rows.
    struct Place: Hashable, Sendable {
        var leaf: ObjectName
        var bucket: UniqueID
    }

    private struct State {
        var waiting: [Place: [Garbage]] = [:]
        var count = 0
        /// Leaves whose garbage is being removed: what comes meanwhile goes together afterwards.
        var busy: Set<Place> = []
        /// What `run` was given and is not done.
        var jobs = 0
        var idle: [CheckedContinuation<Void, Never>] = []

        /// Those who wait for the end, once it is there.
        mutating func takeIdle() -> [CheckedContinuation<Void, Never>] {
            guard busy.isEmpty, jobs == 0 else { return [] }
            defer { idle = [] }
            return idle
        }
    }

    private let state = Mutex(State())

    /// Takes what may be removed at once.
    func add(_ garbage: [Garbage], of place: Place, in store: S3Store) {
        let now = store.now().milliseconds
        let due = garbage.filter { $0.due <= now }
        guard !due.isEmpty else { return }
        let isFirst = state.withLock { state in
            guard state.count + due.count <= S3Limits.garbageWaiting else { return false }
            state.waiting[place, default: []] += due
            state.count += due.count
            return state.busy.insert(place).inserted
        }
        if isFirst { Task { await work(on: place, in: store) } }
    }

    /// Does something else behind an answer.
    func run(_ job: @escaping @Sendable () async -> Void) {
        state.withLock { $0.jobs += 1 }
        Task {
            await job()
            let idle = state.withLock { state in
                state.jobs -= 1
                return state.takeIdle()
            }
            for waiting in idle { waiting.resume() }
        }
    }

    private func work(on place: Place, in store: S3Store) async {
        while let garbage = next(of: place) {
            do throws(S3Error) { try await store.remove(garbage, of: place) } catch {
                store.report("garbage of \(place.leaf) stays until the next sweep: \(error)")
            }
        }
    }

    /// What has come for a leaf. Nil when that is nothing, and nobody works on it any more.
    private func next(of place: Place) -> [Garbage]? {
        let (garbage, idle) = state.withLock { state -> ([Garbage]?, [CheckedContinuation<Void, Never>]) in
            if let garbage = state.waiting.removeValue(forKey: place) {
                state.count -= garbage.count
                return (garbage, [])
            }
            state.busy.remove(place)
            return (nil, state.takeIdle())
        }
        for waiting in idle { waiting.resume() }
        return garbage
    }

    /// Returns when nothing waits to be removed, or is being done.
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
}

extension S3Store {
    /// Removes contents, some at a time; those of which nothing is left.
    func remove(_ garbage: [Garbage]) async -> [Garbage] {
        await withTaskGroup(of: Garbage?.self) { group in
            var (gone, rest): ([Garbage], ArraySlice<Garbage>) = ([], garbage[...])
            func begin() {
                guard let next = rest.popFirst() else { return }
                group.addTask { await self.remove(next.place, size: next.size) ? next : nil }
            }
            for _ in 0..<S3Limits.removalsInFlight { begin() }
            while let ended = await group.next() {
                if let ended { gone.append(ended) }
                begin()
            }
            return gone
        }
    }

    /// Removes contents, and then the rows that name them.
    func remove(_ garbage: [Garbage], of place: Collector.Place) async throws(S3Error) {
        var keys = await remove(garbage).map(\.row.key)[...]
        while !keys.isEmpty {
            let part = Array(keys.prefix(S3FormatLimits.changes))
            keys = keys.dropFirst(part.count)
            let request = IndexShardRequest(
                bucket: place.bucket, now: now().milliseconds, changes: [.forget(keys: part)])
            let call = ClassCall(
                IndexShardRequest.className, IndexShardRequest.method, input: request.encoded, changes: true)
            // The bucket may be gone, or the rows may be in another leaf by now: then they are come to there.
            _ = try await perform(
                [.tryWhenFull, .call(call)], on: place.leaf, unless: [Errno.noEntry, Errno.stale], "removing garbage")
        }
    }

    /// Removes all garbage of a leaf that may go before a moment. False when there is no such leaf.
    @discardableResult
    func collectGarbage(of leaf: ObjectName, dueBefore end: UInt64) async throws(S3Error) -> Bool {
        let what = "looking for garbage in \(leaf)"
        var after = Bytes.empty
        while true {
            let steps: [ObjectOperation] = [
                .getAttribute(name: IndexShardRange.attribute),
                .listOmap(after: after, prefix: IndexShardRow.garbage.prefix, limit: UInt32(S3FormatLimits.changes)),
            ]
            guard let outputs = try await perform(steps, on: leaf, unless: [Errno.noEntry, Errno.noData], what) else {
                return false
            }
            let (bucket, garbage, next) = try decode(what) { () throws(WireError) in
                let page = try Self.page(outputs[1])
                let all = try page.rows.map { row throws(WireError) in try Garbage(row) }
                let due = all.filter { $0.due < end }
                let next = page.hasMore && due.count == all.count ? page.rows.last?.key : nil
                return (try IndexShardRange(decoding: outputs[0]).bucket, due, next)
            }
            if !garbage.isEmpty { try await remove(garbage, of: Collector.Place(leaf: leaf, bucket: bucket)) }
            guard let next else { return true }
            after = next
        }
    }

    /// Removes all garbage of a bucket that is to be removed itself.
    func collectGarbage(of bucket: Bucket) async throws(S3Error) {
        try await collectGarbage(of: BucketRecord.object(bucket.name), dueBefore: .max)
    }
}
