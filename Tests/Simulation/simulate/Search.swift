import CSystemCalls
import Foundation
import Scenarios

/// Runs new worlds at idle priority, until it is interrupted or its time is over.
struct Search {
    /// What all searches in one directory have done.
    private struct Record: Codable {
        struct Failure: Codable {
            var isKnown: Bool
            var seeds = 0
            var firstSeed: UInt64
            var firstDetail: String
            var processorMinutesUntilFirst: Double
        }

        var processorHours = 0.0
        var seeds = 0
        /// By symptom.
        var failures: [String: Failure] = [:]
        var commandsWithoutSuccess: [String]
    }

    private let arguments: Arguments
    private let worlds: WorldSeeds
    private let directory: URL
    private var recordFile: URL { directory.appending(path: "record.json") }

    init(_ arguments: Arguments) throws {
        (self.arguments, worlds) = (arguments, try WorldSeeds(arguments))
        directory = URL(filePath: arguments.searchDirectory)
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
        guard flock(open(directory.path, O_RDONLY | O_CLOEXEC), LOCK_EX | LOCK_NB) == 0 else {
            Simulate.fail("another search uses \(directory.path): stop it first")
        }
    }

    /// Returns the exit status, which is 1 if a failure in the record is not known.
    func run() throws -> Int32 {
        use_idle_priority()
        var record =
            try FileManager.default.contents(atPath: recordFile.path).map {
                try JSONDecoder().decode(Record.self, from: $0)
            }
            ?? Record(commandsWithoutSuccess: worlds.commands(notIn: []))
        let deadline = arguments.minutes.map { ContinuousClock.now + .seconds($0 * 60) }
        var seeds = (arguments.givenSeeds ?? UInt64.random(in: 1000..<1 << 40)...UInt64.max)[...]
        var (passed, failed) = (0, 0)
        Simulate.say("searching from seed \(seeds.first ?? 0); the record is \(recordFile.path)")
        while !seeds.isEmpty, deadline.map({ .now < $0 }) ?? true {
            var new: [(job: Children.Job, symptom: String)] = [], last: UInt64?
            Children(arguments).run(seeds.lazy.map(worlds.job)) { ended in
                last = ended.job.seed
                new = add(ended, to: &record).map { (ended.job, $0) }
                if ended.result.findings.allSatisfy(worlds.isKnown) { passed += 1 } else { failed += 1 }
                return new.isEmpty && deadline.map { .now < $0 } ?? true
            }
            seeds = seeds.drop { $0 <= last ?? .max }
            for (job, symptom) in new { try reduce(job, to: symptom, until: deadline) }
        }
        for (symptom, failure) in record.failures.sorted(by: { $0.key < $1.key }) {
            Simulate.say("\(failure.seeds) × \(failure.isKnown ? "known: " : "")\(symptom)")
        }
        Simulate.say("\(record.seeds) seeds in \(String(format: "%.2f", record.processorHours)) processor hours so far")
        Simulate.say("\(passed) passed, \(failed) failed")
        // An earlier search may have found one.
        return record.failures.values.allSatisfy(\.isKnown) && failed == 0 ? 0 : 1
    }

    /// Saves the record. Returns the symptoms that are neither known nor in the record yet.
    private func add(_ ended: Children.Ended, to record: inout Record) -> [String] {
        record.seeds += 1
        record.processorHours += ended.processorSeconds / 3600
        record.commandsWithoutSuccess.removeAll { name in
            ended.result.commands.keys.contains { $0.beginsWithWords(name) }
        }
        var new: [String] = []
        for symptom in Set(ended.result.findings.map(\.symptom)).sorted() {
            if record.failures[symptom] == nil,
                let finding = ended.result.findings.first(where: { $0.symptom == symptom })
            {
                let isKnown = worlds.isKnown(finding)
                record.failures[symptom] = .init(
                    isKnown: isKnown, firstSeed: ended.job.seed, firstDetail: String(finding.detail.prefix(500)),
                    processorMinutesUntilFirst: (record.processorHours * 600).rounded() / 10)
                Simulate.say("seed \(ended.job.seed): \(isKnown ? "known: " : "")\(finding)")
                if !isKnown { new.append(symptom) }
            }
            record.failures[symptom]?.seeds += 1
        }
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        do { try encoder.encode(record).write(to: recordFile, options: .atomic) } catch {
            Simulate.fail("\(recordFile.path): \(error)")
        }
        return new
    }

    private func reduce(_ job: Children.Job, to symptom: String, until deadline: ContinuousClock.Instant?) throws {
        let file = directory.appending(path: "\(job.seed)-\(symptom.prefix { $0 != ":" }).plan")
        // The whole plan comes first, in case the search is interrupted.
        try Data(worlds.reduced(job, to: symptom, until: .now).utf8).write(to: file)
        Simulate.say("reducing seed \(job.seed) in \(file.path)")
        try Data(worlds.reduced(job, to: symptom, until: deadline).utf8).write(to: file)
    }
}
