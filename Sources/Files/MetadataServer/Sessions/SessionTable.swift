import FileFormat
import FileStore
import Reports
import Wire

/// The sessions of clients and their completed requests. Both are stored, so they survive a takeover.
final class SessionTable: ServerComponent {
    let context: ServerContext
    /// By the clients' global IDs.
    private var sessions: [UInt64: Session] = [:]
    /// The same sessions, indexed by token. `Inode.writers` refers to sessions by these tokens.
    private var tokens: [UInt64: Session] = [:]
    /// The tokens of cleanly closed sessions, with the times at which they expire.
    private var closedTokens: [UInt64: UInt64] = [:]

    init(_ context: ServerContext) {
        self.context = context
    }

    subscript(id: UInt64) -> Session? { sessions[id] }
    subscript(token token: UInt64) -> Session? { tokens[token] }

    var count: Int { sessions.count }
    var all: some Collection<Session> { sessions.values }
    var sortedByID: [Session] { sessions.values.sorted { $0.id < $1.id } }

    /// The session that uses this link, unless it is being evicted.
    func session(of link: Link) -> Session? {
        sessions[link.client.number].flatMap { $0.link === link && $0.afterEviction == nil ? $0 : nil }
    }

    /// Reads the sessions of the previous server.
    func load() throws {
        for row in try store.rows(from: RowKey.sessions, prefix: RowKey.sessions, limit: .max) {
            let session = add(
                Session(id: row.key.number(at: RowKey.sessions.count, bytes: 8), try SessionRecord(json: row.value)))
            for kind in RowKey.Completion.allCases {
                let prefix = RowKey.completions(kind, of: session.id)
                session.completions += try store.rows(from: prefix, prefix: prefix, limit: .max).count
            }
        }
    }

    /// Deletes the stored sessions when a removed rank is added again. Clients have discarded those sessions.
    func removeStoredSessions() throws {
        try tree.transaction {
            for prefix in [RowKey.sessions] + RowKey.Completion.allCases.map(RowKey.completions) {
                for row in try store.rows(from: prefix, prefix: prefix, limit: .max) { try store.set(row.key, to: nil) }
            }
        }
    }

    func create(_ id: UInt64, _ record: SessionRecord) throws -> Session {
        precondition(sessions[id] == nil, "client \(id) gets a second session")
        let session = Session(id: id, record)
        try save(session)
        return add(session)
    }

    func save(_ session: Session) throws {
        try tree.transaction { try store.set(RowKey.session(session.id), to: session.record.json()) }
    }

    private func add(_ session: Session) -> Session {
        (sessions[session.id], tokens[session.record.token]) = (session, session)
        return session
    }

    func remove(_ session: Session, isClean: Bool) throws {
        precondition(sessions[session.id] === session, "the session of \(session.name) ends twice")
        try tree.transaction {
            try store.set(RowKey.session(session.id), to: nil)
            for kind in RowKey.Completion.allCases { _ = try trimCompletions(kind, of: session, before: .max) }
        }
        (sessions[session.id], tokens[session.record.token], session.link) = (nil, nil, nil)
        if isClean { closedTokens[session.record.token] = now + 60_000 }
    }

    func shutdown() {
        for session in sessions.values { (session.requests, session.link) = ([:], nil) }
        (sessions, tokens) = ([:], [:])
    }

    // MARK: Writers

    func expireClosedTokens() { closedTokens = closedTokens.filter { $0.value > now } }

    /// True if the session with this token may have ended without reporting the sizes of its files.
    func isLostWriter(_ writer: UInt64) -> Bool { tokens[writer] == nil && closedTokens[writer] == nil }

    /// True while a file awaits a truncation or a size recovery. No client may access its data then.
    func hasPendingDataWork(_ inode: Inode) -> Bool {
        inode.needsTruncation || inode.writers.contains(where: isLostWriter)
    }

    // MARK: Completed requests

    func completion(_ kind: RowKey.Completion, of session: Session, tid: UInt64) throws -> InodeNumber? {
        try store.value(of: RowKey.completion(kind, of: session.id, tid: tid)).map {
            InodeNumber($0.number(at: 0, bytes: 8).byteSwapped)
        }
    }

    /// Records a completed request or flush, so that it is not repeated after a takeover. The counter is not rolled
    /// back, so call this after everything that may throw.
    func recordCompletion(
        _ kind: RowKey.Completion, of session: Session, tid: UInt64, oldest: UInt64, result: InodeNumber
    ) throws {
        session.completions += 1 - (try trimCompletions(kind, of: session, before: oldest))
        try store.set(
            RowKey.completion(kind, of: session.id, tid: tid),
            to: .encoding(capacity: 8) { $0.writeU64(result.rawValue) })
    }

    /// Returns how many rows it has removed.
    private func trimCompletions(_ kind: RowKey.Completion, of session: Session, before tid: UInt64) throws -> Int {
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
}
