import CephWire
import FileFormat
import FileStore
import FileWire
import Reports
import Wire

extension MetadataCore {
    func applyPathGrants(of link: Link, for session: Session) {
        session.grants = PathGrants(link.capability, in: fileSystem?.name ?? "")
        session.uniformAccess = session.grants.map(\.uniformAccess) ?? []
    }

    func handle(_ message: SessionMessage, from link: Link) throws {
        switch message.operation {
        case .requestOpen: try openSession(link, message.metadata)
        case .requestRenewal:
            guard let session = sessions.session(of: link) else { break }
            links.send(SessionMessage(.renewed, sequence: message.sequence).message, over: link)
            capabilities.repeatRevocations(to: session)
        case .requestClose:
            if let session = sessions.session(of: link) { try endSession(session, isClean: true) }
            links.send(SessionMessage(.close).message, over: link)
        default: break
        }
    }

    private func openSession(_ link: Link, _ metadata: [String: String]) throws {
        let client = link.client
        if let previous = sessions[client.number], previous.afterEviction == nil {
            if sessions.session(of: link) != nil { return links.send(SessionMessage(.open).message, over: link) }
            // The client has discarded the state of its old session.
            try endSession(previous, isClean: false)
        }
        if let refusal = refusalReason(of: link, root: metadata["root"] ?? "/") {
            environment.log("refused \(client.entity) at \(client.address): \(refusal)")
            var reject = SessionMessage(.reject)
            reject.metadata = ["error_string": refusal]
            return links.send(reject.message, over: link)
        }
        let kept = metadata.filter {
            ["hostname", "root", "mount_point", "kernel_version", "ceph_version", "entity_id"].contains($0.key)
        }
        let record = SessionRecord(
            token: environment.random(), secret: environment.random(), address: client.address.description,
            entity: client.entity, metadata: kept)
        let session = try sessions.create(client.number, record)
        session.link = link
        applyPathGrants(of: link, for: session)
        links.send(SessionMessage(.open).message, over: link)
    }

    private func refusalReason(of link: Link, root: String) -> String? {
        let isBlocklisted =
            environment.isBlocklisted(link.client.address) && limits.omittedRule != .refuseBlocklistedClients
        // Linux applies `recover_session` only if the text contains "blacklisted".
        guard sessions[link.client.number]?.afterEviction == nil, !isBlocklisted else {
            return "it is blocklisted (blacklisted)"
        }
        guard sessions.count < limits.sessions else { return "the server has \(limits.sessions) sessions" }
        guard let grants = PathGrants(link.capability, in: fileSystem?.name ?? "") else {
            return "its mds capability may have only rights, fsname= and path="
        }
        let path = root.utf8.split(separator: UInt8(ascii: "/")).map { Bytes(Array($0)) }
        return grants.access(to: path).contains(.read) ? nil : "its key does not allow the path \(Text.short(root))"
    }

    /// Ends a session. After an unclean end, the server recovers the sizes of the files that the client was writing.
    func endSession(_ session: Session, isClean: Bool) throws {
        guard sessions[session.id] === session else { return }
        try sessions.remove(session, isClean: isClean)
        for (_, operation) in session.requests.sorted(by: { $0.key < $1.key }) { scheduler.finish(operation, nil) }
        for inode in locks.removeAll(of: session.id) { wakeLockRequests(inode) }
        for inode in session.inodes.sorted() { capabilities.dropCapability(on: inode, of: session) }
        precondition(
            session.inodes.isEmpty && session.requests.isEmpty,
            "\(session.name) keeps capabilities or requests after its session")
        for action in session.afterEviction ?? [] { action() }
        stopWaiting(for: session)
    }

    // MARK: Takeover

