import Authentication
import ClusterMap
import Logging
import Messenger
import MonitorClient
import NIOCore
import Protocol
import Wire

/// Gets the results of a channel's requests.
public protocol ReplyReceiver: AnyObject {
    /// A request submitted through the receiver's channel has ended. On the client's event loop.
    func received(_ reply: OperationReply, token: UInt64)
}

/// Events of a watch, other than the replies to its requests.
public enum WatchUpdate: Sendable {
    /// The primary has sent an event.
    case told(WatchEvent.Kind)
    /// The primary may no longer know the watcher's session: the watch should be renewed.
    case forgotten
}

/// The client's work on its event loop: turns messages into events of the objecter and the monitor client, and their
/// effects into messages. It decides nothing except which sessions are open.
final class ClusterLoop: MessengerHandler, MonitorClientEnvironment, ObjecterEnvironment {
    typealias Map = OSDMap

    private struct OSDSession {
        var id: SessionID
        var endpoint: Endpoint
        var incarnation: UInt64
        /// Why the session has no connection; nil while it is connected.
        var error: String? = "no answer yet"
        var isRefused = false
    }

    let loop: any EventLoop
    /// Keeps `loop` running, if the program has given none.
    private let ownLoop: OwnEventLoop?
    /// How others see this client.
    let name: String
    private let logger: Logger
    private var hasLoggedFenced = false
    private var messenger: Messenger<ClusterLoop>!
    private var monitors: MonitorClient<ClusterLoop>!
    private(set) var objecter: Objecter<ClusterLoop>!

    /// Indexed by OSD ID.
    private var sessions: ContiguousArray<OSDSession?> = []
    /// The OSD at the other end of a session, by the session's slot.
    private var osds: ContiguousArray<OSDID?> = []
    /// Owner 0 stands for `promises`.
    private var receivers = ReceiverTable<any ReplyReceiver>()
    private var promises: [UInt64: EventLoopPromise<OperationReply>] = [:]
    /// The handlers of watches, by cookie.
    private var listeners: [UInt64: (WatchUpdate) -> Void] = [:]
    private var nextPromiseID: UInt64 = 1
    private var commands: [UInt64: EventLoopPromise<CommandReply>] = [:]
    /// This client's settings; empty until `subscribeToSettings` is called.
    private(set) var settings = DaemonSettings()
    /// The name of this host, once the settings make reads prefer its OSDs.
    private var localHost: String?
    /// Subscribers that are called after every change of the settings, while their owners exist.
    private var subscribers: [SettingsSubscriber] = []
    private var firstMap: EventLoopPromise<Void>?
    /// True once a connection has timed out. From then on, even a client without subscribers needs its settings.
    private var hasTimedOut = false
    private var isRetryScheduled = false
    /// The pending timers of the monitor client. Each keeps this object alive, and the timer for tickets is long.
    private var timers: [UInt64: Scheduled<Void>] = [:]
    private var nextTimerID: UInt64 = 0
    private var ages = RequestAges()
    private var failures = RecentFailures()
    private(set) var unreachable = UnreachableOSDs()
    private var isSessionCheckScheduled = false
    /// True if the last reply to a request of the client's own instance was ESHUTDOWN.
    private var isShutOut = false
    private var isStopped = false
    /// The last report of the monitor client, for the error message when no monitor was found.
    private(set) var lastReport: String?
    /// True once the refusal by all monitors has been logged.
    private var hasLoggedRefusal = false
    private let reloadedKey: (@Sendable () -> Keyring.Entry?)?

    private static let closed = RADOSError(errno: Errno.timedOut, "the connection to the cluster was closed")

    init(
        monitors endpoints: [Endpoint], name: String, key: Keyring.Entry? = nil,
        reloadedKey: (@Sendable () -> Keyring.Entry?)? = nil, on loop: any EventLoop, owning own: OwnEventLoop?,
        logger: Logger
    ) {
        (self.loop, ownLoop) = (loop, own)
        self.name = name
        self.logger = logger
        self.reloadedKey = reloadedKey
        let client = ClientLimits.randomNumber()
        objecter = Objecter(client: client, environment: self)
        let authenticator = TicketAuthenticator(key)
        messenger = Messenger(
            identity: Identity(cluster: nil, entity: .client(name), incarnation: client), authenticator: authenticator,
            handler: self, on: loop, logger: logger)
        monitors = MonitorClient(
            monitors: endpoints, cluster: nil, authenticator: authenticator, environment: self)
    }

