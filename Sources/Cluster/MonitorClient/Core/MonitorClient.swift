import Authentication
import ClusterMap
import Messenger
import Protocol
import Wire

/// Finds a monitor, follows the OSD map, and sends commands, for daemons and clients alike. This is a core: its owner
/// passes on the messenger's events for the monitor's session (see `owns`).
///
/// Commands are sent again after a session was lost, with the same number. A monitor remembers the replies that it gave
/// to an entity and incarnation by number, and answers a known number from memory instead of executing the command
/// twice.
public final class MonitorClient<Environment: MonitorClientEnvironment> {
    /// The newest map; nil before the first.
    public private(set) var map: OSDMap?
    /// The session with the current monitor, connected or not; nil before `start` and after `stop`.
    public private(set) var session: SessionID?
    /// True while a monitor is connected.
    public private(set) var isReachable = false
    /// The cluster the client belongs to; if it was not given, learned from the first map.
    public private(set) var cluster: UniqueID?

    /// Holds this end's credentials, and receives new tickets from this client. Nil without authentication.
    private let authenticator: TicketAuthenticator?
    private unowned let owner: Environment
    /// The monitors in the map, once there is one, followed by the configured monitors.
    private var monitors: [Endpoint]
    private let configuredEndpoints: [Endpoint]
    private var currentMonitorIndex = 0
    private var lastTriedMonitorIndex = 0
    /// Monitors that were tried before the current one and may still answer: their addresses, by session.
    private var slowerSessions: [SessionID: Endpoint] = [:]
    /// True while the next monitor may be tried in parallel with the current one.
    private var mayOverlap = false
    /// The number of attempts to reach a monitor so far; it identifies their timers.
    private var attempt: UInt64 = 0
    /// Attempts since a monitor was last reached.
    private var failedAttempts = 0
    /// The liveness of the current monitor, whose process may stall without any sign on the connection. Checked only if
    /// there are other monitors.
    private var liveness = Liveness.unwatched
    private var livenessRound: UInt64 = 0
    private var deadHostSetting = DaemonSettings().number(.deadHostTimeout)
    private var probeMilliseconds: Int { max(MonitorClientLimits.probeMilliseconds, Int(deadHostSetting) * 1000) }
    /// How many monitors in a row have failed.
    private var failures = 0
    /// How many monitors in a row have refused this client permanently.
    private var refusals = 0
    /// True when the last refusal was about a wrong or missing key, and not because the peer is not a monitor of this
    /// cluster.
    public private(set) var isKeyRefused = false
    /// The last problem that was reported, so that the log does not repeat it.
    private var lastReport = ""
    /// The reason that a monitor gave for having no quorum; cleared once a monitor can serve.
    private var noQuorumReason: String?
    /// True once the other monitors have had time to report a quorum.
    private var isNoQuorumCertain = false
    /// Why a monitor rejected the key. This is more informative than its reason for refusing a client without a key.
    private var keyRefusal: String?
    /// How often tickets were requested; identifies the timers.
    private var ticketRound: UInt64 = 0
    /// A full map was requested; increments are useless until it arrives.
    private var isAwaitingFullMap = false
    private var commands: [UInt64: CommandRequest] = [:]
    /// Commands that have a time limit.
    private var timedCommands: Set<UInt64> = []
    private var lastCommandID: UInt64 = 0
    /// The last command that was sent while a monitor was connected. Later commands have not been sent on any session.
    private var lastSentCommandID: UInt64 = 0

    private enum Liveness { case unwatched, responsive, silent, probed }

    /// A client that knows the addresses of monitors (at least one), and perhaps a cluster, and a map from an earlier
    /// run. It does not keep `environment` alive.
    public init(
        monitors: [Endpoint], cluster: UniqueID?, map: OSDMap? = nil, authenticator: TicketAuthenticator? = nil,
        environment: Environment
    ) {
        MonitorClientLimits.assertConsistent()
        precondition(!monitors.isEmpty, "a monitor client without a monitor's address")
        self.monitors = monitors
        configuredEndpoints = monitors
        self.cluster = cluster ?? map?.cluster
        self.map = map
        self.authenticator = authenticator
        owner = environment
        if let map { updateMonitorList(map) }
    }

    /// The value for `Messenger.deadHostSeconds`. It changes with maps and settings.
    public var deadHostSeconds: UInt64 {
        map?.supports(.deadHostDetection) == false ? FailureTimeouts.formerDeadHostSeconds : deadHostSetting
    }

