import Authentication
import CRUSH
import ClusterMap
import Messenger
import Monitor
import MonitorClient
import ObjectStore
import PlacementGroup
import Protocol
import Wire

/// The parameters of a simulation, except its seed.
public struct SimulationOptions: Sendable {
    /// Faults before the cluster is healed.
    public var faults = 30
    /// Keep a line for every event.
    public var keepsTrace = false
    /// The OSDs' disks ignore flushes: such a run must lose data, and shows that the loss is detected.
    public var ignoresFlushes = false
    /// By how many thousandths a clock may be fast or slow. Leases assume that two clocks differ by less than 50.
    public var drift = 20
    /// True when clocks may differ by more: such a run shows that stale reads are detected.
    public var driftExceedsLeases: Bool { drift >= 25 }
    /// A rule that the OSDs leave out: such a run shows that wrong reads from replicas are detected.
    package var omittedRule: ReplicaReadRule?
    /// The OSDs are small and run full, and no administrator helps.
    public var runsFull = false
    /// The pool is compressed. Unless the OSDs run full, its settings change between the faults.
    public var compresses = false
    /// Every cluster has the level of release 0.10. With `runsFull`, that shows that the faults of its repairs are
    /// detected.
    public var hasFormerLevel = false
    /// Gateways do not report their requests: such a run shows that false health is detected.
    public var omitsGatewayReports = false
    /// Nil for the layout that follows from the seed.
    package var layout: ClusterLayout?
    /// The kinds of random faults that never occur.
    package var omittedFaults: Set<RandomFault> = []
    /// True when the faults and clients should provoke stale reads.
    var seeksStaleReads: Bool { driftExceedsLeases || omittedRule == .holdsLeases || omittedRule == .awaitsLeases }
    /// The fault that needs the omitted rule, if there is one.
    var replicaFault: ReplicaFault? { ReplicaFault.allCases.first { $0.rule == omittedRule } }

    /// The options of the test suite.
    public init() {}
}

/// A whole cluster, determined by a seed: one or three monitors, three to nine OSDs and several clients of production
/// code, over virtual time, network and disks. Processes are killed, power fails, connections break, clocks drift, and
/// OSDs are added and removed. The histories of all objects must have an order that explains every answer, and when the
/// faults end, all copies must be complete and equal.
public final class SimulatedCluster {
    package static let pool = PoolID(1)
    /// PGs are not split beyond this number.
    static let maxPGs: UInt32 = 40
    /// The maximum number of OSDs.
    static let limit = 9

    let id = UniqueID(high: 0xacce, low: 1)
    package let events = EventQueue()
    package let network: SimulatedNetwork
    var random: SeededGenerator
    let options: SimulationOptions
    package let layout: ClusterLayout
    /// The stores of the monitors.
    let monitorKeys: [SimulatedKeys]
    /// Nil for monitors that do not run.
    var monitors: [SimulatedMonitor?]
    /// The newest map that any monitor knows to be committed.
    package private(set) var newestMap: OSDMap!
    /// By OSD number; nil without a disk.
    var disks: [SimulatedDisk?]
    /// By OSD number; nil for OSDs that do not run.
    var osds: [SimulatedOSD?]
    var clients: [SimulatedClient?] = []
    /// The client of the images in a cluster that runs full.
    weak var imageClient: SimulatedClient?
    private(set) var administrator: SimulatedAdministrator!
    private(set) var healthRule: HealthRule!
    var workload: Workload
    /// How many seconds the time of day of a daemon is ahead.
    package var clockError: (Entity) -> Int64 = { _ in 0 }
    /// See `MonitorEnvironment.poolInspector`. It gets the number of the monitor.
    package var poolInspector: (Int) -> PoolInspector? = { _ in nil }
    /// Gets each line of the trace, in place of `lines`.
    package var onTrace: ((String) -> Void)?
    /// False when clients should not begin new requests.
    package var isWorking = true
    /// True while slow disks should not delay anything.
    var areDisksFast = false
    private var nextIncarnation: UInt64 = 1
    private var nextCephSession: UInt64 = 0
    private var nextDisk: UInt64 = 0
    let seed: UInt64
    /// A line for each event, if requested.
    public private(set) var lines: [String] = []
    /// How often each rare branch was taken.
    public internal(set) var branches: [RareBranch: Int] = [:]
    /// What the stores of killed OSDs have done for compression.
    public internal(set) var compressionEvents: [CompressionEvent: Int] = [:]
    /// How often each kind of fault has happened.
    public private(set) var faults: [String: Int] = [:]
    /// Operations of clients that have ended.
    public private(set) var operations = 0
    /// Operations that were refused for lack of space.
    public internal(set) var refusals = 0
    /// True when the check has found an answer that no order of the requests explains.
    public internal(set) var hasWrongReply = false
    /// The monitor's last refusal of a command.
    var lastRefusal = ""
    /// The disk that has lost bits, if any: the others have the data that it loses.
    var rottingDisk: Int?
    /// An earlier state of a disk, which may be restored later.
    var backup: SimulatedDisk?
    /// The hosts of renamed machines in the CRUSH hierarchy, by OSD number. They keep their numbers, so that no data
    /// moves.
    var renamedHosts: [Int: ItemID] = [:]
    /// True when only one copy of some writes may exist: then no disk may lose bits any more.
    var mayHaveSingleCopy = false
    /// OSDs that could not continue, with their reasons. With honest disks, each is a failure.
    package internal(set) var stops: [String] = []
    /// The log lines about OSDs that the monitors have taken for rolled back.
    package internal(set) var rollbackVerdicts: [String] = []

