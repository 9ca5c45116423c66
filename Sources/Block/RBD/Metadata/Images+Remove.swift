import Protocol
import RADOS
import Storage
import Wire

extension Images {
    /// Removes an image and all its data, with the snapshots that schedules have taken. Throws EBUSY, naming the clients,
    /// when the image is open somewhere, ENOENT when it does not exist. The remains of an interrupted creation or removal
    /// are removed, too.
    ///
    /// 1. The header is marked as being removed, in a request that also checks that no client watches it. A client that
    ///    opens an image checks that there is no mark, in the request that creates its watch. So one of the two fails,
    ///    and an image in use never has the mark.
    /// 2. The data objects that exist are removed.
    /// 3. The header is removed, which contains what step 2 needs.
    /// 4. The entries of the directory and then `rbd_id.NAME` are removed, if they still belong to this id.
    ///
    /// A crash leaves an image that cannot be opened. The repeated command goes through the same steps, and skips what
    /// is already done.
    public func remove(_ name: Name, progress: Progress? = nil) async throws(RBDError) {
        try ImageSpec.checkName(name)
        let listed = try await listedID(name)
        guard let claim = try await claim(name) else {
            if let listed, try await removeFromDirectory(name, listed) { return }
            throw .notFound(shown(name))
        }
        try await removeContent(of: claim, name, progress)
        try await forget(claim, name)
        progress?(1, 1)
    }

    /// Steps 1 to 3. If `confirm` throws after the first, the image is left as it was.
    func removeContent(
        of claim: Claim, _ name: Name, _ progress: Progress?, confirm: () async throws(RBDError) -> Void = {}
    ) async throws(RBDError) {
        if let header = try await header(of: claim.id, name) {
            let info = ImageInfo(name: name, id: claim.id, header: header)
            let operation: ImagePolicy.Operation =
                claim.isCreating ? .removeIncomplete : header.isBeingRemoved ? .resumeRemoval : .remove
            try await require(operation, on: leavingRemovedGroup(info))
            // The snapshots of an incomplete image were never visible.
            if !claim.isCreating { try await refuseSnapshots(of: info, exceptScheduled: true) }
            if !claim.isCreating { try await settleClients(of: info) }
            try await markAsRemoving(claim.id, name, ImageNaming.number(header.snapshotSequence))
            do throws(RBDError) {
                // A snapshot may have been cloned or protected before the mark.
                if !claim.isCreating, !header.snapshots.isEmpty {
                    try await refuseSnapshots(of: info, exceptScheduled: true)
                }
                if !header.isBeingRemoved { try await confirm() }
            } catch {
                let unmark: [ObjectOperation] = [.assertExists, .removeOmap(keys: [ImageNaming.removing])]
                if [Errno.busy, Errno.notEmpty].contains(error.errno) {
                    _ = try await performGuarded(unmark, on: ImageNaming.header(claim.id), name)
                }
                throw error
            }
            if !claim.isCreating { try await refuseRenamed(claim.id, name, ImageNaming.removing) }
            if claim.isCreating {
                try await forget(header.snapshots, of: header, name)
            } else if !header.snapshots.isEmpty {
                try await removeScheduledSnapshots(ofID: claim.id, name)
            }
            try await removeData(of: header, name, progress)
            try await clearFormerNames(of: claim.id, name)
            try await removeHeader(claim.id, name)
        }
    }

    /// Step 4.
    private func forget(_ claim: Claim, _ name: Name) async throws(RBDError) {
        _ = try await removeFromDirectory(name, claim.id)
        _ = try await performGuarded(
            [.compareOmap(key: ImageNaming.claimedID, expected: Bytes(claim.id)), .remove],
            on: ImageNaming.idObject(name), name)
    }

    /// Takes an image out of its group if that group no longer exists. Returns the updated image.
    func leavingRemovedGroup(_ info: ImageInfo) async throws(RBDError) -> ImageInfo {
        var info = info
        if info.header.isInGroup, try await ImageGroups(self, pool: poolID).detachFromRemovedGroup(info) {
            info.header.isInGroup = false
        }
        return info
    }

