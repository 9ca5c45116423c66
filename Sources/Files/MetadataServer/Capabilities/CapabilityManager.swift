import CephWire
import FileFormat
import FileStore
import FileWire
import Glibc
import SecureTransport
import Wire

/// Grants and revokes capabilities, and blocks operations until clients have released the rights that conflict with them.
///
/// A client gets a right only if no other client holds a conflicting one, and no waiting operation needs it released.
final class CapabilityManager: ServerComponent {
    let context: ServerContext
    private let links: LinkTable
    private let sessions: SessionTable
    /// Called after the capabilities of an inode have been brought up to date.
    private let didReview: (InodeView) -> Void
    /// Called for a revocation that its client will probably not confirm.
    private let didRevokeFromStale: (Capability) -> Void
    private var table = CapabilityTable()
    private var lastSerial: UInt64 = 0
    /// The inodes for which a review is queued.
    private var underReview: Set<InodeNumber> = []
    private var turns: [InodeNumber: Turn] = [:]
    /// The operations that wait for the capabilities of each inode.
    private var waiting: [InodeNumber: [Operation]] = [:]
    /// Has one element for each snapshot in progress.
    private var frozenSubvolumes: [UInt32] = []
    /// The OSD epoch barrier: an epoch in which all evicted clients and the previous server are blocklisted.
    private var barrier: UInt32 = 0
    private var isActive = false

    init(_ context: ServerContext, links: LinkTable, sessions: SessionTable, didReview: @escaping (InodeView) -> Void, didRevokeFromStale: @escaping (Capability) -> Void) {
        self.context = context
        self.links = links
        self.sessions = sessions
        self.didReview = didReview
        self.didRevokeFromStale = didRevokeFromStale
    }

    /// Call it when the server gets its rank. Random serial numbers avoid the ids that the previous server has issued.
    func start(barrier epoch: UInt32) { (barrier, lastSerial) = (epoch, environment.random()) }

    /// Call it once all clients have reported their capabilities. Nothing is granted or revoked before.
    func activate() {
        isActive = true
        review { $0.isWriter || !$0.meant.isSuperset(of: $0.wanted) }
    }

    func shutdown() { (table, waiting, isActive) = (CapabilityTable(), [:], false) }

    func raiseBarrier(to epoch: UInt32) { barrier = max(barrier, epoch) }

    subscript(inode: InodeNumber) -> [Capability] { table[inode] }
    subscript(inode: InodeNumber, session: Session) -> Capability? { table[inode, session] }

    var count: Int { table.count }
    var revoking: some Collection<Capability> { table.revoking }
    /// The inodes on which operations are blocked.
    var awaitedInodes: some Collection<InodeNumber> { waiting.keys }

    func operations(waitingFor inode: InodeNumber) -> [Operation] { waiting[inode] ?? [] }

    func holder(where matches: (Capability) -> Bool) -> Session? { table.holder(where: matches) }

    /// A write limit doubles, by at most this much.
    private static let limitStep: UInt64 = 1 << 30

    private var isShortOfCapabilities: Bool { table.count >= limits.totalCapabilities }

    var recallThreshold: Int { isShortOfCapabilities ? limits.fairShare : limits.recallAbove }

    func mayGetCapability(_ session: Session) -> Bool {
        session.inodes.count < (isShortOfCapabilities ? limits.fairShare : limits.capabilities)
    }

    /// The lower bits of a capability's id. A new server learns from them what a key for some paths may do with a file.
    private func signature(_ inode: InodeNumber, mayWrite: Bool, of session: Session) -> UInt64 {
        guard session.uniformAccess == nil else { return 0 }
        let statement = Bytes.encoding { w in
            w.writeU64(inode.rawValue)
            w.writeBool(mayWrite)
        }
        return Digest.hmac(statement, key: .encoding { $0.writeU64(session.record.secret) }).number(at: 0, bytes: 5)
    }

