import Authentication
import ClusterMap
import Protocol
import Wire

/// Handshakes, and what happens to a session when its connection begins or ends.
extension MessengerCore {
    // MARK: Initiator

    func dial(_ link: Link, _ endpoint: Endpoint) {
        link.attempt += 1
        let connection = connections.insert { key in
            Connection(
                id: ConnectionID(key: key), phase: .dialing, link: link, address: "\(endpoint)", isLocal: true)
        }
        link.connection = connection
        shell.setTimer(.handshake(connection.id), milliseconds: MessengerLimits.handshakeMilliseconds)
        link.host.recordDial()
        scheduleHostCheck()
        shell.dial(connection.id, to: endpoint)
    }

    /// True while the core waits for the stream; a stream that opens later has to be closed.
    public func isDialing(_ id: ConnectionID) -> Bool { connections[id.key]?.phase == .dialing }

    /// A stream that `dial` asked for is open; `isProven` when both ends have authenticated with a shared key.
    public func dialed(_ id: ConnectionID, isProven: Bool = false) {
        guard let connection = connections[id.key], let link = connection.link, connection.phase == .dialing else {
            return
        }
        connection.phase = .awaitingWelcome
        link.host.reset()
        connection.isAuthenticated = isProven
        let hello = Hello(
            method: .none, identity: identity, cookie: link.cookie, acceptorCookie: link.acceptorCookie,
            attempt: link.attempt, lastReceived: link.session.received)
        write(.hello, payload: Payload(hello.encoded), on: connection)
    }

    func handleWelcome(_ welcome: Welcome, _ connection: Connection) throws(WireError) {
        guard let link = connection.link, case .initiator(let endpoint, let expected) = link.role else {
            preconditionFailure("\(connection.id) awaits a welcome without an initiator")
        }
        guard welcome.version == FrameHeader.version else {
            throw WireError("welcome with version \(welcome.version), which was not offered")
        }
        if let conflict = identity.conflict(with: welcome.identity) {
            return failConnection(connection, .handshakeRefused(conflict))
        }
        if let expected, expected != welcome.identity.entity {
            return failConnection(
                connection, .handshakeRefused("\(endpoint) is \(welcome.identity.entity), not \(expected)"))
        }
        // A service key proves only which kind of daemon the peer is.
        if connection.isAuthenticated, welcome.identity.entity.service != expected?.service ?? .monitor {
            return failConnection(
                connection, .handshakeRefused("\(endpoint) is \(welcome.identity.entity), which was not asked for"))
        }
        let isResumed = welcome.cookie == link.acceptorCookie
        let isLost = link.acceptorCookie != 0 && !isResumed
        if isLost {
            guard welcome.lastReceived == 0 else {
                throw WireError("a new session with \(welcome.lastReceived) messages received")
            }
            link.session = Session()
        }
        try link.session.resume(peerReceived: welcome.lastReceived)
        link.acceptorCookie = welcome.cookie
        if isLost {
            endBackpressure(link)
            shell.reset(link.id)
            // Stop if the owner closed the session in its callback.
            guard connection.phase != .ended else { return }
        }
        link.backOffMilliseconds = MessengerLimits.firstBackOffMilliseconds
        if connection.isAuthenticated {
            connection.authenticatedPeer = AuthenticatedPeer(
                entity: "\(welcome.identity.entity)", capabilities: Capabilities([:]))
        }
        openConnection(connection, link, welcome.identity, isResumed: isResumed)
    }

    /// Explains a refusal to the user at this end.
    func explainRefusal(_ reason: String, _ connection: Connection) -> String {
        guard reason == Refusal.notAdmitted, !connection.isAuthenticated else { return reason }
        return "\(connection.address) requires authentication, and there is no key: give --keyring FILE"
    }

    // MARK: Acceptor

    /// A peer opened a stream. Returns nil when there are too many: the shell must then close the stream at once.
    /// `isLocal` says that the peer's address belongs to this host.
    public func accepted(from address: String, isLocal: Bool) -> ConnectionID? {
        guard connections.count < MessengerLimits.connections, handshakeCount < MessengerLimits.handshakes else {
            return nil
        }
        let connection = connections.insert { key in
            Connection(
                id: ConnectionID(key: key), phase: .awaitingHello, link: nil, address: address, isLocal: isLocal)
        }
        handshakeCount += 1
        shell.setTimer(.handshake(connection.id), milliseconds: MessengerLimits.handshakeMilliseconds)
        return connection.id
    }

    /// An accepted peer has authenticated.
    public func peerAuthenticated(_ id: ConnectionID, _ peer: AuthenticatedPeer) {
        guard let connection = connections[id.key], connection.phase == .awaitingHello else { return }
        connection.isAuthenticated = true
        connection.authenticatedPeer = peer
    }

