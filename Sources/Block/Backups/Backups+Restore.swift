import Glibc
import RADOS
import RBD
import Wire

/// A backup, and the image that it becomes.
package struct Restoration: Sendable {
    package var backup: StoredBackup
    package var destination: ImageSpec

    package init(_ backup: StoredBackup, as destination: ImageSpec) {
        (self.backup, self.destination) = (backup, destination)
    }

    /// No other backup has this.
    fileprivate var source: String { "\(backup.chain)/\(backup.attempt)" }
}

/// What a restore has not created.
package struct RestoreResult: Sendable {
    package var failures: [StoredBackup: BackupError] = [:]
    /// A group needs all its images.
    package var groupFailures: [BackupError] = []
    /// An earlier call has completed these. Their images may have changed since.
    package var doneBefore: Set<StoredBackup> = []

    package init() {}
}

extension Backups {
    /// The progress is recorded after this many blocks. That waits for all writes.
    private static let blocksPerRecord = 128
    /// How many earlier generations an image remembers.
    private static let originLimit = 32

    /// Creates images from backups. An image cannot be opened before it is complete, and none is overwritten. Repeating
    /// an interrupted call continues it. A backup that cannot be read does not stop the others.
    ///
    /// - Parameters:
    ///   - groups: the groups to create, each with its images.
    ///   - dataPool: the pool for their data, instead of the one that they had.
    ///   - skipsObstacles: whether an existing image or a missing data pool fails only that image, not the whole call.
    package func restore(
        _ all: [Restoration], groups: [ImageSpec: [Name]] = [:], dataPool: Name? = nil, skipsObstacles: Bool = false,
        progress: Progress? = nil
    ) async throws -> RestoreResult {
        try await requireLevel()
        var (missing, result) = ([Restoration](), RestoreResult())
        for one in all {
            let info = try await info(one.destination)
            if let obstacle = try await obstacle(to: one, existing: info, dataPool: dataPool) {
                guard skipsObstacles else { throw obstacle }
                result.failures[one.backup] = obstacle
            } else if info == nil {
                missing.append(one)
            } else {
                result.doneBefore.insert(one.backup)
            }
        }
        var unjoined: [ImageSpec: [Name]] = [:]
        for (group, names) in groups {
            do { unjoined[group] = try await images(names, notIn: group) } catch let error as BackupError
                where skipsObstacles
            { result.groupFailures.append(error) }
        }
        if let last = all.last, missing.isEmpty, result.failures.isEmpty, unjoined.values.allSatisfy(\.isEmpty) {
            guard all.count > 1 else { throw Self.exists(last) }
            throw BackupError(
                errno: EEXIST,
                "all \(all.count) images were restored before, and keep their present data: give another name with --as"
            )
        }
        let total = missing.reduce(0) { $0 + UInt64($1.backup.head.blocks) }
        var before: UInt64 = 0
        for one in missing {
            do {
                // A target that is away is not tried again for each image.
                guard !result.failures.values.contains(where: \.isAway) else {
                    throw BackupError(
                        errno: EHOSTUNREACH, "\(one.backup): \(target.label) is not available", kind: .away)
                }
                try await restore(one, dataPool: dataPool) { done, _ in progress?((before + done) << 20, total << 20) }
            } catch let error as BackupError where error.kind == .damaged || error.kind == .archived {
                result.failures[one.backup] = error
            } catch  where skipsObstacles && !Task.isCancelled {
                result.failures[one.backup] = error as? BackupError ?? BackupError(error).about("\(one.backup)")
            }
            before += UInt64(one.backup.head.blocks)
        }
        let failed = all.filter { result.failures[$0.backup] != nil }.map(\.destination)
        for (group, names) in unjoined {
            guard !failed.contains(where: { $0.place == group.place && names.contains($0.image) }) else { continue }
            let groups = try await self.groups(beside: group)
            if try await !groups.list().contains(group.image) { try await groups.create(group.image) }
            for name in names { try await groups.add(name, to: group.image) }
        }
        return result
    }

    private func obstacle(to one: Restoration, existing: ImageInfo?, dataPool: Name?) async throws -> BackupError? {
        if let existing {
            // An interrupted call may have completed some of the images.
            let images = try await cluster.images(in: one.destination.place)
            return try await images.isFilled(from: one.source, id: existing.id, existing.name) ? nil : Self.exists(one)
        }
        guard let name = dataPool ?? one.backup.head.image.dataPool,
            try await !cluster.pools().contains(where: { $0.name == name })
        else { return nil }
        return BackupError(
            errno: ENOENT,
            "\(one.backup): its data pool '\(name)' does not exist: create it, or name another with --data-pool")
    }