    /// Adds a capability that a client reports after a takeover.
    func restore(_ grant: Grant, on inode: InodeNumber, of session: Session) throws {
precondition(!isActive, "\(session.name) reclaims a capability after the takeover")
        let signed = grant.id & (1 << Capability.serialShift - 1)
        let mayWrite =
            session.uniformAccess?.contains(.write) ?? (signed == signature(inode, mayWrite: true, of: session))
        guard session.uniformAccess != nil || signed == signature(inode, mayWrite: mayWrite, of: session) else {
            throw WireError("it claims a capability that its key did not get")
        }
        guard table[inode, session] == nil else { return }
        let capability = Capability(of: session, on: inode, id: grant.id, mayWrite: mayWrite, omitting: limits.omittedRule)
        capability.restore(grant.rights.intersection(.all))
        capability.wanted = grant.wanted.intersection(.all)
        capability.isWriter = grant.rights.union(grant.wanted).overlaps(.writing)
        table.add(capability)
        if !grant.rights.overlaps([.cacheData, .read, .write]) { session.directories.insert(inode) }
    }

    /// Makes a client distrust all names that it has cached. It handles that before any later reply.
    func revokeCachedNames(of session: Session) throws {
        for number in session.directories.sorted() {
            guard let capability = table[number, session], capability.meant.contains(.cacheSize),
                try tree.inode(number)?.isDirectory == true
            else { continue }
            revoke(
                from: capability, keeping: capability.meant.subtracting([.cacheSize, .changeSize]), try view(of: number)
            )
        }
    }

    func dropCapability(on inode: InodeNumber, of session: Session) {
        guard let capability = table[inode, session] else { return }
        table.remove(capability)
        // Otherwise the inode need not be read. The scan for work finds it if it has no name.
        if capability.isWriter || !table[inode].isEmpty || waiting[inode] != nil { settle(inode) }
    }

    // MARK: Deciding

    private func sharing(of view: InodeView, among holders: [Capability]) -> Sharing {
        Sharing(of: view.inode, among: holders, turn: turns[view.number], now: now)
    }

    /// The bits that a client may keep.
    private func allowed(_ capability: Capability, _ view: InodeView, _ sharing: Sharing) -> Rights {
        guard view.subvolume.state == .complete || view.subvolume.isRemoved && view.inode.isRegular else { return .pin }
        var rights = sharing.policy(for: capability)
        for operation in waiting[view.number] ?? [] {
            rights.subtract(operation.withholds(view.number, from: capability.session))
        }
        if sessions.isUnready(view.inode) { rights.subtract(.content) }
        if frozenSubvolumes.contains(view.subvolume.id) { rights.subtract(.changing) }
        return rights
    }

    /// The bits that a client can get now. It gets none for the content while it is giving up some of those.
    private func grantable(_ capability: Capability, offered: Rights, _ view: InodeView, _ sharing: Sharing) -> Rights {
        var useful = capability.wanted.union(offered).union(.shared).union(.reading), pending = capability.revoked
        if view.inode.isRegular {
            if useful.overlaps(.writing) || capability.meant.overlaps([.writing, .changeSize]) {
                useful.formUnion(.content)
            }
            if pending.overlaps(.content) { pending.formUnion(.content) }
        }
        if limits.omittedRule != .awaitConflictingRights { pending.formUnion(sharing.conflicts(for: capability)) }
        return allowed(capability, view, sharing).intersection(useful).subtracting(pending)
    }

    /// How far a client with these bits may write. The limit is durable before the client learns it, so that its data
    /// can be found and removed after it has died.
    private func writeLimit(for capability: Capability, with rights: Rights, _ view: inout InodeView) throws -> UInt64 {
        let (token, inode) = (capability.session.record.token, view.inode)
        let isListed = inode.writers.contains(token)
        guard rights.contains(.write) else { return isListed ? inode.reach : 0 }
        // A file that was only extended has no data to find, so its size does not raise the limit.
        let used = max(
            inode.size > inode.reach ? 0 : inode.size,
            capability.requestedLimit > inode.reach ? capability.requestedLimit : 0)
        let reach =
            2 * used < inode.reach
            ? inode.reach : max(inode.reach, FileLimits.wholeObjects(min(2 * used + 1, used + Self.limitStep)))
        if reach != inode.reach || !isListed {
            view.inode.version &+= 2
            try tree.setWriters(
                of: view.number, &view.inode, to: isListed ? inode.writers : inode.writers + [token], reach: reach)
        }
        capability.isWriter = true
        return reach
    }

