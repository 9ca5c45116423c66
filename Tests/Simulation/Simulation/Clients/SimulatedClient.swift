import CephWire
import ClusterMap
import Messenger
import MonitorClient
import Protocol
import RADOS
import Wire

/// One client instance. It reads and writes the objects of the workload, several requests at a time, even on one
/// object, until it is killed. Requests without an answer by then may or may not have been executed.
final class SimulatedClient: ObjecterEnvironment, MonitorClientEnvironment, NetworkProcess {
    typealias Map = OSDMap

    /// Requests in progress on one object.
    private static let atOnce = 2

    let identity: Identity
    private(set) var isAlive = true
    private unowned let cluster: SimulatedCluster
    private var messenger: SimulatedMessenger!
    private var objecter: Objecter<SimulatedClient>!
    /// Sends the requests instead of `objecter` if this is one of Ceph's clients.
    private var ceph: CephObjecter?
    private var monitor: MonitorClient<SimulatedClient>!
    private var slot: PoolSlot?
    private var sessions: [OSDID: (session: SessionID, incarnation: UInt64)] = [:]
    private struct Pending {
        var object: Int
        var number: Int
        var steps: [ObjectModel.Step]
    }
    /// By token.
    private var pending: [UInt64: Pending] = [:]
    /// What to call for requests that are not part of the workload, by token.
    private var completions: [UInt64: (_ errno: Int32, _ output: Bytes) -> Void] = [:]
    private var nextToken: UInt64 = 0
    /// When each unanswered request began, by token.
    private var startTimes: [UInt64: UInt64] = [:]
    private var reports: GatewayReports
    /// True if the monitors should keep a record of this gateway.
    var isRegistered = false
    /// The number of this instance in histories.
    private let instance: Int
    /// True for a client that changes nothing. If a client writes, soon all its requests to a primary that is cut off
    /// are writes. So only readers could get outdated data from such a primary. They must not be delayed by requests
    /// that wait for a newer map, so they may have some in progress on every object.
    let isReader: Bool
    /// Requests in progress on all objects.
    private let mostRequests: Int
    /// The PGs to which writes were sent, by request number.
    private var writes: [UInt64: PGID] = [:]
    private struct ReplicaRead: Hashable {
        var number: UInt64
        var osd: OSDID
    }
    /// From this time on, it chooses its local OSDs anew for each request. So it compares the replicas with each other.
    private var localOSDsFixedUntil: UInt64 = 0
    /// The reads that replicas have not answered.
    private var replicaReads: Set<ReplicaRead> = []
    /// Objects whose latest requests are being refused.
    private var refused: Set<ObjectName> = []
    /// The snapshots that it knows of.
    private var snapshotRegistry = SnapshotRegistry()
    /// Its unanswered command about a snapshot.
    private var snapshotCommand: UInt64?

    init(name: String, incarnation: UInt64, isOfCeph: Bool, hasWorkload: Bool, cluster: SimulatedCluster) {
        self.cluster = cluster
        instance = Int(incarnation)
        let isReader = Int.random(in: 0..<5, using: &cluster.random) < 2
        self.isReader = isReader
        mostRequests = isReader ? .max : 4
        identity = Identity(cluster: cluster.id, entity: .client(name), incarnation: incarnation)
        reports = GatewayReports(name: name)
        let authenticator = cluster.authenticator(with: ClusterKeys.key(of: .administrator))
        messenger = SimulatedMessenger(identity, authenticator: authenticator, of: self, in: cluster.network)
        objecter = Objecter(client: incarnation, environment: self)
        if isOfCeph { ceph = CephObjecter(of: self, in: cluster) }
        monitor = MonitorClient(
            monitors: cluster.monitorEndpoints(), cluster: cluster.id, authenticator: authenticator, environment: self)
        monitor.start()
        if hasWorkload { work() }
        if isGateway, !cluster.options.omitsGatewayReports { sendReports() }
    }

    /// The process ends.
    func kill() {
        isAlive = false
        messenger.kill()
        ceph?.kill()
    }

    /// For as long as a partition lasts, the client is on the host of this OSD.
    func move(to osd: OSDID) { (objecter.localOSDs, localOSDsFixedUntil) = ([osd], cluster.events.now + 15_000_000) }

    /// Breaks a connection to an OSD, if this is one of Ceph's clients. `SimulatedNetwork` breaks the connections of
    /// native clients.
    func cutRandomConnection() { ceph?.cutRandomConnection() }

