import Protocol
import RADOS
import Storage
import Synchronization
import Wire

/// Moves an image to another pool, namespace, name or layout, while it is in use.
///
/// 1. `prepare` makes the new image, and the headers of both name the other one. From here on, both names lead to the
///    old image.
/// 2. `execute` copies one snapshot after another, the last of which is made for this purpose. Then it copies what has
///    changed since, until that is little.
/// 3. `commit` does this once more, and then makes all clients delay their requests while the last difference is
///    copied. One request on the old header checks that this hold is still valid, and says that the image was moved.
///    All clients continue with the new image, and the old one is removed.
///
/// If this takes too long, a client that delays its requests removes the hold from the header and continues. Then that
/// request fails, and the old image remains the valid one. So there is always one image that has every answered write,
/// wherever a command dies, and the repeated command completes.
public struct ImageMover: Sendable {
    /// The source and the target of a migration. Either image can be missing, because it was removed or is not created
    /// yet.
    struct MigrationPair: Sendable {
        var old: (images: Images, info: ImageInfo)?
        var new: (images: Images, info: ImageInfo)?
    }

    /// Copies the old image's changes between `from` and `to` to the new image, and creates the snapshot `to` there.
    /// Returns how many bytes were copied. It is idempotent.
    public typealias Copy =
        @Sendable (
            _ old: (images: Images, info: ImageInfo), _ new: (images: Images, info: ImageInfo), _ from: ImageSnapshot?,
            _ to: ImageSnapshot
        ) async throws(RBDError) -> UInt64

    private let images: Images
    private let copy: Copy

    /// Moves images from or to the pool and namespace of `images`.
    public init(_ images: Images, copy: @escaping Copy) {
        self.init(migrating: images) { old, new, from, to async throws(RBDError) in
            try await LibraryCallback.run(as: .migration) { () async throws(RBDError) in
                try await copy(old, new, from, to)
            }
        }
    }

    /// `copy` must use the images that it is given, or pass their actor on.
    package init(migrating images: Images, copy: @escaping Copy) {
        (self.images, self.copy) = (images.acting(as: .migration), copy)
    }

    /// The two images, by the name of either. Throws EINVAL when the image is not being migrated.
    private func findMigrationPair(_ name: Name) async throws(RBDError) -> MigrationPair {
        let info: ImageInfo
        do { info = try await images.info(name) } catch {
            guard error.errno == Errno.noEntry, let migrated = try await findReplacementImage(to: name) else {
                throw error
            }
            info = migrated
        }
        guard let move = info.header.move else {
            throw .invalid(
                "image '\(images.displayName(name))' is not being moved: begin with 'rbd migration prepare', which names the new image"
            )
        }
        let other = try await images.image(at: move.other)
        return move.isOld
            ? MigrationPair(old: (images, info), new: other) : MigrationPair(old: other, new: (images, info))
    }

    /// Finds the migration target that will take over this name, when the source image has already been removed.
    private func findReplacementImage(to name: Name) async throws(RBDError) -> ImageInfo? {
        for other in try await images.list() where other.utf8.starts(with: ImageSnapshot.migrationPrefix.utf8) {
            if let info = try? await images.info(other), let move = info.header.move, move.takesName,
                move.otherName == name
            {
                return info
            }
        }
        return nil
    }

    // MARK: Preparing

    /// Creates the target image that will replace `name`. The target takes over the name unless `other` is given.
    /// Throws EBUSY if the image has clones or is in a group.
    public func prepare(
        _ name: Name, to other: Name? = nil, in target: Images, options: ImageOptions
    ) async throws(RBDError) {
        var seen = try await images.info(name)
        if let move = seen.header.move {
            // If an interrupted command has left an incomplete image, that does not count.
            guard move.isOld, move.state == .prepared, try await !isFullyCreated(move.other) else {
                throw RBDError(
                    errno: Errno.busy,
                    "image '\(images.displayName(name))' is being moved already: see 'rbd status'")
            }
            try await rollBackMigration((images, seen), move.other, move.otherName)
            seen = try await images.info(name)
        }
        let lease = try await images.takeLease(on: seen)
        do throws(RBDError) {
            try await prepare(seen, to: other, in: target.acting(as: .migration), options, lease)
            try await images.release(lease, name)
        } catch {
            try? await images.release(lease, name)
            throw error
        }
    }

