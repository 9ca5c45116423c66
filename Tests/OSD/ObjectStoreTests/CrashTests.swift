import Conditions
import Dispatch
import Foundation
import ObjectStore
import Protocol
import Simulation
import Storage
import Synchronization
import Testing

@Suite(.whenOptimised, .serialized) struct CrashTests {
    /// The number of seeds to run. Use NACRE_SEEDS=10000 for an overnight run.
    private let seeds = ProcessInfo.processInfo.environment["NACRE_SEEDS"].flatMap { Int($0) } ?? 200

    /// Runs one seed, and throws if it fails.
    private func run(_ seed: UInt64, prepare: (inout Harness) -> Void = { _ in }) throws -> Coverage {
        var harness = try Harness(seed: seed, capacity: seed % 2 == 0 ? 32 << 20 : 5 << 20)
        // Takes effect at the first restart.
        harness.options.dataCacheBytes = [0, 16 << 10, 1 << 20][Int(seed % 3)]
        (harness.keys.isCold, harness.loadsFirst) = (seed % 5 < 3, seed % 5 > 0)
        harness.converts = seed % 7 > 0
        harness.hasSlowKeys = !harness.keys.isCold && seed % 3 > 0
        harness.workload.hasVersions = seed % 11 < 5
        prepare(&harness)
        for _ in 0..<10 {
            for _ in 0..<harness.chooser.number(1..<500) { try harness.event() }
            // Sometimes no more writes follow: a checkpoint must finish without later records.
            if harness.chooser.number(0..<4) == 0 {
                harness.store.requestCheckpoint()
                try harness.settle()
            }
            try harness.crash()
        }
        try harness.settle()
        try harness.compareRunning()
        harness.coverage.add(harness.store.counters)
        if let finding = try harness.findings().first { throw Failure("the check finds: \(finding.detail)") }
        return harness.coverage
    }

