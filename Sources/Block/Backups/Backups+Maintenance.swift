import RADOS
import RBD
import Wire

/// Scheduled maintenance: verification, and cleanup after removed images.
extension Backups {
    /// Reads all backups of the images. Returns the errors, and whether the next backup would inherit damaged blocks.
    package func verify(_ scope: BackupScope) async throws -> (failures: [BackupError], isInherited: Bool) {
        var (failures, isInherited) = ([BackupError](), false)
        for (_, image) in try await Self.images(in: scope, of: cluster, for: target.name) {
            let backups = try await ImageBackups(of: try image.get(), at: target).catalog().backups
            let found = try await target.verify(backups)
            failures += backups.compactMap { found[$0] }
            if let newest = backups.last, found[newest] != nil { isInherited = true }
        }
        return (failures, isInherited)
    }

    /// The scheduled backups of removed images, by image id. Trashed and migrated images do not count as removed.
    /// Images with a damaged backup are skipped, because its age is unknown. If an image was restored, only the backups
    /// that `keep` has expired are returned.
    package func backupsOfRemovedImages(
        in poolSpec: PoolSpec, except namespaces: Set<Name>, schedule: String, keep: Retention
    )
        async throws
        -> [String: BackupCatalog]
    {
        var present = try await imageIDs(in: poolSpec)
        var successors: [String: ClusterImage] = [:]
        for (_, found) in try await Self.images(in: .pool(poolSpec), of: cluster, for: target.name) {
            let image = try found.get()
            if let former = image.idBeforeMigration { present.insert(former) }
            for origin in try await image.origins() ?? [] { successors[origin] = image }
        }
        let catalog = try await target.catalog(ofCluster: try await cluster.map().cluster.description, except: present)
        var removed: [String: BackupCatalog] = [:]
        for id in Set(catalog.backups.map(\.chain.imageID)) {
            var own = catalog.matching(id: id)
            guard own.damaged.isEmpty, let name = own.backups.last?.head.image.name,
                name.dropping("\(poolSpec)/") != nil,
                case let spec = try ImageSpec(parsing: name.text), !namespaces.contains(spec.place.namespace),
                try await Images(pool: cluster.pool(named: spec.pool, namespace: spec.place.namespace))
                    .store.header(of: id, spec.image) == nil
            else { continue }
            own.backups.removeAll { $0.head.run?.schedule != schedule || $0.chain.imageID != id }
            if let successor = own.backups.lazy.compactMap({ successors[$0.head.id] }).first {
                let later = try await ImageBackups(of: successor, at: target).catalog().backups
                let times = (own.backups + later).compactMap(\.head.run).filter { $0.schedule == schedule }.map(\.time)
                own.backups = keep.expiredIndices(times, now: times.max() ?? 0).filter(own.backups.indices.contains).map
                { own.backups[$0] }
            }
            if !own.backups.isEmpty { removed[id] = own }
        }
        return removed
    }

    /// Frees the space of interrupted backups whose images are gone. Garbage collection would otherwise wait forever
    /// for a later commit.
    func abandonUnfinishedOfRemovedImages() async throws -> Bool {
        var present: Set<String> = []
        for pool in try await cluster.pools() { present.formUnion(try await imageIDs(in: PoolSpec(pool: pool.name))) }
        return try await target.abandonUnfinished(
            ofCluster: try await cluster.map().cluster.description, except: present)
    }

    private func imageIDs(in pool: PoolSpec) async throws -> Set<String> {
        var ids: Set<String> = []
        for poolSpec in try await Self.poolSpecs(of: .pool(pool), in: cluster) {
            ids.formUnion(try await cluster.images(in: poolSpec).identities().map(\.id))
        }
        return ids
    }
}
