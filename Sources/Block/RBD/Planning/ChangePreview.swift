import Protocol
import RADOS
import Wire

/// Finds what a destructive change would take away, by the rules of the change itself, and removes nothing.
///
/// Each method throws the refusal that the change would throw first. A client that has the image open is no refusal
/// here, because it may have died.
package struct ChangePreview: Sendable {
    /// An image that a removal has found.
    package struct Removal: Sendable {
        package let name: Name
        package let id: String
        /// Nil if no data would be lost, because only a name or an entry of the trash is removed.
        package var info: ImageInfo?
        /// True if its creation has not finished.
        package var isIncomplete = false
    }

    private let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    // MARK: Images

    package func removal(of name: Name) async throws(RBDError) -> Removal {
        try ImageSpec.checkName(name)
        guard let claim = try await store.claim(name) else {
            guard let id = try await ImageNames(store).readDirectoryID(name) else {
                throw .notFound(store.displayName(name))
            }
            return Removal(name: name, id: id)
        }
        guard let info = try await store.info(withID: claim.id, name) else { return Removal(name: name, id: claim.id) }
        if !info.header.isBeingRemoved { try AttachmentRegistry(store).requireDetached(info.header, name) }
        try await requireRemovable(info, isCreating: claim.isCreating)
        return Removal(name: name, id: claim.id, info: info, isIncomplete: claim.isCreating)
    }

    package func moveToTrash(of name: Name) async throws(RBDError) -> ImageInfo {
        let info = try await store.info(name)
        try store.require(.moveToTrash, on: try await withoutRemovedGroup(info))
        try AttachmentRegistry(store).requireDetached(info.header, name)
        return info
    }

    /// `gone` has the ids of the clones that are removed before.
    package func removal(
        fromTrash id: String, _ entry: TrashEntry, isForced: Bool, after gone: Set<String> = []
    ) async throws(RBDError) -> Removal {
        let trash = ImageTrash(store)
        if !isForced { try trash.requireExpired(entry, id) }
        guard let info = try await store.info(withID: id, entry.name) else { return Removal(name: entry.name, id: id) }
        if !info.header.isBeingRemoved, try await store.name(of: id) != nil { return Removal(name: entry.name, id: id) }
        do { try await requireRemovable(info, after: gone) } catch { throw trash.explained(error, entry, id) }
        return Removal(name: entry.name, id: id, info: info)
    }

    /// What a purge of these entries would remove, and why the others would stay.
    package func purge(of selected: [(id: String, entry: TrashEntry)]) async -> (
        removals: [Removal], refusals: [RBDError]
    ) {
        var (left, removals, refusals) = (selected, [Removal](), [RBDError]())
        while !left.isEmpty {
            let gone = Set(removals.map(\.id))
            let results = await left.concurrentMap { image async -> Result<Removal, RBDError> in
                do throws(RBDError) {
                    return .success(try await removal(fromTrash: image.id, image.entry, isForced: true, after: gone))
                } catch { return .failure(error) }
            }
            let tried = left
            (left, refusals) = ([], [])
            for (image, result) in zip(tried, results) {
                switch result {
                case .success(let removal): removals.append(removal)
                case .failure(let error):
                    left.append(image)
                    if !image.entry.isKeptForDependents { refusals.append(error) }
                }
            }
            // A parent can follow its clones.
            guard left.count < tried.count else { break }
        }
        return (removals, refusals)
    }

    /// One snapshot for which a removal of the image would be refused. It reads the clones only if it must.
    package func snapshotPreventingRemoval(of info: ImageInfo) async throws(RBDError) -> ImageSnapshot? {
        let ofUsers = try await ImageRemover(store).snapshotsThatStay(of: info, cloned: []).first { !$0.isOfCopy }
        if let ofUsers { return ofUsers }
        return try await snapshotsPreventingRemoval(of: info).first
    }

    private func snapshotsPreventingRemoval(
        of info: ImageInfo, after gone: Set<String> = []
    ) async throws(RBDError) -> [ImageSnapshot] {
        guard !info.header.snapshots.isEmpty else { return [] }
        let cloned = Set(try await ImageClones(store).children(of: info).filter { !gone.contains($0.id) }.map(\.snap))
        // A removal first takes away the snapshots of killed copies.
        return try await ImageRemover(store).snapshotsThatStay(of: info, cloned: cloned).filter { !$0.isOfCopy }
    }

    private func requireRemovable(
        _ info: ImageInfo, isCreating: Bool = false, after gone: Set<String> = []
    ) async throws(RBDError) {
        try store.require(ImageRemover.operation(info, isCreating: isCreating), on: try await withoutRemovedGroup(info))
        guard !isCreating else { return }
        let left = try await snapshotsPreventingRemoval(of: info, after: gone)
        guard !left.isEmpty else { return }
        throw try await ImageRemover(store).refusal(of: info, for: left + info.header.snapshots.filter(\.isOfCopy))
    }

    private func withoutRemovedGroup(_ info: ImageInfo) async throws(RBDError) -> ImageInfo {
        try await ImageGroups(store).leaveGroupIfRemoved(info)
    }

    // MARK: Snapshots

    /// `isForced` stands for a command that ends the protection first.
    package func removal(of snapshot: ImageSnapshot, of info: ImageInfo, isForced: Bool) throws(RBDError) {
        var snapshot = snapshot
        if isForced { snapshot.isProtected = false }
        if snapshot.service == .mirror { try store.require(.removeMirrorSnapshot, on: info, snapshot: snapshot.name) }
        try ImageSnapshots(store).requireRemovable(snapshot, of: info)
    }

    /// The snapshots that a purge would remove.
    package func purge(ofSnapshotsOf info: ImageInfo) throws(RBDError) -> [ImageSnapshot] {
        let lost = info.header.visibleSnapshots.filter { !$0.isProtected }
        if let first = lost.first { try ImageSnapshots(store).requireRemovable(first, of: info) }
        return lost
    }

    package func rollback(of info: ImageInfo, to name: Name) throws(RBDError) -> ImageSnapshot {
        let snapshot = try ImageSnapshots(store).find(name, info)
        try store.require(.lock, on: info)
        try AttachmentRegistry(store).requireNoNVMeHost(of: info)
        return snapshot
    }

    package func hasClones(_ snapshot: ImageSnapshot, of info: ImageInfo) async throws(RBDError) -> Bool {
        try await ImageClones(store).hasClones(info.id, at: snapshot.id)
    }
}

extension ImageHeader {
    /// The snapshots that users and their schedules have taken of this image alone.
    package var visibleSnapshots: [ImageSnapshot] {
        snapshots.filter { !$0.isHidden && !$0.isTemporary && !$0.isOfGroup }
    }
}
