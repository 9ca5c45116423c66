import Protocol
import RADOS
import Storage
import Wire

/// Creates and deletes volumes: images that require attachments, and whose snapshots outlive them.
package struct VolumeImages: Sendable {
    /// What a volume has from the moment when it appears.
    package struct Definition: Sendable {
        package let name: Name
        package let size: ByteCount
        package let options: ImageOptions
        /// Further changes of the header, after a clone has got its parent's metadata.
        package let steps: [ObjectOperation]

        package init(name: Name, size: ByteCount, options: ImageOptions, steps: [ObjectOperation]) {
            (self.name, self.size, self.options, self.steps) = (name, size, options, steps)
        }
    }

    private let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    // MARK: Creating

    /// Creates an empty volume.
    package func create(_ volume: Definition) async throws(RBDError) {
        _ = try await ImageCreator(store).create(volume.name, size: volume.size, options: volume.options, parent: nil) {
            id throws(RBDError) in try await prepare(id, volume, isUnformatted: true)
        }
    }

    /// Creates a clone of a snapshot, whose image may be in the trash.
    package func create(
        _ volume: Definition, from snapshot: ImageSnapshot, of parent: ImageInfo, in source: ImageStore,
        beside sibling: ImageChild? = nil
    ) async throws(RBDError) {
        try source.require(.clone, on: parent)
        guard snapshot.size <= volume.size else { throw .contended(source.displayName(parent.name)) }
        let isUnformatted = try await UnformattedMark(source).markedSnapshots(of: parent).contains(snapshot.id)
        _ = try await ImageClones(source).clone(
            snapshot, of: parent, to: volume.name, in: store, size: volume.size, options: volume.options,
            beside: sibling
        ) { id throws(RBDError) in try await prepare(id, volume, isUnformatted: isUnformatted) }
    }

    /// Creates a clone of an image as it is now. `removeStaleSnapshots` then hides the snapshot that this takes.
    /// Clones of an unchanged image share one snapshot.
    package func create(_ volume: Definition, from parent: ImageInfo, in source: ImageStore) async throws(RBDError) {
        if let shared = try await SharedSnapshot(of: parent, in: source) {
            do throws(RBDError) {
                return try await create(volume, from: shared.snapshot, of: parent, in: source, beside: shared.clone)
            } catch {
                guard error.errno == Errno.noEntry else { throw error }
            }
        }
        try await AtomicSnapshots(source).snapshotAtomically([parent], pausing: true, holding: false) {
            ImageSnapshot.nameOfCopy($0.cookie)
        } finish: { taken throws(RBDError) in
            try await create(
                volume, from: taken.snapshot, of: try await ImageTrash(source).info(ofID: parent.id), in: source)
        }
    }

    private func prepare(_ id: String, _ volume: Definition, isUnformatted: Bool) async throws(RBDError) {
        guard let header = try await store.header(of: id, volume.name) else {
            throw .contended(store.displayName(volume.name))
        }
        var attachments = ImageAttachments()
        attachments.areRequired = true
        var entries = attachments.headerEntries(features: header.features)
        if isUnformatted, header.hasExclusiveLock { entries.append(UnformattedMark.entry) }
        try await store.perform(
            [.assertExists, .setOmap(entries: entries)] + volume.steps, on: ImageNaming.header(id), volume.name)
    }

    /// Removes what an interrupted creation has left under this name.
    package func abandonCreation(of name: Name) async throws(RBDError) {
        try await ImageCreator(store).abandonCreation(of: name)
    }

    // MARK: Snapshots

    /// The snapshots that keep a deleted volume even without clones: those that users have taken.
    package func snapshots(of info: ImageInfo) async throws(RBDError) -> [ImageSnapshot] {
        let visible = info.header.snapshots.filter { !$0.isHidden && !$0.isTemporary }
        guard !visible.isEmpty else { return [] }
        let scheduled = Set(try await ScheduledSnapshots(store).scheduledSnapshots(of: info).map(\.snapshot.id))
        return visible.filter { !scheduled.contains($0.id) }
    }

    /// Removes the temporary snapshots of commands that have ended. Those with clones are hidden.
    package func removeStaleSnapshots(of info: ImageInfo) async throws(RBDError) {
        guard let info = try await store.info(withID: info.id, info.name) else { return }
        try await ImageSnapshots(store).removeStaleCopySnapshots(of: info)
    }

    /// Removes the hidden snapshots that have no clones.
    package func removeUnusedSnapshots(of info: ImageInfo) async throws(RBDError) {
        try await ImageSnapshots(store).removeUnusedHiddenSnapshots(info.id, info.name)
    }

    // MARK: Deleting

    /// Moves a volume to the trash. With `keptUntil`, it is an ordinary image there, which only a purge removes.
    package func beginDeletion(of info: ImageInfo, keptUntil: Timestamp?) async throws(RBDError) {

        let now = store.now()
        let entry = TrashEntry(
            name: info.name, deleted: now, keptUntil: keptUntil ?? now, isKeptForDependents: keptUntil == nil)
        try await ImageTrash(store).moveToTrash(info, as: entry)
    }

    /// Removes a deleted volume unless it has dependents. Its deleted ancestors go with it. Leaves other images alone.
    package func finishDeletion(ofID id: String) async throws(RBDError) {
        let trash = ImageTrash(store)
        guard let entry = try await trash.findEntry(id) else { return }
        if entry.isKeptForDependents {
            try await trash.removeIfUnneeded(id)
        } else {
            try await trash.releaseName(entry.name, of: id)
        }
    }
}
