import Glibc
import NIOCore
import Protocol
import RADOS
import Storage
import Synchronization
import Wire

/// An open image of a connected cluster: the data path and a watch, on the cluster's event loop.
///
/// While it is open, its header has a watch, so that the image cannot be removed. The watch is renewed on a timer, and
/// whenever the cluster may have forgotten it. A client that resizes the image or makes a snapshot of it notifies us,
/// and waits until we have applied the change. Every renewal also checks the header, in case we have missed a message.
/// The first change takes the image over from the client that changed it before.
///
/// All operations are called on the loop. `Image` describes their guarantees. `@unchecked Sendable` relies on that.
public final class ImageSession<Reply: ImageReply>: ImageObjects, ReplyReceiver, @unchecked Sendable {
    /// The opened image and its pools. When the image is moved, another one replaces it.
    struct Backing: Sendable {
        /// The image as it was when it was opened.
        var info: ImageInfo
        var snapshot: ImageSnapshot?
        /// The client instance, which is also the cookie of its watch.
        var cookie: UInt64
        /// The pool handles of this session's client instance and of the connection's own instance.
        var pool: RADOSPool
        var connection: RADOSPool
        /// The data pool, if it differs from the image's pool.
        var data: RADOSPool?
        var ancestorPools: [RADOSPool]

        /// Removes the watch of an image that will not be used after all.
        func unwatch() async {
            await SessionRegistry(ImageStore(pool: pool)).unwatch(info, cookie: cookie, atSnapshot: snapshot != nil)
        }
    }
    private let lockedBacking: Mutex<Backing>
    var backing: Backing { lockedBacking.withLock { $0 } }
    /// The image as it was when it was opened.
    public var info: ImageInfo { backing.info }
    /// The images in the same pool and namespace.
    public var images: Images { Images(store) }
    package var store: ImageStore { ImageStore(pool: connection) }
    /// The image's pool, through the connection's own client instance.
    public var connection: RADOSPool { backing.connection }
    private var pool: RADOSPool { backing.pool }
    /// The event loop on which everything here runs.
    public let loop: any EventLoop
    var image: Image<ImageSession<Reply>, Reply>!
    private var channel: PoolChannel!
    /// The channel to the data pool, if that differs from the image's pool.
    private var dataChannel: PoolChannel?
    /// The channels to a clone's ancestors.
    private var layers: [PoolChannel] = []
    private var parentCache: ParentCache?
    /// Set while a clone reads through `parentCache`.
    private var cachedLayers: CachedLayers?
    var cookie: UInt64 { backing.cookie }
    /// The image that replaces this one, while the old one is being closed.
    var next: Backing?
    private let receiver: @Sendable (ImageSession) -> any ReplyReceiver
    /// Set once this session is blocklisted. True if the reason is that another client took the image while we were
    /// unresponsive.
    private var replacement: EventLoopFuture<Bool>?
    private var wasReplaced = false
    /// True if the OSDs have refused this session for its address, and not for its client instance.
    private var wasAddressBlocked = false
    let user: ImageUser
    /// The users of the image through this session, as the header lists them.
    var users: SessionUsers
    let report: @Sendable (OwnershipEvent) -> Void
    private var renewal: RepeatedTask?
    private(set) var closing: EventLoopPromise<Void>?
    /// The watch was removed, and no other image replaces this one.
    private var hasEnded = false
    private var leftAt: UInt64 = 0
    private var wasDropped = false
    /// Called on the loop whenever a notification reports a change to the image.
    public var onChangeNotice: (() -> Void)?
    /// Called on the loop to carry out a librbd command while this session owns the image. Without it, such commands
    /// are refused.
    package var onCommand: ((DelegatedCommand) -> Void)?
    /// Called on the loop to list or to drop the clients that use this session.
    package var onClientRequest: ((ClientRequest) -> ServedClients)?
    /// Called on the loop when this session has lost the image, or was refused it.
    package var onLoss: (() -> Void)?
    /// Called on the loop when the block device has switched to a newer connection. Writes on this one then fail.
    package var onSuperseded: (() -> Void)?
    /// Called on the loop when the size, the ownership or the attachments may have changed, or the image is gone.
    package var onStateChange: (() -> Void)?
    /// Lists the data objects of the image; nil if that is not worthwhile. Without it, every discard is sent.
    package var objectLister: (@Sendable (ImageStore, ImageInfo) async -> [UInt64]?)?
    /// The Ceph client that most recently announced that it took the image.
    private var announcedOwner: UInt64?
    /// Set once a mirrored image has needed a vote.
    private var poll: SharedPoll?

