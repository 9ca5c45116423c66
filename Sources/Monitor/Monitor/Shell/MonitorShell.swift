import Authentication
import CephSession
import ClusterMap
import DequeModule
import Dispatch
import Glibc
import KeyValueStore
import Logging
import Messenger
import NIOCore
import Protocol
import SecureTransport
import Wire

/// A monitor in production. It turns the messenger's events and the loop's timer into calls of the monitor, and the
/// monitor's effects into messages and durable commits. Confined to one event loop; makes no decisions.
final class MonitorShell {
    private let loop: any EventLoop
    private let found: MonitorDirectory.Contents
    private let configuration: MonitorConfiguration
    private let logger: Logger
    /// Called once, when the monitor cannot continue.
    private let onFailure: (MonitorError) -> Void
    private var messenger: Messenger<MonitorShell>?
    private var disk: MonitorDisk?
    private var monitor: QuorumMonitor?
    private var authenticator: MonitorAuthenticator?
    /// Nil while Ceph's clients are not admitted.
    private var ceph: CephMonitorFront?
    /// The addresses of the monitors to which this one has opened sessions.
    private var dialed: [SessionID: String] = [:]
    private var ticks: Scheduled<Void>?
    /// The callbacks of the writes in progress, in their order.
    private var writeCallbacks: Deque<() -> Void> = []
    /// Why another monitor refused this one, so that the log does not repeat it.
    private var lastRefusal = ""
    /// This monitor's key, as stored in the key file.
    private var keptKey: Bytes?
    /// The calls that still run, by their numbers.
    private var webhookCalls: [Int: (receiver: String, task: Task<Void, Never>, end: EventLoopFuture<Void>)] = [:]
    private var webhookCallCount = 0
    private let queryQueue = DispatchQueue(label: "mon.queries")
    /// Completes when all queries in the background have ended.
    private var lastQuery: EventLoopFuture<Void>?
    private var isStopped = false

    init(
        loop: any EventLoop, found: MonitorDirectory.Contents, configuration: MonitorConfiguration,
        onFailure: @escaping (MonitorError) -> Void
    ) {
        self.loop = loop
        self.found = found
        self.configuration = configuration
        logger = configuration.logger
        self.onFailure = onFailure
    }

    /// Listens, and serves from then on. Returns the address.
    func start() -> EventLoopFuture<Endpoint> {
        var random = SystemRandomNumberGenerator()
        let log = found.log, incarnation = random.next()
        let identity = Identity(cluster: log.cluster, entity: .monitor(log.name), incarnation: incarnation)
        // A monitor that joins others does not know yet whom to admit.
        let initial = !configuration.join.isEmpty && log.last == Epoch(1) ? nil : found.records
        let authenticator = MonitorAuthenticator(
            monitor: log.name, key: configuration.key, peerMonitor: { [unowned self] in monitor?.peerMonitor(at: $0) }
        ) { [unowned self] in
            guard let monitor else { return initial }
            return monitor.hasCurrentRecords ? monitor.records : nil
        }
        self.authenticator = authenticator
        let messenger = Messenger(
            identity: identity, authenticator: authenticator, handler: self, on: loop, logger: logger)
        self.messenger = messenger
        let bound = NIOLoopBound(self, eventLoop: loop)
        disk = MonitorDisk(found.store, found.newest, loop) { bound.value.handleWriteResult($0) }
        return messenger.listen(on: configuration.listen).assumeIsolated().flatMapThrowing { [self] bound in
            let address = configuration.announced ?? bound
            guard !address.isEverywhere else {
                throw MonitorError(
                    errno: EINVAL,
                    "\(address) is not an address that others can connect to: give one with --public-addr")
            }
            var start = QuorumMonitor.Start(log: log, incarnation: incarnation, number: random.next())
            start.contacts = configuration.join
            start.times = configuration.times
            monitor = try QuorumMonitor(
                start, identity: MonitorIdentity(name: log.name, endpoint: address), process: self)
            tick(every: .milliseconds(Int64(configuration.times.tick)))
            return bound
        }.nonisolated()
    }

    /// The metrics for Prometheus, see `QuorumMonitor.metrics`.
    var metrics: Bytes {
        // Serve frequent requests from a cache, because computing the metrics blocks the monitor.
        if let cachedMetrics, NIODeadline.now() < cachedMetrics.until { return cachedMetrics.text }
        let text = monitor?.metrics ?? .empty
        cachedMetrics = (text, .now() + .seconds(1))
        return text
    }
    private var cachedMetrics: (text: Bytes, until: NIODeadline)?

