import BackupFormat
import Conditions
import Glibc
import Testing

/// Workers that are killed or paused at any step, while others go on. Every listed backup must restore.
@Suite struct InterruptionTests {
    enum Action: CaseIterable, Sendable {
        case backUp, prune, removeNewest, removeOldest

        func run(in fixture: BackupFixture, _ scheduler: any StepScheduler = ImmediateScheduler()) async throws {
            switch self {
            case .backUp: try await fixture.backUp(scheduler)
            case .prune:
                let pruned = try await fixture.prune(scheduler)
                #expect(pruned.findings.isEmpty)
            case .removeNewest: try await fixture.remove(scheduler) { $0.last }
            case .removeOldest: try await fixture.remove(scheduler) { $0.first }
            }
        }
    }

    private func fixture(_ seed: UInt64, key: BackupKey? = nil) async throws -> BackupFixture {
        let fixture = try await BackupFixture(seed: seed, key: key, fanOut: seed % 5 == 0 ? nil : 2)
        for _ in 0..<2 { try await fixture.backUp() }
        return fixture
    }

    @Test(arguments: [Action.backUp, .prune, .removeNewest], [[Action.backUp, .prune], [.removeNewest, .backUp]])
    func secondWorkerTakesOverAtEveryStep(first: Action, second: [Action]) async throws {
        let seed = Seeded.ofThisRun("secondWorkerTakesOverAtEveryStep")
        let start = try await fixture(seed)
        for outcome in [Worker.StepOutcome.normal, .killed, .replyLost, .delayed] {
            for steps in 0... {
                let fixture = start.copy()
                let worker = await Worker { try await first.run(in: fixture, $0) }
                for _ in 0..<steps { await worker.step() }
                guard worker.isRunning else {
                    #expect(steps > 10 && worker.failure == nil)
                    break
                }
                let comment: Comment = "seed \(seed), \(outcome) after \(steps) steps"
                // With `.normal`, the worker is paused but gets no fault.
                if outcome != .normal { await worker.step(outcome) }
                for action in second { try await action.run(in: fixture) }
                await worker.finish()
                worker.deliver()
                try await fixture.check(comment)
                if outcome == .normal, let failure = worker.failure {
                    try #require((failure as? BackupError)?.errno == ESTALE, comment)
                }
                if outcome == .killed { try await fixture.checkNothingIsLeft(comment) }
            }
        }
    }

    @Test func workersInRandomOrderWithFaultsAndPowerCuts() async throws {
        let first = Seeded.ofThisRun("workersInRandomOrderWithFaultsAndPowerCuts")
        for seed in first..<first + UInt64(Seeded.rounds(40)) {
            var random = Seeded(seed: seed)
            let fixture = try await fixture(seed, key: seed % 4 == 0 ? .generate() : nil)
            var (workers, begun) = ([Worker](), 0)
            while begun < 14 || workers.contains(where: \.isRunning) {
                while begun < 14, workers.count(where: \.isRunning) < 3 {
                    let action = random.oneIn(2) ? .backUp : Action.allCases[Int(random.next() % 4)]
                    workers.append(await Worker { try await action.run(in: fixture, $0) })
                    begun += 1
                }
                guard let worker = workers.filter(\.isRunning).randomElement(using: &random) else { continue }
                // Long runs let one worker overtake a paused one.
                for _ in 0..<(random.oneIn(3) ? 60 : Int.random(in: 1...12, using: &random)) {
                    await worker.step(random.oneIn(120) ? Worker.StepOutcome.allCases[Int(random.next() % 5)] : .normal)
                }
                if random.oneIn(6) { workers.randomElement(using: &random)?.deliver() }
                if random.oneIn(25) {
                    for worker in workers { await worker.step(.killed) }
                    fixture.files.change { $0.cutPower(&random) }
                }
                if !worker.isRunning { try await fixture.check("seed \(seed)") }
            }
            for worker in workers { worker.deliver() }
            try await fixture.check("seed \(seed)")
        }
    }

    /// A new backup replaces the newest one just before the collector lists or reads the manifests.
    @Test func backupAtAnyStepOfGarbageCollectionIsSafe() async throws {
        let seed = Seeded.ofThisRun("collectorIsOvertakenAtEveryStep")
        let start = try await fixture(seed)
        for steps in 0... {
            let fixture = start.copy()
            let worker = await Worker { try await Action.removeOldest.run(in: fixture, $0) }
            for _ in 0..<steps { await worker.step() }
            guard worker.isRunning else { break }
            try await fixture.backUp { _ in }
            try await fixture.prune()
            await worker.finish()
            try await fixture.check("seed \(seed), after \(steps) steps")
        }
    }

    /// A worker must not undo an attempt whose commit may still arrive.
    @Test func failedRequestMayTakeEffectLater() async throws {
        let seed = Seeded.ofThisRun("failedRequestArrivesLater")
        let start = try await fixture(seed)
        for steps in 0... {
            let fixture = start.copy()
            let worker = await Worker { try await fixture.backUp($0) }
            for _ in 0..<steps { await worker.step() }
            guard worker.isRunning else { break }
            for outcome in [Worker.StepOutcome.delayed, .normal, .normal, .normal] { await worker.step(outcome) }
            worker.deliver()
            await worker.finish()
            try await fixture.check("seed \(seed), after \(steps) steps")
        }
    }

    @Test(arguments: [0, 1]) func baseOrSnapshotIsRemovedAtEveryStep(index: Int) async throws {
        let seed = Seeded.ofThisRun("baseOrSnapshotIsRemovedAtEveryStep")
        let start = try await fixture(seed)
        for steps in 0... {
            let fixture = start.copy()
            let worker = await Worker { try await fixture.backUp($0) { $0.content[0] = 77 } }
            for _ in 0..<steps { await worker.step() }
            guard worker.isRunning else { break }
            fixture.image.change { _ = $0.snapshots.remove(at: index) }
            await worker.finish()
            try await fixture.check("seed \(seed), after \(steps) steps")
        }
    }

    @Test(arguments: [Action.backUp, .prune, .removeNewest]) func powerFailsAtEveryStep(action: Action) async throws {
        let seed = Seeded.ofThisRun("powerFailsAtEveryStep")
        var random = Seeded(seed: seed)
        let start = try await fixture(seed)
        for steps in 0... {
            let fixture = start.copy()
            let worker = await Worker { try await action.run(in: fixture, $0) }
            for _ in 0..<steps { await worker.step() }
            let isLast = !worker.isRunning
            await worker.step(.killed)
            for _ in 0..<4 {
                let after = fixture.copy()
                after.files.change { $0.cutPower(&random) }
                try await after.check("seed \(seed), after \(steps) steps")
            }
            if isLast { break }
        }
    }
}