    private func isFullyCreated(_ location: ImagePlace) async throws(RBDError) -> Bool {
        guard let (there, info) = try await images.image(at: location), let claim = try await there.claim(info.name)
        else {
            return false
        }
        return claim.id == location.id && !claim.isCreating
    }

    private func prepare(
        _ seen: ImageInfo, to final: Name?, in target: Images, _ options: ImageOptions, _ lease: ChangeLease
    ) async throws(RBDError) {
        // From here on, no other client changes the image's size or snapshots.
        let info = try await images.info(seen.name)
        guard info.id == seen.id else { throw .contended(images.displayName(seen.name)) }
        try await images.require(.migrate, on: images.leaveGroupIfRemoved(info))
        guard !info.header.snapshots.contains(where: \.isOfGroup) else {
            throw RBDError(
                errno: Errno.busy,
                "image '\(images.displayName(info.name))' has snapshots of a group: remove them with 'group snap rm' first"
            )
        }
        if let user = try await images.watchers(of: info).first(where: \.isOfCeph) {
            throw RBDError(
                errno: Errno.busy,
                "image '\(images.displayName(info.name))' is in use by \(user.name), and Ceph's clients cannot "
                    + "follow a migration: close it there first")
        }
        let clones = try await ImageClones(images).clones(of: info.id, info.name, at: nil)
        guard clones.children.isEmpty else {
            throw RBDError(
                errno: Errno.busy,
                "image '\(images.displayName(info.name))' has clones: remove or flatten \(await ImageClones(images).describeClones(clones.children)) first"
            )
        }
        let other = final ?? Name(ImageSnapshot.migrationPrefix + info.id)
        var options = options
        options.inheritSharing(from: info.header)
        if options.features == nil {
            options.features = info.header.flattensDeeply ? [.exclusiveLock, .deepFlatten] : [.exclusiveLock]
        }
        // Within a pool, the data stays in the same data pool.
        if target.pool.id == images.pool.id { options.knownDataPool = info.header.dataPool }
        let old = ImagePlace(pool: images.pool.id, namespace: images.pool.namespace, id: info.id)
        var made: ImagePlace?
        do throws(RBDError) {
            _ = try await target.create(
                other, size: info.header.size, options: options, parent: nil
            ) { id throws(RBDError) in
                let new = ImagePlace(pool: target.pool.id, namespace: target.pool.namespace, id: id)
                made = new
                let features = try await target.header(of: id, other)?.features ?? 0
                let entries = Self.migrationHeaderEntries(
                    ImageMove(
                        isOld: false, other: old, otherName: info.name, state: .prepared, takesName: final == nil),
                    features)
                try await target.perform(
                    [.assertExists, .setOmap(entries: entries)], on: ImageNaming.header(id), other)
                let steps: [ObjectOperation] = [
                    .assertExists, lease.guardStep, .compareOmap(key: ImageNaming.removing, expected: nil),
                    .compareOmap(key: ImageNaming.group, expected: nil),
                    .compareOmap(key: ImageNaming.childrenChanged, expected: clones.mark),
                    .compareOmap(key: ImageNaming.move, expected: nil),
                    .setOmap(
                        entries: Self.migrationHeaderEntries(
                            ImageMove(isOld: true, other: new, otherName: other, state: .prepared), info.header.features
                        )),
                ]
                guard try await images.performGuarded(steps, on: ImageNaming.header(info.id), info.name) else {
                    throw .contended(images.displayName(info.name))
                }
            }
            // A gateway of an earlier version does not know the feature, and does not reply.
            _ = try await images.notifyWriters(
                of: info, for: lease, nil, undone: "image '\(images.displayName(info.name))' is not moved")
        } catch {
            if let made { try? await rollBackMigration((images, info), made, other) }
            throw error
        }
    }

    private static func migrationHeaderEntries(_ move: ImageMove, _ features: UInt64) -> [KeyValue] {
        [
            KeyValue(ImageNaming.move, move.encoded),
            KeyValue(ImageNaming.features, ImageNaming.number(features | ImageFeature.migrating.rawValue)),
        ]
    }

    // MARK: Copying

