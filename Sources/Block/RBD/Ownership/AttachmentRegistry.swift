import Protocol
import RADOS
import Storage
import Wire

/// Maintains the attachments of images: the list of those who may write. An image that requires attachments refuses the
/// writes of all other clients. Commands such as `resize` and `rollBack` need none.
package struct AttachmentRegistry: Sendable {
    private let store: ImageStore
    private var clients: ImageClients { ImageClients(store) }

    package init(_ store: ImageStore) { self.store = store }

    /// Sets whether only clients with an attachment may write.
    func requireAttachments(_ areRequired: Bool, of name: Name) async throws(RBDError) {
        let seen = try await store.leading(to: name).info
        guard seen.header.attachments.areRequired != areRequired else { return }
        if let reason = await store.pool.level.refusal(of: .attachments) {
            throw RBDError(errno: Errno.notSupported, reason)
        }
        try await clients.refreshClients(of: seen)
        try await store.withLease(on: seen) { lease throws(RBDError) in
            guard let info = try await store.info(withID: seen.id, name) else {
                throw .notFound(store.displayName(name))
            }
            try await storeAttachmentRequirement(areRequired, in: info, lease)
        }
    }

    private func storeAttachmentRequirement(_ areRequired: Bool, in info: ImageInfo, _ lease: ChangeLease)
        async throws(RBDError)
    {
        var attachments = info.header.attachments
        guard attachments.areRequired != areRequired else { return }
        guard attachments.all.isEmpty else {
            throw RBDError(
                errno: Errno.busy, "image '\(store.displayName(info.name))' has attachments: remove them first")
        }
        let writers = try await clients.openHandles(of: info).filter(\.mayHaveWritten)
        if let writer = try await clients.liveWatchers(writers.compactMap(\.watcher), ofHeader: info.id, info.name)
            .first
        {
            let user = await clients.describeWatchers([writer], ofHeader: info.id, info.name)
            throw RBDError(
                errno: Errno.busy,
                "image '\(store.displayName(info.name))' is in use by \(user): close it there first")
        }
        try await SessionFence(store).evict(writers, of: info)
        attachments.areRequired = areRequired
        let steps: [ObjectOperation] = [
            lease.guardStep, .compareOmap(key: ImageNaming.owner, expected: info.header.owner?.encoded),
            .compareOmap(key: ImageNaming.attachments, expected: info.header.attachments.stored),
            .removeOmap(keys: [ImageNaming.owner, ImageNaming.pausedOwner, ImageNaming.attachments]),
            // Without the requirement, Ceph's clients and earlier releases may write, and they do not know this mark.
            .removeOmap(keys: [ImageNaming.unformatted]),
            .setOmap(entries: attachments.headerEntries(features: info.header.features)),
        ]
        try await store.performUncontended(steps, on: info.headerObject, info.name)
        // A client may have joined those that share the image meanwhile.
        try await notifyOrFenceWriters(under: nil, to: info)
    }

    // MARK: Adding

    /// Adds an attachment. If the holder already has one, adds the options to that.
    package func addAttachment(
        for holder: Name, isReadOnly: Bool = false, options: ImageAttachment.Options = .init(), to name: Name
    ) async throws(RBDError) -> ImageAttachment {
        try await requireLevel(for: options)
        try Self.check(holder: holder)
        for _ in 0..<ImageLimits.attempts {
            let (active, info) = try await store.leading(to: name)
            var attachments = info.header.attachments
            guard attachments.areRequired else {
                try await requireAttachments(true, of: name)
                continue
            }
            if let known = attachments.all.first(where: { $0.holder == holder }) {
                try requireReusable(known, isReadOnly: isReadOnly, of: name)
                guard let changed = try await AttachmentRegistry(active).add(options, to: known, of: info) else {
                    continue
                }
                return changed
            }
            try requireRoom(beside: attachments.all, of: name)
            let writers = attachments.all.filter { !$0.isReadOnly }
            let added = attachments.add(holder, isReadOnly: isReadOnly, options: options)
            if info.header.hasExclusiveLock {
                try requireSingleWriter(among: attachments.all, of: name)
            } else if !isReadOnly, writers.count == 1, writers[0].isNVMe {
                // A path that has missed the end of `exclusive-lock` still trusts its `AbsentObjects`. The takeover of
                // another host's path would not wait for it.
                try await AttachmentRegistry(active).notifyOrFenceWriters(under: writers[0].number, to: info)
            }
            let stays = [ImageNaming.trashed, ImageNaming.removing].map {
                ObjectOperation.compareOmap(key: $0, expected: nil)
            }
            if try await AttachmentRegistry(active).replaceAttachments(of: info, by: attachments, and: stays) {
                return added
            }
            if try await !active.performGuarded(stays, on: info.headerObject, info.name) {
                // This waits for a move to the trash, or removes an outdated mark.
                try await active.withLease(on: info) { _ in }
            }
        }
        throw .contended(store.displayName(name))
    }

    /// Lets a holder read a snapshot, or returns the attachment that it has. The image's writers are not affected.
    package func addAttachment(
        for holder: Name, toSnapshot snapshotName: Name, options: ImageAttachment.Options = .init(), of name: Name
    ) async throws(RBDError)
        -> ImageAttachment
    {
        try await requireLevel(for: options)
        if let reason = await store.pool.level.refusal(of: .attachments) {
            throw RBDError(errno: Errno.notSupported, reason)
        }
        for _ in 0..<ImageLimits.attempts {
            let (active, info) = try await store.leading(to: name)
            let snapshot = try ImageSnapshots(active).find(snapshotName, info).id
            guard info.header.attachableSnapshot(snapshot) != nil else {
                throw .invalid("snapshot '\(ImageSpec.displayName(snapshotName))' is being removed: give another one")
            }
            var attachments = info.header.attachments
            if let known = attachments.ofSnapshots.first(where: { $0.holder == holder && $0.snapshot == snapshot }) {
                guard let changed = try await AttachmentRegistry(active).add(options, to: known, of: info) else {
                    continue
                }
                return changed
            }
            attachments.renumberSnapshots { info.header.attachableSnapshot($0)?.id }
            try requireRoom(beside: attachments.ofSnapshots, of: name)
            let added = attachments.add(holder, to: snapshot, options: options)
            if try await AttachmentRegistry(active).replaceAttachments(of: info, by: attachments) { return added }
        }
        throw .contended(store.displayName(name))
    }

    static func check(holder: Name) throws(RBDError) {
        guard (1...OwnershipLimits.maxHolderBytes).contains(holder.utf8.count) else {
            throw .invalid("the name of a holder has 1 to \(OwnershipLimits.maxHolderBytes) bytes: give another one")
        }
    }

    private func requireLevel(for options: ImageAttachment.Options) async throws(RBDError) {
        guard options != .init(), let reason = await store.pool.level.refusal(of: .attachmentOptions) else { return }
        throw RBDError(errno: Errno.notSupported, reason)
    }

    /// Nil if the header has changed meanwhile. Another host id needs a new attachment, so that the old one stays out.
    private func add(_ options: ImageAttachment.Options, to known: ImageAttachment, of info: ImageInfo)
        async throws(RBDError) -> ImageAttachment?
    {
        guard options != .init() else { return known }
        if let bound = known.options.hostID, !options.admits(host: bound) {
            throw RBDError(
                errno: Errno.exists,
                "attachment \(known.number) of image '\(store.displayName(info.name))' is bound to the host id \(bound): "
                    + "remove it first with 'rbd attachment rm', which bars that host")
        }
        var attachments = info.header.attachments
        attachments.set(
            .init(
                hostID: options.hostID ?? known.options.hostID,
                waitsForSpace: options.waitsForSpace || known.options.waitsForSpace),
            of: known.number)
        guard try await replaceAttachments(of: info, by: attachments) else { return nil }
        // Sessions that miss this see it when they renew their watches.
        _ = try? await clients.notifyHeaderChanged(of: info)
        return attachments[known.number]
    }

    private func requireRoom(beside attachments: [ImageAttachment], of name: Name) throws(RBDError) {
        guard attachments.count >= OwnershipLimits.maxAttachments else { return }
        throw RBDError(
            errno: Errno.quota,
            "image '\(store.displayName(name))' has \(attachments.count) attachments, which is the limit: remove some")
    }

    private func requireReusable(_ known: ImageAttachment, isReadOnly: Bool, of name: Name) throws(RBDError) {
        let label = "attachment \(known.number) of image '\(store.displayName(name))'"
        guard !known.isBeingRemoved else {
            throw RBDError(errno: Errno.busy, "\(label) is being removed: repeat 'rbd attachment rm' first")
        }
        guard known.isReadOnly == isReadOnly else {
            throw RBDError(
                errno: Errno.exists,
                "'\(known.holderLabel)' has \(label), which is \(known.isReadOnly ? "read-only" : "writable"): "
                    + "remove it first")
        }
    }

    func requireSingleWriter(among attachments: [ImageAttachment], of name: Name) throws(RBDError) {
        let writers = attachments.filter { !$0.isReadOnly }
        guard writers.count > 1 else { return }
        try requireReusable(writers[0], isReadOnly: false, of: name)
        throw RBDError(
            errno: Errno.busy,
            "'\(writers[0].holderLabel)' may write to image '\(store.displayName(name))', and exclusive-lock allows one "
                + "writer: remove attachment \(writers[0].number) first")
    }

    /// False if the header has changed.
    func replaceAttachments(
        of info: ImageInfo, by attachments: ImageAttachments, and more: [ObjectOperation] = []
    ) async throws(RBDError) -> Bool {
        let steps: [ObjectOperation] = [
            .assertExists, .compareOmap(key: ImageNaming.attachments, expected: info.header.attachments.stored),
            .compareOmap(key: ImageNaming.features, expected: ImageNaming.number(info.header.features)),
            .compareOmap(key: ImageNaming.move, expected: info.header.move?.encoded),
            .setOmap(entries: attachments.headerEntries(features: info.header.features)),
        ]
        return try await store.performGuarded(more + steps, on: info.headerObject, info.name)
    }

    // MARK: Removing

    /// Throws EBUSY if a user is about to remove an image with attachments. Their holders may just be disconnected.
    func requireDetached(_ header: ImageHeader, _ name: Name) throws(RBDError) {
        guard store.actor == .user, let attachment = header.attachments.all.first else { return }
        throw RBDError(
            errno: Errno.busy,
            "image '\(store.displayName(name))' is attached to '\(attachment.holderLabel)': run 'rbd attachment rm' first"
        )
    }

    /// Throws EBUSY if a user is about to roll back the image of an NVMe host. A gateway cannot tell whether such a
    /// host connects for the first time, or returns with its cache.
    func requireNoNVMeHost(of info: ImageInfo) throws(RBDError) {
        guard store.actor == .user, let host = info.header.attachments.all.first(where: \.isNVMe) else { return }
        throw RBDError(
            errno: Errno.busy,
            "image '\(store.displayName(info.name))' is attached to an NVMe host, which may reconnect with its cache: "
                + "remove attachment \(host.number) first, with 'rbd attachment rm'")
    }

    /// Removes an attachment.
    ///
    /// 1. The attachment is marked, so that no client can take the image over with it.
    /// 2. Its sessions confirm that their writes have ended, or are blocklisted.
    /// 3. The attachment is removed, which makes room for another writer.
    package func removeAttachment(_ number: UInt64, of name: Name) async throws(RBDError) {
        var seen: (store: ImageStore, id: String)?
        for _ in 0..<ImageLimits.attempts {
            let (active, info) = try await find(name, lastSeen: seen)
            seen = (active, info.id)
            var attachments = info.header.attachments
            guard number > 0, number <= attachments.lastNumber else {
                throw RBDError(
                    errno: Errno.noEntry,
                    "image '\(store.displayName(name))' has no attachment \(number): see 'rbd attachment ls'")
            }
            guard let attachment = attachments[number] else { return }
            guard attachment.isBeingRemoved || attachment.snapshot != nil else {
                attachments.beginRemoval(of: number)
                _ = try await AttachmentRegistry(active).replaceAttachments(of: info, by: attachments)
                continue
            }
            if !attachment.isReadOnly {
                do { try await AttachmentRegistry(active).notifyOrFenceWriters(under: number, to: info) } catch {
                    // A migration may have replaced the header.
                    guard error.errno == Errno.noEntry, try await active.header(of: info.id, info.name) == nil else {
                        throw error
                    }
                    continue
                }
            }
            attachments.remove(number)
            let owner = try await active.header(of: info.id, info.name)?.owner
            let release: [ObjectOperation] = [
                .compareOmap(key: ImageNaming.owner, expected: owner?.encoded), .removeOmap(keys: [ImageNaming.owner]),
            ]
            let isOwner = owner?.seat == Seat.attachment(number)
            if try await AttachmentRegistry(active).replaceAttachments(
                of: info, by: attachments, and: isOwner ? release : [])
            {
                // An NVMe host also loses the right to read.
                if attachment.isNVMe, attachment.isReadOnly {
                    _ = try? await ImageClients(active).notifyHeaderChanged(of: info)
                }
                return
            }
        }
        throw .contended(store.displayName(name))
    }

    /// Ends the sessions of removed attachments. They cannot write, but would keep their image from being removed or rolled back.
    func evictDetachedSessions(of info: ImageInfo) async throws(RBDError) {
        let detached = try await clients.openHandles(of: info).filter { handle in
            handle.watcher != nil
                && handle.record.attachment.map {
                    $0 <= info.header.attachments.lastNumber && info.header.attachments[$0] == nil
                } == true
        }
        try await SessionFence(store).evict(detached, of: info)
    }

    /// While a migration commits, the name leads to no image for a moment, but the id does.
    private func find(_ name: Name, lastSeen seen: (store: ImageStore, id: String)?) async throws(RBDError)
        -> (store: ImageStore, info: ImageInfo)
    {
        do { return try await store.leading(to: name) } catch {
            guard error.errno == Errno.noEntry, let (there, id) = seen else { throw error }
            let moved = try await there.newLocation(afterMigrationOf: id)
            let place = moved ?? ImagePlace(id, in: there)
            guard let found = try await there.image(at: place) else { throw error }
            return found
        }
    }

    /// Returns when each writer with `attachment` has applied the current header, or is fenced. Nil stands for the
    /// sessions without an attachment.
    private func notifyOrFenceWriters(under attachment: UInt64?, to info: ImageInfo) async throws(RBDError) {
        var confirmed: Set<Bytes> = []
        var left: [OpenHandle] = []
        for _ in 0..<ImageLimits.fencingNotices {
            confirmed.formUnion(try await clients.notifyHeaderChanged(of: info).aware)
            left = try await clients.openHandles(of: info).filter {
                $0.mayHaveWritten && $0.record.attachment == attachment && !confirmed.contains($0.key)
            }
            guard left.contains(where: { $0.watcher != nil }) else { break }
            await store.pause(.milliseconds(ImageLimits.noticePauseMilliseconds))
        }
        try await SessionFence(store).evict(left, of: info)
    }
}