    /// Begins to look for a monitor, and subscribes to the map.
    public func start() {
        precondition(session == nil, "the monitor client is started twice")
        connectToCurrentMonitor()
    }

    /// Ends the session; commands without a reply fail.
    public func stop() {
        if let session { owner.close(session) }
        session = nil
        closeSlowerSessions()
        isReachable = false
        attempt += 1
        for number in commands.keys.sorted() { completeCommand(number, .failure(MonitorClientError("stopped"))) }
    }

    /// True when the session is this client's, so that its events belong here.
    public func owns(_ session: SessionID) -> Bool { self.session == session || slowerSessions[session] != nil }

    /// Sends a message to the monitor; dropped when none is connected (see `monitorReachable`).
    public func send(_ message: MonitorMessage) {
        guard let session, isReachable else { return }
        owner.send(message, to: session)
    }

    // MARK: Commands

    /// Sends a command. `commandEnded` is called later with the returned number, never within this call. A nil timeout
    /// means no time limit.
    public func command(
        words: [String], arguments: [String: String] = [:], input: Bytes = .empty, timeoutMilliseconds: Int? = nil
    ) -> UInt64 {
        lastCommandID += 1
        let request = CommandRequest(number: lastCommandID, words: words, arguments: arguments, input: input)
        commands[lastCommandID] = request
        if rejectionReason(to: request) != nil || commands.count > MonitorClientLimits.commands {
            owner.setTimer(.command(lastCommandID), milliseconds: 0)
        } else {
            if let timeoutMilliseconds {
                timedCommands.insert(lastCommandID)
                owner.setTimer(.command(lastCommandID), milliseconds: timeoutMilliseconds)
            }
            send(.command(request))
        }
        if isReachable { lastSentCommandID = lastCommandID }
        return lastCommandID
    }

    /// Subscribes to this program's settings at the connected monitor; they and every change arrive in
    /// `settingsChanged`. Monitors without settings refuse the command, which has the same effect as having none.
    public func subscribeToSettings() {
        _ = command(words: ["config", "follow"], timeoutMilliseconds: MonitorClientLimits.attemptMilliseconds)
    }

    /// Why a monitor would not even read the command; nil when it would.
    private func rejectionReason(to request: CommandRequest) -> String? {
        guard request.words.count <= MonitorLimits.words, request.arguments.count <= MonitorLimits.words else {
            return "a command has at most \(MonitorLimits.words) words and as many options"
        }
        let texts = request.words + request.arguments.keys + request.arguments.values
        guard texts.allSatisfy({ $0.utf8.count <= MonitorLimits.word }) else {
            return "a word of a command has at most \(MonitorLimits.word) bytes"
        }
        guard request.input.count <= MonitorLimits.input else {
            return "the file of a command has at most \(MonitorLimits.input) bytes, this one \(request.input.count)"
        }
        return nil
    }

    private func completeCommand(_ number: UInt64, _ result: Result<CommandReply, MonitorClientError>) {
        guard commands.removeValue(forKey: number) != nil else { return }
        timedCommands.remove(number)
        owner.commandEnded(number, result)
    }

    // MARK: Events

    public func opened(_ session: SessionID, peer: PeerIdentity, resumed: Bool) {
        guard owns(session) else { return }
        switchMonitor(to: session)
        closeSlowerSessions()
        (lastTriedMonitorIndex, mayOverlap) = (currentMonitorIndex, false)
        guard case .monitor = peer.entity else {
            return handleMonitorFailure(
                "\(monitors[currentMonitorIndex]) is \(peer.entity), not a monitor: check the list of monitors",
                isFinal: true)
        }
        if noQuorumReason == nil { failures = 0 }
        lastReport = ""
        isReachable = true
        failedAttempts = 0
        liveness = .unwatched
        scheduleLivenessCheck()
        isAwaitingFullMap = map == nil
        requestTickets()
        owner.send(.subscribe(have: map?.epoch ?? .none), to: session)
        for number in commands.keys.sorted() where !resumed || number > lastSentCommandID {
            guard let request = commands[number], rejectionReason(to: request) == nil else { continue }
            owner.send(.command(request), to: session)
        }
        lastSentCommandID = lastCommandID
        owner.monitorReachable(true)
    }

