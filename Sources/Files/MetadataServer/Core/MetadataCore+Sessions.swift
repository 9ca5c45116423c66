import CephWire
import FileFormat
import FileStore
import FileWire
import Reports
import Wire

/// A client that has mounted the file system. A successor finds its record, and waits for it to reconnect.
final class Session {
    /// The client's global ID.
    let id: UInt64
    var record: SessionRecord
    /// Nil until it has reconnected.
    var link: Link?
    var grants: PathGrants?
    /// Nil if its access depends on the path.
    var uniformAccess: Access? = []
    /// The inodes on which it has a capability, and those among them that may be directories.
    var inodes: Set<InodeNumber> = []
    var directories: Set<InodeNumber> = []
    /// Its requests that wait, by tid.
    var requests: [UInt64: Operation] = [:]
    /// The number of its rows for executed requests and flushes.
    var completions = 0
    /// The newest barrier that it was told.
    var barrier: UInt32 = 0
    /// While it is stale: the last message that has taken bits from it.
    var lastEnforced: UInt64 = 0
    /// Called when its eviction is complete; nil unless that has begun.
    var afterEviction: [() -> Void]?

    init(id: UInt64, _ record: SessionRecord) { (self.id, self.record) = (id, record) }

    var name: String { "client.\(id)" + (record.metadata["hostname"].map { " on \(Text.short($0))" } ?? "") }
    var isStale: Bool { record.isStale == true }
    var isLinux: Bool { record.metadata["kernel_version"] != nil }
}

extension MetadataCore {
    /// The session that uses this link, unless it is being evicted.
    func session(of link: Link) -> Session? {
        sessions[link.client.number].flatMap { $0.link === link && $0.afterEviction == nil ? $0 : nil }
    }

    var sessionsInOrder: [Session] { sessions.values.sorted { $0.id < $1.id } }

    func adoptGrants(of link: Link, for session: Session) {
        session.grants = PathGrants(link.capability, in: fileSystem?.name ?? "")
        session.uniformAccess = session.grants.map(\.uniformAccess) ?? []
    }

    func handle(_ message: SessionMessage, from link: Link) throws {
        switch message.operation {
        case .requestOpen: try open(link, message.metadata)
        case .requestRenewal where session(of: link) != nil:
            send(SessionMessage(.renewed, sequence: message.sequence).message, over: link)
        case .requestClose:
            if let session = session(of: link) { try end(session, isClean: true) }
            send(SessionMessage(.close).message, over: link)
        default: break
        }
    }

    private func open(_ link: Link, _ metadata: [String: String]) throws {
        let client = link.client
        if let former = sessions[client.number], former.afterEviction == nil {
            if session(of: link) != nil { return send(SessionMessage(.open).message, over: link) }
            // The client has dropped all that it had in that session.
            try end(former, isClean: false)
        }
        if let refusal = refusal(of: link, root: metadata["root"] ?? "/") {
            environment.log("refused \(client.entity) at \(client.address): \(refusal)")
            var reject = SessionMessage(.reject)
            reject.metadata = ["error_string": refusal]
            return send(reject.message, over: link)
        }
        let kept = metadata.filter {
            ["hostname", "root", "mount_point", "kernel_version", "ceph_version", "entity_id"].contains($0.key)
        }
        let record = SessionRecord(
            token: environment.random(), secret: environment.random(), address: client.address.description,
            entity: client.entity, metadata: kept)
        try tree.transaction { try store.set(RowKey.session(client.number), to: record.json()) }
        let session = add(Session(id: client.number, record))
        session.link = link
        adoptGrants(of: link, for: session)
        send(SessionMessage(.open).message, over: link)
    }

