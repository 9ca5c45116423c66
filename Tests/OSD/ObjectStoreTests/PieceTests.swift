import Foundation
import ObjectStore
import Simulation
import Storage
import StoreCheck
import Testing
import Wire

/// The stored form of compressed units.
@Suite struct PieceTests {
    private let head = ObjectID(pool: PoolID(1), hash: 5, name: ObjectName("disk"))
    private let unit = StoreLimits.unitSize

    /// A store with compressed objects. It rewrites nothing more unless the test lowers the delay.
    private func compressed(
        _ objects: [ObjectID], units: Int = 4, _ algorithm: CompressionAlgorithm = .lz4, journal: UInt64 = 1 << 20
    ) throws -> Harness {
        var harness = try Harness(seed: baseSeed, journal: journal, capacity: 256 << 20, isNewest: true)
        harness.workload.isCompressible = true
        for object in objects {
            try harness.submit(Transaction([.write(object, offset: 0, data: harness.workload.bytes(units * unit))]))
        }
        harness.compress(CompressionPolicy(algorithm: algorithm))
        try harness.settleRewriting()
        harness.compress(CompressionPolicy(algorithm: algorithm), delay: 1000)
        try harness.crash()
        #expect(harness.store.compressionUsage[PoolID(1)]?.plainBytes == UInt64(objects.count * units * unit))
        return harness
    }

    private func write(block: Int, _ harness: inout Harness) throws {
        try harness.submit(
            Transaction([.write(head, offset: UInt64(block * 4096), data: harness.workload.bytes(4096))]))
        try harness.settle()
    }

    @Test(arguments: CompressionAlgorithm.allCases) func piecesLeaveNoGaps(algorithm: CompressionAlgorithm) throws {
        var harness = try compressed([head], units: 16, algorithm)
        let stored = try harness.store.allocatedBytes(of: [head])
        #expect(stored < 11 * unit && Int(harness.store.usage.used) < stored + unit)
        #expect(harness.store.compressionUsage[PoolID(1)]?.storedBytes == harness.store.usage.used)
        #expect(try harness.findings() == [])
    }

