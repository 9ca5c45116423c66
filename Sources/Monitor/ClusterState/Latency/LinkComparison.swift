import ClusterMap
import Protocol
import Wire

/// Finds the machines whose links lose or delay packets, from the reports of both ends.
///
/// A machine is blamed if its paths to several others are bad, while the paths among the others are good. Any other
/// fault is reported for its path, because either end may be the cause.
package struct LinkComparison {
    /// One direction between two machines.
    package struct Path: Hashable {
        package var from: String
        package var to: String
    }

    /// The traffic of some paths in the whole window, and in its newest second.
    private struct Sums {
        var window = LinkTraffic()
        var newest = LinkTraffic()
        /// The traffic of the worst path, by retransmissions and then by delay.
        var worst = LinkTraffic()

        mutating func add(_ path: LinkTraffic, newest: LinkTraffic?) {
            window += path
            self.newest += newest ?? LinkTraffic()
            if (path.retransmitted, path.delayedShare, path.segments) > (
                worst.retransmitted, worst.delayedShare, worst.segments
            ) {
                worst = path
            }
        }
    }

    private struct Machine {
        var sent = Sums()
        var received = Sums()

        var traffic: LinkTraffic { sent.window + received.window }
    }

    /// The traffic of the last seconds, the current one last.
    private var seconds: [[Path: LinkTraffic]] = [[:]]
    private var machines: [String: Suspicion] = [:]
    private var paths: [Path: Suspicion] = [:]

    private static let windowSeconds = 6
    /// The share of retransmissions at which a link becomes slow, and stays slow. Congestion alone causes some.
    private static let minLoss = (onset: 0.015, saturated: 0.04, lasting: 0.005)
    /// Above these rates in segments per second, a machine's own traffic may explain loss and delay.
    private static let saturation = (loss: 30_000.0, delay: 2000.0)
    private static let factor = 5.0

    subscript(machine: String) -> Suspicion? { machines[machine] }

    /// The slow paths that have no slow machine at either end.
    package var unexplainedPaths: [(path: Path, symptom: SlowSymptom)] {
        paths.compactMap { path, suspicion in
            guard suspicion.isPersistent, let symptom = suspicion.symptom, self[path.from]?.isSlow != true,
                self[path.to]?.isSlow != true
            else { return nil }
            return (path, symptom)
        }
    }

    mutating func record(_ links: [LatencyReport.Link], of osd: OSDID, in map: OSDMap, wasSlow: () -> Bool) {
        guard let record = map.osds[osd], let from = record.machine else { return }
        if machines[from] == nil { machines[from] = Suspicion(wasSlow: record.slowStage != nil && wasSlow()) }
        for link in links {
            guard let peer = map.osds[link.peer], peer.isMeasured, let to = peer.machine, to != from else { continue }
            seconds[seconds.count - 1][Path(from: from, to: to), default: LinkTraffic()] += LinkTraffic(link)
        }
    }

    /// Ends a second.
    mutating func evaluate() {
        let window = seconds.reduce(into: [Path: LinkTraffic]()) { $0.merge($1, uniquingKeysWith: +) }
        let newest = seconds[seconds.count - 1]
        seconds = seconds.suffix(Self.windowSeconds - 1) + [[:]]
        var sums: [String: Machine] = [:]
        for (path, traffic) in window {
            sums[path.from, default: Machine()].sent.add(traffic, newest: newest[path])
            sums[path.to, default: Machine()].received.add(traffic, newest: newest[path])
        }
        let total = window.values.reduce(LinkTraffic(), +)
        for (name, suspicion) in machines {
            let machine = sums[name] ?? Machine()
            machines[name]?.add(Self.observe(machine, others: total - machine.traffic, isSlow: suspicion.isSlow))
        }
        let before = paths
        paths = [:]
        for (path, traffic) in window where self[path.from]?.isSlow != true && self[path.to]?.isSlow != true {
            var suspicion = before[path] ?? Suspicion(wasSlow: false)
            let load = max(sums[path.from]?.traffic.segments ?? 0, sums[path.to]?.traffic.segments ?? 0)
            if let symptom = Self.symptom(of: traffic, load: load, isSlow: suspicion.isSlow) {
                let isCurrent = Self.shows(symptom, newest[path] ?? LinkTraffic(), lateReports: traffic.lateReports)
                suspicion.add(isCurrent ? .slow(symptom) : .unclear)
            } else {
                suspicion.add(.fast)
            }
            if suspicion.symptom != nil { paths[path] = suspicion }
        }
    }

    private static func observe(_ machine: Machine, others: LinkTraffic, isSlow: Bool) -> Suspicion.Observation {
        var observation = Suspicion.Observation.fast
        let traffic = machine.traffic
        for side in [machine.sent, machine.received] {
            guard let symptom = symptom(of: side.window, others: others, load: traffic.segments, isSlow: isSlow) else {
                continue
            }
            if isSlow { return .slow(symptom) }
            let rest = side.window - side.worst
            let hasSeveralBadPaths = Self.symptom(of: rest, others: others, load: 0, isSlow: true) != nil
            if hasSeveralBadPaths, others.segments > 0, shows(symptom, side.newest, lateReports: traffic.lateReports) {
                return .slow(symptom)
            }
            observation = .unclear
        }
        return observation
    }

    /// What is wrong with the traffic of a window. `load` is the number of all segments of the machine.
    private static func symptom(of traffic: LinkTraffic, others: LinkTraffic = .init(), load: Double, isSlow: Bool)
        -> SlowSymptom?
    {
        let rate = load / Double(windowSeconds)
        let limit = rate >= saturation.loss ? minLoss.saturated : isSlow ? minLoss.lasting : minLoss.onset
        if traffic.loss >= max(limit, factor * others.loss) { return .packetLoss(share: traffic.loss) }
        guard rate < saturation.delay, traffic.delayedShare > max(0.5, factor * others.delayedShare) else { return nil }
        return .delay(milliseconds: traffic.meanDelay)
    }

    /// Whether the newest second has the symptom too, so that a short outage counts only once. Loss counts only if it
    /// has delayed heartbeats.
    private static func shows(_ symptom: SlowSymptom, _ newest: LinkTraffic, lateReports: Double) -> Bool {
        if case .packetLoss = symptom { newest.retransmitted > 0 && lateReports > 0 } else { newest.delayedShare > 0 }
    }
}
