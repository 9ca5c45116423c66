import Glibc
import RADOS
import RBD
import Wire

/// A backup, and the image to restore it to.
package struct Restoration: Sendable {
    package var backup: StoredBackup
    package var destination: ImageSpec

    package init(_ backup: StoredBackup, as destination: ImageSpec) {
        (self.backup, self.destination) = (backup, destination)
    }

    /// A unique identifier of the backup, used to resume its restore.
    fileprivate var source: String { "\(backup.chain)/\(backup.attempt)" }
}

/// The images and groups that a restore failed to create, or skipped.
package struct RestoreResult: Sendable {
    package var failures: [StoredBackup: BackupError] = [:]
    /// Why groups could not be created.
    package var groupFailures: [BackupError] = []
    /// The backups that an earlier call has restored. Their images may have changed since.
    package var doneBefore: Set<StoredBackup> = []

    package init() {}
}

extension Backups {
    /// The progress is recorded after this many blocks. Each record waits for all writes in flight.
    private static let blocksPerRecord = 128
    /// The maximum number of predecessors that are stored for an image.
    private static let originLimit = 32

    /// Creates images from backups. An image cannot be opened before it is complete, and existing images are never
    /// overwritten. Repeating an interrupted call resumes it. An unreadable backup does not stop the other restores.
    ///
    /// `groups` lists the groups to create, each with its images. `dataPool` replaces the images' original data pool.
    /// With `skipsObstacles`, an existing image or a missing data pool fails only that image, not the whole call.
    package func restore(
        _ all: [Restoration], groups: [ImageSpec: [Name]] = [:], dataPool: Name? = nil, skipsConflicts: Bool = false,
        progress: Progress? = nil
    ) async throws -> RestoreResult {
        try await requireBackupSupport()
        var (missing, result) = ([Restoration](), RestoreResult())
        for restoration in all {
            let info = try await info(restoration.destination)
            if let conflict = try await conflict(to: restoration, existing: info, dataPool: dataPool) {
                guard skipsConflicts else { throw conflict }
                result.failures[restoration.backup] = conflict
            } else if info == nil {
                missing.append(restoration)
            } else {
                result.doneBefore.insert(restoration.backup)
            }
        }
        var unjoined: [ImageSpec: [Name]] = [:]
        for (group, names) in groups {
            do { unjoined[group] = try await images(names, notIn: group) } catch let error as BackupError
                where skipsConflicts
            { result.groupFailures.append(error) }
        }
        if let last = all.last, missing.isEmpty, result.failures.isEmpty, unjoined.values.allSatisfy(\.isEmpty) {
            guard all.count > 1 else { throw Self.alreadyExistsError(last) }
            throw BackupError(
                errno: EEXIST,
                "all \(all.count) images were restored before, and keep their present data: give another name with --as"
            )
        }
        let total = missing.reduce(0) { $0 + UInt64($1.backup.head.blocks) }
        var before: UInt64 = 0
        for restoration in missing {
            do {
                // Once the target is unavailable, the remaining images fail immediately.
                guard !result.failures.values.contains(where: \.isUnavailable) else {
                    throw BackupError(
                        errno: EHOSTUNREACH, "\(restoration.backup): \(target.label) is not available",
                        kind: .unavailable)
                }
                try await restore(restoration, dataPool: dataPool) { done, _ in
                    progress?((before + done) << 20, total << 20)
                }
            } catch let error as BackupError where error.isOfOneObject {
                result.failures[restoration.backup] = error
            } catch  where skipsConflicts && !Task.isCancelled {
                result.failures[restoration.backup] =
                    error as? BackupError ?? BackupError(error).withContext("\(restoration.backup)")
            }
            before += UInt64(restoration.backup.head.blocks)
        }
        let failed = all.filter { result.failures[$0.backup] != nil }.map(\.destination)
        for (group, names) in unjoined {
            guard !failed.contains(where: { $0.place == group.place && names.contains($0.image) }) else { continue }
            let groups = try await self.groups(inPoolOf: group)
            if try await !groups.list().contains(group.image) { try await groups.create(group.image) }
            for name in names { try await groups.add(name, to: group.image) }
        }
        return result
    }

