import Protocol
import RADOS
import RBD
import Storage
import Wire

/// A mirrored image at one site, with a cached copy of its header.
///
/// A **round**, or mirror snapshot, is a hidden snapshot that the primary takes for the mirror. It has the same name at
/// both sites. The **base** of a copy is the newest mirror snapshot that the copy has received completely.
package struct MirroredImage: Sendable {
    package let store: ImageStore
    package let info: ImageInfo
    package let mirror: ImageMirror

    /// Nil if the image is not mirrored.
    package init?(_ info: ImageInfo, in store: ImageStore) {
        guard let mirror = info.header.mirror else { return nil }
        (self.store, self.info, self.mirror) = (store, info, mirror)
    }

    /// Throws EINVAL if the image is not mirrored.
    package init(_ name: Name, in store: ImageStore) async throws(RBDError) {
        guard let image = MirroredImage(try await store.info(name), in: store) else {
            throw .invalid("image '\(store.displayName(name))' is not mirrored: see 'rbd mirror image enable'")
        }
        self = image
    }

    package var label: String { store.displayName(info.name) }

    /// Rereads the header. Throws EBUSY if the image was removed, or has left this mirror.
    func reloaded() async throws(RBDError) -> MirroredImage {
        let name = try await store.name(of: info.id) ?? info.name
        guard let header = try await store.header(of: info.id, name), header.mirror?.globalID == mirror.globalID,
            let image = MirroredImage(ImageInfo(name: name, id: info.id, header: header), in: store)
        else { throw .contended(label) }
        return image
    }

    /// Makes the services of both sites reconcile the image.
    func requestReconciliation() async throws(RBDError) {
        try await MirrorDirectory(store).announce(mirror.globalID, id: info.id)
    }

    // MARK: Snapshots

    /// The snapshots that are replicated, oldest first: mirror snapshots and user snapshots.
    var snapshots: [ImageSnapshot] {
        info.header.snapshots.filter {
            !$0.isBeingRemoved && !$0.isHidden && !$0.isOfGroup && ($0.service == .mirror || !$0.isTemporary)
        }
    }

    package var rounds: [ImageSnapshot] { snapshots.filter { $0.service == .mirror } }

    func round(_ name: Name?) -> ImageSnapshot? { rounds.first { $0.name == name } }

    /// This image's snapshot that corresponds to `other` at the other site. Snapshots are matched by creation time.
    func counterpart(of other: ImageSnapshot) -> ImageSnapshot? { snapshots.first { $0.created == other.created } }

    /// The annotation that the mirror has stored with a snapshot.
    func annotation(of snapshot: ImageSnapshot) async throws(RBDError) -> SnapshotAnnotation? {
        guard let value = try await store.value(ImageNaming.annotationKey(snapshot.id), of: info.headerObject) else {
            return nil
        }
        do { return try SnapshotAnnotation(decoding: value) } catch { throw store.unreadableRecordError(error) }
    }

    /// Removes snapshots, and skips those that another command is changing.
    func remove(_ snapshots: [ImageSnapshot]) async throws(RBDError) {
        for snapshot in snapshots {
            do throws(RBDError) {
                try await ImageSnapshots(store.acting(as: .mirror)).removeSnapshot(snapshot, of: info)
            } catch { guard error.errno == Errno.busy else { throw error } }
        }
    }

    /// The mirror snapshots that are older than `base`, or whose removal was interrupted.
    func rounds(before base: ImageSnapshot) -> [ImageSnapshot] {
        info.header.snapshots.filter { $0.service == .mirror && ($0.id < base.id || $0.isBeingRemoved) }
    }

    // MARK: Changes

    /// The steps that replace the record in the header, unless it has changed since it was read. A former
    /// primary loses its attachments here, before the first diff, since they would bar the mirror from writing.
    func steps(storing next: ImageMirror) -> [ObjectOperation] {
        precondition(next.globalID == mirror.globalID, "\(label) changes its global id: \(mirror) to \(next)")
        precondition(
            (next.role == .primary) == (mirror.role == .primary),
            "\(label) changes from \(mirror.role) to \(next.role) without notifying its writers")
        return [
            .assertExists, .compareOmap(key: ImageNaming.mirror, expected: mirror.encoded),
            .setOmap(entries: [KeyValue(ImageNaming.mirror, next.encoded)]),
        ] + (next.role == .secondary ? info.header.stepsToDropAttachments : [])
    }

    /// Changes the mirror record without notifying clients. Use `transition` to change who may write.
    @discardableResult
    func updateRecord(with more: [ObjectOperation] = [], _ change: (inout ImageMirror) -> Void) async throws(RBDError)
        -> MirroredImage
    {
        var next = mirror
        change(&next)
        guard next != mirror || !more.isEmpty else { return self }
        guard try await store.performGuarded(steps(storing: next) + more, on: info.headerObject, info.name) else {
            throw .contended(label)
        }
        let image = try await reloaded()
        guard image.mirror == next else { throw .contended(label) }
        return image
    }
}

/// The result of looking up a global id in a site's mirror directory.
enum ListedImage {
    /// The site has no entry. It may have lost its pool, so this does not prove that the image was removed.
    case unknown
    case present(MirroredImage)
    /// The image was removed or moved to the trash, or is not mirrored any more. The `ImageInfo` is set if its header
    /// still exists.
    case removed(MirrorDirectory.Entry, ImageInfo?)

    init(_ globalID: UniqueID, in store: ImageStore) async throws(RBDError) {
        guard let entry = try await MirrorDirectory(store).entry(of: globalID) else {
            self = .unknown
            return
        }
        let name = try await store.name(of: entry.id)
        let displayName = name ?? Name(entry.id)
        guard let header = try await store.header(of: entry.id, displayName), !header.isBeingRemoved else {
            self = .removed(entry, nil)
            return
        }
        let info = ImageInfo(name: displayName, id: entry.id, header: header)
        if name != nil, let image = MirroredImage(info, in: store), image.mirror.globalID == globalID {
            self = .present(image)
        } else {
            self = .removed(entry, info)
        }
    }

    var image: MirroredImage? { if case .present(let image) = self { image } else { nil } }
}

/// Extra information that the mirror stores with a snapshot.
enum SnapshotAnnotation: Hashable, Sendable {
    /// The snapshot is part of a crash-consistent snapshot of a group.
    case group(Name, members: [UniqueID])
    /// The snapshot preserves writes that only this site has, so a sync must not remove it.
    case kept

    init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("note of a snapshot", supported: 1) { r, _ throws(WireError) in
            guard try r.readBool() else { return .kept }
            return .group(
                try r.readName(atMost: ImageLimits.nameBytes),
                members: try r.readArray(atMost: Int(ImageLimits.listing)) { r throws(WireError) in
                    try UniqueID(from: &r)
                })
        }
    }

    var encoded: Bytes {
        .encoding { writer in
            writer.versioned(1) { w in
                guard case .group(let name, let members) = self else { return w.writeBool(false) }
                w.writeBool(true)
                w.writeName(name)
                w.writeArray(members) { $1.encode(into: &$0) }
            }
        }
    }

    func step(for snapshot: ImageSnapshot) -> ObjectOperation {
        .setOmap(entries: [KeyValue(ImageNaming.annotationKey(snapshot.id), encoded)])
    }
}
