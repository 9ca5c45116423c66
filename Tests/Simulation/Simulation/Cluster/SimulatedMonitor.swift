import Authentication
import ClusterMap
import Messenger
import Monitor
import Protocol
import Wire

/// One incarnation of a monitor: the production core over a log in simulated keys.
final class SimulatedMonitor: MonitorProcess, NetworkProcess {
    let identity: Identity
    private let index: Int
    private let clock: SimulatedClock
    private unowned let cluster: SimulatedCluster
    private(set) var isAlive = true
    private(set) var messenger: SimulatedMessenger!
    private(set) var monitor: QuorumMonitor!
    /// When the last write in progress ends.
    private var written: UInt64 = 0

    /// Names of the monitors of a cluster.
    static let names = ["a", "b", "c", "d", "e"]

    init(_ index: Int, incarnation: UInt64, clock: SimulatedClock, cluster: SimulatedCluster) throws {
        self.index = index
        self.clock = clock
        self.cluster = cluster
        identity = Identity(cluster: cluster.id, entity: .monitor(Self.names[index]), incarnation: incarnation)
        guard let log = try MapLog.open(cluster.monitorKeys[index]) else { preconditionFailure("the map log is gone") }
        let (name, endpoint, stored) = (Self.names[index], cluster.layout.endpoint(ofMonitor: index), try log.records())
        let authenticator = MonitorAuthenticator(monitor: name) { [unowned self] in
            monitor.map { $0.hasCurrentRecords ? $0.records : nil } ?? stored
        }
        messenger = SimulatedMessenger(
            identity, authenticator: cluster.layout.hasAddresses ? authenticator : nil, of: self, in: cluster.network)
        monitor = try QuorumMonitor(
            QuorumMonitor.Start(log: log, incarnation: incarnation, number: UInt32(index + 1)),
            identity: MonitorIdentity(name: name, endpoint: endpoint), process: self)
        cluster.network.listen(messenger, at: endpoint)
        tick()
    }

    func kill() {
        isAlive = false
        messenger.kill()
        cluster.monitorKeys[index].crash(using: &cluster.random)
    }

    private func tick() {
        guard isAlive else { return }
        monitor.tick()
        messenger.core.deadHostSeconds = monitor.deadHostSeconds
        messenger.after(100_000) { [weak self] in self?.tick() }
    }

    func turnEnded() {}

    // MARK: MonitorProcess

    var nowMilliseconds: UInt64 { clock.milliseconds }
    var wallSeconds: UInt64 { cluster.wallMicroseconds(of: identity.entity) / 1_000_000 }
    var poolInspector: PoolInspector? {
        cluster.poolInspector(index).map { inspector in
            PoolInspector { [messenger] pool, key, done in
                inspector.inspect(pool, key) { denial in messenger?.after(1) { done(denial) } }
            }
        }
    }
    func unguessable(_ count: Int) -> Bytes {
        Bytes((0..<count).map { _ in UInt8.random(in: 0...255, using: &cluster.random) })
    }
    func connect(toMonitor endpoint: Endpoint) -> SessionID { messenger.connect(to: endpoint) }
    func close(_ session: SessionID) { messenger.core.close(session) }
    func send(_ message: MonitorMessage, to session: SessionID) {
        messenger.send(.monitor(message), to: session)
    }
    func write(_ write: MonitorWrite, then stored: @escaping () -> Void) {
        written = max(written, cluster.events.now) + UInt64.random(in: 100...2000, using: &cluster.random)
        cluster.events.after(written - cluster.events.now) { [weak self] in
            guard let self, self.isAlive else { return }
            do { try self.cluster.monitorKeys[self.index].write([write.batch], .durable) } catch {
                preconditionFailure("a monitor's keys: \(error)")
            }
            stored()
            self.cluster.learn(self.monitor.map)
        }
    }
    func stop(because reason: String) {
        cluster.stops.append("\(identity.entity) stopped: \(reason)")
        isAlive = false
        messenger.kill()
    }
    func logNotice(_ line: String) {
        cluster.trace("\(identity.entity): \(line)")
        if line.hasSuffix("rolled back to an earlier state") { cluster.rollbackVerdicts.append(line) }
    }

    func report(_ line: String) { logNotice(line) }

    // MARK: NetworkProcess

    func received(_ message: Message, from session: SessionID) {
        if case .monitor(let message) = message { monitor.received(message, from: session) }
    }
    func opened(_ session: SessionID, peer: PeerIdentity, resumed: Bool) {
        monitor.opened(session, peer: MonitorPeer(peer), resumed: resumed)
    }
    func interrupted(_ session: SessionID, why: Interruption) { monitor.interrupted(session) }
    func reset(_ session: SessionID) { monitor.reset(session) }
    func closed(_ session: SessionID) { monitor.closed(session) }
}
