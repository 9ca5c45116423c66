import CRUSH
import ClusterMap
import Protocol
import Wire

/// One incarnation of an OSD's daemon.
package struct OSDIncarnation: Hashable, Comparable {
    package var id: OSDID
    package var incarnation: UInt64

    package init(id: OSDID, incarnation: UInt64) { (self.id, self.incarnation) = (id, incarnation) }

    package static func < (left: OSDIncarnation, right: OSDIncarnation) -> Bool {
        left.id == right.id ? left.incarnation < right.incarnation : left.id < right.id
    }
}

/// Decides which OSDs are down, from their sessions with the leader and from the `LinkTable`. Nothing is persisted.
///
/// An OSD has failed if the leader and enough of its peers miss it. A fault between OSDs that both run is that of a link,
/// and `LinkCover` chooses the side that goes. Only a proof from the OSD's own host makes a verdict certain.
package struct FailureDetector {
    /// The decision that an incarnation must be marked down.
    package struct Verdict: Hashable {
        package var incarnation: OSDIncarnation
        package var reason: String
        /// Whether the OSD's process has certainly ended.
        package var isCertain = false
        /// Whether the OSD reported this itself.
        package var isFromOSD = false

        package init(incarnation: OSDIncarnation, reason: String, isCertain: Bool = false, isFromOSD: Bool = false) {
            (self.incarnation, self.reason, self.isCertain, self.isFromOSD) = (
                incarnation, reason, isCertain, isFromOSD
            )
        }
    }

    /// The leader's state that a decision depends on.
    package struct Context {
        let map: OSDMap
        let pgs: PGTable
        let watch: OSDTracker
        let now: UInt64

        package init(_ map: OSDMap, _ pgs: PGTable, _ watch: OSDTracker, now: UInt64) {
            (self.map, self.pgs, self.watch, self.now) = (map, pgs, watch, now)
        }

        /// False if the OSD has stopped reporting. A new leader has not heard all OSDs yet.
        func isRunning(_ osd: OSDID) -> Bool {
            watch.links.lastHeard[osd].map { now < $0 + watch.links.times.grace } ?? true
        }

        /// The faults between OSDs that are up, or booting.
        func faults(with booting: OSDID? = nil) -> [LinkTable.Fault] {
            watch.links.faults(now: now).filter {
                map.isUp($0.link.to) && (map.isUp($0.link.from) || $0.link.from == booting)
            }
        }
    }

    /// Returns false to delay a verdict that has no proof. The evidence then stays as it is.
    package typealias Filter = (_ target: OSDID, _ reporters: [OSDID]) -> Bool

    /// What the leader itself knows of one incarnation.
    private struct LivenessRecord {
        /// When the monitor last heard from the OSD, or when the OSD came up.
        var lastHeard: UInt64
        /// When the OSD lost its session with the monitor; nil while it has one.
        var disconnectedSince: UInt64?
        /// The verdict, if there is proof that the OSD has stopped.
        var end: Verdict?
    }

    private var entries: [OSDIncarnation: LivenessRecord] = [:]
    /// The failure domains of the current map, computed at the first failure report.
    private var cachedDomains: FailureDomains?
    /// The two sides of a cut report each other's hosts, and only one side must go down. These domains were marked down
    /// for a cut; each has an expiry time.
    private var losers: [ItemID: UInt64] = [:]
    /// When to judge the links again, if marking OSDs down would not have helped.
    private var nextChoice: UInt64 = 0
    private var primaries: AvoidedPrimaries

    /// When a monitor starts, every OSD that is up counts as just heard.
    package init(_ map: OSDMap, now: UInt64) {
        primaries = AvoidedPrimaries(map, now: now)
        for (id, record) in map.osds where record.isUp {
            entries[OSDIncarnation(id: id, incarnation: record.incarnation)] = LivenessRecord(lastHeard: now)
        }
    }

    // MARK: Evidence

    package mutating func recordAlive(_ incarnation: OSDIncarnation, now: UInt64) {
        entries[incarnation]?.lastHeard = now
        recordSessionOpened(incarnation)
    }

    /// Records that an incarnation has opened or resumed a session with the monitor.
    package mutating func recordSessionOpened(_ incarnation: OSDIncarnation) {
        entries[incarnation]?.disconnectedSince = nil
    }

    /// Records that an incarnation's session broke. The OSD can still be down in the map, if the epoch that marks it up
    /// is not committed.
    package mutating func recordSessionLost(_ incarnation: OSDIncarnation, now: UInt64) {
        var entry = entries[incarnation] ?? LivenessRecord(lastHeard: now)
        entry.disconnectedSince = entry.disconnectedSince ?? now
        entries[incarnation] = entry
    }

    /// Records that an OSD has announced its shutdown, or that its witness has seen its end.
    package mutating func ended(_ incarnation: OSDIncarnation, _ reason: String, isFromOSD: Bool = false, now: UInt64) {
        let end = Verdict(incarnation: incarnation, reason: reason, isCertain: true, isFromOSD: isFromOSD)
        entries[incarnation, default: LivenessRecord(lastHeard: now)].end = end
    }

    /// Restarts all timeouts after the monitor itself was paused, because silence until now proves nothing. Otherwise,
    /// OSDs that report hanging peers would be marked down before those peers.
    package mutating func resetTimeouts(now: UInt64) {
        for (incarnation, entry) in entries {
            entries[incarnation] = LivenessRecord(
                lastHeard: now, disconnectedSince: entry.disconnectedSince.map { _ in now }, end: entry.end)
        }
    }

    /// Forgets incarnations that are no longer up. The timeouts of new incarnations start now.
    package mutating func handleMapChange(_ changed: [OSDID], from before: OSDMap, to after: OSDMap, now: UInt64) {
        (cachedDomains, nextChoice) = (nil, 0)
        for id in changed {
            let (old, new) = (before.incarnation(of: id), after.incarnation(of: id))
            guard old != new else { continue }
            if let old { entries[old] = nil }
            // The OSD's session may have broken before the epoch was committed.
            if let new {
                entries[new] = LivenessRecord(lastHeard: now, disconnectedSince: entries[new]?.disconnectedSince)
            }
        }
    }

    private mutating func domains(of map: OSDMap) -> FailureDomains {
        let domains = cachedDomains ?? FailureDomains(map)
        cachedDomains = domains
        return domains
    }

    // MARK: OSDs that have failed

    /// True if an incarnation has been silent or without a session for too long, even if something prevents marking it
    /// down.
    package func isSilent(_ incarnation: OSDIncarnation, _ context: Context) -> Bool {
        entries[incarnation].map { silence(of: $0, context) != nil } ?? true
    }

    private func silence(of entry: LivenessRecord, _ context: Context) -> String? {
        let (now, times) = (context.now, context.watch.links.times)
        if let since = entry.disconnectedSince, now >= since + times.reconnect {
            return "its session with the monitor broke"
        }
        return now >= entry.lastHeard + times.grace ? "it sent no report for \(times.grace) ms" : nil
    }

    /// Heartbeats on a cluster network do not show that an OSD has lost the public one. Clients and the leader notice it.
    private func publicNetworkLoss(of osd: OSDID, _ entry: LivenessRecord, _ context: Context) -> String? {
        let links = context.watch.links
        guard !context.map.sharesNetworkWithClients(osd), context.now >= entry.lastHeard + links.times.reconnect,
            links.clientFaults.contains(where: { $0.osds[osd] != nil })
        else { return nil }
        return "neither the monitors nor clients reach it on the public network"
    }

    /// The verdict on an incarnation; nil while it counts as alive. The OSD's silence towards the monitor counts only
    /// in `verdicts`, which runs on ticks, because only a tick detects that the monitor was paused.
    package mutating func verdict(on incarnation: OSDIncarnation, _ context: Context, admits: Filter) -> Verdict? {
        verdict(on: incarnation, context, countsSilence: false, admits)
    }

    private mutating func verdict(
        on incarnation: OSDIncarnation, _ context: Context, countsSilence: Bool, _ admits: Filter
    )
        -> Verdict?
    {
        guard let entry = entries[incarnation] else { return nil }
        var verdict = entry.end
        if verdict == nil, let reason = failure(of: incarnation, entry, context, countsSilence: countsSilence, admits) {
            verdict = Verdict(incarnation: incarnation, reason: reason)
        }
        // An incarnation that is not up is judged only once. If the epoch that marks it up is still being stored, the
        // verdict waits for that epoch.
        if verdict != nil, context.map.incarnation(of: incarnation.id) != incarnation { entries[incarnation] = nil }
        return verdict
    }

    private mutating func failure(
        of incarnation: OSDIncarnation, _ entry: LivenessRecord, _ context: Context, countsSilence: Bool,
        _ admits: Filter
    ) -> String? {
        let (osd, map, links, now) = (incarnation.id, context.map, context.watch.links, context.now)
        let silence = countsSilence ? silence(of: entry, context) ?? publicNetworkLoss(of: osd, entry, context) : nil
        var faults = links.faults(to: osd, now: now).filter { map.isUp($0.link.from) }
        if map.incarnation(of: osd) != incarnation { faults = [] }
        if silence == nil, faults.isEmpty { return nil }
        if entry.disconnectedSince != nil, let refusal = faults.first(where: { $0.link.symptom == .refusal }) {
            return "its session with the monitor broke, and its port refuses \(refusal.link.from)"
        }
        let domains = domains(of: map)
        faults.removeAll {
            !$0.isConfirmed || $0.link.symptom == .silentHost && losers[domains[$0.link.from]] ?? 0 > now
        }
        let reporters = Set(faults.map(\.link.from)).sorted()
        if let silence { return admits(osd, reporters) ? silence : nil }
        guard Set(reporters.map { domains[$0] }).count >= domains.requiredReporters(against: osd),
            entry.disconnectedSince != nil || !links.isAlive(osd, since: 0, now: now) || isHung(osd, faults, context),
            admits(osd, reporters)
        else { return nil }
        if faults.contains(where: { $0.link.symptom == .silentHost }) { recordLoss(of: domains[osd], context) }
        return faults.description(for: osd)
    }

    /// True for an OSD that answers no heartbeats, although its links work. If it has a PG's last copy, it first gets
    /// time to report broken links.
    private func isHung(_ osd: OSDID, _ faults: [LinkTable.Fault], _ context: Context) -> Bool {
        guard faults.allSatisfy({ $0.link.symptom == .noHeartbeats }),
            !context.faults().contains(where: { $0.link.from == osd }),
            !context.watch.links.hasJustRecovered(osd, now: context.now)
        else { return false }
        return faults.contains { context.now - $0.since >= 2 * context.watch.links.times.heartbeat }
            || !PGService(of: [osd], context.map, context.pgs, context.watch).takesLastCopy([osd], [:])
    }

    private mutating func recordLoss(of domain: ItemID, _ context: Context) {
        losers[domain] = context.now + 2 * context.watch.links.times.deadHostReportLifetime
    }

    /// The verdicts on all incarnations.
    package mutating func verdicts(_ context: Context, admits: Filter) -> [Verdict] {
        let failed = entries.keys.sorted().compactMap { verdict(on: $0, context, countsSilence: true, admits) }
        return failed + verdictsOnLinks(context, besides: Set(failed.map(\.incarnation.id)), admits)
    }

    // MARK: Links that have failed

    private mutating func verdictsOnLinks(_ context: Context, besides failed: Set<OSDID>, _ admits: Filter) -> [Verdict]
    {
        let faults = context.faults().filter { !failed.contains($0.link.from) && !failed.contains($0.link.to) }
        guard !faults.isEmpty, context.now >= nextChoice, let cover = cover(of: faults, context) else { return [] }
        let domains = domains(of: context.map)
        var faultsOfOSDs: [OSDID: [LinkTable.Fault]] = [:]
        for fault in faults where fault.isConfirmed {
            for osd in [fault.link.from, fault.link.to] { faultsOfOSDs[osd, default: []].append(fault) }
        }
        let due = Set(faultsOfOSDs.filter { isDue($0, $1, domains, context) }.keys)
        guard !due.isEmpty else { return [] }
        // A cut with several hosts on each side may separate two rooms.
        let kept = cover.peers.sorted { $0.key < $1.key }.filter { osd, peers in
            peers.union([osd]).allSatisfy { cover.degree(of: $0) > 1 } && !admits(osd, peers.sorted())
        }
        let service = PGService(of: Set(cover.peers.keys), context.map, context.pgs, context.watch)
        let chosen = cover.best(keeping: Set(kept.map(\.key)), service)
        if chosen.isEmpty || context.map.flags.contains(.noDown) {
            nextChoice = context.now + context.watch.links.times.deadHost / 2
            primaries.record(cover.endsToBridge(service).map { domains[$0] }, unreachableFrom: .peers, now: context.now)
        }
        let admitted = chosen.intersection(due).sorted().filter { osd in
            // The reports of a cut between rooms arrive one by one.
            admits(osd, cover.peers[osd]?.sorted() ?? [])
                || faultsOfOSDs[osd]?.contains { context.now - $0.since >= 2 * context.watch.links.times.deadHost }
                    == true
        }
        return admitted.compactMap(context.map.incarnation).map { incarnation in
            let osd = incarnation.id, peers = (cover.peers[osd] ?? []).filter(context.map.sharesNetworkWithClients)
            recordLoss(of: domains[osd], context)
            primaries.record(peers.map { domains[$0] }, unreachableFrom: .host(domains[osd]), now: context.now)
            return Verdict(incarnation: incarnation, reason: (faultsOfOSDs[osd] ?? []).description(for: osd))
        }
    }

    /// Nil while it is too early to tell whether a reported OSD still runs.
    private mutating func cover(of faults: [LinkTable.Fault], _ context: Context) -> LinkCover? {
        let (links, now, domains) = (context.watch.links, context.now, domains(of: context.map))
        var silent: Set<OSDID> = []
        for (osd, faults) in Dictionary(grouping: faults, by: \.link.to) {
            guard let entry = context.map.incarnation(of: osd).flatMap({ entries[$0] }) else { continue }
            if entry.disconnectedSince == nil, links.isAlive(osd, since: faults.map(\.since).min() ?? now, now: now) {
                continue
            }
            // An OSD needs time to find a new leader.
            let timeout = links.lastHeard[osd] == nil ? links.times.reconnect : links.times.longestReportInterval
            guard now >= max(entry.lastHeard, links.lastHeard[osd] ?? 0) + timeout else { return nil }
            silent.insert(osd)
        }
        let excluded = links.faults(now: now).map(\.link.from).filter { !context.map.isUp($0) }.map { domains[$0] }
        return LinkCover(
            faults, context.map, domains, silent: silent, losers: Set(losers.filter { now < $1 }.keys).union(excluded))
    }

    /// True if the confirmed faults of an OSD are numerous enough, or old enough, to mark it down.
    private func isDue(_ osd: OSDID, _ faults: [LinkTable.Fault], _ domains: FailureDomains, _ context: Context) -> Bool
    {
        let links = context.watch.links
        let witnesses = faults.filter { $0.link.to == osd || $0.link.symptom != .noHeartbeats }
            .map { domains[$0.link.to == osd ? $0.link.from : $0.link.to] }
        return Set(witnesses).count >= domains.requiredReporters(against: osd)
            || faults.contains { fault in
                guard fault.link.symptom == .noHeartbeats else { return fault.duration >= links.times.deadHost * 4 / 5 }
                return context.now - fault.since >= links.times.partitionTimeout
                    || links.probeFaults(of: fault.link.from).contains { $0.osd == fault.link.to }
            }
    }

    /// False while an OSD has a fault with one that runs or is restarting, unless more PGs could serve with it.
    package mutating func admitsBoot(of osd: OSDID, _ context: Context) -> Bool {
        let faults = context.faults(with: osd)
        guard faults.contains(where: { $0.link.from == osd && context.isRunning($0.link.to) }) else {
            // If it came up meanwhile, it would become a witness that the other end cannot reach.
            guard context.watch.links.mayAwaitRestart(osd, in: context.map, now: context.now) else { return true }
            let service = PGService(of: [osd], booting: osd, context.map, context.pgs, context.watch)
            return service.unserved(without: [], [:]) < service.unserved(without: [osd], [:])
        }
        guard let cover = cover(of: faults, context) else { return false }
        let service = PGService(of: Set(cover.peers.keys), booting: osd, context.map, context.pgs, context.watch)
        let chosen = cover.best(keeping: [osd], service)
        return service.unserved(without: chosen, cover.peers, bridging: true)
            < service.unserved(without: [osd], cover.peers, bridging: true)
    }

    /// The OSDs that should not be primaries. Call this with every tick.
    package mutating func avoidedPrimaries(_ context: Context) -> Set<OSDID> {
        var primaries = primaries
        defer { self.primaries = primaries }
        return primaries.choose(context.watch.links, context.map, domains(of: context.map), now: context.now)
    }
}

