import Reports
import Scenarios
import Simulation
import Wire

/// Judges the diagnosis of a fault that lasts: it must lead with that fault, and with what it does to clients.
struct DiagnosisOracle {
    private let run: Circumstances
    private let fault: Fault

    /// The problems that faults cause. Commands cause others, such as a displaced client.
    private static let problemsOfFaults = ["availability", "requests", "monitors", "gateways", "MON_CLOCK_SKEW"]

    init(_ run: Circumstances, _ fault: Fault) { (self.run, self.fault) = (run, fault) }

    func check(_ report: HealthReport) {
        let problems = report.diagnosis ?? []
        let unexplained = Set(report.checks.keys).subtracting(problems.flatMap(\.checks))
        if !unexplained.isEmpty { run.report(.health, "the diagnosis leaves out a check", "\(unexplained.sorted())") }
        // An OSD that has been replaced is no problem any more.
        guard let first = problems.first(where: { Self.problemsOfFaults.contains($0.id) }) else { return }
        let text = "\(first.summary) \(first.cause)"
        if !namesFault(first.cause.lowercased()) {
            run.report(.health, "the diagnosis does not lead with \(fault.kind)", text)
        }
        if !effects.contains(first.effect) {
            run.report(.health, "the diagnosis gives \(fault.kind) the effect \(first.effect)", text)
        }
    }

    private func namesFault(_ cause: String) -> Bool {
        let site = run.site, hosts = fault.hosts.map { site.hosts[$0].name }
        let osds = fault.hosts.map { "osd.\(site.osds(onHost: $0).lowerBound)" }
        let isHostDown = hosts.contains { cause.hasPrefix("host \($0) is down") }
        let names = hosts + fault.hosts.flatMap { [site.hosts[$0].address] + site.osds(onHost: $0).map { "osd.\($0)" } }
        return switch fault.kind {
        case .powerLoss, .pulledCable, .stall: isHostDown
        case .deadOSD, .twoDeadOSDs:
            fault.hosts.allSatisfy { namesDeadOSD(on: $0, cause) }
        case .hangingDisk:
            cause.contains("disk of \(hosts[0]) hangs") || cause.hasPrefix("\(osds[0]) on \(hosts[0]) is slow")
        case .slowDisk: cause.hasPrefix("\(osds[0]) on \(hosts[0]) is slow")
        case .deadMonitor: cause.hasPrefix("mon.") && cause.contains(site.hosts[fault.host].address)
        case .deadGateway, .stalledGateway: cause.hasPrefix("gateway \(hosts[0])")
        case .wrongClock: cause.contains("clock")
        default:
            // The monitors cannot tell a host that they do not hear from one that is down.
            isHostDown
                || (cause.contains("network") || cause.contains("cut off")) && names.contains(where: cause.contains)
        }
    }

    /// Without proof of its end, a host's only daemon looks the same as a host that is down.
    private func namesDeadOSD(on host: Int, _ cause: String) -> Bool {
        let (site, osds) = (run.site, run.site.osds(onHost: host))
        let saysHostIsDown = cause.split(separator: " down").contains {
            $0.contains(#/\bhosts? /#) && $0.contains(site.hosts[host].name)
        }
        guard saysHostIsDown else { return cause.contains("osd.\(osds.lowerBound)") && cause.contains(" down") }
        return osds.count == 1 && host >= max(site.world.monitors, site.world.gateways)
            && run.map.osds[OSDID(Int32(osds.lowerBound))]?.isKnownDead == false
    }

    /// What may be said, given the true state of the PGs and the machines.
    private var effects: ClosedRange<HealthProblem.Effect> {
        if run.lastAvailable < run.ago(seconds: 30) { return .clientsStopped ... .clientsStopped }
        let hasStoppedOSD =
            [.deadOSD, .twoDeadOSDs, .powerLoss].contains(fault.kind) && run.lastClean < run.ago(seconds: 30)
        let least: HealthProblem.Effect = hasStoppedOSD || fault.kind == .deadMonitor ? .redundancyReduced : .advice
        let leavesClients: [Fault.Kind] = [.deadOSD, .twoDeadOSDs, .deadMonitor, .wrongClock]
        let isServing = leavesClients.contains(fault.kind) && run.inactivePGs(since: run.ago(seconds: 40)).isEmpty
        return least...(isServing && !run.mayLackSpace ? .redundancyReduced : .clientsStopped)
    }
}