    /// Opens an image of `pool`, or a snapshot of it, and watches it. Throws ENOENT when it does not exist or is being
    /// removed. Throws EBUSY while it is being rolled back, or if it belongs to another client and `user` does not take
    /// it over.
    ///
    /// `receiver` returns the object that receives replies and passes them on to the image. If that is a separate class
    /// for one kind of `Reply`, the compiler can specialise the reply path, which it cannot do for the generic image
    /// itself. `report` is called on the loop when the image was taken from another client, and when changes fail
    /// because it belongs to another.
    public static func open(
        _ name: Name, at snapshot: Name? = nil, in pool: RADOSPool, for user: ImageUser = ImageUser(),
        report: @escaping @Sendable (OwnershipEvent) -> Void = { _ in },
        receiver: @escaping @Sendable (ImageSession) -> any ReplyReceiver = { $0 }
    ) async throws(RBDError) -> ImageSession {
        // Each session is a separate client instance, and uses the same number as its watch cookie. So it can be
        // blocklisted while the connection's other sessions continue.
        let cookie = ClientLimits.randomNumber()
        let handleRecord = OpenHandleRecord(
            client: cookie, mayHaveWritten: false, peers: SessionUsers(user.peer).listedInHeader,
            attachment: user.pathAttachment, sharedDevice: user.sharedDevice)
        let opened = try await resolveAndWatch(
            name, at: snapshot, in: pool, cookie: cookie, as: handleRecord, by: user.actor)
        if user.yields, user.checksForUsers, opened.snapshot == nil {
            let store = ImageStore(pool: opened.connection)
            do throws(RBDError) {
                try await ImageClients(store).requireNoUsers(of: opened.info, but: cookie, for: user)
            } catch {
                await opened.unwatch()
                throw error
            }
        }
        do {
            return try await pool.loop.submit {
                ImageSession(opened, for: user, report: report, receiver: receiver)
            }.get()
        } catch {
            await opened.unwatch()
            let label = ImageStore(pool: opened.pool).displayName(name)
            throw RBDError(errno: Errno.timedOut, "image '\(label)' cannot be opened: \(error)")
        }
    }

    /// Watches the image that a name resolves to.
    static func resolveAndWatch(
        _ name: Name, at snapshot: Name?, in pool: RADOSPool, cookie: UInt64, as handleRecord: OpenHandleRecord,
        by actor: ImageActor = .user
    ) async throws(RBDError) -> Backing {
        var (connection, name) = (pool, name)
        // During a migration, the snapshots may belong to the image with the other name.
        if snapshot != nil {
            let leading = try await resolveImage(to: name, in: pool, as: actor)
            (connection, name) = (leading.0, leading.1.name)
        }
        let store = ImageStore(pool: connection.forInstance(cookie)).acting(as: actor)
        let (info, found) = try await SessionRegistry(store).watch(
            name, at: snapshot, cookie: cookie, as: handleRecord.encoded)
        do {
            if info.header.move != nil, snapshot == nil {
                let (other, leading) = try await resolveImage(to: name, in: connection, as: actor)
                // The new image may have just taken the name. Only its id distinguishes it from the old one, whose data
                // is being removed.
                if leading.id != info.id {
                    await SessionRegistry(store).unwatch(info, cookie: cookie, atSnapshot: snapshot != nil)
                    return try await resolveAndWatch(
                        leading.name, at: nil, in: other, cookie: cookie, as: handleRecord, by: actor)
                }
            }
            var data: RADOSPool?
            if let id = info.header.dataPool {
                data = try await connection.sibling(id, namespace: connection.namespace).forInstance(cookie)
            }
            var ancestorPools: [RADOSPool] = []
            for layer in info.layers {
                // Ancestors are read through the same client instance. Once blocklisted, it must not read parent blocks
                // that the clone may have overwritten since.
                ancestorPools.append(
                    try await connection.sibling(layer.pool, namespace: layer.namespace).forInstance(cookie))
            }
            return Backing(
                info: info, snapshot: found, cookie: cookie, pool: connection.forInstance(cookie),
                connection: connection, data: data,
                ancestorPools: ancestorPools)
        } catch {
            await SessionRegistry(store).unwatch(info, cookie: cookie, atSnapshot: snapshot != nil)
            if let error = error as? RBDError { throw error }
            throw RBDError(errno: Errno.timedOut, "image '\(store.displayName(name))' cannot be opened: \(error)")
        }
    }

