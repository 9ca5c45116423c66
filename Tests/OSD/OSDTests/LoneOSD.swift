import Authentication
import BuiltInClasses
import CRUSH
import ClusterMap
import OSD
import ObjectClass
import ObjectStore
import PlacementGroup
import Protocol
import Simulation
import Storage
import Testing
import Wire

/// The epochs of a cluster, oldest first, as a starting OSD receives them.
struct History {
    private(set) var maps: [OSDMap]
    var newest: Epoch { maps[maps.count - 1].epoch }

    /// The first epoch: OSDs that are registered and not up, and pools.
    init(osds: Int32 = 1, pools: [Pool]) throws {
        var map = OSDMap(cluster: LoneOSD.cluster, crush: .newCluster(failureDomain: .osd))
        map.epoch = Epoch(1)
        for number in 0..<osds {
            let osd = OSDID(number)
            try map.crush.add(osd, weight: .one, host: "host")
            map.osds[osd] = OSDRecord(uuid: LoneOSD.uuid(of: osd))
        }
        for pool in pools { map.pools[pool.id] = pool }
        maps = [map]
    }

    /// A pool created in the given epoch, with a `min_size` of 1.
    static func pool(_ id: Int64, size: UInt8 = 1, pgs: UInt32 = 1, created: Epoch = Epoch(1)) -> Pool {
        Pool(id: PoolID(id), name: "rbd", size: size, minSize: 1, groupCount: pgs, rule: 0, created: created)
    }

    /// Appends an epoch, and advances `upThru` of every OSD that is up in it.
    mutating func next(_ change: (inout OSDMap) -> Void = { _ in }) {
        var map = maps[maps.count - 1]
        map.epoch = map.epoch.next
        change(&map)
        let epoch = map.epoch
        for osd in map.osds.keys where map.isUp(osd) { map.osds[osd]?.upThru = epoch }
        maps.append(map)
    }

    /// Appends an epoch in which an OSD is up with this incarnation.
    mutating func start(_ osd: OSDID = OSDID(0), incarnation: UInt64 = 1) {
        next { map in
            let epoch = map.epoch
            map.osds[osd]?.markUp(in: epoch, incarnation: incarnation, endpoint: LoneOSD.endpoint)
        }
    }

    /// Appends an epoch in which an OSD is down.
    mutating func end(_ osd: OSDID = OSDID(0)) {
        next { map in
            let epoch = map.epoch
            map.osds[osd]?.markDown(in: epoch, isDead: true)
        }
    }
}

/// The state that survives a restart of an OSD.
final class Disk {
    let device = SimulatedDevice(capacity: 64 << 20)
    let keys = SimulatedKeys()
    var options = StoreOptions()
    var random = SeededGenerator(seed: 1)

    init(hasNewestFormat: Bool = false) throws {
        options.hasNewestFormat = hasNewestFormat
        options.journalSize = 1 << 20
        options.deferredSize = 1 << 20
        options.capacity = ByteCount(32 << 20)
        options.growth = 1 << 20
        let identity = StoreIdentity(
            cluster: LoneOSD.cluster, osd: OSDID(0), store: LoneOSD.uuid(of: OSDID(0)))
        try ObjectStore<SimulatedDevice, SimulatedKeys>.format(device, identity: identity, options: options)
    }

    /// The machine loses power.
    func crash() {
        device.crash(using: &random)
        keys.crash(using: &random)
    }
}

/// One incarnation of osd.0: the production core and store on a disk in memory, without peers. A test supplies maps,
/// time and messages, and checks what the OSD sends.
final class LoneOSD: OSDEnvironment {
    static let cluster = UniqueID(high: 1, low: 2)
    static let endpoint = Endpoint(host: "127.0.0.1", port: 6800)
    static func uuid(of osd: OSDID) -> UniqueID { UniqueID(high: 7, low: UInt64(osd.rawValue)) }
    static let clients = (1000..<1003).map { SessionID($0) }