    /// Copies the image while it is in use. Repeated, this copies what has changed since.
    public func execute(_ name: Name, progress: Progress? = nil) async throws(RBDError) {
        let (old, new) = try await loadSourceAndTarget(name, in: [.prepared, .executing, .executed])
        try await setState(.executing, of: old)
        var last = UInt64.max
        for round in 0..<ImageLimits.moveRounds {
            try await old.images.createSnapshot(makeTemporaryName(old), of: old.info.name)
            let copied = try await copyMissingSnapshots(old, new, round == 0 ? progress : nil)
            try await removeMigrationSnapshots(old, new)
            // Stop when the difference is small, or no longer shrinks.
            if copied <= ImageLimits.movedAtOnce || copied > last / 2 { break }
            last = copied
        }
        try await setState(.executed, of: old)
        progress?(1, 1)
    }

    private typealias Side = (images: Images, info: ImageInfo)

    private func makeTemporaryName(_ old: Side) -> Name {
        Name(ImageSnapshot.migrationPrefix + ImageNaming.hexadecimal(old.images.randomID()))
    }

    /// Reads the source and the target of a migration. Throws unless the source's header has one of these states.
    private func loadSourceAndTarget(_ name: Name, in states: [ImageMove.State]) async throws(RBDError) -> (
        old: Side, new: Side
    ) {
        let pair = try await findMigrationPair(name)
        guard let old = pair.old, let new = pair.new, let state = old.info.header.move?.state, states.contains(state)
        else {
            let state = pair.old?.info.header.move?.state
            let advice =
                switch state {
                case .prepared, .executing: "run 'rbd migration execute' first"
                case .aborting: "repeat 'rbd migration abort'"
                default: "repeat 'rbd migration commit'"
                }
            throw .invalid("image '\(images.displayName(name))' is \(state.map { "\($0)" } ?? "moved"): \(advice)")
        }
        return (old, new)
    }

    private func setState(_ state: ImageMove.State, of old: Side) async throws(RBDError) {
        // The header may have changed since it was read, within the same migration.
        guard let now = try await old.images.header(of: old.info.id, old.info.name)?.move, now.state != .moved,
            now.other == old.info.header.move?.other, now.state != .aborting || state == .aborting
        else { throw .contended(images.displayName(old.info.name)) }
        var next = now
        next.state = state
        let steps: [ObjectOperation] = [
            .assertExists, .compareOmap(key: ImageNaming.move, expected: now.encoded),
            .setOmap(entries: [KeyValue(ImageNaming.move, next.encoded)]),
        ]
        guard try await old.images.performGuarded(steps, on: ImageNaming.header(old.info.id), old.info.name) else {
            throw .contended(images.displayName(old.info.name))
        }
    }

    /// Copies the snapshots that the new image does not have, each as the difference from the previous one.
    @discardableResult
    private func copyMissingSnapshots(_ old: Side, _ new: Side, _ progress: Progress? = nil) async throws(RBDError)
        -> UInt64
    {
        let (old, new) = (try await reloadHeader(old), try await reloadHeader(new))
        let there = Set(new.info.header.snapshots.filter { !$0.isBeingRemoved }.map(\.name))
        let snapshots = old.info.header.snapshots.filter {
            !$0.isBeingRemoved && !$0.isHidden && !$0.isOfCopy && $0.service == nil
        }
        var from = snapshots.last { there.contains($0.name) }
        var copied: UInt64 = 0
        let missing = snapshots.filter { $0.id > from?.id ?? .none }
        if !missing.isEmpty, new.info.header.attachments.areRequired, old.info.header.move?.state != .moved {
            // A cutover that did not complete has copied the attachments, which would bar our writes.
            try await new.images.perform(
                new.info.header.stepsToDropAttachments, on: new.info.headerObject, new.info.name)
        }
        for (index, to) in missing.enumerated() {
            copied += try await copy(old, new, from, to)
            from = to
            progress?(UInt64(index + 1), UInt64(missing.count) + 1)
        }
        return copied
    }

    private func reloadHeader(_ image: Side) async throws(RBDError) -> Side {
        guard let header = try await image.images.header(of: image.info.id, image.info.name) else {
            throw .notFound(image.images.displayName(image.info.name))
        }
        return (image.images, ImageInfo(name: image.info.name, id: image.info.id, header: header))
    }

