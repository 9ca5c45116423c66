import Dispatch
import Glibc
import PlacementGroup
import Protocol
import Simulation
import Synchronization

/// Simulates a cluster for each seed, and reports the seeds that fail; see `usage`.
@main
struct Simulate {
    static let usage = """
        usage: simulate [--seeds A..B] [--faults N] [--jobs N] [--trace] [--twice] [--ignore-flushes] [--drift N]
                        [--omit RULE] [--full] [--compression] [--former-level]

        Runs a simulated cluster for each seed, on all processors. A seed replays exactly.
          --seeds A..B       the seeds, or one (1..20)
          --faults N         faults of each run, before the cluster is healed (30)
          --jobs N           seeds that run at a time (one for each processor)
          --trace            tell what happens
          --twice            run every seed twice, and fail when the runs differ
          --ignore-flushes   let the disks lie about flushes; then a seed in which nothing is lost is one that fails
          --drift N          let clocks be fast or slow by N thousandths (20); from 25 on, more than leases allow for, the
                             run fails when no seed of all notices
          --full             small, unequal OSDs that run full, images with many snapshots, and no administrator
          --compression      compress the pool; without --full, its settings change between the faults
          --former-level     keep every cluster at level 10; with --full, the run fails unless seeds find an OSD that
                             exits, copies of unequal size, and a cluster that does not heal
          --omit RULE        leave out a rule for reads from replicas; the run fails when no seed finds a wrong read:
                             \(ReplicaReadRule.allCases.map(\.rawValue).joined(separator: ", "))
        """

    static func main() {
        var command = SimulationCommand()
        var arguments = CommandLine.arguments.dropFirst()
        func number(_ option: String) -> Int {
            guard let text = arguments.popFirst(), let value = Int(text), value > 0 else {
                fail("\(option) takes a number from 1 on")
            }
            return value
        }
        while let option = arguments.popFirst() {
            switch option {
            case "--seeds":
                let text = arguments.popFirst() ?? ""
                let ends = text.split(whereSeparator: { $0 == "." || $0 == "-" }).map { UInt64($0) }
                guard (1...2).contains(ends.count), let first = ends.first ?? nil, let last = ends.last ?? nil,
                    first <= last
                else { fail("--seeds takes A..B or A, not '\(text)'") }
                command.seeds = first...last
            case "--faults": command.options.faults = number(option)
            case "--jobs": command.jobs = number(option)
            case "--trace": command.options.keepsTrace = true
            case "--twice": command.runsTwice = true
            case "--ignore-flushes": command.options.ignoresFlushes = true
            case "--full": command.options.runsFull = true
            case "--compression": command.options.compresses = true
            case "--former-level": command.options.hasFormerLevel = true
            case "--drift": command.options.drift = number(option)
            case "--omit":
                let text = arguments.popFirst() ?? ""
                guard let rule = ReplicaReadRule(rawValue: text) else {
                    fail("--omit knows no rule '\(text)'\n\(usage)")
                }
                command.options.omittedRule = rule
            case "--help", "-h":
                print(usage)
                exit(0)
            default: fail("unknown option '\(option)'\n\(usage)")
            }
        }
        if command.options.compresses, command.options.hasFormerLevel {
            fail("level 10 has no compression: give --compression or --former-level")
        }
        exit(command.run())
    }

    static func warn(_ text: String) {
        let line = Array("simulate: \(text)\n".utf8)
        _ = write(STDERR_FILENO, line, line.count)
    }

    static func fail(_ text: String) -> Never {
        warn(text)
        exit(22)
    }
}

/// The result of running one seed.
struct SeedResult: Sendable {
    var problems: [String] = []
    var hasWrongReply = false
    var operations = 0
    var refusals = 0
    var faults: [String: Int] = [:]
    var branches: [RareBranch: Int] = [:]
    var compressionEvents: [CompressionEvent: Int] = [:]
    var digest: UInt64 = 0
    var lines: [String] = []

    init(seed: UInt64, options: SimulationOptions) {
        do {
            let cluster = try SimulatedCluster(seed: seed, options: options)
            // Also collected if the run ends early because a store cannot be opened.
            defer {
                (operations, refusals, digest) = (cluster.operations, cluster.refusals, cluster.digest)
                (faults, branches, lines) = (cluster.faults, cluster.branches, cluster.lines)
                compressionEvents = cluster.compressionEvents
            }
            problems = try cluster.check()
            hasWrongReply = cluster.hasWrongReply
        } catch {
            problems = ["seed \(seed): \(error)"]
        }
    }
}

struct SimulationCommand: Sendable {
    var seeds: ClosedRange<UInt64> = 1...20
    var options = SimulationOptions()
    var jobs = Int(max(1, sysconf(Int32(_SC_NPROCESSORS_ONLN))))
    var runsTwice = false

    /// Branches that only the PG simulation takes, or that need failing disks.
    static let coveredElsewhere: [RareBranch] = [
        .awaitedHolder, .unfound, .backfillResumed, .nothingToRepairFrom, .baseRefused,
    ]
    /// Branches that need OSDs that run full.
    static let coveredWhenFull: [RareBranch] = [.writeRefused, .awaitedCopies, .shardHolderLeftOut, .prunedOutdated]
    /// With at least this many seeds, every rare branch must be taken.
    static let manySeeds = 40
    /// The same for the events of compression, which replace the branches in its runs.
    static let manyCompressingSeeds = 8
    /// A seed that takes this long is named: it may have found a loop of retries.
    static let slowSeedSeconds = 300