    let disk: Disk
    let store: ObjectStore<SimulatedDevice, SimulatedKeys>
    private var core: OSDCore<LoneOSD>!
    private(set) var nowMilliseconds: UInt64 = 10_000
    /// The messages sent to other OSDs.
    private(set) var toPeers: [PGMessage] = []
    /// The session on which each of them was sent.
    private(set) var sentOn: [SessionID] = []
    /// Its answers to heartbeats.
    private(set) var heartbeatReplies: [Heartbeat] = []
    /// The messages sent to the monitor.
    var toMonitor: [MonitorMessage] = []
    /// The number of all messages sent, including those to the monitor.
    private(set) var messages = 0
    /// The reasons for which the OSD has stopped.
    private(set) var stops: [String] = []
    /// Pauses that have not ended yet.
    private var pauses: [(end: UInt64, number: UInt32, pg: PGSlot)] = []
    private(set) var branches: [RareBranch: Int] = [:]
    private var mayStop = false
    private(set) var requests: UInt64 = 0
    private(set) var acknowledged: UInt64 = 0
    /// The errnos of failed requests. `denials` has their messages.
    private(set) var failures: [Int32] = []
    private(set) var denials: [String] = []
    /// The sessions from which reading is suspended. `ended` has those that the OSD has closed.
    private(set) var unread: Set<SessionID> = []
    private(set) var ended: [SessionID] = []
    /// If set, is called for each message sent to a session.
    var listener: ((Message, SessionID) -> Void)?

    init(_ disk: Disk, incarnation: UInt64 = 1) throws {
        self.disk = disk
        store = try ObjectStore.open(disk.device, disk.keys, options: disk.options)
        core = OSDCore(
            id: OSDID(0), uuid: Self.uuid(of: OSDID(0)), incarnation: incarnation, endpoint: Self.endpoint,
            environment: self)
        for client in Self.clients { core.opened(client, by: .client("test")) }
    }

    // MARK: Test controls

    /// Advances to the newest epoch and settles.
    func apply(_ history: History) {
        take(history)
        settle()
    }

    /// Advances to the newest epoch, or by at most `count` epochs.
    func take(_ history: History, atMost count: Int = .max) {
        let known = core.map?.epoch ?? .none
        for map in history.maps.filter({ $0.epoch > known }).prefix(count) { core.mapReceived(map) }
    }

    /// Advances to the next epoch, given as an increment or as a full map.
    func take(_ map: OSDMap, _ increment: OSDMap.Increment? = nil) {
        core.mapsReceived(map, increments: increment.map { [$0] } ?? [])
    }

    /// Runs the event loop until it is idle.
    func settle() { while turn() {} }

    /// Runs one turn of the loop and one step of the disk. Returns false if the disk is idle.
    @discardableResult
    func turn() -> Bool {
        core.endOfTurn()
        core.turnSent()
        guard disk.device.pendingOperations > 0 || disk.keys.isBusy else { return false }
        disk.device.step(using: &disk.random)
        disk.keys.step()
        store.collect()
        core.storeCompleted()
        return true
    }

    /// Advances the clock until `isDone` holds, by at most a minute. Returns whether it holds.
    func passes(until isDone: () -> Bool) -> Bool {
        for _ in 0..<300 where !isDone() {
            tick()
            settle()
        }
        return isDone()
    }

    /// Advances the clock to the next tick.
    func tick() {
        nowMilliseconds += 200
        core.tick()
    }

    /// Advances the clock by a millisecond, in which the disk completes one operation.
    func millisecond() {
        nowMilliseconds += 1
        let ended = pauses.filter { $0.end <= nowMilliseconds }
        pauses.removeAll { $0.end <= nowMilliseconds }
        for pause in ended { core.pauseEnded(pause.number, for: pause.pg) }
        if nowMilliseconds % 200 == 0 { core.tick() }
        turn()
    }

