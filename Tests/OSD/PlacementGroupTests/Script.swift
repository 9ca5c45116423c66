import ClusterMap
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// A cluster of PGs under a test's control. Events happen in a fixed order, except those that the test holds back.
final class Script {
    let cluster: PGCluster
    /// False while the monitors do not answer.
    var monitorsReply = true
    /// Links on which nothing arrives, by sender and receiver.
    var held: Set<[Int32]> = []
    /// OSDs whose disks complete no transactions.
    var slowDisks: Set<Int32> = []
    /// OSDs that get no new maps.
    var withoutMaps: Set<Int32> = []
    /// While true, no data read completes.
    var holdsReads = false
    /// If false, OSDs report whether they are full only when they are asked to store something.
    var hasHeartbeats = true
    var number: UInt64 = 0
    private(set) var replies: [UInt64: OperationReply] = [:]

    init(osds: Int = 3, erasure: ErasureScheme? = nil) {
        cluster = PGCluster(seed: 1, osds: osds, erasure: erasure)
        drain()
    }

    /// A serving PG in which osd.3 has replaced osd.2 and lacks the write of "x". The links between osd.3 and the
    /// primary are held.
    static func withSuccessorThatLacksObjects() -> Script {
        let script = Script(osds: 4)
        script.write("x")
        script.drain()
        script.place([0, 1, 3])
        script.drain {
            script.primary.phase == .active && script.primary.intervals.current.acting.contains(OSDID(3))
        }
        script.held = [[0, 3], [3, 0]]
        script.drain()
        return script
    }

    /// A PG that pushes objects in parts. osd.2 was down while the first object was rewritten.
    static func withOlderCopy(_ older: String, under newer: String) -> Script {
        let script = Script()
        script.cluster.sendsParts = true
        script.write(older)
        script.drain()
        script.kill(2)
        script.drain()
        script.write(newer)
        script.drain()
        return script
    }

    var pg: PGID { cluster.pgs[0] }
    /// Objects of the PG.
    var objects: [ObjectID] { cluster.objects.filter { cluster.pool.group(ofHash: $0.hash) == pg } }
    func host(_ osd: Int32) -> TestHost { cluster.hosts[Int(osd)] }
    func member(_ osd: Int32) -> PlacementGroup<TestHost> { host(osd).pgs[0] }
    var placement: OSDMap.Placement { cluster.epochs[cluster.epochs.count - 1].placement(pg) }
    var primary: PlacementGroup<TestHost> { member(placement.primary?.rawValue ?? 0) }
    var isClean: Bool { cluster.isClean(pg) }
    /// The PG's state on every OSD, for failure messages.
    var summary: Comment { Comment(rawValue: cluster.hosts.map { $0.pgs[0].summary }.joined(separator: "\n")) }

    /// Runs all events that are not held back, until none is left or `isDone` returns true.
    func drain(until isDone: () -> Bool = { false }) {
        var quiet = 0
        var hasTicked = false
        while quiet < 3, !isDone() {
            quiet = turn() ? 0 : quiet + 1
            if quiet == 2, !hasTicked {
                hasTicked = true
                if hasHeartbeats { beat() }
                for host in cluster.hosts where host.isRunning && host.isServing {
                    for pg in host.pgs { pg.tick() }
                }
            }
            for reply in cluster.replies { replies[reply.number] = reply }
            cluster.replies.removeAll()
        }
    }

    /// Each OSD reports over unheld links whether it is full, as in a heartbeat reply.
    func beat() {
        let serving = cluster.hosts.filter { $0.isRunning && $0.isServing }
        for host in serving {
            for other in serving
            where other !== host && !held.contains([other.osd.rawValue, host.osd.rawValue]) {
                for pg in host.pgs { pg.handleFullness(from: other.osd, isFull: other.isFull) }
            }
        }
    }