    /// Removes the snapshots that were made for copying, except for the latest one that both images have.
    private func removeMigrationSnapshots(_ old: Side, _ new: Side?, all: Bool = false) async throws(RBDError) {
        var images = [try await reloadHeader(old)]
        if let new { images.append(try await reloadHeader(new)) }
        let last = images[0].info.header.snapshots.last { $0.isOfMove }?.name
        for image in images {
            for snapshot in image.info.header.snapshots where snapshot.isOfMove && (all || snapshot.name != last) {
                try await ImageSnapshots(image.images).deleteSnapshot(snapshot, image.info)
            }
        }
    }

    // MARK: Committing

    /// Replaces the old image with the new one, and removes the old one. Throws EINVAL unless the migration was
    /// executed. Throws EBUSY, and leaves the image as it was, if it changes faster than it can be copied.
    public func commit(_ name: Name, progress: Progress? = nil) async throws(RBDError) {
        let pair = try await findMigrationPair(name)
        if let new = pair.new {
            guard let old = pair.old else { return try await cleanUpAfterCutover(nil, new) }
            let move = old.info.header.move
            if move?.state == .moved, move?.other.id == new.info.id { return try await cleanUpAfterCutover(old, new) }
        }
        let (old, new) = try await loadSourceAndTarget(name, in: [.executed])
        for _ in 0..<ImageLimits.moveRounds {
            try await old.images.createSnapshot(makeTemporaryName(old), of: old.info.name)
            try await copyMissingSnapshots(old, new)
            try await removeMigrationSnapshots(old, new)
            guard try await attemptCutover(old, new) else { continue }
            progress?(1, 2)
            try await cleanUpAfterCutover(try await reloadHeader(old), new)
            progress?(1, 1)
            return
        }
        throw RBDError(
            errno: Errno.busy,
            """
            image '\(old.images.displayName(old.info.name))' changes faster than it is copied: try again when there are \
            fewer writes
            """
        )
    }

    /// Copies the last changes while clients delay their requests, and switches to the new image. Returns false if the
    /// copy took too long.
    private func attemptCutover(_ old: Side, _ new: Side) async throws(RBDError) -> Bool {
        let (images, name) = (old.images, old.info.name)
        let seen = try await reloadHeader(old)
        let lease = try await images.takeLease(on: seen.info)
        do throws(RBDError) {
            let hold = KeyValue(ImageNaming.hold, lease.value)
            _ = try await ImageSnapshots(images).addSnapshotToHeader(
                makeTemporaryName(old), seen.info, lease, with: [.setOmap(entries: [hold])])
            let silent = try await images.notifyWriters(
                of: seen.info, for: lease, nil, undone: "image '\(images.displayName(name))' was not moved")
            try await images.blocklist(silent, of: seen.info, for: lease)
            try await copyMissingSnapshots(old, new)
            let last = try await reloadHeader(old)
            try await copyHeader(last, to: try await reloadHeader(new))
            guard var move = last.info.header.move else { throw .contended(images.displayName(name)) }
            let before = move.encoded
            move.state = .moved
            let steps: [ObjectOperation] = [
                .assertExists, lease.guardStep, .compareOmap(key: ImageNaming.hold, expected: lease.value),
                .compareOmap(key: ImageNaming.owner, expected: last.info.header.owner?.encoded),
                .compareOmap(key: ImageNaming.attachments, expected: last.info.header.attachments.stored),
                .compareOmap(key: ImageNaming.unformatted, expected: last.info.header.unformatted),
                .compareOmap(key: ImageNaming.move, expected: before),
                .setOmap(entries: [KeyValue(ImageNaming.move, move.encoded)]),
            ]
            let isMoved = try await images.performGuarded(
                steps + lease.endSteps, on: ImageNaming.header(old.info.id), name)
            if !isMoved { try await images.release(lease, name) }
            _ = try? await images.notifyHeaderChanged(of: seen.info)
            return isMoved
        } catch {
            try? await images.release(lease, name)
            _ = try? await images.notifyHeaderChanged(of: seen.info)
            throw error
        }
    }