    private func refusal(of link: Link, root: String) -> String? {
        let isBlocklisted = environment.isBlocklisted(link.client.address) && limits.omittedRule != .refuseBlocklistedClients
        // Linux looks for the second word, and then applies `recover_session`.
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

    private func add(_ session: Session) -> Session {
        (sessions[session.id], tokens[session.record.token]) = (session, session)
        return session
    }

    /// After an unclean end, the sizes of the files that the client was writing are found from their objects.
    func end(_ session: Session, isClean: Bool) throws {
        guard sessions[session.id] === session else { return }
        try tree.transaction {
            try store.set(RowKey.session(session.id), to: nil)
            for kind in RowKey.Completion.allCases { _ = try forgetCompletions(kind, of: session, before: .max) }
        }
        (sessions[session.id], tokens[session.record.token], session.link) = (nil, nil, nil)
        if isClean { closedTokens[session.record.token] = now + 60_000 }
        for (_, operation) in session.requests.sorted(by: { $0.key < $1.key }) { finish(operation, nil) }
        for inode in locks.removeAll(of: session.id) { wakeLockRequests(inode) }
        for inode in session.inodes.sorted() { dropCapability(on: inode, of: session) }
        for action in session.afterEviction ?? [] { action() }
        arrived(session)
    }

    // MARK: Executed requests

    func completion(_ kind: RowKey.Completion, of session: Session, tid: UInt64) throws -> InodeNumber? {
        try store.value(of: RowKey.completion(kind, of: session.id, tid: tid)).map {
            InodeNumber($0.number(at: 0, bytes: 8).byteSwapped)
        }
    }

    /// Records that a request or a flush was executed, so that a successor does not repeat it. Only rows that are in
    /// memory change, so call it after all that may throw.
    func recordCompletion(
        _ kind: RowKey.Completion, of session: Session, tid: UInt64, oldest: UInt64, result: InodeNumber
    ) throws {
        session.completions += 1 - (try forgetCompletions(kind, of: session, before: oldest))
        try store.set(
            RowKey.completion(kind, of: session.id, tid: tid),
            to: .encoding(capacity: 8) { $0.writeU64(result.rawValue) })
    }

    /// Returns how many rows it has removed.
    private func forgetCompletions(_ kind: RowKey.Completion, of session: Session, before tid: UInt64) throws -> Int {
        let prefix = RowKey.completions(kind, of: session.id)
        var count = 0
        while let row = try store.rows(from: prefix, prefix: prefix, limit: 1).first,
            tid == .max || row.key.number(at: prefix.count, bytes: 8) < tid
        {
            try store.set(row.key, to: nil)
            count += 1
        }
        return count
    }

    // MARK: Takeover

    /// A client trusts its capabilities for one timeout after the last renewal, which the former server may have sent
    /// until its lease ended.
    func awaitRecordedSessions() throws {
        for row in try store.rows(from: RowKey.sessions, prefix: RowKey.sessions, limit: .max) {
            let session = add(
                Session(id: row.key.number(at: RowKey.sessions.count, bytes: 8), try SessionRecord(json: row.value)))
            for kind in RowKey.Completion.allCases {
                let prefix = RowKey.completions(kind, of: session.id)
                session.completions += try store.rows(from: prefix, prefix: prefix, limit: .max).count
            }
        }
        (state, absent, reconnectDeadline) = (.reconnect, Set(sessions.keys), now + sessionTimeout + Lease.milliseconds)
        if absent.isEmpty { activate() } else { environment.log("waits for \(absent.count) client(s) to reconnect") }
        if limits.omittedRule == .awaitReconnects { reconnectDeadline = now + Lease.milliseconds }
        guard limits.omittedRule != .evictStaleAtTakeover else { return }
        for session in sessionsInOrder where session.isStale { evict(session, "it was stale at the former server") }
    }

    /// Clients have dropped their sessions with a rank that was removed.
    func forgetRecordedSessions() throws {
        try tree.transaction {
            for prefix in [RowKey.sessions] + RowKey.Completion.allCases.map(RowKey.completions) {
                for row in try store.rows(from: prefix, prefix: prefix, limit: .max) { try store.set(row.key, to: nil) }
            }
        }
    }

    /// Clients learn of a takeover from their monitor, and need up to 40 s to notice that it has fallen silent.
    private static let lostMonitorTimeout: UInt64 = 60_000

    /// The former server has fallen silent. If its whole host has, nobody needs to wait for the clients there, but others
    /// may have lost their monitor.
    func takeOver(fromSilentServerAt address: CephAddress) {
        reconnectDeadline = max(reconnectDeadline, now + Self.lostMonitorTimeout)
        func missing() -> [Session] {
            sessionsInOrder.filter { absent.contains($0.id) && CephAddress($0.record.address)?.host == address.host }
        }
        guard !missing().isEmpty else { return }
        environment.probeHost(of: address) { [self] isSilent in
            guard isSilent else { return }
            for session in missing() where links[session.id] == nil { evict(session, "its host is silent") }
        }
    }

    func reconnect(_ message: Reconnect, from link: Link) throws {
        guard let session = sessions[link.client.number] else {
            return send(SessionMessage(.close).message, over: link)
        }
        guard absent.contains(session.id), session.afterEviction == nil else {
            close(link)
            return evict(session, "it has lost messages")
        }
        session.link = link
        adoptGrants(of: link, for: session)
        for holding in message.holdings where holding.grant.id != 0 {
            guard session.inodes.count < limits.capabilities, locks.count(of: session.id) < limits.locks else {
                throw WireError("it has too many capabilities or locks")
            }
            try restore(holding.grant, on: holding.inode, of: session)
            for var lock in holding.locks {
                lock.client = session.id
                locks.set(lock, on: holding.inode)
            }
        }
        guard !message.hasMore else { return }
        // Once its session is open again, libcephfs no longer knows that it was closing it.
        if !session.isLinux { send(.closeReminder, over: link) }
        send(SessionMessage(.open).message, over: link)
        for id in Set(session.inodes.compactMap(tree.subvolumeID)).sorted() {
            if let subvolume = tree.subvolumes[id] { send(subvolume.realmMessage, over: link) }
        }
        // The client may have given up bits with a flush that the former server did not record. No other client must
        // get those bits before that flush.
        let isFlush = { (message: CephMessage) in message.kind == CephMessage.Kind.capability.rawValue }
        link.control += link.inbox.filter(isFlush)
        link.inbox.removeAll(where: isFlush)
        link.afterControl = { [self] in arrived(session) }
    }

    private func arrived(_ session: Session) {
        if absent.remove(session.id) != nil, absent.isEmpty { activate() }
    }

    private func activate() {
        state = .active
        tree.updateGroupLimits()
        environment.log("serves file system '\(fileSystem?.name ?? "")' with \(sessions.count) client(s)")
        environment.requestBeacon()
        for (_, link) in links.sorted(by: { $0.key < $1.key }) { drainSoon(link) }
        for inode in capabilities.inodes(where: { $0.isWriter || !$0.meant.isSuperset(of: $0.wanted) }) {
            review(inode)
        }
        for id in tree.subvolumes.keys.sorted() { maintain(id) }
        for id in tree.placements.keys.sorted() { continueMove(of: id) }
        resumeCommands()
    }
}
