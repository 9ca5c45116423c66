import Conditions
import KeyValueStore
import ObjectStore
import Protocol
import Simulation
import Storage
import Testing
import Wire

/// Overwritten blocks that stay in the journal, and go home when there is time.
@Suite struct KeptBlocksTests {
    private let unit = StoreLimits.unitSize
    private let object = ObjectID(pool: PoolID(1), hash: 7, name: ObjectName("disk"), snap: .head)

    /// A store with an object of 64 units, of which every other block was overwritten, one by one.
    private func scattered() throws -> Harness {
        var harness = try Harness(seed: baseSeed, journal: 8 << 20, kept: 8 << 20, objects: 2)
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
        try #require(harness.store.counters.homeWrites == 0)
        return harness
    }

    private func passSeconds(_ count: Int, _ harness: inout Harness) throws {
        for _ in 0..<count {
            harness.store.secondPassed()
            try harness.settle()
        }
    }

    /// A long read finds each block where it is, with what lies between them.
    @Test(.whenOptimised) func longReadsFindScatteredBlocks() throws {
        var harness = try scattered()
        let whole = try harness.read(object, offset: 0, length: 64 * unit)
        #expect(whole == Bytes(harness.states[harness.states.count - 1].objects[object]?.data ?? []))
        try harness.crash()
        #expect(try harness.read(object, offset: 0, length: 64 * unit) == whole)
    }

    /// Nobody writes: the blocks go home, all of them, and then the disk is left alone.
    @Test(.whenOptimised) func quietSecondsBringBlocksHome() throws {
        var harness = try scattered()
        try passSeconds(10, &harness)
        #expect(harness.store.counters.homeWrites == 512)
        let checkpoints = harness.store.counters.checkpoints
        try passSeconds(10, &harness)
        #expect(harness.store.counters.homeWrites == 512 && harness.store.counters.checkpoints == checkpoints)
        // Once more, from wherever the journal is now.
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

    /// Space that cannot be prepared is no reason to stop: that is for the records to find out.
    @Test(.whenOptimised) func aFailedPreparationStopsNothing() throws {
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

    /// Whoever reads does not wait behind space that is prepared for later; it goes on when nobody does.
    @Test(.whenOptimised) func readsEndPreparations() throws {
        var harness = try scattered()
        let before = harness.store.counters.preparations
        harness.store.secondPassed()
        _ = try harness.read(object, offset: 0, length: 4096)
        try harness.settle()
        #expect(harness.store.counters.preparations <= before + 1)
        try passSeconds(10, &harness)
        #expect(harness.store.counters.preparations > before + 4)
    }

    /// Neither does whoever writes a little: its seconds look quiet, and all the more while it waits.
    @Test func writesEndPreparations() throws {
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

    /// What the disk cannot read of the journal does not go home, and does not keep the journal from going on. Such blocks are read as
    /// damaged, not as what was there before.
    @Test func unreadableBlocksAreDamaged() throws {
        var harness = try scattered()
        harness.device.unreadable = StoreLimits.journalStart..<harness.options.dataStart
        try passSeconds(10, &harness)
        harness.device.unreadable = 0..<0
        #expect(harness.store.counters.homeWrites == 0)
        #expect(throws: StoreError.self) { try harness.read(object, offset: 0, length: 4096) }
        #expect(try harness.read(object, offset: 4096, length: 4096).count == 4096)
        let data = harness.workload.bytes(64 * unit)
        try harness.submit(Transaction([.write(object, offset: 0, data: data)]))
        try harness.settle()
        try harness.compareRunning()
    }

    /// A way to the disk that is broken for a moment makes no block a bad one: they are all there when it works again.
    @Test func blocksSurviveADeviceThatReadsNothingForAWhile() throws {
        var harness = try scattered()
        let written = try harness.read(object, offset: 0, length: 64 * unit)
        harness.device.unreadable = 0..<harness.device.size
        #expect(throws: StoreError.self) { try passSeconds(10, &harness) }
        harness.device.unreadable = 0..<0
        try harness.crash()
        #expect(try harness.read(object, offset: 0, length: 64 * unit) == written)
    }

    /// So it is at a start, at whichever of its reads the way breaks and for however many: the store opens as it was, or
    /// not until the disk works again.
    @Test(.whenOptimised, arguments: [1, 100, 1000])
    func aStartTakesNoBrokenWayForBadSectors(reads: Int) throws {
        var start = 0, isReached = true
        while isReached {
            var harness = try Harness(seed: baseSeed, journal: 1 << 20, kept: 1 << 20, objects: 2)
            // The checkpoint lists the blocks of the first record in the journal, from where the start brings them home.
            // The records after it lie in two of the pieces that a start reads, and the last has a unit beside it.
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

    /// Lists that no store wrote are refused in a line: of places that the journal does not have, of homes that no data has or that
    /// are named twice, and such that are cut off.
    @Test(
        arguments: [(stretch: 1 << 40, home: 10_000, blocks: 64), (0, 3, 64), (0, 10_000, 64), (0, 10_000, 5)]
            as [(UInt64, UInt64, Int)]
    )
    func damagedListsAreRefused(stretch: UInt64, home: UInt64, blocks: Int) throws {
        var harness = try Harness(seed: baseSeed, journal: 2 << 20, kept: 2 << 20, objects: 2)
        for _ in 0..<100 {
            try harness.submit(Transaction([.write(object, offset: 0, data: harness.workload.bytes(4096))]))
            try harness.settle()
        }
        var writer = KeyBatchWriter()
        let key = Bytes.encoding(capacity: 9) { key in
            key.writeU8(UInt8(ascii: "L"))
            key.writeU64(stretch.byteSwapped)
        }
        writer.put(key, Bytes.encoding(capacity: 8) { for _ in 0..<blocks { $0.writeU64(home) } })
        try harness.keys.write([writer.finish()], .durable)
        #expect {
            try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
        } throws: { "\($0)".contains("metadata store: ") }
    }
}
