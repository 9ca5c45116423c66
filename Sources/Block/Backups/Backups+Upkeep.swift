import RADOS
import RBD
import Wire

/// What schedules do apart from making and pruning backups.
extension Backups {
    /// Reads all backups of the images. Returns what is wrong, and whether the next backup would inherit it.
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

    /// The backups that a pool's schedule has made of images that this cluster no longer has, by the ids of the images. An
    /// image in the trash still exists, and so does one that was migrated. Images with a damaged backup are left out,
    /// because that may be a recent one. A restored image continues the history of its origin, so `keep` protects that.
    package func ofRemovedImages(in place: PoolSpec, except namespaces: Set<Name>, schedule: String, keep: Retention)
        async throws
        -> [String: BackupCatalog]
    {
        var present = try await imageIDs(in: place)
        var successors: [String: ClusterImage] = [:]
        for (_, found) in try await Self.images(in: .pool(place), of: cluster, for: target.name) {
            let image = try found.get()
            if let former = image.idBeforeMigration { present.insert(former) }
            for origin in try await image.origins() ?? [] { successors[origin] = image }
        }
        let catalog = try await target.catalog(ofCluster: try await cluster.map().cluster.description, except: present)
        var removed: [String: BackupCatalog] = [:]
        for id in Set(catalog.backups.map(\.chain.imageID)) {
            var own = catalog.matching(id: id)
            guard own.damaged.isEmpty, let name = own.backups.last?.head.image.name, name.dropping("\(place)/") != nil,
                case let spec = try ImageSpec(parsing: name.text), !namespaces.contains(spec.place.namespace),
                try await Images(pool: cluster.pool(named: spec.pool, namespace: spec.place.namespace))
                    .header(of: id, spec.image) == nil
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

    /// Frees the space of interrupted backups whose images are gone. No later backup would take their numbers.
    func abandonUnfinishedOfRemovedImages() async throws -> Bool {
        var present: Set<String> = []
        for pool in try await cluster.pools() { present.formUnion(try await imageIDs(in: PoolSpec(pool: pool.name))) }
        return try await target.abandonUnfinished(
            ofCluster: try await cluster.map().cluster.description, except: present)
    }

    private func imageIDs(in pool: PoolSpec) async throws -> Set<String> {
        var ids: Set<String> = []
        for place in try await Self.places(of: .pool(pool), in: cluster) {
            ids.formUnion(try await cluster.images(in: place).identities().map(\.id))
        }
        return ids
    }
}
