import ObjectStore
import Protocol
import Simulation
import Storage
import Testing
import Wire

/// The store must report disk operations that neither complete nor fail.
@Suite struct HangingDiskTests {
    /// The writes that a disk may hold back. Without the commit point or writeback, the journal would eventually fill
    /// up, and all writes would block.
    enum Part: String, CaseIterable { case journal, superblock, writeback }

    /// Submits a write of one block.
    private func write(_ harness: inout Harness) throws {
        let data = harness.workload.bytes(4096)
        try harness.submit(Transaction([.write(harness.workload.objects[0], offset: 0, data: data)]))
    }

    /// Lets seconds pass, and completes all operations that are not held back. Returns the number of seconds until the
    /// store reports a hang, and the hanging operation.
    private func secondsUntilReported(_ harness: inout Harness) -> (Int, String)? {
        for second in 0..<100 {
            harness.store.endOfTurn()
            while harness.device.step(using: &harness.chooser) || harness.keys.step() { harness.store.poll() }
            if let operation = harness.store.checkForHungOperation() { return (second, operation) }
        }
        return nil
    }

    @Test(arguments: Part.allCases)
    func hangingWriteIsReported(part: Part) throws {
        var harness = try Harness(seed: baseSeed, deferred: 0)
        let dataStart = harness.options.dataStart
        harness.device.heldBack =
            switch part {
            case .journal: StoreLimits.journalStart..<dataStart
            case .superblock: 0..<StoreLimits.journalStart
            case .writeback: dataStart..<UInt64.max
            }
        try write(&harness)
        harness.store.requestCheckpoint()
        let (seconds, operation) = try #require(secondsUntilReported(&harness))
        let name = part == .writeback ? "write-back" : "\(part)"
        #expect(seconds == StoreLimits.operationTimeoutSeconds && operation.contains("a \(name) operation"))
        // The store recovers by itself.
        harness.device.heldBack = 0..<0
        try harness.settle()
        #expect(harness.store.checkForHungOperation() == nil)
    }

