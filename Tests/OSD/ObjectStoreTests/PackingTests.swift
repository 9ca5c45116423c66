import ObjectStore
import Simulation
import Storage
import Testing
import Wire

private let unit = StoreLimits.unitSize, block = StoreLimits.blockSize
private let head = ObjectID(pool: PoolID(1), hash: 5, name: ObjectName("disk"))

extension Harness {
    static func packing(delay: Int = 0, capacity: UInt64 = 64 << 20) throws -> Harness {
        var harness = try Harness(seed: baseSeed, journal: 2 << 20, deferred: 0, capacity: capacity, isNewest: true)
        harness.pack(delay: delay)
        try harness.settleRewriting()
        return harness
    }

    fileprivate mutating func write(blocks: some Sequence<Int>, to id: ObjectID = head) throws {
        try commit(Transaction(blocks.map { .write(id, offset: UInt64($0 * block), data: workload.bytes(block)) }))
    }

    /// Fills 16 units. After each snapshot, three blocks are overwritten. Returns all versions.
    fileprivate mutating func makeHistory(snapshots: UInt64) throws -> [ObjectID] {
        try commit(.write(head, offset: 0, data: workload.bytes(16 * unit)))
        let clones = (1...snapshots).map { head.at(SnapID($0)) }
        for clone in clones {
            try commit(.clone(head, to: clone))
            try write(blocks: Array((0..<256).shuffled(using: &chooser).prefix(3)))
        }
        return clones + [head]
    }

    fileprivate var count: SpaceCount? { store.space(in: ObjectRange(pool: head.pool, seed: 0, bits: 0)) }

    fileprivate func keyCount(_ tag: String) throws -> Int {
        var count = 0
        try keys.scan(from: Bytes(tag), to: Bytes(Bytes(tag).array + [255])) { _, _ in
            count += 1
            return true
        }
        return count
    }
}

/// In format 8, versions and thin data take the blocks that they hold.
@Suite struct PackingTests {
    @Test(arguments: [false, true]) func snapshotsTakeTheBlocksThatChanged(isOldData: Bool) throws {
        var harness = try isOldData ? Harness(seed: baseSeed, journal: 2 << 20, isNewest: true) : .packing(delay: 2)
        let versions = try harness.makeHistory(snapshots: 20)
        #expect(harness.store.usage.used > 60 * unit)
        harness.pack()
        try harness.settleRewriting()
        #expect(try harness.store.allocatedBytes(of: versions) == 16 * unit + 60 * block)
        try harness.verify()
        #expect(harness.store.usage.used <= 21 * unit && harness.store.compressionUsage.isEmpty)
    }

    @Test func clonesStoreOnlyTheRecordsThatDiffer() throws {
        var harness = try Harness.packing(delay: 2)
        let versions = try harness.makeHistory(snapshots: 20)
        try harness.settleRewriting()
        try harness.verify()
        // Those of the head, those of the oldest clone, and one for each changed block.
        #expect(try harness.keyCount("U") + harness.keyCount("X") <= 2 * 16 + 60)
        for version in versions.shuffled(using: &harness.chooser) {
            try harness.commit(.remove(version))
            if version.snap.rawValue % 4 == 0 { try harness.crash() }
            try harness.settleRewriting()
            try harness.compareRunning()
        }
        try harness.verify()
        #expect(try harness.keyCount("X") + harness.keyCount("Q") == 0 && harness.count == SpaceCount())
    }

    @Test func unitsBecomeWholeWhenTheirSnapshotsAreGone() throws {
        var harness = try Harness.packing()
        for clone in try harness.makeHistory(snapshots: 10).dropLast() {
            try harness.settleRewriting()
            try harness.commit(.remove(clone))
        }
        try harness.settleRewriting()
        #expect(try harness.store.extentCount(of: [head]) == 16)
        try harness.verify()
        #expect(harness.store.usage.used == 16 * unit)
    }

    @Test(arguments: [1, 5, 12, 13]) func thinDataTakesLittleMoreThanItsBlocks(perUnit: Int) throws {
        var harness = try Harness.packing(delay: 2)
        for index in 1...32 {
            try harness.write(
                blocks: (0..<16).shuffled(using: &harness.chooser).prefix(perUnit).map { index * 16 + $0 })
        }
        try harness.settleRewriting()
        try harness.verify()
        #expect(harness.count?.data == Int64(32 * perUnit * block))
        #expect(10 * harness.store.usage.used <= 13 * 32 * perUnit * block)
    }

    @Test func gapsOfRemovedDataAreClosed() throws {
        var harness = try Harness.packing()
        let objects = (0..<160).map { ObjectID(pool: head.pool, hash: UInt32($0), name: ObjectName("thin\($0)")) }
        for object in objects { try harness.write(blocks: [20, 40, 60, 80], to: object) }
        try harness.settleRewriting()
        for object in objects where object.hash % 5 < 2 { try harness.commit(.remove(object)) }
        try harness.settleRewriting()
        try harness.verify()
        #expect(10 * harness.store.usage.used <= 13 * 96 * 4 * block)
    }

