import ClusterMap
import Protocol
import Wire

/// Who reaches whom, as OSDs, their probes and clients report it. A link without an entry works.
///
/// Nothing is persisted, because a fault that lasts is reported again. Times are milliseconds of a monotonic clock.
package struct LinkTable {
    package enum Symptom: Hashable, Comparable {
        /// The peer may be hung or overloaded, and the link may lose large packets.
        case noHeartbeats
        /// The peer's kernel does not answer.
        case silentHost
        /// The peer's process has ended, or a firewall or another machine answers for it.
        case refusal
    }

    /// One direction between two OSDs.
    package struct Link: Hashable {
        package let from: OSDID
        package let to: OSDID
        package let symptom: Symptom
    }

    package struct Fault {
        package let link: Link
        package let since: UInt64
        /// The time between its first and its latest report.
        package let duration: UInt64
        /// False while the report may be left over from an outage that has ended.
        let isConfirmed: Bool
    }

    /// The OSDs that a client cannot reach, each with the time of its first report.
    package struct ClientFaults {
        let session: SessionID
        package let name: String
        package var osds: [OSDID: UInt64]
        fileprivate var lastReport: UInt64
    }

    private static let maxClients = 4096
    /// How long a fault is remembered after its far end has gone down.
    private static let restartMilliseconds: UInt64 = 60_000

    package var times = FailureTimeouts()
    private var reports: [OSDID: [Link: (first: UInt64, last: UInt64)]] = [:]
    private var probes: [OSDID: [LinkFault]] = [:]
    private var clients: [SessionID: ClientFaults] = [:]
    /// For an OSD that a fault keeps down: the far end, if that has gone down too, and when it was last reported.
    private var lostEnds: [OSDID: (osd: OSDID, time: UInt64)] = [:]
    /// When each OSD last withdrew a report.
    private var lastWithdrawal: [OSDID: UInt64] = [:]
    /// When the leader last heard each OSD, whether it is up or down.
    package private(set) var lastHeard: [OSDID: UInt64] = [:]

    // MARK: Reports

    package mutating func record(_ statistics: OSDStatistics, now: UInt64) {
        lastHeard[statistics.id] = now
        probes[statistics.id] = statistics.linkFaults.isEmpty ? nil : statistics.linkFaults
    }

    package mutating func record(_ failure: OSDFailure, now: UInt64) {
        let symptom: Symptom =
            failure.evidence == .refused ? .refusal : failure.isHostSilent ? .silentHost : .noHeartbeats
        let link = Link(from: failure.reporter, to: failure.target, symptom: symptom)
        let first = reports[link.to]?[link].flatMap { now < $0.last + lifetime(of: symptom) ? $0.first : nil }
        reports[link.to, default: [:]][link] = (first ?? now, now)
        lastHeard[link.from] = now
    }

    /// The reporter hears the peer again, or at least its host.
    package mutating func withdraw(_ failure: OSDFailure, now: UInt64) {
        lastWithdrawal[failure.reporter] = now
        for symptom: Symptom in failure.isHostSilent ? [.silentHost] : [.silentHost, .noHeartbeats, .refusal] {
            reports[failure.target]?[Link(from: failure.reporter, to: failure.target, symptom: symptom)] = nil
        }
    }

    package mutating func record(_ report: ReachabilityReport, of name: String, in session: SessionID, now: UInt64) {
        let known = clients.removeValue(forKey: session)?.osds ?? [:]
        guard !report.osds.isEmpty, clients.count < Self.maxClients else { return }
        let osds = Dictionary(report.osds.map { ($0, known[$0] ?? now) }, uniquingKeysWith: min)
        clients[session] = ClientFaults(session: session, name: name, osds: osds, lastReport: now)
    }

    /// Call this with every tick. Reports that queued up while the leader was stalled are outdated.
    package mutating func expire(now: UInt64, wasHeldUp: Bool) {
        if wasHeldUp { (reports, clients) = ([:], [:]) }
        reports = reports.compactMapValues { links in
            let current = links.filter { now < $1.last + lifetime(of: $0.symptom) }
            return current.isEmpty ? nil : current
        }
        clients = clients.filter { now < $1.lastReport + 2 * ReachabilityReport.period }
    }

    /// Forgets the links of OSDs that went up or down.
    mutating func handleMapChange(_ changed: [OSDID], from before: OSDMap, to after: OSDMap) {
        let osds = Set(changed.filter { before.incarnation(of: $0) != after.incarnation(of: $0) })
        for osd in changed where after.osds[osd] == nil {
            (lastHeard[osd], lastWithdrawal[osd], probes[osd], lostEnds[osd]) = (nil, nil, nil, nil)
        }
        guard !osds.isEmpty else { return }
        for osd in osds.sorted() {
            lostEnds[osd] = nil
            for (link, report) in reports.removeValue(forKey: osd) ?? [:] where !before.isUp(link.from) {
                // An OSD that was not heard after the first report has failed. The link may be intact.
                guard lastHeard[osd] ?? 0 > report.first else { continue }
                lostEnds[link.from] = (osd, max(report.last, lostEnds[link.from]?.time ?? 0))
            }
        }
        reports = reports.mapValues { $0.filter { !osds.contains($0.key.from) } }
    }

    private func lifetime(of symptom: Symptom) -> UInt64 {
        switch symptom {
        case .noHeartbeats: times.reportLifetime
        case .silentHost: times.deadHostReportLifetime
        case .refusal: times.refusalLifetime
        }
    }

    // MARK: Queries

    /// The current faults, in order.
    package func faults(now: UInt64) -> [Fault] { reports.keys.sorted().flatMap { faults(to: $0, now: now) } }

    func faults(to osd: OSDID, now: UInt64) -> [Fault] {
        (reports[osd] ?? [:]).filter { now < $1.last + lifetime(of: $0.symptom) }.map { link, report in
            let duration = report.last - report.first
            return Fault(
                link: link, since: report.first, duration: duration,
                isConfirmed: link.symptom == .noHeartbeats || duration >= times.deadHostConfirmation)
        }.sorted { ($0.link.from, $0.link.symptom) < ($1.link.from, $1.link.symptom) }
    }

    /// The addresses at which the probes of this OSD fail.
    package func probeFaults(of osd: OSDID) -> [LinkFault] { probes[osd] ?? [] }

    package var clientFaults: [ClientFaults] { clients.sorted { $0.key < $1.key }.map(\.value) }

    /// True if the OSD runs, and not all `gateways` have reported it.
    package func mayBeReached(_ osd: OSDID, byOneOf gateways: Int, now: UInt64) -> Bool {
        let reporters = Set(clients.values.filter { $0.osds[osd] != nil && $0.name.contains("nbd@") }.map(\.name))
        return max(1, reporters.count) < gateways && isAlive(osd, since: 0, now: now)
    }

    /// True if the OSD had a fault with one that has just gone down, and may come back.
    func mayAwaitRestart(_ osd: OSDID, in map: OSDMap, now: UInt64) -> Bool {
        lostEnds[osd].map { !map.isUp($0.osd) && now < $0.time + Self.restartMilliseconds } ?? false
    }

    /// True if one of the OSD's links has just begun to work again. The other direction needs a moment longer.
    func hasJustRecovered(_ osd: OSDID, now: UInt64) -> Bool {
        lastWithdrawal[osd].map { now < $0 + times.refusalLifetime } ?? false
    }

    /// True if the OSD has run at this time or later, and still reports.
    package func isAlive(_ osd: OSDID, since time: UInt64, now: UInt64) -> Bool {
        lastHeard[osd].map { $0 >= time && now < $0 + times.longestReportInterval } ?? false
    }
}
