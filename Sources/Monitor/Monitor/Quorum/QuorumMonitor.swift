import Authentication
import ClusterMap
import ClusterState
import Consensus
import Protocol
import Wire

/// A monitor, alone or among others, as a state machine without I/O: its part in the quorum, the core while it leads,
/// and the sessions of OSDs and clients. While it leads, it serves these sessions itself. Otherwise, it forwards them
/// to the leader.
///
/// Its owner passes on the messenger's events and the time. Confined to one event loop.
package final class QuorumMonitor {
    /// A monitor's startup parameters.
    package struct Start {
        /// The monitor's map log.
        var log: MapLog
        /// The addresses of other monitors to contact. If there are any, a monitor with a new log does not vote until
        /// they let it.
        package var contacts: [Endpoint] = []
        /// The incarnation of this monitor.
        package var incarnation: UInt64
        /// The monitor's ID, used if none is stored yet. No other monitor may have had this ID.
        package var number: UInt32
        /// The monitor's timeouts.
        package var times = MonitorTimes()

        package init(log: MapLog, incarnation: UInt64, number: UInt32) {
            self.log = log
            self.incarnation = incarnation
            self.number = number
        }
    }

    /// The monitor's name and address.
    package let identity: MonitorIdentity
    /// The core, which exists while this monitor leads.
    private(set) var core: MonitorCore<QuorumMonitor>?
    private var quorum: MonitorQuorum!
    private var clients = ClientSessions()
    /// Sessions with other monitors.
    private var monitorSessions: Set<SessionID> = []
    /// Sessions that have sent invalid input. This is logged once per session.
    private var sessionsWithBadInput: Set<SessionID> = []
    private var proposed: MapLogEntry?
    private lazy var webhooks = WebhookCaller(process)
    private let log: MapLog
    private let times: MonitorTimes
    private unowned let process: any MonitorProcess

    /// How many milliseconds clients wait here without a quorum. Other monitors may have one.
    private static let longestWaitForQuorum: UInt64 = 1000
    /// How many milliseconds clients wait here if a majority is reachable but the leader is not. Other monitors may
    /// reach it.
    private static let longestWaitForLeader: UInt64 = 5000
    /// When this monitor stopped serving clients.
    private var idleSince: UInt64?
    private var hasServed = false

    /// Starts a monitor. `identity` has the address that it advertises. Throws when the stored data is damaged.
    package init(_ start: Start, identity: MonitorIdentity, process: any MonitorProcess) throws(MapLogError) {
        self.identity = identity
        self.process = process
        log = start.log
        times = start.times
        let found = MonitorQuorum.StartupState(
            log: log, map: try log.newestMap(), records: try log.records(), contacts: start.contacts,
            incarnation: start.incarnation,
            number: start.number)
        quorum = try MonitorQuorum(found, endpoint: identity.endpoint, process: process) { [unowned self] in decided($0)
        }
    }

    /// The newest map that is agreed on.
    package var map: OSDMap { quorum.map }
    /// Records that only monitors see.
    package var records: MonitorRecords { quorum.records }
    /// The value of `DaemonOption.deadHostTimeout`, for the messenger.
    package var deadHostSeconds: UInt64 {
        map.supports(.deadHostDetection) ? records.deadHostSeconds : FailureTimeouts.formerDeadHostSeconds
    }
    /// True if this monitor knows whom to admit. A joining monitor must learn that from the others first.
    package var hasCurrentRecords: Bool { quorum.isCurrent }
    /// The keyring section with this monitor's key; nil while it does not know the key.
    package var ownKey: Bytes? { EntityName.monitor(identity.name).flatMap { records[MonitorRecords.key(of: $0)] } }
    /// The monitor that listens at an address.
    func peerMonitor(at address: String) -> EntityName? {
        map.monitors.first { "\($0.endpoint)" == address }.flatMap { .monitor($0.name) }
    }
    /// Delays serving after a monitor with an unknown key has connected, because it may retry with another key.
    func delayServing() { quorum.delayServing() }
    /// The Prometheus metrics while this monitor leads. Otherwise only a comment that says why there are none.
    package var metrics: Bytes {
        if isServing, let core { return core.metrics }
        let reason = quorum.missing == nil ? "only the leading monitor has them" : "there is no quorum"
        return Bytes("# mon.\(identity.name) has no metrics of the cluster: \(reason)\n")
    }
    /// True while this monitor leads.
    package var leads: Bool { core != nil }
    /// True while this monitor leads, and no other can have committed a newer epoch.
    var hasNewestEpoch: Bool { leads && isServing }

    /// Advances the time. Must be called about every `MonitorTimes.tick`.
    package func tick() {
        for session in quorum.tick() + quorum.closeRemovedSessions() { handlePeerSessionLoss(session) }
        proposeAndRouteClients()
        // A monitor that is cut off hears no OSD, and must not mark them all down.
        if isServing { core?.tick() }
        refuseWithoutQuorum()
        notifyWebhook()
    }

    /// Proposes the waiting epoch, and connects clients to the monitor that leads.
    private func proposeAndRouteClients() {
        if let proposed {
            do throws(ConsensusRefusal) { try quorum.propose(proposed) } catch {
                // This epoch can never be accepted as it is. All its changes are evaluated again.
                process.logNotice("epoch \(proposed.epoch) is given up: \(error)")
                switchRoute(to: .nowhere)
            }
        }
        updateClientRoute()
    }

    /// Handles epochs that are committed and on this monitor's disk.
    private func decided(_ entries: [MapLogEntry]) {
        defer { proposeAndRouteClients() }
        process.decided(entries)
        guard core != nil else { return }
        // Another monitor has led in the meantime, or might have while the disk was slow. Waiting requests would be
        // answered from an old map. Right after a change of the monitors, no monitor is allowed to serve reads, but the
        // client that requested the change still gets its reply.
        guard let own = proposed, entries.count == 1, entries[0].agreed == own.agreed,
            quorum.mayRead || own.monitors != nil
        else { return switchRoute(to: .nowhere) }
        proposed = nil
        core?.committed(own.epoch)
    }

    // MARK: Clients

    private func switchRoute(to route: ClientSessions.Route) {
        if case .leader(let peerSession) = clients.route, route != clients.route {
            process.send(.takenBack, to: peerSession)
        }
        let ended = clients.switchRoute(to: route)
        for session in ended.clients { process.close(session) }
        for peerSession in ended.ways { process.send(.forgotten, to: peerSession) }
        core = nil
        proposed = nil
    }

    private func updateClientRoute() {
        var present: SessionID?
        if case .leader(let session) = clients.route { present = session }
        // A leader that has just lost its own vote still answers the request that caused it.
        let isAnswering = quorum.isFit && proposed.map { $0.monitors != nil && $0.epoch <= quorum.map.epoch } ?? false
        let isDeciding =
            quorum.denial == nil && (core == nil ? quorum.isReadyToLead : quorum.leads || isAnswering)
        let route: ClientSessions.Route =
            isDeciding ? .here : quorum.sessionToLeader(present).map { .leader($0) } ?? .nowhere
        if route != clients.route {
            switchRoute(to: route)
            if route == .here {
                core = MonitorCore(
                    identity: identity, map: quorum.map, records: quorum.records, times: times, environment: self)
                core?.watch.followsOutage = followsOutage
                if !quorum.map.monitors.isEmpty { process.logNotice("leads from epoch \(quorum.map.epoch) on") }
            }
        }
        guard clients.isAnyWaiting, isServing else { return }
        // An event may reveal an epoch that this monitor lacks. The remaining events then wait again.
        for (session, event) in clients.takeWaiting() { handleClientEvent(event, to: session) }
    }

    /// True unless this monitor has been in a quorum lately.
    private var followsOutage: Bool {
        let idle = idleSince.map { process.nowMilliseconds - $0 } ?? 0
        return !hasServed || idle >= OSDTracker.reportTimeout
    }

    /// False while this monitor must not reply to clients. A partitioned leader might serve stale data. A failed leader
    /// may be replaced before its clients' sessions have to end.
    private var isServing: Bool {
        switch clients.route {
        case .nowhere: false
        case .here: quorum.mayRead
        case .leader(let peerSession): quorum.isConnected(peerSession)
        }
    }

    private func handleClientEvent(_ event: ClientEvent, to session: SessionID) {
        if isServing, !clients.isAnyWaiting { return dispatch(event, of: session) }
        if !clients.enqueue(event, of: session) {
            disconnectClient(session, "mon.\(identity.name) is overloaded: try again")
        }
    }

    /// Disconnects a client.
    private func disconnectClient(_ session: SessionID, _ reason: String) {
        send(.noQuorum(reason), to: session)
        clients.dropQueuedEvents(session)
        // A client that is connected to another monitor disconnects by itself.
        guard clients.lookUpForwarded(session) == nil else { return }
        handleClientEvent(.closed, to: session)
        process.close(session)
    }

    private func dispatch(_ event: ClientEvent, of session: SessionID) {
        clients.recordDelivery(event, of: session)
        if case .leader(let peerSession) = clients.route {
            return process.send(.client(session, event), to: peerSession, quorum.level(of: peerSession))
        }
        deliverToCore(event, of: session)
    }

    private func deliverToCore(_ event: ClientEvent, of session: SessionID) {
        switch event {
        case .opened(let peer): core?.sessionOpened(session, peer: peer)
        case .message(let message): core?.receive(message, from: session)
        case .interrupted: core?.sessionInterrupted(session)
        case .resumed(let peer): core?.sessionResumed(session, peer: peer)
        case .closed: core?.sessionClosed(session)
        }
    }

    /// Disconnects clients that have waited too long for a quorum. Another monitor may have one.
    private func refuseWithoutQuorum() {
        idleSince = isServing ? nil : idleSince ?? process.nowMilliseconds
        if isServing { hasServed = true }
        guard clients.isAnyWaiting, let outage else { return }
        for session in clients.waitingSessions { disconnectClient(session, outage) }
    }

    /// Why clients should switch to another monitor; nil while this one serves, or has only just stopped serving.
    package var outage: String? {
        guard let idleSince else { return nil }
        let idle = process.nowMilliseconds - idleSince
        if let denial = quorum.denial {
            // If other monitors are reachable, they send the missing epochs in a moment.
            return idle >= Self.longestWaitForQuorum ? denial : nil
        }
        if let (since, missing) = quorum.missing {
            guard since >= Self.longestWaitForQuorum + quorum.electionDelay else { return nil }
            let names = missing.map { "\($0.name) at \($0.endpoint)" }.joined(separator: ", ")
            return "no quorum: mon.\(identity.name) does not reach \(names)"
        }
        guard map.monitors.count > 1, idle >= Self.longestWaitForLeader + quorum.electionDelay else { return nil }
        return "mon.\(identity.name) does not reach the leader"
    }

    // MARK: Other monitors

    private func received(_ bytes: Bytes, on session: SessionID) {
        do throws(WireError) { try handle(try QuorumMessage(decoding: bytes), on: session) } catch {
            guard sessionsWithBadInput.insert(session).inserted else { return }
            let name = quorum.name(of: session).map { "mon.\(Text.short($0))" } ?? "a monitor without a name"
            process.logNotice("\(name) sent an invalid message, which is dropped, as further ones will be: \(error)")
        }
    }

    private func handle(_ message: QuorumMessage, on session: SessionID) throws(WireError) {
        switch message {
        case .hello(let monitor, let wallSeconds, let release, let diskFree):
            try quorum.handleGreeting(monitor, at: wallSeconds, release, diskFree: diskFree, on: session)
        case .agree(let member, let message): try quorum.received(message, from: member, on: session)
        case .gap(let gap, let map): try quorum.received(gap, endingIn: map, on: session)
        case .client(let client, let event):
            return handleClientEvent(event, to: ClientSessions.ForwardedSession(peerSession: session, client: client))
        case .reply(let client, let message):
            if clients.route == .leader(session), clients.isKnown(client) { process.send(message, to: client) }
            return
        case .padding: return
        case .forgotten:
            if clients.route == .leader(session) {
                switchRoute(to: .nowhere)
            } else {
                process.send(.takenBack, to: session)
            }
        case .takenBack:
            clients.recordDropConfirmation(from: session)
            forgetClients(of: session)
        }
        proposeAndRouteClients()
    }

    private func handleClientEvent(_ event: ClientEvent, to client: ClientSessions.ForwardedSession) {
        // This was sent before the other monitor learnt that its clients were dropped.
        guard !clients.isDropUnconfirmed(client.peerSession) else { return }
        if case .leader = clients.route { return dropForwardedClients(from: client.peerSession) }
        if case .opened = event, let old = clients.localSessionID(of: client, after: .closed) {
            handleClientEvent(.closed, to: old)
        }
        if case .opened(let peer) = event, peer.authenticatedPeer == nil, quorum.records.requiresAuth {
            // The other monitor did not know yet that keys are required.
            return process.send(.reply(client.client, .noQuorum("not admitted")), to: client.peerSession)
        }
        if let number = clients.localSessionID(of: client, after: event) { return handleClientEvent(event, to: number) }
        if case .closed = event { return }
        dropForwardedClients(from: client.peerSession)
    }

    /// Drops the clients that another monitor has forwarded, so that it forwards them anew.
    private func dropForwardedClients(from peerSession: SessionID) {
        forgetClients(of: peerSession)
        clients.markDropUnconfirmed(from: peerSession)
        process.send(.forgotten, to: peerSession)
    }

    private func forgetClients(of peerSession: SessionID) {
        for foreign in clients.lookUpForwarded(on: peerSession) {
            if let number = clients.localSessionID(of: foreign, after: .closed) {
                handleClientEvent(.closed, to: number)
            }
        }
    }

    /// Handles the loss of a session with a monitor. Client events that were forwarded on it may not have arrived.
    private func handlePeerSessionLoss(_ peerSession: SessionID) {
        clients.recordDropConfirmation(from: peerSession)
        forgetClients(of: peerSession)
        if clients.route == .leader(peerSession) { switchRoute(to: .nowhere) }
    }
}

