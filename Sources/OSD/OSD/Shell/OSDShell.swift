import Authentication
import CephSession
import ClusterMap
import Dispatch
import Glibc
import KeyValueStore
import Logging
import MapArchive
import Messenger
import MonitorClient
import NIOCore
import ObjectClass
import ObjectStore
import PlacementGroup
import Protocol
import Wire

/// The OSD's core in production: turns the messenger's events, the device's completions and the event loop's timers
/// into calls of the core, and the core's effects into sends and submissions. Confined to one event loop; makes no
/// decisions.
final class OSDShell {
    let loop: any EventLoop
    let store: DiskStore
    /// Locked while the store is in use. If the OSD fails, its disk operations may still be in flight. So the directory
    /// stays locked until the process ends, even if other OSDs keep the process running.
    private let directory: StoreDirectory
    private(set) var logger: Logger
    private let keyring: OSDKeyring
    /// How many times all monitors have refused this OSD.
    private var refusals = 0
    private let authenticator: TicketAuthenticator
    private(set) var messenger: Messenger<OSDShell>!
    private(set) var monitor: MonitorClient<OSDShell>!
    private(set) var core: OSDCore<OSDShell>!
    private(set) var classes = ObjectClasses.standard
    /// Nil while Ceph clients are disabled.
    private var ceph: CephFront?
    /// Reads other objects for Ceph clients.
    private(set) var lookups: (any CephLookups)?
    /// Called once, when a map has shown this OSD up.
    var whenServing: (() -> Void)?
    /// Called when the OSD cannot continue.
    var whenStopped: ((String) -> Void)?
    private(set) var isStopped = false
    /// Nil once the OSD has stopped.
    private var witness: ExitWitness?
    private var configuredMonitors: [Endpoint] = []
    private var archiver: MapArchiver
    private var readmission: KeyReadmission?
    let hostMemory: UInt64? = HostResources.current.memoryBytes
    let isDiskRotational: Bool

    /// Throws when the OSD's key cannot be read.
    init(loop: any EventLoop, store: DiskStore, directory: StoreDirectory, logger: Logger) throws(OSDError) {
        keyring = OSDKeyring(directory: directory.path)
        authenticator = TicketAuthenticator(try keyring.readEntry(of: .osd(store.identity.osd.rawValue)))
        isDiskRotational = SysfsDevice(holding: directory.path)?.deviceClass == "hdd"
        archiver = MapArchiver(in: directory.path)
        self.loop = loop
        self.store = store
        self.directory = directory
        self.logger = logger
    }

    /// Listens on the endpoint. On a non-loopback address without a port, picks one from a fixed range, so that
    /// firewalls can allow it.
    private func listen(on endpoint: Endpoint, upTo last: UInt16?) -> EventLoopFuture<Endpoint> {
        guard endpoint.port == 0, !endpoint.isLoopback else { return messenger.listen(on: endpoint, upTo: last) }
        let ports = OSDConfiguration.defaultPorts
        return messenger.listen(on: Endpoint(host: endpoint.host, port: ports.lowerBound), upTo: ports.upperBound)
    }

