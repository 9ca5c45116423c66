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

/// The epochs of a cluster, oldest first, as an OSD that starts is told of them.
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

    /// A pool as it is made in this epoch; it serves from one copy.
    static func pool(_ id: Int64, size: UInt8 = 1, groups: UInt32 = 1, created: Epoch = Epoch(1)) -> Pool {
        Pool(id: PoolID(id), name: "rbd", size: size, minSize: 1, groupCount: groups, rule: 0, created: created)
    }

    /// The next epoch. All who are up in it are known to be alive.
    mutating func next(_ change: (inout OSDMap) -> Void = { _ in }) {
        var map = maps[maps.count - 1]
        map.epoch = map.epoch.next
        change(&map)
        let epoch = map.epoch
        for osd in map.osds.keys where map.isUp(osd) { map.osds[osd]?.upThru = epoch }
        maps.append(map)
    }

    /// The next epoch, in which an OSD is up in this run.
    mutating func start(_ osd: OSDID = OSDID(0), incarnation: UInt64 = 1) {
        next { map in
            let epoch = map.epoch
            map.osds[osd]?.markUp(in: epoch, incarnation: incarnation, endpoint: LoneOSD.endpoint)
        }
    }

    /// The next epoch, in which an OSD is down.
    mutating func end(_ osd: OSDID = OSDID(0)) {
        next { map in
            let epoch = map.epoch
            map.osds[osd]?.markDown(in: epoch, isDead: true)
        }
    }
}

/// What survives a run of an OSD.
final class Disk {
    let device = SimulatedDevice(capacity: 64 << 20)
    let keys = SimulatedKeys()
    var options = StoreOptions()
    var random = SeededGenerator(seed: 1)

