import Authentication
import ClusterMap
import DequeModule
import Protocol
import SecureTransport
import Wire

/// All sessions and connections of one process. It does no I/O, and gets time and random numbers from outside.
///
/// A session outlives its connections. The side that opened it (the initiator) reconnects, so two daemons that both
/// send requests to each other have two sessions. Between `opened` and `reset` or `closed`, no message is lost,
/// duplicated or reordered: messages are kept until they are acknowledged, both handshake frames state what was
/// received, and the rest is sent again. If the acceptor has forgotten the session, it welcomes a new one under another
/// cookie, from which the initiator learns of the loss.
public final class MessengerCore<Environment: MessengerEnvironment> {
    /// The shell owns this object. Unsafe, because a counted reference would cost an atomic operation at every call of
    /// the shell.
    unowned(unsafe) let shell: Environment
    /// What this end reports about itself in future handshakes.
    public var identity: Identity
    /// Decides which peers are admitted. Nil without authentication: then only processes on this host are admitted.
    let authenticator: (any Authenticator)?
    let encryption: Encryption
    package var sessions = SlotTable<Link>()
    package var connections = SlotTable<Connection>()
    /// Accepted sessions, by the identity and cookie in their hello.
    package var accepted: [Link.Key: Link] = [:]
    /// Accepted sessions that lost their connection, oldest first, each with its interruption count. Some have been
    /// resumed since.
    var interruptedOrder = Deque<(id: SessionID, interruption: UInt64)>()
    package var interruptedCount = 0
    package var handshakeCount = 0
    private var touched: [Link] = []
    /// The previous `touched` list, while a turn ends. A stream that becomes writable meanwhile adds its session to
    /// `touched` again.
    private var draining: [Link] = []
    private var linksToAcknowledge: [Link] = []
    private var isTurnEndScheduled = false
    private var isAcknowledgeTimerSet = false
    private var isLivenessTimerSet = false
    var isHostCheckScheduled = false
    /// See `Messenger.reportsAllRefusals`.
    package var reportsAllRefusals = false
    /// See `Messenger.deadHostSeconds`.
    public var deadHostSeconds = DaemonSettings().number(.deadHostTimeout)

    /// A core without sessions. It does not keep `environment` alive.
    public init(
        identity: Identity, authenticator: (any Authenticator)? = nil, encryption: Encryption = .betweenHosts,
        environment: Environment
    ) {
        MessengerLimits.assertConsistent()
        self.identity = identity
        self.authenticator = authenticator
        self.encryption = encryption
        shell = environment
    }

    // MARK: Calls of the owner

    /// See `Messenger.connect`.
    public func connect(to endpoint: Endpoint, expecting expected: Entity?) -> SessionID {
        let cookie = shell.random() | 1
        let link = sessions.insert { key in
            Link(id: SessionID(key: key), role: .initiator(endpoint, expecting: expected), cookie: cookie)
        }
        if rejectionReason(toDialing: endpoint, expected) == nil {
            dial(link, endpoint)
        } else {
            shell.setTimer(.reconnect(link.id, attempt: 0), milliseconds: 0)
        }
        return link.id
    }

    /// See `Messenger.send`.
    public func send(_ payload: Payload, to session: SessionID) {
        guard let link = sessions[session.key] else { return }
        if payload.count <= MessengerLimits.payloadBytes {
            link.session.enqueue(payload)
        } else {
            // Drop the session at the end of the turn, not now: its owner is in the middle of an event.
            link.oversized = payload.count
        }
        scheduleSend(link)
    }

    /// See `Messenger.close`.
    public func close(_ session: SessionID) {
        guard let link = sessions[session.key] else { return }
        removeSession(link, sayingGoodbye: true)
    }

    /// See `Messenger.pauseReading` and `resumeReading`.
    public func setReading(_ isReading: Bool, from session: SessionID) {
        guard let link = sessions[session.key], link.isReadingPaused == isReading else { return }
        link.isReadingPaused = !isReading
        if let connection = link.openConnection { shell.setReading(isReading, connection.id) }
    }

    /// Ends every session and connection.
    public func shutdown() {
        for link in sessions.all { removeSession(link, sayingGoodbye: true) }
        for connection in connections.all { closeConnection(connection) }
    }

