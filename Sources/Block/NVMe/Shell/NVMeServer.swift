import NBD
import NIOCore
import NIOPosix
import Synchronization
import Wire

/// Serves the subsystems of a directory to hosts over NVMe/TCP, with and without TLS on the same port.
///
/// A connection begins on the server's event loop. With its Connect command, it moves to the loop of its export.
package final class NVMeServer: Sendable {
    private struct State {
        /// Listeners and connections, by their order.
        var channels: [UInt64: any Channel] = [:]
        var lastChannel: UInt64 = 0
        var controllers: [ControllerShell.Key: ControllerShell] = [:]
        var lastConnection: UInt64 = 0
        var isStopping = false
    }

    let directory: any SubsystemDirectory
    private let resources: ServerResources
    private let loop: any EventLoop
    private let onEvent: (@Sendable (ServerEvent) -> Void)?
    private let state = Mutex(State())
    /// The connections and the work that `stop` waits for.
    private let unfinished = Atomic(0)

    /// A server that listens nowhere yet. Exports without an event loop must belong to `loop`.
    package init(
        directory: any SubsystemDirectory, sharing resources: ServerResources, on loop: any EventLoop,
        onEvent: (@Sendable (ServerEvent) -> Void)? = nil
    ) {
        (self.directory, self.resources, self.loop, self.onEvent) = (directory, resources, loop, onEvent)
    }

    /// Begins to accept connections at `address`, and returns it with the port that the system chose. Discovery
    /// sends hosts from there to `listedPort`, if that is given.
    @discardableResult
    package func listen(on address: ListenAddress, requiresTLS: Bool, listedPort: UInt16? = nil)
        async throws(ListenFailure) -> ListenAddress
    {
        guard case .tcp(let host, let port) = address else {
            throw ListenFailure(address, "NVMe needs a TCP address: give HOST:PORT")
        }
        let bootstrap = ServerChannels.bootstrap(for: address, on: loop) {
            try self.accept($0, requiresTLS, listedPort)
        }
        let channel: any Channel
        do { channel = try await bootstrap.bind(host: host, port: Int(port)).get() } catch {
            throw ListenFailure(address, error: error)
        }
        track(channel)
        return .tcp(host: host, port: UInt16(channel.localAddress?.port ?? 0))
    }

    /// Ends the controllers whose keys are no longer valid, and those without TLS whose hosts now have a key.
    package func recheckKeys() async {
        let controllers = state.withLock { Array($0.controllers.values) }
            .sorted { ($0.key.subsystem, $0.key.id) < ($1.key.subsystem, $1.key.id) }
        for (host, shells) in Dictionary(grouping: controllers, by: { $0.key.host }).sorted(by: { $0.key < $1.key }) {
            guard let keys = try? await directory.keys(of: host) else { continue }
            for shell in shells where !shell.credential.isValid(among: keys) {
                shell.disconnect(because: "the key of \(host) has changed")
            }
        }
    }

    /// Closes all connections, so that the hosts use other paths. Returns when the exports are closed, or after `bound`.
    package func stop(within bound: Duration) async {
        let channels = state.withLock { state in
            state.isStopping = true
            return state.channels.sorted { $0.key < $1.key }.map(\.value)
        }
        for channel in channels { try? await channel.close().get() }
        let end = ContinuousClock.now + bound
        while unfinished.load(ordering: .relaxed) > 0, .now < end { try? await Task.sleep(for: .milliseconds(1)) }
    }

    // MARK: Connections

    private func accept(_ channel: any Channel, _ requiresTLS: Bool, _ listedPort: UInt16?) throws {
        let peer = PeerName.of(channel)
        guard resources.hasCapacity else {
            report(.turnedAway(peer: peer, reason: resources.refusal))
            throw OpenFailure(.unavailable, resources.refusal)
        }
        let id = state.withLock { state in
            state.lastConnection += 1
            return ConnectionID(state.lastConnection)
        }
        report(.connected(id, peer: peer))
        let connection = HostConnection(
            id: id, peer: peer, requiresTLS: requiresTLS, listedPort: listedPort,
            queue: QueuePair(budget: resources.budget))
        try ServerChannels.prepare(channel, for: QueueHandler(connection, of: self))
    }

    /// Closes the channel when the server stops, or now if it has stopped.
    func track(_ channel: any Channel) {
        let (key, isStopping) = state.withLock { state in
            state.lastChannel += 1
            state.channels[state.lastChannel] = channel
            return (state.lastChannel, state.isStopping)
        }
        channel.closeFuture.whenComplete { _ in self.state.withLock { $0.channels[key] = nil } }
        if isStopping { channel.eventLoop.execute { channel.close(promise: nil) } }
    }

    func countConnections(_ change: Int) {
        resources.served.wrappingAdd(change, ordering: .relaxed)
        unfinished.wrappingAdd(change, ordering: .relaxed)
    }

    /// Counts work that can outlast its connection like an abandoned connection, so that it is bounded too.
    func countWork(_ change: Int) {
        resources.abandoned.wrappingAdd(change, ordering: .relaxed)
        countConnections(change)
    }

    func report(_ event: ServerEvent) { onEvent?(event) }

    // MARK: Controllers

    /// False if the controller's id is in use.
    func register(_ shell: ControllerShell) -> Bool {
        state.withLock { state in
            guard state.controllers[shell.key] == nil else { return false }
            state.controllers[shell.key] = shell
            return true
        }
    }

    func unregister(_ shell: ControllerShell) { state.withLock { $0.controllers[shell.key] = nil } }

    func controller(_ key: ControllerShell.Key) -> ControllerShell? { state.withLock { $0.controllers[key] } }

    // MARK: The directory

    /// Runs a query, and calls `reply` once on `loop`. A result that comes too late goes to `discard`.
    func ask<Reply: Sendable>(
        on loop: any EventLoop, _ query: @escaping @Sendable () async throws(OpenFailure) -> Reply,
        discard: @escaping (Reply) -> Void = { _ in }, reply: @escaping (Result<Reply, OpenFailure>) -> Void
    ) {
        countWork(1)
        var isLate = false
        let timer = loop.assumeIsolated().scheduleTask(in: .seconds(NVMeLimits.directorySeconds)) {
            isLate = true
            reply(.failure(OpenFailure(.unavailable, "the cluster has not answered in time")))
        }
        let asked = loop.makeFutureWithTask { () async -> Result<Reply, OpenFailure> in
            do throws(OpenFailure) { return .success(try await query()) } catch { return .failure(error) }
        }
        asked.assumeIsolated().whenSuccess { [self] result in
            timer.cancel()
            if !isLate { reply(result) } else if case .success(let value) = result { discard(value) }
            countWork(-1)
        }
    }

    /// Closes an export that no controller has used.
    func discard(_ admission: Admission?) {
        guard let admission else { return }
        countWork(1)
        Task {
            await admission.close()
            countWork(-1)
        }
    }
}