    /// Settles who uses an image, for a command that needs it to be unused. Dead clients are dropped. A client that has just
    /// lost its connection, as happens when its gateway restarts, gets time to reconnect.
    package func settleClients(of info: ImageInfo) async throws(RBDError) {
        try await dropDeadClients(of: info)
        if info.header.mirror != nil { _ = await endRounds(among: try await watchers(of: info)) }
        for _ in 0..<2 * ImageLimits.returnSeconds {
            guard let owner = try await header(of: info.id, info.name)?.owner, owner.leftAt != 0,
                UInt64(now().seconds) < owner.leftAt + ImageLimits.returnSeconds, try await watchers(of: info).isEmpty
            else { return }
            await pause(.milliseconds(500))
        }
    }

    /// Blocklists the sessions with which another site copies an image, and returns the other watchers. That site
    /// continues later where it has stopped.
    private func endRounds(among watchers: [Watcher]) async -> [Watcher] {
        var others: [Watcher] = []
        for watcher in watchers {
            let isOfPeer = watcher.name.hasPrefix(SiteConnections.clientKind + "@")
            if isOfPeer, (try? await pool.blocklist(watcher.client, seconds: ImageLimits.endedExclusionSeconds)) != nil
            {
                continue
            }
            others.append(watcher)
        }
        return others
    }

    /// Step 1.
    private func markAsRemoving(_ id: String, _ name: Name, _ sequence: Bytes) async throws(RBDError) {
        let steps: [ObjectOperation] = [
            .tryWhenFull, .assertExists, .assertUnwatched, .compareOmap(key: ImageNaming.group, expected: nil),
            .compareOmap(key: ImageNaming.snapshotSequence, expected: sequence),
            .setOmap(entries: [KeyValue(ImageNaming.removing, Bytes("1"))]),
        ]
        for _ in 0..<ImageLimits.attempts {
            do {
                try await pool.perform(steps, on: ImageNaming.header(id))
                return
            } catch {
                // Another removal is further ahead.
                if error.isAnswer, error.errno == Errno.noEntry { return }
                // The image was snapshotted in the meantime.
                if error.isAnswer, error.errno == Errno.canceled { throw .contended(shown(name)) }
                guard error.isAnswer, error.errno == Errno.busy else { throw RBDError(error, shown(name)) }
            }
            // The watcher may have gone in the meantime.
            try await refuseWatchers(id, name)
        }
        throw .contended(shown(name))
    }

    /// Throws when the image was renamed after it was looked up by this name, and then removes `mark` from its header.
    /// With the mark, it cannot be renamed.
    func refuseRenamed(_ id: String, _ name: Name, _ mark: Bytes) async throws(RBDError) {
        guard let found = try await self.name(of: id), found != name else { return }
        _ = try await performGuarded([.assertExists, .removeOmap(keys: [mark])], on: ImageNaming.header(id), name)
        throw .contended(shown(name))
    }

    /// Performs steps on an image's header, in a request that also checks that no client watches it. Throws EBUSY,
    /// naming the watchers. The watch `own` does not count.
    func performUnwatched(
        _ steps: [ObjectOperation], _ info: ImageInfo, but own: UInt64? = nil
    ) async throws(RBDError) {
        for _ in 0..<ImageLimits.attempts {
            do throws(RBDError) {
                if try await performGuarded(steps, on: ImageNaming.header(info.id), info.name) { return }
                break
            } catch { guard error.errno == Errno.busy else { throw error } }
            // The watcher may have gone in the meantime.
            try await refuseWatchers(info.id, info.name, but: own)
        }
        throw .contended(shown(info.name))
    }

    func refuseWatchers(_ id: String, _ name: Name, but own: UInt64? = nil) async throws(RBDError) {
        let all = try await watchers(ofHeader: id, name).filter { $0.cookie != own }
        let watchers = try await liveWatchers(await endRounds(among: all), ofHeader: id, name)
        guard !watchers.isEmpty else { return }
        let names = await describeWatchers(Array(watchers.prefix(4)), ofHeader: id, name)
        let more = watchers.count > 4 ? " and \(watchers.count - 4) more" : ""
        throw RBDError(
            errno: Errno.busy,
            "image '\(shown(name))' is in use by \(names)\(more): close it there, or wait "
                + "\(ImageLimits.watchTimeoutMilliseconds / 1000) seconds if the client has crashed. 'rbd disconnect' "
                + "drops a client of a gateway")
    }