    /// See `Messenger.requestTurnEnd`.
    public func requestTurnEnd() {
        guard !isTurnEndScheduled else { return }
        isTurnEndScheduled = true
        shell.scheduleTurnEnd()
    }

    // MARK: Authentication

    /// The handshake for a stream that this side opened; nil if frames begin at once. `isLocal`: the peer's address
    /// belongs to this host. `isSameHost`: the stream cannot leave this host.
    package func makeHandshake(ofDialed id: ConnectionID, isLocal: Bool, isSameHost: Bool) throws(Interruption)
        -> AuthHandshake?
    {
        guard let link = connections[id.key]?.link, case .initiator(let endpoint, let expected) = link.role else {
            preconditionFailure("\(id) was not dialed")
        }
        link.host.reset()
        let service = expected?.service ?? .monitor
        guard let credential = authenticator?.credential(for: service, at: "\(endpoint)") else {
            guard isLocal else { throw refusal(of: endpoint, service) }
            return nil
        }
        do throws(TLSError) {
            return try AuthHandshake(
                showing: credential, to: service, at: "\(endpoint)",
                encrypted: encryption.isNeeded(onSameHost: isSameHost))
        } catch { throw .unreachable("\(endpoint): \(error)") }
    }

    /// The handshake for a stream that a peer opened.
    package func acceptorHandshake(isSameHost: Bool) -> AuthHandshake {
        AuthHandshake(admittedBy: authenticator, encrypted: encryption.isNeeded(onSameHost: isSameHost))
    }

    /// True when every peer must authenticate, so that other hosts may connect.
    var requiresAuthentication: Bool { authenticator?.admitsUnauthenticated == false }

    /// Why the core does not even try to connect to an address now.
    func rejectionReason(toDialing endpoint: Endpoint, _ expected: Entity?) -> Interruption? {
        let service = expected?.service ?? .monitor
        // A host name may resolve to this host, or not at all, so try it.
        if endpoint.isLoopback || service == .monitor && endpoint.isName { return nil }
        return authenticator?.credential(for: service) == nil ? refusal(of: endpoint, service) : nil
    }

    /// The error for connecting to another host without a credential.
    private func refusal(of endpoint: Endpoint, _ service: Service) -> Interruption {
        guard authenticator != nil else { return .forbidden(endpoint.refusal(to: "connect to")) }
        // A missing ticket is temporary: tickets may arrive after sessions were requested, and may expire.
        return service == .osd
            ? .unreachable("no ticket yet for \(endpoint)")
            : .forbidden(
                "cannot connect to \(endpoint): other hosts require a key, and there is none: give --keyring FILE")
    }

    // MARK: Turns

    /// The events of a turn have been handled. Notifies the owner, then sends everything that was queued.
    public func endTurn() {
        for link in touched where sessions[link.id.key] === link { checkPressure(link) }
        shell.turnEnded()
        isTurnEndScheduled = false
        swap(&touched, &draining)
        for link in draining {
            link.isTouched = false
            writeUnsentMessages(link)
        }
        draining.removeAll(keepingCapacity: true)
        if !linksToAcknowledge.isEmpty { sendDueAcknowledgements(isTimeUp: false) }
        shell.turnSent()
    }

    func scheduleSend(_ link: Link) {
        if !link.isTouched {
            link.isTouched = true
            touched.append(link)
        }
        requestTurnEnd()
    }

    private func writeUnsentMessages(_ link: Link) {
        guard let id = link.openConnection?.id, link.session.hasUnsent else { return }
        // Retain the shell once here, not at each use.
        let shell = shell
        while shell.isWritable(id), let (header, payload) = link.session.nextUnsent() {
            shell.write(OutgoingFrame(header: header, payload: payload), on: id)
        }
        shell.flush(id)
    }

    /// The stream is writable again.
    public func handleWritable(_ id: ConnectionID) {
        guard let link = connections[id.key]?.link, link.session.hasUnsent else { return }
        scheduleSend(link)
    }

    /// Sends the acknowledgements that are due and that no message has carried.
    private func sendDueAcknowledgements(isTimeUp: Bool) {
        linksToAcknowledge.removeAll { link in
            guard link.session.messagesSinceAck > 0, let connection = link.openConnection else {
                link.isAckPending = false
                return true
            }
            // Newer messages will probably be acknowledged together with their reply.
            guard isTimeUp && link.isOverdue || link.session.isAcknowledgementDue else {
                if isTimeUp { link.isOverdue = true }
                return false
            }
            write(.acknowledgement, on: connection, acknowledged: link.session.takeAcknowledgement())
            link.isAckPending = false
            return true
        }
        guard !linksToAcknowledge.isEmpty, !isAcknowledgeTimerSet else { return }
        isAcknowledgeTimerSet = true
        shell.setTimer(.acknowledge, milliseconds: MessengerLimits.acknowledgeMilliseconds)
    }

