import CRUSH
import ClusterMap
import ClusterState
import Glibc
import Protocol
import Wire

/// Checks whether a map gives each object two copies in each room, so that either room can serve alone.
package struct StretchLayout {
    package struct Problem {
        /// Identifies the problem across maps.
        let subject: String
        /// Grows when the problem gets worse.
        var extent = 1.0
        package var errno = EINVAL
        /// What is missing, and what to do.
        package let text: String

        package func isWorse(than earlier: [Problem]) -> Bool {
            !earlier.contains { $0.subject == subject && $0.extent >= extent }
        }
    }

    private let rooms: Rooms
    private let map: OSDMap
    private let typeName: String

    package init(_ rooms: Rooms, _ map: OSDMap) {
        (self.rooms, self.map, typeName) = (rooms, map, map.crush.types[rooms.type] ?? "room")
    }

    /// The problems that remain when all OSDs are up.
    package var lastingProblems: [Problem] {
        poolProblems + strayOSDs + missingDomains { map.osds[$0].map { $0.isIn || $0.isAutomaticallyOut } ?? false }
    }

    /// The problems with the OSDs that are up in `view`, and with its data.
    package func problems(_ view: ClusterView) -> [Problem] {
        let domains = missingDomains { isUsable($0, view) }
        return poolProblems + strayOSDs + domains + missingSpace(for: Rooms.copiesPerRoom, in: rooms.both, view)
    }

    private func isUsable(_ osd: OSDID, _ view: ClusterView) -> Bool {
        view.map.isUp(osd) && map.osds[osd]?.isIn == true
    }

    // MARK: Pools

    private func stretchedRule(_ id: RuleID) -> SpreadRule? {
        SpreadRule(map.crush.rule(id)).flatMap { $0 == $0.stretched(over: rooms, in: map.crush) ? $0 : nil }
    }

    private var poolProblems: [Problem] {
        map.namedPools.compactMap { pool in
            problem(of: pool).map { Problem(subject: "pool \(pool.id)", text: "pool '\(pool.name)' \($0)") }
        }
    }

    private func problem(of pool: Pool) -> String? {
        if pool.erasure != nil { return "is erasure-coded, so one room cannot serve it: use a replicated pool" }
        if stretchedRule(RuleID(pool.rule)) == nil {
            return "has the custom rule '\(map.crush.rule(RuleID(pool.rule))?.name ?? "")': give it one from "
                + "`nacre osd crush rule create-replicated`, which stretch mode adapts"
        }
        if pool.size != Rooms.poolSize { return "has size \(pool.size), and needs 4, for two copies in each room" }
        guard pool.minSize > Rooms.copiesPerRoom else { return nil }
        return "has min_size \(pool.minSize), and needs 2, so that one room can serve it"
    }

    // MARK: OSDs

    private var strayOSDs: [Problem] {
        map.crush.devices.filter { rooms.room(of: $0.id) == nil }.compactMap { device in
            guard let host = map.crush.parents(of: map.crush.disk(of: device.id)).first else { return nil }
            return Problem(
                subject: "\(device.id)",
                text:
                    "\(device.id) of host \(host.name) is in neither \(rooms.both[0].name) nor \(rooms.both[1].name): "
                    + "run `nacre host locate \(host.name) \(typeName)=NAME`")
        }
    }

    /// The rules of the pools, each with the first pool that uses it.
    private var rules: [(rule: SpreadRule, pool: Name)] {
        var seen: Set<SpreadRule> = []
        return map.poolsInOrder.compactMap { pool in
            stretchedRule(RuleID(pool.rule)).flatMap { seen.insert($0).inserted ? ($0, pool.name) : nil }
        }
    }

    /// The usable OSDs of each failure domain that a rule can choose in a room.
    private func domains(of rule: SpreadRule, in room: Rooms.Room, _ isUsable: (OSDID) -> Bool) -> [[OSDID]] {
        var found: [ItemID: [OSDID]] = [:], seen: Set<ItemID> = []
        var next: [(item: ItemID, domain: ItemID?)] = [(rule.root, nil)]
        while let (item, domain) = next.popLast() {
            if let osd = item.osd, let domain, room.osds.contains(osd), isUsable(osd) {
                found[domain, default: []].append(osd)
            }
            guard let bucket = map.crush.bucket(item), seen.insert(item).inserted else { continue }
            next += bucket.items.filter { $0.weight > .zero }.map {
                ($0.id, bucket.type == rule.domain ? item : domain)
            }
        }
        return found.sorted { $0.key < $1.key }.map(\.value)
    }

    private func describeOSDs(of rule: SpreadRule) -> String {
        map.crush.original(ofShadow: rule.root).map { "OSDs of class \($0.deviceClass)" } ?? "OSDs"
    }

    private func missingDomains(_ isUsable: (OSDID) -> Bool) -> [Problem] {
        rules.flatMap { rule, pool in
            rooms.both.compactMap { room -> Problem? in
                let count = domains(of: rule, in: room, isUsable).count, kind = map.crush.types[rule.domain] ?? "host"
                guard count < Rooms.copiesPerRoom else { return nil }
                return Problem(
                    subject: "domains \(rule) \(room.id)", extent: -Double(count),
                    text: "\(typeName) \(room.name) has \(count == 0 ? "no" : "only one") \(kind) with working "
                        + "\(describeOSDs(of: rule)) for pool '\(pool)', and needs two: add or start a \(kind) there")
            }
        }
    }

    // MARK: Space

    /// For each CRUSH root, the bytes needed for one copy of its pools. PG statistics count sparse objects at full
    /// size, so the estimate is scaled down to the OSDs' actual usage.
    private func bytesByRoot(_ view: ClusterView) -> [ItemID: UInt64] {
        let savings = view.map.pools.mapValues { PoolSavings(of: $0, view) }
        let raw = view.allStates.reduce(0.0) { sum, state in
            let copy = savings[state.id.pool]?.spaceUsed(by: state.statistics?.counts.bytes ?? 0) ?? 0
            return sum + Double(copy) * Double(state.pg.placement.acting.count)
        }
        let used = view.watch.reports.values.reduce(UInt64(0)) { $0 &+ $1.statistics.used }
        var bytes: [ItemID: UInt64] = [:]
        for pool in view.map.poolsInOrder where raw > 0 {
            guard let rule = map.pools[pool.id].flatMap({ stretchedRule(RuleID($0.rule)) }) else { continue }
            let copy = savings[pool.id]?.spaceNeeded(toCopy: view.contents(of: pool).bytes) ?? 0
            let share = Double(copy) * min(1, Double(used) / raw)
            bytes[rule.root, default: 0] &+= UInt64(min(share, 0x1p62))
        }
        return bytes
    }

    /// The rooms that cannot hold this many copies of all data.
    package func missingSpace(for copies: UInt8, in rooms: [Rooms.Room], _ view: ClusterView) -> [Problem] {
        let bytes = bytesByRoot(view)
        return rules.flatMap { rule, _ in
            let osds = map.crush.osds(below: rule.root)
            let copy = min(
                bytes.filter { map.crush.osds(below: $0.key).isSubset(of: osds) }.values.reduce(0, &+), 1 << 62)
            return rooms.compactMap { room -> Problem? in
                // A failure domain holds at most one copy.
                let space = domains(of: rule, in: room, { isUsable($0, view) }).reduce(0.0) { sum, domain in
                    let capacity = domain.reduce(0.0) { $0 + Double(view.watch.reports[$1]?.statistics.capacity ?? 0) }
                    return sum + min(Double(copy), (capacity * FullRatio.near).rounded())
                }
                let missing = Double(copies) * Double(copy) - space
                guard missing > 0 else { return nil }
                return Problem(
                    subject: "space \(rule) \(room.id)", extent: missing, errno: ENOSPC,
                    text: "\(typeName) \(room.name) lacks \(TextFormat.bytes(UInt64(missing))) for \(copies) copies of "
                        + "\(TextFormat.bytes(copy)): add \(describeOSDs(of: rule)) there, or remove data")
            }
        }
    }
}

extension SpreadRule {
    /// This rule for stretch mode. It keeps a failure domain between host and room, such as the rack.
    package func stretched(over rooms: Rooms, in crush: CRUSHMap) -> SpreadRule {
        var rule = self
        let host = crush.type(named: "host") ?? .host
        rule.roomType = rooms.type
        if crush.rank(domain) < crush.rank(host) || crush.rank(domain) >= crush.rank(rooms.type) { rule.domain = host }
        return rule
    }
}