// MARK: - The dashboard and the webhook

extension QuorumMonitor {
    package var dashboardState: DashboardState {
        DashboardState(records, identity: identity, voters: map.monitors.map(\.endpoint), outage: outage)
    }

    private func notifyWebhook() {
        webhooks.tick(records, epoch: map.epoch, dampsAlerts: map.supports(.alertReceivers), observe: observation) {
            [weak self] in self?.core?.submitChange(.webhook($0))
        }
    }

    private func observation(for webhook: WebhookRecord) -> WebhookObservation {
        let missing = quorum.missing?.monitors ?? []
        let reporter = map.monitors.first { !missing.contains($0) }?.name ?? identity.name
        let origin = WebhookMessage.Origin(
            cluster: records.value(.clusterName) ?? "\(map.cluster)", monitor: identity.name, time: wallSeconds)
        return WebhookObservation(
            stored: webhook, origin: origin, health: outage == nil ? core?.health.latest : nil,
            // A sole monitor has reported no outage, so it has none to take back.
            followsOutage: map.monitors.count > 1 && core?.watch.followsOutage == true,
            outage: reporter == identity.name ? outage : nil, isServing: isServing)
    }
}

// MARK: - The messenger's events

extension QuorumMonitor {
    /// Handles a message of a session.
    package func received(_ message: MonitorMessage, from session: SessionID) {
        guard isWithMonitor(session) else {
            // This monitor itself answers whether it is alive, whichever monitor leads.
            if case .command(let request) = message, request.words == ["ping"] {
                return process.send(
                    .commandReply(CommandReply(number: request.number, errno: 0, message: "")), to: session)
            }
            return handleClientEvent(.message(message), to: session)
        }
        if case .quorum(let bytes) = message { received(bytes, on: session) }
    }