    private func checkPressure(_ link: Link) {
        if let count = link.oversized {
            link.oversized = nil
            return dropUndeliverable(
                link, "a message of \(count) bytes is over the limit of \(MessengerLimits.payloadBytes)")
        }
        let messages = link.session.waitingMessages, bytes = link.session.waitingBytes
        let isHigh = messages > MessengerLimits.unacknowledgedMessages || bytes > MessengerLimits.unacknowledgedBytes
        let isLow =
            messages <= MessengerLimits.unacknowledgedMessages / 2 && bytes <= MessengerLimits.unacknowledgedBytes / 2
        if messages > MessengerLimits.unacknowledgedMessages * MessengerLimits.overflowFactor
            || bytes > MessengerLimits.unacknowledgedBytes * MessengerLimits.overflowFactor
        {
            dropUndeliverable(link, "\(messages) messages of \(bytes) bytes are not acknowledged")
        } else if link.isPressureHigh ? isLow : isHigh {
            link.isPressureHigh.toggle()
            shell.pressureChanged(link.id, isHigh: link.isPressureHigh)
        }
    }

    // MARK: Bytes

    /// Bytes arrived on a stream.
    public func receive(_ bytes: UnsafeRawBufferPointer, on id: ConnectionID) {
        guard let connection = connections[id.key] else { return }
        connection.hasReceived = true
        var input = bytes
        do throws(WireError) {
            while let (header, payload) = try connection.parser.next(&input) {
                try handleFrame(header, payload, connection)
                // The frame, or the session's owner, may have ended the connection.
                guard connection.phase != .ended else { return }
            }
        } catch {
            failConnection(connection, .violation(error.description))
        }
    }

    /// Call this after `receive`: the connection's stream writes the rest of a long payload directly to its destination
    /// buffer, as far as it has arrived.
    public func receive(from source: (UnsafeMutableRawBufferPointer) -> Int, on id: ConnectionID) {
        guard let connection = connections[id.key], connection.parser.receive(from: source) else { return }
        receive(UnsafeRawBufferPointer(start: nil, count: 0), on: id)
    }

    private func handleFrame(_ header: FrameHeader, _ payload: Bytes, _ connection: Connection) throws(WireError) {
        switch connection.phase {
        case .awaitingHello:
            guard header.kind == .hello else { throw WireError("\(header.kind) before the hello") }
            try handleHello(Hello(decoding: payload), connection)
        case .awaitingWelcome:
            switch header.kind {
            case .welcome: try handleWelcome(Welcome(decoding: payload), connection)
            case .refusal:
                failConnection(
                    connection, .handshakeRefused(explainRefusal(try Refusal.reason(decoding: payload), connection)))
            default: throw WireError("\(header.kind) in answer to the hello")
            }
        case .open:
            guard let link = connection.link else { preconditionFailure("\(connection.id) is open without a session") }
            try handleFrame(header, payload, connection, link)
        case .dialing, .ended:
            preconditionFailure("bytes on \(connection.id) while \(connection.phase)")
        }
    }

    private func handleFrame(
        _ header: FrameHeader, _ payload: Bytes, _ connection: Connection, _ link: Link
    ) throws(WireError) {
        switch header.kind {
        case .message:
            try link.session.acknowledge(header.acknowledged)
            if link.isPressureHigh {
                checkPressure(link)
                // Stop if the owner closed the session in its callback.
                guard connection.phase != .ended else { return }
            }
            scheduleAcknowledgement(link)
            guard try link.session.receive(header.sequence, count: payload.count) == .new else { return }
            deliver(payload, link)
        case .acknowledgement:
            try link.session.acknowledge(header.acknowledged)
            if link.isPressureHigh { checkPressure(link) }
        case .probe:
            try link.session.acknowledge(header.acknowledged)
            write(.acknowledgement, on: connection, acknowledged: link.session.takeAcknowledgement())
        case .goodbye:
            guard !link.isInitiator else { throw WireError("goodbye from the acceptor") }
            removeSession(link, sayingGoodbye: false)
            shell.closed(link.id)
        case .hello, .welcome, .refusal:
            throw WireError("\(header.kind) after the handshake")
        }
    }