    /// Requests without an answer, for the report of a failing run.
    var pendingOperations: [String] {
        pending.values.map { "\($0.steps) on \(cluster.workload.objects[$0.object].name)" }.sorted()
    }

    var isIdle: Bool { pending.isEmpty }
    var hasMap: Bool { slot != nil }
    var isGateway: Bool { ceph == nil }
    var oldestRequestTime: UInt64? { startTimes.values.min() }

    private func newToken() -> RequestToken {
        nextToken += 1
        startTimes[nextToken] = cluster.events.now
        return RequestToken(owner: 0, value: nextToken)
    }

    private func sendReports() {
        guard isAlive else { return }
        let commands = [
            reports.next(objecter, now: cluster.events.now / 1000), isRegistered ? reports.registration : nil,
        ]
        for case let (command, input)? in commands {
            _ = monitor.command(
                words: command, input: input, timeoutMilliseconds: Int(GatewayReports.periodMicroseconds / 1000))
        }
        cluster.events.after(GatewayReports.periodMicroseconds) { [weak self] in self?.sendReports() }
    }

    /// Sends a request on an object that is not part of the workload. The client must have a map.
    func submit(
        _ operation: ObjectOperation, on name: ObjectName, scope: SnapshotScope,
        then completion: @escaping (_ errno: Int32, _ output: Bytes) -> Void
    ) {
        guard let slot else { preconditionFailure("\(identity.entity) has no map") }
        let token = newToken()
        completions[token.value] = completion
        objecter.submit([operation], on: name, in: slot, scope: scope, token: token)
    }

    private func work() {
        guard isAlive else { return }
        // It learns of other clients' snapshots late.
        if Int.random(in: 0..<20, using: &cluster.random) == 0 { snapshotRegistry = cluster.workload.snapshots }
        if Int.random(in: 0..<100, using: &cluster.random) == 0 { changeSnapshots() }
        for _ in 0..<Int.random(in: 1...4, using: &cluster.random) { startRandomOperation() }
        cluster.events.after(UInt64.random(in: 500...40_000, using: &cluster.random)) { [weak self] in self?.work() }
    }

    private func startRandomOperation() {
        guard cluster.isWorking, let slot, pending.count < mostRequests else { return }
        let object = Int.random(in: 0..<cluster.workload.objects.count, using: &cluster.random)
        guard pending.values.count(where: { $0.object == object }) < Self.atOnce else { return }
        if cluster.events.now >= localOSDsFixedUntil { objecter.localOSDs = someReplica(of: object) }
        let request =
            isReader
            ? cluster.workload.read(
                isPlain: cluster.options.omittedRule != nil, knowing: snapshotRegistry, using: &cluster.random)
            : cluster.workload.request(on: object, knowing: snapshotRegistry, using: &cluster.random)
        start(request, on: object, in: slot)
    }

    /// One replica of the object, or none. Reads that wait at a primary would keep a reader from noticing an omitted
    /// rule.
    private func someReplica(of object: Int) -> [OSDID] {
        guard let map = objecter.map, let pool = map.pools[SimulatedCluster.pool],
            cluster.options.omittedRule != nil || Bool.random(using: &cluster.random)
        else { return [] }
        let placement = map.placement(of: pool.group(ofHash: pool.hash(of: cluster.workload.objects[object].name)))
        return placement.acting.dropFirst().randomElement(using: &cluster.random).map { [$0] } ?? []
    }

    /// Takes a snapshot, or deletes a random one.
    private func changeSnapshots() {
        guard cluster.isWorking, !isReader, snapshotCommand == nil else { return }
        let living = cluster.workload.snapshots.existing
        let command = ["osd", "pool", "selfmanaged-snap"]
        if living.count < SnapshotRegistry.limit, Int.random(in: 0..<5, using: &cluster.random) > living.count {
            snapshotCommand = monitor.command(words: command + ["create"], arguments: ["pool": "rbd"])
        } else if let snap = living.randomElement(using: &cluster.random) {
            cluster.count("snapshot removed", "\(snap)")
            cluster.workload.remove(snap: snap)
            snapshotRegistry = cluster.workload.snapshots
            snapshotCommand = monitor.command(
                words: command + ["rm"], arguments: ["pool": "rbd", "snapid": "\(snap)"])
        }
    }

    /// Reads every object once, in its present state and at every snapshot. False when it never had a map.
    func readAll() -> Bool {
        guard let slot else { return false }
        for object in cluster.workload.objects.indices {
            start(Workload.Request(steps: Workload.readAll), on: object, in: slot)
            for snap in cluster.workload.snapshots.existing {
                let scope = VersionedObject.Scope(snap: snap)
                start(Workload.Request(steps: Workload.readAll, scope: scope), on: object, in: slot)
            }
        }
        return true
    }

