import CephWire
import FileFormat
import FileStore
import FileWire
import Glibc
import SecureTransport
import Wire

/// Grants and revokes capabilities, and blocks operations until clients have released the rights that conflict with
/// them.
///
/// A client gets a right only if no other client holds a conflicting one, and no waiting operation needs it released.
final class CapabilityManager: ServerComponent {
    let context: ServerContext
    private let links: LinkTable
    private let sessions: SessionTable
    /// Called after the capabilities of an inode have been brought up to date.
    private let didReview: (InodeView) -> Void
    /// Called after a revocation is sent to a stale client, which will probably not confirm it.
    private let didRevokeFromStale: (Capability) -> Void
    private var table = CapabilityTable()
    private var lastSerial: UInt64 = 0
    /// The inodes for which a call of `updateGrants` is queued.
    private var underReview: Set<InodeNumber> = []
    private var timeSlices: [InodeNumber: TimeSlice] = [:]
    /// The operations that wait for the capabilities of each inode.
    private var waiting: [InodeNumber: [Operation]] = [:]
    /// The ids of the frozen subvolumes. An id appears once for each snapshot in progress.
    private var frozenSubvolumes: [UInt32] = []
    /// The OSD epoch barrier: an epoch in which all evicted clients and the previous server are blocklisted.
    private var barrier: UInt32 = 0
    private var isActive = false

    init(
        _ context: ServerContext, links: LinkTable, sessions: SessionTable, didReview: @escaping (InodeView) -> Void,
        didRevokeFromStale: @escaping (Capability) -> Void
    ) {
        self.context = context
        self.links = links
        self.sessions = sessions
        self.didReview = didReview
        self.didRevokeFromStale = didRevokeFromStale
    }

    /// Call this when the server gets its rank. Serial numbers start at a random value, so that new capability ids do
    /// not collide with those of the previous server.
    func start(barrier epoch: UInt32) { (barrier, lastSerial) = (epoch, environment.random()) }

    /// Call it once all clients have reported their capabilities. Nothing is granted or revoked before.
    func activate() {
        isActive = true
        scheduleGrantUpdate { $0.isWriter || !$0.granted.isSuperset(of: $0.wanted) }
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

    /// A write limit doubles each time, but grows by at most this many bytes.
    private static let limitStep: UInt64 = 1 << 30
    /// A revocation is repeated only if it has been unconfirmed for this long.
    private static let repeatMilliseconds: UInt64 = 2000

    private var isShortOfCapabilities: Bool { table.count >= limits.totalCapabilities }

    var recallThreshold: Int { isShortOfCapabilities ? limits.fairShare : limits.recallAbove }

    func mayGetCapability(_ session: Session) -> Bool {
        session.inodes.count < (isShortOfCapabilities ? limits.fairShare : limits.capabilities)
    }

    /// Signs whether a client may write to an inode, for clients whose key is restricted to certain paths. The
    /// signature is part of the capability's id. So after a takeover, the new server can verify the permission that the
    /// client claims.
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
        let capability = Capability(
            of: session, on: inode, id: grant.id, mayWrite: mayWrite, omitting: limits.omittedRule)
        capability.restore(grant.rights.intersection(.all))
        capability.wanted = grant.wanted.intersection(.all)
        capability.isWriter = grant.rights.union(grant.wanted).overlaps(.writing)
        table.add(capability)
        if !grant.rights.overlaps([.cacheData, .read, .write]) { session.directories.insert(inode) }
    }

    /// Invalidates all directory entries that a client has cached. The client handles this before any later reply.
    func revokeCachedNames(of session: Session) throws {
        for number in session.directories.sorted() {
            guard let capability = table[number, session], capability.granted.contains(.cacheSize),
                try tree.inode(number)?.isDirectory == true
            else { continue }
            revoke(
                from: capability, keeping: capability.granted.subtracting([.cacheSize, .changeSize]),
                try view(of: number)
            )
        }
    }