    /// Listens, then begins to look for a monitor. Returns the address where it listens.
    func start(incarnation: UInt64, _ configuration: OSDConfiguration) -> EventLoopFuture<Endpoint> {
        let identity = store.identity
        classes = configuration.classes
        lookups = configuration.makeLookups?(identity.osd) { [keyring] in
            try? keyring.readEntry(of: .osd(identity.osd.rawValue))
        }
        messenger = Messenger(
            identity: Identity(cluster: identity.cluster, entity: .osd(identity.osd), incarnation: incarnation),
            authenticator: authenticator, encryption: configuration.encryption, handler: self, on: loop, logger: logger)
        monitor = MonitorClient(
            monitors: configuration.monitors, cluster: identity.cluster, authenticator: authenticator, environment: self
        )
        return listen(on: configuration.listen, upTo: configuration.lastPort).assumeIsolated().flatMap {
            [self] bound -> EventLoopFuture<(Endpoint, Endpoint?)> in
            guard let address = configuration.clusterListen else { return loop.makeSucceededFuture((bound, nil)) }
            return listen(on: address, upTo: configuration.lastPort).map { (bound, $0) }
        }.flatMapThrowing { [self] (bound: Endpoint, cluster: Endpoint?) in
            let endpoint = configuration.announced.map {
                Endpoint(host: $0.host, port: $0.port == 0 ? bound.port : $0.port)
            }
            if let wildcard = [endpoint ?? bound, cluster].compactMap({ $0 }).first(where: \.isEverywhere) {
                throw OSDError(
                    "\(wildcard) is not an address that others can connect to: give one with --public-addr",
                    status: EINVAL
                )
            }
            core = OSDCore(
                id: identity.osd, uuid: identity.store, incarnation: incarnation, endpoint: endpoint ?? bound,
                clusterEndpoint: cluster, machine: configuration.machine,
                storeLocation: StoreLocation(of: directory.path), environment: self)
            witness = configuration.witnessCommand.flatMap {
                ExitWitness($0, of: ExitNotice(osd: identity.osd, incarnation: incarnation), in: directory.path)
            }
            configuredMonitors = configuration.monitors
            readmission = KeyReadmission(identity, configuration)
            monitor.start()
            tick()
            return core.endpoint
        }.nonisolated()
    }

    private func tick() {
        // Poll the device, so that the OSD does not wait forever if the kernel fails to signal a completion.
        handleDeviceCompletions()
        guard !isStopped else { return }
        messenger.deadHostSeconds = monitor.deadHostSeconds
        messenger.checkHosts()
        core.tick()
        ceph?.tick()
        if core.isServing { archiver.tick(logger) }
        if core.isServing, let whenServing {
            self.whenServing = nil
            whenServing()
        }
        messenger.requestTurnEnd()
        loop.assumeIsolated().scheduleTask(in: .milliseconds(200)) { [self] in tick() }
    }

    /// The device may have completed operations.
    func handleDeviceCompletions() {
        guard !isStopped else { return }
        store.collect()
        core.storeCompleted()
        messenger.requestTurnEnd()
    }

    /// Notifies the monitor, has the store write a commit point for its last records, and then closes every session.
    func stop() -> EventLoopFuture<Void> {
        guard !isStopped else { return loop.makeSucceededVoidFuture() }
        core.announceShutdown()
        if core.isServing { archiver.flush() }
        let ended = loop.makePromise(of: Void.self)
        finishShutdown(ended, looks: 20)
        return ended.futureResult
    }

    /// Completes `ended` when the messages have had time to leave and the store is done. Gives up after a number of
    /// checks, because a hanging disk must not keep its OSD from stopping.
    private func finishShutdown(_ ended: EventLoopPromise<Void>, looks: Int) {
        store.requestCommitPoint()
        messenger.requestTurnEnd()
        loop.assumeIsolated().scheduleTask(in: .milliseconds(50)) { [self] in
            guard isStopped || store.isMarked || looks == 1 else { return finishShutdown(ended, looks: looks - 1) }
            isStopped = true
            witness.take()?.dismiss()
            ceph?.close()
            monitor.stop()
            messenger.shutdown().cascade(to: ended)
        }
    }
}

extension OSDShell: OSDEnvironment {
    var nowMilliseconds: UInt64 { DispatchTime.now().uptimeNanoseconds / 1_000_000 }

    var nowMicroseconds: UInt64 { DispatchTime.now().uptimeNanoseconds / 1000 }
    var runnableMicroseconds: UInt64 { ThreadTimes.readRunnableMicroseconds() }

