import Conditions
import ObjectStore
import Protocol
import Simulation
import Storage
import Testing
import Wire

/// Small objects share units of 64 KiB. Tests their space usage, and that they never see each other's data.
@Suite struct SmallObjectTests {
    private func object(_ number: Int) -> ObjectID {
        ObjectID(
            pool: PoolID(1), hash: UInt32(number) &* 0x9e37_79b9, name: ObjectName("small\(number)"), snap: .head)
    }

    private func harness(_ seed: Int = 0) throws -> Harness {
        try Harness(seed: baseSeed &+ UInt64(seed), journal: 4 << 20, objects: 4)
    }

    private func reopen(_ harness: inout Harness) throws {
        try harness.settle()
        harness.store.requestCheckpoint()
        try harness.settle()
        harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
        try harness.compare()
    }

    @Test func sixteenSingleBlockObjectsShareOneUnit() throws {
        var harness = try harness()
        for number in 0..<100 {
            try harness.submit(Transaction([.write(object(number), offset: 0, data: harness.workload.bytes(3000))]))
        }
        let used = harness.store.usage.used
        #expect(used == 7 * 65536)
        try harness.compareRunning()
        try reopen(&harness)
        #expect(harness.store.usage.used == used)
        // Free parts of a unit are reused before another unit is allocated.
        for number in 0..<100 where number % 4 != 0 { try harness.submit(Transaction([.remove(object(number))])) }
        try reopen(&harness)
        for number in 100..<175 {
            try harness.submit(Transaction([.write(object(number), offset: 0, data: harness.workload.bytes(4096))]))
        }
        #expect(harness.store.usage.used == used)
        try harness.compareRunning()
        for number in 0..<175 { try harness.submit(Transaction([.remove(object(number))])) }
        try reopen(&harness)
        #expect(harness.store.usage.used == 0)
    }

    /// The object moves to larger extents, and finally to its own unit. The old extents are freed.
    @Test(arguments: [1000, 4096, 9000])
    func growingObjectMovesToLargerExtents(step: Int) throws {
        var harness = try harness()
        try harness.submit(Transaction([.write(object(1), offset: 0, data: harness.workload.bytes(4096))]))
        for offset in stride(from: 0, to: 80_000, by: step) {
            let data = harness.workload.bytes(step)
            try harness.submit(Transaction([.write(object(0), offset: UInt64(offset), data: data)]))
            if offset % 3 == 0 { try harness.compareRunning() }
            if offset % 5 == 0 { try harness.settle() }
        }
        #expect(harness.store.counters.copiedUnits <= 4)
        try reopen(&harness)
        #expect(harness.store.usage.used == 3 * 65536)
    }

    /// A clone shares the extent until either object is written. That object then gets an equally small extent.
    @Test func clonesShareTheirExtent() throws {
        var harness = try harness()
        try harness.submit(Transaction([.write(object(0), offset: 0, data: harness.workload.bytes(9000))]))
        for number in 1...5 { try harness.submit(Transaction([.clone(object(0), to: object(number))])) }
        #expect(harness.store.usage.used == 65536 && harness.store.counters.smallExtents == 1)
        try reopen(&harness)
        for number in 0...3 {
            let data = harness.workload.bytes(100)
            try harness.submit(Transaction([.write(object(number), offset: UInt64(number) * 2500, data: data)]))
            try harness.compareRunning()
        }
        #expect(harness.store.usage.used == 65536 && harness.store.counters.smallExtents == 4)
        try reopen(&harness)
        for number in 0...4 { try harness.submit(Transaction([.remove(object(number))])) }
        try reopen(&harness)
        #expect(harness.store.usage.used == 65536)
        try harness.submit(Transaction([.remove(object(5))]))
        try reopen(&harness)
        #expect(harness.store.usage.used == 0)
    }

    /// A random workload of mostly small objects, with crashes at any time, including during starts.
    @Test(.whenOptimised, arguments: 0..<12)
    func smallObjectsSurviveCrashes(n: Int) throws {
        var harness = try Harness(seed: baseSeed &+ UInt64(n), capacity: n % 2 == 0 ? 32 << 20 : 5 << 20)
        harness.workload.largestObject = 48 << 10
        for _ in 0..<8 {
            for _ in 0..<harness.chooser.number(1..<250) { try harness.event() }
            if n % 3 == 0 {
                harness.store.requestCheckpoint()
                try harness.settle()
            }
            try harness.crash()
        }
        try harness.settle()
        let used = harness.store.usage.used
        try reopen(&harness)
        #expect(harness.store.usage.used == used)
        #expect(harness.coverage.counters.smallExtents > 10 && harness.coverage.counters.corruptBlocks == 0)
    }

    /// Format 4 differs only in having no parts of units.
    @Test func format4StoreOpens() throws {
        var harness = try Harness(seed: baseSeed, isNewest: false)
        try harness.submit(
            Transaction([
                .write(object(0), offset: 0, data: harness.workload.bytes(70_000)), .touch(object(1)),
            ]))
        try reopen(&harness)
        for offset in [0, 4096] as [UInt64] {
            var block = harness.device.bytes(at: offset, count: 4096)
            #expect(block[8] == 5)
            block[8] = 4
            let checksum = Checksum.crc32c(Bytes(Array(block[..<4092])))
            withUnsafeBytes(of: checksum.littleEndian) { block.replaceSubrange(4092..<4096, with: $0) }
            try block.withUnsafeBytes { try harness.device.writeNow($0, at: offset) }
        }
        harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
        try harness.compare()
        try harness.submit(Transaction([.write(object(1), offset: 0, data: harness.workload.bytes(5))]))
        try reopen(&harness)
        #expect((0..<2).contains { harness.device.bytes(at: $0 * 4096 + 8, count: 1) == [5] })
    }
}