    func dropCapability(on inode: InodeNumber, of session: Session) {
        guard let capability = table[inode, session] else { return }
        table.remove(capability)
        // Avoid loading the inode if nothing depends on it. If it is unlinked, `scanWork` will find it.
        if capability.isWriter || !table[inode].isEmpty || waiting[inode] != nil { wakeWaiters(inode) }
    }

    // MARK: Granting and revoking

    private func sharingPolicy(of view: InodeView, among holders: [Capability]) -> SharingPolicy {
        SharingPolicy(of: view.inode, among: holders, slice: timeSlices[view.number], now: now)
    }

    /// The rights that a client may keep.
    private func allowedRights(_ capability: Capability, _ view: InodeView, _ sharing: SharingPolicy) -> Rights {
        guard view.subvolume.state == .complete || view.subvolume.isRemoved && view.inode.isRegular else { return .pin }
        var rights = sharing.allowedRights(for: capability)
        for operation in waiting[view.number] ?? [] {
            rights.subtract(operation.withheldRights(view.number, from: capability.session))
        }
        if sessions.hasPendingDataWork(view.inode) { rights.subtract(.content) }
        if frozenSubvolumes.contains(view.subvolume.id) { rights.subtract(.changing) }
        return rights
    }

    /// The rights that a client can get now. It gets no `F` right while another `F` right is being revoked from it.
    private func grantableRights(_ capability: Capability, offered: Rights, _ view: InodeView, _ sharing: SharingPolicy)
        -> Rights
    {
        var useful = capability.wanted.union(offered).union(.shared).union(.reading), pending = capability.revoked
        if view.inode.isRegular {
            if useful.overlaps(.writing) || capability.granted.overlaps([.writing, .changeSize]) {
                useful.formUnion(.content)
            }
            if pending.overlaps(.content) { pending.formUnion(.content) }
        }
        if limits.omittedRule != .awaitConflictingRights {
            pending.formUnion(sharing.conflictingRights(for: capability))
        }
        return allowedRights(capability, view, sharing).intersection(useful).subtracting(pending)
    }

    /// The offset up to which a client may write. The limit is stored before it is granted, so the server can find all
    /// data of a client that has died.
    private func updateWriteLimit(for capability: Capability, with rights: Rights, _ view: inout InodeView) throws
        -> UInt64
    {
        let (token, inode) = (capability.session.record.token, view.inode)
        let isListed = inode.writers.contains(token)
        guard rights.contains(.write) else { return isListed ? inode.maxSize : 0 }
        // Ignore a size beyond the write limit. Such a size comes from `truncate`, which writes no data.
        let used = max(
            inode.size > inode.maxSize ? 0 : inode.size,
            capability.requestedLimit > inode.maxSize ? capability.requestedLimit : 0)
        let maxSize =
            2 * used < inode.maxSize
            ? inode.maxSize
            : max(inode.maxSize, FileLimits.roundUpToObjectSize(min(2 * used + 1, used + Self.limitStep)))
        if maxSize != inode.maxSize || !isListed {
            view.inode.version &+= 2
            try tree.setWriters(
                of: view.number, &view.inode, to: isListed ? inode.writers : inode.writers + [token], maxSize: maxSize)
        }
        capability.isWriter = true
        return maxSize
    }