    private func conflict(to restoration: Restoration, existing: ImageInfo?, dataPool: Name?) async throws
        -> BackupError?
    {
        if let existing {
            // An interrupted call may have completed some of the images.
            let images = try await cluster.images(in: restoration.destination.place)
            return try await ResumableImport(images.store).isImported(
                from: restoration.source, id: existing.id, existing.name)
                ? nil : Self.alreadyExistsError(restoration)
        }
        guard let name = dataPool ?? restoration.backup.head.image.dataPool,
            try await !cluster.pools().contains(where: { $0.name == name })
        else { return nil }
        return BackupError(
            errno: ENOENT,
            "\(restoration.backup): its data pool '\(name)' does not exist: create it, or name another with --data-pool"
        )
    }

    private static func alreadyExistsError(_ restoration: Restoration) -> BackupError {
        BackupError(
            errno: EEXIST,
            "image '\(restoration.destination)' already exists: give another name with --as, or remove it first")
    }

    /// Nil if the image does not exist. Throws if its pool does not.
    private func info(_ spec: ImageSpec) async throws -> ImageInfo? {
        let images = Images(pool: try await cluster.pool(spec.place))
        do { return try await images.info(spec.image) } catch {
            guard error.errno == ENOENT else { throw error }
            return nil
        }
    }

    private func groups(inPoolOf group: ImageSpec) async throws -> ImageGroups {
        let pool = try await cluster.pool(group.place)
        return ImageGroups(Images(pool: pool), pool: pool.id)
    }

    /// The images that still have to join the group. Throws if the group contains other images.
    private func images(_ names: [Name], notIn group: ImageSpec) async throws -> [Name] {
        let groups = try await groups(inPoolOf: group)
        guard try await groups.list().contains(group.image) else { return names }
        let members = try await groups.images(of: group.image)
        guard members.allSatisfy(names.contains) else {
            throw BackupError(
                errno: EEXIST, "group '\(group)' already exists with other images: give another name with --as")
        }
        return names.filter { !members.contains($0) }
    }

    private func restore(_ restoration: Restoration, dataPool: Name?, _ progress: (UInt64, UInt64) -> Void) async throws
    {
        let (properties, spec) = (restoration.backup.head.image, restoration.destination)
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
        // The exclusive lock fences a stalled restore after another command has taken over.
        options.features =
            properties.features.contains(ImageFeature.deepFlatten.name)
            ? [.exclusiveLock, .deepFlatten] : [.exclusiveLock]
        var failed: BackupError?
        do {
            try await ResumableImport(images.store).createResumably(
                spec.image, size: ByteCount(properties.size), options: options, from: restoration.source
            ) {
                incomplete throws(RBDError) in
                do {
                    try await writeBlocks(spec.image, in: pool, from: restoration.backup, incomplete, progress)
                    try await recordOrigins(of: restoration, id: incomplete.id, in: images)
                    try await finishRestore(spec.image, in: Images(incomplete.store), properties)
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

    /// Records the restored image's predecessors, so that its backups continue their history.
    private func recordOrigins(of restoration: Restoration, id: String, in images: Images) async throws {
        guard try await cluster.map().level.supports(.poolBackups) else { return }
        let origins = ((restoration.backup.head.origins ?? []) + [restoration.backup.head.id]).suffix(Self.originLimit)
        _ = try await ImageMetadata(images.store).replaceAnnotation(
            ImageMetadata.originsAnnotation, nil, with: Bytes(origins.joined(separator: " ")), ofID: id,
            restoration.destination.image)
    }

    private func writeBlocks(
        _ name: Name, in pool: RADOSPool, from backup: StoredBackup, _ incomplete: ImportProgress,
        _ progress: (UInt64, UInt64) -> Void
    ) async throws {
        var (incomplete, count) = (incomplete, 0)
        try await AsyncImage.writing(to: name, in: pool, as: incomplete.store.actor) { writer in
            try await incomplete.advance(to: incomplete.offset)
            try await target.read(backup, from: incomplete.offset, progress: progress) { offset, content in
                // Zero ranges need no discard, because an interrupted restore can only have written the same bytes
                // here.
                try await writer.write(offset: offset, content, withoutZerosOf: ImageLimits.sparseBlock, isNew: true)
                count += 1
                guard count % Self.blocksPerRecord == 0 else { return }
                try await writer.finish()
                try await incomplete.advance(to: offset + UInt64(content.count))
            }
        }
    }

    /// The metadata comes last, because it may limit the rate of writes.
    private func finishRestore(_ name: Name, in images: Images, _ properties: ImageProperties) async throws {
        try await images.setMetadata(properties.metadata.map { Metadata(key: $0.key, value: $0.value) }, of: name)
        if !properties.features.contains(ImageFeature.exclusiveLock.name) {
            try await images.setFeatures([.exclusiveLock], false, of: name)
        }
    }
}
