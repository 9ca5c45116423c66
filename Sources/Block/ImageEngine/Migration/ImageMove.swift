import Protocol
import RADOS
import Wire

/// Where an image is, independently of its name.
public struct ImagePlace: Hashable, Sendable {
    public var pool: PoolID
    public var namespace: Name
    public var id: String

    package init(pool: PoolID, namespace: Name, id: String) {
        (self.pool, self.namespace, self.id) = (pool, namespace, id)
    }

    package init(_ id: String, in store: ImageStore) {
        self.init(pool: store.poolID, namespace: store.namespace, id: id)
    }

    /// The present name of this target of a migration, and its copy of a snapshot of the source. A migration gives snapshots
    /// new ids, and users give them new names, but their times of creation stay.
    package func counterpart(of snapshot: ImageSnapshot?, in store: ImageStore) async throws(RBDError) -> (
        Name, ImageSnapshot?
    ) {
        guard let name = try await store.name(of: id) else { throw .notFound(id) }
        guard let snapshot else { return (name, nil) }
        let copies = try await store.header(of: id, name)?.snapshots.filter { $0.created == snapshot.created } ?? []
        guard let copy = copies.count == 1 ? copies.first : copies.first(where: { $0.name == snapshot.name }) else {
            throw .notFound("\(store.displayName(name))@\(snapshot.name)")
        }
        return (name, copy)
    }

    package init(from reader: inout ByteReader) throws(WireError) {
        pool = PoolID(try reader.readI64())
        namespace = try reader.readName(atMost: ClientLimits.namespaceBytes)
        id = try reader.readString(atMost: 64)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.writeI64(pool.rawValue)
        writer.writeName(namespace)
        writer.writeString(id)
    }
}

/// The migration record in the headers of the source and the target image.
///
/// Both names resolve to the old image until its header marks it as moved, and to the new image from then on. So one
/// request on one object commits the switch. The new image's header only points to the old one.
public struct ImageMove: Hashable, Sendable {
    /// The progress of the migration, according to the old image's header.
    public enum State: UInt8, Sendable {
        case prepared = 1
        case executing, executed
        /// The new image has all data of the old one, and replaces it.
        case moved
        case aborting
    }

    /// True in the header of the old image.
    public var isOld: Bool
    /// The other image.
    public var other: ImagePlace
    /// The other image's name, which must be cleared even if its header no longer exists.
    package var otherName: Name
    public var state: State
    /// Set in the new image's header if it takes the old image's name once that image is removed.
    package var takesName: Bool

    package init(isOld: Bool, other: ImagePlace, otherName: Name, state: State, takesName: Bool = false) {
        (self.isOld, self.other, self.otherName) = (isOld, other, otherName)
        (self.state, self.takesName) = (state, takesName)
    }

    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("move of an image", supported: 1) { r, _ throws(WireError) in
            let isOld = try r.readBool()
            let other = try ImagePlace(from: &r)
            let number = try r.readU8()
            guard let state = State(rawValue: number) else { throw WireError("state \(number) of a move") }
            return ImageMove(
                isOld: isOld, other: other, otherName: try r.readName(atMost: ImageLimits.nameBytes), state: state,
                takesName: try r.readBool())
        }
    }

    package var encoded: Bytes {
        .encoding { writer in
            writer.versioned(1) { w in
                w.writeBool(isOld)
                other.encode(into: &w)
                w.writeU8(state.rawValue)
                w.writeName(otherName)
                w.writeBool(takesName)
            }
        }
    }
}

extension ImageNaming {
    /// The directory key for the current location of an image that was migrated from or to this pool, for clients that
    /// know the image by its id.
    package static func migratedKey(_ id: String) -> Bytes { Bytes("nacre_moved_\(id)") }
}

extension ImageSnapshot {
    /// The name prefix of a migration's internal snapshots, and of target images that will take the source's name.
    package static let migrationPrefix = ".moving."
    /// True for a migration's internal snapshot.
    public var isOfMove: Bool { name.utf8.starts(with: Self.migrationPrefix.utf8) }
}

extension ImageStore {
    /// The image at a location; nil if it no longer exists.
    package func image(at place: ImagePlace) async throws(RBDError) -> (store: ImageStore, info: ImageInfo)? {
        guard let there = try await neighbourIfExists(place.pool, place.namespace, for: place.id) else { return nil }
        guard let header = try await there.header(of: place.id, Name(place.id)) else { return nil }
        let name = try await there.name(of: place.id) ?? Name(place.id)
        return (there, ImageInfo(name: name, id: place.id, header: header))
    }

    /// The new location of an image that was migrated away from here; nil if no such migration is recorded.
    package func newLocation(afterMigrationOf id: String) async throws(RBDError) -> ImagePlace? {
        try await directoryValue(ImageNaming.migratedKey(id)) { reader throws(WireError) in
            try ImagePlace(from: &reader)
        }
    }

    /// The image that this name resolves to.
    package func leading(to name: Name) async throws(RBDError) -> (store: ImageStore, info: ImageInfo) {
        let info = try await info(name)
        guard let move = info.header.move, actor != .migration, let other = try await image(at: move.other) else {
            return (self, info)
        }
        guard !move.isOld else { return move.state == .moved ? other : (self, info) }
        let isOwn = other.info.header.move?.other.id == info.id && other.info.header.move?.state != .moved
        return isOwn ? other : (self, info)
    }
}
