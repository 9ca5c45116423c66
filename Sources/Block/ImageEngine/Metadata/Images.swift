import Protocol
import RADOS
import Storage
import Wire

/// The information about an image that is available without opening it.
public struct ImageInfo: Hashable, Sendable {
    /// The image's name.
    public var name: Name
    /// The image id, which is part of the object names.
    public var id: String
    /// The contents of the image's header.
    public var header: ImageHeader
    /// The image's ancestors, the nearest first. Set only for an image that is being opened.
    public internal(set) var layers: [ImageLayer] = []
    /// The job of the mirror for which the image is being opened, if any.
    var mirrorWorker: UInt64?

    /// The object that clients watch while they have the image open.
    public var headerObject: ObjectName { ImageNaming.header(id) }
    /// The object that holds the byte at this image offset.
    package func object(at position: UInt64) -> ObjectName {
        ImageNaming.dataObject(
            prefix: Array(header.objectPrefix.utf8), number: header.layout.locate(of: position).object)
    }

    package init(name: Name, id: String, header: ImageHeader) {
        self.name = name
        self.id = id
        self.header = header
    }
}

/// The layout of a new image.
public struct ImageOptions: Hashable, Sendable {
    /// The mapping of image offsets to objects.
    public var layout: ImageLayout
    /// The data pool; nil for the image's own pool.
    public var dataPool: Name?
    /// The id of the data pool, if no name was given.
    package var knownDataPool: PoolID?
    /// The features that were requested; nil for the standard ones. Only `exclusive-lock` and `deep-flatten` make a
    /// difference, and only from the third format level on.
    public var features: Set<ImageFeature>?
    /// True if several clients may write at once. The image then has no `exclusive-lock`, whatever `features` says.
    public var isShared = false
    /// Whether a clone copies whole objects, which Ceph's clients need, or blocks; nil leaves that to the pool.
    public var clonesWholeObjects: Bool?
    /// True if the image cannot be opened before `ImageCreator.finishCreation`, which a later command may call.
    package var staysIncomplete = false
    /// The default if the pool has no such setting.
    package var prefersWholeObjects = false
    /// The base-2 logarithm of the object size, within `ImageLimits.order`.
    public var order: UInt8 { layout.order }

    /// A layout without stripes, with objects of 4 MiB by default.
    public init(order: UInt8 = ImageLimits.defaultOrder) { layout = ImageLayout(order: order) }
    /// This layout, with the data in this pool if one is named.
    public init(layout: ImageLayout, dataPool: Name? = nil) { (self.layout, self.dataPool) = (layout, dataPool) }

    /// As in Ceph, what is made from a shared image is shared, unless features were requested.
    package mutating func inheritSharing(from source: ImageHeader) {
        if features == nil, !source.hasExclusiveLock { isShared = true }
    }
}

/// Reports the progress of an operation from time to time: `done` of `total`, in a unit that depends on the operation.
public typealias Progress = @Sendable (_ done: UInt64, _ total: UInt64) -> Void

/// The images of a pool: creates, finds, changes and removes them.
///
/// Every change is a sequence of atomic requests on single objects. They are ordered so that after a crash between any
/// two of them, the repeated command completes or undoes what was started. `rbd_id.NAME` is the authority for a name.
/// An image exists when that object contains an id and is not marked as being created, and the header of the id exists.
/// An id is never used twice, so a client that still works on an image that is gone cannot touch one that took its
/// name.
public struct Images: Sendable {
    /// The components that do the work get this, and never an `Images`.
    package private(set) var store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    /// The images of `pool`. `randomID` returns random numbers for ids, `now` the time, `pause` waits, and `hasEnded`
    /// tells whether the command with a given client name has exited. Tests replace these for determinism.
    public init(
        pool: any ObjectPool,
        drawID randomID: @escaping @Sendable () -> UInt64 = {
            UInt64.random(in: 1...UInt64.max)
        },
        now: @escaping @Sendable () -> Timestamp = { Images.systemTime() },
        pause: @escaping @Sendable (Duration) async -> Void = { try? await Task.sleep(for: $0) },
        hasEnded: @escaping @Sendable (String) -> Bool = { Images.hasEnded(command: $0) }
    ) {
        store = ImageStore(pool: pool)
        (store.randomID, store.now, store.pause, store.hasEnded) = (randomID, now, pause, hasEnded)
    }

    /// See `ImageStore.pinned(to:)`.
    package func pinned(to info: ImageInfo) -> Images { Images(store.pinned(to: info)) }
    package func pinned(_ name: Name, toID id: String) -> Images { Images(store.pinned(name, toID: id)) }

    /// The time of the system's clock.
    public static func systemTime() -> Timestamp {
        ImageStore.systemTime()
    }

    /// The pool's id.
    public var poolID: PoolID { store.poolID }

    /// The images' namespace; empty for the default namespace.
    public var namespace: Name { store.namespace }

    /// The names of the pool's images, sorted. An image whose creation or removal was interrupted is listed, too, so
    /// that it can be removed or created again.
    public func list() async throws(RBDError) -> [Name] {
        try await store.list()
    }

    /// Information about an image. Throws ENOENT when it does not exist.
    public func info(_ name: Name) async throws(RBDError) -> ImageInfo {
        try await store.info(name)
    }