    /// A setting for the whole cluster, as far as this monitor knows.
    func setting(_ option: DaemonOption) -> String? { monitor?.records.value(option) ?? option.standard }

    var clientKey: Keyring.Entry? { monitor?.records.keyOfAnyOSD }

    var dashboardState: DashboardState? { monitor?.dashboardState }

    /// Ends all sessions. Changes that were proposed but not stored have not been announced to anyone.
    func stop() -> EventLoopFuture<Void> {
        guard !isStopped else { return disk?.waitForPendingWrites() ?? loop.makeSucceededVoidFuture() }
        isStopped = true
        ticks?.cancel()
        for call in webhookCalls.values { call.task.cancel() }
        ceph?.close()
        let ended =
            [messenger?.shutdown(), disk?.waitForPendingWrites(), lastQuery].compactMap(\.self)
            + webhookCalls.values.map(\.end)
        return EventLoopFuture.andAllComplete(ended, on: loop).assumeIsolated().map { [self] in
            // These retain the shell and the store, which another daemon may open next.
            (ceph, monitor, authenticator, disk, writeCallbacks) = (nil, nil, nil, nil, [])
        }.nonisolated()
    }

    private func tick(every period: TimeAmount) {
        guard !isStopped else { return }
        if authenticator?.takeRefusedMonitor() == true { monitor?.delayServing() }
        monitor?.tick()
        if let monitor { messenger?.deadHostSeconds = monitor.deadHostSeconds }
        updateKeyFile()
        updateCephListener()
        messenger?.requestTurnEnd()
        ticks = loop.assumeIsolated().scheduleTask(in: period) { [weak self] in self?.tick(every: period) }
    }

    /// Starts or stops the listener for Ceph's clients, according to the same setting that the OSDs use. Also resends
    /// the clients' commands after a change of the leader.
    private func updateCephListener() {
        guard let monitor, let messenger, let authenticator else { return }
        let isWanted = monitor.records.admitsCephClients
        if isWanted, ceph == nil {
            ceph = CephMonitorFront(
                monitor, messenger, on: configuration.listen.host, authenticator: authenticator, logger: logger)
        } else if !isWanted {
            ceph?.close()
            ceph = nil
        }
        ceph?.tick()
    }

    /// Updates the key file to match the records.
    private func updateKeyFile() {
        guard let own = monitor?.ownKey, own != keptKey else { return }
        keptKey = own
        let file = MonitorKeyFile(directory: configuration.directory)
        disk?.afterPendingWrites { [logger] in
            do throws(MonitorError) { try file.write(own) } catch { logger.warning("\(error)") }
        }
    }

    /// Handles completed writes. A failed write is not retried, because the result could not be trusted. The monitor
    /// restarts and reads its state from disk.
    private func handleWriteResult(_ result: Result<Int, MonitorError>) {
        guard !isStopped else { return }
        switch result {
        case .success(let count):
            for _ in 0..<count {
                guard let next = writeCallbacks.popFirst() else {
                    preconditionFailure("more writes end than were begun")
                }
                next()
            }
            messenger?.requestTurnEnd()
        case .failure(let error): fail(error.description)
        }
    }

    /// Stops the monitor with an error.
    private func fail(_ reason: String) {
        guard !isStopped else { return }
        logger.critical("\(reason)")
        stop().assumeIsolated().whenComplete { [onFailure] _ in onFailure(MonitorError(errno: 5, reason)) }
    }
}

extension MonitorShell: MonitorProcess {
    var nowMilliseconds: UInt64 { DispatchTime.now().uptimeNanoseconds / 1_000_000 }
    var wallSeconds: UInt64 { UInt64(max(0, time(nil))) }
    func unguessable(_ count: Int) -> Bytes { .unguessable(count) }

    var poolInspector: PoolInspector? {
        guard let inspect = configuration.inspectPool, let endpoint = monitor?.identity.endpoint else { return nil }
        return PoolInspector { [loop] pool, key, done in
            loop.makeFutureWithTask { await inspect(pool, [endpoint], key) }.assumeIsolated().whenSuccess {
                [weak self] denial in
                guard let self, !isStopped else { return }
                done(denial)
                messenger?.requestTurnEnd()
            }
        }
    }

