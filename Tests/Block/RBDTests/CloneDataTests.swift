import ClientTestSupport
import Conditions
import Protocol
import RADOS
import Testing
import Wire

import RBD

/// Compares the content of clones with byte arrays.
@Suite struct CloneDataTests {
    private static let size = 30 * 4096 + 77

    private func noise(_ bench: CloneBench, _ count: Int) -> [UInt8] {
        // Avoid zeros, so that lost or misplaced data is detected.
        (0..<count).map { _ in UInt8(1 + bench.random(255)) }
    }

    /// Creates an image with data and a chain of clones with different object sizes. Returns the content of the last
    /// clone.
    private func cloneChain(_ bench: CloneBench, depth: Int, _ layouts: [ImageLayout]) async throws -> [UInt8] {
        var model = [UInt8](repeating: 0, count: Self.size)
        try await bench.images.create(
            "0", size: ByteCount(UInt64(Self.size)), options: ImageOptions(layout: layouts[0]))
        for layer in 0...depth {
            if layer > 0 {
                try await bench.images.createSnapshot("s", of: Name("\(layer - 1)"))
                try await bench.images.clone(
                    "s", of: Name("\(layer - 1)"), to: Name("\(layer)"), in: bench.images,
                    options: ImageOptions(layout: layouts[layer % layouts.count]))
            }
            guard layer < depth else { break }
            let handle = try await bench.open(Name("\(layer)"))
            for _ in 0..<4 {
                let offset = bench.random(Self.size - 1)
                let data = noise(bench, min(Self.size - offset, 1 + bench.random(layer == 0 ? 60_000 : 9000)))
                bench.use { _ = handle.write(offset, data) }
                model.replaceSubrange(offset..<offset + data.count, with: data)
            }
            handle.close()
        }
        return model
    }

