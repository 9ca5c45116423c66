import ObjectStore
import Simulation
import Storage
import Testing
import Wire

private let unit = StoreLimits.unitSize
private let pool = PoolID(1)

private func object(_ number: Int) -> ObjectID {
    ObjectID(pool: pool, hash: UInt32(number), name: ObjectName("data\(number)"))
}

extension Harness {
    fileprivate var saved: CompressionUsage { store.compressionUsage[pool] ?? CompressionUsage() }

    fileprivate mutating func write(_ number: Int, at offset: Int = 0, _ count: Int) throws {
        try commit(.write(object(number), offset: UInt64(offset), data: workload.bytes(count)))
    }

    /// Writes as a primary does. The device works only while the write waits. False for ENOSPC.
    fileprivate mutating func order(_ number: Int, at offset: Int, _ count: Int) throws -> Bool {
        let write = Transaction([.write(object(number), offset: UInt64(offset), data: workload.bytes(count))])
        for _ in 0..<100 {
            if store.load(.operations(write.operations), token: 7) {
                guard store.admits(write) else { return false }
                try submit(write)
                return true
            }
            for _ in 0..<100 where !store.isIdle { try pass(seconds: 1) }
            try #require(store.isIdle)
            (states, submitted, committed) = (states.suffix(1), 0, 0)
        }
        throw Failure("a write waits forever")
    }

    fileprivate mutating func prepareRecovery(_ operations: [Transaction.Operation]) throws {
        #expect(!store.load(.recovery(operations), token: 7))
        try settle()
        #expect(store.load(.recovery(operations), token: 7))
    }

    /// Allows the rewriter one short step, as an OSD does whose clients leave no time.
    fileprivate func keepBusy() { store.limitRewriting(to: 16) }
}

/// When units are compressed, and how their space comes back.
@Suite struct RewriterTests {
    private func store(delay: Int = 0, capacity: UInt64 = 32 << 20) throws -> Harness {
        var harness = try Harness(seed: baseSeed, journal: 2 << 20, deferred: 0, capacity: capacity, isNewest: true)
        harness.workload.isCompressible = true
        harness.compress(CompressionPolicy(), delay: delay)
        try harness.settleRewriting()
        return harness
    }