    /// Requests a repair of every PG. The PG states show the result.
    func repairAll() {
        guard let slot, let count = objecter.pool(slot)?.groupCount else { return }
        for seed in 0..<count {
            objecter.submit(
                .administer(.repair), onGroup: seed, in: slot, token: RequestToken(owner: 0, value: Self.ignoredToken))
        }
    }

    /// The token of commands whose answers are ignored.
    private static let ignoredToken = UInt64.max

    /// Begins a request, on the host of `localOSD` if there is one. The client must have a map.
    func start(_ request: Workload.Request, on object: Int, beside localOSD: OSDID? = nil) {
        guard let slot else { preconditionFailure("\(identity.entity) has no map") }
        objecter.localOSDs = localOSD.map { [$0] } ?? []
        start(request, on: object, in: slot)
    }

    private func start(_ request: Workload.Request, on object: Int, in slot: PoolSlot) {
        var request = request
        if ceph != nil, case .zero(let range)? = request.steps.first { request.steps[0] = .discard(range) }
        let (steps, scope) = (request.steps, request.scope)
        let operations = cluster.workload.operations(steps, on: object)
        let cephOperations = operations.compactMap { CephOperation(for: $0) }
        guard ceph == nil || cephOperations.count == operations.count else { return }
        let number = cluster.workload.begin(object, client: instance, request)
        let name = cluster.workload.objects[object].name
        cluster.trace("\(identity.entity) #\(number) on \(name): \(steps) \(scope)")
        let token = newToken()
        pending[token.value] = Pending(object: object, number: number, steps: steps)
        let snapshots = SnapshotScope(snap: scope.snap.map { SnapID($0) } ?? .head, context: scope.context)
        if let ceph {
            ceph.submit(cephOperations, on: name, scope: snapshots, token: token)
        } else {
            let localOSDs = objecter.localOSDs
            if scope.snap != nil, !cluster.workload.readsClonesLocally { objecter.localOSDs = [] }
            objecter.submit(operations, on: name, in: slot, scope: snapshots, token: token)
            objecter.localOSDs = localOSDs
        }
    }

    // MARK: ObjecterEnvironment

    func send(_ request: OperationRequest, to osd: OSDID) {
        // Like an OSD with too many requests: if it refuses one, it also refuses later ones on the object, until the
        // first is accepted.
        let name = request.object.name
        // If the run tests the effect of clocks, nothing else may delay the readers.
        if !cluster.options.seeksStaleReads, !request.isForReplica,
            refused.contains(name) || Int.random(in: 0..<500, using: &cluster.random) == 0
        {
            refused.insert(name)
            cluster.events.after(1) { [weak self] in
                guard let self, self.isAlive else { return }
                self.refused.remove(name)
                self.objecter.received(
                    OperationReply(number: request.id.number, outcome: .done(errno: Errno.tryAgain)), from: osd)
            }
            return
        }
        guard let session = session(to: osd) else { return }
        if request.isWrite { writes[request.id.number] = request.group }
        if request.isForReplica { replicaReads.insert(ReplicaRead(number: request.id.number, osd: osd)) }
        messenger.send(.operation(request), to: session)
    }

    private func session(to osd: OSDID) -> SessionID? {
        guard let record = objecter.map?.osds[osd], let endpoint = record.endpoint else { return nil }
        if let entry = sessions[osd], entry.incarnation == record.incarnation { return entry.session }
        if let entry = sessions[osd] { messenger.core.close(entry.session) }
        let session = messenger.connect(to: endpoint, expecting: .osd(osd))
        sessions[osd] = (session, record.incarnation)
        return session
    }

    func wantMap(atLeast epoch: Epoch) {}

    func watchForgotten(cookie: UInt64) {}

    func wantRetry() {
        cluster.events.after(100_000) { [weak self] in
            guard let self, self.isAlive else { return }
            self.objecter.retry()
        }
    }