    @Test func overwritesOfDenseDataLeaveNoWork() throws {
        var harness = try Harness.packing(delay: 100)
        try harness.commit(.write(head, offset: 0, data: harness.workload.bytes(4 * unit)))
        try harness.settleRewriting()
        try harness.write(blocks: [1, 17, 40])
        #expect(!harness.store.isRewriting && harness.store.counters.rewrittenUnits == 0)
    }

    @Test func coldTransactionIsPackedAtOnce() throws {
        var harness = try Harness.packing(delay: 100)
        func writes(to id: ObjectID) -> [Transaction.Operation] {
            (0..<8).map { .write(id, offset: UInt64($0 * unit + block), data: harness.workload.bytes(2 * block)) }
        }
        let clone = head.at(SnapID(1))
        try harness.commit(Transaction(cold: [.truncate(clone, size: 1 << 20)] + writes(to: clone)))
        try harness.commit(Transaction(cold: [.clone(clone, to: head)] + writes(to: head)))
        #expect(harness.store.usage.used == 2 * unit && harness.store.counters.rewrittenUnits == 0)
        try harness.verify()
    }

    @Test func packedDataIsOverwrittenInAStoreWithoutFreeUnits() throws {
        var harness = try Harness.packing(capacity: 8 << 20)
        let clone = head.at(SnapID(1))
        try harness.commit(.write(head, offset: 0, data: harness.workload.bytes(2 * unit)), .clone(head, to: clone))
        try harness.write(blocks: [3, 4, 9, 40, 70])
        try harness.settleRewriting()
        #expect(harness.store.counters.rewrittenUnits == 3)
        for number in UInt32(100)... {
            let filler = ObjectID(pool: head.pool, hash: number, name: ObjectName("filler\(number)"))
            let write = Transaction([.write(filler, offset: 0, data: harness.workload.bytes(unit))])
            guard harness.store.hasSpace(for: write) else { break }
            try harness.commit(write)
        }
        let used = harness.store.usage.used
        for number in [3, 4, 9, 40, 70] as [UInt64] {
            let range = number * 4096 + 100..<number * 4096 + 200
            #expect(try harness.store.spaceNeeded(toWrite: [range], of: head) == 0)
            let write = Transaction([.write(head, offset: range.lowerBound, data: harness.workload.bytes(100))])
            #expect(harness.store.admits(write))
            try harness.commit(write)
        }
        #expect(try harness.store.spaceNeeded(toWrite: [0..<4096], of: head) > 0)
        #expect(harness.store.usage.used == used)
        try harness.verify()
    }

    @Test func verificationReadsOnlyWhatDiffersFromTheVerifiedVersion() throws {
        var harness = try Harness.packing()
        let versions = try harness.makeHistory(snapshots: 5)
        try harness.settleRewriting()
        try harness.verify()
        for (older, version) in zip(versions, versions.dropFirst()) {
            let data = try harness.read(version, offset: 0, length: 16 * unit),
                before = harness.store.counters.readBytes
            harness.store.verify(version, offset: 0, length: 16 * unit, after: older, token: 99)
            let expected = Bytes.encoding {
                for n in 0..<256 { $0.writeU32(Checksum.crc32c(data[n * block..<(n + 1) * block])) }
            }
            #expect(try harness.resultOfRead() == expected)
            #expect(harness.store.counters.readBytes - before == 3 * block)
        }
        harness.device.unreadable = harness.options.dataStart..<UInt64.max
        harness.store.verify(head, offset: 0, length: 16 * unit, after: versions[4], token: 99)
        #expect(throws: StoreError.self) { try harness.resultOfRead() }
    }

    /// The store begins in format 5 or 6, and takes format 8 after the first rounds. The check compares the counts too.
    @Test(arguments: 0..<24) func randomWorkSurvivesCrashesWhileItIsCountedAndPacked(n: Int) throws {
        let seed = baseSeed &+ UInt64(n)
        var harness = try Harness(seed: seed)
        (harness.workload.hasVersions, harness.workload.isCountable) = (true, true)
        (harness.loadsFirst, harness.converts, harness.keys.isCold) = (n % 2 == 0, true, n % 3 == 0)
        harness.options.recordsPerCountingStep = 1
        harness.workload.isCompressible = n % 4 == 3
        if n % 4 == 3 { harness.compress(CompressionPolicy()) }
        do {
            for round in 0..<8 {
                if round == 2 { harness.pack() }
                for event in 0..<harness.chooser.number(100..<500) {
                    try harness.event()
                    if event % 16 == 0 { harness.store.secondPassed() }
                }
                try harness.crash()
                try harness.verify()
                guard round % 2 == 1 else { continue }
                harness.store.allowConversion(true)
                try harness.settleRewriting()
            }
            try harness.verify()
            #expect(harness.count != nil)
        } catch {
            Issue.record("seed \(seed): \(error)")
        }
    }
}
