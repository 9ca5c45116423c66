import NBD
import Protocol
import RADOS
import RBD
import Synchronization
import Wire

/// The images of a cluster as the exports of an NBD server. Export names are image specs, `[pool/]image[@snap]`, and
/// the names of a policy; a snapshot is read-only. With `@` and its identity, an image can be requested regardless of
/// its name, see `FoundImage`.
///
/// The connections of one `Writer` to an image, under any name, share one handle, which is closed after the last of them.
public final class ImageDirectory: ExportDirectory {
    public typealias Disk = ImageExport

    /// The application tag of pools that contain images.
    public static let application = "rbd"

    let cluster: Cluster
    private let loops: GatewayLoops
    let defaultPool: Name
    let policy: ExportPolicy
    let disks = SharedDisks<ImageExport.Key, ImageExport>()
    /// The tasks that open the exports of the gateway's predecessor.
    let resumptions = Mutex<[ImageIdentity: [Task<Void, Never>]]>([:])
    private let sharedImages = SharedDisks<ImageIdentity, SharedImage>()
    private let user: ImageUser
    private let waitsForSpace: Bool
    let gateway: GatewayContext
    /// The clients that this directory serves.
    public var use: GatewayActivity { loops.use }

    /// The images of `cluster`; names without a pool refer to `defaultPool`. `user` determines how clients change
    /// images. Images are opened on `loops`, or all on the event loop of `cluster`. `report` receives log lines when
    /// clients cannot write because another client owns an image. With `waitsForSpace`, all writes wait instead of
    /// failing with ENOSPC.
    public init(
        cluster: Cluster, loops: GatewayLoops? = nil, defaultPool: Name = ImageSpec.defaultPool,
        policy: ExportPolicy = ExportPolicy(),
        user: ImageUser = ImageUser(), waitsForSpace: Bool = false,
        report: @escaping @Sendable (String) -> Void = { _ in }
    ) {
        self.user = user
        self.waitsForSpace = waitsForSpace
        self.cluster = cluster
        self.loops = loops ?? GatewayLoops(cluster)
        self.defaultPool = defaultPool
        self.policy = policy
        gateway = GatewayContext(self.loops.use, log: report)
        cluster.followClientSettings(for: gateway.parentCache) { cache, settings in
            let option = DaemonOption.parentCacheSize
            cache.resize(to: settings.size(option) ?? DaemonSettings([option.name: option.standard]).size(option) ?? 0)
        }
    }

    public func open(_ name: String) async throws(OpenFailure) -> ImageExport { try await open(name, for: "") }

    public func open(_ name: String, for peer: String) async throws(OpenFailure) -> ImageExport {
        guard !gateway.isStopping else { throw OpenFailure(.shutdown, "the server is stopping") }
        do {
            let found = try await find(name)
            // A new connection must join the handed ones of its writer, and not displace them.
            for resumption in resumptions.withLock({ $0[found.identity] }) ?? [] { await resumption.value }
            let key = await key(of: found, for: peer, isWritable: !found.isReadOnly && found.snapshot == nil)
            // A gateway that refuses takeovers admits only one writable client. This is consistent with a second client
            // being refused at another gateway.
            let isAlone = user.yields && key.writer != nil
            if isAlone { try await ImageClients(ImageStore(pool: found.pool)).dropDeadClients(of: found.info) }
            let taken: @Sendable (ImageExport) async -> any Error = { export in await export.busyFailure }
            let disk = try await disks.use(key, refusal: isAlone ? taken : nil) { [self] in
                try await open(found, key, for: peer)
            }
            await prepare(disk, for: peer, found)
            return disk
        } catch {
            throw Self.failure(error)
        }
    }

    func prepare(_ disk: ImageExport, for peer: String, _ found: FoundImage) async {
        let attachment = found.options.attachment.flatMap { found.info.header.attachments[$0] }
        await disk.prepareForClient(
            peer, isDevice: found.options.connection != nil,
            waitsForSpace: waitsForSpace || found.options.waitsForSpace || attachment?.options.waitsForSpace == true
        )
        if found.isFormerName { await disk.image.isUsed(byFormerName: found.spec.image, of: found.requestedPool) }
    }

    func key(of found: FoundImage, for peer: String, isWritable: Bool) async -> ImageExport.Key {
        guard isWritable else {
            return ImageExport.Key(identity: found.identity, pinnedID: found.pinnedID, writer: nil)
        }
        let writer = Writer(
            found.options, from: peer, at: user, isShared: !found.info.header.hasExclusiveLock,
            level: await found.pool.level)
        return ImageExport.Key(identity: found.identity, pinnedID: found.pinnedID, writer: writer)
    }

    /// Opens a new session. See `ImageUser.checksForUsers`.
    func open(
        _ found: FoundImage, _ key: ImageExport.Key, for peer: String, checksForUsers: Bool = true
    ) async throws -> ImageExport {
        var user = key.writer?.user(at: self.user, peer: peer) ?? self.user
        (user.peer, user.reopens, user.checksForUsers) = (peer, true, checksForUsers)
        return try await open(found, key, as: user)
    }

