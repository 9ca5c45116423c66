import Authentication
import Foundation
import Monitor
import Scenarios
import Simulation
import Wire

import struct Scenarios.Plan

/// Runs a plan: real gateways and commands on a simulated cluster, with machines that use images. A process can have only
/// one such run.
package final class ImageRun {
    /// The longest backoff of an OSD, and some time for recovery.
    private static let healingSeconds: UInt64 = 480
    /// How long the administrator waits for a command, in a healthy cluster and otherwise.
    private static let commandSeconds = (calm: 200, troubled: 25)

    private let site: Site
    private let names: DiskNames
    private let workstation: Workstation
    private let starter: MachineStarter
    private let run: Circumstances
    private let data: DataOracle
    private let health: HealthOracle
    private let space: SpaceOracle
    private let isolation: IsolationOracle
    private var result = RunResult()
    /// The ids of `undo ls` before the last command, if that may have added one.
    private var formerUndoEntries: Set<String>?

    /// The findings of a world with images go to `found` at once, and are not in the result.
    package static func run(_ plan: Plan, seed: UInt64, trace: ((String) -> Void)?, found: @escaping (Finding) -> Void)
        -> RunResult
    {
        guard plan.world.hasImages else { return ObjectRun.run(seed: seed, options: plan.world.options, trace: trace) }
        do {
            let run = try ImageRun(Site(plan.world, seed: seed, trace: trace), found: found)
            plan.steps.forEach(run.perform)
            return run.finish()
        } catch {
            preconditionFailure("the cluster does not start: \(error)")
        }
    }

    private init(_ site: Site, found: @escaping (Finding) -> Void) throws {
        self.site = site
        let workstation = Workstation(site)
        (self.workstation, names) = (workstation, DiskNames(site.moments))
        let gateways = try (0..<site.world.gateways).map {
            Gateway(onHost: $0, key: try Self.createKey(forHost: $0, workstation), site)
        }
        run = Circumstances(site, FaultInjector(site, gateways), found: found)
        (data, health, space, isolation) = (DataOracle(run), HealthOracle(run), SpaceOracle(run), IsolationOracle(run))
        starter = MachineStarter(site: site, names: names, gateways: gateways, workstation: workstation, observer: data)
        watch()
        driveObjectClients()
        guard site.cluster.run(seconds: 60, until: { [run] in run.isClean && gateways.allSatisfy(\.isServing) }) else {
            throw WireError(site.cluster.states)
        }
        if site.world.undoes { runCommand(["config", "set", "global", "undo_period", "1d"], timeoutMilliseconds: nil) }
    }

    /// The key that `nacre up` gives to its gateway.
    private static func createKey(forHost index: Int, _ workstation: Workstation) throws -> Keyring.Entry {
        let monitorRights = HostKeys.capability(of: "host\(index)")
        let words = ["auth", "get-or-create", "client.nbd.host\(index)", "mon", monitorRights, "osd", "profile rbd"]
        let output = workstation.run(words, timeoutMilliseconds: 60_000).output
        guard let entry = try Keyring(output).entries.first else { throw WireError(output) }
        return entry
    }

    private func watch() {
        run.samplePGs()
        for machine in run.machines { machine.readIfStuck() }
        WaitOracle(run: run).check()
        isolation.check()
        health.check()
        space.check()
        site.events.after(Circumstances.second, watch)
    }

    /// They work in short bursts, which are frequent only while the cluster reacts to a fault.
    private func driveObjectClients() {
        let isReacting =
            run.faults.periods.last { $0.fault.kind != .handover }.map { $0.start >= run.ago(seconds: 5) } ?? false
        site.cluster.isWorking = !site.cluster.isWorking && !run.isEnding
        site.events.after(site.cluster.isWorking ? 30_000 : isReacting ? 100_000 : 1_500_000, driveObjectClients)
    }

    // MARK: Steps

    private func perform(_ step: Plan.Step) {
        switch step {
        case .run(let words): if let words = withUndoID(words) { runPlanned(words) }
        case .interrupt(let milliseconds, let words):
            if let words = withUndoID(words) { runCommand(words, timeoutMilliseconds: milliseconds) }
        case .start(let spec): start(spec)
        case .load(let load): run.machine(named: load.machine)?.start(load)
        case .stop(let name): run.machine(named: name)?.stop()
        case .fault(let fault):
            result.faults[fault.kind.rawValue, default: 0] += 1
            run.begin(fault)
        case .wait(let milliseconds): site.cluster.run(milliseconds: UInt64(milliseconds))
        case .write(let write): check(write)
        case .check(let required, let words):
            let result = runCommand(words, timeoutMilliseconds: Self.commandSeconds.calm * 1000)
            if result.status != Int32(required) { run.report(.plan, "\(step)", "\(result)") }
        case .skip(let seconds): site.skip(seconds: seconds)
        }
    }

    private func check(_ write: CheckedWrite) {
        var outcome: Request.Result??
        guard let machine = run.machine(named: write.machine) else {
            return run.report(.plan, "\(Plan.Step.write(write))", "the machine has not started")
        }
        machine.submit(.write, write.block..<write.block + 1, reporting: { outcome = $0 })
        let deadline = site.now + UInt64(write.withinMilliseconds) * 1000
        while outcome == nil, site.now < deadline { site.events.step() }
        switch outcome ?? nil {
        case .done where !write.isRefused, .failed where write.isRefused, .lost where write.isRefused: break
        case let other: run.report(.plan, "\(Plan.Step.write(write))", other.map { "\($0)" } ?? "no answer")
        }
    }

    private func start(_ spec: MachineSpec) {
        run.machine(named: spec.name)?.stop()
        switch starter.start(spec) {
        case .failure(let refusal):
            site.trace("\(spec.name) does not start: \(refusal)")
            result.failedStarts.append("\(spec.name) does not start: \(refusal)")
        case .success(let machine):
            machine.layout = starter.layout(of: spec.disk)
            run.machines.append(machine)
            result.faults["machine with \(spec.client)", default: 0] += 1
            guard spec.fills, let (blocks, isReadOnly) = machine.driver.geometry, !isReadOnly else { return }
            machine.sweep(.write, Array(0..<min(blocks, 1024))[...])
        }
    }

    private var isCalm: Bool {
        !run.isDisrupted && !run.mayLackSpace && run.isClean
            && run.faults.periods(withEffectSince: run.ago(seconds: 1)).isEmpty
    }

    private func runPlanned(_ typed: [String]) {
        guard site.world.checksPlans, isCalm, CommandRisk(of: typed).losesImages else {
            runCommand(typed, timeoutMilliseconds: nil)
            return
        }
        // The command itself may disrupt the cluster, so only faults count afterwards.
        let began = site.now
        PlanOracle(run: run, workstation: workstation).check(
            typed.map(withTrashID), isCalm: { run.faults.periods(withEffectSince: began).isEmpty },
            execute: { runCommand($0, timeoutMilliseconds: nil) })
    }

    @discardableResult
    private func runCommand(_ typed: [String], timeoutMilliseconds: Int?) -> Workstation.Result {
        let words = typed.map(withTrashID), risk = CommandRisk(of: words), wasCalm = isCalm
        let before = (run.isDisrupted, run.mayHaveLostData)
        (run.isDisrupted, run.mayHaveLostData) = (before.0 || risk.disruptsCluster, before.1 || risk.forfeitsData)
        if words.first == "rbd" { run.lastImageCommand = .max }
        let completion = names.begin(words), seconds = wasCalm ? Self.commandSeconds.calm : Self.commandSeconds.troubled
        let ended = workstation.run(words, timeoutMilliseconds: timeoutMilliseconds ?? seconds * 1000)
        let (status, outcome) = (ended.status, DiskNames.Outcome(status: ended.status))
        completion(outcome)
        for machine in run.machines { machine.noteRemovedAttachment() }
        run.lastImageCommand = min(run.lastImageCommand, site.now)
        if outcome == .refused { (run.isDisrupted, run.mayHaveLostData) = before }
        if outcome != .refused, words.starts(with: ["osd", "blocklist"]), words.contains("add") {
            run.hasBlocklistedHost = true
        }
        if outcome != .refused, words.contains("add") {
            run.hasPurgeSchedule = run.hasPurgeSchedule || words.contains("purge-schedule")
            run.hasSchedules = run.hasSchedules || words.contains { $0.hasSuffix("schedule") }
        }
        if status == 0 { result.commands[words.joined(separator: " "), default: 0] += 1 }
        guard status == nil, timeoutMilliseconds == nil, wasCalm, isCalm else { return ended }
        run.report(
            .liveness, "a command does not end: \(words.prefix { !$0.contains("/") }.joined(separator: " "))",
            "\(words)")
        return ended
    }

    /// Replaces `@last` by the entry that the last command has added. Nil unless there is exactly one.
    private func withUndoID(_ words: [String]) -> [String]? {
        struct Entry: Decodable { var id: String }
        let former = formerUndoEntries
        formerUndoEntries = nil
        if site.world.undoes, CommandRisk(of: words).losesImages || words.first == "undo" {
            let output = workstation.run(["undo", "ls", "--format=json"], timeoutMilliseconds: 5000).output
            formerUndoEntries = (JSONDecoder.read(output) as [Entry]?).map { Set($0.map(\.id)) }
        }
        guard words.last == "@last" else { return words }
        guard let former, let added = formerUndoEntries?.subtracting(former), added.count == 1 else { return nil }
        return words.dropLast() + added
    }

    private func withTrashID(_ word: String) -> String {
        struct Entry: Decodable { var id: String }
        guard word.hasSuffix("/@trash"), case let pool = word.dropLast("/@trash".count) else { return word }
        let output = workstation.run(["rbd", "trash", "ls", "\(pool)", "--format=json"], timeoutMilliseconds: 25_000)
            .output
        return "\(pool)/\((JSONDecoder.read(output) as [Entry]?)?.first?.id ?? "0")"
    }

    // MARK: The end

    private func finish() -> RunResult {
        run.faults.endAll()
        run.isEnding = true
        for machine in run.machines { machine.isWorking = false }
        if heals() { readEverything() } else { site.cluster.run(milliseconds: 10_000) }
        data.checkObjects()
        health.checkObjectClients()
        if !run.isDisrupted, let stop = site.cluster.stops.first {
            run.report(.crash, "a daemon has stopped itself", stop)
        }
        result.digest = site.cluster.digest
        result.operations = site.cluster.operations + data.completedRequests
        return result
    }

    private var waitingMachines: [Machine] {
        run.machines.filter { $0.isRunning && !$0.pending.isEmpty && !$0.mayFail }
    }

    private func heals() -> Bool {
        let isExcused = run.isDisrupted || run.mayLackSpace
        let hasHealed = site.cluster.run(seconds: isExcused ? 130 : Self.healingSeconds) { [self] in
            run.isClean && waitingMachines.isEmpty && starter.gateways.allSatisfy(\.isServing)
                && site.cluster.objectClients.allSatisfy { $0.oldestRequestTime == nil }
        }
        guard !hasHealed, !isExcused else { return hasHealed }
        let symptom =
            run.isClean
            ? "requests still wait when the faults have ended"
            : "the cluster does not become clean when the faults have ended"
        run.report(
            .liveness, symptom, "\(waitingMachines.map(\.name)), \(health.last?.report.checks.keys.sorted() ?? [])")
        return false
    }

    /// Each machine reads its disk. Then a new client reads each disk, through the gateways in turn.
    private func readEverything() {
        for machine in run.machines where machine.pending.isEmpty { _ = readsAll(machine) }
        for machine in run.machines { machine.stop() }
        var failures: [String] = []
        func mayFail(_ spec: String) -> Bool { names[spec]?.withImage.contains(where: \.mayFail) != false }
        let specs = names.specs.filter { !mayFail($0) || names[$0]?.wasUndone == true }
        for index in 0..<(specs.isEmpty ? 0 : max(specs.count, site.world.gateways)) {
            var spec = MachineSpec()
            (spec.name, spec.disk, spec.gateway) = ("reader", specs[index % specs.count], index % site.world.gateways)
            switch starter.start(spec) {
            case .failure(let refusal):
                if !mayFail(spec.disk) { failures.append("host\(spec.gateway) does not open \(spec.disk): \(refusal)") }
            case .success(let reader):
                if !readsAll(reader), !mayFail(spec.disk) {
                    failures.append("host\(spec.gateway) does not read \(spec.disk)")
                }
                reader.stop()
            }
        }
        site.cluster.run(milliseconds: failures.isEmpty ? 6000 : 30_000)
        if run.isClean { space.checkAtRest() }
        guard let failure = failures.first else { return }
        health.gatewayFailed(failure)
        if !run.isDisrupted, !run.mayLackSpace {
            run.report(.liveness, "a new client gets no disk when the faults have ended", failure)
        }
    }

    private func readsAll(_ machine: Machine) -> Bool {
        var isDone = false
        let blocks = machine.disk.history.usedBlocks
        machine.sweep(.read, (blocks.isEmpty ? [0] : blocks)[...]) { isDone = true }
        return site.cluster.run(seconds: 60) { isDone }
    }
}