extension ImageHeader {
    /// The attachments of the image and of its existing snapshots, in the order of their numbers.
    package var listedAttachments: [ImageAttachment] {
        (attachments.all + attachments.ofSnapshots.filter { attachableSnapshot($0.snapshot) != nil })
            .sorted { $0.number < $1.number }
    }

    /// The snapshot with this id, unless it was removed.
    package func attachableSnapshot(_ id: SnapID?) -> ImageSnapshot? {
        snapshots.first { $0.id == id && !$0.isBeingRemoved && !$0.isHidden }
    }

    /// The steps that end all attachments and their requirement, for an image that a mirror or a migration is about to
    /// overwrite. Its users must be unable to write already. Their numbers are never valid again.
    package var stepsToDropAttachments: [ObjectOperation] {
        guard attachments.areRequired else { return [] }
        var dropped = attachments
        dropped.areRequired = false
        for attachment in attachments.all { dropped.remove(attachment.number) }
        return [
            .compareOmap(key: ImageNaming.attachments, expected: attachments.stored),
            .compareOmap(key: ImageNaming.features, expected: ImageNaming.number(features)),
            .removeOmap(keys: [ImageNaming.attachments, ImageNaming.unformatted]),
            .setOmap(entries: dropped.headerEntries(features: features)),
        ]
    }
}

extension ImageAttachments {
    /// The header entries that store these attachments and `features`. The `attached` feature bit is set only if
    /// attachments are required.
    func headerEntries(features: UInt64) -> [KeyValue] {
        let bits = features & ~ImageFeature.attached | (areRequired ? ImageFeature.attached : 0)
        return [KeyValue(ImageNaming.features, ImageNaming.number(bits))]
            + (stored.map { [KeyValue(ImageNaming.attachments, $0)] } ?? [])
    }
}

extension ImageAttachment {
    /// The holder in messages. An NQN is not shortened, because those of hosts differ at the end.
    var holderLabel: String {
        isNVMe && holder.utf8.allSatisfy { (33...126).contains($0) } ? holder.text : ImageSpec.displayName(holder)
    }
}
