import CRUSH
import ClusterMap
import Messenger
import Protocol
import Reports
import Wire

/// A fault that lasts so long that health must report it.
public enum LastingFault: CaseIterable, Sendable {
    /// Only the gateways cannot reach an OSD.
    case blockedPort
    /// Only an OSD's answers to the gateways are lost.
    case lostReplies
    /// The gateways reach nothing.
    case isolatedGateways
    case hangingDisks
    case fullDisks
    case deadOSDs
    case pausedOSDs

    /// The health check that must name it.
    var check: String {
        switch self {
        case .blockedPort, .lostReplies, .hangingDisks, .deadOSDs, .pausedOSDs: "CLIENT_REQUESTS_WAIT"
        case .isolatedGateways: "GATEWAY_DOWN"
        case .fullDisks: "CLIENT_REQUESTS_FAIL"
        }
    }

    /// The effect with which the diagnosis must begin, and words of its cause.
    var diagnosis: (effect: HealthProblem.Effect, cause: String) {
        switch self {
        case .blockedPort, .lostReplies: (.clientsStopped, "osd.")
        case .isolatedGateways: (.redundancyReduced, "not report")
        case .hangingDisks: (.clientsStopped, "isks")
        case .fullDisks: (.clientsStopped, "full")
        case .deadOSDs: (.clientsStopped, "is down")
        case .pausedOSDs: (.clientsStopped, "The OSDs are paused")
        }
    }
}

extension SimulatedCluster {
    /// Begins with HEALTH_OK, injects the fault, and ends it again. Returns the problems. There are none if health
    /// names the fault in time, and is OK afterwards.
    public func check(_ fault: LastingFault) throws -> [String] {
        defer { events.clear() }
        for gateway in gateways { gateway.isRegistered = true }
        if let checks = checks(after: 60) { return ["before the fault, health shows \(checks)"] }
        run(milliseconds: 6000)
        inject(fault)
        run(milliseconds: 100_000)
        let reported = healthChecks
        var problems =
            reported?.contains(fault.check) == true ? [] : ["health shows \(reported ?? []), not \(fault.check)"]
        let (first, expected) = (healthReport?.diagnosis?.first, fault.diagnosis)
        if first?.effect != expected.effect || first?.cause.contains(expected.cause) != true {
            problems.append("the diagnosis begins with \(first.map { "\($0.effect): \($0.cause)" } ?? "nothing")")
        }
        for disk in disks { disk?.device.heldBack = 0..<0 }
        administrator.command("osd unset", ["key": "pause"])
        try endFaults()
        if let checks = checks(after: 90) { problems.append("after the fault, health shows \(checks)") }
        return healthRule.violations + workload.violations + problems
    }

    private func inject(_ fault: LastingFault) {
        let names = gateways.map(\.identity.entity), daemons = existing.map { Entity.osd(OSDID(Int32($0))) }
        let primary = primaryPGs.first.flatMap { newestMap.placement(of: $0.group).acting.first } ?? OSDID(0)
        switch fault {
        case .blockedPort: for name in names { network.block(from: name, to: .osd(primary)) }
        case .lostReplies: for name in names { network.block(from: .osd(primary), to: name) }
        case .isolatedGateways:
            for name in names { for daemon in daemons + monitorEntities { network.block(from: name, to: daemon) } }
        case .hangingDisks: for disk in disks { disk?.device.heldBack = 0..<UInt64.max }
        case .fullDisks: for disk in disks { disk?.device.isOutOfSpace = true }
        case .deadOSDs: existing.dropFirst().forEach(killOSD)
        case .pausedOSDs: administrator.command("osd set", ["key": "pause"])
        }
    }

    /// The names of the failing checks; nil if the monitors do not answer.
    private var healthChecks: [String]? { healthReport?.checks.keys.sorted() }

    private var healthReport: HealthReport? {
        let number = administrator.command("health")
        run(milliseconds: 1000)
        return administrator.takeReply(number).flatMap { try? HealthReport(json: $0.output) }
    }

    /// Nil as soon as health is OK. Otherwise, the checks that are left after this time.
    private func checks(after seconds: UInt64) -> [String]? {
        run(seconds: seconds, until: { healthChecks == [] }) ? nil : healthChecks ?? ["no answer"]
    }
}