    /// Crashes a random workload at random points. Acknowledged transactions must survive, plus a prefix of the others.
    @Test func randomWorkSurvivesCrashes() {
        struct Outcome {
            var coverage = Coverage()
            var failures: [String] = []
        }
        let outcome = Mutex(Outcome())
        DispatchQueue.concurrentPerform(iterations: seeds) { n in
            let seed = baseSeed &+ UInt64(n)
            do {
                let coverage = try run(seed)
                outcome.withLock { $0.coverage.add(coverage) }
            } catch {
                outcome.withLock { $0.failures.append("NACRE_SEED=\(seed) NACRE_SEEDS=1: \(error)") }
            }
        }
        let (coverage, failures) = outcome.withLock { ($0.coverage, $0.failures) }
        for failure in failures.prefix(5) { Issue.record("\(failure)") }
        #expect(failures.isEmpty, "\(failures.count) of \(seeds) seeds fail")
        #expect(coverage.counters.corruptBlocks == 0)
        if seeds >= 100 {
            // The rarest path is taken about ten times in 200 seeds, so new seeds may well take it less often.
            let isFixed = ProcessInfo.processInfo.environment["NACRE_SEED"] == nil
            #expect(
                coverage.missing(atLeast: isFixed || seeds >= 1000 ? 10 : 1).isEmpty,
                "rare paths not taken often enough: \(coverage)")
        }
        if ProcessInfo.processInfo.environment["NACRE_VERBOSE"] != nil { print(coverage) }
    }

    /// A start passes the journal's keys to the metadata store in several commits, and may crash after any of them. The
    /// next start repeats these commits with the same result.
    @Test(arguments: 0..<20)
    func replaySurvivesCrashBetweenKeyBatches(n: Int) throws {
        var harness = try Harness(seed: baseSeed &+ UInt64(n), journal: 2 << 20)
        harness.options.replaySortBytes = 1 << 10
        for _ in 0..<400 { try harness.event() }
        try harness.settle()
        var interrupted = 0
        while try !isStarted(&harness, after: interrupted) { interrupted += 1 }
        #expect(interrupted > 1)
        try harness.compare()
    }

    /// Restarts after a crash, and crashes again after `commits` commits of keys. Returns false if that crash happened.
    private func isStarted(_ harness: inout Harness, after commits: Int) throws -> Bool {
        harness.device.crash(using: &harness.chooser)
        harness.keys.crash(using: &harness.chooser)
        harness.keys.writesUntilCrash = commits
        do {
            harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
        } catch {
            guard error.description.contains("simulated crash") else { throw error }
            return false
        }
        return true
    }

    /// The next start reads the unflushed writes of a killed process, but a power cut during or after that start can
    /// lose them. Nothing that depends on these writes may survive without them.
    @Test(arguments: 0..<40)
    func storeSurvivesLosingUnflushedWritesAfterReplay(n: Int) throws {
        var harness = try Harness(seed: baseSeed &+ UInt64(n), journal: 1 << 20)
        for _ in 0..<10 {
            for _ in 0..<harness.chooser.number(1..<200) { try harness.event() }
            harness.device.kill(using: &harness.chooser)
            harness.keys.crash(using: &harness.chooser)
            harness.device.callsUntilCrash = n % 2 == 0 ? harness.chooser.number(0..<80) : nil
            do {
                harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
            } catch {
                guard error.description.contains("simulated crash") else { throw error }
                try harness.crash()
                continue
            }
            harness.device.callsUntilCrash = nil
            try harness.compare()
            // The store treats what it found as committed.
            for _ in 0..<harness.chooser.number(0..<30) { try harness.event() }
            try harness.crash()
        }
    }

    /// A killed process has written a complete record, but not flushed it. The power fails at each call of the next
    /// start in turn, which loses the record but keeps later writes. No superblock may have a commit point that covers
    /// it.
    @Test func commitPointNeverCoversUnflushedRecord() throws {
        /// Makes a kill keep all writes. Makes a crash lose the first `lost` unflushed sectors and keep the others.
        struct ScriptedGenerator: RandomNumberGenerator {
            let lost: Int
            private var count = 0

            init(lost: Int = .max - 1) { self.lost = lost }

            mutating func next() -> UInt64 {
                count += 1
                // The first number selects a crash that keeps only some sectors.
                return count <= lost + 1 ? .max : 0
            }
        }
        var calls = 0, isStarted = false
        while !isStarted {
            var harness = try Harness(seed: baseSeed, journal: 1 << 20, deferred: 0)
            let before = harness.device.bytes(at: StoreLimits.journalStart, count: 4096)
            try harness.submit(Transaction([.touch(harness.workload.objects[0])]))
            harness.store.endOfTurn()
            var generator = ScriptedGenerator()
            harness.device.kill(using: &generator)
            #expect(harness.device.bytes(at: StoreLimits.journalStart, count: 4096) != before)
            harness.device.callsUntilCrash = calls
            do {
                harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
                isStarted = true
            } catch {
                guard error.description.contains("simulated crash") else { throw error }
            }
            generator = ScriptedGenerator(lost: 4096 / SimulatedDevice.sector)
            harness.device.crash(using: &generator)
            harness.keys.crash(using: &harness.chooser)
            harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
            try harness.compare()
            calls += 1
        }
        #expect(calls > 5)
    }

    /// The disk is so small that each unit is reused as early as possible. That must never be while a restart needs it.
    @Test func quicklyReusedUnitsSurviveCrashes() {
        let failures = Mutex<[String]>([])
        DispatchQueue.concurrentPerform(iterations: min(seeds, 80)) { n in
            let seed = baseSeed &+ UInt64(n)
            do {
                let deferred: UInt64 = [0, 0, 256 << 10, 1 << 20][n % 4]
                var harness = try Harness(
                    seed: seed, journal: 1 << 20, deferred: deferred, capacity: (2 << 20) + (64 << 10) + deferred,
                    objects: 3)
                harness.workload.wholeUnits = true
                for _ in 0..<40 {
                    for _ in 0..<harness.chooser.number(1..<80) { try harness.event() }
                    try harness.crash()
                }
            } catch {
                failures.withLock { $0.append("NACRE_SEED=\(seed) NACRE_SEEDS=1: \(error)") }
            }
        }
        let all = failures.withLock { $0 }
        for failure in all.prefix(5) { Issue.record("\(failure)") }
        #expect(all.isEmpty, "\(all.count) seeds fail")
    }

    /// The journal wraps every few dozen writes, and blocks stay in it as long as possible.
    @Test(arguments: [64 << 10, 1 << 20, 4 << 20] as [UInt64])
    func blocksInTheJournalSurviveManyLaps(deferred: UInt64) {
        let outcome = Mutex<(failures: [String], writebackWrites: UInt64)>(([], 0))
        let count = min(seeds, 60)
        DispatchQueue.concurrentPerform(iterations: count) { n in
            let seed = baseSeed &+ UInt64(n)
            do {
                var harness = try Harness(
                    seed: seed, journal: 1 << 20, deferred: deferred, capacity: 16 << 20, objects: 3)
                harness.options.blocksInMemory = 0
                for _ in 0..<20 {
                    try harness.crash()
                    for _ in 0..<harness.chooser.number(1..<300) { try harness.event() }
                    outcome.withLock { $0.writebackWrites += harness.store.counters.writebackWrites }
                }
            } catch {
                outcome.withLock { $0.failures.append("NACRE_SEED=\(seed) NACRE_SEEDS=1: \(error)") }
            }
        }
        let (failures, writebackWrites) = outcome.withLock { $0 }
        for failure in failures.prefix(5) { Issue.record("\(failure)") }
        #expect(failures.isEmpty, "\(failures.count) seeds fail")
        #expect(writebackWrites > count)
    }

    /// A reopened store has the same usage as the running one: no unit is leaked, and none is freed too early.
    @Test(arguments: 0..<20)
    func spaceIsCountedExactly(n: Int) throws {
        var harness = try Harness(seed: baseSeed &+ UInt64(n), capacity: n % 2 == 0 ? 32 << 20 : 5 << 20)
        for round in 0..<3 {
            for _ in 0..<400 { try harness.event() }
            try harness.settle()
            harness.store.requestCheckpoint()
            try harness.settle()
            let used = harness.store.usage.used
            harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
            #expect(harness.store.usage.used == used, "round \(round)")
            try harness.compare()
        }
    }

    /// Negative controls: the test must fail if a component ignores flushes, or it could not detect a missing flush.
    @Test(arguments: ["device", "journal and data", "keys"])
    func ignoredFlushesAreDetected(part: String) {
        var noticed = 0
        for n in 0..<10 {
            do {
                _ = try run(baseSeed &+ UInt64(n)) { harness in
                    switch part {
                    case "device": harness.device.ignoresFlushesFrom = 0
                    case "journal and data": harness.device.ignoresFlushesFrom = StoreLimits.journalStart
                    default: harness.keys.ignoresFlushes = true
                    }
                }
            } catch {
                noticed += 1
            }
        }
        #expect(noticed == 10, "\(part): \(noticed) of 10 seeds notice")
    }
}