    /// Adds a capability to an inode of a reply. `opens` are the bits that an open file needs. `forced` bits are granted
    /// against the policy, and may be revoked at once; the caller has waited until nothing conflicts with them.
    func issue(
        _ view: inout InodeView, to session: Session, mayWrite: Bool, opens: Rights = [], offered: Rights = [],
        forced: Rights = [], mayAdd: Bool = true
    ) throws {
        guard !view.isStub else { return }
        guard view.snapshot == nil else {
            return view.grant.rights = Rights.shared.union(view.inode.isRegular ? .reading : .cacheSize)
        }
        guard let capability = capability(on: view.number, of: session, mayWrite: mayWrite, mayAdd: mayAdd) else {
            return
        }
        capability.wanted.formUnion(opens)
        let holders = table[view.number]
        var added = grantable(capability, offered: offered, view, sharing(of: view, among: holders))
        added.subtract(capability.pages.withheld)
        // A reply cannot carry the barrier, so a capability message must give the first access to data.
        if view.inode.isRegular, session.barrier < barrier { added.subtract(Rights.content.subtracting(.cacheSize)) }
        let rights = capability.rights(adding: added, for: view.inode).union(forced)
        if view.inode.isDirectory { session.directories.insert(view.number) }
        // Linux would otherwise open the file for writing without a request, and wait for bits that it never gets.
        let isAuthoritative =
            capability.mayWrite || !session.isLinux || !view.inode.isRegular || session.uniformAccess != nil
        if !isAuthoritative, capability.sequence > 0 { tell(capability, .grant, capability.meant, view) }
        capability.limit = try writeLimit(for: capability, with: rights, &view)
        view.grant = capability.tell(rights, for: view.inode)
        (view.grant.isAuthoritative, capability.replySequence) = (isAuthoritative, view.grant.sequence)
        if holders.count > 1 || !rights.isSuperset(of: capability.wanted.intersection(.content)) { review(view.number) }
    }

    private func capability(on inode: InodeNumber, of session: Session, mayWrite: Bool, mayAdd: Bool) -> Capability? {
        if let known = table[inode, session] {
            if mayWrite, !known.mayWrite {
                known.mayWrite = true
                known.id =
                    (known.id >> Capability.serialShift) << Capability.serialShift
                    | signature(inode, mayWrite: true, of: session)
            }
            return known
        }
        guard mayAdd, mayGetCapability(session) else { return nil }
        lastSerial = lastSerial % (UInt64.max >> Capability.serialShift) + 1
        let id = lastSerial << Capability.serialShift | signature(inode, mayWrite: mayWrite, of: session)
        let capability = Capability(of: session, on: inode, id: id, mayWrite: mayWrite, omitting: limits.omittedRule)
        table.add(capability)
        return capability
    }

    private func tell(_ capability: Capability, _ operation: CapabilityOperation, _ rights: Rights, _ view: InodeView) {
        var view = view
        view.grant = capability.tell(rights, for: view.inode)
        capability.session.barrier = barrier
        links.send(view.message(operation, barrier: barrier), over: capability.session.link)
    }

    private func revoke(from capability: Capability, keeping kept: Rights, _ view: InodeView) {
precondition(kept.isSubset(of: capability.meant), "a revocation adds rights on \(view.number)")
        tell(capability, .revoke, kept, view)
        table.trackRevocation(of: capability, now: now)
        if capability.session.isStale { scheduler.addTask { [self] in didRevokeFromStale(capability) } }
    }

    func review(where isAffected: (Capability) -> Bool) { for inode in table.inodes(where: isAffected) { review(inode) } }

    /// Queues `reconsider`.
    func review(_ inode: InodeNumber) {
        guard isActive, underReview.insert(inode).inserted else { return }
        perform { [self] _ in
            try reconsider(inode)
        } then: { [self] _ in
            underReview.remove(inode)
        }
    }