    /// Information about many images, in the order of `names`, with an error for each lookup that fails.
    public func infos(_ names: [Name]) async -> [Result<ImageInfo, RBDError>] {
        await names.concurrentMap { name async -> Result<ImageInfo, RBDError> in
            do throws(RBDError) { return .success(try await info(name)) } catch { return .failure(error) }
        }
    }

    /// The clients that have the image open; none if it does not exist.
    public func watchers(of info: ImageInfo) async throws(RBDError) -> [Watcher] {
        try await store.watchers(of: info)
    }

    /// The name of the image with this id; nil if it is not in the directory.
    public func name(of id: String) async throws(RBDError) -> Name? {
        try await store.name(of: id)
    }

    /// The progress of a migration, according to the old image, which may be gone by now.
    public func state(ofMoveFrom place: ImagePlace) async throws(RBDError) -> ImageMove.State {
        try await store.image(at: place)?.info.header.move?.state ?? .moved
    }

    /// The image that this name resolves to. During a migration, that can be an image with another name.
    public func leading(to name: Name) async throws(RBDError) -> (images: Images, info: ImageInfo) {
        let (there, info) = try await store.leading(to: name)
        return (Images(there), info)
    }

    /// The image that can be opened under this name now, and its snapshot if one is named. Throws ENOENT when either
    /// does not exist, EBUSY while the image is being rolled back or imported, and EROFS for the copy of a mirror.
    public func info(_ name: Name, at snapshot: Name?) async throws(RBDError) -> (ImageInfo, ImageSnapshot?) {
        try await store.info(name, at: snapshot)
    }

    /// The former names under which an image was opened, by watch cookie.
    public func formerNames(of info: ImageInfo) async throws(RBDError) -> [UInt64: [Name]] {
        var found: [UInt64: [Name]] = [:]
        for former in try await FormerNames(store).formerNames(ofHeader: info.id, info.name) {
            for use in former.uses { found[use.cookie, default: []].append(former.name) }
        }
        return found
    }

    /// The image that had this name, if its clients may still reconnect under it. Nil for any other name.
    public func image(formerlyCalled name: Name) async throws(RBDError) -> (images: Images, info: ImageInfo)? {
        try await FormerNames(store).image(formerlyCalled: name).map { (Images($0.store), $0.info) }
    }

    /// Records that a session knows the image by a former name.
    public func note(_ cookie: UInt64, asUserOf name: Name) async throws(RBDError) {
        try await FormerNames(store).note(cookie, asUserOf: name)
    }

    /// Releases the names reserved by a session that has ended permanently.
    public func forget(_ cookie: UInt64, ofHeader id: String, _ name: Name) async throws(RBDError) {
        try await FormerNames(store).forget(cookie, ofHeader: id, name)
    }

    /// True for a command or CSI driver of this host whose process has ended. Gateways do not count, because their
    /// clients reconnect after a restart.
    public static func hasEnded(command name: String) -> Bool {
        ImageClients.hasEnded(command: name)
    }

    /// Makes gateways close the connections of one client to an image or its snapshots. `client` is a name that
    /// `users(of:)` returns, an address without the port, or a process id. Returns the names of the clients that were
    /// dropped, and throws ENOENT if there are none.
    @discardableResult
    public func dropClient(_ client: String, of name: Name) async throws(RBDError) -> [String] {
        guard (1...OwnershipLimits.maxPeerOrSeatBytes).contains(client.utf8.count) else {
            throw .invalid("'\(ImageSpec.displayName(client))' is not a client: give one as 'rbd status' names it")
        }
        let dropped = try await ImageClients(store).dropClientsAndWait(.drop(client), of: try await info(name))
        guard !dropped.isEmpty else {
            throw RBDError(
                errno: Errno.noEntry,
                "no gateway has reported the client '\(ImageSpec.displayName(client))' of image '\(store.displayName(name))': see "
                    + "'rbd status'. Gateways before release 0.11 drop no clients")
        }
        return dropped
    }

    /// The users of the image through each session, by watch cookie.
    public func users(of info: ImageInfo) async throws(RBDError) -> [UInt64: [String]] {
        try await ImageClients(store).users(ofHeader: info.id, info.name)
    }

    /// The first user of each session, by watch cookie.
    public func peers(of info: ImageInfo) async throws(RBDError) -> [UInt64: String] {
        try await users(of: info).compactMapValues(\.first)
    }

    /// The slowest requests of each client that has the image open; nil for clients whose release does not report them.
    public func slowRequests(of name: Name) async throws(RBDError) -> [(user: Watcher, requests: [SlowRequest]?)] {
        let info = try await info(name)
        let watchers = try await watchers(of: info)
        let notice = ObjectOperation.notify(
            payload: ImageNaming.slowRequestsWanted, timeoutMilliseconds: UInt32(ImageLimits.statisticsMilliseconds))
        let answers = try await store.query([notice], on: info.headerObject, name, "the answers of its users") {
            try NotifyResult(decoding: $0.last ?? .empty).answers
        }
        return watchers.map { watcher in
            let answer = answers.first { $0.client == watcher.client && $0.cookie == watcher.cookie }
            return (watcher, answer.flatMap { try? SlowRequest.decode($0.payload) })
        }
    }
}