    private static func exists(_ one: Restoration) -> BackupError {
        BackupError(
            errno: EEXIST, "image '\(one.destination)' already exists: give another name with --as, or remove it first")
    }

    /// Nil if the image does not exist. Throws if its pool does not.
    private func info(_ spec: ImageSpec) async throws -> ImageInfo? {
        let images = Images(pool: try await cluster.pool(spec.place))
        do { return try await images.info(spec.image) } catch {
            guard error.errno == ENOENT else { throw error }
            return nil
        }
    }

    private func groups(beside group: ImageSpec) async throws -> ImageGroups {
        let pool = try await cluster.pool(group.place)
        return ImageGroups(Images(pool: pool), pool: pool.id)
    }

    /// The images that still have to join the group. Throws if it has others.
    private func images(_ names: [Name], notIn group: ImageSpec) async throws -> [Name] {
        let groups = try await groups(beside: group)
        guard try await groups.list().contains(group.image) else { return names }
        let members = try await groups.images(of: group.image)
        guard members.allSatisfy(names.contains) else {
            throw BackupError(
                errno: EEXIST, "group '\(group)' already exists with other images: give another name with --as")
        }
        return names.filter { !members.contains($0) }
    }

    private func restore(_ one: Restoration, dataPool: Name?, _ progress: (UInt64, UInt64) -> Void) async throws {
        let (properties, spec) = (one.backup.head.image, one.destination)
        let pool = try await cluster.pool(spec.place)
        if !spec.place.namespace.isEmpty {
            let namespaces = Namespaces(pool: try await cluster.pool(named: spec.pool))
            if try await !namespaces.list().contains(spec.place.namespace) {
                try await namespaces.create(spec.place.namespace, inside: pool)
            }
        }
        let images = Images(pool: pool)
        let layout = try ImageLayout(
            order: properties.order, stripeUnit: properties.stripeUnit, stripeCount: properties.stripeCount)
        var options = ImageOptions(layout: layout, dataPool: dataPool ?? properties.dataPool)
        // While the image is filled, its lock shuts out a paused command that another has replaced.
        options.features =
            properties.features.contains(ImageFeature.deepFlatten.name)
            ? [.exclusiveLock, .deepFlatten] : [.exclusiveLock]
        var failed: BackupError?
        do {
            try await images.createResumably(
                spec.image, size: ByteCount(properties.size), options: options, from: one.source
            ) {
                filling throws(RBDError) in
                do {
                    try await fill(spec.image, in: pool, from: one.backup, filling, progress)
                    try await noteOrigins(of: one, id: filling.id, in: images)
                    try await complete(spec.image, in: images, properties)
                } catch {
                    failed = BackupError(error)
                    throw RBDError(errno: EIO, "\(error)")
                }
            }
        } catch {
            guard let failure = failed else { throw error }
            let advice = failure.kind == .damaged ? "repair the target and repeat the command" : "repeat the command"
            throw BackupError(
                errno: failure.errno, "\(failure); '\(spec)' is incomplete: \(advice) to continue, or remove it",
                kind: failure.kind)
        }
    }

    /// Makes the backups of the new image succeed those of the old one.
    private func noteOrigins(of one: Restoration, id: String, in images: Images) async throws {
        guard try await cluster.map().level.supports(.poolBackups) else { return }
        let origins = ((one.backup.head.origins ?? []) + [one.backup.head.id]).suffix(Self.originLimit)
        _ = try await images.replaceNote(
            Images.originsNote, nil, with: Bytes(origins.joined(separator: " ")), ofID: id, one.destination.image)
    }

    private func fill(
        _ name: Name, in pool: RADOSPool, from backup: StoredBackup, _ filling: Images.Filling,
        _ progress: (UInt64, UInt64) -> Void
    ) async throws {
        var (filling, count) = (filling, 0)
        try await AsyncImage.writing(to: name, in: pool) { writer in
            try await filling.advance(to: filling.offset)
            try await target.read(backup, from: filling.offset, progress: progress) { offset, content in
                // An interrupted command can have written only the same bytes, so zeros need no discard.
                try await writer.write(offset: offset, content, withoutZerosOf: ImageLimits.sparseBlock, isNew: true)
                count += 1
                guard count % Self.blocksPerRecord == 0 else { return }
                try await writer.finish()
                try await filling.advance(to: offset + UInt64(content.count))
            }
        }
    }

    /// The metadata comes last, because it may limit the rate of writes.
    private func complete(_ name: Name, in images: Images, _ properties: ImageProperties) async throws {
        try await images.setMetadata(properties.metadata.map { Metadata(key: $0.key, value: $0.value) }, of: name)
        if !properties.features.contains(ImageFeature.exclusiveLock.name) {
            try await images.setFeatures([.exclusiveLock], false, of: name)
        }
    }
}
