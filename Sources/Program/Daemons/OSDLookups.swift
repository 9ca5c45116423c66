import Authentication
import ClusterMap
import OSD
import Protocol
import RADOS
import RBD
import Storage
import Synchronization
import Wire

/// An OSD's own client of the cluster, for requests from Ceph's clients that involve a second object. It connects on
/// the first such request.
actor OSDLookups: CephLookups {
    private let name: String
    private let monitors: [Endpoint]
    private let key: @Sendable () -> Keyring.Entry?
    private var connection: Task<Cluster?, Never>?
    private var hasEnded = false
    /// Caches the images that need no version check, which most do not. A diff lists the versions of every object, and
    /// would otherwise repeat the check for each.
    private let imagesWithoutGaps = Mutex<Set<ImageKey>>([])

    private struct ImageKey: Hashable {
        let pool: PoolID
        let namespace: Bytes
        let prefix: ArraySlice<UInt8>

        init(of locator: CephLookup.ObjectLocator) {
            (pool, namespace, prefix) = (locator.pool, locator.namespace, locator.name.array.dropLast(16))
        }
    }

    private static let rememberedImages = 256

    init(for osd: OSDID, monitors: [Endpoint], key: @escaping @Sendable () -> Keyring.Entry?) {
        (name, self.monitors, self.key) = (ClientName.own("\(osd)"), monitors, key)
    }

    func shutdown() async {
        hasEnded = true
        await connection?.value?.shutdown()
    }

    private func connectedCluster() async -> Cluster? {
        guard !hasEnded else { return nil }
        let attempt =
            connection
            ?? Task { [monitors, name, key] in
                try? await Cluster.connect(monitors: monitors, name: name, key: key(), keyAgain: key)
            }
        connection = attempt
        let cluster = await attempt.value
        if cluster == nil, connection == attempt { connection = nil }
        return cluster
    }

    nonisolated func isNeeded(_ lookup: CephLookup) -> Bool {
        guard case .versions(let locator) = lookup else { return true }
        return !imagesWithoutGaps.withLock { $0.contains(ImageKey(of: locator)) }
    }

    func result(of lookup: CephLookup) async -> CephLookup.Result {
        guard let cluster = await connectedCluster() else { return .retry }
        do {
            switch lookup {
            case .source(let locator, let snap, let version):
                guard let name = ObjectName(locator.name.array) else { return .failed(Errno.nameTooLong) }
                return try await Self.readObjectVersion(
                    name, in: try await Self.pool(of: locator, cluster), at: snap, version)
            case .copyUp(let locator):
                guard let object = try await Self.imageObject(at: locator, cluster) else { return .proceed }
                return .context(object.copyUpContext)
            case .rollback(let locator, let snap):
                try await Self.imageObject(at: locator, cluster)?.restoreParent(of: snap)
                return .proceed
            case .versions(let locator):
                return try await checkVersions(at: locator, cluster)
            case .detach(let clone, let parent, let snap, let mayChangeParent):
                guard try await cluster.map().pools[clone.pool] != nil else { return .proceed }
                let entry = ChildEntry(
                    of: String(clone.name), in: ImageStore(pool: try await Self.pool(of: clone, cluster)),
                    parentPool: parent.pool, header: parent.name, snap: snap)
                // librbd treats ENOENT as success. The clone then stays registered, so librbd keeps its parent.
                if try await entry.isNeededByClones() { return .failed(Errno.noEntry) }
                // A failure leaves a hidden snapshot, which is removed with the parent.
                if mayChangeParent { try? await entry.removeIfParentIsByBlocks() }
                return .proceed
            case .parentRelease(let header, let snap):
                // A failure leaves a stale entry in the parent, which Nacre's commands remove.
                try? await ImageClones(ImageStore(pool: try await Self.pool(of: header, cluster))).detachForCephClient(
                    Self.imageID(of: header), releasing: snap)
                return .proceed
            case .removal(let header):
                let id = Self.imageID(of: header)
                // A header that cannot be read can still be removed.
                try? await FormerNames(ImageStore(pool: try await Self.pool(of: header, cluster))).clearFormerNames(
                    of: id, Name(id))
                return .proceed
            }
        } catch let error as RADOSError {
            // The pool may be newer than this client's map. If it is gone, the OSD refuses the next attempt itself.
            guard error.isAnswer else { return .retry }
            return Self.result(error.errno == Errno.stale ? Errno.noEntry : error.errno)
        } catch let error as RBDError {
            return Self.result(error.errno)
        } catch {
            return .failed(Errno.inputOutput)
        }
    }

    private static func result(_ errno: Int32) -> CephLookup.Result {
        [Errno.timedOut, Errno.tryAgain].contains(errno) ? .retry : .failed(errno)
    }

    private static func pool(of locator: CephLookup.ObjectLocator, _ cluster: Cluster, _ id: PoolID? = nil) async throws
        -> RADOSPool
    {
        guard let name = try await cluster.map().pools[id ?? locator.pool]?.name else {
            throw RADOSError(errno: Errno.noEntry, "the pool is not known")
        }
        guard let namespace = String(validating: locator.namespace.array, as: UTF8.self) else {
            throw RADOSError(errno: Errno.invalid, "the namespace is not UTF-8", isAnswer: true)
        }
        return try await cluster.pool(named: name, namespace: Name(namespace))
    }

    // MARK: Images

    private static func imageID(of header: CephLookup.ObjectLocator) -> String {
        String(header.name[ImageNaming.headerPrefix.utf8.count..<header.name.count])
    }

    /// Nil if no image has this object.
    private static func imageObject(at locator: CephLookup.ObjectLocator, _ cluster: Cluster) async throws
        -> ImageObject?
    {
        guard let found = ImageNaming.image(ofData: locator.name) else { return nil }
        let pools = try await cluster.map().pools
        if let clusterContext = found.pool, pools[clusterContext] == nil, pools[locator.pool] != nil { return nil }
        let store = ImageStore(pool: try await pool(of: locator, cluster, found.pool))
        return try await ImageObject(locator.name, number: found.number, in: locator.pool, ofImage: found.id, store)
    }

    private func checkVersions(at locator: CephLookup.ObjectLocator, _ cluster: Cluster) async throws
        -> CephLookup.Result
    {
        guard let object = try await Self.imageObject(at: locator, cluster) else { return .proceed }
        // All objects are refused, because `rbd export-diff` can hang if it fails after it has begun to read.
        if try await object.hasBlockLevelLayer() { return .failed(Errno.notSupported) }
        if object.imageMayHaveGaps {
            return try await object.isInheritedInSomeVersions() ? .failed(Errno.notSupported) : .proceed
        }
        imagesWithoutGaps.withLock { images in
            if images.count >= Self.rememberedImages { images = [] }
            images.insert(ImageKey(of: locator))
        }
        return .proceed
    }

    // MARK: Copies

    /// Reads one version of an object.
    private static func readObjectVersion(
        _ name: ObjectName, in pool: RADOSPool, at snap: SnapID, _ version: UInt64
    ) async throws -> CephLookup.Result {
        let scope = SnapshotScope(snap: snap <= .last ? snap : .head)
        let read = ObjectOperation.read(offset: 0, length: OperationLimits.readSize)
        let outputs = try await pool.perform([.stat, .getAttributes, read], on: name, in: scope)
        guard outputs.count == 3 else { throw WireError("an answer is missing") }
        let status = try ObjectStatus(decoding: outputs[0])
        if version != 0, version != status.version.counter {
            return .failed(version < status.version.counter ? Errno.range : Errno.overflow)
        }
        guard status.size == outputs[2].count else { return .failed(Errno.tooLarge) }
        var reader = ByteReader(outputs[1])
        let attributes = try reader.readArray(atMost: OperationLimits.attributes) { r throws(WireError) in
            try Attribute(from: &r)
        }
        var (omap, bytes): ([KeyValue], Int) = ([], 0)
        repeat {
            let list = ObjectOperation.listOmap(
                after: omap.last?.key ?? .empty, prefix: .empty, limit: OperationLimits.listing)
            do throws(RADOSError) {
                reader = ByteReader(
                    try await pool.perform([.assertVersion(status.version), list], on: name, in: scope).last ?? .empty)
            } catch {
                // The object has changed in the meantime.
                guard error.isAnswer, [Errno.range, Errno.overflow].contains(error.errno) else { throw error }
                return .retry
            }
            let page = try reader.readArray(atMost: Int(OperationLimits.listing)) { r throws(WireError) in
                try KeyValue(from: &r)
            }
            omap += page
            bytes += page.reduce(0) { $0 + $1.key.count + $1.value.count }
            guard bytes <= OperationLimits.metadataSize else { return .failed(Errno.tooLarge) }
        } while try reader.readBool()
        return .copy(CephLookup.Copy(data: outputs[2], attributes: attributes, omap: omap))
    }
}