    /// Revokes what the holders of an inode may not keep, grants what they want, and begins the work on its objects that
    /// is due. `informed` gets the inode's fields in any case.
    func reconsider(_ number: InodeNumber, informing informed: Session? = nil) throws {
precondition(isActive, "inode \(number) is reviewed before all clients have reconnected")
        var view = try view(of: number)
        let holders = table[number]
        try forgetFormerWriters(&view, holders)
        var sharing = sharing(of: view, among: holders)
        for capability in holders {
            let withheld = capability.pages.withheld
            let kept = capability.rights(
                within: allowed(capability, view, sharing).subtracting(withheld), for: view.inode)
            guard kept == capability.meant else {
                revoke(from: capability, keeping: kept, view)
                continue
            }
            let available = capability.session.isStale ? [] : grantable(capability, offered: [], view, sharing)
            let caching = capability.rights(adding: available, for: view.inode).intersection([.cacheData, .buffer])
            if capability.pages == .stale, caching.contains(.cacheData), capability.wanted.overlaps(.data) {
                dropPages(of: capability, byRevoking: caching, view)
                continue
            }
            // Only a reply has the extended attributes.
            let rights = capability.rights(
                adding: available.subtracting(withheld.union(.cacheAttributes)), for: view.inode)
            let limit = try writeLimit(for: capability, with: rights, &view)
            // A client drops an inode when it learns that no link is left.
            let needed = view.inode.links == 0 ? capability.wanted.union(.cacheLinks) : capability.wanted
            guard
                rights.subtracting(kept).overlaps(needed)
                    || capability.session === informed
                    || limit != capability.limit && rights.contains(.write)
            else { continue }
            capability.limit = limit
            assert(limits.omittedRule != nil || !table.conflicts(with: rights.subtracting(kept), for: capability), "\(rights) conflicts with another client on \(number)")
sharing.noteGranted(rights.subtracting(capability.has))
            tell(capability, .grant, rights, view)
        }
        if sharing.needsTurns || !turns.isEmpty { advanceTurns(on: number, sharing) }
        didReview(view)
    }

    /// Grants the bits only to revoke them. Without the rights to read and write, the client cannot use its pages in between.
    private func dropPages(of capability: Capability, byRevoking caching: Rights, _ view: InodeView) {
        let kept = capability.meant.subtracting(.content)
        tell(capability, .grant, kept.union(caching), view)
        revoke(from: capability, keeping: kept, view)
        capability.pages = .dropping
    }

    private func advanceTurns(on number: InodeNumber, _ sharing: Sharing) {
        guard turns[number]?.isRunning != true else { return }
        guard sharing.needsTurns else { return turns[number] = nil }
        var turn = turns[number] ?? Turn(isForWriters: sharing.isWritersTurn)
        turn.isRunning = table[number].allSatisfy { $0.has == $0.meant }
        turns[number] = turn
        guard turn.isRunning else { return }
        after(milliseconds: turn.milliseconds) { [self] in
            turns[number] = table[number].isEmpty ? nil : turn.next
            review(number)
        }
    }

    /// A client that has given up the right to write has reported the size. If this change is lost, a successor only
    /// looks for data that is not there.
    private func forgetFormerWriters(_ view: inout InodeView, _ holders: [Capability]) throws {
        let writers = view.inode.writers.filter { token in
            guard let session = sessions[token: token] else { return sessions.isLost(token) }
            return holders.contains { $0.session === session && $0.has.union($0.wanted).overlaps(.writing) }
        }
        guard writers.count < view.inode.writers.count else { return }
        let inode = view.inode, isExact = writers.isEmpty && !inode.needsCut
        let reach = isExact ? min(inode.reach, FileLimits.wholeObjects(inode.size)) : inode.reach
        try store.unawaited { try tree.setWriters(of: view.number, &view.inode, to: writers, reach: reach) }
    }

    // MARK: Waiting operations

