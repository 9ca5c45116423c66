import Protocol
import RADOS
import RBD
import Storage
import Wire

/// Syncs everything but data from a source to its copy: name, settings, group, snapshot changes and removal.
extension PoolMirror {
    /// Syncs a copy's metadata with its source. Runs all steps, and then throws the first failure.
    func syncMetadata(_ source: MirroredImage, _ seen: MirroredImage) async throws(RBDError) {
        try Self.requireNotOlder(source, than: seen)
        let copy = try await syncSettings(source, seen).updateRecord {
            // Changing the record aborts a running copy job. So while a job runs, change the record only if the witness
            // has changed.
            if $0.worker == 0 || $0.witness != source.mirror.witness {
                ($0.term, $0.witness) = (source.mirror.term, source.mirror.witness)
            }
        }
        var failure: RBDError?
        let worker = acting(as: .mirrorWorker(copy.mirror.worker))
        for step in [worker.syncSnapshots, worker.syncGroup, worker.syncFeatures, worker.syncName] {
            do {
                try await step(source, copy)
            } catch { failure = failure ?? error }
        }
        if let failure { throw failure }
    }

    /// Gives a copy the metadata and the snapshot limit of its source.
    func syncSettings(_ source: MirroredImage, _ seen: MirroredImage) async throws(RBDError) -> MirroredImage {
        let (wanted, limit) = (
            try await ImageMetadata(source.store).metadata(of: source.info, beginningWith: ""),
            source.info.header.snapshotLimit
        )
        let present = try await ImageMetadata(store).metadata(of: seen.info, beginningWith: "")
        let gone = Set(present.map(\.key)).subtracting(wanted.map(\.key)).sorted().map(ImageNaming.metadataKey)
        let changed = Set(wanted).subtracting(present).sorted { $0.key < $1.key }
            .map { KeyValue(ImageNaming.metadataKey($0.key), Bytes($0.value)) }
        // Send the changes in batches, because the size of a request is limited.
        var steps: [ObjectOperation] = stride(from: 0, to: gone.count, by: 1024).map {
            .removeOmap(keys: Array(gone[$0...].prefix(1024)))
        }
        steps += stride(from: 0, to: changed.count, by: 8).map { .setOmap(entries: Array(changed[$0...].prefix(8))) }
        if limit != seen.info.header.snapshotLimit {
            steps.append(
                limit.map { .setOmap(entries: [KeyValue(ImageNaming.snapshotLimit, ImageNaming.number($0))]) }
                    ?? .removeOmap(keys: [ImageNaming.snapshotLimit]))
        }
        var copy = seen
        for step in steps { copy = try await copy.updateRecord(with: [step]) { _ in } }
        return copy
    }

    private func syncSnapshots(_ source: MirroredImage, _ copy: MirroredImage) async throws(RBDError) {
        let own = copy.snapshots.filter { $0.service == nil }
        let gone = own.filter { source.counterpart(of: $0) == nil }
        // If this site has a snapshot schedule, its retention decides when scheduled snapshots are removed.
        let isScheduled = !gone.isEmpty ? try await SnapshotSchedules(store).hasSnapshotSchedule(copy.info) : false
        let scheduled = isScheduled ? try await ScheduledSnapshots(store).scheduledTimes(of: copy.info) : [:]
        for var snapshot in gone where scheduled[snapshot.id] == nil {
            guard try await copy.annotation(of: snapshot) != .kept else { continue }
            if snapshot.isProtected {
                // Keep the snapshot if local clones depend on it.
                guard try await ImageClones(store).children(of: copy.info, at: snapshot.id).isEmpty else { continue }
                try await ImageSnapshots(store).protectSnapshot(snapshot, of: copy.info, false)
                snapshot.isProtected = false
            }
            try await copy.remove([snapshot])
        }
        for snapshot in own {
            guard let original = source.counterpart(of: snapshot) else { continue }
            if original.isProtected != snapshot.isProtected,
                original.isProtected
                    ? true : try await ImageClones(store).children(of: copy.info, at: snapshot.id).isEmpty
            {
                try await ImageSnapshots(store).protectSnapshot(snapshot, of: copy.info, original.isProtected)
            }
            guard original.name != snapshot.name else { continue }
            try await copy.reloaded().vacateName(original.name, as: store.actor)
            // Look the snapshot up again, because `vacateName` may have renamed it.
            guard let now = try await copy.reloaded().counterpart(of: original) else { continue }
            try await ImageSnapshots(store.pinned(to: copy.info)).renameSnapshot(
                now.name, of: copy.info.name, to: original.name)
        }
    }

    private func syncGroup(_ source: MirroredImage, _ copy: MirroredImage) async throws(RBDError) {
        let groups = ImageGroups(store.pinned(to: copy.info))
        let wanted = try await ImageGroups(source.store).group(of: source.info)?.name
        let present = try await groups.group(of: copy.info)?.name
        guard wanted != present else { return }
        if let present { try await groups.remove(copy.info.name, from: present) }
        guard let wanted else { return }
        do { try await groups.create(wanted) } catch { guard error.errno == Errno.exists else { throw error } }
        try await groups.add(copy.info.name, to: wanted)
    }