    /// Issues a capability for an inode in a reply. `opens` are the rights that an open file needs. `forced` rights
    /// bypass the sharing policy, so the caller must have waited for conflicts.
    func issue(
        _ view: inout InodeView, to session: Session, mayWrite: Bool, opens: Rights = [], offered: Rights = [],
        forced: Rights = [], mayAdd: Bool = true
    ) throws {
        guard !view.isStub else { return }
        guard view.snapshot == nil else {
            return view.grant.rights = Rights.shared.union(view.inode.isRegular ? .reading : .cacheSize)
        }
        guard let capability = findOrAddCapability(on: view.number, of: session, mayWrite: mayWrite, mayAdd: mayAdd)
        else {
            return
        }
        capability.wanted.formUnion(opens)
        let holders = table[view.number]
        var added = grantableRights(capability, offered: offered, view, sharingPolicy(of: view, among: holders))
        added.subtract(capability.pages.withheld)
        // Withhold data rights until the client has the epoch barrier. This reply cannot carry the barrier; only
        // capability messages do.
        if view.inode.isRegular, session.barrier < barrier { added.subtract(Rights.content.subtracting(.cacheSize)) }
        let rights = capability.rights(adding: added, for: view.inode).union(forced)
        if view.inode.isDirectory { session.directories.insert(view.number) }
        // With an authoritative read-only capability, Linux would open the file for writing locally, and then wait
        // forever for `Fw`.
        let isAuthoritative =
            capability.mayWrite || !session.isLinux || !view.inode.isRegular || session.uniformAccess != nil
        if !isAuthoritative, capability.sequence > 0 { sendUpdate(capability, .grant, capability.granted, view) }
        capability.limit = try updateWriteLimit(for: capability, with: rights, &view)
        view.grant = capability.recordGrant(rights, for: view.inode)
        (view.grant.isAuthoritative, capability.replySequence) = (isAuthoritative, view.grant.sequence)
        if holders.count > 1 || !rights.isSuperset(of: capability.wanted.intersection(.content)) {
            scheduleGrantUpdate(view.number)
        }
    }

