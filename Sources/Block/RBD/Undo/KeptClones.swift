import Protocol
import RADOS
import Storage
import Wire

/// The clones that exist only for `nacre undo`. Their parents keep all data that they read, but they block no command:
/// one that destroys the parent gives them up.
struct KeptClones: Sendable {
    /// What holds a clone's link to its parent.
    private enum Holder: Sendable {
        case user
        case keptPool
        case keptImage(ImageStore, UndoEntry)
        /// The clone was flattened or rolled back, and only these kept snapshots still have the parent.
        case keptSnapshots(ImageStore, ImageInfo, [ImageSnapshot])
    }

    private let store: ImageStore

    init(_ store: ImageStore) { self.store = store }

    /// The children of an image that are not kept, or through which other such images read.
    func live(among children: [ImageChild], of id: String, depth: Int = 0) async throws(RBDError) -> [ImageChild] {
        guard await store.pool.level.supports(.undo) else { return children }
        return try await children.concurrentMap { child async throws(RBDError) -> ImageChild? in
            if case .user = try await holder(of: child, id, depth) { child } else { nil }
        }.compactMap(\.self)
    }

    /// Frees the kept clones of an image.
    func giveUp(of info: ImageInfo) async throws(RBDError) {
        guard await store.pool.level.supports(.undo) else { return }
        for child in try await ImageClones(store).clones(of: info.id, info.name, at: nil).children {
            switch try await holder(of: child, info.id, 0) {
            case .user: continue
            case .keptPool:
                _ = try await store.performGuarded(
                    [.assertExists, .removeOmap(keys: [ImageNaming.childKey(child)])], on: info.headerObject, info.name)
            case .keptImage(let there, let entry):
                try await KeptClones(there).giveUp(of: entry.images[0])
                try await UndoReaper(there).free(entry.record)
            case .keptSnapshots(let there, let clone, let snapshots):
                for snapshot in snapshots { try await ImageSnapshots(there).deleteSnapshot(snapshot, clone) }
            }
        }
    }

    private func holder(of child: ImageChild, _ parent: String, _ depth: Int) async throws(RBDError) -> Holder {
        if await store.isKept(child.pool) { return .keptPool }
        guard depth < ImageLimits.depth,
            let there = try await store.neighbourIfExists(child.pool, child.namespace, for: child.id),
            let clone = try await there.info(withID: child.id, Name(child.id))
        else { return .user }
        let clones = ImageClones(there)
        if let entry = try await UndoIndex(there).entry(ofImage: child.id), !entry.record.isPermanent {
            let own = try await clones.clones(of: clone.id, clone.name, at: nil).children
            let isRead = try await !KeptClones(there).live(among: own, of: clone.id, depth: depth + 1).isEmpty
            return isRead ? .user : .keptImage(there, entry)
        }
        func isLink(_ link: ImageParent?) -> Bool { link?.id == parent && link?.snap == child.snap }
        let snapshots = clone.header.snapshots.filter { isLink($0.parent) }
        guard !isLink(clone.header.parent), !isLink(clone.header.flattened), snapshots.allSatisfy(\.isKept) else {
            return .user
        }
        for snapshot in snapshots where try await clones.hasClones(clone.id, at: snapshot.id) { return .user }
        return .keptSnapshots(there, clone, snapshots)
    }
}

extension ImageStore {
    /// True for a deleted pool that can still come back.
    func isKept(_ id: PoolID) async -> Bool {
        guard id != poolID, let source = ((pool as? SplitDataPool)?.headerPool ?? pool) as? any KeptPoolSource else {
            return false
        }
        return await source.isKept(id)
    }
}