    /// Copies the header's other entries: metadata and settings, the owner, and who may write.
    private func copyHeader(_ old: Side, to new: Side) async throws(RBDError) {
        var entries: [KeyValue] = []
        let header = ImageNaming.header(old.info.id)
        let prefixes = [
            ImageNaming.metadataPrefix, ImageNaming.displacedPrefix, FormerName.prefix, ImageNaming.devices,
            ImageNaming.lastDevice, Images.annotationKey(Images.originsAnnotation),
        ]
        for prefix in prefixes {
            entries += try await old.images.entries(
                of: header, prefix: prefix, "image '\(old.images.displayName(old.info.name))'"
            ) {
                $0
            }
        }
        if let owner = old.info.header.owner { entries.append(KeyValue(ImageNaming.owner, owner.encoded)) }
        var attachments = old.info.header.attachments
        attachments.renumberSnapshots { id in
            let name = old.info.header.attachableSnapshot(id)?.name
            return new.info.header.snapshots.first { $0.name == name }?.id
        }
        entries += attachments.headerEntries(features: new.info.header.features)
        if let mark = old.info.header.unformatted { entries.append(KeyValue(ImageNaming.unformatted, mark)) }
        if let limit = old.info.header.snapshotLimit {
            entries.append(KeyValue(ImageNaming.snapshotLimit, ImageNaming.number(limit)))
        }
        if let created = old.info.header.created { entries.append(KeyValue(ImageNaming.created, created.encoded)) }
        let origin = old.info.header.origin ?? "\(old.images.pool.id.rawValue).\(old.info.id)"
        entries.append(KeyValue(ImageNaming.origin, ImageNaming.string(origin)))
        let scheduled = try await old.images.entries(of: header, prefix: ImageNaming.scheduledPrefix, "its snapshots") {
            $0
        }
        let unformatted = try await UnformattedMark(old.images).markedSnapshots(of: old.info)
        for var snapshot in new.info.header.snapshots {
            guard let first = old.info.header.snapshots.first(where: { $0.name == snapshot.name }) else { continue }
            if let mark = scheduled.first(where: { $0.key == ImageNaming.scheduledKey(first.id) }) {
                entries.append(KeyValue(ImageNaming.scheduledKey(snapshot.id), mark.value))
            }
            if unformatted.contains(first.id) {
                entries.append(KeyValue(ImageNaming.unformattedKey(snapshot.id), .empty))
            }
            (snapshot.created, snapshot.isProtected) = (first.created, first.isProtected)
            entries.append(KeyValue(ImageNaming.snapshotKey(snapshot.id), snapshot.encoded))
        }
        // Entries that were copied earlier and do not exist any more.
        let end = Bytes(ImageNaming.metadataPrefix.array.dropLast() + [UInt8(ascii: "`")])
        try await new.images.perform(
            [
                .assertExists,
                .removeOmap(keys: [
                    ImageNaming.owner, ImageNaming.snapshotLimit, ImageNaming.lastDevice, ImageNaming.unformatted,
                ]),
                .removeOmapRange(from: ImageNaming.displacedPrefix, to: ImageNaming.displacedEnd),
                .removeOmapRange(from: ImageNaming.metadataPrefix, to: end), .setOmap(entries: entries),
            ], on: ImageNaming.header(new.info.id), new.info.name)
    }

    /// Removes the old image when no client watches it any more, and then the new image's references to it.
    private func cleanUpAfterCutover(_ old: Side?, _ new: Side) async throws(RBDError) {
        if let old {
            var waited = 0
            while true {
                let watchers = try await old.images.watchers(of: old.info)
                guard let one = watchers.first else { break }
                guard waited < ImageLimits.openersMilliseconds else {
                    let user = await old.images.describeWatchers([one], ofHeader: old.info.id, old.info.name)
                    throw RBDError(
                        errno: Errno.timedOut,
                        "image '\(new.images.displayName(new.info.name))' has replaced "
                            + "'\(old.images.displayName(old.info.name))', but \(user) still has the old image open: stop "
                            + "it, or repeat the command")
                }
                if waited % ImageLimits.noticeMilliseconds == 0 {
                    _ = try? await old.images.notifyHeaderChanged(of: old.info)
                }
                await old.images.pause(.milliseconds(ImageLimits.noticePauseMilliseconds))
                waited += ImageLimits.noticePauseMilliseconds
            }
            try await SnapshotSchedules.transferSchedule(old, to: new)
            try await recordLocation(of: new, as: old.info.id, in: old.images)
        }
        var now = try await reloadHeader(new)
        if let move = now.info.header.move {
            // This is also recorded at the new location, because the pool of the old image may be removed.
            if let first = now.info.header.origin?.split(separator: ".").last {
                try await recordLocation(of: now, as: String(first), in: now.images)
            }
            try await removeImageRemains(move.other, move.otherName, of: now)
            if move.takesName, move.otherName != now.info.name {
                try await now.images.rename(now.info.name, to: move.otherName)
                now.info.name = move.otherName
            }
        }
        for snapshot in now.info.header.snapshots where snapshot.isOfMove {
            try await ImageSnapshots(now.images).deleteSnapshot(snapshot, now.info)
        }
        try await clearMigrationRecord(now)
    }