extension [LinkTable.Fault] {
    /// What these faults mean for one OSD, which the text calls "it".
    package func description(for osd: OSDID) -> String {
        let (own, others) = (filter { $0.link.from == osd }, filter { $0.link.to == osd })
        func names(_ osds: [OSDID]) -> String {
            let all = Set(osds).sorted()
            return all.prefix(8).map(\.description).joined(separator: ", ") + (all.count > 8 ? " and others" : "")
        }
        if let symptom = others.map(\.link.symptom).max() {
            let reporters = names(others.map(\.link.from))
            return switch symptom {
            case .noHeartbeats: "\(reporters) get no heartbeats from it"
            case .silentHost: "\(reporters) get no packets from its host"
            case .refusal: "its port refuses \(reporters)"
            }
        }
        let peers = names(own.map(\.link.to))
        return switch own.map(\.link.symptom).max() {
        case .noHeartbeats, nil: "it gets no heartbeats from \(peers)"
        case .silentHost: "it gets no packets from the hosts of \(peers)"
        case .refusal: "its connections to \(peers) are refused"
        }
    }
}

extension OSDMap {
    /// The incarnation of an OSD that is up; nil if the OSD is down.
    package func incarnation(of osd: OSDID) -> OSDIncarnation? {
        guard let record = osds[osd], record.isUp else { return nil }
        return OSDIncarnation(id: osd, incarnation: record.incarnation)
    }
}
