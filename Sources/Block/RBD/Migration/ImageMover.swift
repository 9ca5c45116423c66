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
        var old: Side?
        var new: Side?
    }

    /// Copies the old image's changes between `from` and `to` to the new image, and creates the snapshot `to` there.
    /// Returns how many bytes were copied. It is idempotent.
    public typealias Copy =
        @Sendable (
            _ old: (images: Images, info: ImageInfo), _ new: (images: Images, info: ImageInfo), _ from: ImageSnapshot?,
            _ to: ImageSnapshot
        ) async throws(RBDError) -> UInt64

    package typealias Side = (store: ImageStore, info: ImageInfo)
    /// Like `Copy`. It must use the stores that it is given, or pass their actor on.
    package typealias SideCopy = @Sendable (Side, Side, ImageSnapshot?, ImageSnapshot) async throws(RBDError) -> UInt64

    private let store: ImageStore
    private let copy: SideCopy

    /// Moves images from or to the pool and namespace of `images`.
    public init(_ images: Images, copy: @escaping Copy) {
        self.init(migrating: images.store) { old, new, from, to async throws(RBDError) in
            try await LibraryCallback.run(as: .migration) { () async throws(RBDError) in
                try await copy((Images(old.store), old.info), (Images(new.store), new.info), from, to)
            }
        }
    }

    package init(migrating store: ImageStore, copy: @escaping SideCopy) {
        (self.store, self.copy) = (store.acting(as: .migration), copy)
    }

    /// The two images, by the name of either. Throws EINVAL when the image is not being migrated.
    private func findMigrationPair(_ name: Name) async throws(RBDError) -> MigrationPair {
        let info: ImageInfo
        do { info = try await store.info(name) } catch {
            guard error.errno == Errno.noEntry, let migrated = try await findReplacementImage(to: name) else {
                throw error
            }
            info = migrated
        }
        guard let move = info.header.move else {
            throw .invalid(
                "image '\(store.displayName(name))' is not being moved: begin with 'rbd migration prepare', which names the new image"
            )
        }
        let other = try await store.image(at: move.other)
        return move.isOld
            ? MigrationPair(old: (store, info), new: other) : MigrationPair(old: other, new: (store, info))
    }

    /// Finds the migration target that will take over this name, when the source image has already been removed.
    private func findReplacementImage(to name: Name) async throws(RBDError) -> ImageInfo? {
        for other in try await store.list() where other.utf8.starts(with: ImageSnapshot.migrationPrefix.utf8) {
            if let info = try? await store.info(other), let move = info.header.move, move.takesName,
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
        var seen = try await store.info(name)
        if let move = seen.header.move {
            // If an interrupted command has left an incomplete image, that does not count.
            guard move.isOld, move.state == .prepared, try await !isFullyCreated(move.other) else {
                throw RBDError(
                    errno: Errno.busy,
                    "image '\(store.displayName(name))' is being moved already: see 'rbd status'")
            }
            try await rollBackMigration((store, seen), move.other, move.otherName)
            seen = try await store.info(name)
        }
        try await store.withLease(on: seen) { lease throws(RBDError) in
            try await prepare(seen, to: other, in: target.store.acting(as: .migration), options, lease)
        }
    }

    private func isFullyCreated(_ location: ImagePlace) async throws(RBDError) -> Bool {
        guard let (there, info) = try await store.image(at: location), let claim = try await there.claim(info.name)
        else {
            return false
        }
        return claim.id == location.id && !claim.isCreating
    }

    private func prepare(
        _ seen: ImageInfo, to final: Name?, in target: ImageStore, _ options: ImageOptions, _ lease: ChangeLease
    ) async throws(RBDError) {
        // From here on, no other client changes the image's size or snapshots.
        let info = try await store.reload(seen)
        try await store.require(.migrate, on: ImageGroups(store).leaveGroupIfRemoved(info))
        guard !info.header.snapshots.contains(where: \.isOfGroup) else {
            throw RBDError(
                errno: Errno.busy,
                "image '\(store.displayName(info.name))' has snapshots of a group: remove them with 'group snap rm' first"
            )
        }
        if let user = try await store.watchers(of: info).first(where: \.isOfCeph) {
            throw RBDError(
                errno: Errno.busy,
                "image '\(store.displayName(info.name))' is in use by \(user.name), and Ceph's clients cannot "
                    + "follow a migration: close it there first")
        }
        if try await ImageClones(store).children(of: info).isEmpty { try await KeptClones(store).giveUp(of: info) }
        let clones = try await ImageClones(store).clones(of: info.id, info.name, at: nil)
        guard clones.children.isEmpty else {
            throw RBDError(
                errno: Errno.busy,
                "image '\(store.displayName(info.name))' has clones: remove or flatten \(await ImageClones(store).describeClones(clones.children)) first"
            )
        }
        let other = final ?? Name(ImageSnapshot.migrationPrefix + info.id)
        var options = options
        options.inheritSharing(from: info.header)
        if options.features == nil {
            options.features = info.header.flattensDeeply ? [.exclusiveLock, .deepFlatten] : [.exclusiveLock]
        }
        // Within a pool, the data stays in the same data pool.
        if target.pool.id == store.pool.id { options.knownDataPool = info.header.dataPool }
        let old = ImagePlace(info.id, in: store)
        var made: ImagePlace?
        do throws(RBDError) {
            _ = try await ImageCreator(target).create(
                other, size: info.header.size, options: options, parent: nil
            ) { id throws(RBDError) in
                let new = ImagePlace(id, in: target)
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
                try await store.performUncontended(steps, on: info.headerObject, info.name)
            }
            // A gateway of an earlier version does not know the feature, and does not reply.
            _ = try await ImageClients(store).notifyWriters(
                of: info, for: lease, nil, undone: "image '\(store.displayName(info.name))' is not moved")
        } catch {
            if let made { try? await rollBackMigration((store, info), made, other) }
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
            try await ImageSnapshots(old.store).createSnapshot(makeTemporaryName(old), of: old.info.name)
            let copied = try await copyMissingSnapshots(old, new, round == 0 ? progress : nil)
            try await removeMigrationSnapshots(old, new)
            // Stop when the difference is small, or no longer shrinks.
            if copied <= ImageLimits.movedAtOnce || copied > last / 2 { break }
            last = copied
        }
        try await setState(.executed, of: old)
        progress?(1, 1)
    }

    private func makeTemporaryName(_ old: Side) -> Name {
        Name(ImageSnapshot.migrationPrefix + ImageNaming.hexadecimal(old.store.randomID()))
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
            throw .invalid("image '\(store.displayName(name))' is \(state.map { "\($0)" } ?? "moved"): \(advice)")
        }
        return (old, new)
    }

    private func setState(_ state: ImageMove.State, of old: Side) async throws(RBDError) {
        // The header may have changed since it was read, within the same migration.
        guard let now = try await old.store.header(of: old.info.id, old.info.name)?.move, now.state != .moved,
            now.other == old.info.header.move?.other, now.state != .aborting || state == .aborting
        else { throw .contended(store.displayName(old.info.name)) }
        var next = now
        next.state = state
        let steps: [ObjectOperation] = .swap(
            ImageNaming.move, from: now.encoded, to: next.encoded, after: [.assertExists])
        try await old.store.performUncontended(steps, on: old.info.headerObject, old.info.name)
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
            try await new.store.perform(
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
        guard let info = try await image.store.info(withID: image.info.id, image.info.name) else {
            throw .notFound(image.store.displayName(image.info.name))
        }
        return (image.store, info)
    }

    /// Removes the snapshots that were made for copying, except for the latest one that both images have.
    private func removeMigrationSnapshots(_ old: Side, _ new: Side?, all: Bool = false) async throws(RBDError) {
        var images = [try await reloadHeader(old)]
        if let new { images.append(try await reloadHeader(new)) }
        let last = images[0].info.header.snapshots.last { $0.isOfMove }?.name
        for image in images {
            for snapshot in image.info.header.snapshots where snapshot.isOfMove && (all || snapshot.name != last) {
                try await ImageSnapshots(image.store).deleteSnapshot(snapshot, image.info)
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
            try await ImageSnapshots(old.store).createSnapshot(makeTemporaryName(old), of: old.info.name)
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
            image '\(old.store.displayName(old.info.name))' changes faster than it is copied: try again when there are \
            fewer writes
            """
        )
    }

    /// Copies the last changes while clients delay their requests, and switches to the new image. Returns false if the
    /// copy took too long.
    private func attemptCutover(_ old: Side, _ new: Side) async throws(RBDError) -> Bool {
        let (seen, clients) = (try await reloadHeader(old), ImageClients(old.store))
        var mayHold = false
        do throws(RBDError) {
            let isMoved = try await old.store.withLease(on: seen.info) { lease throws(RBDError) in
                mayHold = true
                return try await cutOver(seen, to: new, lease)
            }
            _ = try? await clients.notifyHeaderChanged(of: seen.info)
            return isMoved
        } catch {
            if mayHold { _ = try? await clients.notifyHeaderChanged(of: seen.info) }
            throw error
        }
    }

    private func cutOver(_ old: Side, to new: Side, _ lease: ChangeLease) async throws(RBDError) -> Bool {
        let (store, name) = (old.store, old.info.name)
        let hold = KeyValue(ImageNaming.hold, lease.value)
        _ = try await ImageSnapshots(store).addSnapshotToHeader(
            makeTemporaryName(old), old.info, lease, with: [.setOmap(entries: [hold])])
        let silent = try await ImageClients(store).notifyWriters(
            of: old.info, for: lease, nil, undone: "image '\(store.displayName(name))' was not moved")
        try await ImageClients(store).blocklist(silent, of: old.info, for: lease)
        try await copyMissingSnapshots(old, new)
        let last = try await reloadHeader(old)
        try await copyHeader(last, to: try await reloadHeader(new))
        guard var move = last.info.header.move else { throw .contended(store.displayName(name)) }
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
        return try await lease.commit(steps)
    }

    /// Copies the header's other entries: metadata and settings, the owner, and who may write.
    private func copyHeader(_ old: Side, to new: Side) async throws(RBDError) {
        var entries: [KeyValue] = []
        let header = old.info.headerObject
        let prefixes = [
            ImageNaming.metadataPrefix, ImageNaming.displacedPrefix, FormerName.prefix, ImageNaming.devices,
            ImageNaming.lastDevice, ImageMetadata.annotationKey(ImageMetadata.originsAnnotation),
        ]
        for prefix in prefixes {
            entries += try await old.store.entries(
                of: header, prefix: prefix, "image '\(old.store.displayName(old.info.name))'"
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
        if let oldest = old.info.header.snapshots.first, let newest = new.info.header.snapshots.last,
            let loss = new.info.header.entry(
                recordingLoss: old.info.header.lostRanges(since: oldest.id), through: newest.id)
        {
            entries.append(loss)
        }
        let origin = old.info.header.origin ?? "\(old.store.pool.id.rawValue).\(old.info.id)"
        entries.append(KeyValue(ImageNaming.origin, ImageNaming.string(origin)))
        let scheduled = try await old.store.entries(of: header, prefix: ImageNaming.scheduledPrefix, "its snapshots") {
            $0
        }
        let unformatted = try await UnformattedMark(old.store).markedSnapshots(of: old.info)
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
        try await new.store.perform(
            [
                .assertExists,
                .removeOmap(keys: [
                    ImageNaming.owner, ImageNaming.snapshotLimit, ImageNaming.lastDevice, ImageNaming.unformatted,
                ]),
                .removeOmapRange(from: ImageNaming.displacedPrefix, to: ImageNaming.displacedEnd),
                .removeOmapRange(from: ImageNaming.metadataPrefix, to: end), .setOmap(entries: entries),
            ], on: new.info.headerObject, new.info.name)
    }

    /// Removes the old image when no client watches it any more, and then the new image's references to it.
    private func cleanUpAfterCutover(_ old: Side?, _ new: Side) async throws(RBDError) {
        if let old {
            var waited = 0
            while true {
                let watchers = try await old.store.watchers(of: old.info)
                guard let one = watchers.first else { break }
                guard waited < ImageLimits.openersMilliseconds else {
                    let user = await ImageClients(old.store).describeWatchers(
                        [one], ofHeader: old.info.id, old.info.name)
                    throw RBDError(
                        errno: Errno.timedOut,
                        "image '\(new.store.displayName(new.info.name))' has replaced "
                            + "'\(old.store.displayName(old.info.name))', but \(user) still has the old image open: stop "
                            + "it, or repeat the command")
                }
                if waited % ImageLimits.noticeMilliseconds == 0 {
                    _ = try? await ImageClients(old.store).notifyHeaderChanged(of: old.info)
                }
                await old.store.pause(.milliseconds(ImageLimits.noticePauseMilliseconds))
                waited += ImageLimits.noticePauseMilliseconds
            }
            try await SnapshotSchedules.transferSchedule(old, to: new)
            try await recordLocation(of: new, as: old.info.id, in: old.store)
        }
        var now = try await reloadHeader(new)
        if let move = now.info.header.move {
            // This is also recorded at the new location, because the pool of the old image may be removed.
            if let first = now.info.header.origin?.split(separator: ".").last {
                try await recordLocation(of: now, as: String(first), in: now.store)
            }
            try await removeImageRemains(move.other, move.otherName, of: now)
            if move.takesName, move.otherName != now.info.name {
                try await ImageNames(now.store).rename(now.info.name, to: move.otherName)
                now.info.name = move.otherName
            }
        }
        for snapshot in now.info.header.snapshots where snapshot.isOfMove {
            try await ImageSnapshots(now.store).deleteSnapshot(snapshot, now.info)
        }
        try await clearMigrationRecord(now)
    }

    /// Removes the old image. Unless the new image takes over the old name, that name stays reserved for the clients
    /// that still use it.
    private func removeImageRemains(_ old: ImagePlace, _ name: Name, of new: Side) async throws(RBDError) {
        let isSameNamespace = old.pool == new.store.pool.id && old.namespace == new.store.pool.namespace
        let isTaken = isSameNamespace && (new.info.name == name || new.info.header.move?.takesName == true)
        guard !isTaken, let there = try? await store.neighbour(old.pool, old.namespace),
            let reserved = try await FormerNames(new.store).reservation(of: name, for: new.info, in: there)
        else { return try await removeImageRemains(old, name) }
        try await new.store.perform(
            [.assertExists, .setOmap(entries: [reserved])], on: new.info.headerObject, new.info.name)
        try await removeImageRemains(old, name)
        do throws(RBDError) { try await ImageNames(there).reserveName(name, for: old.id) } catch {
            // Another image has just got this name.
            guard error.errno == Errno.exists else { throw error }
        }
    }

    /// Records the image's location in a directory, under the id by which clients know the image.
    private func recordLocation(of image: Side, as id: String, in store: ImageStore) async throws(RBDError) {
        let location = ImagePlace(image.info.id, in: image.store)
        let entry = KeyValue(ImageNaming.migratedKey(id), .encoding { location.encode(into: &$0) })
        try await store.perform([.setOmap(entries: [entry])], on: ImageNaming.directory, image.info.name)
    }

    private func clearMigrationRecord(_ image: Side) async throws(RBDError) {
        let features = image.info.header.features & ~ImageFeature.migrating.rawValue
        _ = try await image.store.performGuarded(
            [
                .assertExists, .removeOmap(keys: [ImageNaming.move]),
                .setOmap(entries: [KeyValue(ImageNaming.features, ImageNaming.number(features))]),
            ], on: image.info.headerObject, image.info.name)
        _ = try? await ImageClients(image.store).notifyHeaderChanged(of: image.info)
    }

    // MARK: Aborting

    /// Removes the new image. The old one is as it was before. Throws EINVAL when it was moved already.
    public func abort(_ name: Name, progress: Progress? = nil) async throws(RBDError) {
        let pair = try await findMigrationPair(name)
        guard let old = pair.old, let state = old.info.header.move?.state, state != .moved else {
            throw .invalid("image '\(store.displayName(name))' was moved already: repeat 'rbd migration commit'")
        }
        if let new = pair.new { try await ImageClients(new.store).requireNoWatchers(new.info.id, new.info.name) }
        if let move = old.info.header.move { try await rollBackMigration(old, move.other, move.otherName) }
        progress?(1, 1)
    }

    /// Removes the remains of an image, and its names if they still refer to it.
    private func removeImageRemains(_ location: ImagePlace, _ name: Name) async throws(RBDError) {
        guard let there = try await store.neighbourIfExists(location.pool, location.namespace, for: name.text) else {
            return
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