    /// A cluster that has just started.
    public init(seed: UInt64, options: SimulationOptions = SimulationOptions()) throws {
        self.seed = seed
        self.options = options
        let layout = options.layout ?? ClusterLayout(seed: seed, options)
        self.layout = layout
        workload = Workload(objects: 16, hasClones: !layout.admitsCeph)
        random = SeededGenerator(seed: seed)
        network = SimulatedNetwork(events: events, seed: seed ^ 0x5bd1_e995)
        monitorKeys = (0..<layout.monitors).map { _ in SimulatedKeys() }
        monitors = monitorKeys.map { _ in nil }
        disks = Array(repeating: nil, count: Self.limit)
        osds = Array(repeating: nil, count: Self.limit)
        for index in 0..<layout.osds {
            disks[index] = try newDisk(OSDID(Int32(index)), newStoreID(), machine: "host\(index / layout.osdsPerHost)")
        }
        newestMap = try firstMap()
        for (keys, name) in zip(monitorKeys, SimulatedMonitor.names) {
            let log = try MapLog.create(in: keys, name: name, firstMap: newestMap)
            guard layout.hasAddresses else { continue }
            try log.append(
                ClusterKeys.secondEpoch(after: newestMap, monitors: layout.monitors, wallSeconds: Self.firstWallSeconds)
            )
        }
        for index in monitors.indices { try startMonitor(index) }
        for index in 0..<layout.osds { try startOSD(index) }
        administrator = SimulatedAdministrator(cluster: self)
        healthRule = HealthRule(self)
        clients = Array(repeating: nil, count: layout.clients)
        for index in clients.indices { startClient(index) }
    }

    /// Nil if the pool is replicated.
    var erasure: ErasureScheme? { layout.erasure }
    var level: FormatLevel { layout.level }

    /// The OSDs of each PG.
    var poolSize: Int { erasure?.positions ?? 3 }
    /// The least `min_size` that the pool accepts, and the one that it has at first.
    var minSizes: (least: Int, usual: Int) {
        erasure.map { ($0.dataShards, $0.dataShards + ($0.parityShards > 1 ? 1 : 0)) } ?? (1, 2)
    }

    /// The id of a new disk.
    func newStoreID() -> UniqueID {
        nextDisk += 1
        return UniqueID(high: 1, low: nextDisk)
    }

