import BackupFormat
import Conditions
import Glibc
import Testing

/// Workers that are killed or paused at any step, while others go on. Every listed backup must restore.
@Suite struct InterruptionTests {
    enum Action: CaseIterable, Sendable {
        case backUp, prune, removeNewest, removeOldest

        func run(in world: World, _ stepping: any Stepping = Undisturbed()) async throws {
            switch self {
            case .backUp: try await world.backUp(stepping)
            case .prune:
                let pruned = try await world.prune(stepping)
                #expect(pruned.findings.isEmpty)
            case .removeNewest: try await world.remove(stepping) { $0.last }
            case .removeOldest: try await world.remove(stepping) { $0.first }
            }
        }
    }

    private func world(_ seed: UInt64, key: BackupKey? = nil) async throws -> World {
        let world = try await World(seed: seed, key: key)
        for _ in 0..<2 { try await world.backUp() }
        return world
    }

    @Test(arguments: [Action.backUp, .prune, .removeNewest], [[Action.backUp, .prune], [.removeNewest, .backUp]])
    func secondWorkerTakesOverAtEveryStep(first: Action, second: [Action]) async throws {
        let seed = Seeded.ofThisRun("secondWorkerTakesOverAtEveryStep")
        let start = try await world(seed)
        for fate in [Worker.Fate.normal, .killed, .answerLost, .delayed] {
            for steps in 0... {
                let world = start.copy()
                let worker = await Worker { try await first.run(in: world, $0) }
                for _ in 0..<steps { await worker.step() }
                guard worker.isRunning else {
                    #expect(steps > 10 && worker.failure == nil)
                    break
                }
                let comment: Comment = "seed \(seed), \(fate) after \(steps) steps"
                // A worker whose step is normal is only paused.
                if fate != .normal { await worker.step(fate) }
                for action in second { try await action.run(in: world) }
                await worker.finish()
                worker.deliver()
                try await world.check(comment)
                if fate == .normal, let failure = worker.failure {
                    try #require((failure as? BackupError)?.errno == ESTALE, comment)
                }
                if fate == .killed { try await world.checkNothingIsLeft(comment) }
            }
        }
    }

    @Test func workersInRandomOrderWithFaultsAndPowerCuts() async throws {
        let first = Seeded.ofThisRun("workersInRandomOrderWithFaultsAndPowerCuts")
        for seed in first..<first + UInt64(Seeded.rounds(40)) {
            var random = Seeded(seed: seed)
            let world = try await world(seed, key: seed % 4 == 0 ? .generate() : nil)
            var (workers, begun) = ([Worker](), 0)
            while begun < 14 || workers.contains(where: \.isRunning) {
                while begun < 14, workers.count(where: \.isRunning) < 3 {
                    let action = random.oneIn(2) ? .backUp : Action.allCases[Int(random.next() % 4)]
                    workers.append(await Worker { try await action.run(in: world, $0) })
                    begun += 1
                }
                guard let worker = workers.filter(\.isRunning).randomElement(using: &random) else { continue }
                // Long runs let one worker overtake a paused one.
                for _ in 0..<(random.oneIn(3) ? 60 : Int.random(in: 1...12, using: &random)) {
                    await worker.step(random.oneIn(120) ? Worker.Fate.allCases[Int(random.next() % 5)] : .normal)
                }
                if random.oneIn(6) { workers.randomElement(using: &random)?.deliver() }
                if random.oneIn(25) {
                    for worker in workers { await worker.step(.killed) }
                    world.files.change { $0.cutPower(&random) }
                }
                if !worker.isRunning { try await world.check("seed \(seed)") }
            }
            for worker in workers { worker.deliver() }
            try await world.check("seed \(seed)")
        }
    }

    /// The collector reads the newest manifest just after a backup has replaced it, or lists the manifests just then.
    @Test func collectorIsOvertakenAtEveryStep() async throws {
        let seed = Seeded.ofThisRun("collectorIsOvertakenAtEveryStep")
        let start = try await world(seed)
        for steps in 0... {
            let world = start.copy()
            let worker = await Worker { try await Action.removeOldest.run(in: world, $0) }
            for _ in 0..<steps { await worker.step() }
            guard worker.isRunning else { break }
            try await world.backUp { _ in }
            try await world.prune()
            await worker.finish()
            try await world.check("seed \(seed), after \(steps) steps")
        }
    }

    /// A worker must not undo an attempt whose commit may still arrive.
    @Test func failedRequestArrivesLater() async throws {
        let seed = Seeded.ofThisRun("failedRequestArrivesLater")
        let start = try await world(seed)
        for steps in 0... {
            let world = start.copy()
            let worker = await Worker { try await world.backUp($0) }
            for _ in 0..<steps { await worker.step() }
            guard worker.isRunning else { break }
            for fate in [Worker.Fate.delayed, .normal, .normal, .normal] { await worker.step(fate) }
            worker.deliver()
            await worker.finish()
            try await world.check("seed \(seed), after \(steps) steps")
        }
    }

    @Test(arguments: [0, 1]) func baseOrSnapshotIsRemovedAtEveryStep(index: Int) async throws {
        let seed = Seeded.ofThisRun("baseOrSnapshotIsRemovedAtEveryStep")
        let start = try await world(seed)
        for steps in 0... {
            let world = start.copy()
            let worker = await Worker { try await world.backUp($0) { $0.content[0] = 77 } }
            for _ in 0..<steps { await worker.step() }
            guard worker.isRunning else { break }
            world.image.change { _ = $0.snapshots.remove(at: index) }
            await worker.finish()
            try await world.check("seed \(seed), after \(steps) steps")
        }
    }

    @Test(arguments: [Action.backUp, .prune, .removeNewest]) func powerFailsAtEveryStep(action: Action) async throws {
        let seed = Seeded.ofThisRun("powerFailsAtEveryStep")
        var random = Seeded(seed: seed)
        let start = try await world(seed)
        for steps in 0... {
            let world = start.copy()
            let worker = await Worker { try await action.run(in: world, $0) }
            for _ in 0..<steps { await worker.step() }
            let isLast = !worker.isRunning
            await worker.step(.killed)
            for _ in 0..<4 {
                let after = world.copy()
                after.files.change { $0.cutPower(&random) }
                try await after.check("seed \(seed), after \(steps) steps")
            }
            if isLast { break }
        }
    }
}
