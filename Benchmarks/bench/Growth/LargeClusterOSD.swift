import ClusterMap
import OSD
import ObjectStore
import PlacementGroup
import Protocol
import Simulation
import Wire

/// One real OSD in a cluster of thousands: osd.0, with the production core and store. The others exist only in the map.
/// If osd.0 sends them messages, they are simulated: they answer heartbeats, have no copies, and acknowledge
/// everything.
final class LargeClusterOSD: OSDEnvironment {
    let store: ObjectStore<SimulatedDevice, SimulatedKeys>
    private(set) var nowMilliseconds: UInt64 = 10_000
    private let device = SimulatedDevice(capacity: 64 << 20)
    private let keys = SimulatedKeys()
    private var random = SeededGenerator(seed: 1)
    private var core: OSDCore<LargeClusterOSD>!
    private var map: OSDMap
    /// The messages that it has sent, with their receivers.
    private var outbox: [(message: Message, osd: OSDID)] = []

    /// Creates a cluster in which osd.0 is not up yet.
    init(osds: Int, groups pgs: UInt32) throws {
        let (me, cluster) = (OSDID(0), OSDMap.largeCluster(osds: osds, groups: pgs))
        guard let uuid = cluster.osds[me]?.uuid else { preconditionFailure("a cluster without OSDs") }
        map = cluster
        map.osds[me]?.isUp = false
        var options = StoreOptions()
        (options.journalSize, options.deferredSize, options.growth) = (1 << 20, 1 << 20, 1 << 20)
        options.capacity = ByteCount(32 << 20)
        let identity = StoreIdentity(cluster: cluster.cluster, osd: me, store: uuid)
        try ObjectStore<SimulatedDevice, SimulatedKeys>.format(device, identity: identity, options: options)
        store = try ObjectStore.open(device, keys, options: options)
        core = OSDCore(
            id: me, uuid: uuid, incarnation: 2, endpoint: Endpoint(host: "10.0.0.1", port: 6800), environment: self)
    }

    // MARK: Events

    /// Starts the OSD: it goes through the first map and `past` epochs, in each of which an OSD went down or came up,
    /// and then comes up itself. When this returns, the PGs that it leads serve.
    func start(past: Int = 100) {
        core.mapReceived(map)
        for number in 0..<past { advance(toggleOSD(number)) }
        advance { map, increment in
            var record = map.osds[OSDID(0)]
            record?.markUp(in: increment.epoch, incarnation: 2, endpoint: Endpoint(host: "10.0.0.1", port: 6800))
            increment.osds[OSDID(0)] = record
        }
        advance { map, increment in
            increment.osds[OSDID(0)] = map.osds[OSDID(0)]
            increment.osds[OSDID(0)]?.upThru = map.epoch
        }
        settle()
        // Waits for leases that an earlier incarnation may have granted to expire.
        for _ in 0..<30 {
            tick()
            settle()
        }
    }

    /// The next epoch, encoded as the monitor sends it. Create it before `take`, so that only the work of the OSD is
    /// measured.
    func epoch(_ change: (OSDMap, inout OSDMap.Increment) -> Void) -> Bytes {
        var increment = OSDMap.Increment(epoch: map.epoch.next)
        change(map, &increment)
        increment.resultChecksum = Checksum.crc32c(map.changed(by: increment).encoded)
        return increment.encoded
    }

    /// An epoch that creates a snapshot.
    func snapshotEpoch() -> Bytes {
        epoch { map, increment in
            guard var pool = map.pools[PoolID(1)] else { return }
            var snapshots = pool.snapshots ?? PoolSnapshots()
            _ = snapshots.create()
            pool.snapshots = snapshots
            increment.pools = [pool]
        }
    }

    /// An epoch in which an OSD goes down, or, with the next number, comes up again.
    func movingEpoch(_ number: Int) -> Bytes { epoch(toggleOSD(number)) }

    private func toggleOSD(_ number: Int) -> (OSDMap, inout OSDMap.Increment) -> Void {
        { map, increment in
            let osd = OSDID(Int32(1 + number / 2 % (map.osds.count - 1)))
            guard var record = map.osds[osd] else { return }
            if record.isUp {
                record.markDown(in: increment.epoch, isDead: true)
            } else {
                let endpoint = Endpoint(host: "10.0.0.1", port: 6800)
                record.markUp(in: increment.epoch, incarnation: UInt64(increment.epoch.rawValue), endpoint: endpoint)
            }
            increment.osds[osd] = record
        }
    }

