import Protocol
import Scenarios
import Wire

/// While PGs are inactive, it lets each machine read a block that does not need them. Times are seconds.
final class IsolationOracle {
    /// Below the timeouts of Linux, after which a machine needs more PGs.
    private static let limit: UInt64 = 20
    /// Fewer than any driver or connection may have in flight.
    private static let mostPending = 8

    private let run: Circumstances
    /// By the number of its machine.
    private var probes: [Int: Request] = [:]

    init(_ run: Circumstances) { self.run = run }

    /// Call this every second.
    func check() {
        let inactive = run.inactivePGs(since: run.now)
        guard !inactive.isEmpty, !run.isDisrupted, !run.mayLackSpace else { return }
        for machine in run.machines where isJudged(machine) {
            if let probe = probes[machine.number], machine.pending.contains(where: { $0 === probe }) {
                judge(probe, of: machine)
            } else if run.now / Circumstances.second % 4 == 0 {
                probes[machine.number] = probe(machine, avoiding: inactive)
            }
        }
    }

    /// True if only OSDs have failed since its oldest request began.
    private func isJudged(_ machine: Machine) -> Bool {
        let since = machine.pending.first?.startTime ?? run.now
        return machine.isRunning && machine.driver.isConnected && !machine.mayFail
            && machine.disk.withImage.allSatisfy(\.isPlain) && run.lastImageCommand < since
            && run.faults.periods(withEffectSince: since).allSatisfy {
                [.deadOSD, .twoDeadOSDs].contains($0.fault.kind)
            }
    }

    private func probe(_ machine: Machine, avoiding inactive: Set<PGID>) -> Request? {
        // A write may need a takeover, and reads wait behind that.
        guard let layout = machine.layout, let size = machine.driver.geometry?.blocks, size > 0,
            machine.pending.count < Self.mostPending, machine.pending.allSatisfy({ $0.kind == .read })
        else { return nil }
        let block = run.site.dice.number(in: 0...size - 1)
        guard layout.groups(of: block..<block + 1, in: run.map).isDisjoint(with: inactive) else { return nil }
        machine.submit(.read, block..<block + 1, reporting: { _ in })
        return machine.pending.last
    }

    private func judge(_ probe: Request, of machine: Machine) {
        let inactive = run.inactivePGs(since: probe.startTime)
        guard probe.startTime < run.ago(seconds: Self.limit), !probe.wasRepeated,
            machine.layout?.groups(of: probe.blocks, in: run.map).isDisjoint(with: inactive) == true
        else { return }
        let hasAbandoned = run.machines.contains {
            $0.spec.client == .nvme && $0.pending.contains(where: \.wasRepeated)
        }
        run.report(
            .isolation,
            "a read waits for a PG that it does not need\(hasAbandoned ? ", after NVMe has abandoned requests" : "")",
            "\(machine.name), while \(inactive.sorted()) are inactive")
    }
}