    func completed(_ token: RequestToken, _ reply: OperationReply) {
        if token.value == Self.ignoredToken { return }
        startTimes[token.value] = nil
        if isGateway, case .done(let errno) = reply.outcome {
            reports.failures.note(errno, now: cluster.events.now / 1000)
            if errno == Errno.noSpace || errno == Errno.inputOutput { cluster.healthRule.writeFailed(at: self) }
        }
        if let completion = completions.removeValue(forKey: token.value), case .done(let errno) = reply.outcome {
            return completion(errno, reply.outputs.first ?? .empty)
        }
        guard let request = pending.removeValue(forKey: token.value) else {
            preconditionFailure("\(identity.entity) is told twice of \(token)")
        }
        let outcome = cluster.workload.outcome(of: reply, to: request.steps, on: request.object)
        cluster.operationEnded(outcome)
        cluster.trace(
            "\(identity.entity) #\(request.number) on \(cluster.workload.objects[request.object].name): \(outcome)")
        cluster.workload.end(request.object, request.number, outcome)
    }

    // MARK: NetworkProcess

    func received(_ message: Message, from session: SessionID) {
        switch message {
        case .monitor(let message): monitor.received(message, from: session)
        case .operationReply(var reply):
            guard let osd = osd(at: session) else { return }
            if replicaReads.remove(ReplicaRead(number: reply.number, osd: osd)) == nil {
                check(reply, of: writes.removeValue(forKey: reply.number), by: osd, sessions[osd]?.incarnation)
            } else if !cluster.workload.readsClonesLocally, reply.outcome == .done(errno: Errno.noEntry) {
                reply.outcome = .done(errno: Errno.tryAgain)
            }
            objecter.received(reply, from: osd)
        default: preconditionFailure("a client was sent \(message)")
        }
    }
    /// Checks two rules. An OSD may serve only if its `upThru` covers the interval, or later intervals assume that it
    /// took no writes. And it must have every write that it acknowledges on its own disk. Clients would notice a
    /// violation only together with further faults.
    func check(_ reply: OperationReply, of pg: PGID?, by osd: OSDID, _ incarnation: UInt64?) {
        guard case .done(let errno) = reply.outcome, let record = cluster.newestMap.osds[osd],
            record.incarnation == incarnation
        else { return }
        if reply.version.epoch > record.upThru {
            cluster.stops.append("\(osd) served in epoch \(reply.version.epoch), proven alive until \(record.upThru)")
        }
        guard errno == 0, let pg, let core = cluster.osds[Int(osd.rawValue)]?.core,
            !core.hasStored(reply.version, of: pg)
        else { return }
        cluster.stops.append("\(osd) acknowledged \(reply.version) of pg \(pg), which is not on its disk")
    }

    private func osd(at session: SessionID) -> OSDID? { sessions.first { $0.value.session == session }?.key }
    func opened(_ session: SessionID, peer: PeerIdentity, resumed: Bool) {
        if monitor.owns(session) { monitor.opened(session, peer: peer, resumed: resumed) }
    }
    func interrupted(_ session: SessionID, why: Interruption) {
        if monitor.owns(session) { monitor.interrupted(session, why: why) }
    }
    func reset(_ session: SessionID) {
        if monitor.owns(session) { return monitor.reset(session) }
        if let osd = osd(at: session) { objecter.sessionReset(with: osd) }
    }
    func closed(_ session: SessionID) {}
    func turnEnded() {}

    // MARK: MonitorClientEnvironment

    func connect(toMonitor endpoint: Endpoint) -> SessionID { messenger.connect(to: endpoint) }
    func close(_ session: SessionID) { messenger.core.close(session) }
    func send(_ message: MonitorMessage, to session: SessionID) {
        messenger.send(.monitor(message), to: session)
    }
    func setTimer(_ timer: MonitorClientTimer, milliseconds: Int) {
        cluster.events.after(UInt64(milliseconds) * 1000) { [weak self] in
            guard let self, self.isAlive else { return }
            self.monitor.timerFired(timer)
        }
    }
    func newMap(_ map: OSDMap, increments: [OSDMap.Increment]) {
        objecter.mapChanged(to: map)
        ceph?.mapChanged(to: map, increments)
        if slot == nil { slot = objecter.open(SimulatedCluster.pool) }
    }
    func monitorReachable(_ isReachable: Bool) {}
    func commandEnded(_ number: UInt64, _ result: Result<CommandReply, MonitorClientError>) {
        guard number == snapshotCommand else { return }
        snapshotCommand = nil
        guard case .success(let reply) = result, reply.errno == 0, let snap = UInt64(String(reply.output)) else {
            return
        }
        cluster.count("snapshot taken", "\(snap)")
        cluster.workload.take(snap: snap)
        snapshotRegistry = cluster.workload.snapshots
    }
    func report(_ line: String) { cluster.trace("\(identity.entity): \(line)") }
}