    /// Handles a session that is new, or was resumed without loss.
    package func opened(_ session: SessionID, peer: MonitorPeer, resumed: Bool) {
        guard peer.isMonitor else {
            if quorum.hasDialed(session) {
                return process.logNotice("\(peer.name) is not a monitor, but listens at a monitor's address")
            }
            return handleClientEvent(resumed ? .resumed(peer) : .opened(peer), to: session)
        }
        monitorSessions.insert(session)
        if !resumed { handleMonitorSessionEnd(session) }
        quorum.opened(session, peer)
        if peer.level < map.level {
            process.logNotice("\(peer.name) is refused: this cluster needs \(map.level.release) or newer: install it")
        }
    }

    /// Handles a session's broken connection.
    package func interrupted(_ session: SessionID) {
        if isWithMonitor(session) { quorum.interrupted(session) } else { handleClientEvent(.interrupted, to: session) }
    }

    /// Handles the peer's reset of a session that this monitor opened.
    package func reset(_ session: SessionID) {
        if isWithMonitor(session) { handleMonitorSessionEnd(session) }
    }

    /// Handles the end of a session.
    package func closed(_ session: SessionID) {
        if monitorSessions.remove(session) != nil {
            handleMonitorSessionEnd(session)
        } else {
            handleClientEvent(.closed, to: session)
        }
    }