    /// Looks for a monitor; completes when the first map has arrived.
    func start() -> EventLoopFuture<Void> {
        let promise = loop.makePromise(of: Void.self)
        firstMap = promise
        monitors.start()
        return promise.futureResult
    }

    /// Ends everything; requests without a reply fail.
    func stop() -> EventLoopFuture<Void> {
        guard !isStopped else { return loop.makeSucceededVoidFuture() }
        isStopped = true
        monitors.stop()
        for timer in timers.values { timer.cancel() }
        timers = [:]
        for (_, promise) in promises.sorted(by: { $0.key < $1.key }) { promise.fail(Self.closed) }
        for (_, promise) in commands.sorted(by: { $0.key < $1.key }) { promise.fail(Self.closed) }
        promises = [:]
        commands = [:]
        firstMap?.fail(Self.closed)
        firstMap = nil
        receivers = ReceiverTable()
        listeners = [:]
        subscribers = []
        return messenger.shutdown()
    }

    var map: OSDMap? { objecter.map }
    /// The epoch of the last map that the objecter has applied. Reading it copies no map.
    private(set) var epoch = Epoch.none

    private static var nowMilliseconds: UInt64 { NIODeadline.now().uptimeNanoseconds / 1_000_000 }

    func recordFailure(_ text: String) { failures.record(other: text, now: Self.nowMilliseconds) }

    func sampleTrouble() -> ClientProblems {
        var oldest = ages.sample(objecter, now: Self.nowMilliseconds)
        if let index = oldest?.osd.map({ Int($0.rawValue) }), sessions.indices.contains(index) {
            oldest?.connectionError = sessions[index]?.error
        }
        var texts = failures.texts(now: Self.nowMilliseconds)
        if objecter.isFenced {
            texts.append(RADOSError.text(Errno.blocklisted))
        } else if isShutOut, map?.blockedAddresses.isEmpty == false {
            texts.append("its address is on the blocklist: see `nacre osd blocklist ls`")
        }
        return ClientProblems(oldest: oldest, failures: texts)
    }

    // MARK: Requests

    func addReceiver(_ receiver: any ReplyReceiver) -> UInt32 { receivers.add(receiver) }

    func removeReceiver(_ owner: UInt32) { receivers.remove(owner) }

    /// Submits a request whose reply is awaited; fails with `RADOSError` when none arrives within the time limit.
    func perform(
        seconds: Int64 = ClientLimits.administrativeSeconds, _ submit: (RequestToken) -> Void
    ) -> EventLoopFuture<OperationReply> {
        guard !isStopped else { return loop.makeFailedFuture(Self.closed) }
        let promise = loop.makePromise(of: OperationReply.self)
        let number = nextPromiseID
        nextPromiseID += 1
        promises[number] = promise
        let limit = loop.assumeIsolated().scheduleTask(in: .seconds(seconds)) { [self] in
            guard let promise = promises.removeValue(forKey: number) else { return }
            objecter.withdraw(RequestToken(owner: 0, value: number))
            failures.note(Errno.timedOut, now: Self.nowMilliseconds)
            promise.fail(
                RADOSError(
                    errno: Errno.timedOut,
                    "no answer for \(seconds) seconds: see why in 'nacre status'"))
        }
        promise.futureResult.whenComplete { _ in limit.cancel() }
        submit(RequestToken(owner: 0, value: number))
        return promise.futureResult
    }

    func sendCommand(
        words: [String], arguments: [String: String], input: Bytes, timeoutMilliseconds: Int?
    ) -> EventLoopFuture<CommandReply> {
        guard !isStopped else { return loop.makeFailedFuture(Self.closed) }
        let promise = loop.makePromise(of: CommandReply.self)
        let number = monitors.command(
            words: words, arguments: arguments, input: input, timeoutMilliseconds: timeoutMilliseconds)
        commands[number] = promise
        return promise.futureResult
    }

