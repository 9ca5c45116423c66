import Messenger
import Scenarios
import Simulation

/// Begins and ends the faults of a plan, and remembers them.
final class FaultInjector {
    /// A fault with its times, in microseconds.
    final class Period {
        let fault: Fault
        let start: UInt64
        /// The connection of a lost flow.
        let flow: UInt16?
        fileprivate(set) var end: UInt64?

        init(_ fault: Fault, start: UInt64, flow: UInt16?) {
            (self.fault, self.start, self.flow) = (fault, start, flow)
        }

        /// Whether it may still have delayed something at that time.
        func hasEffect(since time: UInt64) -> Bool {
            end.map { $0 + UInt64(fault.backoffSeconds + 1) * 1_000_000 >= time } ?? true
        }
    }

    private static let osdPorts: ClosedRange<UInt16> = 6800...7568
    private static let largestPacket = 1400

    private unowned let site: Site
    private let gateways: [Gateway]
    private(set) var periods: [Period] = []
    private var active: [Period] = []
    private var networkFaults: [Fault] = []
    private var lostFlows: [UInt16] = []

    init(_ site: Site, _ gateways: [Gateway]) {
        (self.site, self.gateways) = (site, gateways)
        supervise()
    }

    private func supervise() {
        apply()
        site.events.after(10_000_000) { [self] in supervise() }
    }

    func periods(withEffectSince time: UInt64) -> [Period] { periods.filter { $0.hasEffect(since: time) } }

    @discardableResult
    func begin(_ fault: Fault, flow: UInt16?) -> Period {
        let period = Period(fault, start: site.now, flow: flow)
        periods.append(period)
        active.append(period)
        site.trace("-- \(Plan.Step.fault(fault))")
        let gateway = gateways.indices.contains(fault.host) ? gateways[fault.host] : nil
        switch fault.kind {
        case .handover: gateway?.handOver()
        case .stoppedGateway: gateway?.stop()
        case .deadGateway: gateway?.kill()
        case .brokenConnection: site.cluster.network.cutRandomConnection()
        case .powerLoss:
            gateway?.kill(isPowerCut: true)
            site.hosts[fault.host].reboot()
        default: break
        }
        if fault.restartsOSDs { site.osds(onHost: fault.host).forEach(site.cluster.killOSD) }
        apply()
        site.events.after(UInt64(fault.seconds) * 1_000_000) { [self] in end(period) }
        return period
    }

    func endAll() { active.forEach(end) }

    private func end(_ period: Period) {
        guard period.end == nil else { return }
        period.end = site.now
        active.removeAll { $0 === period }
        site.trace("-- end of \(Plan.Step.fault(period.fault))")
        apply()
    }

    private func has(_ kinds: Fault.Kind..., on host: Int) -> Bool {
        active.contains { kinds.contains($0.fault.kind) && $0.fault.hosts.contains(host) }
    }

    /// Brings everything into the state that the active faults give.
    private func apply() {
        let (cluster, network) = (site.cluster, site.cluster.network)
        for (index, host) in site.hosts.enumerated() {
            host.clockError =
                site.skippedSeconds + (has(.wrongClock, on: index) ? (index.isMultiple(of: 2) ? 7200 : -7200) : 0)
            for daemon in site.daemons(onHost: index) {
                let isStalled =
                    has(.stall, on: index) || daemon == Site.entity(ofGateway: index) && has(.stalledGateway, on: index)
                isStalled ? network.stall(daemon) : network.resume(daemon)
            }
            for osd in site.osds(onHost: index) {
                let isFirst = osd == site.osds(onHost: index).lowerBound
                let states: [(Fault.Kind, SimulatedCluster.DiskState)] = [
                    (.hangingDisk, .hanging), (.slowDisk, .slow), (.fullDisk, .full),
                ]
                cluster.setDisk(osd, to: states.first { isFirst && has($0.0, on: index) }?.1 ?? .healthy)
                let mayRun = !has(.powerLoss, on: index) && !(isFirst && has(.deadOSD, .twoDeadOSDs, on: index))
                cluster.setOSD(osd, running: mayRun)
            }
            if index < site.world.monitors {
                cluster.setMonitor(index, running: !has(.powerLoss, .deadMonitor, on: index))
            }
            if index < gateways.count, !has(.powerLoss, .deadGateway, .stoppedGateway, on: index) {
                gateways[index].start()
            }
        }
        networkFaults = active.map(\.fault).filter {
            $0.kind.isOfNetwork || $0.kind.isOfMachines || $0.kind == .powerLoss
        }
        lostFlows = active.compactMap(\.flow)
        network.filter = networkFaults.isEmpty ? nil : { [unowned self] in verdict(on: $0) }
        network.quality =
            site.world.hasRooms || !networkFaults.isEmpty
            ? { [unowned self] in quality(from: $0, to: $1) } : { _, _ in LinkQuality() }
    }

    private func quality(from: Entity, to: Entity) -> LinkQuality {
        let (from, to) = (site.host(of: from), site.host(of: to))
        let kinds = networkFaults.filter { from != to && ($0.host == from || $0.host == to) }.map(\.kind)
        let isFar = site.world.hasRooms && from.map { $0 / 2 } != to.map { $0 / 2 }
        return LinkQuality(
            delayMicroseconds: kinds.contains(.slowLink) ? 20_000 : isFar ? 2000 : 0,
            lossPercent: kinds.contains(.packetLoss) ? 5 : 0)
    }

    private func verdict(on packet: Packet) -> Packet.Verdict {
        let (from, to) = (site.host(of: packet.from), site.host(of: packet.to))
        guard from != to else { return .pass }
        var verdict = Packet.Verdict.pass
        for fault in networkFaults {
            let isOfHost = from == fault.host || to == fault.host
            let isFiltered =
                from == fault.host && to != nil && packet.isToListener && Self.osdPorts.contains(packet.port)
            switch fault.kind {
            case .cut where isOfHost && (from == fault.other || to == fault.other): return .drop
            case .oneWayCut where from == fault.host && to == fault.other: return .drop
            case .pulledCable where isOfHost, .powerLoss where isOfHost: return .drop
            case .wrongMTU where isOfHost && packet.bytes > Self.largestPacket: return .drop
            case .machineOutage where site.isMachine(packet.from) || site.isMachine(packet.to): return .drop
            case .lostFlow where lostFlows.contains(packet.flow): return .drop
            case .firewallRejects where isFiltered: verdict = .reject
            case .firewallResets where isFiltered: verdict = .reset
            // The host's own packets arrive, but the answers go to the other machine.
            case .duplicateAddress where isOfHost: verdict = to == fault.host ? .reset : .drop
            default: break
            }
        }
        return verdict
    }
}