    /// Stalls the process and then ticks. `beforeTick` may deliver a message in between.
    func stall(_ milliseconds: UInt64, beforeTick: () -> Void = {}) {
        nowMilliseconds += milliseconds
        beforeTick()
        core.tick()
    }

    /// Simulates a reconnection to the monitors.
    func findMonitor() { core.monitorFound() }

    /// Applies settings from a monitor.
    func apply(_ settings: DaemonSettings) { core.apply(settings) }

    /// The interval between scrubs, in seconds.
    var scrubInterval: UInt64 { core.tuning.scrubInterval }

    var isServing: Bool { core.isServing }

    /// The PG's current and past intervals, as the OSD knows them.
    func intervals(of pg: PGID) -> IntervalHistory? { core.intervals(of: pg) }

    var hostedPGs: Int { core.hostedCount }

    /// The number of PGs for which the OSD is primary.
    var primaryPGs: Int { core.statistics.groups.count }

    /// The peers that it reports as slow.
    var slowPeers: [OSDID] { core.statistics.slowPeers.map(\.osd) }

    /// Writes `count` objects to a pool. Returns true if all are acknowledged.
    func write(_ count: Int, to pool: Pool) -> Bool {
        for number in 0..<count { send(number, to: pool, under: core.map?.epoch ?? .none, from: Self.clients[0]) }
        settle()
        return acknowledged == requests
    }

    /// Sends a write to the object with this number, from a client at this epoch.
    func send(
        _ number: Int, to pool: Pool, under epoch: Epoch, from client: SessionID,
        data: Bytes = Bytes(repeating: 7, count: 8192)
    ) {
        ask([.writeFull(data: data)], of: number, in: pool, under: epoch, from: client)
    }

    /// Sends operations for the object with this number, from a client at this epoch.
    func ask(_ steps: [ObjectOperation], of number: Int, in pool: Pool, under epoch: Epoch, from client: SessionID) {
        let name = ObjectName("object \(number)")
        let object = ObjectID(pool: pool.id, hash: pool.hash(of: name), name: name)
        ask(steps, of: object, in: pool.group(ofHash: object.hash), under: epoch, from: client)
    }

    /// Sends a command to a PG, from an administrator at this epoch.
    func ask(_ command: PGCommand, of pg: PGID, under epoch: Epoch) {
        let object = ObjectID(pool: pg.pool, hash: pg.seed, name: ObjectName("any"))
        ask([.administer(command)], of: object, in: pg, under: epoch, from: Self.clients[0])
    }

    private func ask(
        _ steps: [ObjectOperation], of object: ObjectID, in pg: PGID, under epoch: Epoch, from client: SessionID
    ) {
        requests += 1
        let request = OperationRequest(
            id: RequestID(client: 5, number: requests), epoch: epoch, group: pg, object: object, steps: steps)
        core.received(.operation(request), from: client)
    }

    /// Makes a metadata read fail after `others` successful ones. The OSD is then expected to stop.
    func failRead(after others: Int = 0) {
        mayStop = true
        disk.keys.readsUntilFailure = others
    }

    /// Allows the OSD to stop without failing the test.
    func expectStop() { mayStop = true }

    /// Closes a client's session for good.
    func leave(_ client: SessionID) { core.closed(client) }

    /// The number of the pool's objects in the store.
    func objects(of pool: Pool) throws -> Int {
        try store.list(ObjectRange(pool: pool.id, seed: 0, bits: 0), limit: 10_000).count
    }

    /// Whether the store has any object or PG of a pool.
    func has(_ pool: Pool) throws -> Bool {
        if try objects(of: pool) > 0 { return true }
        return try store.groups().contains { $0.pool == pool.id }
    }

    /// Delivers a client's request.
    func receive(_ request: OperationRequest, from client: SessionID) {
        core.received(.operation(request), from: client)
    }