    /// Runs the seeds, and returns the exit status.
    func run() -> Int32 {
        let began = Self.seconds
        var failed = 0
        var operations = 0
        var refusals = 0
        var noticed = 0
        var wrongReads = 0
        var undetected = RepairFault.allCases
        var faults: [String: Int] = [:]
        var branches: [RareBranch: Int] = [:]
        var compressionEvents: [CompressionEvent: Int] = [:]
        for (seed, result) in runAll() {
            let problems = result.problems
            operations += result.operations
            refusals += result.refusals
            faults.merge(result.faults) { $0 + $1 }
            branches.merge(result.branches) { $0 + $1 }
            compressionEvents.merge(result.compressionEvents) { $0 + $1 }
            for line in result.lines { print(line) }
            if options.keepsTrace { print("seed \(seed): digest \(String(result.digest, radix: 16))") }
            if !problems.isEmpty { noticed += 1 }
            if result.hasWrongReply { wrongReads += 1 }
            undetected.removeAll { fault in problems.contains { $0.contains(fault.rawValue) } }
            if isExpectedToFail {
                print(problems.first.map { String($0.prefix(160)) } ?? "seed \(seed): no problem")
            } else {
                for problem in problems { print(problem) }
            }
            if problems.isEmpty == options.ignoresFlushes { failed += 1 }
        }
        let counts = faults.sorted { $0.key < $1.key }.map { "\($0.value) × \($0.key)" }.joined(separator: ", ")
        let took = Self.seconds - began
        print(
            "\(seeds.count) seeds, \(operations) operations, \(refusals) of them refused for want of room, "
                + "\(faults.values.reduce(0, +)) faults, in \(took.rounded()) s")
        print(counts)
        print(RareBranch.allCases.map { "\(branches[$0, default: 0]) × \($0)" }.joined(separator: ", "))
        if options.driftExceedsLeases {
            print("\(noticed) seeds noticed that clocks drift by \(options.drift) thousandths")
            return noticed > 0 ? 0 : 1
        }
        if let rule = options.omittedRule {
            print("\(wrongReads) seeds found wrong reads without the rule \(rule.rawValue)")
            return wrongReads > 0 ? 0 : 1
        }
        if repairsAsFormerRelease {
            for fault in RepairFault.allCases {
                print("\(undetected.contains(fault) ? "FAILED: no" : "ok     a") seed found: \(fault.rawValue)")
            }
            return undetected.isEmpty ? 0 : 1
        }
        if options.compresses, !reportCoverage(of: compressionEvents) { return 1 }
        // A branch that none of many seeds took is untested.
        let required =
            options.runsFull
            ? Self.coveredWhenFull
            : RareBranch.allCases.filter { !(Self.coveredElsewhere + Self.coveredWhenFull).contains($0) }
        let untaken = RareBranch.allCases.filter { branches[$0, default: 0] == 0 && required.contains($0) }
        if seeds.count >= Self.manySeeds, !untaken.isEmpty, !options.ignoresFlushes, !options.compresses {
            print("no seed came to: \(untaken.map(\.rawValue).joined(separator: ", "))")
            return 1
        }
        print("\(seeds.count - failed) passed, \(failed) failed")
        return failed == 0 ? 0 : 1
    }

    /// Prints the counts. False if the seeds have missed an event that they must reach.
    private func reportCoverage(of events: [CompressionEvent: Int]) -> Bool {
        print(CompressionEvent.allCases.map { "\(events[$0, default: 0]) × \($0)" }.joined(separator: ", "))
        let required = seeds.count >= Self.manyCompressingSeeds ? CompressionEvent.allCases : [.rewritten]
        let missed = required.filter { events[$0, default: 0] == 0 && (options.runsFull || !$0.needsFullOSDs) }
        for event in missed { print("no seed came to: \(event)") }
        return missed.isEmpty
    }

    /// True under conditions that Nacre does not promise to tolerate. Such runs check that the failures are detected.
    private var isExpectedToFail: Bool {
        options.ignoresFlushes || options.driftExceedsLeases || options.omittedRule != nil || repairsAsFormerRelease
    }

    private var repairsAsFormerRelease: Bool { options.runsFull && options.hasFormerLevel }

    private static var seconds: Double {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }

    /// Runs the seeds on several threads; results in the order of seeds.
    private func runAll() -> [(UInt64, SeedResult)] {
        let next = Mutex(seeds.lowerBound)
        let results = Mutex<[UInt64: SeedResult]>([:])
        DispatchQueue.concurrentPerform(iterations: jobs) { _ in
            while true {
                let seed = next.withLock { next in
                    defer { next += 1 }
                    return next
                }
                guard seeds.contains(seed) else { return }
                let began = Self.seconds
                var result = SeedResult(seed: seed, options: options)
                let took = Int(Self.seconds - began)
                if took >= Self.slowSeedSeconds { Simulate.warn("seed \(seed) took \(took) s") }
                if runsTwice, SeedResult(seed: seed, options: options).digest != result.digest {
                    result.problems.append("seed \(seed): two runs of it differ")
                }
                // The report of a long run comes hours later.
                if !result.problems.isEmpty, !isExpectedToFail { Simulate.warn("seed \(seed) fails") }
                results.withLock { $0[seed] = result }
            }
        }
        return results.withLock { all in all.sorted { $0.key < $1.key }.map { ($0.key, $0.value) } }
    }
}