    init() throws {
        options.journalSize = 1 << 20
        options.keptSize = 1 << 20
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

/// A run of osd.0: the core and store of production over a disk in memory, with nobody around them. A test gives it
/// maps, time and messages, and sees what it says.
final class LoneOSD: OSDEnvironment {
    static let cluster = UniqueID(high: 1, low: 2)
    static let endpoint = Endpoint(host: "127.0.0.1", port: 6800)
    static func uuid(of osd: OSDID) -> UniqueID { UniqueID(high: 7, low: UInt64(osd.rawValue)) }
    static let clients = (1000..<1003).map { SessionID($0) }

    let disk: Disk
    let store: ObjectStore<SimulatedDevice, SimulatedKeys>
    private var core: OSDCore<LoneOSD>!
    private(set) var nowMilliseconds: UInt64 = 10_000
    /// What it has said to other OSDs.
    private(set) var said: [PGMessage] = []
    /// On which sessions it has said that.
    private(set) var saidOn: [SessionID] = []
    /// Its answers to heartbeats.
    private(set) var beats: [Heartbeat] = []
    /// What it has told the monitor.
    var told: [MonitorMessage] = []
    /// How many messages it has sent to anyone, the monitor too.
    private(set) var messages = 0
    /// Why it has stopped, where a test has it do so.
    private(set) var stops: [String] = []
    /// Pauses that it waits for the end of.
    private var pauses: [(end: UInt64, number: UInt32, group: PGSlot)] = []
    private(set) var branches: [RareBranch: Int] = [:]
    private var mayStop = false
    private(set) var requests: UInt64 = 0
    private(set) var acknowledged: UInt64 = 0
    /// How requests have failed, and what was said of it.
    private(set) var failures: [Int32] = []
    private(set) var objections: [String] = []
    /// Sessions that it does not read from for now, and those that it has ended.
    private(set) var unread: Set<SessionID> = []
    private(set) var ended: [SessionID] = []
    /// Told of what is sent to sessions, where a test wants to know.
    var listener: ((Message, SessionID) -> Void)?

    init(_ disk: Disk, incarnation: UInt64 = 1) throws {
        self.disk = disk
        store = try ObjectStore.open(disk.device, disk.keys, options: disk.options)
        core = OSDCore(
            id: OSDID(0), uuid: Self.uuid(of: OSDID(0)), incarnation: incarnation, endpoint: Self.endpoint,
            environment: self)
        for client in Self.clients { core.opened(client, by: .client("test")) }
    }

    // MARK: What tests do

    /// Goes on to the newest epoch, and does what follows from it.
    func follow(_ history: History) {
        take(history)
        settle()
    }

    /// Goes on to the newest epoch, or so many epochs.
    func take(_ history: History, atMost count: Int = .max) {
        let known = core.map?.epoch ?? .none
        for map in history.maps.filter({ $0.epoch > known }).prefix(count) { core.mapReceived(map) }
    }

    /// Goes on to the next epoch, of which the monitor tells what is new, or the whole map.
    func take(_ map: OSDMap, _ increment: OSDMap.Increment? = nil) {
        core.mapsReceived(map, increments: increment.map { [$0] } ?? [])
    }

    /// Turns of the loop until there is nothing to do.
    func settle() { while turn() {} }

    /// One turn of the loop, and a step of the disk. False when that has nothing to do.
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

    /// Lets time pass until something is so, a minute at most. True when it is.
    func passes(until isDone: () -> Bool) -> Bool {
        for _ in 0..<300 where !isDone() {
            tick()
            settle()
        }
        return isDone()
    }

    /// The time until the next tick passes.
    func tick() {
        nowMilliseconds += 200
        core.tick()
    }

    /// A millisecond passes, in which its disk does one thing.
    func millisecond() {
        nowMilliseconds += 1
        let ended = pauses.filter { $0.end <= nowMilliseconds }
        pauses.removeAll { $0.end <= nowMilliseconds }
        for pause in ended { core.pauseEnded(pause.number, for: pause.group) }
        if nowMilliseconds % 200 == 0 { core.tick() }
        turn()
    }

    /// Its process stands still, and then comes to its tick. It may receive something `beforeTheTick`.
    func standStill(_ milliseconds: UInt64, beforeTheTick: () -> Void = {}) {
        nowMilliseconds += milliseconds
        beforeTheTick()
        core.tick()
    }

    /// It reaches a monitor, after it had reached none.
    func findMonitor() { core.monitorFound() }

    /// Goes by what a monitor says is set.
    func follow(_ settings: DaemonSettings) { core.follow(settings) }

    /// After how many seconds its groups are scrubbed again.
    var scrubInterval: UInt64 { core.tuning.scrubInterval }

    /// Whether it has begun its service.
    var isServing: Bool { core.isServing }

    /// What it knows of where a group is and was.
    func intervals(of group: PGID) -> IntervalHistory? { core.intervals(of: group) }

    /// How many groups it hosts.
    var hostedGroups: Int { core.hostedCount }

    /// How many groups it leads.
    var ledGroups: Int { core.statistics.groups.count }

    /// The peers that it reports as slow.
    var slowPeers: [OSDID] { core.statistics.slowPeers.map(\.osd) }

    /// Writes so many objects of a pool. True when all are acknowledged.
    func write(_ count: Int, to pool: Pool) -> Bool {
        for number in 0..<count { send(number, to: pool, under: core.map?.epoch ?? .none, from: Self.clients[0]) }
        settle()
        return acknowledged == requests
    }

    /// Has a client that knows this epoch write an object of this number.
    func send(
        _ number: Int, to pool: Pool, under epoch: Epoch, from client: SessionID,
        data: Bytes = Bytes(repeating: 7, count: 8192)
    ) {
        ask([.writeFull(data: data)], of: number, in: pool, under: epoch, from: client)
    }

    /// Has a client that knows this epoch ask something of an object of this number.
    func ask(_ steps: [ObjectOperation], of number: Int, in pool: Pool, under epoch: Epoch, from client: SessionID) {
        let name = ObjectName("object \(number)")
        let object = ObjectID(pool: pool.id, hash: pool.hash(of: name), name: name)
        ask(steps, of: object, in: pool.group(ofHash: object.hash), under: epoch, from: client)
    }

    /// Has an administrator who knows this epoch ask something of a group.
    func ask(_ command: PGCommand, of group: PGID, under epoch: Epoch) {
        let object = ObjectID(pool: group.pool, hash: group.seed, name: ObjectName("any"))
        ask([.administer(command)], of: object, in: group, under: epoch, from: Self.clients[0])
    }

    private func ask(
        _ steps: [ObjectOperation], of object: ObjectID, in group: PGID, under epoch: Epoch, from client: SessionID
    ) {
        requests += 1
        let request = OperationRequest(
            id: RequestID(client: 5, number: requests), epoch: epoch, group: group, object: object, steps: steps)
        core.received(.operation(request), from: client)
    }

    /// Has a read of metadata fail, the next or one after so many others. The OSD is to stop at that.
    func failRead(after others: Int = 0) {
        mayStop = true
        disk.keys.readsUntilFailure = others
    }

    /// It is to stop at what comes.
    func expectStop() { mayStop = true }

    /// A client goes for good.
    func leave(_ client: SessionID) { core.closed(client) }

    /// The objects of a pool that the store has.
    func objects(of pool: Pool) throws -> Int {
        try store.list(ObjectRange(pool: pool.id, seed: 0, bits: 0), limit: 10_000).count
    }

    /// Whether the store has anything of a pool.
    func has(_ pool: Pool) throws -> Bool {
        if try objects(of: pool) > 0 { return true }
        return try store.groups().contains { $0.pool == pool.id }
    }

    /// Has a client ask for this.
    func receive(_ request: OperationRequest, from client: SessionID) {
        core.received(.operation(request), from: client)
    }

    /// Has another OSD, to which this one has opened a session, answer a message.
    func receive(_ body: PGMessage.Body, answering message: PGMessage, from osd: OSDID) {
        let answer = PGMessage(group: message.group, interval: message.interval, body: body)
        core.received(.group(answer), from: SessionID(UInt64(osd.rawValue)))
    }

    /// Has another OSD, to which this one has opened a session, give a sign of life.
    func receive(_ heartbeat: Heartbeat, from osd: OSDID) {
        core.received(.heartbeat(heartbeat), from: SessionID(UInt64(osd.rawValue)))
    }

    /// Has another OSD give a sign of life on a session that it has opened to this one.
    func receive(_ heartbeat: Heartbeat, on session: SessionID) {
        core.received(.heartbeat(heartbeat), from: session)
    }

    /// A client opens a session.
    func open(_ session: SessionID, by peer: PeerName) { core.opened(session, by: peer) }

    /// A peer opens a session from an address.
    func open(_ session: SessionID, by peer: PeerName, at address: NumericAddress) {
        core.opened(session, by: peer, at: [address])
    }

    /// Whether groups refuse the client whose requests this OSD is sent.
    var isClientBlocklisted: Bool { core.hasBlocklist && core.isBlocklisted(5) }

    /// A client opens a session and proves who it is.
    func open(_ session: SessionID, provenAs entity: String, _ capability: String, by peer: PeerName = .client("x")) {
        let proven = AuthenticatedPeer(entity: entity, capabilities: Capabilities([.osd: capability]))
        core.opened(session, by: peer, proven: proven)
    }

    /// Another OSD opens a session to this one.
    func open(_ session: SessionID, from osd: OSDID) { core.opened(session, by: .osd(osd, incarnation: 1)) }

    /// Has another OSD say something on a session that it has opened.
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
            if errno != 0, let objection = reply.outputs.first { objections.append(String(objection)) }
        case .group(let message):
            said.append(message)
            saidOn.append(session)
        case .heartbeat(let heartbeat): if heartbeat.isReply { beats.append(heartbeat) }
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
    func tellMonitor(_ message: MonitorMessage) {
        messages += 1
        told.append(message)
    }
    func stop(because reason: String) {
        stops.append(reason)
        if !mayStop { Issue.record("osd.0 stopped: \(reason)") }
    }
    func note(_ text: String) {}
    func warn(_ text: String) {}
    func endPause(_ number: UInt32, for group: PGSlot, afterMilliseconds milliseconds: UInt64) {
        pauses.append((nowMilliseconds + milliseconds, number, group))
    }
    func occurred(_ branch: RareBranch) { branches[branch, default: 0] += 1 }
}
