import Protocol
import RADOS
import Storage
import Wire

/// Names that images had while clients used them.
///
/// A client knows its image by the name with which it connected. When its gateway restarts, the client connects with
/// this name again, perhaps weeks after the image was renamed. So `rbd_id.NAME` remains, marked as a name that the
/// image does not have any more. The image's header lists the sessions that use it, under `nacre_former_` plus the
/// pool, namespace and name. No other image gets the name until these clients have closed the image, or have been gone
/// for so long that they will not come back. A command that needs the name checks this.
///
/// Earlier releases treat such a name as left over from an interrupted command, and remove it when they need the name.
package struct FormerName: Hashable, Sendable {
    /// A session that opened the image under this name.
    package struct Use: Hashable, Sendable {
        /// The session's watch cookie.
        var cookie: UInt64
        /// When the watch was first found missing, in seconds since 1970; 0 if it never was.
        var goneAt: UInt64 = 0
    }

    /// The pool in which the image had the name. The image may have been migrated since.
    var pool: PoolID
    var namespace: Name
    var name: Name
    var uses: [Use]

    private static let text = "nacre_former_"
    package static let prefix = Bytes(text)

    package var key: Bytes {
        Bytes("\(Self.text)\(ImageNaming.hexadecimal(UInt64(bitPattern: pool.rawValue)))_\(namespace)/\(name)")
    }

    package init(pool: PoolID, namespace: Name, name: Name, uses: [Use] = []) {
        (self.pool, self.namespace, self.name, self.uses) = (pool, namespace, name, uses)
    }

    package init(_ entry: KeyValue) throws(WireError) {
        let parts = String(entry.key).dropFirst(Self.text.count).split(
            atByte: "/", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2, parts[0].utf8.count > 16, let number = UInt64(parts[0].prefix(16), radix: 16) else {
            throw WireError("'\(String(entry.key))' is not a former name")
        }
        var reader = ByteReader(entry.value)
        let uses = try reader.versioned("former name of an image", supported: 1) { r, _ throws(WireError) in
            try r.readArray(atMost: OperationLimits.watchers) { r throws(WireError) in
                Use(cookie: try r.readU64(), goneAt: try r.readU64())
            }
        }
        self.init(
            pool: PoolID(Int64(bitPattern: number)), namespace: Name(String(parts[0].dropFirst(17))),
            name: Name(parts[1]),
            uses: uses)
    }

    var value: Bytes {
        .encoding { writer in
            writer.versioned(1) { w in
                w.writeArray(uses) {
                    $0.writeU64($1.cookie)
                    $0.writeU64($1.goneAt)
                }
            }
        }
    }
}

/// Reserves the names under which clients know renamed images, and releases them. See `FormerName`.
package struct FormerNames: Sendable {
    let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    typealias FoundFormerName = (store: ImageStore, info: ImageInfo, name: FormerName)

    /// The former names in an image's header.
    func formerNames(ofHeader id: String, _ name: Name) async throws(RBDError) -> [FormerName] {
        try await store.entries(
            of: ImageNaming.header(id), prefix: FormerName.prefix, "image '\(store.displayName(name))'"
        ) {
            entry throws(WireError) in try FormerName(entry)
        }
    }

    /// The image that had this name, if its clients may still reconnect under it.
    package func image(formerlyCalled name: Name) async throws(RBDError) -> (store: ImageStore, info: ImageInfo)? {
        guard let (there, info, _) = try await findByFormerName(name) else { return nil }
        return (there, info)
    }

    private func findByFormerName(_ name: Name) async throws(RBDError) -> FoundFormerName? {
        guard let claim = try await store.storedClaim(name), claim.isRenaming,
            try await store.name(of: claim.id) != name
        else {
            return nil
        }
        var place = ImagePlace(claim.id, in: store)
        if try await store.header(of: claim.id, name) == nil {
            guard let next = try await store.newLocation(afterMigrationOf: claim.id) else { return nil }
            place = next
        }
        // No client comes back to an image that is in the trash, or was never complete.
        guard let (there, info) = try await store.image(at: place), try await there.name(of: info.id) != nil,
            !info.header.isBeingRemoved
        else { return nil }
        let key = FormerName(pool: store.pool.id, namespace: store.pool.namespace, name: name).key
        let found = try await FormerNames(there).formerNames(ofHeader: info.id, info.name).first { $0.key == key }
        return found.map { (there, info, $0) }
    }

    /// The sessions of an image that are not commands. Their clients reconnect with the name that they know.
    private func persistentSessions(_ info: ImageInfo) async throws(RBDError) -> [Watcher] {
        try await ImageClients(store).liveWatchers(try await store.watchers(of: info), ofHeader: info.id, info.name)
            .filter {
                !$0.name.hasPrefix("admin@")
            }
    }

    /// The header entry that reserves the old name of a renamed image for the clients that use it. Nil if there are
    /// none. `own` is the watch of the client that renames the image.
    package func reservation(
        of name: Name, for info: ImageInfo, in place: ImageStore, but own: UInt64? = nil
    ) async throws(RBDError) -> KeyValue? {
        guard await store.pool.level.supports(.formerImageNames) else { return nil }
        // An entry for this very name was left by an interrupted command.
        let key = FormerName(pool: place.pool.id, namespace: place.pool.namespace, name: name).key
        let others = try await formerNames(ofHeader: info.id, info.name).filter { $0.key != key }
        let known = Set(others.flatMap(\.uses).map(\.cookie))
        let watchers = try await persistentSessions(info)
        var uses = watchers.map(\.cookie).filter { $0 != own && !known.contains($0) }.map { FormerName.Use(cookie: $0) }
        // The gateway of a client may just be restarting.
        if let owner = info.header.owner, !owner.seat.isEmpty, owner.leftAt != 0,
            UInt64(store.now().seconds) < owner.leftAt + OwnershipLimits.returnSeconds,
            !watchers.contains(where: { $0.client == owner.client })
        {
            uses.append(.init(cookie: owner.client, goneAt: owner.leftAt))
        }
        guard !uses.isEmpty else { return nil }
        let former = FormerName(pool: place.pool.id, namespace: place.pool.namespace, name: name, uses: uses)
        return KeyValue(former.key, former.value)
    }

    /// Records that a session knows the image by a former name.
    package func note(_ cookie: UInt64, asUserOf name: Name) async throws(RBDError) {
        for _ in 0..<ImageLimits.attempts {
            guard let (there, info, former) = try await findByFormerName(name) else { return }
            // This session replaces those of clients that had disconnected.
            let others = try await FormerNames(there).persistentSessions(info).map(\.cookie).filter { $0 != cookie }
            var next = former
            next.uses = former.uses.filter { others.contains($0.cookie) }.suffix(OperationLimits.watchers - 1)
            next.uses.append(.init(cookie: cookie))
            if try await FormerNames(there).replace(former, with: next, inHeader: info.id) { return }
        }
    }

    /// Releases the names reserved by a session that has ended permanently.
    package func forget(_ cookie: UInt64, ofHeader id: String, _ name: Name) async throws(RBDError) {
        for former in try await formerNames(ofHeader: id, name)
        where former.uses.contains(where: { $0.cookie == cookie }) {
            var next = former
            next.uses.removeAll { $0.cookie == cookie }
            guard try await replace(former, with: next, inHeader: id), next.uses.isEmpty else { continue }
            guard let there = try? await store.neighbour(former.pool, former.namespace) else { continue }
            try await FormerNames(there).clearStaleName(former.name)
        }
    }

    private func replace(
        _ old: FormerName, with new: FormerName, inHeader id: String
    ) async throws(RBDError) -> Bool {
        try await store.performGuarded(
            .swap(old.key, from: old.value, to: new.value, after: [.assertExists]), on: ImageNaming.header(id), Name(id)
        )
    }

    /// Removes the former names of an image that is being removed.
    package func clearFormerNames(of id: String, _ name: Name) async throws(RBDError) {
        for former in try await formerNames(ofHeader: id, name) {
            guard let there = try? await store.neighbour(former.pool, former.namespace) else { continue }
            guard let claim = try await there.storedClaim(former.name), claim.isRenaming else { continue }
            // Check that the name still refers to this image, because it may be reserved for another image's clients by
            // now. Also, an OSD runs this code with its own key. So a header entry alone must not be enough to remove a
            // name in another pool or namespace.
            let own = ImagePlace(id, in: store)
            let named = ImagePlace(pool: former.pool, namespace: former.namespace, id: claim.id)
            if named != own, try await there.newLocation(afterMigrationOf: claim.id) != own { continue }
            try await FormerNames(there).removeName(former.name, of: claim.id)
        }
    }

    /// Removes a marked name, unless it is reserved. Its entry in the header goes last, because the image's removal
    /// finds the name only there.
    func releaseFormerName(_ name: Name, of id: String) async throws(RBDError) {
        let found = try await requireUnreserved(name)
        try await removeName(name, of: id)
        guard let (there, info, former) = found else { return }
        _ = try await there.performGuarded(
            [.assertExists, .compareOmap(key: former.key, expected: former.value), .removeOmap(keys: [former.key])],
            on: info.headerObject, info.name)
    }

    /// Throws EBUSY if clients might still reconnect under a former name, and lists them in the message.
    @discardableResult
    func requireUnreserved(_ name: Name) async throws(RBDError) -> FoundFormerName? {
        guard let (there, info, former) = try await findByFormerName(name) else { return nil }
        let now = UInt64(store.now().seconds)
        let watchers = try await FormerNames(there).persistentSessions(info)
        var next = former
        next.uses = former.uses.compactMap { use in
            if watchers.contains(where: { $0.cookie == use.cookie }) { return .init(cookie: use.cookie) }
            if use.goneAt == 0 { return .init(cookie: use.cookie, goneAt: now) }
            return now < use.goneAt + OwnershipLimits.returnSeconds ? use : nil
        }
        guard !next.uses.isEmpty else { return (there, info, former) }
        if next != former { _ = try await FormerNames(there).replace(former, with: next, inHeader: info.id) }
        let users = watchers.filter { watcher in next.uses.contains { $0.cookie == watcher.cookie } }
        let new = there.displayName(info.name)
        if !users.isEmpty {
            throw RBDError(
                errno: Errno.busy,
                "'\(store.displayName(name))' was the name of image '\(new)', and "
                    + "\(await ImageClients(there).describeWatchers(users, ofHeader: info.id, info.name)) still uses it by that "
                    + "name: close it there, or choose another name"
            )
        }
        let left = next.uses.map { $0.goneAt + OwnershipLimits.returnSeconds - min(now, $0.goneAt) }.max() ?? 0
        throw RBDError(
            errno: Errno.busy,
            "'\(store.displayName(name))' was the name of image '\(new)', and a client that used this name was "
                + "disconnected and may reconnect: try again in \(min(left, OwnershipLimits.returnSeconds)) seconds, "
                + "or choose another name")
    }

    /// Removes a marked name that the image does not have any more.
    package func removeName(_ name: Name, of id: String) async throws(RBDError) {
        let steps: [ObjectOperation] = [
            .compareOmap(key: ImageNaming.claimedID, expected: Bytes(id)),
            .compareOmap(key: ImageNaming.renaming, expected: Bytes("1")), .remove,
        ]
        _ = try await store.performGuarded(steps, on: ImageNaming.idObject(name), name)
    }

    /// Removes a name that an interrupted command has left without an image. Throws EBUSY while that command is alive,
    /// or while a client uses an image under this name.
    package func clearStaleName(_ name: Name) async throws(RBDError) {
        guard let claim = try await store.storedClaim(name), claim.isRenaming,
            try await store.name(of: claim.id) != name
        else { return }
        try await requireUnreserved(name)
        guard let header = try await store.header(of: claim.id, name), !header.isBeingRemoved else {
            return try await releaseFormerName(name, of: claim.id)
        }
        try await store.withLease(on: ImageInfo(name: name, id: claim.id, header: header)) { lease throws(RBDError) in
            // The command that left the name behind has ended, or is blocklisted now.
            if try await store.name(of: claim.id) != name { try await releaseFormerName(name, of: claim.id) }
        }
    }
}