    func subscribeToSettings(_ subscriber: SettingsSubscriber) {
        subscribers.removeAll { $0.owner == nil }
        subscribers.append(subscriber)
        // The monitor does not send the same settings twice.
        if hasTimedOut { loop.assumeIsolated().execute { [self] in settingsChanged(settings) } }
        if subscribers.count == 1, monitors.isReachable { monitors.subscribeToSettings() }
    }

    // MARK: Effects of the objecter

    func send(_ request: OperationRequest, to osd: OSDID) {
        guard let session = ensureSession(with: osd) else { return }
        messenger.send(.operation(request), to: session)
    }

    func wantMap(atLeast epoch: Epoch) {
        // The subscription delivers the map anyway. Asking again costs little, and helps when the monitor is behind the
        // OSD.
        monitors.send(.subscribe(have: map?.epoch ?? .none))
    }

    func wantRetry() {
        guard !isRetryScheduled else { return }
        isRetryScheduled = true
        loop.assumeIsolated().scheduleTask(in: .milliseconds(Int64(ClientLimits.retryMilliseconds))) { [self] in
            isRetryScheduled = false
            if !isStopped { objecter.retry() }
        }
    }

    func completed(_ token: RequestToken, _ reply: OperationReply) {
        if case .done(let errno) = reply.outcome, errno != 0 {
            failures.note(errno, now: Self.nowMilliseconds)
            // Record permission errors only for channels, which carry client I/O. Single requests also probe pools that
            // the key is not allowed to use.
            if errno == Errno.notPermitted, token.owner != 0 {
                recordFailure("the OSDs refuse its key: " + String(reply.outputs.first ?? .empty))
            }
        }
        if token.owner == 0 {
            isShutOut = reply.outcome == .done(errno: Errno.blocklisted)
            promises.removeValue(forKey: token.value)?.succeed(reply)
        } else {
            receivers[token.owner]?.received(reply, token: token.value)
        }
    }

    // MARK: Sessions with OSDs

    /// The session with an OSD of the current map, opened if necessary. Nil when the map has no address for the OSD;
    /// then it cannot be a primary.
    private func ensureSession(with osd: OSDID) -> SessionID? {
        let index = Int(osd.rawValue)
        // An existing session always matches the current map.
        if sessions.indices.contains(index), let session = sessions[index] { return session.id }
        guard index >= 0, let record = map?.osds[osd], let endpoint = record.endpoint else { return nil }
        while sessions.count <= index { sessions.append(nil) }
        let id = messenger.connect(to: endpoint, expecting: .osd(osd))
        sessions[index] = OSDSession(id: id, endpoint: endpoint, incarnation: record.incarnation)
        while osds.count <= id.index { osds.append(nil) }
        osds[id.index] = osd
        scheduleSessionCheck()
        return id
    }

    /// Reports the OSDs that cannot be reached, as long as any session lacks its connection.
    private func scheduleSessionCheck() {
        guard !isSessionCheckScheduled, !isStopped, map?.supports(.brokenLinks) == true else { return }
        isSessionCheckScheduled = true
        loop.assumeIsolated().scheduleTask(in: .milliseconds(UnreachableOSDs.checkMilliseconds)) { [weak self] in
            guard let self, !isStopped else { return }
            isSessionCheckScheduled = false
            let blocked = sessions.indices.filter {
                sessions[$0].map { $0.isRefused || self.messenger.isBlocked($0.id) } == true
            }
            let report = unreachable.update(
                blocked.map { OSDID(Int32($0)) }, now: Self.nowMilliseconds, waiting: objecter.pools(withRequestsAt:))
            if let report { send(report) }
            if !unreachable.isEmpty || sessions.contains(where: { $0?.error != nil }) { scheduleSessionCheck() }
        }
    }

    private func send(_ report: ReachabilityReport) {
        sendCommand(
            words: ReachabilityReport.words, arguments: [:], input: report.encoded,
            timeoutMilliseconds: Int(ReachabilityReport.period)
        ).assumeIsolated().whenSuccess { [self] reply in
            if let reply = try? ReachabilityReport(decoding: reply.output) { unreachable.record(reply: reply) }
        }
    }

