import Protocol
import RADOS
import Storage
import Wire

/// Removes images, and the remains of interrupted creations.
///
/// Each object is removed before the one that refers to it: data, header, name. So a repeated command finds whatever a
/// crash has left.
package struct ImageRemover: Sendable {
    private let store: ImageStore
    private var clients: ImageClients { ImageClients(store) }

    package init(_ store: ImageStore) { self.store = store }

    /// Removes an image and all its data, with the snapshots that schedules have taken.
    ///
    /// 1. The header is marked as being removed, in a request that also checks that no client watches it. A client that
    ///    opens an image checks that there is no mark, in the request that creates its watch. So one of the two fails,
    ///    and an image in use never has the mark.
    /// 2. The data objects that exist are removed.
    /// 3. The header is removed, which contains what step 2 needs.
    /// 4. The entries of the directory and then `rbd_id.NAME` are removed, if they still belong to this id.
    ///
    /// A crash leaves an image that cannot be opened. The repeated command goes through the same steps, and skips what
    /// is already done. Returns the parent that the image had.
    @discardableResult
    package func remove(_ name: Name, progress: Progress? = nil) async throws(RBDError) -> ImageParent? {
        try ImageSpec.checkName(name)
        let listed = try await ImageNames(store).readDirectoryID(name)
        guard let claim = try await store.claim(name) else {
            if let listed, try await ImageNames(store).removeFromDirectory(name, listed) { return nil }
            throw .notFound(store.displayName(name))
        }
        func requireDetached() async throws(RBDError) {
            guard let header = try await store.header(of: claim.id, name) else { return }
            try AttachmentRegistry(store).requireDetached(header, name)
        }
        let header = try await store.header(of: claim.id, name)
        if let header, !header.isBeingRemoved { try AttachmentRegistry(store).requireDetached(header, name) }
        // An attachment may be added until the header has the mark.
        try await removeContent(of: claim, name, progress, confirm: requireDetached)
        try await removeNames(of: claim, name)
        progress?(1, 1)
        return header?.parents.first
    }

    /// Steps 1 to 3. `confirm` runs after step 1. If it throws, the image is left as it was.
    /// `mayProbe` allows `removeDataByProbing`.
    func removeContent(
        of claim: ImageStore.NameClaim, _ name: Name, _ progress: Progress?, mayProbe: Bool = false,
        confirm: () async throws(RBDError) -> Void = {}
    ) async throws(RBDError) {
        if let header = try await store.header(of: claim.id, name) {
            let info = ImageInfo(name: name, id: claim.id, header: header)
            let operation = Self.operation(info, isCreating: claim.isCreating)
            try await store.require(operation, on: ImageGroups(store).leaveGroupIfRemoved(info))
            // The snapshots of an incomplete image were never visible.
            if !claim.isCreating { try await requireNoSnapshots(of: info, exceptScheduled: true) }
            if !claim.isCreating { try await clients.refreshClients(of: info) }
            if claim.isCreating, !header.snapshots.isEmpty, let refusal = try await refusalForClones(of: info) {
                throw refusal
            }
            try await markAsRemoving(claim.id, name, ImageNaming.number(header.snapshotSequence))
            do throws(RBDError) {
                // A snapshot may have been cloned or protected before the mark.
                if !claim.isCreating, !header.snapshots.isEmpty {
                    try await requireNoSnapshots(of: info, exceptScheduled: true)
                }
                if !header.isBeingRemoved { try await confirm() }
            } catch {
                let unmark: [ObjectOperation] = [.assertExists, .removeOmap(keys: [ImageNaming.removing])]
                if [Errno.busy, Errno.notEmpty].contains(error.errno) {
                    _ = try await store.performGuarded(unmark, on: ImageNaming.header(claim.id), name)
                }
                throw error
            }
            if !claim.isCreating { try await ImageNames(store).requireSameName(claim.id, name, ImageNaming.removing) }
            if claim.isCreating {
                try await store.releaseSnapshotIDs(header.snapshots, of: header, name)
            } else if !header.snapshots.isEmpty {
                try await KeptClones(store).giveUp(of: info)
                try await ScheduledSnapshots(store).removeScheduledSnapshots(ofID: claim.id, name)
            }
            let isDataRemoved = mayProbe ? try await removeDataByProbing(of: info) : false
            if !isDataRemoved { try await DataObjects(store).removeData(of: header, name, progress) }
            try await FormerNames(store).clearFormerNames(of: claim.id, name)
            try await removeHeader(claim.id, name)
        }
    }

    static func operation(_ info: ImageInfo, isCreating: Bool) -> ImagePolicy.Operation {
        isCreating ? .removeIncomplete : info.header.isBeingRemoved ? .resumeRemoval : .remove
    }

    /// The checks of `removeContent` for a complete image, except for its watchers.
    func requireRemovable(_ info: ImageInfo) async throws(RBDError) {
        try await store.require(.remove, on: ImageGroups(store).leaveGroupIfRemoved(info))
        try await requireNoSnapshots(of: info, exceptScheduled: true)
        try await clients.refreshClients(of: info)
    }

    /// Step 2 without a listing: queries each possible object. Returns false, and does
    /// nothing, if a listing is cheaper, or if an interrupted command may have left objects beyond the end.
    private func removeDataByProbing(of info: ImageInfo) async throws(RBDError) -> Bool {
        let (header, name) = (info.header, info.name)
        guard !header.isShrinking, header.rollingBack == nil,
            let data = try? await store.usingDataPool(header, name)
        else { return false }
        let count = header.layout.objectCount(header.dataSize.rawValue)
        if try await DataObjects(data).isWorthListing(info, insteadOf: count) { return false }
        _ = try await (0..<count).concurrentMap { number throws(RBDError) in
            let object = ImageNaming.dataObject(prefix: Array(header.objectPrefix.utf8), number: number)
            if try await data.performGuarded([.stat], on: object, name) { try await data.removeObject(object, name) }
        }
        return true
    }

    /// Step 4: removes the directory entries and `rbd_id.NAME`.
    private func removeNames(of claim: ImageStore.NameClaim, _ name: Name) async throws(RBDError) {
        _ = try await ImageNames(store).removeFromDirectory(name, claim.id)
        _ = try await store.performGuarded(
            [.compareOmap(key: ImageNaming.claimedID, expected: Bytes(claim.id)), .remove],
            on: ImageNaming.idObject(name), name)
    }

    /// Step 1: marks the header, unless a client watches it.
    private func markAsRemoving(_ id: String, _ name: Name, _ sequence: Bytes) async throws(RBDError) {
        let steps: [ObjectOperation] = [
            .tryWhenFull, .assertExists, .assertUnwatched, .compareOmap(key: ImageNaming.group, expected: nil),
            .compareOmap(key: ImageNaming.snapshotSequence, expected: sequence),
            .setOmap(entries: [KeyValue(ImageNaming.removing, Bytes("1"))]),
        ]
        for _ in 0..<ImageLimits.attempts {
            do {
                try await store.pool.perform(steps, on: ImageNaming.header(id))
                return
            } catch {
                // Another removal is further ahead.
                if error.isAnswer, error.errno == Errno.noEntry { return }
                // The image was snapshotted in the meantime.
                if error.isAnswer, error.errno == Errno.canceled { throw .contended(store.displayName(name)) }
                guard error.isAnswer, error.errno == Errno.busy else { throw RBDError(error, store.displayName(name)) }
            }
            // The watcher may have gone in the meantime.
            try await clients.requireNoWatchers(id, name)
        }
        throw .contended(store.displayName(name))
    }

    /// Throws ENOTEMPTY while an image has snapshots, and names the clones that need them. With `exceptScheduled`,
    /// the snapshots of schedules and services, and hidden ones, are allowed unless they have clones or protection.
    func requireNoSnapshots(of info: ImageInfo, exceptScheduled: Bool = false) async throws(RBDError) {
        guard !info.header.snapshots.isEmpty else { return }
        try await ImageSnapshots(store).removeUnusedHiddenSnapshots(info.id, info.name)
        try await ImageSnapshots(store).removeStaleCopySnapshots(of: info)
        guard let header = try await store.header(of: info.id, info.name) else { return }
        var left = header.snapshots
        if exceptScheduled {
            let cloned = Set(try await ImageClones(store).children(of: info).map(\.snap))
            left = try await snapshotsThatStay(
                of: ImageInfo(name: info.name, id: info.id, header: header), cloned: cloned)
            // The snapshots could not be removed.
            if left.isEmpty, let rollback = UnfinishedRollback(of: info, in: store) { throw rollback.refusal }
        }
        guard left.isEmpty else { throw try await refusal(of: info, for: left) }
    }

    /// The snapshots that do not go with their image.
    func snapshotsThatStay(of info: ImageInfo, cloned: Set<SnapID>) async throws(RBDError) -> [ImageSnapshot] {
        let scheduled = try await ScheduledSnapshots(store).scheduledSnapshots(of: info)
        let free = Set(scheduled.map(\.snapshot).filter { !$0.isProtected }.map(\.id))
        return info.header.snapshots.filter {
            cloned.contains($0.id) || !free.contains($0.id) && $0.service == nil && !$0.isHidden
        }
    }

    /// Why an image with these snapshots is not removed.
    func refusal(of info: ImageInfo, for left: [ImageSnapshot]) async throws(RBDError) -> RBDError {
        // A client that is copying the image will finish soon, so report the image as busy.
        if left.contains(where: \.isOfCopy) { try await clients.requireNoWatchers(info.id, info.name) }
        if let refusal = try await refusalForClones(of: info) { return refusal }
        let advice =
            left.allSatisfy(\.isOfGroup)
            ? "'group snap rm', which also removes those of the group's other images. 'trash mv' keeps them"
            : "'snap purge'"
        return RBDError(
            errno: Errno.notEmpty,
            "image '\(store.displayName(info.name))' has \(left.count) snapshots: remove them first with \(advice)")
    }

    private func refusalForClones(of info: ImageInfo) async throws(RBDError) -> RBDError? {
        let children = try await ImageClones(store).children(of: info)
        guard !children.isEmpty else { return nil }
        return RBDError(
            errno: Errno.notEmpty,
            "image '\(store.displayName(info.name))' has snapshots with clones: remove or flatten \(await ImageClones(store).describeClones(children)) first"
        )
    }

    /// Removes an image whose creation never finished. Also removes the name, if the name still refers to this image.
    func removeIncomplete(_ id: String, _ name: Name) async throws(RBDError) {
        try await removeIncompleteContent(of: id, name)
        _ = try await ImageNames(store).removeFromDirectory(name, id)
        _ = try await store.performGuarded(
            [.compareOmap(key: ImageNaming.claimedID, expected: Bytes(id)), .remove], on: ImageNaming.idObject(name),
            name)
    }

    /// Removes the header of an image that was never complete. First removes everything that only the header refers to.
    func removeIncompleteContent(of id: String, _ name: Name) async throws(RBDError) {
        guard let header = try await store.header(of: id, name) else { return }
        try await store.releaseSnapshotIDs(header.snapshots, of: header, name)
        try await DataObjects(store).removeData(of: header, name, nil)
        try await removeHeader(id, name)
    }

    /// Removes the header of an image that can no longer be opened. First removes the image from its parents' lists of
    /// children.
    func removeHeader(_ id: String, _ name: Name) async throws(RBDError) {
        for parent in try await store.header(of: id, name)?.parents ?? [] {
            try await ImageClones(store).detachFromParent(parent, id, name)
        }
        try await store.removeObject(ImageNaming.header(id), name)
    }
}