    func newDisk(_ osd: OSDID, _ store: UniqueID, machine: String) throws -> SimulatedDisk {
        // A store in format 5 does not restore sharing, so copies would differ in runs that compare their space.
        // Runs at the former level must find that fault.
        let disk = try SimulatedDisk(
            StoreIdentity(cluster: id, osd: osd, store: store), machine: machine,
            journalBytes: layout.journalMebibytes << 20, mayBeOld: !options.runsFull || options.hasFormerLevel,
            capacity: options.runsFull
                ? Self.smallCapacity(ofDisk: store.low, seed: seed) : ByteCount(layout.diskMebibytes << 20))
        // The disk keeps its superblocks: without them there is no store, which would be detected too easily.
        if options.ignoresFlushes { disk.device.ignoresFlushesFrom = StoreLimits.journalStart }
        return disk
    }

    /// The map of a cluster whose OSDs are registered, with a pool of a few PGs.
    private func firstMap() throws -> OSDMap {
        var map = NewCluster(cluster: id, failureDomain: layout.hasAddresses ? .host : .osd).firstMap
        for disk in disks.compactMap({ $0 }) {
            try map.crush.add(disk.identity.osd, weight: .one, host: disk.machine)
            map.osds[disk.identity.osd] = OSDRecord(uuid: disk.identity.store)
        }
        map.pools = [:]
        var rule = map.crush.rules.first?.id.rawValue ?? 0
        if erasure != nil {
            rule = try map.crush.addErasureRule(named: "erasure", failureDomain: layout.hasAddresses ? .host : .osd)
                .rawValue
        }
        map.flags.level = level
        map.pools[Self.pool] = Pool(
            id: Self.pool, name: "rbd", size: UInt8(poolSize), minSize: UInt8(minSizes.usual), groupCount: 4,
            rule: rule, created: map.epoch,
            application: "rbd")
        if let erasure {
            map.pools[Self.pool]?.kind = .erasure
            map.pools[Self.pool]?.erasure = erasure
        }
        map.nextPool = PoolID(2)
        if monitorKeys.count > 1 {
            map.monitors = monitorKeys.indices.map {
                MonitorRecord(
                    number: UInt32($0 + 1), name: SimulatedMonitor.names[$0], endpoint: layout.endpoint(ofMonitor: $0))
            }
        }
        return map
    }

    // MARK: Events

    package func trace(_ line: @autoclosure () -> String) {
        guard options.keepsTrace else { return }
        let text = "\(events.now) \(line())"
        if let onTrace { onTrace(text) } else { lines.append(text) }
    }

    func count(_ fault: String, _ detail: String = "") {
        faults[fault, default: 0] += 1
        trace("-- \(fault) \(detail)")
    }

    func operationEnded(_ outcome: ObjectModel.Outcome) {
        operations += 1
        if outcome.errno == ObjectModel.noSpace { refusals += 1 }
    }

    /// A digest of everything that happened: two runs of a seed have the same.
    public var digest: UInt64 { events.digest ^ network.digest }

    // MARK: Processes

    /// A session id for a connection of one of Ceph's clients.
    func newCephSession() -> SessionID {
        nextCephSession += 1
        return SessionID(1 << 62 | nextCephSession)
    }

    private func incarnation() -> UInt64 {
        nextIncarnation += 1
        return nextIncarnation
    }

    /// A clock that is fast or slow.
    private func clock() -> SimulatedClock {
        SimulatedClock(
            events: events, drift: Int.random(in: -options.drift...options.drift, using: &random),
            offset: UInt64.random(in: 0...1_000_000, using: &random))
    }

    /// The time of day at the start, in seconds since 1970.
    package static let firstWallSeconds: UInt64 = 1_000_000_000

    /// The time of day of a daemon.
    func wallMicroseconds(of entity: Entity) -> UInt64 {
        UInt64(Int64(Self.firstWallSeconds) + clockError(entity)) * 1_000_000 + events.now
    }

    /// Nil in a cluster without keys.
    func authenticator(with key: @autoclosure () -> Keyring.Entry) -> TicketAuthenticator? {
        layout.hasAddresses ? TicketAuthenticator(key()) : nil
    }

    /// The monitors' addresses for a client: each client begins with a random one.
    func monitorEndpoints() -> [Endpoint] {
        let first = Int.random(in: monitors.indices, using: &random)
        return monitors.indices.map { layout.endpoint(ofMonitor: ($0 + first) % monitors.count) }
    }

    func startMonitor(_ index: Int) throws {
        monitors[index] = try SimulatedMonitor(index, incarnation: incarnation(), clock: clock(), cluster: self)
    }