    private func findOrAddCapability(on inode: InodeNumber, of session: Session, mayWrite: Bool, mayAdd: Bool)
        -> Capability?
    {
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

    private func sendUpdate(
        _ capability: Capability, _ operation: CapabilityOperation, _ rights: Rights, _ view: InodeView
    ) {
        var view = view
        view.grant = capability.recordGrant(rights, for: view.inode)
        capability.session.barrier = barrier
        links.send(view.message(operation, barrier: barrier), over: capability.session.link)
    }

    private func revoke(from capability: Capability, keeping kept: Rights, _ view: InodeView) {
        precondition(kept.isSubset(of: capability.granted), "a revocation adds rights on \(view.number)")
        sendUpdate(capability, .revoke, kept, view)
        table.trackRevocation(of: capability, now: now)
        if capability.session.isStale { scheduler.addTask { [self] in didRevokeFromStale(capability) } }
    }

    /// Call it after a session was renewed. If libcephfs finishes a flush while it considers its session expired, it
    /// confirms the revocation only after another one.
    func repeatRevocations(to session: Session) {
        guard isActive, !session.isLinux else { return }
        let overdue = table.revoking.filter {
            $0.session === session && now >= $0.revokedSince + Self.repeatMilliseconds
        }
        for inode in overdue.map(\.inode).sorted() {
            perform { [self] _ in
                guard let capability = table[inode, session], !capability.revoked.isEmpty else { return }
                sendUpdate(capability, .revoke, capability.granted, try view(of: inode))
            }
        }
    }

    func scheduleGrantUpdate(where isAffected: (Capability) -> Bool) {
        for inode in table.inodes(where: isAffected) { scheduleGrantUpdate(inode) }
    }

    /// Queues `updateGrants`.
    func scheduleGrantUpdate(_ inode: InodeNumber) {
        guard isActive, underReview.insert(inode).inserted else { return }
        perform { [self] _ in
            try updateGrants(inode)
        } then: { [self] _ in
            underReview.remove(inode)
        }
    }

    /// Revokes the rights that clients must give up on an inode, and grants the rights that they want. The session
    /// `informed` gets a message even if its rights do not change.
    func updateGrants(_ number: InodeNumber, informing informed: Session? = nil) throws {
        precondition(isActive, "inode \(number) is reviewed before all clients have reconnected")
        var view = try view(of: number)
        let holders = table[number]
        try removeFinishedWriters(&view, holders)
        var sharing = sharingPolicy(of: view, among: holders)
        for capability in holders {
            let withheld = capability.pages.withheld
            let kept = capability.rights(
                within: allowedRights(capability, view, sharing).subtracting(withheld), for: view.inode)
            guard kept == capability.granted else {
                revoke(from: capability, keeping: kept, view)
                continue
            }
            let available = capability.session.isStale ? [] : grantableRights(capability, offered: [], view, sharing)
            let caching = capability.rights(adding: available, for: view.inode).intersection([.cacheData, .buffer])
            if capability.pages == .stale, caching.contains(.cacheData), capability.wanted.overlaps(.data) {
                dropPages(of: capability, byRevoking: caching, view)
                continue
            }
            // Do not grant `Xs` here, because only replies carry extended attributes.
            let rights = capability.rights(
                adding: available.subtracting(withheld.union(.cacheAttributes)), for: view.inode)
            let limit = try updateWriteLimit(for: capability, with: rights, &view)
            // A client drops an inode when it learns that no link is left.
            let needed = view.inode.links == 0 ? capability.wanted.union(.cacheLinks) : capability.wanted
            guard
                rights.subtracting(kept).overlaps(needed)
                    || capability.session === informed
                    || limit != capability.limit && rights.contains(.write)
            else { continue }
            capability.limit = limit
            assert(
                limits.omittedRule != nil || !table.conflicts(with: rights.subtracting(kept), for: capability),
                "\(rights) conflicts with another client on \(number)")
            sharing.recordGrant(rights.subtracting(capability.held))
            sendUpdate(capability, .grant, rights, view)
        }
        if sharing.needsTimeSlices || !timeSlices.isEmpty { advanceTimeSlices(on: number, sharing) }
        didReview(view)
    }

    /// Invalidates a Linux client's page cache by granting `Fc` and revoking it at once. The client has neither `Fr`
    /// nor `Fw` in between, so it cannot use the stale pages.
    private func dropPages(of capability: Capability, byRevoking caching: Rights, _ view: InodeView) {
        let kept = capability.granted.subtracting(.content)
        sendUpdate(capability, .grant, kept.union(caching), view)
        revoke(from: capability, keeping: kept, view)
        capability.pages = .dropping
    }

    private func advanceTimeSlices(on number: InodeNumber, _ sharing: SharingPolicy) {
        guard timeSlices[number]?.isRunning != true else { return }
        guard sharing.needsTimeSlices else { return timeSlices[number] = nil }
        var slice = timeSlices[number] ?? TimeSlice(isForWriters: sharing.isWritersSlice)
        slice.isRunning = table[number].allSatisfy { $0.held == $0.granted }
        timeSlices[number] = slice
        guard slice.isRunning else { return }
        after(milliseconds: slice.milliseconds) { [self] in
            timeSlices[number] = table[number].isEmpty ? nil : slice.next
            scheduleGrantUpdate(number)
        }
    }

    /// Removes sessions from the inode's `writers` once they have released `Fw`. By then they have reported the file's
    /// size. If a crash loses this change, the only cost is an unnecessary size recovery.
    private func removeFinishedWriters(_ view: inout InodeView, _ holders: [Capability]) throws {
        let writers = view.inode.writers.filter { token in
            guard let session = sessions[token: token] else { return sessions.isLostWriter(token) }
            return holders.contains { $0.session === session && $0.held.union($0.wanted).overlaps(.writing) }
        }
        guard writers.count < view.inode.writers.count else { return }
        let inode = view.inode, isExact = writers.isEmpty && !inode.needsTruncation
        let maxSize = isExact ? min(inode.maxSize, FileLimits.roundUpToObjectSize(inode.size)) : inode.maxSize
        try store.withLazyCommit { try tree.setWriters(of: view.number, &view.inode, to: writers, maxSize: maxSize) }
    }

    // MARK: Waiting operations

    /// Throws `Blocked` until clients have released these rights. An operation that needs `F` rights also waits for a
    /// pending truncation or size recovery.
    func require(_ requirements: Operation.Requirement..., for operation: Operation) throws {
        var isBlocked = false
        for requirement in requirements {
            if requirement.fromAll.union(requirement.fromOthers).overlaps(.content),
                let inode = try tree.inode(requirement.inode),
                sessions.hasPendingDataWork(inode)
            {
                isBlocked = true
            }
            for capability in table[requirement.inode] {
                let asked =
                    capability.session === operation.session
                    ? requirement.fromAll : requirement.fromAll.union(requirement.fromOthers)
                if capability.held.overlaps(asked) { isBlocked = true }
            }
        }
        if isBlocked { try block(operation, on: requirements) }
    }

    /// Parks an operation. It runs again when a client releases rights on these inodes, or another operation stops
    /// waiting for them.
    private func block(_ operation: Operation, on requirements: [Operation.Requirement]) throws -> Never {
        precondition(!operation.isFinished, "a finished operation waits for capabilities")
        for requirement in requirements {
            if !operation.requirements.contains(where: { $0.inode == requirement.inode }) {
                waiting[requirement.inode, default: []].append(operation)
            }
            if !operation.requirements.contains(requirement) { operation.requirements.append(requirement) }
            scheduleGrantUpdate(requirement.inode)
        }
        throw Operation.Blocked()
    }

    /// Stops withholding the rights that an operation has waited for.
    func clearRequirements(of operation: Operation) {
        for requirement in operation.requirements {
            waiting[requirement.inode]?.removeAll { $0 === operation }
            if waiting[requirement.inode]?.isEmpty == true { waiting[requirement.inode] = nil }
            wakeWaiters(requirement.inode)
        }
        operation.requirements = []
    }

    /// Retries the operations that are blocked on an inode. Then grants clients the rights that are still available.
    func wakeWaiters(_ inode: InodeNumber) {
        for operation in waiting[inode] ?? [] { scheduler.enqueue(operation) }
        scheduleGrantUpdate(inode)
    }

    /// Blocks a listing until the client can get `Fs` on the directory. libcephfs caches a listing even without `Fs`,
    /// and would then miss later changes. Operations that are already waiting to change the directory run first.
    func prepareListing(of directory: InodeNumber, for operation: Operation, of session: Session) throws {
        guard mayGetCapability(session) || session.inodes.contains(directory) else { throw FileError(EMFILE) }
        let requirement = Operation.Requirement(inode: directory, fromOthers: .changeSize)
        if waiting[directory]?.contains(where: { $0.withheldRights(directory, from: session).contains(.cacheSize) })
            == true
        {
            try block(operation, on: [requirement])
        }
        try require(requirement, for: operation)
    }

    // MARK: Subvolumes

    /// Revokes all rights to change files in a subvolume, until `thaw`. Returns the inodes on which clients hold such
    /// rights.
    func freeze(_ id: UInt32) -> [InodeNumber] {
        frozenSubvolumes.append(id)
        let inodes = table.inodes { $0.held.overlaps(.changing) && tree.subvolumeID(of: $0.inode) == id }
        for inode in inodes { scheduleGrantUpdate(inode) }
        return inodes
    }

    func thaw(_ id: UInt32) {
        guard let index = frozenSubvolumes.firstIndex(of: id) else {
            preconditionFailure("subvolume \(id) is not frozen")
        }
        frozenSubvolumes.remove(at: index)
        scheduleGrantUpdate { $0.wanted.overlaps(.changing) && tree.subvolumeID(of: $0.inode) == id }
    }

    /// Tells clients that the inodes of a removed subvolume are unlinked, so that they drop them.
    func announceRemoval(of id: UInt32) {
        for inode in table.inodes(where: { tree.subvolumeID(of: $0.inode) == id }) {
            perform { [self] _ in
                for holder in table[inode] { try updateGrants(inode, informing: holder.session) }
            }
        }
    }

    /// Sends changed quotas and usage to the clients of each subvolume.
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
            guard let capability = table[release.inode, session], capability.hasSameSerial(release.id) else {
                continue
            }
            confirm(capability, release.kept, asOf: release.sequence)
            if waiting[release.inode] != nil { wakeWaiters(release.inode) }
        }
    }

    func apply(_ release: CapabilityRelease, of session: Session) {
        guard let capability = table[release.inode, session], capability.hasSameSerial(release.id) else { return }
        guard Capability.isLater(capability.replySequence, than: release.sequence) else {
            return dropCapability(on: release.inode, of: session)
        }
        // The release raced with a reply that issued the capability again.
        confirm(capability, [], asOf: release.sequence)
        wakeWaiters(release.inode)
    }

    func apply(_ update: CapabilityUpdate, of session: Session) throws {
        // Clients flush all changes before a snapshot is taken, so a snapshot flush needs only an acknowledgement.
        guard update.operation != .snapshotFlush else {
            return links.send(update.acknowledgement(barrier: barrier), over: session.link)
        }
        let capability = table[update.inode, session]
        if !update.dirty.isEmpty {
            do {
                if capability?.mayWrite ?? session.uniformAccess?.contains(.write) ?? false {
                    try tree.transaction { try applyFlush(update, of: session) }
                }
            } catch let error as FileError where error.errno == ESTALE {
                // The file was deleted with its subvolume.
            }
            links.send(update.acknowledgement(barrier: barrier), over: session.link)
        }
        guard let capability, capability.hasSameSerial(update.grant.id) else { return }
        confirm(capability, update.grant.rights, asOf: update.grant.sequence)
        // If the update raced with a reply, the client might have reopened the file. In that case, keep the previously
        // wanted rights too.
        let wanted = update.grant.wanted.intersection(.all)
        capability.wanted =
            update.grant.issueSequence == capability.replySequence ? wanted : capability.wanted.union(wanted)
        // Only writers request a limit. Other clients echo the current one.
        if wanted.overlaps(.writing) {
            capability.requestedLimit = min(update.grant.limit, CephMetadataMap.fileSizeLimit)
        }
        wakeWaiters(update.inode)
    }

    private func applyFlush(_ update: CapabilityUpdate, of session: Session) throws {
        guard try sessions.completion(.flush, of: session, tid: update.tid) == nil else { return }
        let isOutdated = table[update.inode, session]?.predatesResize(update.grant.sequence) == true
        let (reported, dirty) = (update.fields, update.dirty.subtracting(isOutdated ? .content : []))
        try tree.update(update.inode) { inode in
            (inode.changed, inode.changeCount) = (
                max(inode.changed, reported.changed), max(inode.changeCount, reported.changeCount)
            )
            if dirty.overlaps([.write, .changeSize]), inode.isRegular {
                inode.size = max(inode.size, min(reported.size, CephMetadataMap.fileSizeLimit))
                // After a takeover, a flush can arrive when the client is no longer listed as a writer.
                if dirty.contains(.write), !inode.writers.contains(session.record.token) {
                    inode.maxSize = max(inode.maxSize, FileLimits.roundUpToObjectSize(inode.size))
                }
            }
            if dirty.contains(.changeSize), Capability.isLater(reported.timeWarp, than: inode.timeWarp) {
                (inode.modified, inode.accessed, inode.timeWarp) = (
                    reported.modified, reported.accessed, reported.timeWarp
                )
            } else if dirty.overlaps([.write, .changeSize]), reported.timeWarp == inode.timeWarp {
                inode.modified = max(inode.modified, reported.modified)
                inode.accessed = max(inode.accessed, reported.accessed)
            }
            if dirty.contains(.changeOwner) {
                (inode.uid, inode.gid, inode.created) = (reported.uid, reported.gid, reported.created)
                inode.mode = inode.type | reported.mode & 0o7777
            }
        }
        try sessions.recordCompletion(
            .flush, of: session, tid: update.tid, oldest: update.oldestFlush, result: update.inode)
    }
}