    @Test func hotUnitWaitsWhileItsNeighboursAreCompressed() throws {
        var harness = try store(delay: 3)
        try harness.write(0, 4 * unit)
        for second in 0..<10 {
            if second < 3 { #expect(harness.saved == CompressionUsage(pendingBytes: UInt64(4 * unit))) }
            try harness.write(0, 4096)
            try harness.pass(seconds: 1)
        }
        #expect(harness.saved.plainBytes == 3 * unit && harness.saved.pendingBytes == unit)
        try harness.settleRewriting()
        #expect(harness.saved.plainBytes == 4 * unit && harness.store.counters.rewrittenUnits == 4)
        let records = harness.store.counters.records
        try harness.pass(seconds: 20)
        #expect(harness.store.counters.records == records)
    }

    @Test func hotUnitsOfABusyStoreStayWithinTheirPlainSize() throws {
        var harness = try store(delay: 100)
        try harness.write(1, 20 * unit)
        try harness.settleRewriting()
        harness.keepBusy()
        for index in 0..<20 { try harness.write(1, at: index * unit, 14 * 4096) }
        #expect(try harness.store.allocatedBytes(of: [object(1)]) == 20 * unit)
        try harness.verify()
        try harness.crash()
        try harness.settleRewriting()
        #expect(harness.saved.plainBytes == 20 * unit)
        try harness.verify()
    }

    @Test func burstOfOversizedUnitsIsUnpackedInTheNextSecond() throws {
        var harness = try store(delay: 100)
        for half in 0..<2 { try harness.write(1, at: half * 20 * unit, 20 * unit) }
        try harness.settleRewriting()
        for index in 0..<40 { try harness.write(1, at: index * unit, 14 * 4096) }
        #expect(try harness.store.allocatedBytes(of: [object(1)]) > 40 * unit)
        try harness.pass(seconds: 1)
        #expect(try harness.store.allocatedBytes(of: [object(1)]) == 40 * unit)
        try harness.verify()
    }

    @Test(arguments: 0..<4) func unitMayChangeWhileItIsUnpacked(change: Int) throws {
        var abandoned: UInt64 = 0
        for steps in 0..<8 {
            var harness = try store(delay: 3)
            try harness.write(0, unit)
            try harness.settleRewriting()
            try harness.submit(Transaction([.write(object(0), offset: 0, data: harness.workload.bytes(13 * 4096))]))
            harness.store.endOfTurn()
            for _ in 0..<steps {
                harness.device.step(using: &harness.chooser)
                harness.store.poll()
            }
            switch change {
            case 0: try harness.write(0, at: 14 * 4096, 4096)
            case 1: try harness.write(0, unit)
            case 2: try harness.commit(.clone(object(0), to: object(0).at(SnapID(1))))
            default: try harness.commit(.remove(object(0)))
            }
            abandoned += harness.store.counters.abandonedRewrites
            try harness.verify()
        }
        // Only a small write leaves the piece to the same record alone.
        #expect((abandoned == 0) == (change == 0))
    }

    @Test func workSurvivesRestartsAndASmallBacklog() throws {
        var harness = try store(delay: 5)
        harness.options.rewriteBacklogObjects = 2
        for number in 0..<24 {
            if number % 8 == 4 { try harness.crash() }
            try harness.write(number % 12, at: number / 12 * unit, unit)
        }
        try harness.settleRewriting()
        #expect(harness.saved.plainBytes == 24 * unit)
        try harness.verify()
    }

    @Test func rejectedUnitIsTriedAgainOnlyAfterAChange() throws {
        var harness = try store()
        harness.workload.isCompressible = false
        try harness.write(0, 4 * unit)
        try harness.settleRewriting()
        #expect(harness.store.counters.rejectedUnits == 4 && harness.store.counters.rewrittenUnits == 0)
        try harness.crash()
        for operation in [.clone(object(0), to: object(0).at(SnapID(1))), .remove(object(0).at(SnapID(1)))]
            as [Transaction.Operation]
        {
            try harness.commit(operation)
            try harness.settleRewriting()
        }
        #expect(harness.store.counters.mergeReads == 0)
        try harness.write(0, 4096)
        try harness.settleRewriting()
        #expect(harness.store.counters.rejectedUnits == 1)
        harness.compress(CompressionPolicy(algorithm: .zstd))
        try harness.settleRewriting()
        #expect(harness.store.counters.rejectedUnits == 5)
    }

    @Test func overwriteWithTheSameChecksumIsNotLost() throws {
        var harness = try store()
        let first = harness.workload.bytes(unit)
        var second = first[0..<4096].array
        // Adding the polynomial leaves the CRC as it is.
        for (index, byte) in ([0xf1, 0x76, 0xec, 0x05, 0x01] as [UInt8]).enumerated() { second[index] ^= byte }
        try #require(Checksum.crc32c(Bytes(second)) == Checksum.crc32c(first[0..<4096]))
        try harness.submit(Transaction([.write(object(0), offset: 0, data: first)]))
        harness.store.endOfTurn()
        try harness.commit(.write(object(0), offset: 0, data: Bytes(second)))
        try harness.settleRewriting()
        #expect(harness.store.counters.abandonedRewrites == 1 && harness.saved.plainBytes == unit)
        try harness.verify()
    }

    @Test func snapshotsShareTheCompressedFormAndFreeIt() throws {
        var harness = try store(delay: 100)
        let clones = (1...40).map { object(0).at(SnapID($0)) }
        try harness.write(0, 2 * unit)
        for (number, clone) in clones.enumerated() {
            try harness.commit(.clone(object(0), to: clone))
            try harness.write(0, at: number * 7 % 32 * 4096, 4096)
        }
        try harness.settleRewriting()
        // Only clones use the two compressed pieces, and the 8 blocks that were written twice.
        #expect(harness.saved.plainBytes == 4 * unit + 8 * 4096)
        let stored = try harness.store.allocatedBytes(of: clones + [object(0)])
        let compressed = try harness.store.allocatedBytes(of: [clones[0]])
        #expect(compressed < 2 * unit && stored == compressed + 40 * 4096)
        try harness.verify()
        for clone in clones.shuffled(using: &harness.chooser) { try harness.commit(.remove(clone)) }
        try harness.settleRewriting()
        #expect(harness.saved.plainBytes == 2 * unit)
        #expect(try harness.store.allocatedBytes(of: [object(0)]) < 22 * 4096)
        #expect(harness.store.usage.used == harness.saved.storedBytes)
        try harness.verify()
    }

    @Test(arguments: [1, 8, 16], [false, true])
    func savingsAreTheDifferenceToAPlainStore(blocks: Int, isCompressible: Bool) throws {
        var harness = try store(delay: 100)
        func expectPlain(units: Int) throws {
            // The extents that a rewrite frees count as used for a while. Without policies, none begins.
            harness.compression = nil
            try harness.crash()
            #expect(harness.store.usage.used - harness.saved.storedBytes + harness.saved.plainBytes == units * unit)
            harness.compress(CompressionPolicy(), delay: 100)
            try harness.verify()
        }
        harness.workload.isCompressible = isCompressible
        for index in 1...8 { try harness.write(0, at: index * unit, blocks * 4096) }
        try harness.settleRewriting()
        #expect((harness.saved.savedBytes > 0) == (isCompressible || blocks < 16))
        try expectPlain(units: 8)
        for index in 1...8 { try harness.write(0, at: index * unit, 3 * 4096) }
        try expectPlain(units: 8)
        try harness.commit(.clone(object(0), to: object(0).at(SnapID(1))))
        try expectPlain(units: 8)
        try harness.commit(.remove(object(0).at(SnapID(1))), .truncate(object(0), size: UInt64(4 * unit + 4096)))
        try expectPlain(units: 4)
        try harness.commit(.remove(object(0)))
        try expectPlain(units: 0)
    }

    @Test func smallObjectsCountOnlyTheirBlocks() throws {
        var harness = try store()
        try harness.write(0, 8 * 4096)
        try harness.settleRewriting()
        #expect(harness.saved.plainBytes == 8 * 4096)
    }

    @Test func sparseUnitsAreEmptied() throws {
        var harness = try store()
        for number in 0..<192 { try harness.write(number, unit) }
        try harness.settleRewriting()
        for number in 0..<96 { try harness.commit(.remove(object(2 * number))) }
        try harness.settleRewriting()
        #expect(harness.store.counters.emptiedUnits > 0)
        #expect(try harness.store.usage.used < harness.store.allocatedBytes(of: (0..<192).map(object)) * 5 / 4)
        try harness.verify()
    }

    @Test func sparseUnitsAreEmptiedWhileTheRewriterIsBehind() throws {
        var harness = try store()
        for number in 0..<192 { try harness.write(number, unit) }
        try harness.settleRewriting()
        for number in 0..<96 { try harness.commit(.remove(object(2 * number))) }
        harness.workload.isCompressible = false
        for second in 0..<100 where harness.store.counters.emptiedUnits == 0 {
            harness.keepBusy()
            try harness.write(200 + second % 2, 20 * unit)
            try harness.pass(seconds: 1)
        }
        #expect(harness.store.counters.emptiedUnits > 0)
        try harness.verify()
    }

    @Test func damagedUnitStaysUntilItIsRepaired() throws {
        var harness = try store(delay: 5)
        try harness.write(0, 2 * unit)
        harness.device.flipBit(at: harness.options.dataStart + 100, bit: 0)
        try harness.settleRewriting()
        #expect(harness.saved.plainBytes == unit)
        #expect(harness.store.counters.damagedUnits == 1 && harness.store.takeDamagedObject() == object(0))
        #expect(harness.store.takeDamagedObject() == nil)
        #expect(throws: StoreError.self) { try harness.read(object(0), offset: 0, length: 4096) }
        try harness.write(0, 4096)
        try harness.settleRewriting()
        #expect(harness.saved.plainBytes == 2 * unit)
    }

    @Test func rewriterPausesWhenItsAllowanceIsUsed() throws {
        var harness = try store(delay: 1)
        for number in 0..<3 { try harness.write(number, 16 * unit) }
        harness.keepBusy()
        try harness.pass(seconds: 2)
        #expect((1...16).contains(harness.store.counters.rewrittenUnits) && harness.store.isRewritingPaused)
        #expect(harness.store.rewriteBacklog >= 16 * unit)
        harness.store.limitRewriting(to: nil)
        try harness.pass(seconds: 1)
        #expect(harness.store.counters.rewrittenUnits == 48 && harness.store.rewriteBacklog == 0)
    }

    @Test func recoveryWritesUnitsCompressed() throws {
        var harness = try store(delay: 100)
        let write = Transaction.Operation.write(object(0), offset: 4096, data: harness.workload.bytes(5 * unit))
        try harness.prepareRecovery([write])
        try harness.write(0, at: unit, unit)
        #expect(harness.saved.plainBytes == 0)
        try harness.commit(write)
        #expect(harness.saved.plainBytes == 6 * unit && harness.store.counters.precompressedUnits == 5)
        try harness.verify()
    }

    @Test(arguments: [false, true]) func recoveryPacksUnitsWithHoles(isCompressible: Bool) throws {
        var harness = try store(delay: 100)
        harness.workload.isCompressible = isCompressible
        let operations = (0..<16 as Range<UInt64>).flatMap { run -> [Transaction.Operation] in
            let data = harness.workload.bytes(16384)
            return [
                .zero(object(0), offset: run << 15, length: 16384),
                .write(object(0), offset: run << 15 + 16384, data: data),
            ]
        }
        try harness.prepareRecovery(operations)
        try harness.submit(Transaction([.truncate(object(0), size: 1 << 20)] + operations))
        try harness.settle()
        #expect(harness.store.counters.precompressedUnits == (isCompressible ? 8 : 0))
        #expect(harness.store.usage.used <= 4 * unit && harness.store.counters.rewrittenUnits == 0)
        try harness.crash()
        try harness.verify()
    }

    @Test(arguments: 0..<4) func preparedUnitServesOnlyTheSameWritesToNewSpace(change: Int) throws {
        var harness = try store(delay: 100)
        let writes = [0, 32768].map {
            Transaction.Operation.write(object(0), offset: $0, data: harness.workload.bytes(16384))
        }
        try harness.prepareRecovery(writes)
        switch change {
        case 0: try harness.commit(writes[0])
        case 1: try harness.commit(writes[0], .zero(object(0), offset: 32768, length: 4096), writes[1])
        case 2: try harness.commit(writes[0], .remove(object(0)), writes[1])
        default:
            try harness.write(0, unit)
            try harness.commit(writes[0], writes[1])
        }
        #expect(harness.store.counters.precompressedUnits == 0)
        try harness.verify()
    }

    @Test func busyBlocksOfANearlyFullStoreCauseNoRewrites() throws {
        var harness = try store(capacity: 14 << 20)
        var count = 0
        while harness.store.fullness < .nearfull {
            try harness.write(count, 8 * unit)
            count += 1
        }
        harness.compress(CompressionPolicy(), delay: 100)
        try harness.settleRewriting()
        try harness.pass(seconds: 1)
        try #require(harness.store.usage.available < harness.store.usage.total / 4)
        let before = harness.store.counters.rewrittenUnits
        for number in 0..<200 {
            #expect(try harness.order(number % 20, at: 0, 4096))
            try harness.commit()
        }
        #expect(harness.store.counters.rewrittenUnits == before && harness.store.counters.delayedWrites == 0)
    }

    @Test func poolWithoutPolicyIsTidiedAndThenForgotten() throws {
        var harness = try store()
        try harness.write(0, unit)
        try harness.settleRewriting()
        harness.compress(nil)
        try harness.write(0, at: unit / 2, unit / 2 + unit)
        try harness.settleRewriting()
        #expect(harness.saved.plainBytes == unit)
        #expect(harness.store.usage.used == Int(harness.saved.storedBytes) + unit)
        #expect(try harness.store.allocatedBytes(of: [object(0)]) < 27 * 4096)
        try harness.commit(.remove(object(0)))
        try harness.settleRewriting()
        #expect(harness.store.compressionUsage.isEmpty)
        try harness.verify()
        try harness.keys.scan(from: Bytes("P"), to: Bytes("X")) { key, _ in
            #expect(!"PTW".utf8.contains(key[0]))
            return true
        }
    }

    @Test(arguments: [4096, 2 * unit]) func overwritesOfAFullStoreFailOnlyIfTheDataGrows(length: Int) throws {
        // The reserve must exceed the gaps that even a tiny store has, which are about half a MiB.
        var harness = try store(delay: 1000, capacity: 32 << 20)
        var count = 0
        while harness.store.fullness < .full {
            try harness.write(count, 2 * unit)
            count += 1
            try harness.pass(seconds: 1)
        }
        #expect(harness.saved.plainBytes > harness.store.usage.total * 3 / 2)
        func overwrite() throws -> Bool {
            let offset = harness.chooser.number(0..<2 * unit / length) * length
            return try harness.order(harness.chooser.number(0..<count), at: offset, length)
        }
        for _ in 0..<max(150, (2 << 20) / length) {
            try #require(try overwrite(), "\(harness.store.usage) \(harness.saved)")
        }
        #expect(harness.store.counters.delayedWrites > 0)
        harness.workload.isCompressible = false
        #expect(try (0..<2000).contains { _ in try !overwrite() })
        #expect(harness.saved.delaysWrites)
        try harness.pass(seconds: 8)
        #expect(!harness.saved.delaysWrites)
        for number in 0..<count / 4 { try harness.commit(.zero(object(number), offset: 100, length: 1 << 20)) }
        #expect(try harness.order(count - 1, at: 0, length))
        try harness.verify()
    }
}
