import CRUSH
import ClusterMap
import Messenger
import Monitor
import Protocol
import RADOS
import Wire

/// A simulated cluster in stretch mode. Each room has two hosts with two OSDs and a monitor each, and clients. A message
/// takes 10 ms from one site to another.
public final class TwoRooms {
    public enum Site: String, CaseIterable, Sendable {
        case east, west, third
    }

    private let cluster: SimulatedCluster
    private var sites: [Entity: Site] = [:]
    /// A client in each room whose writes show whether the room goes on.
    private var writers: [Site: SimulatedClient] = [:]
    private var pendingWrites: [Site: Int] = [:]
    private var problems: [String] = []
    private var isIdle = false

    /// A healthy cluster whose leader is at the given site.
    public init(seed: UInt64, leader: Site) throws {
        var options = SimulationOptions()
        var layout = ClusterLayout(seed: seed, options)
        (layout.osds, layout.osdsPerHost, layout.monitors, layout.erasure, layout.level) = (8, 2, 5, nil, .newest)
        options.layout = layout
        cluster = try SimulatedCluster(seed: seed, options: options)
        cluster.isWorking = false
        cluster.areDisksFast = true
        let hosts: [Site] = [.east, .east, .west, .west, .third]
        cluster.run(milliseconds: 4000)
        let leading = try QuorumStatus(json: command("quorum_status")).quorumLeaderName
        let shift = (SimulatedMonitor.names.firstIndex(of: leading) ?? 0) + 5 - (hosts.firstIndex(of: leader) ?? 0)
        for (host, site) in hosts.enumerated() {
            let monitor = SimulatedMonitor.names[(host + shift) % 5]
            sites[.monitor(monitor)] = site
            try command("host locate", ["host": "host\(host)", "args": "datacenter=\(site)", "monitor": monitor])
        }
        for (index, client) in cluster.clients.compactMap(\.self).enumerated() {
            sites[client.identity.entity] = index % 2 == 0 ? .east : .west
        }
        for room in [Site.east, .west] {
            for osd in osds(in: room) { sites[.osd(osd)] = room }
            let writer = cluster.newClient("\(room)", hasWorkload: false)
            (writers[room], sites[writer.identity.entity]) = (writer, room)
        }
        cluster.network.quality = { [sites] in LinkQuality(delayMicroseconds: sites[$0] == sites[$1] ? 0 : 10_000) }
        scheduleRequests()
        try command("stretch enable")
        if !becomesHealthy() { problems.append("at first, health shows \(healthChecks)") }
    }

    deinit { cluster.events.clear() }

    /// Clients begin requests in short bursts, because the faults last long.
    private func scheduleRequests() {
        cluster.isWorking = !cluster.isWorking && !isIdle
        cluster.events.after(cluster.isWorking ? 40_000 : 400_000) { [weak self] in self?.scheduleRequests() }
    }

    @discardableResult
    public func command(_ words: String, _ arguments: [String: String] = [:]) throws -> Bytes {
        guard let reply = cluster.send(words, arguments) else { throw WireError("\(words): \(cluster.lastRefusal)") }
        return reply.output
    }

    public func run(seconds: UInt64) { cluster.run(milliseconds: seconds * 1000) }

    /// Lets time pass without the random requests of clients.
    public func idle(seconds: UInt64) {
        isIdle = true
        run(seconds: seconds)
        isIdle = false
    }

    // MARK: Faults

    /// Drops what one site sends to another, and unless `isOneWay`, the reverse.
    public func cut(_ one: Site, from other: Site, isOneWay: Bool = false) {
        for (from, here) in sites where here == one {
            for (to, there) in sites where there == other { cluster.network.block(from: from, to: to) }
        }
        if !isOneWay { cut(other, from: one, isOneWay: true) }
    }

    public func isolate(_ site: Site) {
        for other in Site.allCases where other != site { cut(site, from: other) }
    }

    public func restoreLinks() { cluster.network.unblockAll() }

    public func kill(_ osd: OSDID) { cluster.killOSD(Int(osd.rawValue)) }

    public func startDaemons() throws { try cluster.startAllDaemons(likely: false) }

    /// Cuts links and kills daemons, for times around the timeouts.
    public func injectRandomFaults(_ count: Int) throws {
        for _ in 0..<count {
            let order = Site.allCases.shuffled(using: &cluster.random)
            switch Int.random(in: 0..<8, using: &cluster.random) {
            case 0: isolate(order[0])
            case 1: cut(order[0], from: order[1], isOneWay: Bool.random(using: &cluster.random))
            case 2: cut(.east, from: .west)
            case 3: osds(in: order[0]).forEach(kill)
            case 4: cluster.killMonitor(Int.random(in: 0..<5, using: &cluster.random))
            case 5: try startDaemons()
            default:
                restoreLinks()
                try startDaemons()
            }
            cluster.run(milliseconds: UInt64.random(in: 100...12_000, using: &cluster.random))
        }
    }

    // MARK: Observations

    public var map: OSDMap { cluster.newestMap }

    public func osds(in site: Site) -> [OSDID] {
        site == .third ? [] : (0..<4).map { OSDID(site == .east ? $0 : $0 + 4) }
    }

    /// The rooms with an OSD that is up.
    public var roomsUp: [Site] { Site.allCases.filter { osds(in: $0).contains(where: map.isUp) } }

    /// Begins a write to every PG in both rooms. Returns the rooms that complete theirs in time.
    public func roomsThatWrite(within seconds: UInt64) -> [Site] {
        guard let pool = map.pools[SimulatedCluster.pool] else { return [] }
        for room in [Site.east, .west] {
            let names = (0..<100).map { ObjectName("\(room)\($0)") }
            for pg in pool.groups {
                guard let name = names.first(where: { pool.group(ofHash: pool.hash(of: $0)) == pg }) else { continue }
                pendingWrites[room, default: 0] += 1
                let scope = SnapshotScope(snap: .head, context: .none)
                writers[room]?.submit(.write(offset: 0, data: Bytes("x")), on: name, scope: scope) {
                    [unowned self] errno, _ in
                    pendingWrites[room]? -= 1
                    if errno != 0 { problems.append("a write in \(room) failed with \(errno)") }
                }
            }
        }
        _ = cluster.run(seconds: seconds) { !roomsUp.isEmpty && roomsUp.allSatisfy { pendingWrites[$0] == 0 } }
        return Site.allCases.filter { pendingWrites[$0] == 0 }
    }

    public var healthChecks: [String] {
        (try? HealthReport(json: command("health")))?.checks.keys.sorted() ?? ["no answer"]
    }

    private func becomesHealthy() -> Bool {
        cluster.run(seconds: 400) {
            run(seconds: 1)
            return cluster.isClean && healthChecks.isEmpty
        }
    }

    /// Ends all faults. There are no problems if the cluster heals without a command, and every reply was right.
    public func finish() throws -> [String] {
        isIdle = true
        try cluster.endFaults()
        guard becomesHealthy() else { return problems + ["health shows \(healthChecks): \(cluster.states)"] }
        if roomsThatWrite(within: 30).count < 2 { problems.append("writes still wait: \(pendingWrites)") }
        if cluster.clients[0]?.readAll() != true || !cluster.run(seconds: 30, until: { cluster.isAtRest }) {
            problems.append("the last reads did not end: \(cluster.states)")
        }
        return problems + cluster.stops + cluster.workload.violations + cluster.healthRule.violations
    }
}
