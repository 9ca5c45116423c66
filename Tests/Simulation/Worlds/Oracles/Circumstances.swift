import ClusterMap
import Protocol
import Scenarios
import Simulation
import Wire

/// What has really happened in a run, and what the oracles have found. Times are microseconds.
final class Circumstances {
    static let second: UInt64 = 1_000_000

    let site: Site
    let faults: FaultInjector
    var machines: [Machine] = []
    /// A command may have stopped clients or recovery on purpose.
    var isDisrupted = false
    /// A command may have given up acknowledged writes.
    var mayHaveLostData = false
    var hasBlocklistedHost = false
    /// Schedules may take and remove snapshots, or empty the trash.
    var (hasSchedules, hasPurgeSchedule) = (false, false)
    /// The plan is over, and no client begins new work.
    var isEnding = false
    /// When a command on images last ran. It is in the future while one does.
    var lastImageCommand: UInt64 = 0
    private var symptoms: Set<String> = []
    /// Gets the first finding of each symptom.
    private let found: (Finding) -> Void
    /// The faults that began when all PGs were clean.
    private var cleanStarts: [FaultInjector.Period] = []
    private var lastInactive: [PGID: UInt64] = [:]
    private(set) var lastUnclean: UInt64 = 0
    /// When all PGs were last active, and clean.
    private(set) var lastAvailable: UInt64 = 0
    private(set) var lastClean: UInt64 = 0

    init(_ site: Site, _ faults: FaultInjector, found: @escaping (Finding) -> Void) {
        (self.site, self.faults, self.found) = (site, faults, found)
    }

    var now: UInt64 { site.now }
    var map: OSDMap { site.cluster.newestMap }

    func machine(named name: String) -> Machine? { machines.last { $0.spec.name == name } }

    func ago(seconds: UInt64) -> UInt64 { now - min(now, seconds * Self.second) }

    func report(_ oracle: Finding.Oracle, _ symptom: String, _ detail: @autoclosure () -> String) {
        let finding = Finding(oracle, symptom, "at \(now / Self.second) s, \(detail())")
        guard symptoms.insert(finding.symptom).inserted else { return }
        found(finding)
        site.trace("!! \(finding)")
    }

    // MARK: PGs

    /// Call this every second.
    func samplePGs() {
        let states = site.cluster.pgStates
        for pg in map.poolsInOrder.flatMap(\.groups) {
            let state = states[pg] ?? []
            if !state.contains(.active) || state.contains(.recoveryUnfound) { lastInactive[pg] = now }
            if !state.contains(.clean) { lastUnclean = now }
        }
        if !lastInactive.values.contains(now) { lastAvailable = now }
        if lastUnclean != now { lastClean = now }
    }

    var isClean: Bool { lastUnclean < ago(seconds: 2) }

    func inactivePGs(since time: UInt64) -> Set<PGID> { Set(lastInactive.filter { $0.value >= time }.keys) }

    // MARK: Faults

    func begin(_ fault: Fault) {
        let flows = fault.kind == .lostFlow ? machine(named: fault.machine)?.driver.flows ?? [] : []
        let flow = flows.isEmpty ? nil : flows[fault.connection % flows.count]
        let (wasClean, period) = (isClean, faults.begin(fault, flow: flow))
        if wasClean { cleanStarts.append(period) }
        guard fault.kind == .handover else { return }
        for machine in machines where machine.gateways.contains(fault.host) {
            for request in machine.pending { request.wasHandedOver = true }
        }
    }

    /// The fault that lasts, if it has met a healthy cluster, and no other has had an effect since.
    var soleFault: FaultInjector.Period? {
        guard !isDisrupted, let period = cleanStarts.last(where: { $0.end == nil && $0.fault.kind != .handover }) else {
            return nil
        }
        return faults.periods(withEffectSince: period.start).allSatisfy { $0 === period || $0.fault.kind == .handover }
            ? period : nil
    }

    /// True if a majority of the monitors is on hosts that a fault leaves alone.
    func keepsQuorum(despite fault: Fault) -> Bool {
        let affected = fault.kind.hasOtherHost ? [min(fault.host, fault.other)] : [fault.host]
        return affected.count { $0 < site.world.monitors } * 2 < site.world.monitors
    }

    var mayLackSpace: Bool {
        site.world.diskMebibytes < World().diskMebibytes || faults.periods.contains { $0.fault.kind == .fullDisk }
    }

    func hasOccurred(_ kind: Fault.Kind) -> Bool { faults.periods.contains { $0.fault.kind == kind } }
}