    private init(
        _ opened: Backing, for user: ImageUser, report: @escaping @Sendable (OwnershipEvent) -> Void,
        receiver: @escaping @Sendable (ImageSession) -> any ReplyReceiver
    ) {
        lockedBacking = Mutex(opened)
        self.user = user
        users = SessionUsers(user.peer)
        self.report = report
        self.receiver = receiver
        loop = opened.pool.loop
        activateBacking(opened)
        renewal = loop.scheduleRepeatedTask(
            initialDelay: Self.delayUntilRenewal(opened.pool.connection), delay: Self.period
        ) {
            [weak self] _ in self?.image.keepWatch()
        }
    }

    /// Sends all requests to this image from now on.
    private func activateBacking(_ opened: Backing) {
        lockedBacking.withLock { $0 = opened }
        image = Image(opened.info, cookie: cookie, snapshot: opened.snapshot, objects: self)
        image.requireOwnership(as: ownerEntry(as: cookie), attachment: user.attachment)
        if let number = user.pathAttachment { image.becomePath(of: number, opened.info.header) }
        if user.reopens { image.allowReopening() }
        let receiver = receiver(self)
        channel = opened.pool.channel(for: receiver)
        dataChannel = opened.data?.channel(for: receiver)
        layers = opened.ancestorPools.map { $0.channel(for: receiver) }
        channel.listen(cookie: cookie, on: opened.info.headerObject) { [weak self] event in
            self?.handleWatchUpdate(event)
        }
        attachParentCache()
    }

    /// Reads the ancestors through this cache from now on. Call this once, on the loop.
    package func useParentCache(_ cache: ParentCache) {
        parentCache = cache
        attachParentCache()
        // Hits need a renewed watch.
        if cachedLayers != nil, cache.isEnabled { image.renew() }
    }

    private func attachParentCache() {
        guard let parentCache, !layers.isEmpty else { return }
        cachedLayers = CachedLayers(of: self, cache: parentCache, receiver: receiver(self))
    }

    private static var now: UInt64 { UInt64(ImageStore.systemTime().seconds) }
    private static var period: TimeAmount { .milliseconds(Int64(ImageLimits.renewalMilliseconds)) }

    /// All images of a connection renew their watches at the same moment, so that the daemons wake up once for all of
    /// them. Other connections use other moments.
    private static func delayUntilRenewal(_ connection: UInt64) -> TimeAmount {
        let period = UInt64(period.nanoseconds)
        return .nanoseconds(Int64(period - (NIODeadline.now().uptimeNanoseconds + connection % period) % period))
    }

    /// The owner entry in the header while this client instance owns the image.
    func ownerEntry(as cookie: UInt64) -> ImageOwner {
        guard user.rule == .alone else { return .shared }
        let name = user.peer.isEmpty ? pool.clientName : "\(pool.clientName)\(ImageOwner.separator)\(user.peer)"
        return ImageOwner(client: cookie, name: name, seat: user.seat)
    }

    /// The current size of the image in bytes.
    public var size: UInt64 { image.size }
    /// The snapshot that is read; nil for the image itself.
    public var snapshot: SnapID? { image.snapshot?.id }
    /// The same, from any thread.
    package var openedSnapshot: SnapID? { backing.snapshot?.id }
    /// True while the OSDs refuse the client's key for the image, or for the one that has replaced it.
    package var lacksAccess: Bool {
        image.tracker.handover?.errno == Errno.notPermitted || image.tracker.isWatchRefused
    }
    /// True if this client has lately lacked the rights or the links for the image's requests, which others may have.
    package var isUnfitToServe: Bool {
        channel.isCutOff || dataChannel?.isCutOff == true || layers.contains(where: \.isCutOff)
            || image.lastKeyRefusal.map { now &- $0 < ImageLimits.keyRefusalNanoseconds } == true
    }
    /// The client instance that owns the image, as far as it is known.
    package var knownOwner: UInt64? { image.knownOwner }
    /// True once the image was found to be removed, or was moved to a pool or namespace that this client cannot use.
    /// Every operation then fails.
    public var isRemoved: Bool { image.isRemoved || image.tracker.handover.map { $0.errno != 0 } ?? false }
    /// True once another client has taken over the image. This handle does not change it any more.
    public var isDisplaced: Bool { image.isDisplaced || wasReplaced }
    /// True if this session is blocklisted for a reason other than a takeover by another client.
    public func isShutOut() async -> Bool { await checkWhetherDisplaced() == false }