    /// Removes the name's entry only while it belongs to this id, because a new image may have the name already. True when it did.
    func removeFromDirectory(_ name: Name, _ id: String) async throws(RBDError) -> Bool {
        let both: [ObjectOperation] = [
            .compareOmap(key: ImageNaming.nameKey(name), expected: ImageNaming.string(id)),
            .removeOmap(keys: [ImageNaming.nameKey(name), ImageNaming.idKey(id)]),
        ]
        if try await performGuarded(both, on: ImageNaming.directory, name) { return true }
        // An image that was renamed in the meantime keeps its new name.
        let own: [ObjectOperation] = [
            .compareOmap(key: ImageNaming.idKey(id), expected: ImageNaming.string(name)),
            .removeOmap(keys: [ImageNaming.idKey(id)]),
        ]
        _ = try await performGuarded(own, on: ImageNaming.directory, name)
        return false
    }

    /// The id that the directory has for this name. If there is no `rbd_id.NAME`, the entry was left by a creator that
    /// was superseded and then died. The entry is read before `rbd_id.NAME`, so a creator that comes in between has
    /// changed the entry and is not disturbed.
    private func listedID(_ name: Name) async throws(RBDError) -> String? {
        do {
            let outputs = try await pool.perform(
                [.getOmap(keys: [ImageNaming.nameKey(name)])], on: ImageNaming.directory)
            var reader = ByteReader(outputs.first ?? .empty)
            let entries = try reader.readArray(atMost: 1) { r throws(WireError) in try KeyValue(from: &r) }
            guard var value = entries.first.map({ ByteReader($0.value) }) else { return nil }
            return try value.readString(atMost: 64)
        } catch let error as RADOSError {
            if error.errno == Errno.noEntry, error.isAnswer { return nil }
            throw RBDError(error, shown(name))
        } catch {
            throw RBDError(errno: Errno.inputOutput, "the directory of pool '\(pool.name)' cannot be read: \(error)")
        }
    }

    // MARK: Data objects

    /// Removes the data objects that exist, or those with certain numbers. The placement groups are asked which objects
    /// exist, so the cost depends on the amount of data and not on the size of the image. Parts of the pool are
    /// processed in parallel. Stops when the lease, if there is one, is lost.
    func removeDataObjects(
        prefix: String, _ name: Name, _ lease: ChangeLease?, _ progress: Progress?, context: SnapContext = .none,
        if isWanted: @escaping @Sendable (UInt64) -> Bool = { _ in true }
    ) async throws(RBDError) {
        let bytes = Array(prefix.utf8)
        try await forEachPart(name, progress) { part throws(RBDError) in
            try await forEachObject(prefix: prefix, in: part, name, lease) { object throws(RBDError) in
                guard let number = ImageNaming.number(of: object, prefix: bytes), isWanted(number) else { return }
                try await removeObject(object, name, in: SnapshotScope(context: context))
            }
        }
    }

    /// Processes all parts of the pool, several in parallel. While PGs are being split or merged, some objects may be
    /// processed twice.
    func forEachPart(
        _ name: Name, _ progress: Progress?,
        _ body: @escaping @Sendable (ClosedRange<UInt32>) async throws(RBDError) -> Void
    ) async throws(RBDError) {
        let parts: [ClosedRange<UInt32>]
        do { parts = try await pool.parts() } catch { throw RBDError(error, shown(name)) }
        _ = try await concurrently(
            parts, finished: { progress?(UInt64($0), UInt64(parts.count) + 1) }, body)
    }

    /// Processes the data objects in a part of the pool that exist at `snap`, and keeps the lease if there is one.
    func forEachObject(
        prefix: String, in span: ClosedRange<UInt32>, _ name: Name, _ lease: ChangeLease?, at snap: SnapID = .head,
        _ body: (ObjectName) async throws(RBDError) -> Void
    ) async throws(RBDError) {
        try await forEachListing(prefix: prefix + ".", in: span, name, lease, at: snap) { names throws(RBDError) in
            for object in names {
                if let lease { try await keep(lease, name) }
                try await body(object)
            }
        }
    }

    /// Like `forEachObject`, with one page of the listing at a time.
    func forEachListing(
        prefix: String, in span: ClosedRange<UInt32>, _ name: Name, _ lease: ChangeLease? = nil,
        at snap: SnapID = .head,
        _ body: ([ObjectName]) async throws(RBDError) -> Void
    ) async throws(RBDError) {
        var next: ListingPosition? = ListingPosition(span.lowerBound)
        while let position = next, span.contains(position.reversedHash) {
            let part: ObjectListing
            if let lease { try await keep(lease, name) }
            do { part = try await pool.list(from: position, prefix: Bytes(prefix), at: snap) } catch {
                throw RBDError(error, shown(name))
            }
            try await body(part.names)
            next = part.next
        }
    }
}
