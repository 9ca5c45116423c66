import Conditions
import KeyValueStore
import ObjectStore
import Protocol
import Simulation
import Storage
import Testing
import Wire

/// Overwritten blocks stay in the journal, and are written back when the store is idle.
@Suite struct DeferredBlocksTests {
    private let unit = StoreLimits.unitSize
    private let object = ObjectID(pool: PoolID(1), hash: 7, name: ObjectName("disk"), snap: .head)

    /// A store with an object of 64 units, of which every other block was overwritten, one by one.
    private func scattered() throws -> Harness {
        var harness = try Harness(seed: baseSeed, journal: 8 << 20, deferred: 8 << 20, objects: 2)
        harness.options.blocksInMemory = 0
        harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
        try harness.submit(Transaction([.write(object, offset: 0, data: harness.workload.bytes(64 * unit))]))
        try harness.settle()
        for block in stride(from: 0, to: 64 * unit / 4096, by: 2) {
            let data = harness.workload.bytes(4096)
            try harness.submit(Transaction([.write(object, offset: UInt64(block * 4096), data: data)]))
            harness.store.endOfTurn()
            if block % 16 == 0 { try harness.settle() }
        }
        harness.store.requestCheckpoint()
        try harness.settle()
        try #require(harness.store.counters.writebackWrites == 0)
        return harness
    }

    private func passSeconds(_ count: Int, _ harness: inout Harness) throws {
        for _ in 0..<count {
            harness.store.secondPassed()
            try harness.settle()
        }
    }

    /// A long read combines blocks in the journal with the blocks between them.
    @Test(.whenOptimised) func longReadsFindScatteredBlocks() throws {
        var harness = try scattered()
        let whole = try harness.read(object, offset: 0, length: 64 * unit)
        #expect(whole == Bytes(harness.states[harness.states.count - 1].objects[object]?.data ?? []))
        try harness.crash()
        #expect(try harness.read(object, offset: 0, length: 64 * unit) == whole)
    }

    /// Without writes, all blocks are written back, and then the disk stays idle.
    @Test(.whenOptimised) func quietSecondsWriteBlocksBack() throws {
        var harness = try scattered()
        try passSeconds(10, &harness)
        #expect(harness.store.counters.writebackWrites == 512)
        let checkpoints = harness.store.counters.checkpoints
        try passSeconds(10, &harness)
        #expect(harness.store.counters.writebackWrites == 512 && harness.store.counters.checkpoints == checkpoints)
        // Repeats this from the journal's current position.
        for block in stride(from: 1, to: 700, by: 2) {
            let data = harness.workload.bytes(4096)
            try harness.submit(Transaction([.write(object, offset: UInt64(block * 4096), data: data)]))
        }
        try harness.settle()
        try #require(harness.store.blocksInJournal == 350)
        try passSeconds(10, &harness)
        #expect(harness.store.blocksInJournal == 0)
        try harness.compareRunning()
        try harness.crash()
    }

    /// A failure to prepare journal space does not stop the store. Only a failed write of a record does.
    @Test(.whenOptimised) func failedJournalPreparationDoesNotStopStore() throws {
        var harness = try scattered()
        let before = harness.store.counters.preparations
        let start = StoreLimits.journalStart + (12 << 20)
        harness.device.unwritable = start..<start + 4096
        try passSeconds(10, &harness)
        #expect(harness.store.counters.preparations > before + 4)
        harness.device.unwritable = 0..<0
        try harness.submit(Transaction([.write(object, offset: 0, data: harness.workload.bytes(4096))]))
        try harness.settle()
        #expect(harness.store.stopReason == nil)
        try harness.compareRunning()
    }

    /// Reads do not wait behind the preparation of journal space. Preparation resumes when the store is idle.
    @Test(.whenOptimised) func readsPauseJournalPreparation() throws {
        var harness = try scattered()
        let before = harness.store.counters.preparations
        harness.store.secondPassed()
        _ = try harness.read(object, offset: 0, length: 4096)
        try harness.settle()
        #expect(harness.store.counters.preparations <= before + 1)
        try passSeconds(10, &harness)
        #expect(harness.store.counters.preparations > before + 4)
    }

    /// Light writes do not wait behind preparation either, although their seconds look quiet, especially while they
    /// wait.
    @Test func writesPauseJournalPreparation() throws {
        var harness = try scattered()
        let before = harness.store.counters.preparations
        for _ in 0..<5 {
            harness.store.secondPassed()
            try harness.submit(Transaction([.write(object, offset: 0, data: harness.workload.bytes(4096))]))
            try harness.settle()
        }
        let meanwhile = harness.store.counters.preparations
        #expect(meanwhile <= before + 5)
        try passSeconds(10, &harness)
        #expect(harness.store.counters.preparations > meanwhile)
    }