    @Test func hangingReadIsReported() throws {
        var harness = try Harness(seed: baseSeed)
        harness.options.blocksInMemory = 0
        harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
        try write(&harness)
        try harness.settle()
        harness.store.read(harness.workload.objects[0], offset: 0, length: 4096, token: 7)
        harness.store.endOfTurn()
        for _ in 0..<StoreLimits.operationTimeoutSeconds { #expect(harness.store.checkForHungOperation() == nil) }
        #expect(harness.store.checkForHungOperation()?.contains("a read operation") == true)
    }

    /// A store with an object of 16 blocks, whose sixth block is unreadable.
    private func harnessWithBadSector() throws -> (Harness, Bytes) {
        var harness = try Harness(seed: baseSeed, deferred: 0)
        let data = harness.workload.bytes(StoreLimits.unitSize)
        try harness.submit(Transaction([.write(harness.workload.objects[0], offset: 0, data: data)]))
        try harness.settle()
        let sector = harness.options.dataStart + 5 * 4096
        try #require(harness.device.bytes(at: sector, count: 4096) == data[5 * 4096..<6 * 4096].array)
        harness.device.unreadable = sector..<sector + 512
        return (harness, data)
    }

    private struct Outcome: Equatable {
        var data: Bytes?
        /// The number of device reads, and how often the disk began to hang.
        var reads = 0
        var hangs = 0
    }

    /// Reads blocks. The disk takes `seconds` for the first attempts, and no time for further ones.
    private func read(_ harness: inout Harness, _ blocks: Range<Int>, taking seconds: [Int] = []) -> Outcome {
        var outcome = Outcome(), isHanging = false
        let offset = UInt64(blocks.lowerBound * 4096), length = blocks.count * 4096
        harness.store.read(harness.workload.objects[0], offset: offset, length: length, token: 7)
        harness.store.endOfTurn()
        while harness.device.pendingOperations > 0 {
            for _ in 0..<(outcome.reads < seconds.count ? seconds[outcome.reads] : 0) {
                let wasHanging = isHanging
                isHanging = harness.store.checkForHungOperation() != nil
                if isHanging, !wasHanging { outcome.hangs += 1 }
            }
            harness.device.step(using: &harness.chooser)
            outcome.reads += 1
            harness.store.poll()
        }
        harness.store.drainCompletions { if case .read(7, .success(let data)) = $0 { outcome.data = data } }
        return outcome
    }

    /// The hang takes the OSD out only once. Later reads of the sector fail immediately, which triggers a repair.
    @Test func badSectorHangsDiskOnlyOnce() throws {
        let (prepared, data) = try harnessWithBadSector()
        var harness = prepared
        #expect(read(&harness, 5..<7, taking: [20, 20, 20]) == Outcome(reads: 2, hangs: 1))
        #expect(harness.store.checkForHungOperation() == nil)
        #expect(read(&harness, 5..<7) == Outcome())
        #expect(read(&harness, 0..<16) == Outcome())
        // All other blocks are readable.
        #expect(read(&harness, 6..<16).data == data[6 * 4096..<16 * 4096])
        // A disk remaps a bad sector when it is written.
        harness.device.unreadable = 0..<0
        let anew = harness.workload.bytes(4096)
        try harness.submit(Transaction([.write(harness.workload.objects[0], offset: 5 * 4096, data: anew)]))
        try harness.settle()
        #expect(read(&harness, 5..<7).data == Bytes(anew.array + data[6 * 4096..<7 * 4096].array))
    }

    /// The block's new content is in the journal until writeback, and a read of its neighbours spans the bad sector.
    @Test func badSectorUnderJournalledBlockHangsDiskOnlyOnce() throws {
        let (prepared, data) = try harnessWithBadSector()
        var harness = prepared
        let anew = harness.workload.bytes(4096)
        try harness.submit(Transaction([.write(harness.workload.objects[0], offset: 5 * 4096, data: anew)]))
        while harness.committed < harness.submitted {
            harness.store.endOfTurn()
            harness.device.step(using: &harness.chooser)
            harness.store.poll()
            try harness.drain()
        }
        let expected = Bytes(data[0..<5 * 4096].array + anew.array + data[6 * 4096..<16 * 4096].array)
        let first = read(&harness, 0..<16, taking: [20])
        #expect(first.data == expected)
        let second = read(&harness, 0..<16)
        #expect(second.data == expected && second.reads < first.reads, "the sector was asked for again")
    }

    /// The path to the disk hung, and then fails immediately or works again. The store must retry, because there may be
    /// no other copy.
    @Test func readThatFailsImmediatelyIsRetriedLater() throws {
        let (prepared, data) = try harnessWithBadSector()
        var harness = prepared
        #expect(read(&harness, 0..<16, taking: [20]) == Outcome(reads: 3, hangs: 1))
        harness.device.unreadable = 0..<0
        #expect(read(&harness, 0..<16).data == data)
    }

    /// Each write takes the longest time allowed, and the last flush takes longer still.
    @Test func slowDiskIsNotReportedAsHanging() throws {
        var harness = try Harness(seed: baseSeed, deferred: 0)
        for _ in 0..<5 {
            try write(&harness)
            harness.store.endOfTurn()
            for _ in 0..<StoreLimits.operationTimeoutSeconds { #expect(harness.store.checkForHungOperation() == nil) }
            try harness.settle()
        }
        try write(&harness)
        harness.store.requestCheckpoint()
        harness.store.endOfTurn()
        while harness.store.checkpointStep != .flush, harness.device.step(using: &harness.chooser) {
            harness.store.poll()
        }
        try #require(harness.store.checkpointStep == .flush)
        for _ in 0..<StoreLimits.flushTimeoutSeconds { #expect(harness.store.checkForHungOperation() == nil) }
    }
}