    /// True once the blocklist's entry for the address of this session has ended, and nobody has fenced it meanwhile. Its
    /// clients may then continue in a new session.
    package func hasOutlastedBlockedAddress() async -> Bool {
        guard await isShutOut(), (try? await loop.submit { [self] in wasAddressBlocked }.get()) == true,
            let header = try? await store.header(of: info.id, info.name),
            header.lastRollback == info.header.lastRollback
        else { return false }
        return await !connection.isBlocklisted(cookie)
    }

    /// Whether another client took the image while we were unresponsive; nil if this session is not blocklisted.
    private func checkWhetherDisplaced() async -> Bool? {
        try? await loop.flatSubmit { [self] () -> EventLoopFuture<Bool?> in
            guard let replacement else { return loop.makeSucceededFuture(nil) }
            return replacement.map { .some($0) }
        }.get()
    }

    /// True while no other client changes the image, see `Image.isOnlyWriter`.
    public var isOnlyWriter: Bool { image.isOnlyWriter }
    /// Nanoseconds since a write was last refused for lack of ownership; nil if none was.
    package var timeSinceRefusal: UInt64? { image.lastRefusal.map { now &- $0 } }
    package var longestWait: ImageWait? { image.longestWait }
    /// The I/O statistics since the image was opened.
    public var statistics: ImageStatistics { image.statistics }
    /// The slowest request of the last minutes.
    public var slowestRequest: SlowRequest? { image.slow.first }
    /// The number of operations in flight.
    public var outstanding: Int { image.outstanding }

    /// Sets whether changes may use the reserve of a full pool.
    package func useReserve(_ isAllowed: Bool) { image.usesReserve = isAllowed }

    /// See `Image.withPriorWait`.
    public func withPriorWait(limits: UInt64, _ body: () -> Void) { image.withPriorWait(limits: limits, body) }

    /// See `Image.read`.
    public func read(offset: UInt64, length: Int, reply: Reply) {
        image.read(offset: offset, length: length, reply: reply)
    }

    /// See `Image.write`.
    public func write(offset: UInt64, data: Bytes, reply: Reply) {
        image.write(offset: offset, data: data, reply: reply)
    }

    /// See `Image.discard`.
    public func discard(offset: UInt64, length: UInt64, reply: Reply) {
        image.discard(offset: offset, length: length, reply: reply)
    }

    /// See `Image.writeZeroes`.
    public func writeZeroes(offset: UInt64, length: UInt64, keepsSpace: Bool, reply: Reply) {
        image.writeZeroes(offset: offset, length: length, keepsSpace: keepsSpace, reply: reply)
    }

    /// See `Image.ask`.
    public func ask(_ query: ImageQuery, offset: UInt64, length: UInt64, isOne: Bool, reply: Reply) {
        image.ask(query, offset: offset, length: length, isOne: isOne, reply: reply)
    }

    /// See `Image.flush`.
    public func flush(reply: Reply) { image.flush(reply: reply) }

    /// Ends the operations that are no longer awaited, except changes that an OSD may have received.
    package func cancelAbandonedRequests() {
        guard closing == nil else { return }
        image.cancelAbandonedRequests()
        // The end of one request may start the next.
        while ([channel, dataChannel].compactMap(\.self) + layers).contains(where: {
            $0.cancel(where: image.abandonedTokens())
        })
            || image.isAbandoned && cachedLayers?.cancelReads() == true
        {
            image.absentObjects.forget()
        }
    }

    /// Removes the watch. Every operation must have been answered, and the handle must not be used afterwards. If the
    /// cluster does not answer within `ClientLimits.administrativeSeconds`, this stops waiting, and the watch expires
    /// later. A client that has not disconnected cleanly may come back, so the image remains reserved for it.
    public func close(tookLeave: Bool = true) async { await close(tookLeave: tookLeave, wasDropped: false) }

