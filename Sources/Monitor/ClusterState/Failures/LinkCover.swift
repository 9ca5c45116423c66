import CRUSH
import ClusterMap
import Wire

/// Chooses the OSDs that must be down, so that all others reach each other.
struct LinkCover {
    /// Each OSD's peers with which it has a fault, in either direction.
    private(set) var peers: [OSDID: Set<OSDID>] = [:]
    /// How many faults point to an OSD: the reports of its silence, and its own reports of refusals.
    private var blame: [OSDID: Int] = [:]
    private let map: OSDMap
    private let domains: FailureDomains
    /// The OSDs that the leader does not hear. They are marked down first, and never their reporters in their place.
    private let silent: Set<OSDID>
    /// The domains that have lost an OSD to a fault. Their other OSDs are preferred, so that a cut costs only one side.
    private let losers: Set<ItemID>

    init(_ faults: [LinkTable.Fault], _ map: OSDMap, _ domains: FailureDomains, silent: Set<OSDID>, losers: Set<ItemID>)
    {
        (self.map, self.domains, self.silent, self.losers) = (map, domains, silent, losers)
        for link in faults.map(\.link) {
            peers[link.from, default: []].insert(link.to)
            peers[link.to, default: []].insert(link.from)
            blame[link.symptom == .refusal ? link.from : link.to, default: 0] += 1
        }
    }

    /// The number of domains that an OSD has a fault with.
    func degree(of osd: OSDID) -> Int { Set((peers[osd] ?? []).map { domains[$0] }).count }

    /// The choice that leaves the fewest PGs without service, and none of the `kept` OSDs down. It is empty if no choice
    /// improves on the broken links, or if more PGs serve through primaries that reach both ends.
    func best(keeping kept: Set<OSDID>, _ service: PGService) -> Set<OSDID> {
        guard let first = cover(keeping: kept) else { return [] }
        let bridged = service.unserved(without: [], peers, bridging: true)
        var best = (osds: Set<OSDID>(), unserved: min(service.unserved(without: [], peers), bridged + 1))
        for osds in [first, cover(keeping: kept.union(first))].compactMap(\.self) {
            let unserved = service.unserved(without: osds, peers)
            if unserved < best.unserved, !service.takesLastCopy(osds.subtracting(silent), peers) {
                best = (osds, unserved)
            }
        }
        return best.osds
    }

    /// The OSDs that should not be primaries if all stay up. It is empty if that helps no PG.
    func endsToBridge(_ service: PGService) -> [OSDID] {
        let helps = service.unserved(without: [], peers, bridging: true) < service.unserved(without: [], peers)
        return helps && silent.isEmpty ? peers.keys.sorted() : []
    }

    /// Takes the OSD with the most faults, until no fault is left. Nil if both ends of a link must stay.
    private func cover(keeping kept: Set<OSDID>) -> Set<OSDID>? {
        var (open, chosen, losers) = (peers, Set<OSDID>(), losers)
        func rank(_ osd: OSDID, _ peers: Set<OSDID>) -> [Int] {
            [
                Set(peers.map { domains[$0] }).count, silent.contains(osd) ? 1 : 0,
                losers.contains(domains[osd]) ? 1 : 0,
                peers.count, blame[osd] ?? 0, Int(map.osds[osd]?.upFrom.rawValue ?? 0), Int(osd.rawValue),
            ]
        }
        while !open.isEmpty {
            let eligible = open.filter { !kept.contains($0) && (silent.contains($0) || !$1.isSubset(of: silent)) }
            let ranks = eligible.map { (osd: $0, rank: rank($0, $1)) }
            guard let osd = ranks.max(by: { $0.rank.lexicographicallyPrecedes($1.rank) })?.osd else { return nil }
            for peer in open.removeValue(forKey: osd) ?? [] {
                open[peer]?.remove(osd)
                if open[peer]?.isEmpty == true { open[peer] = nil }
            }
            chosen.insert(osd)
            losers.insert(domains[osd])
        }
        return chosen
    }
}
