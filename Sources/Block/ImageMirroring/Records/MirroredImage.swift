import Protocol
import RADOS
import RBD
import Storage
import Wire

/// A mirrored image at one site, as its header was when it was read.
///
/// A **round** is a hidden snapshot that the primary takes for the mirror. Both sites give it the same name.
package struct MirroredImage: Sendable {
    package let images: Images
    package let info: ImageInfo
    package let mirror: ImageMirror

    /// Nil if the image is not mirrored.
    package init?(_ info: ImageInfo, in images: Images) {
        guard let mirror = info.header.mirror else { return nil }
        (self.images, self.info, self.mirror) = (images, info, mirror)
    }

    /// Throws EINVAL if the image is not mirrored.
    package init(_ name: Name, in images: Images) async throws(RBDError) {
        guard let image = MirroredImage(try await images.info(name), in: images) else {
            throw .invalid("image '\(images.shown(name))' is not mirrored: see 'rbd mirror image enable'")
        }
        self = image
    }

    package var label: String { images.shown(info.name) }

    /// The present state. Throws EBUSY if the image is not the same any more.
    func reloaded() async throws(RBDError) -> MirroredImage {
        let name = try await images.name(of: info.id) ?? info.name
        guard let header = try await images.header(of: info.id, name), header.mirror?.globalID == mirror.globalID,
            let image = MirroredImage(ImageInfo(name: name, id: info.id, header: header), in: images)
        else { throw .contended(label) }
        return image
    }

    /// Tells the services of both sites to look at the image.
    func announce() async throws(RBDError) { try await MirrorDirectory(images).announce(mirror.globalID, id: info.id) }

    // MARK: Snapshots

    /// The snapshots that the other site gets, the oldest first: rounds, and those of users.
    var snapshots: [ImageSnapshot] {
        info.header.snapshots.filter {
            !$0.isBeingRemoved && !$0.isHidden && !$0.isOfGroup && ($0.service == .mirror || !$0.isTemporary)
        }
    }

    package var rounds: [ImageSnapshot] { snapshots.filter { $0.service == .mirror } }

    func round(_ name: Name?) -> ImageSnapshot? { rounds.first { $0.name == name } }

    /// This site's snapshot that has the same content as one of the other site.
    func counterpart(of other: ImageSnapshot) -> ImageSnapshot? { snapshots.first { $0.created == other.created } }

    /// The note that the mirror has stored with a snapshot.
    func note(of snapshot: ImageSnapshot) async throws(RBDError) -> SnapshotNote? {
        guard let value = try await images.value(ImageNaming.noteKey(snapshot.id), of: info.headerObject) else {
            return nil
        }
        do { return try SnapshotNote(decoding: value) } catch { throw images.unreadable(error) }
    }

    /// Removes snapshots. Those that another command is changing stay until the next time.
    func remove(_ snapshots: [ImageSnapshot]) async throws(RBDError) {
        for snapshot in snapshots {
            do throws(RBDError) {
                try await images.acting(as: .mirror).removeSnapshot(snapshot, of: info)
            } catch { guard error.errno == Errno.busy else { throw error } }
        }
    }

    /// The rounds before one that both sites have, and those whose removal was interrupted.
    func rounds(before base: ImageSnapshot) -> [ImageSnapshot] {
        info.header.snapshots.filter { $0.service == .mirror && ($0.id < base.id || $0.isBeingRemoved) }
    }

    // MARK: Changes

    /// The steps that replace the record in the header, unless it has changed since it was read.
    func steps(storing next: ImageMirror) -> [ObjectOperation] {
        [
            .assertExists, .compareOmap(key: ImageNaming.mirror, expected: mirror.encoded),
            .setOmap(entries: [KeyValue(ImageNaming.mirror, next.encoded)]),
        ]
    }

    /// Changes something that no client of the image depends on.
    @discardableResult
    func store(with more: [ObjectOperation] = [], _ change: (inout ImageMirror) -> Void) async throws(RBDError)
        -> MirroredImage
    {
        var next = mirror
        change(&next)
        guard next != mirror || !more.isEmpty else { return self }
        guard try await images.performGuarded(steps(storing: next) + more, on: info.headerObject, info.name) else {
            throw .contended(label)
        }
        let image = try await reloaded()
        guard image.mirror == next else { throw .contended(label) }
        return image
    }
}

/// What a site's directory says about a global id.
enum ListedImage {
    /// The site has never had the image, or has lost its pool. That proves nothing.
    case unknown
    case present(MirroredImage)
    /// The image was removed or moved to the trash, or is not mirrored any more. `info` is what is left of it.
    case removed(MirrorDirectory.Entry, ImageInfo?)

    init(_ globalID: UniqueID, in images: Images) async throws(RBDError) {
        guard let entry = try await MirrorDirectory(images).entry(of: globalID) else {
            self = .unknown
            return
        }
        let name = try await images.name(of: entry.id)
        let shown = name ?? Name(entry.id)
        guard let header = try await images.header(of: entry.id, shown), !header.isBeingRemoved else {
            self = .removed(entry, nil)
            return
        }
        let info = ImageInfo(name: shown, id: entry.id, header: header)
        if name != nil, let image = MirroredImage(info, in: images), image.mirror.globalID == globalID {
            self = .present(image)
        } else {
            self = .removed(entry, info)
        }
    }

    var image: MirroredImage? { if case .present(let image) = self { image } else { nil } }
}

/// What the mirror notes about a snapshot.
enum SnapshotNote: Hashable, Sendable {
    /// A round of all images of a group, taken at one moment.
    case group(Name, members: [UniqueID])
    /// The snapshot has writes that only this site has, so it stays although the other site lacks it.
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
        .setOmap(entries: [KeyValue(ImageNaming.noteKey(snapshot.id), encoded)])
    }
}
