import KeyValueStore
import ObjectStore
import Simulation
import Storage
import Testing
import Wire

/// What a store in format 8 counts, and how much space it offers.
@Suite struct SpaceCountTests {
    private let pool = PoolID(1), unit = StoreLimits.unitSize
    private let head = ObjectID(pool: PoolID(1), hash: 5, name: ObjectName("disk"))

    private func count(_ harness: Harness, seed: UInt32 = 0, bits: Int = 0) throws -> SpaceCount {
        try #require(harness.store.space(in: ObjectRange(pool: pool, seed: seed, bits: bits)))
    }

    @Test func dataIsTheBlocksThatAVersionHasNotInherited() throws {
        var harness = try Harness.packing(delay: 100)
        func expect(data: Int64, after operations: Transaction.Operation...) throws {
            try harness.commit(Transaction(operations))
            #expect(try count(harness).data == data, "\(operations.count) operations")
            try harness.crash()
            #expect(try count(harness).data == data)
        }
        let clone = head.at(SnapID(1))
        try expect(data: 100, after: .write(head, offset: 0, data: Bytes(repeating: 1, count: 100)))
        try expect(data: 8192, after: .write(head, offset: 1 << 20, data: Bytes(repeating: 0, count: 4096)))
        try expect(
            data: 8192, after: .clone(head, to: clone),
            Workload.snapshots(of: head, overlap: Bytes(repeating: 255, count: 33)))
        try expect(
            data: 3 * 4096, after: .write(head, offset: 0, data: Bytes(repeating: 2, count: 1)),
            Workload.snapshots(of: head, overlap: Bytes([254] + repeatElement(255, count: 32))))
        try expect(data: 8192, after: .remove(clone), Workload.snapshots(of: head, overlap: .empty))
        try expect(data: 4096, after: .zero(head, offset: 0, length: 4096))
        try harness.verify()
    }

    @Test func omapsAreCountedWithTheirKeys() throws {
        var harness = try Harness.packing()
        let entries = ["a", "b", "a"].enumerated().map {
            KeyValue(Bytes($1), Bytes(repeating: 1, count: 10 * ($0 + 1)))
        }
        try harness.commit(.setOmap(head, entries: entries))
        #expect(try count(harness).omap == 2 * 10 + 20 + 30)
        try harness.commit(.removeOmap(head, keys: [Bytes("a"), Bytes("c")]), .setOmap(head, entries: [entries[1]]))
        #expect(try count(harness).omap == 10 + 20)
        try harness.commit(.remove(head))
        #expect(try count(harness) == SpaceCount())
    }

    @Test(arguments: [1, 8, 9, 16]) func partsOfASplitHaveTheirOwnCounts(bits: Int) throws {
        var harness = try Harness.packing()
        let objects = (0..<40).map {
            ObjectID(pool: pool, hash: UInt32($0 / 2) &* 0x9e37_79b9 ^ UInt32($0 % 2) << 12, name: ObjectName("o\($0)"))
        }
        try harness.commit(Transaction(objects.map { .write($0, offset: 0, data: Bytes(repeating: 1, count: 10)) }))
        for (seed, members) in Dictionary(grouping: objects, by: { $0.hash & (1 << bits - 1) }) {
            let count = try count(harness, seed: seed, bits: bits)
            #expect(count.objects == members.count && count.data == 10 * members.count)
        }
    }

    @Test func storeHasNoCountsUntilItsOldDataIsCounted() throws {
        var harness = try Harness(seed: baseSeed, isNewest: true)
        harness.options.recordsPerCountingStep = 1
        let objects = (0..<20).map { ObjectID(pool: pool, hash: UInt32($0), name: ObjectName("o\($0)")) }
        try harness.commit(Transaction(objects.map { .write($0, offset: 0, data: Bytes(repeating: 1, count: 10)) }))
        try harness.crash()
        harness.pack()
        var crashes = 0
        while harness.store.spaceByPool == nil {
            for _ in 0..<6 {
                harness.store.endOfTurn()
                harness.device.step(using: &harness.chooser)
                harness.store.poll()
            }
            if let early = harness.store.spaceByPool?[pool] { #expect(early.objects == 20) }
            // The harness would let the count go on while it compares the objects.
            harness.device.crash(using: &harness.chooser)
            harness.keys.crash(using: &harness.chooser)
            harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
            harness.pack()
            crashes += 1
            try #require(crashes < 200)
        }
        #expect(try crashes > 3 && count(harness).data == 200)
        try harness.verify()
    }

    @Test func checkFindsAWrongCount() throws {
        var harness = try Harness.packing()
        try harness.commit(.write(head, offset: 0, data: harness.workload.bytes(unit)))
        try harness.verify()
        var writer = KeyBatchWriter(capacity: 16)
        writer.removeRange(Bytes("Q"), Bytes("R"))
        try harness.keys.write([writer.finish()], .durable)
        #expect(try harness.findings().map(\.detail.isEmpty) == [false])
    }

    @Test func cloneOfAnotherObjectIsRefused() throws {
        var harness = try Harness.packing()
        let other = ObjectID(pool: pool, hash: 6, name: ObjectName("other"))
        #expect(throws: StoreError.self) { try harness.commit(.touch(head), .clone(head, to: other)) }
    }

    @Test func failedGrowthLowersTheCapacityUntilOneSucceeds() throws {
        var harness = try Harness.packing()
        let offered = harness.store.usage.total
        harness.device.isFull = true
        try harness.commit(.write(head, offset: 0, data: harness.workload.bytes(4 * unit)))
        for _ in 0..<3 {
            try harness.pass(seconds: 1)
            #expect(harness.store.growthError == 28 && harness.store.usage.total == harness.store.usage.allocated)
        }
        harness.device.isFull = false
        try harness.pass(seconds: 1)
        #expect(harness.store.growthError == nil && harness.store.usage.total == offered)
    }

    @Test func idleStoreReturnsFreedSpaceAndThenRests() throws {
        var harness = try Harness.packing()
        let data = harness.workload.bytes(1 << 20)
        for number in 0..<32 { try harness.commit(.write(head, offset: UInt64(number) << 20, data: data)) }
        try harness.commit(.remove(head))
        try harness.pass(seconds: 8)
        #expect(harness.store.usage.allocated <= 18 << 20)
        let records = harness.store.counters.records
        for _ in 0..<3 {
            #expect(harness.store.canAccept(4 << 20))
            try harness.pass(seconds: 1)
        }
        #expect(harness.store.counters.records == records)
        try harness.verify()
    }
}