    public func interrupted(_ session: SessionID, why: Interruption) {
        guard owns(session) else { return }
        switchMonitor(to: session)
        if why.isRefusal, let authenticator, let entry = owner.reloadKey(), authenticator.adopt(entry) {
            // The messenger reconnects by itself, with the new key.
            return owner.report(
                "monitor at \(monitors[currentMonitorIndex]): \(why). The key of \(entry.name) has changed since")
        }
        // Retrying without a key helps only on this host: other hosts admit no client without one.
        if !isReachable, monitors[currentMonitorIndex].isLoopback, let authenticator {
            // Monitors of earlier releases do not support keys, and close the connection without a reason when they get
            // one.
            let isSilent = why == .closedByPeer && authenticator.isClient
            if why.isRefusal || isSilent {
                // The messenger reconnects by itself, and reaches the same monitor.
                guard !authenticator.tryWithoutKey() else {
                    keyRefusal = isSilent ? nil : "\(why)"
                    return
                }
                if why.isRefusal {
                    if let keyRefusal {
                        return handleMonitorFailure(
                            "monitor at \(monitors[currentMonitorIndex]): \(keyRefusal)", isFinal: true, isForKey: true)
                    }
                    // Only the attempt without a key was refused. The messenger reconnects with the key.
                    if authenticator.hasKey, !authenticator.requiresKey { return }
                }
            }
        }
        handleMonitorFailure(
            "monitor at \(monitors[currentMonitorIndex]): \(why)", isFinal: why.isRefusal, isForKey: why.isRefusal)
    }

    /// The session was restarted, or given up without an interruption: no monitor is connected until `opened` follows,
    /// which sends everything again.
    public func reset(_ session: SessionID) {
        guard owns(session), isReachable else { return }
        isReachable = false
        mayOverlap = false
        owner.monitorReachable(false)
        attempt += 1
        owner.setTimer(.attempt(attempt), milliseconds: MonitorClientLimits.attemptMilliseconds)
    }

    public func received(_ message: MonitorMessage, from session: SessionID) {
        guard owns(session) else { return }
        if liveness != .unwatched { liveness = .responsive }
        let isAnswer = if case .noQuorum = message { false } else { true }
        if isAnswer, noQuorumReason != nil { (noQuorumReason, isNoQuorumCertain, failures) = (nil, false, 0) }
        switch message {
        case .maps(let update): applyUpdate(update)
        case .commandReply(let reply): completeCommand(reply.number, .success(reply))
        case .bootRefused(let reason): owner.bootRefused(reason)
        case .convertStore: owner.convertStore()
        case .tickets(let grant): installTickets(grant)
        case .keyring(let text): storeNewKey(text)
        case .settings(let settings):
            deadHostSetting = settings.number(.deadHostTimeout)
            owner.settingsChanged(settings)
        case .noQuorum(let reason):
            if noQuorumReason == nil {
                owner.setTimer(.quorum, milliseconds: MonitorClientLimits.quorumMilliseconds)
            }
            noQuorumReason = reason
            handleMonitorFailure("monitor at \(monitors[currentMonitorIndex]): \(reason)")
        case .subscribe, .boot, .failure, .failureWithdrawn, .alive, .acting, .statistics, .leaving, .command,
            .wantTickets, .quorum:
            handleMonitorFailure(
                "monitor at \(monitors[currentMonitorIndex]) sent a message that is meant for monitors")
        }
    }

    public func timerFired(_ timer: MonitorClientTimer) {
        switch timer {
        case .attempt(let attempt):
            guard attempt == self.attempt, !isReachable, let session else { return }
            if mayOverlap {
                slowerSessions[session] = monitors[currentMonitorIndex]
                return tryNextMonitor()
            }
            closeSlowerSessions()
            closeAndTryNextMonitor()
        case .quorum:
            guard let noQuorumReason else { return }
            isNoQuorumCertain = true
            if !isReachable { failTimedCommands(noQuorumReason) }
        case .livenessCheck(let round): if round == livenessRound, isReachable { checkLiveness() }
        case .tickets(let round):
            // Without a monitor, the request goes to the next one that is found.
            if round == ticketRound, isReachable { requestTickets() }
        case .command(let number):
            guard let request = commands[number] else { return }
            let words = request.words.prefix(4).map { $0.prefix(64) }.joined(separator: " ")
            let why = rejectionReason(to: request).map { "the command is refused: \($0)" }
            completeCommand(
                number,
                .failure(
                    MonitorClientError(
                        why ?? "no answer to '\(words)' from the monitors at "
                            + "\(monitors.map(\.description).joined(separator: ", ")): check that they run")))
        }
    }

    // MARK: Tickets

    /// The tickets arrive before the reply to any later command.
    package func requestTickets() {
        guard authenticator?.wantsTickets == true else { return }
        send(.wantTickets)
        waitForTickets(seconds: MonitorClientLimits.ticketSeconds)
    }