    @Test func onlyCompressionRaisesTheFormat() throws {
        var harness = try Harness(seed: baseSeed, isNewest: true)
        for (policy, version) in [(nil, 6), (CompressionPolicy(), 7)] as [(CompressionPolicy?, UInt8)] {
            harness.compress(policy)
            try write(block: 0, &harness)
            try harness.settleRewriting()
            #expect(
                StoreLimits.superblockOffsets.allSatisfy { harness.device.bytes(at: $0 + 8, count: 1) == [version] })
            #expect(harness.store.conversionState == .done)
        }
    }

    @Test func writeReadsNothingAndTakesOneBlock() throws {
        var harness = try compressed([head])
        let before = try harness.store.allocatedBytes(of: [head])
        for block in [3, 17, 3, 63] { try write(block: block, &harness) }
        #expect(harness.store.counters.mergeReads == 0 && harness.store.counters.directBytes == 0)
        #expect(try harness.store.allocatedBytes(of: [head]) == before + 3 * 4096)
        try harness.crash()
        #expect(try harness.findings() == [])
    }

    @Test(arguments: [10, 3]) func scatteredOverwritesLeaveFewGaps(oneIn: Int) throws {
        let objects = (0..<16).map { ObjectID(pool: PoolID(1), hash: 5, name: ObjectName("disk\($0)")) }
        var harness = try compressed(objects, units: 16)
        let blocks = (0..<4096).shuffled(using: &harness.chooser).prefix(4096 / oneIn)
        for start in stride(from: 0, to: blocks.count, by: 32) {
            let writes: [Transaction.Operation] = blocks[start...].prefix(32).map {
                .write(objects[$0 / 256], offset: UInt64($0 % 256 * 4096), data: harness.workload.bytes(4096))
            }
            try harness.submit(Transaction(writes))
            try harness.settle()
            (harness.states, harness.submitted, harness.committed) = (harness.states.suffix(1), 0, 0)
        }
        harness.compress(CompressionPolicy())
        try harness.settleRewriting()
        #expect(try Int(harness.store.usage.used) <= harness.store.allocatedBytes(of: objects) * 6 / 5)
        try harness.compareRunning()
    }

    @Test func versionsShareSingleBlocks() throws {
        var harness = try compressed([head])
        let clone = head.at(SnapID(1))
        try write(block: 2, &harness)
        try harness.submit(Transaction([.clone(head, to: clone)]))
        for block in 2..<8 { try write(block: block, &harness) }
        harness.compress(CompressionPolicy())
        try harness.settleRewriting()
        #expect(try harness.store.delta(of: head, fromClosestOf: [clone])?.differences == [2 * 4096..<8 * 4096])
        #expect(harness.store.compressionUsage[PoolID(1)]?.plainBytes == UInt64(5 * unit))
        try harness.compareRunning()
        #expect(try harness.findings() == [])
    }

    @Test(arguments: CompressionAlgorithm.allCases)
    func damageCostsOneFrameUntilItIsOverwritten(algorithm: CompressionAlgorithm) throws {
        var harness = try compressed([head], units: 1, algorithm)
        for offset in stride(from: harness.options.dataStart, to: harness.device.size, by: unit) {
            harness.device.flipBit(at: offset + 100, bit: 0)
        }
        // The rest of this block is unknown, so it must stay unreadable.
        try harness.submit(Transaction([.write(head, offset: 10, data: Bytes("part"))]))
        let unreadable = (0..<16).filter { (try? harness.read(head, offset: UInt64($0 * 4096), length: 4096)) == nil }
        #expect(unreadable == [0, 1, 2, 3])
        #expect(try harness.findings().map(\.detail) == unreadable.map { "block \($0) does not match its checksum" })
        for block in unreadable { try write(block: block, &harness) }
        try harness.compareRunning()
        #expect(try harness.findings() == [])
    }

    @Test func damagedRecordIsRefusedOrConsistent() throws {
        var harness = try compressed([head], units: 1)
        try write(block: 3, &harness)
        #expect(try harness.findings() == [])
        var record: [UInt8] = []
        try harness.keys.scan(from: Bytes("U"), to: Bytes("V")) { _, value in
            record = value.array
            return false
        }
        #expect(try UnitRecord(Bytes(record)).layers.count == 2)
        for bit in 0..<record.count * 8 {
            var changed = record
            changed[bit / 8] ^= 1 << UInt8(bit % 8)
            guard let unit = try? UnitRecord(Bytes(changed)) else { continue }
            #expect(unit.pieces.reduce(0) { $0 + Int($1.blocks) } == Int(unit.present))
        }
    }

    /// The loose blocks of four objects alternate, so the last clone changes more of the map than its record may hold.
    @Test(arguments: [false, true]) func crashWithIncompleteMapLosesNothing(checksFirst: Bool) throws {
        let objects = (0..<4).map { ObjectID(pool: PoolID(1), hash: 5, name: ObjectName("disk\($0)")) }
        var harness = try compressed(objects, units: 34, journal: StoreLimits.smallestJournal)
        for offset in stride(from: 0, to: 34 * unit, by: unit / 4) where offset % unit != 0 {
            let data = harness.workload.bytes(unit / 4)
            try harness.submit(Transaction(objects.map { .write($0, offset: UInt64(offset), data: data) }))
            try harness.settle()
            (harness.states, harness.submitted, harness.committed) = (harness.states.suffix(1), 0, 0)
        }
        for object in objects {
            harness.store.requestCheckpoint()
            try harness.settle()
            try harness.submit(Transaction([.clone(object, to: object.at(SnapID(1)))]))
        }
        harness.store.endOfTurn()
        while harness.device.step(using: &harness.chooser) {}
        harness.device.crash(using: &harness.chooser)
        harness.keys.crash(using: &harness.chooser)
        if checksFirst {
            var check = try StoreCheck(device: harness.device, keys: harness.keys) { Issue.record("\($0)") }
            try check.run(readingData: true) { _ in }
        }
        harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
        #expect(try harness.keys.value(Bytes([StoreKeys.staleMapTag])) != nil)
        try harness.compare()
        try harness.submit(Transaction(objects.map { .remove($0) }))
        #expect(try harness.findings() == [])
        #expect(try harness.keys.value(Bytes([StoreKeys.staleMapTag])) == nil)
        try harness.compareRunning()
    }

    /// Use NACRE_SEEDS=10000 for an overnight run.
    @Test func randomWorkSurvivesCrashes() {
        let seeds = ProcessInfo.processInfo.environment["NACRE_SEEDS"].flatMap { UInt64($0) } ?? 12
        var coverage = Coverage()
        for seed in baseSeed..<baseSeed + seeds {
            do { coverage.add(try run(seed)) } catch { Issue.record("NACRE_SEED=\(seed) NACRE_SEEDS=1: \(error)") }
        }
        #expect(coverage.counters.corruptBlocks == 0)
        #expect(coverage.counters.compressedPieces > 10 * seeds && coverage.counters.looseBlocks > 10 * seeds)
    }

    private func run(_ seed: UInt64) throws -> Coverage {
        var harness = try Harness(seed: seed, capacity: seed % 2 == 0 ? 32 << 20 : 6 << 20, isNewest: seed % 7 > 0)
        harness.options.dataCacheBytes = [0, 16 << 10, 1 << 20][Int(seed % 3)]
        (harness.keys.isCold, harness.loadsFirst, harness.converts) = (seed % 5 < 3, seed % 5 > 0, true)
        harness.workload.hasVersions = seed % 11 < 6
        let policies = [nil, CompressionPolicy(), CompressionPolicy(), CompressionPolicy(algorithm: .zstd)]
        for _ in 0..<8 {
            harness.compress(policies[harness.chooser.number(0..<4)], delay: harness.chooser.number(0..<2))
            for _ in 0..<harness.chooser.number(1..<500) {
                harness.workload.isCompressible = harness.chooser.number(0..<5) > 0
                if harness.chooser.number(0..<30) == 0 { harness.store.secondPassed() }
                try harness.event()
            }
            try harness.crash()
        }
        harness.store.allowConversion(true)
        try harness.settleRewriting()
        try harness.compareRunning()
        harness.coverage.add(harness.store.counters)
        if let finding = try harness.findings().first { throw Failure("the check finds: \(finding.detail)") }
        try harness.submit(Transaction(harness.workload.objects.map { .remove($0) }))
        guard try harness.findings().isEmpty, harness.store.usage.used == 0 else { throw Failure("space has leaked") }
        return harness.coverage
    }
}
