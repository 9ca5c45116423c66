import CRUSH
import Wire

/// Estimates where the copies of lost OSDs go, from the weights of a pool's failure domains. It needs no placements.
package struct RecoverySpread {
    private struct Member {
        let osd: OSDID
        /// The part of the rule, and the failure domain in it.
        let part: Int
        let domain: Int
        let weight: Double
    }

    private let members: [Member]
    /// For each part of the rule: the copies of a PG, and how many of them one domain may have.
    private let limits: [(copies: Int, capacity: Int)]

    /// Nil if the pool's rule cannot be analysed.
    package init?(of pool: Pool, in map: OSDMap) {
        guard let shape = try? RuleShape(of: pool, in: map.crush) else { return nil }
        // Copies never leave their room, so each room counts as a part.
        let rooms = Rooms(map)?.both
        limits =
            rooms?.map { _ in (Int(Rooms.copiesPerRoom), 1) }
            ?? shape.parts.map { ($0.copies, $0.levels.last?.capacity ?? 1) }
        members = shape.parts.flatMap(\.osds).compactMap { osd in
            guard let position = shape.position(of: osd), map.osds[osd]?.isIn == true else { return nil }
            let weight = Double(position.weight) * Double(map.osds.reweights[Int(osd.rawValue)].rawValue)
            // Without a level above them, the OSDs are the domains.
            return Member(
                osd: osd, part: rooms?.firstIndex { $0.osds.contains(osd) } ?? position.part,
                domain: position.domain < 0 ? Int(osd.rawValue) : position.domain,
                weight: weight)
        }
    }

    /// The bytes that other OSDs get if these are lost. Bytes go nowhere if the rule has no place for them.
    ///
    /// - Parameter bytes: what each OSD has of the pool.
    package func estimateIncomingBytes(_ bytes: [OSDID: Double], without lost: Set<OSDID>) -> [OSDID: Double] {
        func sum(_ members: some Sequence<Member>) -> Double { members.reduce(0) { $0 + (bytes[$1.osd] ?? 0) } }
        var coming: [OSDID: Double] = [:]
        for (part, (copies, capacity)) in limits.enumerated() {
            let all = members.filter { $0.part == part }, gone = all.filter { lost.contains($0.osd) }
            let domains = Dictionary(grouping: all.filter { !lost.contains($0.osd) }, by: \.domain).sorted {
                $0.key < $1.key
            }
            let affected = Set(gone.map(\.domain)), oneCopy = sum(all) / Double(copies)
            // The share of the PGs that could move a copy to another domain. A move within the domain is always
            // possible.
            let slots = domains.count { !affected.contains($0.key) } * capacity
            let elsewhere = Double(max(0, slots - (copies - capacity))) / Double(max(1, slots))
            let weights = domains.map { $0.value.reduce(0) { $0 + $1.weight } }
            let shares = PoolBalance.distribute(
                sum(gone), zip(domains, weights).map { $1 * (affected.contains($0.key) ? 1 : elsewhere) },
                domains.map { max(0, oneCopy * Double(min(capacity, $0.value.count)) - sum($0.value)) }
            ).shares
            for (index, domain) in domains.enumerated() where shares[index] > 0 {
                for member in domain.value { coming[member.osd] = shares[index] * member.weight / weights[index] }
            }
        }
        return coming
    }
}
