import Protocol
import RADOS
import Storage
import Wire

/// Creates clones, and maintains the links between parents and children.
///
/// While a parent's header lists a clone, the clone's header refers to that parent. A child entry without this back
/// reference is left over from an interrupted command, and is removed when it is found.
package struct ImageClones: Sendable {
    private let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    /// Makes a clone. `prepare` gets its id, and changes its header before it can be opened.
    @discardableResult
    package func clone(
        _ snapshotName: Name, of name: Name, to child: Name, in target: ImageStore, options: ImageOptions?,
        prepare: (String) async throws(RBDError) -> Void = { _ in }
    ) async throws(RBDError) -> ImageInfo {
        let info = try await store.info(name)
        try store.require(.clone, on: info)
        return try await clone(
            try ImageSnapshots(store).find(snapshotName, info), of: info, to: child, in: target, options: options,
            prepare: prepare)
    }

    /// Makes a clone of an image that was already looked up, perhaps in the trash. It may be larger than the snapshot.
    ///
    /// With a `sibling`, the snapshot may be hidden. The call then throws ENOENT if that clone of it is gone, or if the
    /// image is in the trash, because the snapshot may have lost data.
    package func clone(
        _ snapshot: ImageSnapshot, of info: ImageInfo, to child: Name, in target: ImageStore, size: ByteCount? = nil,
        options: ImageOptions?, beside sibling: ImageChild? = nil, prepare: (String) async throws(RBDError) -> Void
    ) async throws(RBDError) -> ImageInfo {
        let parent = ImageParent(
            pool: store.pool.id, namespace: store.pool.namespace, id: info.id, snap: snapshot.id,
            overlap: snapshot.size)
        let metadata = try await ImageMetadata(store).metadata(of: info, beginningWith: "").map {
            KeyValue(ImageNaming.metadataKey($0.key), Bytes($0.value))
        }
        // A clone that is too deep could not be opened.
        do throws(RBDError) { _ = try await target.layers(from: parent, child) } catch {
            // If the snapshot was removed, this error contains only its id.
            if error.errno == Errno.noEntry { _ = try await reloadSnapshot(snapshot, of: info) }
            throw error
        }
        try await WriterFence(store).endLateWrites(to: info)
        var options = options ?? ImageOptions(order: info.header.order)
        if options.clonesWholeObjects != false { options.inheritSharing(from: info.header) }
        // Ceph's clients could open a clone of whole objects, and would then fail to read its parent.
        if !info.header.hasWholeObjects { options.prefersWholeObjects = false }
        var made: String?
        do throws(RBDError) {
            return try await ImageCreator(target).create(
                child, size: size ?? snapshot.size, options: options, parent: parent
            ) { id throws(RBDError) in
                made = id
                if !metadata.isEmpty {
                    try await target.perform([.setOmap(entries: metadata)], on: ImageNaming.header(id), child)
                }
                try await prepare(id)
                try await add(
                    ImageChild(
                        pool: target.pool.id, namespace: target.pool.namespace, id: id, snap: snapshot.id),
                    to: snapshot, of: info, beside: sibling)
            }
        } catch {
            // The snapshot was removed in the meantime. The name may belong to another image by now.
            if let made, error.errno == Errno.noEntry { try? await ImageRemover(target).removeIncomplete(made, child) }
            throw error
        }
    }

    /// The current state of a snapshot. Throws ENOENT when it was removed since, or is being removed.
    private func reloadSnapshot(_ snapshot: ImageSnapshot, of parent: ImageInfo, evenIfHidden: Bool = false)
        async throws(RBDError) -> ImageSnapshot
    {
        let found = try await store.header(of: parent.id, parent.name)
        if let found { try store.require(.clone, on: ImageInfo(name: parent.name, id: parent.id, header: found)) }
        guard let now = found?.snapshots.first(where: { $0.id == snapshot.id }), !now.isBeingRemoved,
            evenIfHidden || !now.isHidden
        else {
            throw RBDError(
                errno: Errno.noEntry,
                "snapshot '\(store.displayName(parent.name, at: snapshot.name))' was removed meanwhile"
            )
        }
        return now
    }

    /// Adds a child, if its snapshot exists and is not being removed.
    private func add(
        _ child: ImageChild, to snapshot: ImageSnapshot, of parent: ImageInfo, beside sibling: ImageChild?
    ) async throws(RBDError) {
        let guards: [ObjectOperation] =
            sibling.map {
                [
                    .compareOmap(key: ImageNaming.childKey($0), expected: $0.encoded),
                    .compareOmap(key: ImageNaming.trashed, expected: nil),
                ]
            } ?? []
        for _ in 0..<ImageLimits.attempts {
            let snapshot = try await reloadSnapshot(snapshot, of: parent, evenIfHidden: sibling != nil)
            let steps: [ObjectOperation] = [
                .assertExists, .compareOmap(key: ImageNaming.removing, expected: nil),
                .compareOmap(key: ImageNaming.move, expected: nil),
                .compareOmap(key: ImageNaming.snapshotKey(snapshot.id), expected: snapshot.encoded),
                .setOmap(entries: [
                    KeyValue(ImageNaming.childKey(child), child.encoded),
                    KeyValue(ImageNaming.childrenChanged, ImageNaming.number(store.randomID())),
                ]),
            ]
            if try await store.performGuarded(guards + steps, on: ImageNaming.header(parent.id), parent.name) { return }
            guard sibling == nil else {
                throw RBDError(errno: Errno.noEntry, "the clones of '\(store.displayName(parent.name))' have changed")
            }
        }
        throw .contended(store.displayName(parent.name))
    }

    // MARK: Children

    /// The clones of a snapshot of an image, or of all, without those that are only kept for `nacre undo`.
    package func children(of info: ImageInfo, at snap: SnapID? = nil) async throws(RBDError) -> [ImageChild] {
        try await KeptClones(store).live(among: clones(of: info.id, info.name, at: snap).children, of: info.id)
    }

    /// The clones, and the header value that changes whenever a child is added. With `onlyFirst`, the search ends when
    /// it has found some, so its cost does not grow with their number.
    func clones(
        of id: String, _ name: Name, at snap: SnapID?, onlyFirst: Bool = false
    ) async throws(RBDError) -> (children: [ImageChild], mark: Bytes?) {
        var (children, mark, after): ([ImageChild], Bytes?, Bytes?) = ([], nil, .empty)
        let limit = onlyFirst ? 2 : ImageLimits.listing
        while let last = after, !onlyFirst || children.isEmpty {
            let steps: [ObjectOperation] = [
                .getOmap(keys: [ImageNaming.childrenChanged]),
                .listOmap(after: last, prefix: ImageNaming.children(of: snap), limit: limit),
            ]
            let listed = try await store.queryIfExists(steps, on: ImageNaming.header(id), name, "its clones") {
                outputs -> [ImageChild] in
                guard outputs.count == 2 else { throw WireError("an answer is missing") }
                let (marks, page) = (
                    try [KeyValue](decoding: outputs[0], atMost: 1), try OmapPage(decoding: outputs[1])
                )
                if last.isEmpty { mark = marks.first?.value }
                after = page.continuation
                return try page.entries.map { try ImageChild(decoding: $0.value) }
            }
            guard let listed else { return ([], nil) }
            children += try await removeLeftovers(among: listed, of: id, name)
        }
        return (children, mark)
    }

    /// Whether a snapshot of an image, or any of them, has a clone.
    func hasClones(_ id: String, at snap: SnapID?) async throws(RBDError) -> Bool {
        try await !clones(of: id, Name(id), at: snap, onlyFirst: true).children.isEmpty
    }

    /// Removes the entries of children that do not exist, and returns the others.
    private func removeLeftovers(
        among listed: [ImageChild], of id: String, _ name: Name
    ) async throws(RBDError) -> [ImageChild] {
        let exists = try await listed.concurrentMap { child throws(RBDError) in try await childExists(child, of: id) }
        let gone = zip(listed, exists).filter { !$0.1 }.map { ImageNaming.childKey($0.0) }
        if !gone.isEmpty {
            _ = try await store.performGuarded(
                [.assertExists, .removeOmap(keys: gone)], on: ImageNaming.header(id), name)
        }
        return zip(listed, exists).filter(\.1).map(\.0)
    }

    /// False if the child entry is left over from an interrupted command.
    private func childExists(_ child: ImageChild, of id: String) async throws(RBDError) -> Bool {
        guard let there = try await store.neighbourIfExists(child.pool, child.namespace, for: child.id) else {
            return await store.isKept(child.pool)
        }
        let parents = try await there.header(of: child.id, Name(child.id))?.parents ?? []
        return parents.contains {
            $0.pool == store.pool.id && $0.namespace == store.pool.namespace && $0.id == id && $0.snap == child.snap
        }
    }

    /// The pool and the name of a clone, for display. The name is nil if the clone has none.
    func spec(ofChild child: ImageChild) async throws(RBDError) -> (pool: Name, name: Name?) {
        let there = try await store.neighbour(child.pool, child.namespace, for: child.id)
        return (there.pool.name, try await there.name(of: child.id))
    }

    /// The names of some clones, for a message.
    func describeClones(_ children: [ImageChild]) async -> String {
        var names: [String] = []
        for child in children.prefix(4) {
            let spec = try? await spec(ofChild: child)
            let pool = spec?.pool ?? "?"
            if let name = spec?.name {
                names.append("\(pool)/\(ImageSpec.displayName(name))")
                continue
            }
            // A clone without a name is in the trash.
            let entry = try? await ImageTrash(store.neighbour(child.pool, child.namespace)).findEntry(child.id)
            let advice =
                entry?.isFinal == true
                ? "it goes with its last snapshot or clone" : "'rbd trash restore \(pool)/\(child.id)' brings it back"
            names.append("\(pool)/\(child.id) in the trash (\(advice))")
        }
        return names.joined(separator: ", ") + (children.count > 4 ? " and \(children.count - 4) more" : "")
    }

    // MARK: Leaving parents

    /// Removes an image from the child list of each parent in `before`, unless the image still depends on that parent.
    func detachFromParent(_ before: [ImageParent], _ id: String, _ name: Name) async throws(RBDError) {
        guard !before.isEmpty else { return }
        let now = try await store.header(of: id, name)?.parents ?? []
        for parent in before where !now.contains(where: { $0.isSame(as: parent) }) {
            try await detachFromParent(parent, id, name)
        }
    }

    /// Detaches an image if only `snap`, a snapshot or the head, refers to the parent. Ceph clients do that themselves,
    /// unless the oldest snapshot has no parent: they look for it only there.
    package func detachForCephClient(_ id: String, releasing snap: SnapID) async throws(RBDError) {
        guard let header = try await store.header(of: id, Name(id)), let parent = header.parents.first,
            let oldest = header.snapshots.min(by: { $0.id < $1.id }), oldest.parent == nil
        else { return }
        // Ceph clients hide a snapshot first, so it cannot get new clones.
        let snapshots = header.snapshots.filter { $0.id != snap || !$0.isHidden }
        let remaining = snapshots.map(\.parent) + [header.flattened, snap == .head ? nil : header.parent]
        guard remaining.allSatisfy({ $0 == nil }), try await !hasClones(id, at: snap)
        else { return }
        try await detachFromParent(parent, id, Name(id))
    }

    /// Removes an image from the children of a parent. A snapshot or a deleted parent that was kept only for this
    /// image is removed.
    func detachFromParent(_ parent: ImageParent, _ id: String, _ name: Name) async throws(RBDError) {
        guard let there = try await store.neighbourIfExists(parent.pool, parent.namespace, for: store.displayName(name))
        else { return }
        let child = ImageChild(pool: store.pool.id, namespace: store.pool.namespace, id: id, snap: parent.snap)
        _ = try await there.performGuarded(
            [.assertExists, .removeOmap(keys: [ImageNaming.childKey(child)])], on: ImageNaming.header(parent.id), name)
        do throws(RBDError) {
            try await ImageSnapshots(there).removeUnusedHiddenSnapshots(parent.id, name, only: parent.snap)
        } catch {
            // Another clone that is detaching at the same moment removes the snapshot.
            guard error.errno == Errno.busy else { throw error }
        }
        do throws(RBDError) { try await ImageTrash(there).removeIfUnneeded(parent.id) } catch {
            // The clone does not wait for a parent that is open, or that its key must not remove.
            guard [Errno.busy, Errno.notPermitted, Errno.accessDenied, Errno.readOnly].contains(error.errno) else {
                throw error
            }
        }
    }
}
