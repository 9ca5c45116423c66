import PlacementGroup
import Protocol
import Simulation
import Worlds

/// Runs seeds without images, with the options of the command line.
struct ObjectSeeds {
    /// Branches that only the PG simulation takes, or that need failing disks.
    private static let coveredElsewhere: [RareBranch] = [
        .awaitedHolder, .unfound, .backfillResumed, .nothingToRepairFrom, .baseRefused,
    ]
    /// Branches that need OSDs that run full.
    private static let coveredWhenFull: [RareBranch] = [
        .writeRefused, .awaitedCopies, .shardHolderLeftOut, .prunedOutdated,
    ]
    /// With at least this many seeds, every rare branch must be taken.
    private static let manySeeds = 40
    /// The same for the events of compression, which replace the branches in its runs.
    private static let manyCompressingSeeds = 8

    private let arguments: Arguments

    init(_ arguments: Arguments) { self.arguments = arguments }

    private var options: SimulationOptions { arguments.options }
    private var seeds: ClosedRange<UInt64> { arguments.seeds }

    /// Runs the seeds, and returns the exit status.
    func run() -> Int32 {
        var (failed, noticed, wrongReads, crashes, seconds) = (0, 0, 0, 0, 0.0)
        var (sum, undetected) = (RunResult(), RepairFault.allCases)
        Children(arguments).runAll(seeds.map { .init(seed: $0) }, twice: arguments.runsTwice) { ended in
            let (seed, result) = (ended.job.seed, ended.result)
            let problems = result.findings.map {
                "seed \(seed): \($0.symptom.hasPrefix("objects") ? $0.detail : "\($0)")"
            }
            sum.addCounts(of: result)
            seconds += ended.processorSeconds
            if arguments.traces { Simulate.say("seed \(seed): digest \(String(result.digest, radix: 16))") }
            if !problems.isEmpty { noticed += 1 }
            if result.hasWrongReply { wrongReads += 1 }
            if result.findings.contains(where: { !$0.symptom.hasPrefix("objects") }) { crashes += 1 }
            undetected.removeAll { fault in problems.contains { $0.contains(fault.rawValue) } }
            if isExpectedToFail {
                Simulate.say(problems.first.map { String($0.prefix(160)) } ?? "seed \(seed): no problem")
            } else {
                problems.forEach(Simulate.say)
            }
            if problems.isEmpty == options.ignoresFlushes { failed += 1 }
        }
        Simulate.say(
            "\(seeds.count) seeds, \(sum.operations) operations, \(sum.refusals) of them refused for want of room, "
                + "\(sum.faults.values.reduce(0, +)) faults, in \(Int(seconds)) processor seconds")
        Simulate.say(sum.faults.counts)
        Simulate.say(
            RareBranch.allCases.map { "\(sum.branches[$0.rawValue, default: 0]) × \($0)" }.joined(separator: ", "))
        // A crash does not show that a check works.
        if isExpectedToFail, crashes > 0 { return verdict(false, "\(crashes) seeds have crashed or differ") }
        if options.driftExceedsLeases {
            return verdict(noticed > 0, "\(noticed) seeds noticed that clocks drift by \(options.drift) thousandths")
        }
        if let rule = options.omittedRule {
            return verdict(wrongReads > 0, "\(wrongReads) seeds found wrong reads without the rule \(rule.rawValue)")
        }
        if repairsAsFormerRelease {
            for fault in RepairFault.allCases {
                Simulate.say("\(undetected.contains(fault) ? "FAILED: no" : "ok     a") seed found: \(fault.rawValue)")
            }
            return undetected.isEmpty ? 0 : 1
        }
        if options.compresses { Simulate.say(sum.compressionEvents.counts) }
        let missed = missedEvents(in: sum)
        guard missed.isEmpty else { return verdict(false, "no seed came to: \(missed.joined(separator: ", "))") }
        return verdict(failed == 0, "\(seeds.count - failed) passed, \(failed) failed")
    }

    private func verdict(_ isSuccess: Bool, _ line: String) -> Int32 {
        Simulate.say(line)
        return isSuccess ? 0 : 1
    }

    /// What the seeds must have reached, and have not. That is untested.
    private func missedEvents(in sum: RunResult) -> [String] {
        if options.compresses {
            let required = seeds.count >= Self.manyCompressingSeeds ? CompressionEvent.allCases : [.rewritten]
            return required.filter { options.runsFull || !$0.needsFullOSDs }.map { "\($0)" }
                .filter { sum.compressionEvents[$0, default: 0] == 0 }
        }
        guard seeds.count >= Self.manySeeds, !options.ignoresFlushes else { return [] }
        let required =
            options.runsFull
            ? Self.coveredWhenFull
            : RareBranch.allCases.filter { !(Self.coveredElsewhere + Self.coveredWhenFull).contains($0) }
        return required.map(\.rawValue).filter { sum.branches[$0, default: 0] == 0 }
    }

    /// True under conditions that Nacre does not promise to tolerate. Such runs check that the failures are detected.
    private var isExpectedToFail: Bool {
        options.ignoresFlushes || options.driftExceedsLeases || options.omittedRule != nil || repairsAsFormerRelease
    }

    private var repairsAsFormerRelease: Bool { options.runsFull && options.hasFormerLevel }
}
