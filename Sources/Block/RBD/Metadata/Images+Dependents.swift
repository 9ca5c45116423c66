import Protocol
import RADOS
import Wire

/// Finds what else would be lost with a pool, apart from its own images.
extension Images {
    /// All images of this pool and namespace with their headers, including those in the trash. Images that are being
    /// made or removed may be missing.
    package func listImagesIncludingTrash() async throws(RBDError) -> [ImageInfo] {
        let named = try await identities().map { (name: $0.name, id: $0.id) }
        let kept = try await UndoIndex(store).records().filter(\.isExpiringTrash).map(\.id)
        let trashed = try await trash().filter { !kept.contains($0.id) }.map { (name: $0.entry.name, id: $0.id) }
        return try await (named + trashed).concurrentMap { image async throws(RBDError) -> ImageInfo? in
            try await store.info(withID: image.id, image.name)
        }.compactMap(\.self)
    }

    /// Describes the dependents of the images in this pool and namespace, as lines of text: their clients and
    /// attachments, and their clones and migrations in other pools.
    public func usesElsewhere() async throws(RBDError) -> [String] {
        try await listImagesIncludingTrash().concurrentMap { image async throws(RBDError) -> [String] in
            var lines: [String] = []
            let watchers = try await ImageClients(store).liveWatchers(
                try await watchers(of: image), ofHeader: image.id, image.name)
            if let move = image.header.move, move.other.pool != store.pool.id {
                lines.append("'\(store.displayName(image.name))' is part of a migration: commit or abort it")
            }
            if !watchers.isEmpty {
                let users = await ImageClients(store).describeWatchers(watchers, ofHeader: image.id, image.name)
                lines.append("'\(store.displayName(image.name))' is in use by \(users)")
            } else if let attachment = image.header.liveAttachment {
                // Its holder may only be switched off.
                lines.append("'\(store.displayName(image.name))' is attached to '\(attachment.holderLabel)'")
            }
            // Most images have no snapshots, and then no clones.
            guard !image.header.snapshots.isEmpty else { return lines }
            let clones = try await children(of: image).filter { $0.pool != store.pool.id }
            if !clones.isEmpty {
                lines.append(
                    "\(await ImageClones(store).describeClones(clones)) shows data of '\(store.displayName(image.name))'"
                )
            }
            return lines
        }.flatMap(\.self)
    }

    /// Lists the images of this pool and namespace whose data pool is `other`, as lines of text.
    public func images(withDataIn other: PoolID) async throws(RBDError) -> [String] {
        try await listImagesIncludingTrash().filter { $0.header.dataPool == other }.map {
            "'\(store.displayName($0.name))' keeps its data there"
        }
    }
}

extension ImageHeader {
    /// An attachment of the image, or of a snapshot that still exists.
    fileprivate var liveAttachment: ImageAttachment? {
        attachments.all.first ?? attachments.ofSnapshots.first { attachableSnapshot($0.snapshot) != nil }
    }
}

extension Cluster {
    /// Describes the dependents of a pool, as lines of text. Lists the images in other pools that use it as their data
    /// pool. If there are none and `lookingInside` is set, lists the pool's open and attached images, and their
    /// clones and migrations in other pools.
    public func uses(ofPool name: Name, lookingInside: Bool = true) async throws -> [String] {
        guard let pool = try await pools().first(where: { $0.name == name }) else { return [] }
        var lines: [String] = []
        for other in try await pools() where other.id != pool.id {
            for place in try await poolAndNamespaces(in: other.name) {
                lines += try await place.images(withDataIn: pool.id)
            }
        }
        // The pool itself may be unavailable, so read it only if no dependents were found in other pools.
        guard lookingInside, lines.isEmpty else { return lines }
        for place in try await poolAndNamespaces(in: name) { lines += try await place.usesElsewhere() }
        return lines
    }

    /// The images of a pool, and those of each of its namespaces.
    func poolAndNamespaces(in pool: Name) async throws -> [Images] {
        let whole = try await self.pool(named: pool)
        var places = [Images(pool: whole)]
        for namespace in try await Namespaces(pool: whole).list() {
            places.append(Images(pool: try await self.pool(named: pool, namespace: namespace)))
        }
        return places
    }
}
