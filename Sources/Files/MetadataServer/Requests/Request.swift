import FileFormat
import FileStore
import FileWire
import Glibc
import Wire

/// One attempt to execute a client's request. The extensions implement the operations.
struct Request {
    let core: MetadataCore
    let session: Session
    let message: FileRequest
    let operation: Operation
    /// The position that a `readdir` has reached in earlier attempts.
    let progress: ListingProgress

    /// The result of a request, from which the reply is built.
    struct Outcome {
        var errno: Int32 = 0
        /// The dentry and the inode to include in the reply.
        var entry: ResolvedPath?
        var target: ResolvedPath?
        /// The rights that the open file needs, and the extra rights for a newly created inode.
        var opens: Rights = []
        var offered: Rights = []
        var extra = Bytes.empty
        var listing: Listing?
        /// The subvolume whose snapshots have changed.
        var realm: UInt32?
    }

    var tree: FileTree { core.tree }

    func execute() throws {
        let earlier =
            message.code & 0x1000 != 0 || message.operation == .open
            ? try core.sessions.completion(.request, of: session, tid: message.tid) : nil
        let outcome = try earlier.map(replayedOutcome) ?? perform()
        var reply = FileReply(errno: outcome.errno)
        if let resolved = outcome.entry, let directory = resolved.directory {
            reply.entry = (try core.view(of: directory, at: resolved.snapshot), resolved.name)
        }
        if let resolved = outcome.target, let number = resolved.target {
            reply.target = try core.view(of: number, at: resolved.snapshot)
            reply.target?.totals = try operation.totals?.get()
        }
        // No cache miss can restart the operation after this point.
        if earlier == nil, !operation.changed.isEmpty || outcome.realm != nil {
            try core.sessions.recordCompletion(
                .request, of: session, tid: message.tid, oldest: message.oldestTid,
                result: reply.target?.number ?? .none)
        }
        core.capabilities.clearRequirements(of: operation)
        if let realm = outcome.realm { core.snapshots.announceSnapshots(of: realm) }
        try respond(reply, outcome)
    }

    private func respond(_ bare: FileReply, _ outcome: Outcome) throws {
        var reply = bare
        for number in operation.changed { core.capabilities[number, session]?.lastChange = core.now }
        // `Fx` lets a client keep its cached entries while it changes a directory. Grant it only for requests that
        // change something, because a snapshot must wait for every holder of `Fx`.
        let forDirectories: Rights = operation.changed.isEmpty ? [] : .changeSize
        if var entry = reply.entry, let resolved = outcome.entry {
            // A new capability needs its snap realm, but Linux reads only the target's realm from a reply.
            let hasRealm = reply.target.map { $0.isStub || $0.subvolume.id == entry.directory.subvolume.id } ?? true
            try core.capabilities.issue(
                &entry.directory, to: session, mayWrite: resolved.directoryAccess.contains(.write),
                offered: forDirectories,
                mayAdd: hasRealm)
            reply.entry = entry
        }
        if var target = reply.target, let resolved = outcome.target {
            let offered = target.inode.isDirectory ? forDirectories : outcome.offered
            try core.capabilities.issue(
                &target, to: session, mayWrite: resolved.access.contains(.write), opens: outcome.opens,
                offered: offered,
                forced: outcome.listing?.isInHashOrder == true ? .cacheSize : [])
            reply.target = target
        }
        reply.extra = try outcome.listing.map(encode) ?? outcome.extra
        for number in operation.changed where number != reply.target?.number && number != reply.entry?.directory.number
        {
            try core.capabilities.updateGrants(number, informing: session)
        }
        core.capabilities.announceQuotas()
        core.links.send(reply.message(to: message, from: core.rank), over: session.link)
    }

    private func perform() throws -> Outcome {
        switch message.operation {
        case .lookup: try lookup()
        case .getattr, .lookupSnapshot: try getattr()
        case .lookupInode: try lookupInode()
        case .lookupParent, .lookupName: try lookupParent()
        case .open: try open()
        case .create: try create()
        case .readdir: try readdir()
        case .listSnapshots: try listSnapshots()
        case .mknod, .mkdir, .symlink: try makeNode()
        case .link: try link()
        case .unlink, .rmdir: try unlink()
        case .rename: try rename()
        case .setattr: try setattr()
        case .setxattr, .removexattr: try setxattr()
        case .getLock: try getLock()
        case .setLock: try setLock()
        case .makeSnapshot, .removeSnapshot, .renameSnapshot: try changeSnapshots()
        case nil: throw FileError(EOPNOTSUPP)
        }
    }

    /// The result for a resent request that a previous server has already executed. If the reply contains no inode, the
    /// client sends a lookup.
    private func replayedOutcome(_ result: InodeNumber) throws -> Outcome {
        guard message.operation == .create || message.operation == .open else { return Outcome() }
        let resolved: ResolvedPath
        do { resolved = try resolve(message.path) } catch is FileError { return Outcome() }
        guard resolved.target == result else { return Outcome() }
        return Outcome(
            entry: resolved.entry, target: resolved, opens: openRights,
            extra: message.operation == .create ? Self.encodeCreatedInode(result) : .empty)
    }

    static func encodeCreatedInode(_ number: InodeNumber) -> Bytes {
        .encoding(capacity: 8) { $0.writeU64(number.rawValue) }
    }

    func change(_ number: InodeNumber, _ body: (inout Inode) throws -> Void = { _ in }) throws {
        try core.change(number, at: message.time, by: operation, body)
    }
}

extension MetadataCore {
    func beginRequest(_ message: FileRequest, of session: Session) {
        precondition(state == .active, "a request begins in state \(state)")
        capabilities.apply(message.releases, of: session)
        guard session.requests[message.tid] == nil else { return }
        let progress = ListingProgress()
        let operation = Operation(for: session) { [self] operation in
            switch try route(message, of: session, operation) {
            case .remote(let owner): links.send(message.forward(to: owner), over: session.link)
            case .local(let local):
                try Request(core: self, session: session, message: local, operation: operation, progress: progress)
                    .execute()
            }
        } then: { [self] error in
            session.requests[message.tid] = nil
            completedRequests += 1
            if let error {
                links.send(FileReply(errno: error.errno).message(to: message, from: rank), over: session.link)
            }
        }
        (session.requests[message.tid], operation.arrival) = (operation, now)
        scheduler.run(operation)
    }
}