    /// Throws `Blocked` unless the bits have been given up. An operation that needs the size or the content of a file
    /// also waits for its cut, or for the search for its size.
    func require(_ needs: Operation.Need..., for operation: Operation) throws {
        var isBlocked = false
        for need in needs {
            if need.fromAll.union(need.fromOthers).overlaps(.content), let inode = try tree.inode(need.inode),
                sessions.isUnready(inode)
            {
                isBlocked = true
            }
            for capability in table[need.inode] {
                let asked =
                    capability.session === operation.session ? need.fromAll : need.fromAll.union(need.fromOthers)
                if capability.has.overlaps(asked) { isBlocked = true }
            }
        }
        if isBlocked { try block(operation, on: needs) }
    }

    /// The operation runs again when a client gives up bits of these inodes, or another operation stops waiting for them.
    private func block(_ operation: Operation, on needs: [Operation.Need]) throws -> Never {
precondition(!operation.isFinished, "a finished operation waits for capabilities")
        for need in needs {
            if !operation.needs.contains(where: { $0.inode == need.inode }) {
                waiting[need.inode, default: []].append(operation)
            }
            if !operation.needs.contains(need) { operation.needs.append(need) }
            review(need.inode)
        }
        throw Operation.Blocked()
    }

    /// Lets the bits that an operation has waited for be granted again.
    func dropNeeds(of operation: Operation) {
        for need in operation.needs {
            waiting[need.inode]?.removeAll { $0 === operation }
            if waiting[need.inode]?.isEmpty == true { waiting[need.inode] = nil }
            settle(need.inode)
        }
        operation.needs = []
    }

    /// Bits of an inode were given up: the operations that wait for it run again, and then clients get what is free.
    func settle(_ inode: InodeNumber) {
        for operation in waiting[inode] ?? [] { scheduler.enqueue(operation) }
        review(inode)
    }

    /// Waits until the client can get `Fs` on a directory. libcephfs caches a listing even without that bit, and would
    /// never learn of changes. Changes that wait for the bit go first.
    func prepareListing(of directory: InodeNumber, for operation: Operation, of session: Session) throws {
        guard mayGetCapability(session) || session.inodes.contains(directory) else { throw FileError(EMFILE) }
        let need = Operation.Need(inode: directory, fromOthers: .changeSize)
        if waiting[directory]?.contains(where: { $0.withholds(directory, from: session).contains(.cacheSize) }) == true
        {
            try block(operation, on: [need])
        }
        try require(need, for: operation)
    }

    // MARK: Subvolumes

    /// Revokes all rights to change files in a subvolume, until `thaw`. Returns the inodes on which clients hold such rights.
    func freeze(_ id: UInt32) -> [InodeNumber] {
        frozenSubvolumes.append(id)
        let inodes = table.inodes { $0.has.overlaps(.changing) && tree.subvolumeID(of: $0.inode) == id }
        for inode in inodes { review(inode) }
        return inodes
    }

    func thaw(_ id: UInt32) {
        guard let index = frozenSubvolumes.firstIndex(of: id) else { preconditionFailure("subvolume \(id) is not frozen") }
        frozenSubvolumes.remove(at: index)
        review { $0.wanted.overlaps(.changing) && tree.subvolumeID(of: $0.inode) == id }
    }

    /// Tells the holders of a removed subvolume's inodes that these have no links.
    func announceRemoval(of id: UInt32) {
        for inode in table.inodes(where: { tree.subvolumeID(of: $0.inode) == id }) {
            perform { [self] _ in
                for holder in table[inode] { try reconsider(inode, informing: holder.session) }
            }
        }
    }

    /// Tells clients the usage of the subvolumes with quotas that they use.
    func announceQuotas() {
        guard !tree.changedQuotas.isEmpty else { return }
        for id in tree.changedQuotas.sorted() {
            guard let subvolume = tree.subvolumes[id], let usage = try? tree.usage(of: id) else { continue }
            for capability in table[subvolume.root] {
                links.send(tree.withEffectiveQuota(subvolume).quotaMessage(usage), over: capability.session.link)
            }
        }
        tree.changedQuotas = []
    }

    // MARK: Messages of clients