    /// Ends sessions with daemon incarnations that the new map no longer has. The objecter resends their requests,
    /// because the PGs of such an OSD are in a new interval.
    private func endSessions(notIn map: OSDMap) {
        for index in sessions.indices {
            guard let session = sessions[index] else { continue }
            if let record = map.osds[OSDID(Int32(index))], record.isUp, record.endpoint == session.endpoint,
                record.incarnation == session.incarnation
            {
                continue
            }
            endSession(at: index)
        }
    }

    private func endSession(at index: Int) {
        guard let session = sessions[index].take() else { return }
        messenger.close(session.id)
        osds[session.id.index] = nil
    }

    func requestTickets() { if monitors.isReachable { monitors.requestTickets() } }

    /// New sessions present the newest ticket.
    func restartSessions() {
        for index in sessions.indices where sessions[index] != nil && !isStopped {
            endSession(at: index)
            objecter.sessionReset(with: OSDID(Int32(index)))
        }
    }

    private func osd(of session: SessionID) -> OSDID? {
        guard session.index < osds.count, let osd = osds[session.index],
            sessions[Int(osd.rawValue)]?.id == session
        else { return nil }
        return osd
    }

    // MARK: Events of the messenger

    func received(_ message: Message, from session: SessionID) {
        switch message {
        case .operationReply(let reply):
            if let osd = osd(of: session) { objecter.received(reply, from: osd) }
        case .watchEvent(let event):
            if osd(of: session) != nil { deliver(event) }
        case .monitor(let message):
            if monitors.owns(session) { monitors.received(message, from: session) }
        case .operation, .group, .heartbeat:
            logger.warning("a client received a message meant for OSDs, from \(session)")
        }
    }

    func opened(_ session: SessionID, peer: PeerIdentity, resumed: Bool) {
        if monitors.owns(session) { return monitors.opened(session, peer: peer, resumed: resumed) }
        guard let osd = osd(of: session) else { return }
        sessions[Int(osd.rawValue)]?.error = nil
        sessions[Int(osd.rawValue)]?.isRefused = false
    }

    func interrupted(_ session: SessionID, why: Interruption) {
        if why == .timedOut, !hasTimedOut {
            hasTimedOut = true
            if monitors.isReachable { monitors.subscribeToSettings() }
        }
        if monitors.owns(session) { return monitors.interrupted(session, why: why) }
        guard let osd = osd(of: session) else { return }
        sessions[Int(osd.rawValue)]?.error = "\(why)"
        if why == .connectionRefused { sessions[Int(osd.rawValue)]?.isRefused = true }
        logger.debug("\(osd): \(why)")
        scheduleSessionCheck()
    }

    func reset(_ session: SessionID) {
        if monitors.owns(session) { return monitors.reset(session) }
        guard let osd = osd(of: session) else { return }
        objecter.sessionReset(with: osd)
    }

    /// Does nothing. This event occurs only for incoming sessions, and a client has none.
    func closed(_ session: SessionID) {}

    func turnEnded() {}

    // MARK: Watches

    func listen(
        cookie: UInt64, on object: ObjectName, in slot: PoolSlot, _ handler: @escaping (WatchUpdate) -> Void
    ) {
        listeners[cookie] = handler
        objecter.follow(cookie: cookie, on: object, in: slot)
    }

    func stopListening(cookie: UInt64) {
        listeners[cookie] = nil
        objecter.unfollow(cookie: cookie)
    }

    func watchForgotten(cookie: UInt64) { listeners[cookie]?(.forgotten) }

    private func deliver(_ event: WatchEvent) {
        if let listener = listeners[event.cookie] { return listener(.told(event.kind)) }
        guard case .notification(let number, let notifier, _) = event.kind, let slot = objecter.open(event.object.pool)
        else {
            return
        }
        // A client that is only opening an image watches under a separate instance, whose id is the cookie. Any
        // other instance may notify an object that it watches itself. An acknowledgement from the wrong instance has
        // no effect.
        var instances = [objecter.client, event.cookie]
        if !instances.contains(notifier), objecter.hasRequest(of: notifier) { instances.append(notifier) }
        for instance in instances {
            objecter.submit(
                [.acknowledge(notification: number, cookie: event.cookie, payload: .empty)], on: event.object.name,
                in: slot, token: RequestToken(owner: 0, value: 0), as: instance)
        }
    }