    /// Removes the old image. Unless the new image takes over the old name, that name stays reserved for the clients
    /// that still use it.
    private func removeImageRemains(_ old: ImagePlace, _ name: Name, of new: Side) async throws(RBDError) {
        let isSameNamespace = old.pool == new.images.pool.id && old.namespace == new.images.pool.namespace
        let isTaken = isSameNamespace && (new.info.name == name || new.info.header.move?.takesName == true)
        guard !isTaken, let there = try? await images.images(in: old.pool, old.namespace),
            let reserved = try await new.images.reservation(of: name, for: new.info, in: there)
        else { return try await removeImageRemains(old, name) }
        try await new.images.perform(
            [.assertExists, .setOmap(entries: [reserved])], on: ImageNaming.header(new.info.id), new.info.name)
        try await removeImageRemains(old, name)
        do throws(RBDError) { try await ImageNames(there).reserveName(name, for: old.id) } catch {
            // Another image has just got this name.
            guard error.errno == Errno.exists else { throw error }
        }
    }

    /// Records the image's location in a directory, under the id by which clients know the image.
    private func recordLocation(of image: Side, as id: String, in images: Images) async throws(RBDError) {
        let location = ImagePlace(pool: image.images.pool.id, namespace: image.images.pool.namespace, id: image.info.id)
        let entry = KeyValue(ImageNaming.migratedKey(id), .encoding { location.encode(into: &$0) })
        try await images.perform([.setOmap(entries: [entry])], on: ImageNaming.directory, image.info.name)
    }

    private func clearMigrationRecord(_ image: Side) async throws(RBDError) {
        let features = image.info.header.features & ~ImageFeature.migrating.rawValue
        _ = try await image.images.performGuarded(
            [
                .assertExists, .removeOmap(keys: [ImageNaming.move]),
                .setOmap(entries: [KeyValue(ImageNaming.features, ImageNaming.number(features))]),
            ], on: ImageNaming.header(image.info.id), image.info.name)
        _ = try? await image.images.notifyHeaderChanged(of: image.info)
    }

    // MARK: Aborting

    /// Removes the new image. The old one is as it was before. Throws EINVAL when it was moved already.
    public func abort(_ name: Name, progress: Progress? = nil) async throws(RBDError) {
        let pair = try await findMigrationPair(name)
        guard let old = pair.old, let state = old.info.header.move?.state, state != .moved else {
            throw .invalid("image '\(images.displayName(name))' was moved already: repeat 'rbd migration commit'")
        }
        if let new = pair.new { try await new.images.requireNoWatchers(new.info.id, new.info.name) }
        if let move = old.info.header.move { try await rollBackMigration(old, move.other, move.otherName) }
        progress?(1, 1)
    }

    /// Removes the remains of an image, and its names if they still refer to it.
    private func removeImageRemains(_ location: ImagePlace, _ name: Name) async throws(RBDError) {
        let there: Images
        do throws(RADOSError) { there = try await images.images(in: location.pool, location.namespace) } catch {
            // The image was removed with its pool.
            if error.errno == Errno.noEntry { return }
            throw RBDError(error, name.text)
        }
        try await ImageRemover(there).removeIncomplete(location.id, name)
    }

    private func rollBackMigration(_ seen: Side, _ new: ImagePlace, _ name: Name) async throws(RBDError) {
        let old = try await reloadHeader(seen)
        // An interrupted migration might not have written its record yet.
        if old.info.header.move != nil { try await setState(.aborting, of: old) }
        try await removeImageRemains(new, name)
        try await removeMigrationSnapshots(old, nil, all: true)
        if old.info.header.move != nil { try await clearMigrationRecord(old) }
    }
}