    /// Two gateways write different bytes to the same blocks of a clone at once. Also covers a single exclusive writer,
    /// which caches the clone's own blocks.
    @Test(.whenOptimised) func randomRequestsMatchFlatArrayModel() async throws {
        var races = 0
        for seed in testSeeds(6) { races += try await requests(seed) }
        if testSeeds(2).count > 1 { #expect(races > 0, "nobody brought a block that another was bringing") }
    }

    /// Sends random requests to clones. Returns the number of copy-up races.
    private func requests(_ seed: UInt64) async throws -> Int {
        var races = 0
        for depth in 1...3 {
            for isAlone in [false, true] {
                let bench = CloneBench(seed: seed)
                var model = try await cloneChain(bench, depth: depth, (0..<3).map { _ in try bench.randomLayout() })
                let comment: Comment = "seed \(seed), depth \(depth), alone: \(isAlone)"
                var handles = [try await bench.open(Name("\(depth)"))]
                if isAlone {
                    handles[0].image.assumeSoleWriter()
                } else {
                    handles.append(try await bench.open(Name("\(depth)")))
                }
                for _ in 0..<8 {
                    var expected: [(OpenClone.Answer, [UInt8])] = []
                    var changes: [OpenClone.Answer] = []
                    // Keep the requests close together, so that they share blocks.
                    let stripes = Self.size / 700 / 2 - 5
                    let near = bench.random(stripes)
                    bench.use {
                        for _ in 0..<4 + bench.random(12) {
                            let who = bench.random(handles.count)
                            // Stripes of 700 bytes alternate between the clients.
                            let stripe = (near + bench.random(5)) * handles.count + who
                            let start = stripe * 700 + bench.random(600)
                            let range = start..<start + 1 + bench.random(stripe * 700 + 700 - start)
                            switch bench.random(6) {
                            case 0...2:
                                let data = noise(bench, range.count)
                                changes.append(handles[who].write(range.lowerBound, data))
                                model.replaceSubrange(range, with: data)
                            case 3:
                                changes.append(handles[who].discard(range.lowerBound, range.count))
                                model.replaceSubrange(range, with: repeatElement(0, count: range.count))
                            default:
                                expected.append((handles[who].read(range.lowerBound, range.count), Array(model[range])))
                            }
                            for _ in 0..<bench.random(4) { _ = bench.cluster.step() }
                        }
                    }
                    for (answer, bytes) in expected { #expect(answer.bytes == bytes, comment) }
                    for answer in changes { #expect(answer.outcome == .done, comment) }
                    // Long requests span whole objects and run alone.
                    let (start, who) = (bench.random(Self.size), bench.random(handles.count))
                    let range = start..<start + 1 + bench.random(min(Self.size - start, 70_000))
                    let isDiscard = bench.random(3) == 0
                    let data = isDiscard ? [UInt8](repeating: 0, count: range.count) : noise(bench, range.count)
                    if bench.random(4) == 0 {
                        bench.use {
                            _ = isDiscard ? handles[who].discard(start, data.count) : handles[who].write(start, data)
                        }
                        model.replaceSubrange(range, with: data)
                    }
                    let isEqual = handles[bench.random(handles.count)].content == model
                    try #require(isEqual, comment)
                }
                races += bench.races
            }
        }
        return races
    }

    /// Counts the requests for the first write to a clone, and for reads from a deep clone.
    @Test func cloneIONeedsFewRequests() async throws {
        let bench = CloneBench(seed: 1)
        let model = try await cloneChain(bench, depth: 1, [ImageLayout()])
        let clone = try await bench.open("1")
        func requests(_ body: () -> OpenClone.Answer) -> [Int] {
            bench.requests = []
            _ = bench.use(body)
            return bench.requests
        }
        #expect(requests { clone.write(8192, [UInt8](repeating: 1, count: 4096)) } == [-1], "an aligned write")
        #expect(requests { clone.write(20_000, [UInt8](repeating: 1, count: 4096)) } == [0, -1], "one that is not")
        #expect(requests { clone.write(20_100, [UInt8](repeating: 2, count: 10)) } == [-1], "blocks that it has")
        #expect(requests { clone.read(8192, 4096) } == [-1])
        #expect(requests { clone.read(40_960, 4096) } == [-1, 0])
        clone.image.assumeSoleWriter()
        _ = requests { clone.read(40_960, 4096) }
        #expect(requests { clone.read(45_056, 4096) } == [0])
        #expect(clone.content?.count == model.count)

        let deep = CloneBench(seed: 1)
        let expected = try await cloneChain(deep, depth: 16, [ImageLayout()])
        let last = try await deep.open("16")
        last.image.assumeSoleWriter()
        let isEqual = last.content == expected
        #expect(isEqual)
        for block in 0..<30 {
            deep.requests = []
            _ = deep.use { last.read(block * 4096, 4096) }
            #expect(deep.requests.count == 1, "block \(block) at depth 16")
        }
    }

    /// A reader of a deep clone caches the clone's own blocks until another client may write to it.
    @Test func readerCachesOwnBlocksWhileThereIsNoWriter() async throws {
        let bench = CloneBench(seed: 2)
        let expected = try await cloneChain(bench, depth: 16, [ImageLayout(order: 13)])
        let reader = try await bench.open("16")
        reader.image.requireOwnership(as: ImageOwner(client: 1, name: "reader", seat: ""))
        let isEqual = reader.content == expected
        #expect(isEqual)
        func requests() -> Int {
            bench.requests = []
            for block in 0..<30 {
                let answer = bench.use { reader.read(block * 4096, 4096) }
                #expect(answer.bytes == Array(expected[block * 4096..<block * 4096 + 4096]), "block \(block)")
            }
            return bench.requests.count
        }
        // By now the reader has checked the header for other writers.
        _ = requests()
        #expect(reader.image.mayRemember && requests() <= 30)
        let writer = try await bench.open("16")
        bench.refreshHeaders()
        #expect(!reader.image.mayRemember && requests() > 30)
        writer.close()
        bench.refreshHeaders()
        #expect(reader.image.mayRemember && requests() > 30 && requests() <= 30)
    }

    /// Blocks that the clone owns are reported at its depth, and the others at the parent's.
    @Test func extentsReportTheirDepth() async throws {
        let bench = CloneBench(seed: 1)
        try await bench.images.create("0", size: ByteCount(1 << 16), options: ImageOptions(order: 14))
        let parent = try await bench.open("0")
        _ = bench.use { parent.write(0, [UInt8](repeating: 1, count: 8192)) }
        try await bench.images.createSnapshot("s", of: "0")
        try await bench.images.clone("s", of: "0", to: "1", in: bench.images)
        let clone = try await bench.open("1")
        _ = bench.use { clone.write(4096, [UInt8](repeating: 1, count: 4096)) }
        _ = bench.use { clone.discard(16_384, 4096) }
        func ask(_ query: ImageQuery) -> [[Int]]? {
            let answer = OpenClone.Answer(0)
            bench.use { clone.image.ask(query, offset: 0, length: 1 << 16, isOne: false, reply: answer) }
            guard case .extents(let extents)? = answer.outcome else { return nil }
            return extents.map { [Int($0.length), Int($0.depth)] }
        }
        #expect(ask(.depth) == [[4096, 2], [4096, 1], [8192, 0], [4096, 1], [45_056, 0]])
        #expect(ask(.hasData) == [[8192, 1], [57_344, 0]])
    }
    /// A diff of a clone contains only the written blocks, not the whole objects.
    @Test func cloneDiffReportsOnlyWrittenBlocks() async throws {
        let bench = CloneBench(seed: 1)
        try await bench.images.create("0", size: ByteCount(1 << 16), options: ImageOptions(order: 15))
        let parent = try await bench.open("0")
        _ = bench.use { parent.write(0, [UInt8](repeating: 1, count: 1 << 16)) }
        try await bench.images.createSnapshot("s", of: "0")
        try await bench.images.clone("s", of: "0", to: "1", in: bench.images)
        let clone = try await bench.open("1")
        _ = bench.use { clone.write(0, [UInt8](repeating: 2, count: 8192)) }
        try await bench.images.createSnapshot("s", of: "1")
        bench.refreshHeaders()
        let snapshot = try #require(try await bench.images.info("1").header.snapshots.first)
        func changes() async throws -> [Range<UInt64>] { try await clone.diff(since: snapshot).ranges }
        #expect(try await changes() == [])
        _ = bench.use { clone.write(5000, [3]) }
        _ = bench.use { clone.write(20_000, [3]) }
        _ = bench.use { clone.discard(40_960, 8192) }
        let written: [Range<UInt64>] = [4096..<8192, 16_384..<20_480, 40_960..<49_152]
        #expect(try await changes() == written)
        try await bench.images.flatten("1")
        bench.refreshHeaders()
        // Blocks that the image already owned are unchanged. The origin of the others is unknown.
        #expect(try await changes() == [4096..<32_768, 32_768..<65_536])
    }
}
