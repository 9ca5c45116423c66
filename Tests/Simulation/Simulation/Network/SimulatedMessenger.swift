import Authentication
import ClusterMap
import Messenger
import Protocol
import Wire

/// A process on the simulated network. It gets the events of a `MessengerHandler`.
protocol NetworkProcess: AnyObject {
    func received(_ message: Message, from session: SessionID)
    func opened(_ session: SessionID, peer: PeerIdentity, resumed: Bool)
    func interrupted(_ session: SessionID, why: Interruption)
    func reset(_ session: SessionID)
    func closed(_ session: SessionID)
    func turnEnded()
    func turnSent()
    /// A line for the trace.
    func report(_ line: String)
}

/// The messenger of one process: the production core over simulated streams.
final class SimulatedMessenger: MessengerEnvironment, Listener {
    private(set) var core: MessengerCore<SimulatedMessenger>!
    let entity: Entity
    /// False once the process was killed: nothing reaches it any more, and the object may be gone.
    private(set) var isAlive = true
    private unowned let process: any NetworkProcess
    unowned let network: SimulatedNetwork
    private let hasKeys: Bool
    var connections: [ConnectionID: MessengerConnection] = [:]

    /// With `place`, the network treats the process like that one.
    init(
        _ identity: Identity, at place: Entity? = nil, authenticator: (any Authenticator)?,
        of process: any NetworkProcess, in network: SimulatedNetwork
    ) {
        self.process = process
        self.network = network
        entity = place ?? identity.entity
        hasKeys = authenticator != nil
        core = MessengerCore(identity: identity, authenticator: authenticator, environment: self)
    }

    /// The process ends.
    func kill() {
        isAlive = false
        network.crashed(self)
        connections = [:]
    }

    func connect(to endpoint: Endpoint, expecting entity: Entity? = nil) -> SessionID {
        core.connect(to: endpoint, expecting: entity)
    }

    func send(_ message: Message, to session: SessionID) { core.send(message.encoded, to: session) }

    /// Runs `body` after this time, or later if the process is stalled then. Never if it has ended.
    func after(_ microseconds: UInt64, _ body: @escaping () -> Void) { network.after(microseconds, on: self, body) }

    // MARK: Streams

    func accept(from address: Endpoint) -> (any StreamEnd)? {
        core.accepted(from: "\(address)", isLocal: address.isLoopback).map {
            MessengerConnection($0, of: self, after: hasKeys ? core.acceptorHandshake(isSameHost: false) : nil)
        }
    }

    func dial(_ connection: ConnectionID, to endpoint: Endpoint) {
        network.dial(MessengerConnection(connection, of: self), of: self, to: endpoint)
    }

    func redial(_ connection: ConnectionID, to endpoint: Endpoint, milliseconds: Int) {
        network.dial(MessengerConnection(connection, of: self), of: self, to: endpoint, pause: nil)
    }

    func transportState(ofConnection connection: ConnectionID) -> TransportState? {
        connections[connection]?.out.map(network.transportState) ?? .connecting
    }

    func close(_ connection: ConnectionID) { connections.removeValue(forKey: connection)?.close() }

    func write(_ frame: OutgoingFrame, on connection: ConnectionID) { connections[connection]?.write(frame) }

    func isWritable(_ connection: ConnectionID) -> Bool { true }

    func flush(_ connection: ConnectionID) {
        if let pipe = connections[connection]?.out { network.flush(pipe) }
    }

    func setReading(_ isReading: Bool, _ connection: ConnectionID) {
        connections[connection]?.back?.isPaused = !isReading
    }

    func setTimer(_ timer: MessengerTimer, milliseconds: Int) {
        after(UInt64(milliseconds) * 1000) { [self] in core.timerFired(timer) }
    }

    func scheduleHostCheck(milliseconds: Int) { after(UInt64(milliseconds) * 1000) { [self] in core.checkHosts() } }

    func scheduleTurnEnd() { after(1) { [self] in core.endTurn() } }

    func random() -> UInt64 { network.random.next() }

    // MARK: The process

    func report(_ line: String) { process.report(line) }
    func received(_ message: Message, from session: SessionID) { process.received(message, from: session) }
    func opened(_ session: SessionID, peer: PeerIdentity, resumed: Bool) {
        process.opened(session, peer: peer, resumed: resumed)
    }
    func interrupted(_ session: SessionID, why: Interruption) { process.interrupted(session, why: why) }
    func reset(_ session: SessionID) { process.reset(session) }
    func closed(_ session: SessionID) { process.closed(session) }
    func pressureChanged(_ session: SessionID, isHigh: Bool) {}
    func turnEnded() { process.turnEnded() }
    func turnSent() {
        if isAlive { process.turnSent() }
    }
}

extension NetworkProcess {
    func turnSent() {}
}