    private func waitForTickets(seconds: Int) {
        ticketRound += 1
        owner.setTimer(.tickets(ticketRound), milliseconds: seconds * 1000)
    }

    private func installTickets(_ grant: TicketGrant) {
        do throws(WireError) { try authenticator?.adopt(grant) } catch {
            return owner.report(
                "monitor at \(monitors[currentMonitorIndex]) sent tickets that cannot be read: \(error)")
        }
        waitForTickets(seconds: max(1, Int(grant.renewal)))
    }

    /// Stores a key for this OSD. The next request for tickets confirms this to the monitor.
    private func storeNewKey(_ text: String) {
        guard let authenticator, let entry = (try? Keyring(text))?.entries.first, authenticator.acceptsKey(entry) else {
            return
        }
        guard owner.keep(keyring: text) else { return }
        authenticator.adopt(entry)
        requestTickets()
    }

    // MARK: Monitors

    private func connectToCurrentMonitor() {
        lastTriedMonitorIndex = currentMonitorIndex
        failedAttempts += 1
        session = owner.connect(toMonitor: monitors[currentMonitorIndex])
        mayOverlap = failedAttempts < monitors.count
        startAttemptTimer(
            milliseconds: !mayOverlap
                ? MonitorClientLimits.attemptMilliseconds
                : monitors[currentMonitorIndex].isLoopback
                    ? MonitorClientLimits.localMilliseconds : MonitorClientLimits.parallelMilliseconds)
    }

    /// Starts the timeout for the current monitor.
    private func startAttemptTimer(milliseconds: Int) {
        attempt += 1
        owner.setTimer(.attempt(attempt), milliseconds: milliseconds)
    }

    /// A monitor that has responded becomes the current one.
    private func switchMonitor(to other: SessionID) {
        guard let address = slowerSessions.removeValue(forKey: other), let session else { return }
        slowerSessions[session] = monitors[currentMonitorIndex]
        (self.session, currentMonitorIndex) = (other, monitors.firstIndex(of: address) ?? currentMonitorIndex)
    }

    private func closeSlowerSessions() {
        for session in slowerSessions.keys.sorted() { owner.close(session) }
        slowerSessions = [:]
    }

    private func scheduleLivenessCheck() {
        guard isReachable, liveness == .unwatched, monitors.count > 1 else { return }
        liveness = .responsive
        livenessRound += 1
        owner.setTimer(.livenessCheck(livenessRound), milliseconds: probeMilliseconds)
    }

    private func checkLiveness() {
        switch liveness {
        case .unwatched: return
        case .responsive: liveness = .silent
        case .silent:
            liveness = .probed
            // Each monitor answers a ping by itself. No command of the owner has the number 0.
            send(.command(CommandRequest(number: 0, words: ["ping"])))
        case .probed: return handleMonitorFailure("monitor at \(monitors[currentMonitorIndex]) has stopped responding")
        }
        owner.setTimer(.livenessCheck(livenessRound), milliseconds: probeMilliseconds)
    }

    /// Handles the failure of the current monitor. The next one is tried at once; after all have failed, there is a
    /// pause. A single monitor is left to the messenger, which reconnects by itself.
    private func handleMonitorFailure(_ reason: String, isFinal: Bool = false, isForKey: Bool = false) {
        let wasReachable = isReachable
        isReachable = false
        failures += 1
        if wasReachable { owner.monitorReachable(false) }
        // Give the other monitors their full timeouts before this one is tried again.
        if wasReachable, noQuorumReason != nil { failedAttempts = 1 }
        refusals = isFinal ? refusals + 1 : 0
        isKeyRefused = isForKey
        if refusals >= monitors.count { owner.refusedByAll(reason) }
        if failures >= monitors.count || isNoQuorumCertain, let noQuorumReason { failTimedCommands(noQuorumReason) }
        // Log this last: an owner that exits after a refusal reports the reason itself.
        if reason != lastReport {
            lastReport = reason
            owner.report(reason)
        }
        guard let session else { return }
        if failures % monitors.count == 0 {
            closeSlowerSessions()
            // Close the session, or the messenger would reconnect to the failed monitor at once.
            if monitors.count > 1 { owner.close(session) }
            mayOverlap = false
            startAttemptTimer(milliseconds: MonitorClientLimits.pauseMilliseconds)
        } else if failedAttempts >= monitors.count, let other = slowerSessions.keys.min() {
            // All monitors were tried, and this one may still answer.
            switchMonitor(to: other)
            slowerSessions[session] = nil
            owner.close(session)
            startAttemptTimer(milliseconds: MonitorClientLimits.attemptMilliseconds)
        } else {
            closeAndTryNextMonitor()
        }
    }

