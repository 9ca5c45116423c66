import Protocol
import RADOS
import Storage
import Wire

/// The namespaces of a pool that images can be in. Their list is in `rbd_namespace`, in the default namespace.
public struct Namespaces: Sendable {
    private let pool: any ObjectPool
    private var store: ImageStore { ImageStore(pool: pool) }

    /// The namespaces of `pool`, which must be the pool in its default namespace.
    public init(pool: any ObjectPool) { self.pool = pool }

    /// The namespace names, sorted.
    public func list() async throws(RBDError) -> [Name] {
        let prefix = ImageNaming.nameKey("")
        return try await store.entries(of: ImageNaming.namespaces, prefix: prefix, "the namespaces of '\(pool.name)'") {
            entry throws(WireError) in Name(String(entry.key[prefix.count..<entry.key.count]))
        }
    }

    /// Throws ENOENT when there is no namespace with this name.
    public func require(_ name: Name) async throws(RBDError) {
        guard try await list().contains(name) else {
            throw RBDError(
                errno: Errno.noEntry,
                "namespace '\(pool.name)/\(ImageSpec.displayName(name))' does not exist: make it with 'rbd namespace create'"
            )
        }
    }

    /// Makes a namespace. `inside` is the pool in this namespace. Throws EEXIST when there is one with this name.
    public func create(_ name: Name, inside: any ObjectPool) async throws(RBDError) {
        // A removal has left this mark. Ceph's clients look for the directory to see whether there is such a namespace.
        try await ImageStore(pool: inside).perform(
            [.create(exclusive: false), .removeOmap(keys: [ImageNaming.closed])], on: ImageNaming.directory, "")
        let key = ImageNaming.nameKey(name)
        let steps: [ObjectOperation] = .swap(key, from: nil, to: .empty, after: [.create(exclusive: false)])
        guard try await store.performGuarded(steps, on: ImageNaming.namespaces, name) else {
            throw RBDError(
                errno: Errno.exists, "namespace '\(pool.name)/\(ImageSpec.displayName(name))' already exists")
        }
    }

    /// Removes a namespace. `inside` is the pool in this namespace. Throws ENOENT when there is none with this name,
    /// EBUSY when it has images, including those in the trash.
    ///
    /// First its directory refuses new images, then it is checked for existing ones, then its name is removed. If this
    /// is interrupted, the repeated command completes it, or `create` undoes it.
    public func remove(_ name: Name, inside: any ObjectPool) async throws(RBDError) {
        try await require(name)
        let inner = ImageStore(pool: inside)
        try await inner.perform(
            [.create(exclusive: false), .setOmap(entries: [KeyValue(ImageNaming.closed, Bytes("1"))])],
            on: ImageNaming.directory, "")
        do throws(RBDError) {
            let kept = try await UndoIndex(inner).records()
            try await requireEmpty(name, inner, but: kept.count(where: \.isExpiringTrash))
            if !kept.isEmpty {
                try await UndoReaper(inner).freeAll()
                try await requireEmpty(name, inner, but: 0)
            }
        } catch {
            guard error.errno == Errno.busy else { throw error }
            _ = try await inner.performGuarded(
                [.removeOmap(keys: [ImageNaming.closed])], on: ImageNaming.directory, "")
            throw error
        }
        for object in [ImageNaming.trash, ImageNaming.schedules, ImageNaming.poolSettings, ImageGroups.directory] {
            try await inner.removeObject(object, "")
        }
        _ = try await store.performGuarded(
            [.assertExists, .removeOmap(keys: [ImageNaming.nameKey(name)])], on: ImageNaming.namespaces, name)
    }

    /// `kept` is the number of images in the trash that belong to `nacre undo`.
    private func requireEmpty(_ name: Name, _ inner: ImageStore, but kept: Int) async throws(RBDError) {
        let (images, trash) = (try await inner.list().count, try await ImageTrash(inner).listEntries().count - kept)
        guard images > 0 || trash > 0 else { return }
        let left = images > 0 ? "\(images) images" : "\(trash) images in the trash"
        throw RBDError(
            errno: Errno.busy, "namespace '\(pool.name)/\(ImageSpec.displayName(name))' has \(left): remove them first")
    }
}

extension Cluster {
    /// The images of a pool or of one of its namespaces. Throws ENOENT when this does not exist.
    public func images(in place: PoolSpec) async throws -> Images {
        let pool = try await pool(place)
        if !place.namespace.isEmpty {
            try await Namespaces(pool: try await self.pool(named: place.pool)).require(place.namespace)
        }
        return Images(pool: pool)
    }
}
