import CephWire
import ImageFormat
import ObjectClass
import Protocol
import Storage
import Wire

/// Snapshots of images, in their headers.
extension ImageClass {
    mutating func registerSnapshots() {
        registerSnapContext()
        registerSnapshotChanges()
        registerProtection()
    }

    // MARK: Queries

    private mutating func registerSnapContext() {
        registerRead("get_snapcontext") { context, _ throws(ClassFailure) in
            let sequence = try StoredHeader(context).snapshotSequence
            let keys = try context.omapEntries(prefix: ImageNaming.snapshotPrefix).map(\.key)
            let snaps = keys.reversed().compactMap { UInt64(String($0), radix: 16) }
            return .encoding { w in
                w.writeU64(sequence.rawValue)
                w.writeArray(snaps) { $0.writeU64($1) }
            }
        }
        registerRead("snapshot_get") { context, input throws(ClassFailure) in
            let snapshot = try context.snapshot(try Self.decodeSnapID(input))
            let children = try context.omapEntries(prefix: ImageNaming.children(of: snapshot.id)).count
            return .encoding { w in
                w.versioned(1) { w in
                    w.writeU64(snapshot.id.rawValue)
                    Self.encodeNamespace(of: snapshot, into: &w)
                    w.writeName(snapshot.name)
                    w.writeU64(snapshot.size.rawValue)
                    w.writeU32(snapshot.created.seconds)
                    w.writeU32(snapshot.created.nanoseconds)
                    w.writeU32(UInt32(children))
                }
            }
        }
        registerRead("get_snapshot_name") { context, input throws(ClassFailure) in
            let snap = try Self.decodeSnapID(input)
            guard snap != .head else { throw .errno(Errno.invalid) }
            return ImageNaming.string(try context.snapshot(snap).name)
        }
        registerRead("snapshot_get_limit") { context, _ throws(ClassFailure) in
            _ = try StoredHeader(context)
            return try context.omapValue(ImageNaming.snapshotLimit) ?? ImageNaming.number(.max)
        }
        registerWrite("snapshot_set_limit") { context, input throws(ClassFailure) in
            let limit = try decodeInput(input) { r throws(WireError) in try r.readU64() }
            _ = try StoredHeader(context)
            guard limit != .max else {
                try context.removeOmapKeys([ImageNaming.snapshotLimit])
                return .empty
            }
            guard try context.snapshots().count(where: { $0.service == nil && !$0.isKept }) <= limit else {
                throw .errno(Errno.range)
            }
            try context.setOmap(ImageNaming.snapshotLimit, ImageNaming.number(limit))
            return .empty
        }
    }

    /// The namespaces of snapshots, by RBD's numbers.
    private enum SnapshotNamespace: UInt32 { case user, group, trash }

    /// Encodes a snapshot's namespace: user, group, or trash once its removal has begun. The snapshots of services
    /// count as trash, because Ceph's clients do not list those, and remove them with their image.
    private static func encodeNamespace(of snapshot: ImageSnapshot, into writer: inout ByteWriter) {
        writer.versioned(1) { w in
            if snapshot.isHidden || snapshot.isBeingRemoved || snapshot.service != nil {
                let former = snapshot.formerName ?? snapshot.name
                w.writeU32(SnapshotNamespace.trash.rawValue)
                w.writeName(former)
                w.writeU32((ImageSnapshot.isOfGroup(former) ? SnapshotNamespace.group : .user).rawValue)
            } else if snapshot.isOfGroup {
                // The name ends with the pool, the id of the group, and the id of its snapshot.
                let parts = snapshot.name.text.dropFirst(ImageSnapshot.groupPrefix.count).split(separator: "_")
                w.writeU32(SnapshotNamespace.group.rawValue)
                w.writeI64(parts.first.flatMap { Int64($0) } ?? -1)
                w.writeString(String(parts.dropFirst().first ?? ""))
                w.writeString(String(parts.last ?? ""))
            } else {
                w.writeU32(SnapshotNamespace.user.rawValue)
            }
        }
    }

    /// False for reserved names: those of groups, of services, and of removed snapshots.
    private static func isUserName(_ name: Name) -> Bool {
        !name.isEmpty && !ImageSnapshot.isOfGroup(name) && !name.text.hasPrefix("@")
            && ImageSnapshot.service(named: name) == nil
    }

    // MARK: Changes