    private func turn() -> Bool {
        var isBusy = false
        for host in cluster.hosts where host.isRunning && !withoutMaps.contains(host.osd.rawValue) {
            while Int(host.epoch.rawValue) < cluster.epochs.count - 1 {
                host.advance()
                isBusy = true
            }
        }
        if monitorsReply, !cluster.upThruWanted.isEmpty || !cluster.actingWanted.isEmpty {
            cluster.commitUpThru()
            cluster.commitActing()
            isBusy = true
        }
        let count = cluster.hosts.count
        for link in cluster.links.indices where !cluster.links[link].isEmpty {
            let (a, b) = (link / count, link % count)
            guard !held.contains([Int32(a), Int32(b)]) else { continue }
            let (message, sent, meant) = cluster.links[link].removeFirst()
            isBusy = true
            if cluster.hosts[b].isRunning, cluster.hosts[b].incarnation == meant, cluster.hosts[a].incarnation == sent {
                cluster.hosts[b].receive(message, from: OSDID(Int32(a)))
            }
        }
        for host in cluster.hosts where host.isRunning {
            while !slowDisks.contains(host.osd.rawValue), !host.store.pending.isEmpty {
                host.completeCommit()
                isBusy = true
            }
            if !host.reads.isEmpty, !holdsReads {
                host.completeRead(at: 0)
                isBusy = true
            }
            if cluster.tend(host, ticks: false) { isBusy = true }
        }
        return isBusy
    }

    // MARK: Clients

    func request(
        _ steps: [ObjectOperation], on object: ObjectID? = nil, client: UInt64 = 1, number: UInt64? = nil
    ) -> OperationRequest {
        if number == nil { self.number += 1 }
        let object = object ?? objects[0]
        return OperationRequest(
            id: RequestID(client: client, number: number ?? self.number),
            epoch: Epoch(UInt32(cluster.epochs.count - 1)), group: pg, object: object, steps: steps)
    }

    /// Sends a request to the primary; the answer, if there is one, is in `answers` after a `drain`.
    @discardableResult
    func send(_ request: OperationRequest) -> UInt64 {
        host(placement.primary?.rawValue ?? 0).receive(request, from: SessionID(request.id.client))
        return request.id.number
    }

    @discardableResult
    func write(_ text: String, on object: ObjectID? = nil) -> UInt64 {
        send(request([.writeFull(data: Bytes(text))], on: object))
    }

    /// A replicated PG at the newest level, whose pushes have two blocks in each part.
    static func newest(osds: Int = 4) -> Script {
        let script = Script(osds: osds)
        (script.cluster.level, script.cluster.sendsBlocks) = (.newest, true)
        return script
    }

    /// Writes one object often enough to trim the log several times.
    func fillLog(_ object: ObjectID? = nil, count: Int = 60) {
        for index in 0..<count {
            write("filler \(index)", on: object ?? objects[objects.count - 1])
            drain()
        }
    }

    func read(_ osd: Int32, _ object: ObjectID? = nil) -> String? {
        host(osd).store.durable.objects[object ?? objects[0]].map { String(decoding: $0.data, as: UTF8.self) }
    }

    // MARK: Faults

    func kill(_ osd: Int32, marksDown: Bool = true, keeping: Int = .max) {
        let host = host(osd)
        host.isRunning = false
        host.store.crash(keeping: min(keeping, host.store.pending.count))
        host.early.removeAll()
        host.earlyRequests.removeAll()
        host.reads.removeAll()
        for other in cluster.hosts.indices { cluster.links[Int(osd) * cluster.hosts.count + other].removeAll() }
        if marksDown { cluster.newEpoch { $0.up.remove(OSDID(osd)) } }
    }

    func start(_ osd: Int32) { cluster.restart(host(osd), cluster.epochs[cluster.epochs.count - 1]) }

    func place(_ osds: [Int32]) { cluster.newEpoch { $0.raw[self.pg] = osds.map { OSDID($0) } } }

    /// Resets the session between two OSDs. Messages in flight are lost.
    func reset(_ a: Int32, _ b: Int32) {
        let count = cluster.hosts.count
        cluster.links[Int(a) * count + Int(b)].removeAll()
        cluster.links[Int(b) * count + Int(a)].removeAll()
        for (one, other) in [(a, b), (b, a)] {
            for pg in host(one).pgs { pg.sessionReset(with: OSDID(other)) }
        }
    }
}