    private func advance(_ change: (OSDMap, inout OSDMap.Increment) -> Void) { take(epoch(change)) }

    /// Gives the OSD the next epoch, which it decodes, verifies and follows.
    func take(_ epoch: Bytes) {
        do {
            let increment = try OSDMap.Increment(decoding: epoch)
            map = try map.applying(increment)
            core.mapsReceived(map, increments: [increment])
        } catch {
            preconditionFailure("an epoch cannot be read: \(error)")
        }
    }

    /// Another OSD that it shares PGs with sends it a heartbeat, and answers one.
    func exchangeHeartbeats() {
        guard let osd = peers.first else { preconditionFailure("it shares no group with anyone") }
        let stamp = nowMilliseconds
        for isReply in [false, true] {
            let heartbeat = Heartbeat(isReply: isReply, stamp: stamp, epoch: map.epoch, lease: isReply ? 5000 : 0)
            core.received(.heartbeat(heartbeat), from: Self.session(to: osd))
        }
    }

    /// A tick, and a turn of the event loop.
    func tick() {
        nowMilliseconds += 200
        core.tick()
        core.endOfTurn()
        core.turnSent()
    }

    /// Answers all messages that it sends, and completes all operations of its disk.
    func settle() {
        while true {
            core.endOfTurn()
            core.turnSent()
            let messages = outbox
            outbox.removeAll()
            for (message, osd) in messages { answer(message, as: osd) }
            let isDiskIdle = device.pendingOperations == 0 && !keys.isBusy
            if !isDiskIdle {
                device.step(using: &random)
                keys.step()
                store.collect()
                core.storeCompleted()
            } else if messages.isEmpty {
                return
            }
        }
    }

    private func answer(_ message: Message, as osd: OSDID) {
        let session = Self.session(to: osd)
        switch message {
        case .heartbeat(let heartbeat) where !heartbeat.isReply:
            let reply = Heartbeat(isReply: true, stamp: heartbeat.stamp, epoch: map.epoch, lease: 5000)
            core.received(.heartbeat(reply), from: session)
        case .group(let message):
            let body: PGMessage.Body
            switch message.body {
            case .queryInfo: body = .info(PGInfo(group: message.group, cutAt: message.interval), leases: [])
            case .activate: body = .activated(isFull: false)
            default: return
            }
            let answer = PGMessage(group: message.group, interval: message.interval, body: body)
            core.received(.group(answer), from: session)
        default: break
        }
    }

    // MARK: Observations

    /// The OSDs that it shares PGs with.
    private(set) var peers: [OSDID] = []
    /// How many PGs it leads, and how many of them serve.
    var primaryPGs: (all: Int, serving: Int) {
        let pgs = core.statistics.groups
        return (pgs.count, pgs.count { $0.state.contains(.active) })
    }

    // MARK: OSDEnvironment

    var times: FailureTimeouts { FailureTimeouts() }
    var tuning: PGTuning { PGTuning() }
    var wallNanoseconds: UInt64 { 1_000_000_000_000_000_000 + nowMilliseconds * 1_000_000 }

    private static func session(to osd: OSDID) -> SessionID { SessionID(UInt64(osd.rawValue)) }

    func send(_ message: Message, to session: SessionID) {
        outbox.append((message, OSDID(Int32(session.rawValue))))
    }

    func send(_ message: Message, to sessions: [SessionID]) {
        for session in sessions { send(message, to: session) }
    }

    func connect(to endpoint: Endpoint, osd: OSDID, incarnation: UInt64) -> SessionID {
        peers.append(osd)
        return Self.session(to: osd)
    }

    func close(_ session: SessionID) { peers.removeAll { Self.session(to: $0) == session } }
    func setReading(_ isReading: Bool, from session: SessionID) {}
    func requestTurn() {}
    func sendToMonitor(_ message: MonitorMessage) {}
    func stop(because reason: String) { preconditionFailure("osd.0 stopped: \(reason)") }
    func logNotice(_ text: String) {}
    func warn(_ text: String) {}
    func endPause(_ number: UInt32, for pg: PGSlot, afterMilliseconds: UInt64) {}
    func occurred(_ branch: RareBranch) {}
}