    private mutating func registerSnapshotChanges() {
        registerWrite("snapshot_add") { context, input throws(ClassFailure) in
            let (name, id, place) = try decodeInput(input) { r throws(WireError) in
                let (name, id) = (try r.readName(atMost: FormatLimits.snapshotNameBytes), SnapID(try r.readU64()))
                let place =
                    try r.remaining > 0
                    ? r.versioned("place", supported: 1) { r, _ throws(WireError) in try r.readU32() } : 0
                return (name, id, place)
            }
            guard place == SnapshotNamespace.user.rawValue else { throw .errno(Errno.notSupported) }
            guard Self.isUserName(name), id > .none, id <= .last else { throw .errno(Errno.invalid) }
            let header = try StoredHeader(context)
            try header.requireAllowed(.changeHeader, context)
            guard try id > header.snapshotSequence else { throw .errno(Errno.stale) }
            let all = try context.snapshots()
            guard !all.contains(where: { $0.name == name }) else { throw .errno(Errno.exists) }
            let limit = try context.omapValue(ImageNaming.snapshotLimit)
            let most = try limit.map { value throws(ClassFailure) in
                try decodeStored(value) { r throws(WireError) in try r.readU64() }
            }
            let own = all.count { $0.service == nil && !$0.isKept }
            guard own < most ?? .max, all.count < SnapLimits.contextSnaps else { throw .errno(Errno.quota) }
            let now = context.wallNanoseconds
            let created = Timestamp(
                seconds: UInt32(truncatingIfNeeded: now / 1_000_000_000), nanoseconds: UInt32(now % 1_000_000_000))
            var snapshot = ImageSnapshot(id: id, name: name, size: try header.size, created: created)
            snapshot.parent = try header.parent
            try context.setOmap([
                KeyValue(ImageNaming.snapshotKey(id), snapshot.encoded),
                KeyValue(ImageNaming.snapshotSequence, ImageNaming.number(id.rawValue)),
            ])
            return .empty
        }
        registerWrite("snapshot_remove") { context, input throws(ClassFailure) in
            let snapshot = try context.snapshot(try Self.decodeSnapID(input))
            let children = try context.omapEntries(prefix: ImageNaming.children(of: snapshot.id), limit: 1)
            guard !snapshot.isProtected, children.isEmpty else { throw .errno(Errno.busy) }
            try context.removeOmapKeys(ImageNaming.keys(ofSnapshot: snapshot.id))
            return .empty
        }
        registerWrite("snapshot_trash_add") { context, input throws(ClassFailure) in
            var snapshot = try context.snapshot(try Self.decodeSnapID(input))
            guard !snapshot.isProtected else { throw .errno(Errno.busy) }
            guard !snapshot.isHidden else { throw .errno(Errno.exists) }
            snapshot.hide()
            try context.setOmap(ImageNaming.snapshotKey(snapshot.id), snapshot.encoded)
            return .empty
        }
        registerWrite("snapshot_rename") { context, input throws(ClassFailure) in
            let (id, name) = try decodeInput(input) { r throws(WireError) in
                (SnapID(try r.readU64()), try r.readName(atMost: FormatLimits.snapshotNameBytes))
            }
            var snapshot = try context.snapshot(id)
            guard Self.isUserName(name), Self.isUserName(snapshot.name) else { throw .errno(Errno.invalid) }
            guard try !context.snapshots().contains(where: { $0.name == name }) else { throw .errno(Errno.exists) }
            snapshot.name = name
            try context.setOmap(ImageNaming.snapshotKey(id), snapshot.encoded)
            return .empty
        }
    }

    // MARK: Protection

    private static let protectedStatus: UInt8 = 2

    private mutating func registerProtection() {
        registerRead("get_protection_status") { context, input throws(ClassFailure) in
            let snapshot = try context.snapshot(try Self.decodeSnapID(input))
            return .encoding(capacity: 1) { $0.writeU8(snapshot.isProtected ? Self.protectedStatus : 0) }
        }
        // When it unprotects a snapshot, a client looks for clones that are not listed here. All of Nacre's clones are
        // listed.
        registerWrite("set_protection_status") { context, input throws(ClassFailure) in
            let (id, status) = try decodeInput(input) { r throws(WireError) in (SnapID(try r.readU64()), try r.readU8())
            }
            guard status <= Self.protectedStatus else { throw .errno(Errno.invalid) }
            var snapshot = try context.snapshot(id)
            snapshot.isProtected = status == Self.protectedStatus
            try context.setOmap(ImageNaming.snapshotKey(id), snapshot.encoded)
            return .empty
        }
    }
}

extension ObjectContext {
    /// All snapshots of the image, oldest first.
    func snapshots() throws(ClassFailure) -> [ImageSnapshot] {
        var all: [ImageSnapshot] = []
        for entry in try omapEntries(prefix: ImageNaming.snapshotPrefix) {
            do throws(WireError) { all.append(try ImageSnapshot(decoding: entry.value)) } catch {
                throw .errno(Errno.inputOutput)
            }
        }
        return all
    }
}