    // MARK: Effects of the monitor client

    func connect(toMonitor endpoint: Endpoint) -> SessionID { messenger.connect(to: endpoint) }

    func close(_ session: SessionID) { messenger.close(session) }

    func send(_ message: MonitorMessage, to session: SessionID) { messenger.send(.monitor(message), to: session) }

    func setTimer(_ timer: MonitorClientTimer, milliseconds: Int) {
        guard !isStopped else { return }
        let id = nextTimerID
        nextTimerID += 1
        timers[id] = loop.assumeIsolated().scheduleTask(in: .milliseconds(Int64(milliseconds))) { [self] in
            if timers.removeValue(forKey: id) != nil { monitors.timerFired(timer) }
        }
    }

    func newMap(_ newMap: OSDMap, increments: [OSDMap.Increment]) {
        messenger.identity.cluster = newMap.cluster
        messenger.deadHostSeconds = monitors.deadHostSeconds
        // Sessions end before the objecter gets the map, so that it never sends on one that is about to end.
        endSessions(notIn: newMap)
        findLocalOSDs(in: newMap)
        objecter.mapChanged(to: newMap)
        epoch = newMap.epoch
        if objecter.isFenced, !hasLoggedFenced {
            hasLoggedFenced = true
            logger.warning("this client was blocklisted: it cannot open or change anything until it is restarted")
        }
        firstMap?.succeed(())
        firstMap = nil
    }

    private func findLocalOSDs(in map: OSDMap) {
        let room = localHost.flatMap { Rooms(map)?.room(ofMachine: $0, in: map)?.osds } ?? []
        objecter.roomOSDs = room.filter { map.osds[$0].map { $0.slowStage == nil && !$0.isAvoided } == true }
        guard let localHost, map.supports(.replicaReads) else { return objecter.localOSDs = [] }
        objecter.localOSDs = map.osds.filter { $1.machine == localHost && $1.slowStage == nil }.map(\.key)
    }

    func monitorReachable(_ isReachable: Bool) {
        if isReachable { hasLoggedRefusal = false }
        if isReachable, hasTimedOut || !subscribers.isEmpty { monitors.subscribeToSettings() }
    }

    func settingsChanged(_ settings: DaemonSettings) {
        self.settings = settings
        messenger.deadHostSeconds = monitors.deadHostSeconds
        guard !subscribers.isEmpty else { return }
        localHost = settings.given(.localReads) == "false" ? nil : HostName.current
        if let map { findLocalOSDs(in: map) }
        for subscriber in subscribers where subscriber.owner != nil { subscriber.changed() }
    }

    func commandEnded(_ number: UInt64, _ result: Result<CommandReply, MonitorClientError>) {
        guard let promise = commands.removeValue(forKey: number) else { return }
        switch result {
        case .success(let reply): promise.succeed(reply)
        case .failure(let error): promise.fail(RADOSError(errno: Errno.timedOut, error.description))
        }
    }

    /// Reports the error if the first map is still awaited; a client that has a map continues with it.
    func refusedByAll(_ reason: String) {
        if firstMap == nil, !hasLoggedRefusal {
            hasLoggedRefusal = true
            logger.warning(
                "the monitors now refuse this client's key, and OSDs soon will. It continues once its keyring has the right key: \(reason)"
            )
        }
        firstMap?.fail(
            RADOSError(errno: monitors.isKeyRefused ? Errno.accessDenied : Errno.notPermitted, reason))
        firstMap = nil
    }

    func noQuorum(_ reason: String) {
        firstMap?.fail(RADOSError(errno: Errno.timedOut, reason))
        firstMap = nil
    }

    func reloadKey() -> Keyring.Entry? { reloadedKey?() }

    func report(_ line: String) {
        lastReport = line
        logger.info("\(line)")
    }
}