    var wallNanoseconds: UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return UInt64(max(0, time.tv_sec)) * 1_000_000_000 + UInt64(time.tv_nsec)
    }

    var imageUse: Bytes { ceph?.clients.imageUse ?? .empty }

    func send(_ message: Message, to session: SessionID) {
        if CephListener.owns(session) {
            ceph?.clients.send(message, to: session)
        } else {
            messenger.send(message, to: session)
        }
    }

    func send(_ reply: OperationReply, output pieces: [Bytes], to session: SessionID) {
        messenger.send(Message.encoded(reply, output: pieces), to: session)
    }

    func send(_ message: Message, to sessions: [SessionID]) { messenger.send(message, to: sessions) }

    func connect(to endpoint: Endpoint, osd: OSDID, incarnation: UInt64) -> SessionID {
        messenger.connect(to: endpoint, expecting: .osd(osd))
    }

    func close(_ session: SessionID) {
        if CephListener.owns(session) { ceph?.clients.close(session) } else { messenger.close(session) }
    }

    func setReading(_ isReading: Bool, from session: SessionID) {
        if CephListener.owns(session) { return ceph?.setReading(isReading, from: session) ?? () }
        if isReading { messenger.resumeReading(session) } else { messenger.pauseReading(session) }
    }

    func transportState(of session: SessionID) -> TransportState? {
        CephListener.owns(session) ? nil : messenger.transportState(of: session)
    }

    func isHostSilent(_ session: SessionID) -> Bool { messenger.isHostSilent(session) }

    func requestTurn() {
        loop.assumeIsolated().execute { [self] in
            guard !isStopped else { return }
            messenger.requestTurnEnd()
        }
    }

    func sendToMonitor(_ message: MonitorMessage) { monitor.send(message) }

    func stop(because reason: String) {
        guard !isStopped else { return }
        isStopped = true
        // The monitor must get the reason before it learns of the end.
        messenger.requestTurnEnd()
        loop.assumeIsolated().scheduleTask(in: .milliseconds(100)) { [self] in
            witness.take()?.release()
            whenStopped?(reason)
        }
    }

    var utcOffset: Int {
        var (now, local) = (time(nil), tm())
        return localtime_r(&now, &local) == nil ? 0 : local.tm_gmtoff
    }

    var tuning: PGTuning { PGTuning() }

    var times: FailureTimeouts { FailureTimeouts() }

    func endPause(_ number: UInt32, for pg: PGSlot, afterMilliseconds milliseconds: UInt64) {
        loop.assumeIsolated().scheduleTask(in: .milliseconds(Int64(milliseconds))) { [self] in
            guard !isStopped else { return }
            core.pauseEnded(number, for: pg)
            messenger.requestTurnEnd()
        }
    }

    func occurred(_ branch: RareBranch) {}

    func logNotice(_ text: String) { logger.info("\(text)") }

    func warn(_ text: String) { logger.warning("\(text)") }
}

extension OSDShell: MessengerHandler {
    func received(_ message: Message, from session: SessionID) {
        guard !isStopped else { return }
        if case .monitor(let message) = message, monitor.owns(session) {
            received(message, fromMonitor: session)
        } else {
            core.received(message, from: session)
        }
    }

    private func received(_ message: MonitorMessage, fromMonitor session: SessionID) {
        switch archiver.filter.check(message, from: session) {
        case .pass: monitor.received(message, from: session)
        case .drop: break
        case .follow(let generation):
            if let reason = archiver.follow(generation, hasMap: monitor.map != nil) { core.stop(because: reason) }
        case .refuse(let generation):
            // A monitor that hears of an epoch that it lacks stops serving, so its clients leave it too.
            send(.subscribe(have: generation.epoch), to: session)
            let reason = "it is refused, because the monitors were rebuilt in epoch \(generation.epoch)"
            monitor.received(.noQuorum(reason), from: session)
        }
    }

    func opened(_ session: SessionID, peer: PeerIdentity, resumed: Bool) {
        if monitor.owns(session) {
            archiver.filter.opened(resumed: resumed)
            if case .monitor = peer.entity { send(.command(GenerationFilter.query), to: session) }
            return monitor.opened(session, peer: peer, resumed: resumed)
        }
        // One address already accepts sessions while the next is being opened. A peer that connects that early has to
        // reconnect.
        guard core != nil else { return messenger.close(session) }
        let name: PeerName =
            switch peer.entity {
            case .osd(let id): .osd(id, incarnation: peer.incarnation)
            case .client(let name): .client(name)
            case .monitor(let name): .client("mon.\(name)")
            }
        core.opened(session, by: name, authenticatedPeer: peer.authenticatedPeer, at: peer.numericAddresses)
    }

    func interrupted(_ session: SessionID, why: Interruption) {
        guard monitor.owns(session) else { return why == .connectionRefused ? core.refused(session) : () }
        if why.isRefusal, !isStopped, let key = reloadKey()?.secret {
            readmission?.begin(key, at: configuredMonitors, on: loop) { [self] in refusals = 0 }
        }
        monitor.interrupted(session, why: why)
    }

