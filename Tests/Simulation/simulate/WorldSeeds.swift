import Foundation
import Scenarios
import Worlds

/// Runs, shows and reduces the plans of seeds, and those in files.
struct WorldSeeds {
    /// A plan gets this many seeds to find the failure that it expects.
    private static let mostSeedsOfPlan: UInt64 = 50

    private let arguments: Arguments
    private let children: Children
    private let known: Set<String>
    /// Nil if the plans are in files.
    private let catalog: CommandCatalog?
    private let plans: [(file: String, plan: Plan)]

    init(_ arguments: Arguments) throws {
        (self.arguments, children) = (arguments, Children(arguments))
        known = Set(
            arguments.knownFile.map(Self.read)?.split(separator: "\n").map(String.init).filter { !$0.hasPrefix("#") }
                ?? [])
        catalog = arguments.planFiles.isEmpty ? try CommandCatalog() : nil
        plans = arguments.planFiles.map { file in
            do { return (file, try Plan(parsing: Self.read(file))) } catch { Simulate.fail("\(file): \(error)") }
        }
    }

    private static func read(_ file: String) -> String {
        guard let data = FileManager.default.contents(atPath: file) else { Simulate.fail("cannot read \(file)") }
        return String(decoding: data, as: UTF8.self).replacing("\r\n", with: "\n")
    }

    func job(for seed: UInt64) -> Children.Job {
        Children.Job(seed: seed, plan: catalog.map { Plan(seed: seed, commands: $0) } ?? plans.first?.plan)
    }

    func isKnown(_ finding: Finding) -> Bool { known.contains(finding.symptom) }

    func show() -> Int32 {
        for seed in arguments.seeds { Simulate.say("# seed \(seed)\n\(job(for: seed).plan?.description ?? "")") }
        return 0
    }

    /// Returns the exit status.
    func run() -> Int32 {
        var (passed, failed, seconds, sum, knownCounts) = (0, 0, 0.0, RunResult(), [String: Int]())
        let sources: [(String, Plan?)] = plans.isEmpty ? [("", nil)] : plans.map { ($0.file + ", ", $0.plan) }
        for (file, plan) in sources {
            var isProvoked = false
            for line in plan?.ignoredLines ?? [] { Simulate.warn("\(file)this has no effect: \(line)") }
            let starts = plan?.steps.count { if case .start = $0 { true } else { false } } ?? 0
            func add(_ ended: Children.Ended) {
                let (seed, findings) = (ended.job.seed, ended.result.findings)
                sum.addCounts(of: ended.result)
                seconds += ended.processorSeconds
                if arguments.traces {
                    Simulate.say("\(file)seed \(seed): digest \(String(ended.result.digest, radix: 16))")
                }
                for finding in findings {
                    Simulate.say("\(file)seed \(seed): \(isKnown(finding) ? "known: " : "")\(finding)")
                }
                for finding in findings where isKnown(finding) { knownCounts[finding.symptom, default: 0] += 1 }
                if findings.contains(where: { $0.symptom == plan?.expected }) { isProvoked = true }
                for line in ended.result.failedStarts where plan != nil { Simulate.say("\(file)seed \(seed): \(line)") }
                let hasNoMachine = starts > 0 && ended.result.failedStarts.count == starts
                if !hasNoMachine, findings.allSatisfy({ isKnown($0) || $0.symptom == plan?.expected }) {
                    passed += 1
                } else {
                    failed += 1
                }
            }
            func jobs(_ seeds: ClosedRange<UInt64>) -> [Children.Job] {
                seeds.map { seed in plan.map { Children.Job(seed: seed, plan: $0) } ?? job(for: seed) }
            }
            children.runAll(jobs(arguments.seeds), twice: arguments.runsTwice, add)
            if plan?.expected != nil, !isProvoked, arguments.givenSeeds == nil {
                children.run(jobs(arguments.seeds.upperBound + 1...Self.mostSeedsOfPlan)) {
                    add($0)
                    return !isProvoked
                }
            }
            guard let expected = plan?.expected, !isProvoked else { continue }
            Simulate.say(
                "\(file)no seed has found: \(expected). If it is fixed, remove that line here and from the known failures"
            )
            failed += 1
        }
        Simulate.say(
            "\(sum.operations) operations, \(sum.commands.values.reduce(0, +)) commands, in \(Int(seconds)) processor seconds"
        )
        Simulate.say(sum.faults.counts)
        if !knownCounts.isEmpty { Simulate.say("known failures: \(knownCounts.counts)") }
        Simulate.say("\(passed) passed, \(failed) failed")
        return failed == 0 ? 0 : 1
    }

    /// The commands that the administrator draws from, and that are not among these lines.
    func commands(notIn lines: some Collection<String>) -> [String] {
        let lines = Set(lines)
        return (catalog?.covered ?? []).map(\.name).filter { name in !lines.contains { $0.beginsWithWords(name) } }
    }

    // MARK: Reduction

    func reduce() -> Int32 {
        let job = job(for: arguments.seeds.lowerBound)
        var findings: [Finding] = []
        children.runAll([job], twice: false) { findings = $0.result.findings }
        let wanted = findings.first { finding in arguments.symptom.map(finding.symptom.contains) ?? !isKnown(finding) }
        guard let wanted else {
            Simulate.warn("seed \(job.seed) has no such failure, only: \(findings.map(\.symptom))")
            return 1
        }
        Simulate.say(reduced(job, to: wanted.symptom))
        return 0
    }

    /// The shortest plan with the same symptom, as text. At the deadline, it is the shortest so far.
    func reduced(_ job: Children.Job, to symptom: String, until deadline: ContinuousClock.Instant? = nil) -> String {
        var hasTime: Bool { deadline.map { .now < $0 } ?? true }
        func fails(_ ended: Children.Ended) -> Bool { ended.result.findings.contains { $0.symptom == symptom } }
        var plan = (job.plan ?? Plan()).reduced { candidates in
            var (index, isFound) = (-1, false)
            children.run(hasTime ? candidates.map { .init(seed: job.seed, plan: $0) } : []) { ended in
                (index, isFound) = (index + 1, fails(ended))
                return !isFound && hasTime
            }
            return isFound ? index : nil
        }
        plan.expected = symptom
        guard hasTime else { return "# It fails with seed \(job.seed), and is not fully reduced.\n\(plan)" }
        var seeds: [UInt64] = []
        children.runAll((1...6).map { .init(seed: $0, plan: plan) }, twice: false) {
            if fails($0) { seeds.append($0.job.seed) }
        }
        return "# It fails with seed \(job.seed). Of the seeds 1..6, it fails with \(seeds).\n\(plan)"
    }
}