    private func isWithMonitor(_ session: SessionID) -> Bool {
        monitorSessions.contains(session) || quorum.hasDialed(session)
    }

    private func handleMonitorSessionEnd(_ session: SessionID) {
        sessionsWithBadInput.remove(session)
        quorum.ended(session)
        handlePeerSessionLoss(session)
    }
}

extension MonitorPeer {
    /// True for another monitor: it was admitted without authentication, or has authenticated with a monitor's key.
    fileprivate var isMonitor: Bool { role == .monitor && authenticatedPeer?.entity.hasPrefix("mon.") ?? true }
}

// MARK: - The core's environment

extension QuorumMonitor: MonitorEnvironment {
    package var nowMilliseconds: UInt64 { process.nowMilliseconds }
    package var wallSeconds: UInt64 { process.wallSeconds }
    package func unguessable(_ count: Int) -> Bytes { process.unguessable(count) }
    package var poolInspector: PoolInspector? { process.poolInspector }
    package func runInBackground(
        _ query: @escaping @Sendable () -> CommandReply, then done: @escaping (CommandReply) -> Void
    ) { process.runInBackground(query, then: done) }
    package var monitors: [QuorumMember] { quorum.reports }
    package func isKnown(_ epoch: Epoch, by monitor: MonitorRecord) -> Bool { quorum.isKnown(epoch, by: monitor) }

