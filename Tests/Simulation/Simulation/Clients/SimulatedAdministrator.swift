import ClusterMap
import Messenger
import MonitorClient
import Protocol
import Wire

/// The client that sends administrative commands to the cluster.
final class SimulatedAdministrator: MonitorClientEnvironment, NetworkProcess {
    let identity: Identity
    private unowned let cluster: SimulatedCluster
    private var messenger: SimulatedMessenger!
    private var monitor: MonitorClient<SimulatedAdministrator>!
    private var answers: [UInt64: CommandReply] = [:]

    init(cluster: SimulatedCluster) {
        self.cluster = cluster
        identity = Identity(cluster: cluster.id, entity: .client("admin"), incarnation: 1)
        let authenticator = cluster.authenticator(with: ClusterKeys.key(of: .administrator))
        messenger = SimulatedMessenger(identity, authenticator: authenticator, of: self, in: cluster.network)
        monitor = MonitorClient(
            monitors: cluster.monitorEndpoints(), cluster: cluster.id, authenticator: authenticator, environment: self)
        monitor.start()
    }

    /// The newest map that it has received.
    var map: OSDMap? { monitor.map }

    /// Sends a command, which is repeated until it is answered; returns its number.
    @discardableResult
    func command(_ words: String, _ arguments: [String: String] = [:]) -> UInt64 {
        monitor.command(words: words.split(separator: " ").map(String.init), arguments: arguments)
    }

    func hasReply(_ number: UInt64) -> Bool { answers[number] != nil }

    /// The answer to a command; returned only once.
    func takeReply(_ number: UInt64) -> CommandReply? { answers.removeValue(forKey: number) }

    func received(_ message: Message, from session: SessionID) {
        if case .monitor(let message) = message { monitor.received(message, from: session) }
    }
    func opened(_ session: SessionID, peer: PeerIdentity, resumed: Bool) {
        monitor.opened(session, peer: peer, resumed: resumed)
    }
    func interrupted(_ session: SessionID, why: Interruption) { monitor.interrupted(session, why: why) }
    func reset(_ session: SessionID) { monitor.reset(session) }
    func closed(_ session: SessionID) {}
    func turnEnded() {}

    func connect(toMonitor endpoint: Endpoint) -> SessionID { messenger.connect(to: endpoint) }
    func close(_ session: SessionID) { messenger.core.close(session) }
    func send(_ message: MonitorMessage, to session: SessionID) {
        messenger.send(.monitor(message), to: session)
    }
    func setTimer(_ timer: MonitorClientTimer, milliseconds: Int) {
        cluster.events.after(UInt64(milliseconds) * 1000) { [weak self] in self?.monitor.timerFired(timer) }
    }
    func newMap(_ map: OSDMap, increments: [OSDMap.Increment]) {}
    func monitorReachable(_ isReachable: Bool) {}
    func commandEnded(_ number: UInt64, _ result: Result<CommandReply, MonitorClientError>) {
        if case .success(let reply) = result {
            answers[number] = reply
            if reply.errno != 0 { cluster.trace("admin: errno \(reply.errno): \(reply.message)") }
        }
    }
    func report(_ line: String) { cluster.trace("admin: \(line)") }
}