    private func closeAndTryNextMonitor() {
        if let session { owner.close(session) }
        tryNextMonitor()
    }

    private func tryNextMonitor() {
        currentMonitorIndex = (lastTriedMonitorIndex + 1) % monitors.count
        connectToCurrentMonitor()
    }

    /// Commands with a time limit fail at once, with this reason.
    private func failTimedCommands(_ reason: String) {
        owner.noQuorum(reason)
        for number in timedCommands.sorted() { completeCommand(number, .failure(MonitorClientError(reason))) }
    }

    /// Adopts the map's list of monitors, with the current monitor first.
    private func updateMonitorList(_ map: OSDMap) {
        let announced = map.monitors.map(\.endpoint)
        guard !announced.isEmpty else { return }
        let present = monitors[currentMonitorIndex]
        monitors = announced + configuredEndpoints.filter { !announced.contains($0) }
        if let index = monitors.firstIndex(of: present) {
            currentMonitorIndex = index
        } else {
            currentMonitorIndex = monitors.count
            monitors.append(present)
        }
        lastTriedMonitorIndex = currentMonitorIndex
        scheduleLivenessCheck()
    }

    // MARK: Maps

    private func applyUpdate(_ update: MapUpdate) {
        if let cluster, update.cluster != cluster {
            return abandonMonitor("is of cluster \(update.cluster), not of \(cluster): check the list of monitors")
        }
        do throws(WireError) {
            if let bytes = update.full {
                try apply(OSDMap(decoding: bytes), update.cluster)
            } else if isAwaitingFullMap {
                return
            }
            for bytes in update.increments {
                try apply(OSDMap.Increment(decoding: bytes))
                // The owner may have stopped this client when it got a map.
                guard session != nil, !isAwaitingFullMap else { return }
            }
        } catch {
            // Asking the same monitor again would return the same unreadable bytes forever.
            abandonMonitor("sent a map that cannot be read: \(error)")
        }
    }

    private func apply(_ full: OSDMap, _ updateCluster: UniqueID) throws(WireError) {
        guard full.cluster == updateCluster else {
            throw WireError("a map of cluster \(full.cluster) in an update for \(updateCluster)")
        }
        let isWanted = isAwaitingFullMap
        isAwaitingFullMap = false
        // A monitor that lags behind must not revert the map. The same epoch is accepted only if this client's map was
        // wrong.
        if let map, full.epoch < map.epoch || (full.epoch == map.epoch && !isWanted) { return }
        cluster = full.cluster
        map = full
        updateMonitorList(full)
        owner.newMap(full, increments: [])
    }

    private func apply(_ increment: OSDMap.Increment) throws(WireError) {
        guard let map else { return fetchFullMap("an increment came before a map") }
        // After a reconnect, an increment may arrive a second time.
        guard increment.epoch > map.epoch else { return }
        let next: OSDMap
        do throws(OSDMap.IncrementError) { next = try map.applying(increment) } catch {
            switch error {
            case .wrongEpoch(let have, let increment):
                return fetchFullMap("increment \(increment) does not follow map \(have)")
            case .wrongResult(let epoch):
                let reason = "increment \(epoch) produces a map that differs from the monitor's"
                // An owner that processes every epoch cannot undo the effects of a wrong one.
                guard !owner.mapHasDiverged(reason) else { return }
                return fetchFullMap(reason)
            }
        }
        self.map = next
        if increment.monitors != nil { updateMonitorList(next) }
        owner.newMap(next, increments: [increment])
    }

    private func fetchFullMap(_ reason: String) {
        guard !isAwaitingFullMap, let session else { return }
        isAwaitingFullMap = true
        owner.report("monitor at \(monitors[currentMonitorIndex]): \(reason); fetching the whole map")
        owner.send(.subscribe(have: .none), to: session)
    }

    /// The current monitor is connected, but cannot be used.
    private func abandonMonitor(_ reason: String) {
        let line = "monitor at \(monitors[currentMonitorIndex]) \(reason)"
        // If there are other monitors, `handleMonitorFailure` closes the session itself.
        if monitors.count == 1, let session { owner.close(session) }
        // Count this as a failed round: after the pause, a session with the next monitor replaces this one.
        failures = monitors.count - 1
        handleMonitorFailure(line, isFinal: true)
    }
}