    /// Delivers a peer's reply to a message, on the outgoing session to that peer.
    func receive(_ body: PGMessage.Body, answering message: PGMessage, from osd: OSDID) {
        let answer = PGMessage(group: message.group, interval: message.interval, body: body)
        core.received(.group(answer), from: SessionID(UInt64(osd.rawValue)))
    }

    /// Delivers a peer's heartbeat on the outgoing session to that peer.
    func receive(_ heartbeat: Heartbeat, from osd: OSDID) {
        core.received(.heartbeat(heartbeat), from: SessionID(UInt64(osd.rawValue)))
    }

    /// Delivers a peer's heartbeat on an incoming session.
    func receive(_ heartbeat: Heartbeat, on session: SessionID) {
        core.received(.heartbeat(heartbeat), from: session)
    }

    /// A client opens a session.
    func open(_ session: SessionID, by peer: PeerName) { core.opened(session, by: peer) }

    /// A peer opens a session from an address.
    func open(_ session: SessionID, by peer: PeerName, at address: NumericAddress) {
        core.opened(session, by: peer, at: [address])
    }

    /// Whether the test's client instance is blocklisted.
    var isClientBlocklisted: Bool { core.hasBlocklist && core.isBlocklisted(5) }

    /// An authenticated client opens a session.
    func open(_ session: SessionID, provenAs entity: String, _ capability: String, by peer: PeerName = .client("x")) {
        let authenticatedPeer = AuthenticatedPeer(entity: entity, capabilities: Capabilities([.osd: capability]))
        core.opened(session, by: peer, authenticatedPeer: authenticatedPeer)
    }

    /// Another OSD opens a session to this one.
    func open(_ session: SessionID, from osd: OSDID) { core.opened(session, by: .osd(osd, incarnation: 1)) }

    /// Delivers a peer's PG message on an incoming session.
    func receive(_ message: PGMessage, on session: SessionID) { core.received(.group(message), from: session) }

    // MARK: OSDEnvironment

    var wallNanoseconds: UInt64 { 1_000_000_000_000_000_000 + nowMilliseconds * 1_000_000 }
    var classes: ObjectClasses { .builtIn }
    var times: FailureTimeouts { FailureTimeouts() }
    var tuning: PGTuning { PGTuning() }

    func send(_ message: Message, to sessions: [SessionID]) { for session in sessions { send(message, to: session) } }

    func send(_ message: Message, to session: SessionID) {
        messages += 1
        listener?(message, session)
        switch message {
        case .operationReply(let reply):
            guard case .done(let errno) = reply.outcome else { return }
            if errno == 0 { acknowledged += 1 } else { failures.append(errno) }
            if errno != 0, let denial = reply.outputs.first { denials.append(String(denial)) }
        case .group(let message):
            toPeers.append(message)
            sentOn.append(session)
        case .heartbeat(let heartbeat): if heartbeat.isReply { heartbeatReplies.append(heartbeat) }
        default: break
        }
    }

    func connect(to endpoint: Endpoint, osd: OSDID, incarnation: UInt64) -> SessionID {
        SessionID(UInt64(osd.rawValue))
    }

    func close(_ session: SessionID) { ended.append(session) }

    func setReading(_ isReading: Bool, from session: SessionID) {
        if isReading { unread.remove(session) } else { unread.insert(session) }
    }

    func requestTurn() {}
    func sendToMonitor(_ message: MonitorMessage) {
        messages += 1
        toMonitor.append(message)
    }
    func stop(because reason: String) {
        stops.append(reason)
        if !mayStop { Issue.record("osd.0 stopped: \(reason)") }
    }
    func logNotice(_ text: String) {}
    func warn(_ text: String) {}
    func endPause(_ number: UInt32, for pg: PGSlot, afterMilliseconds milliseconds: UInt64) {
        pauses.append((nowMilliseconds + milliseconds, number, pg))
    }
    func occurred(_ branch: RareBranch) { branches[branch, default: 0] += 1 }
}
