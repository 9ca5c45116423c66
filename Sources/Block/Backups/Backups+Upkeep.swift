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
    /// because that may be a recent one.
    package func ofRemovedImages(in place: PoolSpec, except namespaces: Set<Name>, schedule: String) async throws
        -> [String: BackupCatalog]
    {
        var present: Set<String> = []
        for place in try await Self.places(of: .pool(place), in: cluster) {
            present.formUnion(try await cluster.images(in: place).identities().map(\.id))
        }
        for (_, image) in try await Self.images(in: .pool(place), of: cluster, for: target.name) {
            if let former = try image.get().idBeforeMigration { present.insert(former) }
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
            if !own.backups.isEmpty { removed[id] = own }
        }
        return removed
    }
}