    package func send(_ message: MonitorMessage, to session: SessionID) {
        if let foreign = clients.lookUpForwarded(session) {
            process.send(.reply(foreign.client, message), to: foreign.peerSession)
        } else {
            process.send(message, to: session)
        }
    }

    package func propose(_ entry: MapLogEntry) {
        precondition(
            proposed == nil, "epoch \(entry.epoch) is proposed while \(proposed?.epoch ?? .none) is being decided")
        proposed = entry
        // A proposal that is refused is given up at the next tick.
        try? quorum.propose(entry)
    }

    package func increments(after epoch: Epoch) -> [Bytes] {
        readOrStop([]) { () throws(MapLogError) in try log.increments(after: epoch) }
    }

    package func increment(_ epoch: Epoch) -> Bytes? {
        readOrStop(nil) { () throws(MapLogError) in try log.increment(epoch) }
    }

    package func checksum(ofDropped epoch: Epoch) -> UInt32? {
        readOrStop(nil) { () throws(MapLogError) in try log.gap(around: epoch)?.checksum(of: epoch) }
    }

    package func skipTarget(from epoch: Epoch) -> (epoch: Epoch, map: Bytes)? {
        readOrStop(nil) { () throws(MapLogError) in try log.skipTarget(from: epoch) }
    }

    package func firstMap() -> Bytes { readOrStop(.empty) { () throws(MapLogError) in try log.fullMap(Epoch(1)) } }

    /// The monitor does not need old maps, so a failure does not stop it.
    package func storedMap(_ epoch: Epoch) -> OSDMap? {
        do throws(MapLogError) { return try log.map(at: epoch) } catch {
            process.logNotice("\(error)")
            return nil
        }
    }

    private func readOrStop<Value>(_ nothing: Value, _ body: () throws(MapLogError) -> Value) -> Value {
        do throws(MapLogError) { return try body() } catch {
            process.stop(because: "\(error)")
            return nothing
        }
    }

    package func recordMissingEpoch(_ epoch: Epoch, knownBy peer: String) {
        quorum.recordMissingEpoch(epoch, knownBy: peer)
    }
    package func stop(because reason: String) { process.stop(because: reason) }
    package func logNotice(_ line: String) { process.logNotice(line) }
}
