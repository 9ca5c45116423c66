import Protocol
import Scenarios
import Wire

/// Judges how long requests wait. Times are seconds.
struct WaitOracle {
    /// The surviving hosts may pause so long for the fault of another.
    private static let failover: UInt64 = 15
    private static let failoverFromHangingDisk: UInt64 = 45
    /// A client's timeout, and then a takeover from a dead gateway.
    private static let machineLimit: UInt64 = 90

    let run: Circumstances

    /// Call this every second.
    func check() {
        guard !run.isDisrupted else { return }
        checkObjectClients()
        for machine in run.machines where machine.isRunning {
            if let oldest = machine.pending.first?.startTime, oldest < run.ago(seconds: Self.machineLimit) {
                checkLiveness(of: machine)
            }
        }
    }

    /// True for a fault of links that the cluster need not overcome. It never gives up a pool's only copy for one.
    private func mayOutlast(_ fault: Fault) -> Bool {
        let isolatesHost = [.firewallRejects, .firewallResets, .wrongMTU].contains(fault.kind)
        guard run.map.supports(.brokenLinks) else { return isolatesHost || [.cut, .oneWayCut].contains(fault.kind) }
        return isolatesHost && run.map.poolsInOrder.contains { $0.size == 1 }
    }

    /// The first pool survives the loss of any one host.
    private func checkObjectClients() {
        guard let period = run.soleFault, case let fault = period.fault,
            ![.twoDeadOSDs, .fullDisk].contains(fault.kind),
            run.keepsQuorum(despite: fault), !run.mayLackSpace, !mayOutlast(fault)
        else { return }
        let limit = fault.kind == .hangingDisk ? Self.failoverFromHangingDisk : Self.failover
        for (client, oldest) in run.site.cluster.objectClients {
            guard let oldest, max(oldest, period.start) < run.ago(seconds: limit), let host = run.site.host(of: client),
                !fault.hosts.contains(host)
            else { continue }
            run.report(
                .liveness, "a host without a fault waits during \(fault.kind)", "\(client) has waited for \(limit) s")
        }
    }

    /// Whether a fault may have kept the machine from all its gateways, or these from an OSD or the monitors.
    private func mayBeCutOff(_ machine: Machine, since time: UInt64) -> Bool {
        let faults = run.faults.periods(withEffectSince: time).map(\.fault)
        let reaching = faults.filter { ![.slowDisk, .deadOSD, .twoDeadOSDs, .wrongClock, .handover].contains($0.kind) }
        return reaching.count > 1
            || reaching.contains { fault in
                fault.kind == .brokenConnection || mayOutlast(fault)
                    || !run.keepsQuorum(despite: fault) && !fault.kind.isOfGateway
                    || machine.gateways.allSatisfy(fault.separatesMachines)
            }
    }

    private func hasExcuse(_ machine: Machine, since time: UInt64) -> Bool {
        run.mayLackSpace || machine.mayFail || mayBeCutOff(machine, since: time)
    }

    private func checkLiveness(of machine: Machine) {
        let since = run.ago(seconds: Self.machineLimit)
        // Each peering makes PGs inactive for a moment.
        guard !hasExcuse(machine, since: since), run.inactivePGs(since: since).isEmpty else { return }
        let state = machine.driver.isConnected ? "waits" : "cannot reconnect"
        run.report(
            .liveness, "a machine \(state) although all PGs are active",
            "\(machine.name) has waited for \(Self.machineLimit) s")
    }
}