    private func deliver(_ payload: Bytes, _ link: Link) {
        requestTurnEnd()
        let message: Message
        do throws(WireError) {
            message = try Message(decoding: payload)
        } catch {
            // A resend would fail in the same way, so the session cannot continue.
            return dropUndeliverable(link, "message \(link.session.received): \(error)")
        }
        shell.received(message, from: link.id)
    }

    private func scheduleAcknowledgement(_ link: Link) {
        guard !link.isAckPending else { return }
        link.isAckPending = true
        link.isOverdue = false
        linksToAcknowledge.append(link)
    }

    /// Writes a frame that is not part of the sequence, and flushes it.
    func write(_ kind: FrameKind, payload: Payload = .empty, on connection: Connection, acknowledged: UInt64 = 0) {
        let header = FrameHeader(kind, payload: payload, acknowledged: acknowledged)
        shell.write(OutgoingFrame(header: header, payload: payload), on: connection.id)
        shell.flush(connection.id)
    }

    // MARK: Time

    /// A timer set by the shell has fired.
    public func timerFired(_ timer: MessengerTimer) {
        switch timer {
        case .handshake(let id):
            guard let connection = connections[id.key], connection.phase != .open else { return }
            failConnection(connection, .timedOut)
        case .reconnect(let id, let attempt):
            guard let link = sessions[id.key], link.attempt == attempt, link.connection == nil,
                case .initiator(let endpoint, let expected) = link.role
            else { return }
            guard let why = rejectionReason(toDialing: endpoint, expected) else { return dial(link, endpoint) }
            if !why.isRefusal {
                shell.setTimer(timer, milliseconds: MessengerLimits.lastBackOffMilliseconds)
            }
            shell.interrupted(id, why: why)
        case .forget(let id, let interruption):
            guard let link = sessions[id.key], link.connection == nil, link.interruptions == interruption else {
                return
            }
            dropAcceptedSession(link)
        case .acknowledge:
            isAcknowledgeTimerSet = false
            sendDueAcknowledgements(isTimeUp: true)
        case .liveness:
            isLivenessTimerSet = false
            for connection in connections.all where connection.phase == .open { checkLiveness(connection) }
            scheduleLivenessCheck()
        }
    }

    /// Begins to check connections at intervals, while there are any.
    func scheduleLivenessCheck() {
        guard !isLivenessTimerSet, connections.count > 0 else { return }
        isLivenessTimerSet = true
        shell.setTimer(.liveness, milliseconds: MessengerLimits.livenessMilliseconds)
    }

    private func checkLiveness(_ connection: Connection) {
        guard let link = connection.link else { preconditionFailure("\(connection.id) is open without a session") }
        // End a connection whose ticket has expired, but keep its session: the initiator reconnects with a newer
        // ticket, or is no longer admitted. Not all connections are ended at once: if too many sessions wait for their
        // initiators, the oldest are forgotten.
        if !link.isInitiator, interruptedCount < MessengerLimits.keptSessions / 2,
            let peer = connection.authenticatedPeer,
            authenticator?.isStillValid(peer) == false
        {
            return failConnection(connection, .handshakeRefused("the ticket of \(peer.entity) is no longer valid"))
        }
        if connection.hasReceived || link.isReadingPaused {
            connection.hasReceived = false
            connection.silentPeriods = 0
            guard link.isReadingPaused else { return }
            // This side does not read the peer's probes, but the peer must still learn that this side is alive.
            return write(.acknowledgement, on: connection, acknowledged: link.session.takeAcknowledgement())
        }
        connection.silentPeriods += 1
        guard connection.silentPeriods < MessengerLimits.silentPeriods else {
            return failConnection(connection, .timedOut)
        }
        write(.probe, on: connection, acknowledged: link.session.takeAcknowledgement())
    }
}

extension Endpoint {
    /// The message that explains why connecting to, or listening on, an address other than loopback is not allowed.
    public func refusal(to verb: String) -> String {
        "cannot \(verb) \(self): without authentication only loopback addresses are allowed, use 127.0.0.1 or ::1, "
            + "or see nacre auth enable"
    }
}