    func confirm(_ capability: Capability, _ rights: Rights, asOf sequence: UInt32) {
        capability.confirm(rights, asOf: sequence)
        table.trackRevocation(of: capability, now: now)
    }

    /// Applies the releases that a client has attached to a request.
    func apply(_ releases: [FileRequest.Release], of session: Session) {
        for release in releases {
            guard let capability = table[release.inode, session], capability.matches(release.id) else {
                continue
            }
            confirm(capability, release.kept, asOf: release.sequence)
            if waiting[release.inode] != nil { settle(release.inode) }
        }
    }

    func apply(_ release: CapabilityRelease, of session: Session) {
        guard let capability = table[release.inode, session], capability.matches(release.id) else { return }
        guard Capability.isLater(capability.replySequence, than: release.sequence) else {
            return dropCapability(on: release.inode, of: session)
        }
        // A reply has crossed the release, and has given the client the capability again.
        confirm(capability, [], asOf: release.sequence)
        settle(release.inode)
    }

    func apply(_ update: CapabilityUpdate, of session: Session) throws {
        // Snapshots begin without unflushed changes, so a snapshot flush has none to record.
        guard update.operation != .snapshotFlush else {
            return links.send(update.acknowledgement(barrier: barrier), over: session.link)
        }
        let capability = table[update.inode, session]
        if !update.dirty.isEmpty {
            do {
                if capability?.mayWrite ?? session.uniformAccess?.contains(.write) ?? false {
                    try tree.transaction { try flush(update, of: session) }
                }
            } catch let error as FileError where error.errno == ESTALE {
                // The file went with its subvolume.
            }
            links.send(update.acknowledgement(barrier: barrier), over: session.link)
        }
        guard let capability, capability.matches(update.grant.id) else { return }
        confirm(capability, update.grant.rights, asOf: update.grant.sequence)
        // If a reply has crossed the update, the client may have opened the file again.
        let wanted = update.grant.wanted.intersection(.all)
        capability.wanted =
            update.grant.issueSequence == capability.replySequence ? wanted : capability.wanted.union(wanted)
        // A client that does not write only echoes its limit.
        if wanted.overlaps(.writing) {
            capability.requestedLimit = min(update.grant.limit, CephMetadataMap.fileSizeLimit)
        }
        settle(update.inode)
    }

    private func flush(_ update: CapabilityUpdate, of session: Session) throws {
        guard try sessions.completion(.flush, of: session, tid: update.tid) == nil else { return }
        let isOutdated = table[update.inode, session]?.predatesResize(update.grant.sequence) == true
        let (theirs, dirty) = (update.fields, update.dirty.subtracting(isOutdated ? .content : []))
        try tree.update(update.inode) { inode in
            (inode.changed, inode.changeCount) = (
                max(inode.changed, theirs.changed), max(inode.changeCount, theirs.changeCount)
            )
            if dirty.overlaps([.write, .changeSize]), inode.isRegular {
                inode.size = max(inode.size, min(theirs.size, CephMetadataMap.fileSizeLimit))
                // After a takeover, the flush can arrive later than the report that the client no longer writes.
                if dirty.contains(.write), !inode.writers.contains(session.record.token) {
                    inode.reach = max(inode.reach, FileLimits.wholeObjects(inode.size))
                }
            }
            if dirty.contains(.changeSize), Capability.isLater(theirs.timeWarp, than: inode.timeWarp) {
                (inode.modified, inode.accessed, inode.timeWarp) = (theirs.modified, theirs.accessed, theirs.timeWarp)
            } else if dirty.overlaps([.write, .changeSize]), theirs.timeWarp == inode.timeWarp {
                inode.modified = max(inode.modified, theirs.modified)
                inode.accessed = max(inode.accessed, theirs.accessed)
            }
            if dirty.contains(.changeOwner) {
                (inode.uid, inode.gid, inode.born) = (theirs.uid, theirs.gid, theirs.born)
                inode.mode = inode.type | theirs.mode & 0o7777
            }
        }
        try sessions.recordCompletion(.flush, of: session, tid: update.tid, oldest: update.oldestFlush, result: update.inode)
    }
}