    func reset(_ session: SessionID) {
        if monitor.owns(session) { return monitor.reset(session) }
        core.reset(session)
    }

    func closed(_ session: SessionID) { core?.closed(session) }

    func turnEnded() {
        if !isStopped { core?.endOfTurn() }
    }

    func turnSent() {
        ceph?.flush()
        if !isStopped { core?.turnSent() }
    }
}

extension OSDShell: MonitorClientEnvironment {
    func connect(toMonitor endpoint: Endpoint) -> SessionID { messenger.connect(to: endpoint) }

    func send(_ message: MonitorMessage, to session: SessionID) { messenger.send(.monitor(message), to: session) }

    func setTimer(_ timer: MonitorClientTimer, milliseconds: Int) {
        loop.assumeIsolated().scheduleTask(in: .milliseconds(Int64(milliseconds))) { [self] in
            guard !isStopped else { return }
            monitor.timerFired(timer)
            messenger.requestTurnEnd()
        }
    }

    func newMap(_ map: OSDMap, increments: [OSDMap.Increment]) {
        if let reason = archiver.record(map, increments.last, isServing: core.isServing) {
            return core.stop(because: "\(store.identity.osd): \(reason)")
        }
        messenger.reportsAllRefusals = map.supports(.brokenLinks)
        witness?.setMonitors(map.monitors.isEmpty ? configuredMonitors : map.monitors.map(\.endpoint))
        core.mapsReceived(map, increments: increments)
        ceph?.clients.mapsReceived(map, increments)
    }

    func monitorReachable(_ isReachable: Bool) {
        guard isReachable else { return }
        core.monitorFound()
        monitor.subscribeToSettings()
    }

    func settingsChanged(_ settings: DaemonSettings) {
        logger.logLevel = settings.logLevel
        core.apply(settings)
        let letsCephIn = settings.given(.cephClients) == "true"
        if letsCephIn, ceph == nil, !isStopped {
            ceph = CephFront(core, messenger, authenticator: authenticator, lookups: lookups, logger: logger)
        } else if !letsCephIn {
            ceph?.close()
            ceph = nil
        }
    }

    func convertStore() { core.allowConversion() }

    func bootRefused(_ reason: String) { stop(because: reason) }

    func keep(keyring text: String) -> Bool {
        do throws(OSDError) { try keyring.write(text) } catch {
            logger.warning("the key of this OSD is not kept: \(error)")
            return false
        }
        logger.notice("this OSD has its key now")
        return true
    }

    func reloadKey() -> Keyring.Entry? { try? keyring.readEntry(of: .osd(store.identity.osd.rawValue)) }

    /// Called when all monitors have refused this OSD. That is permanent if they belong to another cluster or reject
    /// the OSD's identity. But a single refusal may be spurious: during key rotation, monitors check the old and the
    /// new key in turn.
    func refusedByAll(_ reason: String) {
        refusals += 1
        if !core.isServing, readmission?.isRunning != true, refusals > 1 || reloadKey() == nil {
            stop(because: "\(store.identity.osd) is refused: \(reason)")
        }
    }

    func mapHasDiverged(_ reason: String) -> Bool {
        stop(because: "\(reason): restart it, so that it processes every epoch again")
        return true
    }

    func commandEnded(_ number: UInt64, _ result: Result<CommandReply, MonitorClientError>) {}

    func report(_ line: String) {
        if !isStopped { logger.warning("\(line)") }
    }
}

extension DaemonSettings {
    /// The level of messages that are written to the log.
    fileprivate var logLevel: Logger.Level {
        Logger.Level(rawValue: given(.logLevel) ?? DaemonOption.logLevel.standard) ?? .notice
    }
}

extension PeerIdentity {
    /// The peer's source addresses. A local socket has no IP address, and counts as the loopback interface.
    package var numericAddresses: [NumericAddress] {
        guard let endpoint = Endpoint(address) else { return NumericAddress.loopback }
        return NumericAddress(endpoint.host).map { [$0] } ?? []
    }
}