    func handleHello(_ hello: Hello, _ connection: Connection) throws(WireError) {
        if let reason = admissionDenial(hello, connection) {
            return refuse(connection, Refusal.notAdmitted, log: reason)
        }
        if let reason = rejectionReason(to: hello, connection) { return refuse(connection, reason) }
        let key = Link.Key(
            entity: hello.identity.entity, incarnation: hello.identity.incarnation, cookie: hello.cookie)
        let known = accepted[key]
        let link = known ?? createAcceptedSession(key, hello.identity)
        // A stale hello: the initiator has already moved on to another connection.
        guard hello.attempt > link.attempt else { return closeConnection(connection) }
        // If the cookies differ, the initiator never saw a welcome to this session, so it has neither sent nor received
        // anything in it.
        let peerReceived = hello.acceptorCookie == link.acceptorCookie ? hello.lastReceived : 0
        guard hello.acceptorCookie == link.acceptorCookie || link.session.received == 0 else {
            throw WireError("the session's cookie was forgotten by its initiator")
        }
        try link.session.resume(peerReceived: peerReceived)
        link.attempt = hello.attempt
        if let old = link.connection {
            // The session counts as interrupted between the two connections, since its owner may close it in the
            // callback.
            link.connection = nil
            interruptedCount += 1
            closeConnection(old)
            shell.interrupted(link.id, why: .superseded)
            guard sessions[link.id.key] != nil, connection.phase != .ended else { return closeConnection(connection) }
        }
        if known != nil { interruptedCount -= 1 }
        handshakeCount -= 1
        link.connection = connection
        connection.link = link
        let welcome = Welcome(identity: identity, cookie: link.acceptorCookie, lastReceived: link.session.received)
        write(.welcome, payload: Payload(welcome.encoded), on: connection)
        openConnection(connection, link, hello.identity, isResumed: known != nil)
    }

    /// Why the peer is not admitted, for this end's log; nil when it is.
    private func admissionDenial(_ hello: Hello, _ connection: Connection) -> String? {
        guard let authenticator else { return nil }
        let entity = hello.identity.entity
        guard let authenticatedPeer = connection.authenticatedPeer else {
            guard connection.isLocal else { return "\(entity) has not authenticated" }
            return authenticator.admitsUnauthenticated
                ? nil : "\(entity) has not authenticated, and authentication is enabled"
        }
        // Clients choose their visible name, but daemons must use their authenticated name. A peer monitor is the
        // exception. It knows all keys, so it authenticates with the local monitor's key if its own key is unknown
        // here.
        let isPeerMonitor = entity.service == .monitor && authenticatedPeer.entity == "\(identity.entity)"
        guard entity.service != nil, authenticatedPeer.entity != "\(entity)", !isPeerMonitor else { return nil }
        return "\(authenticatedPeer.entity) claims to be \(entity)"
    }

    /// Why the hello cannot be accepted, in one line for the initiator's user; nil when it can.
    private func rejectionReason(to hello: Hello, _ connection: Connection) -> String? {
        guard hello.versions.contains(FrameHeader.version) else {
            return "\(identity.entity) speaks protocol version \(FrameHeader.version), "
                + "\(hello.identity.entity) \(hello.versions.lowerBound) to \(hello.versions.upperBound): upgrade one of them"
        }
        guard hello.method == AuthenticationMethod.none.rawValue else {
            return "\(identity.entity) does not know authentication method \(hello.method)"
        }
        guard connection.isLocal || connection.isAuthenticated else {
            return "\(identity.entity) accepts no connection from \(connection.address) without authentication"
        }
        return identity.conflict(with: hello.identity)
    }

    private func refuse(_ connection: Connection, _ reason: String, log: String? = nil) {
        shell.report("refused \(connection.address): \(log ?? reason)")
        write(.refusal, payload: Payload(Refusal.encoded(reason)), on: connection)
        closeConnection(connection)
    }

    private func createAcceptedSession(_ key: Link.Key, _ peer: Identity) -> Link {
        // This is a new incarnation of a process, so the sessions of earlier ones will not be resumed. They are removed
        // in order, because their slots are reused.
        let left = accepted.values.filter {
            $0.key.entity == key.entity && $0.key.incarnation != key.incarnation && $0.connection == nil
        }
        for old in left.sorted(by: { $0.id.rawValue < $1.id.rawValue }) { dropAcceptedSession(old) }
        let link = sessions.insert { Link(id: SessionID(key: $0), role: .acceptor, cookie: key.cookie) }
        link.peer = peer
        link.acceptorCookie = shell.random() | 1
        accepted[key] = link
        return link
    }

    // MARK: Both

    private func openConnection(_ connection: Connection, _ link: Link, _ peer: Identity, isResumed: Bool) {
        connection.phase = .open
        link.host.recordOpening()
        connection.parser.payloadLimit = MessengerLimits.payloadBytes
        connection.hasReceived = true
        link.peer = peer
        if link.isReadingPaused { shell.setReading(false, connection.id) }
        scheduleLivenessCheck()
        scheduleSend(link)
        shell.opened(
            link.id,
            peer: PeerIdentity(peer, address: connection.address, authenticatedPeer: connection.authenticatedPeer),
            resumed: isResumed)
    }