    /// With `wasDropped`, the connection was closed on purpose, and the image is not reserved for its client.
    package func close(tookLeave: Bool, wasDropped: Bool) async {
        try? await loop.flatSubmit { [self] in
            if let closing { return closing.futureResult }
            let promise = loop.makePromise(of: Void.self)
            closing = promise
            renewal?.cancel()
            renewal = nil
            let limit = loop.scheduleTask(in: .seconds(ClientLimits.administrativeSeconds)) { [self] in
                // Also cancel the opening of an image that was about to replace this one.
                next = nil
                image.abandon()
                closed()
            }
            promise.futureResult.whenComplete { _ in limit.cancel() }
            (leftAt, self.wasDropped) = (tookLeave ? 0 : Self.now, wasDropped)
            if hasEnded { promise.succeed(()) } else { image.close(leftAt: leftAt, wasDropped: wasDropped) }
            return promise.futureResult
        }.get()
        if !user.seat.isEmpty, tookLeave { try? await FormerNames(store).forget(cookie, ofHeader: info.id, info.name) }
        // A blocklisted client instance cannot update the header, so the connection's own instance records the close.
        if !user.seat.isEmpty, await checkWhetherDisplaced() == true {
            let key = ImageNaming.displacedKey(user.seat)
            let steps: [ObjectOperation] =
                tookLeave
                ? [.assertExists, .removeOmap(keys: [key])]
                : [
                    .tryWhenFull, .assertExists, .compareOmap(key: key, expected: ImageNaming.number(0)),
                    .setOmap(entries: [KeyValue(key, ImageNaming.number(Self.now))]),
                ]
            _ = try? await connection.perform(steps, on: info.headerObject)
        }
    }

    // MARK: Effects of the image

    public func submit(
        _ steps: [ObjectOperation], on object: ObjectName, scope: SnapshotScope, token: UInt64, isUrgent: Bool
    ) {
        if let dataChannel, ImageNaming.isOfData(object) {
            dataChannel.submit(steps, on: object, scope: scope, token: token, isUrgent: isUrgent)
        } else {
            channel.submit(steps, on: object, scope: scope, token: token, isUrgent: isUrgent)
        }
    }

    public func submit(
        _ steps: [ObjectOperation], on object: ObjectName, ofLayer layer: Int, scope: SnapshotScope, token: UInt64
    ) {
        if cachedLayers?.reader.submit(steps, on: object, ofLayer: layer, token: token) == true { return }
        layers[layer].submit(steps, on: object, scope: scope, token: token)
    }

    public var hasRoom: Bool { dataChannel?.hasRoom ?? channel.hasRoom }

