import ClientTestSupport
import Conditions
import Protocol
import RADOS
import Synchronization
import Testing
import Wire

import RBD

/// Resizes, rolls back and flattens clones with snapshots, and compares them with byte arrays.
@Suite struct CloneHistoryTests {
    private func noise(_ bench: CloneBench, _ count: Int) -> [UInt8] {
        (0..<count).map { _ in UInt8(1 + bench.random(255)) }
    }

    /// Creates a mostly full parent, and a clone `c` of it or of an intermediate clone. Returns the content of `c`.
    private func clone(
        _ bench: CloneBench, _ size: Int, _ layout: ImageLayout, isDeep: Bool = false
    ) async throws -> [UInt8] {
        try await bench.images.create(
            "p", size: ByteCount(UInt64(size)), options: ImageOptions(layout: try bench.randomLayout()))
        let parent = try await bench.open("p")
        var model = noise(bench, size)
        bench.use { _ = parent.write(0, model) }
        let hole = bench.random(size - 20_000)
        bench.use { _ = parent.discard(hole, 20_000) }
        model.replaceSubrange(hole..<hole + 20_000, with: repeatElement(0, count: 20_000))
        try await bench.images.createSnapshot("s", of: "p")
        bench.refreshHeaders()
        bench.use { _ = parent.write(0, [UInt8](repeating: 99, count: size)) }
        if isDeep {
            try await bench.images.clone("s", of: "p", to: "q", in: bench.images)
            let between = try await bench.open("q")
            let (start, data) = (bench.random(size - 20_000), noise(bench, 20_000))
            bench.use { _ = between.write(start, data) }
            model.replaceSubrange(start..<start + 20_000, with: data)
            between.close()
            try await bench.images.createSnapshot("s", of: "q")
        }
        try await bench.images.clone(
            "s", of: isDeep ? "q" : "p", to: "c", in: bench.images, options: ImageOptions(layout: layout))
        return model
    }

    @Test(.whenOptimised) func randomCommandsMatchFlatArrayModel() async throws {
        var seen: Set<String> = []
        for seed in testSeeds(12) { seen.formUnion(try await history(seed)) }
        let wanted: Set = ["shrunk", "parent came back", "snapshot read after a flatten", "a small diff"]
        #expect(seen == wanted || testSeeds(12).count == 1, "\(seen)")
    }

    /// A snapshot of the clone.
    private struct SnapshotModel {
        var bytes: [UInt8]
        /// True if the snapshot has a parent.
        var hasParent: Bool
        /// The blocks written since the snapshot; nil if anything else has changed the image.
        var written: Set<UInt64>?
    }

    /// Checks that a diff turns its start (a snapshot or nothing) into its end (a later snapshot or the head). If there
    /// were only writes, it must list only written blocks. Returns true if this was checked on a non-empty diff.
    private func checkDiff(
        _ bench: CloneBench, _ handle: OpenClone, _ models: [Name: SnapshotModel], _ model: [UInt8], _ comment: Comment
    ) async throws -> Bool {
        let snapshots = try await bench.images.info("c").header.snapshots
        let from = bench.random(snapshots.count + 1) - 1
        let to = from + 1 + bench.random(snapshots.count - from)
        let since = from < 0 ? nil : snapshots[from]
        let end = to < snapshots.count ? snapshots[to].name : nil
        let image = if let end { try await bench.open("c", at: end) } else { handle }
        let diff = try await image.diff(since: since)
        if end != nil { image.close() }
        let isRight =
            diff.applied(to: since.map { models[$0.name]!.bytes } ?? []) == (end.map { models[$0]!.bytes } ?? model)
        try #require(isRight, "\(comment), from \(since?.name.text ?? "nothing") to \(end?.text ?? "the end")")
        guard let written = since.flatMap({ models[$0.name]!.written }) else { return false }
        let reported = Set(diff.ranges.flatMap { $0.lowerBound / 4096...($0.upperBound - 1) / 4096 })
        #expect(reported.isSubset(of: written), "\(comment), from \(since!.name) to \(end?.text ?? "the end")")
        return !reported.isEmpty
    }