    /// Unreadable blocks in the journal are not written back, and do not block the journal. Reads of them fail, and do
    /// not return the old content.
    @Test func unreadableJournalBlocksFailReadsUntilOverwritten() throws {
        var harness = try scattered()
        harness.device.unreadable = StoreLimits.journalStart..<harness.options.dataStart
        try passSeconds(10, &harness)
        harness.device.unreadable = 0..<0
        #expect(harness.store.counters.writebackWrites == 0)
        #expect(throws: StoreError.self) { try harness.read(object, offset: 0, length: 4096) }
        #expect(try harness.read(object, offset: 4096, length: 4096).count == 4096)
        let data = harness.workload.bytes(64 * unit)
        try harness.submit(Transaction([.write(object, offset: 0, data: data)]))
        try harness.settle()
        try harness.compareRunning()
    }

    /// A brief failure of the path to the disk marks no block as bad. All blocks are intact when it works again.
    @Test func blocksSurviveTemporaryReadFailure() throws {
        var harness = try scattered()
        let written = try harness.read(object, offset: 0, length: 64 * unit)
        harness.device.unreadable = 0..<harness.device.size
        #expect(throws: StoreError.self) { try passSeconds(10, &harness) }
        harness.device.unreadable = 0..<0
        try harness.crash()
        #expect(try harness.read(object, offset: 0, length: 64 * unit) == written)
    }

    /// The same holds during a start, whichever reads fail and however many. The store either opens intact, or fails to
    /// open until the disk works again.
    @Test(.whenOptimised, arguments: [1, 100, 1000])
    func startupDoesNotMistakePathFailureForBadSectors(reads: Int) throws {
        var start = 0, isReached = true
        while isReached {
            var harness = try Harness(seed: baseSeed, journal: 1 << 20, deferred: 1 << 20, objects: 2)
            // The checkpoint lists the blocks of the first record as being in the journal, and the start writes them
            // back. The later records span two of the pieces that a start reads, and the last one has a direct write.
            for n in 1...10 {
                let data = Bytes(repeating: UInt8(n), count: unit - 4096)
                let units = n == 1 ? 0..<2 : 2..<4
                try harness.submit(Transaction(units.map { .write(object, offset: UInt64($0 * unit), data: data) }))
                if n == 7 { harness.store.requestCheckpoint() }
                try harness.settle()
            }
            let data = harness.workload.bytes(unit)
            try harness.submit(Transaction([.write(object, offset: UInt64(4 * unit), data: data)]))
            try harness.settle()
            harness.device.crash(using: &harness.chooser)
            harness.keys.crash(using: &harness.chooser)
            let first = harness.device.waitingReads + start
            harness.device.failingReads = first..<first + reads
            let opened = try? SimulatedStore.open(harness.device, harness.keys, options: harness.options)
            isReached = harness.device.waitingReads > first
            harness.device.failingReads = 0..<0
            if let opened {
                harness.store = opened
                try harness.compare()
            } else {
                try harness.crash()
            }
            start += 1
        }
        #expect(start > 16, "the blocks of the unit are read one by one")
    }

    /// Invalid block lists are rejected with a one-line error: positions outside the journal, final locations that are
    /// outside the data region or listed twice, and truncated lists.
    @Test(
        arguments: [(segment: 1 << 40, finalBlock: 10_000, blocks: 64), (0, 3, 64), (0, 10_000, 64), (0, 10_000, 5)]
            as [(UInt64, UInt64, Int)]
    )
    func corruptDeferredBlockListFailsOpen(segment: UInt64, finalBlock: UInt64, blocks: Int) throws {
        var harness = try Harness(seed: baseSeed, journal: 2 << 20, deferred: 2 << 20, objects: 2)
        for _ in 0..<100 {
            try harness.submit(Transaction([.write(object, offset: 0, data: harness.workload.bytes(4096))]))
            try harness.settle()
        }
        var writer = KeyBatchWriter()
        let key = Bytes.encoding(capacity: 9) { key in
            key.writeU8(UInt8(ascii: "L"))
            key.writeU64(segment.byteSwapped)
        }
        writer.put(key, Bytes.encoding(capacity: 8) { for _ in 0..<blocks { $0.writeU64(finalBlock) } })
        try harness.keys.write([writer.finish()], .durable)
        #expect {
            try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
        } throws: { "\($0)".contains("metadata store: ") }
    }
}
