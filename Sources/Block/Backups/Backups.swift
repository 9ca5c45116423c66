import Glibc
import RADOS
import RBD
import Wire

/// What is backed up.
package enum BackupScope: Sendable {
    /// An image, or one of its snapshots.
    case image(ImageSpec)
    /// The images of a group, at the same point in time.
    case group(ImageSpec)
    /// The images of a namespace, or of a pool with all its namespaces, one after another. Each group is backed up
    /// consistently.
    case pool(PoolSpec)
}

/// The result of pruning one image's backups.
package struct PruneResult: Sendable {
    package var image: ImageSpec
    package var removed: [Name] = []
    /// When its newest backup began, in seconds since 1970.
    package var newest: UInt64?
    package var findings: [BackupFinding] = []
    package var failure: BackupError?
}

/// The backups of a cluster's images at one target.
package struct Backups: Sendable {
    let cluster: Cluster
    let target: BackupTarget
    /// Receives the reason for a long wait.
    let onWait: @Sendable (String) -> Void

    package init(_ cluster: Cluster, _ target: BackupTarget, onWait: @escaping @Sendable (String) -> Void = { _ in }) {
        (self.cluster, self.target, self.onWait) = (cluster, target, onWait)
    }

    /// Removes the schedule's backups that have expired under `keep`, and then collects garbage. Always keeps each
    /// image's newest backup, and its newest backup at or before the time `sparing`. One image's failure does not stop
    /// the others.
    package func prune(_ scope: BackupScope, schedule: String, keep: Retention, now: UInt64, sparing: UInt64? = nil)
        async throws
        -> [PruneResult]
    {
        try await target.requireWritable()
        var results: [PruneResult] = []
        for (spec, found) in try await Self.images(in: scope, of: cluster, for: target.name) {
            var result = PruneResult(image: spec)
            do {
                if let unavailable = results.last?.failure, unavailable.isUnavailable { throw unavailable }
                let pruned = try await ImageBackups(of: try found.get(), at: target).prune { backups in
                    let own = backups.filter { $0.head.run?.schedule == schedule }
                    let times = own.map { $0.head.run?.time ?? 0 }
                    let spared = sparing.flatMap { limit in times.lastIndex { $0 <= limit } }
                    return keep.expiredIndices(times, now: now).filter { $0 != spared }.map { own[$0] }
                }
                (result.removed, result.findings) = (pruned.removed.map(\.head.name), pruned.findings)
                result.newest = pruned.newest?.head.time
            } catch {
                try Task.checkCancellation()
                result.failure = BackupError(error)
            }
            results.append(result)
        }
        return results
    }

    /// Removes backups, with the hidden snapshots that this cluster has kept for them. See `BackupTarget.remove`.
    package func remove(_ selected: BackupCatalog) async throws -> [DamagedBackup] {
        let damaged = try await target.remove(selected)
        let clusterID = try await cluster.map().cluster.description
        let own = selected.backups.filter { $0.chain.clusterID == clusterID }
        for (id, backups) in Dictionary(grouping: own, by: \.chain.imageID) {
            // The image or its pool may be gone.
            guard var spec = try? ImageSpec(parsing: backups[backups.count - 1].head.image.name.text),
                let name = try? await cluster.images(in: spec.place).name(of: id)
            else { continue }
            spec.image = name
            guard let image = try? await Self.images(in: .image(spec), of: cluster, for: target.name).first?.image.get()
            else { continue }
            for token in backups.compactMap(\.head.token) { await image.removeSnapshot(token) }
            await image.noteLastBackup(try? await ImageBackups(of: image, at: target).catalog().backups.last?.head)
        }
        return damaged
    }

    /// Removes the hidden snapshots and the notes that all images keep for a target. The target itself is not used.
    package static func releaseSnapshots(ofTarget name: String, in cluster: Cluster) async throws {
        for pool in try await cluster.pools() {
            for (_, found) in try await images(in: .pool(PoolSpec(pool: pool.name)), of: cluster, for: name) {
                guard let image = try? found.get(), !image.info.header.snapshots.isEmpty else { continue }
                try await image.removeSnapshots { $0.map(\.token) }
            }
            for place in try await poolSpecs(of: .pool(PoolSpec(pool: pool.name)), in: cluster) {
                try await forgetLastBackups(at: name, in: try await cluster.images(in: place))
            }
        }
    }

    /// The images of a scope. For a pool, errors are returned per image; otherwise they are thrown. A pool's incomplete
    /// images are left out, unless they are being restored.
    static func images(
        in scope: BackupScope, of cluster: Cluster, for targetName: String
    ) async throws -> [(spec: ImageSpec, image: Result<ClusterImage, BackupError>)] {
        let clusterID = try await cluster.map().cluster.description
        var found: [(ImageSpec, Result<ClusterImage, BackupError>)] = []
        for poolSpec in try await poolSpecs(of: scope, in: cluster) {
            let (images, pool) = (try await cluster.images(in: poolSpec), try await cluster.pool(poolSpec))
            let names =
                switch scope {
                case .image(let spec): [spec.image]
                case .group(let spec): try await ImageGroups(images, pool: pool.id).images(of: spec.image)
                case .pool: try await images.list()
                }
            for (name, info) in zip(names, await images.infos(names)) {
                let spec = try ImageSpec(in: poolSpec, image: name)
                if case .failure(let error) = info {
                    guard case .pool = scope else { throw error }
                    if error.errno == ENOENT, try await ResumableImport(images.store).hasUnfinishedImport(name) {
                        found.append(
                            (
                                spec,
                                .failure(
                                    BackupError(errno: EBUSY, "its restore is incomplete: finish that, or remove it"))
                            ))
                    }
                    if error.errno == ENOENT { continue }
                }
                let image = info.map {
                    ClusterImage(spec: spec, pool: pool, info: $0, clusterID: clusterID, targetName: targetName)
                }
                found.append((spec, image.mapError { BackupError($0) }))
            }
        }
        return found
    }

    static func poolSpecs(of scope: BackupScope, in cluster: Cluster) async throws -> [PoolSpec] {
        switch scope {
        case .image(let spec), .group(let spec): return [spec.place]
        case .pool(let poolSpec):
            guard poolSpec.namespace.isEmpty else { return [poolSpec] }
            let namespaces = try await Namespaces(pool: try await cluster.pool(poolSpec)).list()
            return [poolSpec] + namespaces.map { PoolSpec(pool: poolSpec.pool, namespace: $0) }
        }
    }

    /// Throws if a pool has no images of its own, but holds data that its backups would seem to cover.
    package static func requireOwnImages(ifUsed poolSpec: PoolSpec, in cluster: Cluster) async throws {
        let pools = try await cluster.pools()
        guard let pool = pools.first(where: { $0.name == poolSpec.pool }) else { return }
        for part in try await poolSpecs(of: .pool(poolSpec), in: cluster) {
            guard try await cluster.images(in: part).list().isEmpty else { return }
        }
        for other in pools where other.id != pool.id {
            // The key may not allow other pools.
            let found = try? await images(in: .pool(PoolSpec(pool: other.name)), of: cluster, for: "")
            guard let user = found?.first(where: { (try? $0.image.get())?.info.header.dataPool == pool.id }) else {
                continue
            }
            throw BackupError.invalid(
                "pool '\(poolSpec)' has no images, but the data of images such as '\(user.spec)': give --pool \(other.name)"
            )
        }
        guard ["cephfs", "s3"].contains(pool.application) else { return }
        throw BackupError.invalid(
            "pool '\(poolSpec)' holds files or buckets, and backups cover only images: copy its data with another program"
        )
    }

    /// Throws unless all daemons support backup records and hidden snapshots.
    func requireBackupSupport() async throws {
        guard let refusal = try await cluster.map().level.refusal(of: .backups) else { return }
        throw BackupError(errno: EOPNOTSUPP, refusal)
    }
}