    /// Starts waiting for the clients of the stored sessions to reconnect. The previous server might have renewed
    /// sessions until its lease expired. So the wait lasts for the lease duration plus the session timeout.
    func beginReconnectPhase() throws {
        try sessions.load()
        (state, awaitedClients, reconnectDeadline) = (
            .reconnect, Set(sessions.all.map(\.id)), now + sessionTimeout + Lease.milliseconds
        )
        if awaitedClients.isEmpty {
            activate()
        } else {
            environment.log("waits for \(awaitedClients.count) client(s) to reconnect")
        }
        if limits.omittedRule == .awaitReconnects { reconnectDeadline = now + Lease.milliseconds }
        guard limits.omittedRule != .evictStaleAtTakeover else { return }
        for session in sessions.sortedByID where session.isStale { evict(session, "it was stale at the former server") }
    }

    /// The reconnect timeout if a monitor might have died too. Clients learn of a takeover from their monitor, and need
    /// up to 40 s to notice that this monitor no longer responds.
    private static let lostMonitorTimeout: UInt64 = 60_000

    /// Handles a takeover from a server whose host might be dead. Clients on a dead host are evicted at once. Other
    /// clients get more time to reconnect, because their monitor might have run on that host too.
    func takeOver(fromSilentServerAt address: CephAddress) {
        reconnectDeadline = max(reconnectDeadline, now + Self.lostMonitorTimeout)
        func missing() -> [Session] {
            sessions.sortedByID.filter {
                awaitedClients.contains($0.id) && CephAddress($0.record.address)?.host == address.host
            }
        }
        guard !missing().isEmpty else { return }
        environment.probeHost(of: address) { [self] isSilent in
            guard isSilent else { return }
            for session in missing() where links[session.id] == nil { evict(session, "its host is silent") }
        }
    }

    func reconnect(_ message: Reconnect, from link: Link) throws {
        guard let session = sessions[link.client.number] else {
            return links.send(SessionMessage(.close).message, over: link)
        }
        guard awaitedClients.contains(session.id), session.afterEviction == nil else {
            links.close(link)
            return evict(session, "it has lost messages")
        }
        session.link = link
        applyPathGrants(of: link, for: session)
        for claim in message.claims where claim.grant.id != 0 {
            guard session.inodes.count < limits.capabilities, locks.count(of: session.id) < limits.locks else {
                throw WireError("it has too many capabilities or locks")
            }
            try capabilities.restore(claim.grant, on: claim.inode, of: session)
            for var lock in claim.locks {
                lock.client = session.id
                locks.set(lock, on: claim.inode)
            }
        }
        guard !message.hasMore else { return }
        // libcephfs forgets a pending close when its session reopens, so make it repeat the request first.
        if !session.isLinux { links.send(.closeReminder, over: link) }
        links.send(SessionMessage(.open).message, over: link)
        for id in Set(session.inodes.compactMap(tree.subvolumeID)).sorted() {
            if let subvolume = tree.subvolumes[id] { links.send(subvolume.realmMessage, over: link) }
        }
        // The client might have released rights in a flush that the previous server never stored. So apply the resent
        // flushes before other clients can get those rights.
        let isFlush = { (message: CephMessage) in message.kind == CephMessage.Kind.capability.rawValue }
        link.control += link.inbox.filter(isFlush)
        link.inbox.removeAll(where: isFlush)
        link.afterControl = { [self] in stopWaiting(for: session) }
    }

    private func stopWaiting(for session: Session) {
        if awaitedClients.remove(session.id) != nil, awaitedClients.isEmpty { activate() }
    }

    private func activate() {
        precondition(
            state == .reconnect && awaitedClients.isEmpty, "activated in state \(state), without \(awaitedClients)")
        state = .active
        tree.updateGroupLimits()
        environment.log("serves file system '\(fileSystem?.name ?? "")' with \(sessions.count) client(s)")
        environment.requestBeacon()
        links.activate()
        capabilities.activate()
        for id in tree.subvolumes.keys.sorted() { subvolumeWorker.scheduleJob(id) }
        for id in tree.assignments.keys.sorted() { balancer.continueMigration(of: id) }
        resumeCommands()
    }
}