    private func syncFeatures(_ source: MirroredImage, _ copy: MirroredImage) async throws(RBDError) {
        guard !Self.isBehind(copy, source) else { return }
        let (original, own) = (source.info.header, copy.info.header)
        if own.parent != nil, original.parent == nil {
            try await CloneFlattener(store.pinned(to: copy.info)).flatten(copy.info.name)
        }
        if original.hasExclusiveLock != own.hasExclusiveLock {
            try await FeatureEditor(store.pinned(to: copy.info)).setFeatures(
                [.exclusiveLock], original.hasExclusiveLock, of: copy.info.name)
        }
    }

    private func syncName(_ source: MirroredImage, _ copy: MirroredImage) async throws(RBDError) {
        guard source.info.name != copy.info.name else { return }
        try await vacateName(of: source)
        do { try await ImageNames(store.pinned(to: copy.info)).rename(copy.info.name, to: source.info.name) } catch {
            guard error.errno == Errno.exists else { throw error }
            throw RBDError(
                errno: Errno.exists,
                "the other site has renamed '\(copy.label)', but another image is called '\(source.label)' here: rename or remove that"
            )
        }
    }

    /// Renames another copy that still has the name of this source. Otherwise, two images could not swap their names.
    private func vacateName(of source: MirroredImage) async throws(RBDError) {
        guard let other = try? await MirroredImage(source.info.name, in: store), other.mirror.role == .secondary,
            let original = try await ListedImage(other.mirror.globalID, in: source.store).image,
            original.info.name != other.info.name
        else { return }
        try await ImageNames(store.acting(as: .mirrorWorker(other.mirror.worker)).pinned(to: other.info)).rename(
            other.info.name, to: Name("renaming-\(other.info.id)"))
        try await other.requestReconciliation()
    }

    // MARK: Removal

    /// Moves the copy of a removed image to the trash, as an ordinary image in its last complete state.
    func discard(_ seen: MirroredImage) async throws(RBDError) {
        let copy = try await rollBackToBase(seen)
        try await moveToTrash(copy, as: .mirrorWorker(copy.mirror.worker), expires: true)
    }

    /// Removes the expired copies that `discard` has moved to the trash. Returns the failures.
    func purgeDiscardedCopies() async throws(RBDError) -> [RBDError] {
        var selected: [(id: String, entry: TrashEntry)] = []
        for (id, entry) in try await ImageTrash(store).listEntries() where entry.keptUntil <= store.now() {
            // If a user has restored the image and trashed it again, its expiry time differs from the annotation. Such
            // an image is not purged.
            let annotation = try await ImageMetadata(store).annotation(Self.expiryAnnotation, ofID: id, entry.name)
            if annotation == Bytes("\(entry.keptUntil.seconds)") { selected.append((id, entry)) }
        }
        return await ImageTrash(store).purge(selected, isForced: false)
    }

    /// The header annotation that holds the expiry time of a discarded copy.
    private static let expiryAnnotation = "copy_expires"

    /// Moves a mirrored image to the trash. A copy whose initial sync never finished is removed instead.
    func moveToTrash(_ image: MirroredImage, as actor: ImageActor, expires: Bool = false) async throws(RBDError) {
        let store = store.pinned(to: image.info)
        let (name, groups) = (image.info.name, ImageGroups(store))
        if let group = try await groups.group(of: image.info)?.name { try await groups.remove(name, from: group) }
        let until = Timestamp(seconds: store.now().seconds + MirrorLimits.trashSeconds, nanoseconds: 0)
        if expires, await store.pool.level.supports(.expiringCopies) {
            let old = try await ImageMetadata(store).annotation(Self.expiryAnnotation, ofID: image.info.id, name)
            _ = try await ImageMetadata(store).replaceAnnotation(
                Self.expiryAnnotation, old, with: Bytes("\(until.seconds)"), ofID: image.info.id, name)
        }
        guard image.mirror.isCopy, image.mirror.base == nil, image.snapshots.isEmpty else {
            return try await ImageTrash(store.acting(as: actor)).moveToTrash(name, keptUntil: until)
        }
        try await ImageRemover(store.acting(as: actor)).remove(name)
    }

    /// Cleans up after an image has left the mirror. True if its directory entry can be removed.
    func cleanUp(_ info: ImageInfo?, of globalID: UniqueID) async throws(RBDError) -> Bool {
        guard let info else { return true }
        if let mirror = info.header.mirror {
            guard mirror.globalID == globalID else { return true }
            // Keep the entry of a trashed primary, because a user may restore the image.
            guard mirror.isCopy || mirror.role == .split else { return false }
            try await MirrorRecordWriter(store).storeMirror(nil, of: info)
        }
        try await removeRounds(of: try await ImageTrash(store).info(ofID: info.id))
        return true
    }
}
