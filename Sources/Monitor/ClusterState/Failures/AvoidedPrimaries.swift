import CRUSH
import ClusterMap
import Wire

/// Moves primaries away from the hosts that some clients or peers cannot reach, so that a host in between serves them.
struct AvoidedPrimaries {
    enum Observer: Hashable {
        case client(SessionID)
        /// The clients on the host of an OSD that a fault keeps down. They may not reach the leader yet.
        case host(ItemID)
        /// The OSDs at the ends of broken links, if none of them may go down.
        case peers
        /// A new leader keeps the choice of the last one until the reports have reached it.
        case formerLeader
    }

    /// For each observer, the domains that it could not reach lately, each with an expiry time.
    private var needs: [Observer: [ItemID: UInt64]] = [:]

    /// A link that comes and goes must not move the primaries each time.
    private static let holdMilliseconds: UInt64 = 15_000
    /// A report counts once the reported OSDs are heard this long after it.
    private static let confirmationMilliseconds: UInt64 = 300

    init(_ map: OSDMap, now: UInt64) {
        let avoided = map.osds.filter(\.value.isAvoided).map(\.key)
        guard !avoided.isEmpty else { return }
        let domains = FailureDomains(map)
        let isBridged = 2 * Set(avoided.map { domains[$0] }).count > domains.withUpOSD.count
        record(avoided.map { domains[$0] }, unreachableFrom: isBridged ? .peers : .formerLeader, now: now)
    }

    mutating func record(_ domains: [ItemID], unreachableFrom observer: Observer, now: UInt64) {
        for domain in domains { needs[observer, default: [:]][domain] = now + Self.holdMilliseconds }
    }

    /// The OSDs to avoid, as whole domains. No client may put all load on a few hosts. So clients get at most half of the
    /// domains avoided, or two of three if the gateways at both ends of a cut need that.
    mutating func choose(_ links: LinkTable, _ map: OSDMap, _ domains: @autoclosure () -> FailureDomains, now: UInt64)
        -> Set<OSDID>
    {
        let ofHosts = links.faults(now: now).filter {
            !map.isUp($0.link.from) && map.sharesNetworkWithClients($0.link.to)
        }
        needs = needs.mapValues { $0.filter { now < $0.value } }.filter { !$0.value.isEmpty }
        if needs.isEmpty, links.clientFaults.isEmpty, ofHosts.isEmpty { return [] }
        let domains = domains()
        let reports: [(Observer, [OSDID: UInt64])] =
            links.clientFaults.map { (.client($0.session), $0.osds) }
            + Dictionary(grouping: ofHosts) { domains[$0.link.from] }.map { host, faults in
                (.host(host), Dictionary(faults.map { ($0.link.to, $0.since) }, uniquingKeysWith: min))
            }
        for (observer, osds) in reports {
            let running = osds.filter { map.isUp($0.key) && links.isAlive($0.key, since: 0, now: now) }
            guard running.allSatisfy({ links.isAlive($0, since: $1 + Self.confirmationMilliseconds, now: now) }) else {
                continue
            }
            record(running.keys.map { domains[$0] }, unreachableFrom: observer, now: now)
        }
        let avoided = Set(map.osds.filter(\.value.isAvoided).map { domains[$0.key] })
        let ranked = Set(needs.values.map { domains.withUpOSD.intersection($0.keys) }).map { need in
            (need, [need.isSubset(of: avoided) ? 0 : 1, need.count] + need.map { Int($0.rawValue) }.sorted())
        }
        var chosen = domains.withUpOSD.intersection((needs[.peers] ?? [:]).keys)
        let count = domains.withUpOSD.count, limit = count == 3 ? 2 : count / 2
        for (need, _) in ranked.sorted(by: { $0.1.lexicographicallyPrecedes($1.1) })
        where 2 * need.count <= count && chosen.union(need).count <= limit {
            chosen.formUnion(need)
        }
        return Set(map.osds.filter { $1.isUp && chosen.contains(domains[$0]) }.map(\.key))
    }
}

extension OSDMap {
    /// True if heartbeats use the OSD's address for clients.
    func sharesNetworkWithClients(_ osd: OSDID) -> Bool { osds[osd]?.clusterEndpoint == nil }
}
