import Protocol
import RADOS
import Storage
import Wire

/// Creates images. An image appears with all its initial contents or not at all, and of several creators of one name,
/// only one succeeds.
package struct ImageCreator: Sendable {
    private let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    /// Creates an image that appears only after `write` has written its contents. Until then, the image is visible only
    /// through the store passed to `write`. If `write` fails, the incomplete image is removed.
    @discardableResult
    package func importImage(
        _ name: Name, size: ByteCount, options: ImageOptions, write: (ImageStore) async throws(RBDError) -> Void
    ) async throws(RBDError) -> ImageInfo {
        try await create(name, size: size, options: options, parent: nil) { id throws(RBDError) in
            do throws(RBDError) { try await write(store.acting(as: .creator(id: id))) } catch {
                // In a separate task, because this one may have been cancelled.
                await Task { try? await ImageRemover(store).removeIncomplete(id, name) }.value
                throw error
            }
        }
    }

    /// Creates an image or a clone. `prepare` adds a clone to its parent, between steps 3 and 4.
    ///
    /// 1. `rbd_id.NAME` is created with a new id, marked as being created. From here on, the name is taken.
    /// 2. The directory gets the name and the id, so that `list` shows it and `remove` finds it whatever happens.
    /// 3. The header is created.
    /// 4. The mark is removed, if the id is still ours. Now the image exists.
    ///
    /// A crash in between leaves a marked `rbd_id.NAME`. The repeated command takes over the name with an id of its
    /// own. The guard of step 4 lets only one of several creators succeed, even if one that was thought dead continues.
    package func create(
        _ name: Name, size: ByteCount, options: ImageOptions, parent: ImageParent?,
        prepare: (String) async throws(RBDError) -> Void
    ) async throws(RBDError) -> ImageInfo {
        try ImageSpec.checkName(name)
        try SizeText.checkImageSize(size)
        guard ImageLimits.order.contains(options.order) else {
            throw .invalid(
                "object size of 2^\(options.order) bytes is not possible: give a power of two from 4K to 32M")
        }
        let data = try await dataPool(options)
        let features = try await FeatureEditor(store).initialFeatureBits(options, isClone: parent != nil)
        let id = ImageNaming.hexadecimal(store.randomID())
        let replaced = try await reserveName(name, for: id)
        try await addToDirectory(name, id, replacing: replaced)
        var header = ImageHeader(
            size: size, layout: options.layout,
            objectPrefix: ImageNaming.dataPrefix(id, ofPool: data == nil ? nil : store.pool.id), created: store.now())
        header.dataPool = data
        if data != nil { header.features |= ImageFeature.dataPool.rawValue }
        header.parent = parent
        header.features |= features
        try await store.perform(
            [.create(exclusive: true), .setOmap(entries: header.entries)], on: ImageNaming.header(id), name)
        try await prepare(id)
        if !options.staysIncomplete { try await finishCreation(id, name) }
        return ImageInfo(name: name, id: id, header: header)
    }

    /// Removes what an interrupted creation has left. It takes the name over first, so a live creator cannot finish.
    func abandonCreation(of name: Name) async throws(RBDError) {
        guard try await store.claim(name)?.isCreating == true else { return }
        let id = ImageNaming.hexadecimal(store.randomID())
        try await addToDirectory(name, id, replacing: try await reserveName(name, for: id))
        try await ImageRemover(store).removeIncomplete(id, name)
    }

    /// Step 4: makes the image visible.
    package func finishCreation(_ id: String, _ name: Name) async throws(RBDError) {
        let isOwn = try await store.performGuarded(
            [
                .compareOmap(key: ImageNaming.claimedID, expected: Bytes(id)),
                .compareOmap(key: ImageNaming.creating, expected: Bytes("1")),
                .removeOmap(keys: [ImageNaming.creating]),
            ], on: ImageNaming.idObject(name), name)
        guard isOwn else {
            // A command that has resumed this creation may have finished it. The image may even have another name by now.
            let isFinished =
                try await ImageMetadata(store).annotation(ResumableImport.completedAnnotation, ofID: id, name) != nil
            if !isFinished { try await discardSupersededImage(id, name) }
            throw .exists(store.displayName(name))
        }
    }

    /// The pool for the data of a new image, if that is not its own pool. Throws ENOENT when there is no such pool.
    private func dataPool(_ options: ImageOptions) async throws(RBDError) -> PoolID? {
        guard let name = options.dataPool else {
            return options.knownDataPool == store.pool.id ? nil : options.knownDataPool
        }
        do {
            let id = try await store.pool.number(ofPool: name)
            return id == store.pool.id ? nil : id
        } catch { throw RBDError(errno: error.errno, error.description) }
    }

    /// Step 1: reserves the name. Returns the ids that interrupted creations or removals have left under it.
    private func reserveName(_ name: Name, for id: String) async throws(RBDError) -> [String] {
        let entries = [
            KeyValue(ImageNaming.claimedID, Bytes(id)), KeyValue(ImageNaming.creating, Bytes("1")),
        ]
        let content = ObjectOperation.writeFull(data: ImageNaming.string(id))
        for _ in 0..<ImageLimits.attempts {
            guard let claim = try await store.claim(name) else {
                let steps: [ObjectOperation] = [.create(exclusive: true), content, .setOmap(entries: entries)]
                let object = ImageNaming.idObject(name)
                if try await store.performGuarded(steps, on: object, name, failing: Errno.exists, needsCapacity: true) {
                    return []
                }
                try await FormerNames(store).clearStaleName(name)
                continue
            }
            if !claim.isCreating, let header = try await store.header(of: claim.id, name) {
                guard header.isBeingRemoved else { throw .exists(store.displayName(name)) }
                throw RBDError(
                    errno: Errno.exists,
                    "image '\(store.displayName(name))' is being removed: repeat the removal if it was interrupted")
            }
            // Another client may still be filling the image, which takes a while.
            if claim.isCreating { try await ImageClients(store).requireNoWatchers(claim.id, name) }
            // A creator that died between steps 1 and 2 has left its predecessor in the directory.
            var left = [claim.id]
            if claim.isCreating, let listed = try await ImageNames(store).readDirectoryID(name), listed != claim.id,
                try await store.name(of: listed) == name
            {
                left.append(listed)
            }
            // An interrupted creation or removal has left this entry. The guards check that it is unchanged since it
            // was read.
            let steps: [ObjectOperation] = [
                .compareOmap(key: ImageNaming.claimedID, expected: Bytes(claim.id)),
                .compareOmap(key: ImageNaming.creating, expected: claim.isCreating ? Bytes("1") : nil),
                content, .setOmap(entries: entries),
            ]
            if try await store.performGuarded(steps, on: ImageNaming.idObject(name), name, needsCapacity: true) {
                return left
            }
        }
        throw .contended(store.displayName(name))
    }

    /// Step 2. An existing entry for this name belongs to an image that does not exist, or to a creator that we have replaced.
    private func addToDirectory(_ name: Name, _ id: String, replacing replaced: [String]) async throws(RBDError) {
        var steps: [ObjectOperation] = [.create(exclusive: false)]
        for old in replaced {
            steps.append(.removeOmap(keys: [ImageNaming.idKey(old)]))
            // An interrupted creation may have got as far as its header, its parent, or its content.
            try await ImageRemover(store).removeIncompleteContent(of: old, name)
        }
        steps.append(
            .setOmap(entries: [
                KeyValue(ImageNaming.nameKey(name), ImageNaming.string(id)),
                KeyValue(ImageNaming.idKey(id), ImageNaming.string(name)),
            ]))
        try await ImageNames(store).changeDirectory(steps, name)
    }

    /// Removes everything that this call has created, after another creator has taken over the name. The name's
    /// directory entry stays. Either creator may have written it, but the other creator sets it in any case.
    private func discardSupersededImage(_ id: String, _ name: Name) async throws(RBDError) {
        try await ImageRemover(store).removeIncompleteContent(of: id, name)
        guard let claim = try await store.claim(name) else { return }
        try await store.perform(
            [
                .removeOmap(keys: [ImageNaming.idKey(id)]),
                .setOmap(entries: [
                    KeyValue(ImageNaming.nameKey(name), ImageNaming.string(claim.id))
                ]),
            ], on: ImageNaming.directory, name)
    }

    /// Sets the size of the image that this actor is creating. No data may have been written beyond that size.
    package func setSizeOfImport(_ size: ByteCount, _ name: Name) async throws(RBDError) {
        guard case .creator(let id) = store.actor else {
            preconditionFailure("\(store.actor) is not creating an image")
        }
        try SizeText.checkImageSize(size)
        try await store.perform(
            [.assertExists, .setOmap(entries: [KeyValue(ImageNaming.size, ImageNaming.number(size.rawValue))])],
            on: ImageNaming.header(id), name)
    }
}