    /// This clock also runs while the host is suspended, so that a vote of the mirror expires meanwhile.
    public var now: UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_BOOTTIME, &time)
        return UInt64(truncatingIfNeeded: time.tv_sec &* 1_000_000_000 &+ time.tv_nsec)
    }

    public func sizeChanged(to size: ByteCount) {}

    public func headerApplied() { onStateChange?() }

    public func imageRemoved() { onStateChange?() }

    public func ownership(_ event: OwnershipEvent) {
        onLoss?()
        onStateChange?()
        guard event == .shutOut else { return report(event) }
        // Only another client instance can ask who has the image now.
        let (store, info, own) = (ImageStore(pool: connection), info, image.tracker.ownership.ownEntry)
        let found = loop.makeFutureWithTask { [connection, cookie] in
            let header = try? await store.header(of: info.id, info.name)
            var isListed = await connection.isBlocklisted(cookie)
            if !isListed, header != nil {
                _ = await connection.hasNewestMap()
                isListed = await connection.isBlocklisted(cookie)
            }
            return (header, isListed)
        }
        replacement = found.map { [self] header, isListed in
            let owner = header?.owner
            wasAddressBlocked = !isListed
            wasReplaced = owner != nil && owner != own || header?.attachments.allowWrites(of: user.attachment) == false
            // If the image was closed in the meantime, it can be opened again.
            if wasReplaced || closing == nil { report(wasReplaced ? .lost(to: owner) : event) }
            return wasReplaced
        }
    }

    func makeClaimant() -> Claimant {
        // Include the announced owner, because Ceph clients do not wait until this session has read the header.
        let known = user.yields ? [backing.info.header.knownOwner] : [image.knownOwner, announcedOwner]
        let isOpen = !image.tracker.hasExclusiveLock
        var claimant = Claimant(
            image.tracker.ownership.ownEntry, attachment: user.attachment, connection: user.connection, now: Self.now,
            hasEnded: user.hasEnded, isUnreported: { !isOpen && !known.contains($0.client) })
        claimant.sharedDevice = user.sharedDevice
        return claimant
    }

    public func takeOver() {
        let peers = users.present
        let (claimant, host, opened) = (makeClaimant(), user.pathHost, info)
        let (store, id, cookie, loop) = (ImageStore(pool: pool), info.id, cookie, loop)
        Task { [weak self] in
            var former: ImageOwner?
            let end: Takeover.End
            if let host {
                end = await PathTakeoverShell(store, opened, cookie: cookie).takeOver(
                    as: claimant, peers: peers, for: host)
            } else {
                let takeover = Takeover(claimant, cookie: cookie, peers: peers)
                end = await TakeoverShell(store).takeOver(id, takeover, former: { former = $0 }) { [weak self] in
                    self != nil
                }
            }
            loop.execute { [weak self, former] in
                // The image may have been moved or reopened in the meantime.
                guard let self, info.id == id, self.cookie == cookie else { return }
                if let former { report(.taken(from: former)) }
                if end == .superseded { onSuperseded?() }
                image.takeoverEnded(end)
                onStateChange?()
                users.listedInHeader = peers
                updateUsersInHeader()
            }
        }
    }

    public func held(by holder: Bytes) {
        loop.assumeIsolated().scheduleTask(in: .milliseconds(Int64(ImageLimits.holdMilliseconds))) { [weak self] in
            guard let self else { return }
            if image.isBeingMoved { return revokeExpiredHold(holder) }
            guard image.endHold(by: holder) else { return }
            // Remove the expired hold from the header. Otherwise, the next client that opens the image would wait for
            // the same timeout.
            let (connection, header) = (self.connection, self.info.headerObject)
            Task {
                _ = try? await connection.perform(
                    [.compareOmap(key: ImageNaming.hold, expected: holder), .removeOmap(keys: [ImageNaming.hold])],
                    on: header)
            }
        }
    }

    public func askVoters() -> Bool {
        guard let term = image.termToConfirm else { return false }
        poll = poll ?? SharedPoll.of(connection)
        poll?.requestVote(term) { [weak self, loop, cookie] vote in
            // Ignore a vote that was requested before the image was reopened, because the lease counts from the
            // request.
            loop.execute { [weak self] in if self?.cookie == cookie { self?.image.voted(vote) } }
        }
        return true
    }

    public func listObjects(_ listing: UInt64) {
        guard let objectLister else { return }
        let (opened, loop) = (backing, loop)
        Task { [weak self] in
            guard let numbers = await objectLister(ImageStore(pool: opened.connection), opened.info) else { return }
            loop.execute { [weak self] in
                guard let self, info.id == opened.info.id, cookie == opened.cookie else { return }
                image.handleObjectListing(numbers, by: listing)
            }
        }
    }

    public func closed() {
        channel.stopListening(cookie: cookie)
        channel.close()
        dataChannel?.close()
        for layer in layers { layer.close() }
        cachedLayers?.close()
        cachedLayers = nil
        guard let next else {
            hasEnded = true
            closing?.succeed(())
            return
        }
        let old = image!
        self.next = nil
        activateBacking(next)
        image.resume(for: old, header: next.info.header)
        image.renew()
        // The user of the image has left in the meantime.
        if closing != nil { image.close(leftAt: leftAt, wasDropped: wasDropped) }
    }

    // MARK: Events of the channel

    public func received(_ reply: OperationReply, token: UInt64) { image.received(reply, token: token) }

    private func handleWatchUpdate(_ event: WatchUpdate) {
        switch event {
        case .told(.notification(let number, _, ImageNaming.statisticsWanted)):
            image.statisticsWanted(notification: number)
        case .told(.notification(let number, _, ImageNaming.slowRequestsWanted)):
            image.slowRequestsWanted(notification: number)
        case .told(.notification(let number, _, ImageNaming.parentLosesData)):
            image.parentLosesData(notification: number)
        case .told(.notification(let number, let notifier, let payload)):
            if let request = ClientRequest(payload) {
                var served = onClientRequest?(request) ?? ServedClients()
                served.snapshot = snapshot
                return image.tracker.watch.isClosing ? () : image.acknowledge(number, served.encoded)
            }
            switch CephNotice(payload) {
            case .lockRequested?:
                _ = onClientRequest?(.dropDead)
                return handleLockRequest(notification: number)
            case .operation?: return handleDelegatedCommand(payload, notification: number)
            case .lockAcquired?: announcedOwner = notifier
            default: break
            }
            image.headerChanged(notification: number)
            onChangeNotice?()
        case .told(.disconnected), .forgotten: image.renew()
        }
    }
}
