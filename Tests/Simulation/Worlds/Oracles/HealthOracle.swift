import ClusterMap
import Protocol
import Reports
import Scenarios
import Simulation
import Wire

/// Judges what health says. Times are seconds.
final class HealthOracle {
    /// How long a machine may wait under HEALTH_OK, if no fault has occurred lately, and otherwise.
    private static let waitLimits: (calm: UInt64, troubled: UInt64) = (45, 100)
    /// The time in which a fault must be named.
    private static let detection: (usual: UInt64, ofSlowDisk: UInt64) = (70, 35)

    private let run: Circumstances
    private var query: (number: UInt64, time: UInt64)?
    private var lastQuery: UInt64 = 0
    private var lastWarning: UInt64 = 0
    /// Since when a pool's rule has found too few OSDs.
    private var unplacedSince: UInt64?
    /// The operations of a slow or hanging disk at each second.
    private var diskOperations: [Int] = []
    /// The last report, and when it was asked for.
    private(set) var last: (report: HealthReport, time: UInt64)?

    init(_ run: Circumstances) { self.run = run }

    private var unplacedPool: Pool? {
        let map = run.map
        return map.poolsInOrder.first { pool in
            map.placements(of: pool).contains { $0.up.count { $0 != .none } < Int(pool.size) }
        }
    }

    /// Call this every second.
    func check() {
        let cluster = run.site.cluster
        unplacedSince = unplacedPool == nil ? nil : unplacedSince ?? run.now
        if let verdict = cluster.rollbackVerdicts.first {
            run.report(.health, "it says that an OSD's machine was rolled back, although none was", verdict)
        }
        if let host = run.soleFault?.fault.host {
            diskOperations.append(cluster.operations(ofDisk: run.site.osds(onHost: host).lowerBound))
        }
        if let (number, time) = query, let reply = cluster.takeReply(number) {
            query = nil
            if let report = try? HealthReport(json: reply.output), time >= run.ago(seconds: 3) {
                if let first = report.diagnosis?.first, first.cause != last?.report.diagnosis?.first?.cause {
                    run.site.trace("diagnosis: \(first.summary) \(first.cause) \(first.remedy)")
                }
                if report.checks.keys.sorted() != last?.report.checks.keys.sorted() {
                    run.site.trace(
                        "health: \(report.checks.sorted { $0.key < $1.key }.map { "\($0) (\($1.summary.message))" })")
                }
                last = (report, time)
                judge(report)
            }
        }
        guard query == nil, lastQuery <= run.ago(seconds: 5) else { return }
        (query, lastQuery) = ((cluster.begin("health"), run.now), run.now)
    }

    private func judge(_ report: HealthReport) {
        if let period = run.soleFault {
            let limit = period.fault.kind == .slowDisk ? Self.detection.ofSlowDisk : Self.detection.usual
            if period.start < run.ago(seconds: limit) { checkNaming(period.fault, report) }
        }
        checkTwins(isReported: report.checks["NVME_HOST_SHARED"] != nil)
        guard report.isSilent else { return lastWarning = run.now }
        if let unplaced = unplacedPool, let unplacedSince, unplacedSince < run.ago(seconds: 20) {
            run.report(.health, "it is OK while a pool's rule finds too few OSDs", "pool \(unplaced.name)")
        }
        // Under an I/O limit, the requests that have waited for a fault need a while to pass.
        guard lastWarning < run.ago(seconds: 10) else { return }
        for machine in run.machines where machine.isRunning { checkWait(of: machine) }
    }

    private func checkTwins(isReported: Bool) {
        if isReported, !run.machines.contains(where: { run.machines.contains(where: $0.isTwin) }) {
            run.report(.health, "it reports two machines with one NQN, although there are none", "")
        }
        // A new controller counts anew, and each path counts alone.
        let calm = run.faults.periods(withEffectSince: run.ago(seconds: 120)).isEmpty && !run.isDisrupted
        for machine in run.machines where !isReported && calm && machine.isRunning && !machine.mayFail {
            let recent = machine.returns.count { (run.ago(seconds: 120)...run.ago(seconds: 15)).contains($0) }
            guard recent >= 3 * machine.gateways.count else { continue }
            run.report(.identity, "two machines with one NQN write in turns, and health does not say so", machine.name)
        }
    }

    private func checkWait(of machine: Machine) {
        guard let oldest = machine.pending.first?.startTime else { return }
        let faults = run.faults.periods(withEffectSince: oldest)
        let limit = faults.isEmpty ? Self.waitLimits.calm : Self.waitLimits.troubled
        // Nobody can know of a request that TCP still holds back, or of a machine whose disk was taken away.
        guard oldest < run.ago(seconds: limit), !machine.mayFail,
            !run.faults.periods(withEffectSince: run.ago(seconds: limit)).contains(where: {
                machine.gateways.contains(where: $0.fault.separatesMachines)
            })
        else { return }
        let state = machine.driver.isConnected ? "waits" : "cannot reconnect"
        run.report(
            .health, "it is OK while a machine \(state)\(circumstance)", "\(machine.name) has waited for \(limit) s")
    }

    private var circumstance: String { run.hasBlocklistedHost ? " after a host's address was on the blocklist" : "" }

    /// A new client has not got a disk from a gateway.
    func gatewayFailed(_ detail: String) {
        guard last?.report.isSilent == true else { return }
        run.report(.health, "it is OK while a gateway cannot serve\(circumstance)", detail)
    }

    private func checkNaming(_ fault: Fault, _ report: HealthReport) {
        guard mustBeNamed(fault), run.keepsQuorum(despite: fault), report.mutes?.isEmpty != false else { return }
        DiagnosisOracle(run, fault).check(report)
        let text = report.checks.values.flatMap { [$0.summary.message] + $0.detail.map(\.message) }.joined(
            separator: " ")
        let names = fault.hosts.flatMap { host in
            run.site.daemons(onHost: host).map(\.description) + [
                run.site.hosts[host].name, run.site.hosts[host].address,
            ]
        }
        guard !names.contains(where: { text.contains($0) }) else { return }
        run.report(
            .health, "it \(report.isSilent ? "is OK during" : "does not name the host of") \(fault.kind)",
            "\(report.checks.keys.sorted())")
    }

    private func mustBeNamed(_ fault: Fault) -> Bool {
        switch fault.kind {
        case .slowDisk:
            // Only a disk in use can be measured.
            let recent = diskOperations.suffix(Int(Self.detection.ofSlowDisk) - 2)
            return zip(recent, recent.dropFirst()).allSatisfy { $1 - $0 >= 5 }
        case .deadMonitor, .wrongClock: return fault.host < run.site.world.monitors
        case .cut, .oneWayCut, .firewallRejects, .firewallResets, .wrongMTU, .duplicateAddress, .pulledCable,
            .powerLoss,
            .stall, .hangingDisk, .deadOSD, .twoDeadOSDs, .deadGateway, .stalledGateway:
            return true
        case .packetLoss, .slowLink, .fullDisk, .stoppedGateway, .handover, .machineOutage, .lostFlow,
            .brokenConnection:
            return false
        }
    }

    /// `HealthRule` has watched the object clients.
    func checkObjectClients() {
        guard let violation = run.site.cluster.falseHealth.first else { return }
        run.report(.health, "it is OK while an object client waits or fails", violation)
    }
}