    /// Runs random commands on a clone. Returns the rare events that occurred.
    private func history(_ seed: UInt64) async throws -> Set<String> {
        let bench = CloneBench(seed: seed)
        var model = try await clone(
            bench, 100_000 + bench.random(9000), try bench.randomLayout(), isDeep: seed % 3 == 0)
        var snapshots: [Name: SnapshotModel] = [:]
        /// An exclusive writer caches the image's own blocks, whatever commands do to the image.
        func open() async throws -> OpenClone {
            let handle = try await bench.open("c")
            if seed % 2 == 0 { handle.image.assumeSoleWriter() }
            return handle
        }
        // Outside the parent overlap, a new object counts as changed in full.
        var showsAll = true
        func forget() {
            showsAll = false
            for name in snapshots.keys { snapshots[name]!.written = nil }
        }
        var handle = try await open()
        var isFlat = false
        var seen: Set<String> = []
        for round in 0..<40 {
            let comment: Comment = "seed \(seed), round \(round)"
            switch bench.random(12) {
            case 0...4:
                for _ in 0..<3 where !model.isEmpty {
                    let start = bench.random(model.count)
                    let range = start..<start + 1 + bench.random(min(model.count - start, 9000))
                    let data =
                        bench.random(4) == 0 ? [UInt8](repeating: 0, count: range.count) : noise(bench, range.count)
                    let answer = bench.use {
                        data[0] == 0 ? handle.discard(start, data.count) : handle.write(start, data)
                    }
                    #expect(answer.outcome == .done, comment)
                    model.replaceSubrange(range, with: data)
                    let blocks = UInt64(range.lowerBound / 4096)...UInt64((range.upperBound - 1) / 4096)
                    for name in snapshots.keys { snapshots[name]!.written?.formUnion(blocks) }
                }
            case 5, 6:
                let name = Name("\(round)")
                try await bench.images.createSnapshot(name, of: "c")
                snapshots[name] = SnapshotModel(bytes: model, hasParent: !isFlat, written: showsAll ? [] : nil)
            case 7, 8:
                // Prefer large sizes, or the parent overlap would soon shrink to nothing.
                let size = bench.random(4) == 0 ? 1 + bench.random(110_000) : 60_000 + bench.random(50_000)
                if size < model.count, !isFlat { seen.insert("shrunk") }
                try await bench.images.resize("c", to: ByteCount(UInt64(size)), allowShrink: true)
                model = Array(model.prefix(size)) + [UInt8](repeating: 0, count: max(0, size - model.count))
                forget()
            case 9:
                guard let name = snapshots.keys.sorted().randomElement(using: &bench.cluster.generator) else { break }
                handle.close()
                try await bench.images.rollBack("c", to: name)
                handle = try await open()
                if isFlat, snapshots[name]!.hasParent { seen.insert("parent came back") }
                (model, isFlat) = (snapshots[name]!.bytes, !snapshots[name]!.hasParent)
                forget()
            case 10:
                guard !isFlat, bench.random(2) == 0 else { break }
                try await bench.images.flatten("c")
                isFlat = true
                forget()
            default:
                guard let name = snapshots.keys.sorted().randomElement(using: &bench.cluster.generator) else { break }
                try await bench.images.removeSnapshot(name, of: "c")
                snapshots[name] = nil
            }
            bench.refreshHeaders()
            let isEqual = handle.content == model
            try #require(isEqual, comment)
            if try await checkDiff(bench, handle, snapshots, model, comment) { seen.insert("a small diff") }
            guard let name = snapshots.keys.sorted().randomElement(using: &bench.cluster.generator) else { continue }
            if isFlat, snapshots[name]!.hasParent { seen.insert("snapshot read after a flatten") }
            let isKept = try await bench.content("c", at: name) == snapshots[name]!.bytes
            try #require(isKept, comment)
        }
        return seen
    }

    /// Two gateways write during a flatten. One has just read the header; the other rereads it only when notified. The
    /// command may also crash there: the content stays the same, and a retry completes it.
    @Test(.whenOptimised, arguments: [false, true]) func flattenPreservesConcurrentWrites(dies: Bool) async throws {
        var (next, isDone, overlaps) = (0, false, 0)
        while !isDone {
            let request = next
            next += 1
            let bench = CloneBench(seed: UInt64(request + 1))
            // Use one object, so that the command is idle while the gateways write.
            let model = Mutex(try await clone(bench, 50_000, ImageLayout(order: 16)))
            let handles = [try await bench.open("c"), try await bench.open("c")]
            let wasNotified = Mutex(false)
            var objects = bench.bench.pool.objects
            objects.answer = { _, payload in
                wasNotified.withLock { $0 = true }
                return payload
            }
            bench.bench.pool.objects = objects
            let write: @Sendable () -> Void = {
                let (early, late) = (handles[0], handles[1])
                bench.use { early.image.renew() }
                if wasNotified.withLock({ $0 }) { bench.use { late.image.renew() } }
                for handle in [early, late, early] {
                    let start = bench.random(49_000)
                    let data = (0..<900).map { UInt8(1 + $0 % 255) }
                    bench.use { _ = handle.write(start, data) }
                    model.withLock { $0.replaceSubrange(start..<start + 900, with: data) }
                }
                for handle in handles {
                    let isEqual = handle.content == model.withLock { $0 }
                    #expect(isEqual, "before request \(request)")
                }
            }
            if dies {
                bench.bench.pool.begin(stopsBefore: request)
            } else {
                bench.bench.pool.interpose(before: request) { write() }
            }
            let isFlat = (try? await bench.images.flatten("c")) != nil
            isDone = dies ? isFlat : bench.bench.pool.requests <= request
            bench.bench.pool.begin()
            if !isDone { overlaps += 1 }
            write()
            if !isFlat {
                bench.bench.expireLeases()
                do { try await bench.images.flatten("c") } catch { #expect(error.errno == 22, "\(error)") }
            }
            bench.refreshHeaders()
            write()
            let info = try await bench.images.info("c")
            #expect(info.header.parent == nil && info.header.parents.isEmpty, "before request \(request)")
            #expect(try await bench.images.children(of: bench.images.info("p")).isEmpty)
            let isEqual = try await bench.content("c") == model.withLock { $0 }
            #expect(isEqual, "before request \(request)")
        }
        #expect(overlaps > 15)
    }
}

extension ImageBench {
    /// Expires the watches of crashed commands. Images stay open.
    func expireLeases() {
        var objects = pool.objects
        for id in objects.objects.keys { objects.objects[id]?.watchers.removeAll { $0.cookie < 1 << 40 } }
        pool.objects = objects
    }
}