    func callWebhook(_ request: WebhookRequest, then done: @escaping (WebhookFailure?) -> Void) {
        guard !isStopped, let call = configuration.callWebhook else { return }
        // A call that still runs goes to a webhook that has been replaced.
        for former in webhookCalls.values where former.receiver == request.receiver { former.task.cancel() }
        webhookCallCount += 1
        let (result, number) = (loop.makePromise(of: WebhookFailure?.self), webhookCallCount)
        let end = result.futureResult.assumeIsolated().map { [weak self] failure in
            guard let self, !isStopped else { return }
            webhookCalls[number] = nil
            done(failure)
            messenger?.requestTurnEnd()
        }.nonisolated()
        webhookCalls[number] = (request.receiver, result.completeWithTask { await call(request) }, end)
    }

    func runInBackground(_ query: @escaping @Sendable () -> CommandReply, then done: @escaping (CommandReply) -> Void) {
        guard !isStopped else { return }
        lastQuery = queryQueue.asyncWithFuture(eventLoop: loop, query).assumeIsolated().map { [weak self] reply in
            guard let self, !isStopped else { return }
            done(reply)
            messenger?.requestTurnEnd()
        }.nonisolated()
    }

    var diskFree: UInt8? {
        var info = statvfs()
        guard statvfs(configuration.directory, &info) == 0, info.f_blocks > 0 else { return nil }
        return UInt8(clamping: UInt64(info.f_bavail) * 100 / UInt64(info.f_blocks))
    }

    func connect(toMonitor endpoint: Endpoint) -> SessionID {
        guard let messenger else { preconditionFailure("a monitor before its messenger") }
        let session = messenger.connect(to: endpoint)
        dialed[session] = "\(endpoint)"
        return session
    }

    func close(_ session: SessionID) {
        if CephListener.owns(session) { return ceph?.sessionForgotten(session) ?? () }
        dialed[session] = nil
        messenger?.close(session)
    }

    func send(_ message: MonitorMessage, to session: SessionID) {
        if CephListener.owns(session) {
            ceph?.send(message, to: session)
        } else {
            messenger?.send(.monitor(message), to: session)
        }
    }

    func decided(_ entries: [MapLogEntry]) { ceph?.publishCommittedEpochs(entries) }

    func write(_ write: MonitorWrite, then stored: @escaping () -> Void) {
        guard !isStopped else { return }
        writeCallbacks.append(stored)
        disk?.write(write)
    }

    func stop(because reason: String) { fail(reason) }
    func logNotice(_ line: String) { logger.notice("\(line)") }
}

extension MonitorShell: MessengerHandler {
    func received(_ message: Message, from session: SessionID) {
        guard case .monitor(let message) = message else {
            return logger.debug("\(session) sent a message that is not for a monitor")
        }
        monitor?.received(message, from: session)
    }

    func opened(_ session: SessionID, peer: PeerIdentity, resumed: Bool) {
        // The messenger listens shortly before the monitor exists. Peers that connect in between will connect again.
        guard let monitor else { messenger?.close(session); return }
        if let address = dialed[session] { authenticator?.recordReply(at: address, isRefusal: false) }
        var known = MonitorPeer(peer)
        // A unix socket has no address.
        if Endpoint(peer.address) == nil { known.host = monitor.identity.endpoint.host }
        monitor.opened(session, peer: known, resumed: resumed)
    }

    func interrupted(_ session: SessionID, why: Interruption) {
        // Only sessions that this monitor has opened to other monitors can be refused.
        if why.isRefusal, let address = dialed[session], let authenticator {
            authenticator.recordReply(at: address, isRefusal: true)
            if authenticator.keepsRefusing(at: address), "\(why)" != lastRefusal {
                lastRefusal = "\(why)"
                logger.warning("another monitor refuses this one: \(why)")
            }
        }
        monitor?.interrupted(session)
    }
    func reset(_ session: SessionID) { monitor?.reset(session) }
    func closed(_ session: SessionID) { monitor?.closed(session) }
    func turnEnded() { ceph?.turnEnded() }
    func turnSent() { ceph?.flush() }
}

extension MonitorPeer {
    /// The peer of a messenger's session.
    package init(_ peer: PeerIdentity) {
        let role: Role =
            switch peer.entity {
            case .monitor: .monitor
            case .osd(let id): .osd(id)
            case .client: .client
            }
        self.init(
            role: role, name: peer.entity.description, incarnation: peer.incarnation,
            authenticatedPeer: peer.authenticatedPeer,
            level: peer.level, host: Endpoint(peer.address, defaultPort: 0)?.host ?? peer.address)
    }
}
