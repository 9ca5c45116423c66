import Authentication
import ClusterMap
import Messenger
import MonitorClient
import Protocol
import Wire

/// Tells the monitors that an OSD was killed, as `ExitWitness` does. It is on the OSD's part of the network.
final class SimulatedWitness: MonitorClientEnvironment, NetworkProcess {
    private var messenger: SimulatedMessenger!
    private var monitor: MonitorClient<SimulatedWitness>!

    static func start(_ notice: ExitNotice, _ key: Keyring.Entry, in cluster: SimulatedCluster) {
        let (witness, authenticator) = (SimulatedWitness(), cluster.authenticator(with: key))
        let identity = Identity(cluster: cluster.id, entity: .client("witness"), incarnation: notice.incarnation)
        witness.messenger = SimulatedMessenger(
            identity, at: .osd(notice.osd), authenticator: authenticator, of: witness, in: cluster.network)
        witness.monitor = MonitorClient(
            monitors: cluster.monitorEndpoints(), cluster: cluster.id, authenticator: authenticator,
            environment: witness)
        witness.messenger.after(30_000) {
            witness.monitor.start()
            _ = witness.monitor.command(words: ExitNotice.words, arguments: notice.arguments)
        }
        cluster.events.after(2_000_000) { witness.messenger.kill() }
    }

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
    func report(_ line: String) {}

    func connect(toMonitor endpoint: Endpoint) -> SessionID { messenger.connect(to: endpoint) }
    func close(_ session: SessionID) { messenger.core.close(session) }
    func send(_ message: MonitorMessage, to session: SessionID) { messenger.send(.monitor(message), to: session) }
    func setTimer(_ timer: MonitorClientTimer, milliseconds: Int) {
        messenger.after(UInt64(milliseconds) * 1000) { [self] in monitor.timerFired(timer) }
    }
    func newMap(_ map: OSDMap, increments: [OSDMap.Increment]) {}
    func monitorReachable(_ isReachable: Bool) {}
    func commandEnded(_ number: UInt64, _ result: Result<CommandReply, MonitorClientError>) {}
}