    func open(_ found: FoundImage, _ key: ImageExport.Key, as user: ImageUser) async throws -> ImageExport {
        let shared = try await sharedImages.use(key.identity) { [loops] in await SharedImage(in: found.pool, on: loops)
        }
        do { return try await open(found, key, as: user, at: shared) } catch {
            await sharedImages.release(shared, key.identity)
            throw error
        }
    }

    private func open(
        _ found: FoundImage, _ key: ImageExport.Key, as user: ImageUser, at shared: SharedImage
    ) async throws -> ImageExport {
        let (spec, isAlone) = (found.spec, user.yields && key.writer != nil)
        let image = try await ImageSession<ExportReply>.open(
            found.name, at: spec.snapshot, in: try await shared.loop.localHandle(found.pool), for: user,
            report: { [gateway] in gateway.record($0, of: user, about: spec) }, receiver: { ExportReceiver($0) })
        do {
            guard image.info.id == found.info.id, image.openedSnapshot == found.snapshot?.id else {
                throw FoundImage.renameInProgressError(spec)
            }
            try await shared.limits.add(image)
            return try await image.loop.submit { [gateway, sharedImages] in
                ImageExport(found, key: key, image: image, isSingleConnection: isAlone, at: shared, of: gateway) {
                    await sharedImages.release(shared, key.identity)
                }
            }.get()
        } catch {
            await image.close()
            throw error
        }
    }

    public func describe(_ name: String) async throws(OpenFailure) -> ExportDescription {
        do {
            let found = try await find(name)
            let size = found.snapshot?.size ?? found.info.header.size
            let notes = try await DeviceQuery(found)?.answer(at: use) ?? []
            return ImageExport.description(
                of: found.spec, found.identity, pinnedID: found.pinnedID, size: size.rawValue,
                isReadOnly: found.isReadOnly, isDetached: found.isDetached,
                snapshots: found.info.header.snapshots, deviceNotes: notes)
        } catch {
            throw Self.failure(error)
        }
    }

    func find(_ name: String) async throws -> FoundImage {
        let found = try await FoundImage(name, in: cluster, defaultPool: defaultPool, policy)
        if let number = found.options.attachment, found.info.header.attachments[number]?.isNVMe == true {
            throw OpenFailure(.refused, "attachment \(number) of '\(found.spec)' is for an NVMe host: give another one")
        }
        return found
    }

    public func list() async throws(OpenFailure) -> [String] {
        var names = policy.listedNames
        guard policy.listsImages else { return names }
        var refusal: (any Error)?
        /// Skips pools that deny access to this gateway's key.
        func skippingDenied<Value>(_ body: () async throws -> [Value]) async throws -> [Value] {
            do { return try await body() } catch let error as RBDError {
                guard error.errno == Errno.notPermitted else { throw error }
                refusal = error
                return []
            }
        }
        do {
            var hasSeenAny = false
            for pool in try await cluster.pools() where pool.application == Self.application {
                let whole = try await cluster.pool(named: pool.name)
                for namespace in try await [""] + skippingDenied({ try await Namespaces(pool: whole).list() }) {
                    let location = PoolSpec(pool: pool.name, namespace: namespace)
                    names += try await skippingDenied {
                        let images = try await Images(pool: cluster.pool(location)).list()
                        hasSeenAny = true
                        return images.map { "\(location)/\($0)" }
                    }
                }
            }
            if !hasSeenAny, let refusal { throw refusal }
        } catch {
            throw Self.failure(error)
        }
        return names
    }

    public func close(_ export: ImageExport) async {
        // Keep a blocklisted export, so that it continues to refuse its clients. They may reconnect with stale caches
        // after other clients have changed the image.
        if await export.image.isShutOut(), await !export.hasOutlastedBlockedAddress() { return }
        await disks.release(export, export.key)
    }

    /// Announces that the server is about to stop. The clients that it disconnects will reconnect to the next server.
    public func willStop() { gateway.willStop() }

    package static func spec(_ name: String, defaultPool: Name) throws(OpenFailure) -> ImageSpec {
        guard !name.isEmpty else {
            throw OpenFailure(.notFound, "there is no default export: name an image, as in nbd://host/rbd/image")
        }
        do {
            return try ImageSpec(parsing: name, defaultPool: defaultPool)
        } catch {
            throw OpenFailure(.invalid, error.description)
        }
    }

    package static func failure(_ error: any Error) -> OpenFailure {
        if let failure = error as? OpenFailure { return failure }
        let (errno, text) =
            switch error {
            case let error as RBDError: (error.errno, error.description)
            case let error as RADOSError: (error.errno, error.description)
            default: (Errno.inputOutput, "\(error)")
            }
        return switch errno {
        case Errno.noEntry: OpenFailure(.notFound, text)
        case Errno.invalid: OpenFailure(.invalid, text)
        case Errno.busy, Errno.exists, Errno.notPermitted, Errno.accessDenied: OpenFailure(.refused, text)
        default: OpenFailure(.unavailable, text)
        }
    }
}