    func killMonitor(_ index: Int) {
        monitors[index]?.kill()
        monitors[index] = nil
    }

    /// The monitors' names on the network.
    var monitorEntities: [Entity] { monitors.indices.map { .monitor(SimulatedMonitor.names[$0]) } }

    /// The running clients that act as gateways.
    var gateways: [SimulatedClient] { (clients + [imageClient]).compactMap { $0 }.filter(\.isGateway) }

    func reachesMonitors(_ client: SimulatedClient) -> Bool {
        monitors.indices.allSatisfy { index in
            let port = layout.endpoint(ofMonitor: index).port
            return network.isAnswered(
                Packet(from: client.identity.entity, to: monitorEntities[index], port: port, bytes: .max))
        }
    }

    func learn(_ map: OSDMap) {
        if map.epoch > newestMap.epoch { newestMap = map }
    }

    func startOSD(_ index: Int) throws {
        guard let disk = disks[index] else { preconditionFailure("osd.\(index) has no disk") }
        // After every third process, the machine has rebooted.
        let number = incarnation()
        osds[index] = try SimulatedOSD(
            disk: disk, incarnation: (number / 3) << 32 | number, clock: clock(), cluster: self)
    }

    package func killOSD(_ index: Int) {
        osds[index]?.kill()
        osds[index] = nil
    }

    func startClient(_ index: Int) {
        // The first client is always native, because it uses operations that Ceph's clients lack.
        let isOfCeph = layout.admitsCeph && index > 0 && Bool.random(using: &random)
        clients[index] = newClient("client\(index)", isOfCeph: isOfCeph)
    }

    func newClient(_ name: String, isOfCeph: Bool = false, hasWorkload: Bool = true) -> SimulatedClient {
        SimulatedClient(
            name: name, incarnation: incarnation(), isOfCeph: isOfCeph, hasWorkload: hasWorkload, cluster: self)
    }

    func startAllDaemons(likely: Bool) throws {
        for index in monitors.indices where monitors[index] == nil { try startMonitor(index) }
        for index in disks.indices where disks[index] != nil && osds[index] == nil {
            if !likely || Bool.random(using: &random) { try startOSD(index) }
        }
        for index in clients.indices where clients[index] == nil { startClient(index) }
    }

    // MARK: Time

    package func run(milliseconds: UInt64) {
        let end = events.now + milliseconds * 1000
        while events.now < end, events.step() {}
    }

    /// Runs until a condition holds, at most for the given time. True when it holds.
    package func run(seconds: UInt64, until isDone: () -> Bool) -> Bool {
        let end = events.now + seconds * 1_000_000
        while !isDone() {
            guard events.now < end else { return false }
            run(milliseconds: 100)
        }
        return true
    }

    /// True when every PG is active and clean, on running OSDs.
    var isClean: Bool {
        guard let pool = administrator.map?.pools[Self.pool], pool.placementGroupCount == pool.groupCount,
            pool.lowering == nil
        else {
            return false
        }
        let pgs = primaryPGs
        return pgs.count == pool.groupCount
            && pgs.allSatisfy { $0.state.subtracting(.inconsistent).isActiveClean }
    }

    /// The reports of running OSDs on the PGs that they lead.
    var primaryPGs: [PGStatistics] {
        osds.compactMap { $0?.core }.flatMap { $0.isServing ? $0.statistics.groups : [] }
    }

    /// The states of the PGs, for a run that does not settle.
    package var states: String {
        let pgs = osds.compactMap { $0?.core }.flatMap { $0.pgSummaries }
        let reported = primaryPGs.map { "\($0.group) is \($0.state.text)" }
        return (reported + rewritingOSDs.map { "osd.\($0) is rewriting" } + pgs).joined(separator: "; ")
    }
}

/// A process's monotonic clock: it has a random start, and is a little fast or slow.
struct SimulatedClock {
    let events: EventQueue
    /// Thousandths.
    let drift: Int
    /// Milliseconds.
    let offset: UInt64

    var milliseconds: UInt64 { offset + events.now / 1000 * UInt64(1000 + drift) / 1000 }
}
