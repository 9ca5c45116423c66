import ClientTestSupport
import Protocol
import S3
import S3Format
import Synchronization
import Testing
import Wire

/// Index shards are split and merged while two gateways write, and moves are interrupted at every step.
@Suite struct ReshardingTests {
    private let fixture: Fixture

    init() async throws {
        var sizes = IndexShardSizes()
        (sizes.objects, sizes.bytes) = (12, 1 << 20)
        fixture = try await Fixture(shardSizes: sizes)
        #expect(await fixture.ask("PUT", "/mails").status == 200)
    }

    private func keys(_ fixture: Fixture, _ query: String = "") async throws -> [String] {
        var (keys, marker): ([String], String) = ([], "")
        while true {
            let page = try await fixture.text("GET", "/mails?max-keys=7&marker=\(marker)\(query)")
            keys += page.matches(of: #/<Key>([^<]*)</#).map { String($0.1) }
            guard page.contains("<IsTruncated>true"), let last = keys.last else { return keys }
            marker = last
        }
    }

    @Test(arguments: testSeeds(6)) func splitsAndMergesNeitherLoseNorDuplicateObjects(seed: UInt64) async throws {
        var generator = SeededGenerator(seed: seed)
        let other = fixture.another()
        var expected: [String: UInt8] = [:]
        for step in 0..<260 {
            let gateway = generator.oneIn(2) ? fixture : other
            // The bucket first grows, then shrinks.
            let name = "k\(generator.next() % 90)"
            if generator.oneIn(step < 160 ? 5 : 2) || step > 230 {
                #expect(await gateway.ask("DELETE", "/mails/\(name)").status == 204, "seed \(seed)")
                expected[name] = nil
            } else {
                let value = UInt8(truncatingIfNeeded: generator.next())
                #expect(await gateway.ask("PUT", "/mails/\(name)", [value]).status == 200, "seed \(seed)")
                expected[name] = value
            }
            if generator.oneIn(6) {
                // The gateway dies after a few requests of a split or merge.
                fixture.index.begin(stopsBefore: Int(generator.next() % 14))
                if generator.oneIn(3) { try? await gateway.store.sweep() } else { try? await gateway.splitShards() }
                fixture.index.begin()
            }
            if generator.oneIn(20) { #expect(try await keys(gateway) == expected.keys.sorted(), "seed \(seed)") }
        }
        for (name, value) in expected {
            #expect(try await other.ask("GET", "/mails/\(name)").bytes == [value], "seed \(seed), \(name)")
        }
        for name in expected.keys { #expect(await fixture.ask("DELETE", "/mails/\(name)").status == 204) }
        #expect(await other.ask("DELETE", "/mails").status == 204, "seed \(seed)")
    }

    @Test func concurrentTasksShareOneMove() async throws {
        for number in 10..<40 { #expect(await fixture.ask("PUT", "/mails/\(number)", [1]).status == 200) }
        // The splitting gateway dies before anything is copied.
        fixture.index.begin(stopsBefore: 5)
        try? await fixture.store.splitNow(.first, of: "mails")
        let others = 50
        fixture.index.interpose(before: 1) { [fixture] in
            for _ in 0..<others { Task { try await fixture.store.splitNow(.first, of: "mails") } }
            // Wait until all tasks have seen the move.
            while fixture.index.requests < 1 + others { await Task.yield() }
        }
        try await fixture.store.splitNow(.first, of: "mails")
        #expect(fixture.index.requests < 3 * others)
        #expect(fixture.index.objects.names.count { $0.hasPrefix("leaf.") } == 1)
        #expect(try await keys(fixture) == (10..<40).map { "\($0)" })
    }

    /// Creates three shards. The last two have one object each, so the next sweep merges them.
    private func makeThreeShards() async throws -> [String] {
        let names = (10..<45).map { "\($0)" }
        for name in names { #expect(await fixture.ask("PUT", "/mails/\(name)", [1]).status == 200) }
        while fixture.index.objects.names.count(where: { $0.hasPrefix("leaf.") }) < 2 {
            try await fixture.splitShards()
        }
        let kept = names.prefix(8) + ["31", "44"]
        for name in names where !kept.contains(name) {
            #expect(await fixture.ask("DELETE", "/mails/\(name)").status == 204)
        }
        return Array(kept)
    }

    /// The new shard was removed as a stray, because the split stayed unfinished for a day.
    @Test func splitIsAbortedIfNewShardIsGone() async throws {
        let names = (10..<40).map { "\($0)" }
        for name in names { #expect(await fixture.ask("PUT", "/mails/\(name)", [1]).status == 200) }
        fixture.index.begin(stopsBefore: 4)
        try? await fixture.store.splitNow(.first, of: "mails")
        fixture.index.begin()
        let shardID = try #require(fixture.index.objects.names.first { $0.hasPrefix("leaf.") })
        _ = try await fixture.index.perform([.remove], on: ObjectName(shardID))
        #expect(await fixture.ask("PUT", "/mails/39", [2]).status == 200)
        #expect(try await keys(fixture) == names)
        try await fixture.splitShards()
        #expect(fixture.index.objects.names.count { $0.hasPrefix("leaf.") } == 1)
        #expect(try await keys(fixture.another()) == names)
    }

    /// A gateway reads a shard's rows to merge it into the preceding one. Before the rows arrive, that shard is changed
    /// and restored, and the first one gets a new object.
    @Test(arguments: 0..<40) func mergeWithStaleOmapEntriesIsRejected(before: Int) async throws {
        var expected = try await makeThreeShards()
        let other = fixture.another()
        #expect(try await keys(other) == expected)
        let isPut = Mutex(false)
        fixture.index.interpose(before: before) { [fixture] in
            let names = fixture.index.objects.names.filter { $0.hasPrefix("leaf.") }
            for name in names {
                let object = ObjectName(name)
                func range() async throws -> IndexShardRange {
                    try IndexShardRange(
                        decoding: try await fixture.index.perform(
                            [.getAttribute(name: IndexShardRange.attribute)], on: object)[0])
                }
                func reshape(_ old: IndexShardRange, _ new: IndexShardRange) async throws {
                    var new = new
                    new.changes = old.changes + 1
                    let input = IndexShardReshape(old, to: new).encoded
                    _ = try await fixture.index.perform(
                        [
                            .call(
                                ClassCall(
                                    IndexShardRequest.className, IndexShardReshape.method, input: input, changes: true))
                        ],
                        on: object)
                }
                // Simulate a merge into the first shard that is aborted because of too much garbage.
                guard let old = try? await range(), old.next != nil, old.moving == nil else { continue }
                var frozen = old
                frozen.moving = IndexShardRange.Move(start: old.start, other: .first, isArriving: false)
                try? await reshape(old, frozen)
                #expect(await other.ask("PUT", "/mails/43", [1]).status == 200)
                isPut.withLock { $0 = true }
                guard let now = try? await range(), now.moving != nil else { continue }
                var free = now
                free.moving = nil
                try? await reshape(now, free)
            }
        }
        try? await fixture.store.sweep()
        if isPut.withLock({ $0 }) { expected.insert("43", at: 9) }
        #expect(try await keys(fixture.another()) == expected)
    }

    /// The merging gateway dies after a few requests, and another gateway has no cached shards.
    @Test(arguments: 0..<30) func newGatewayFindsObjectsAfterInterruptedMerge(stopsBefore: Int) async throws {
        let expected = try await makeThreeShards()
        fixture.index.begin(stopsBefore: stopsBefore)
        try? await fixture.store.sweep()
        fixture.index.begin()
        for name in expected {
            #expect(try await fixture.another().ask("GET", "/mails/\(name)").bytes == [1])
        }
        #expect(fixture.index.requests < 20 * expected.count)
    }

    @Test func multiDeleteWorksAcrossUncachedShards() async throws {
        let other = fixture.another()
        let names = try await makeThreeShards()
        fixture.index.begin()
        let response = try await other.text(
            "POST", "/mails?delete",
            "<Delete>\(names.map { "<Object><Key>\($0)</Key></Object>" }.joined())</Delete>")
        #expect(!response.contains("<Error>"))
        #expect(try await keys(fixture) == [])
        #expect(fixture.index.requests < 10 * names.count)
    }

    @Test func movesAreAbortedInFullCluster() async throws {
        let names = try await makeThreeShards()
        for stop in 0..<30 {
            fixture.index.begin(stopsBefore: stop)
            try? await fixture.store.sweep()
            fixture.index.begin()
            fixture.index.objects.isFull = true
            try? await fixture.store.sweep()
            fixture.index.objects.isFull = false
        }
        fixture.index.objects.isFull = true
        for name in names { #expect(await fixture.ask("DELETE", "/mails/\(name)").status == 204) }
    }

    @Test func listingSpansShards() async throws {
        for number in 0..<60 { #expect(await fixture.ask("PUT", "/mails/d\(number % 3)/\(number)", [1]).status == 200) }
        for _ in 0..<4 { try await fixture.splitShards() }
        #expect(fixture.index.objects.names.count { $0.hasPrefix("leaf.") } > 3)
        let page = try await fixture.text("GET", "/mails?delimiter=/")
        #expect(page.matches(of: #/<CommonPrefixes><Prefix>([^<]*)</#).map { String($0.1) } == ["d0/", "d1/", "d2/"])
        #expect(try await keys(fixture, "&prefix=d1/").count == 20)
        #expect(try await keys(fixture.another()).count == 60, "another gateway knows nothing of the leaves")
    }
}