    /// A stream ended, or could not be opened.
    public func disconnected(_ id: ConnectionID, why: Interruption) {
        guard let connection = connections[id.key] else { return }
        let isDoubtful =
            !reportsAllRefusals && why == .connectionRefused && connection.link?.host.distrustsRefusals == true
        failConnection(connection, isDoubtful ? .unreachable("\(connection.address): \(why)") : why)
    }

    /// Ends a connection, but not its session.
    func failConnection(_ connection: Connection, _ why: Interruption) {
        guard connection.phase != .ended else { return }
        if case .violation = why { shell.report("closed \(connection.address): \(why)") }
        if case .handshakeRefused = why, connection.phase == .awaitingHello, authenticator?.isLearningKeys != true {
            shell.report("refused \(connection.address): \(why)")
        }
        closeConnection(connection)
        guard let link = connection.link, link.connection === connection else { return }
        link.connection = nil
        link.interruptions += 1
        if link.isInitiator {
            switch why {
            case .timedOut, .unreachable: break
            default: link.host.reset()
            }
            let pause = link.backOffMilliseconds
            let jitter = Int(truncatingIfNeeded: shell.random() % UInt64(pause / 2 + 1))
            link.backOffMilliseconds = min(pause * 2, MessengerLimits.lastBackOffMilliseconds)
            shell.setTimer(.reconnect(link.id, attempt: link.attempt), milliseconds: pause / 2 + jitter)
            shell.interrupted(link.id, why: why)
        } else {
            interruptedCount += 1
            interruptedOrder.append((link.id, link.interruptions))
            shell.setTimer(
                .forget(link.id, interruption: link.interruptions), milliseconds: MessengerLimits.keepMilliseconds)
            shell.interrupted(link.id, why: why)
            evictExcessInterruptedSessions()
        }
    }

    /// Takes a connection out of the table and closes its stream.
    func closeConnection(_ connection: Connection) {
        guard connection.phase != .ended else { return }
        if connection.phase == .awaitingHello, connection.link == nil { handshakeCount -= 1 }
        connection.phase = .ended
        connections.remove(connection.id.key)
        shell.close(connection.id)
    }

    /// When too many sessions wait for a reconnect, forgets those that have waited longest.
    private func evictExcessInterruptedSessions() {
        while let oldest = interruptedOrder.first {
            let link = sessions[oldest.id.key]
            let isStale = link?.connection != nil || link?.interruptions != oldest.interruption
            guard isStale || interruptedCount > MessengerLimits.keptSessions else { return }
            interruptedOrder.removeFirst()
            if let link, !isStale { dropAcceptedSession(link) }
        }
    }

    /// Drops an accepted session without a connection, and notifies the owner.
    func dropAcceptedSession(_ link: Link) {
        removeSession(link, sayingGoodbye: false)
        shell.closed(link.id)
    }

    /// Drops messages that cannot be delivered, and notifies both sides.
    func dropUndeliverable(_ link: Link, _ reason: String) {
        shell.report("gave up \(link.id) with \(link.peer.map { "\($0.entity)" } ?? "its peer"): \(reason)")
        guard link.isInitiator else { return dropAcceptedSession(link) }
        if let connection = link.connection {
            if connection.phase == .open { write(.goodbye, on: connection) }
            link.connection = nil
            closeConnection(connection)
            shell.setTimer(
                .reconnect(link.id, attempt: link.attempt), milliseconds: MessengerLimits.lastBackOffMilliseconds)
        }
        // The cookie changes, so that the acceptor cannot mistake the next hello for one of the old session.
        link.cookie = shell.random() | 1
        link.acceptorCookie = 0
        link.session = Session()
        endBackpressure(link)
        shell.reset(link.id)
    }

    /// Ends backpressure after all waiting messages were dropped.
    private func endBackpressure(_ link: Link) {
        guard link.isPressureHigh else { return }
        link.isPressureHigh = false
        shell.pressureChanged(link.id, isHigh: false)
    }

    /// Removes a session from the tables, and closes its connection after writing what the socket still accepts.
    func removeSession(_ link: Link, sayingGoodbye isPolite: Bool) {
        guard sessions[link.id.key] === link else { return }
        sessions.remove(link.id.key)
        if !link.isInitiator {
            accepted[link.key] = nil
            if link.connection == nil { interruptedCount -= 1 }
        }
        guard let connection = link.connection else { return }
        if isPolite, connection.phase == .open {
            while shell.isWritable(connection.id), let (header, payload) = link.session.nextUnsent() {
                shell.write(OutgoingFrame(header: header, payload: payload), on: connection.id)
            }
            if link.isInitiator { write(.goodbye, on: connection) } else { shell.flush(connection.id) }
        }
        link.connection = nil
        closeConnection(connection)
    }
}
