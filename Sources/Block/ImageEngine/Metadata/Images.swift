import Glibc
import Protocol
import RADOS
import Storage
import Wire

/// The information about an image that is available without opening it.
public struct ImageInfo: Hashable, Sendable {
    /// The image's name.
    public var name: Name
    /// The image id, which is part of the object names.
    public var id: String
    /// The contents of the image's header.
    public var header: ImageHeader
    /// The image's ancestors, the nearest first. Set only for an image that is being opened.
    public internal(set) var layers: [ImageLayer] = []
    /// The job of the mirror for which the image is being opened, if any.
    var mirrorWorker: UInt64?

    /// The object that clients watch while they have the image open.
    public var headerObject: ObjectName { ImageNaming.header(id) }
    /// The object that holds the byte at this image offset.
    package func object(at position: UInt64) -> ObjectName {
        ImageNaming.dataObject(
            prefix: Array(header.objectPrefix.utf8), number: header.layout.locate(of: position).object)
    }

    package init(name: Name, id: String, header: ImageHeader) {
        self.name = name
        self.id = id
        self.header = header
    }
}

/// The layout of a new image.
public struct ImageOptions: Hashable, Sendable {
    /// The mapping of image offsets to objects.
    public var layout: ImageLayout
    /// The data pool; nil for the image's own pool.
    public var dataPool: Name?
    /// The id of the data pool, if no name was given.
    package var knownDataPool: PoolID?
    /// The features that were requested; nil for the standard ones. Only `exclusive-lock` and `deep-flatten` make a
    /// difference, and only from the third format level on.
    public var features: Set<ImageFeature>?
    /// True if several clients may write at once. The image then has no `exclusive-lock`, whatever `features` says.
    public var isShared = false
    /// Whether a clone copies whole objects, which Ceph's clients need, or blocks; nil leaves that to the pool.
    public var clonesWholeObjects: Bool?
    /// The default if the pool has no such setting.
    package var prefersWholeObjects = false
    /// The base-2 logarithm of the object size, within `ImageLimits.order`.
    public var order: UInt8 { layout.order }

    /// A layout without stripes, with objects of 4 MiB by default.
    public init(order: UInt8 = ImageLimits.defaultOrder) { layout = ImageLayout(order: order) }
    /// This layout, with the data in this pool if one is named.
    public init(layout: ImageLayout, dataPool: Name? = nil) { (self.layout, self.dataPool) = (layout, dataPool) }

    /// As in Ceph, what is made from a shared image is shared, unless features were requested.
    package mutating func inheritSharing(from source: ImageHeader) {
        if features == nil, !source.hasExclusiveLock { isShared = true }
    }
}

/// Reports the progress of an operation from time to time: `done` of `total`, in a unit that depends on the operation.
public typealias Progress = @Sendable (_ done: UInt64, _ total: UInt64) -> Void

/// The images of a pool: creates, finds, changes and removes them.
///
/// Every change is a sequence of atomic requests on single objects. They are ordered so that after a crash between any
/// two of them, the repeated command completes or undoes what was started. `rbd_id.NAME` is the authority for a name.
/// An image exists when that object contains an id and is not marked as being created, and the header of the id exists.
/// An id is never used twice, so a client that still works on an image that is gone cannot touch one that took its
/// name.
public struct Images: Sendable {
    package private(set) var pool: any ObjectPool
    private var explicitActor = ImageActor.user
    private(set) var pin: NamePin?
    package let randomID: @Sendable () -> UInt64
    package let now: @Sendable () -> Timestamp
    package let pause: @Sendable (Duration) async -> Void
    /// Whether the command with this client name has exited, so that it need not be waited for.
    package let hasEnded: @Sendable (String) -> Bool

    /// The images of `pool`. `randomID` returns random numbers for ids, `now` the time, `pause` waits, and `hasEnded`
    /// tells whether the command with a given client name has exited. Tests replace these for determinism.
    public init(
        pool: any ObjectPool,
        drawID randomID: @escaping @Sendable () -> UInt64 = {
            UInt64.random(in: 1...UInt64.max)
        },
        now: @escaping @Sendable () -> Timestamp = { Images.systemTime() },
        pause: @escaping @Sendable (Duration) async -> Void = { try? await Task.sleep(for: $0) },
        hasEnded: @escaping @Sendable (String) -> Bool = { Images.hasEnded(command: $0) }
    ) {
        self.hasEnded = hasEnded
        self.pause = pause
        ImageLimits.check()
        self.pool = pool
        self.randomID = randomID
        self.now = now
    }

    /// The time of the system's clock.
    public static func systemTime() -> Timestamp {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return Timestamp(
            seconds: UInt32(truncatingIfNeeded: time.tv_sec), nanoseconds: UInt32(truncatingIfNeeded: time.tv_nsec))
    }

    /// The pool's id.
    public var poolID: PoolID { pool.id }
    /// The images' namespace; empty for the default namespace.
    public var namespace: Name { pool.namespace }

    /// On whose behalf this value uses images.
    package var actor: ImageActor { explicitActor == .user ? LibraryCallback.actor : explicitActor }

    /// The same images, used on behalf of another actor.
    package func acting(as actor: ImageActor) -> Images {
        var images = self
        images.explicitActor = actor
        return images
    }

    /// The same images, in which the name of this image stands for no other. Work that has found an image uses these for
    /// its further steps. They fail with EBUSY if another image has got the name meanwhile.
    package func pinned(to info: ImageInfo) -> Images { pinned(info.name, toID: info.id) }

    package func pinned(_ name: Name, toID id: String) -> Images {
        var images = self
        images.pin = NamePin(name: name, place: ImagePlace(id, in: self))
        return images
    }

    /// The images of another pool, with the same actor and clock.
    package func with(_ pool: any ObjectPool) -> Images {
        var images = self
        images.pool = pool
        return images
    }

    // MARK: Finding

    /// The names of the pool's images, sorted. An image whose creation or removal was interrupted is listed, too, so
    /// that it can be removed or created again.
    public func list() async throws(RBDError) -> [Name] {
        var names: [Name] = []
        var after = Bytes.empty
        let prefix = ImageNaming.nameKey("")
        while true {
            let outputs: [Bytes]
            do {
                outputs = try await pool.perform(
                    [.listOmap(after: after, prefix: prefix, limit: ImageLimits.listing)],
                    on: ImageNaming.directory)
            } catch {
                // The directory is created with the first image.
                if error.errno == Errno.noEntry, error.isAnswer { return [] }
                throw RBDError(errno: error.errno, "pool '\(pool.name)': \(error.description)")
            }
            do {
                var reader = ByteReader(outputs.first ?? .empty)
                let entries = try reader.readArray(atMost: Int(OperationLimits.listing)) { r throws(WireError) in
                    try KeyValue(from: &r)
                }
                for entry in entries where entry.key.count > prefix.count {
                    names.append(Name(String(entry.key[prefix.count..<entry.key.count])))
                }
                guard try reader.readBool(), let last = entries.last else { break }
                after = last.key
            } catch {
                throw RBDError(
                    errno: Errno.inputOutput, "the directory of pool '\(pool.name)' cannot be read: \(error)")
            }
        }
        return names.sorted()
    }

    /// Information about an image. Throws ENOENT when it does not exist.
    public func info(_ name: Name) async throws(RBDError) -> ImageInfo {
        try ImageSpec.checkName(name)
        guard let claim = try await claim(name) else { throw .notFound(displayName(name)) }
        if claim.isCreating, actor != .creator(id: claim.id) { try requireAllowed(.lookUp, on: name, in: .incomplete) }
        guard let header = try await header(of: claim.id, name) else {
            // A migration or a removal may have ended between the two reads.
            guard try await self.claim(name)?.id == claim.id else { return try await self.info(name) }
            throw .incomplete(displayName(name))
        }
        let info = ImageInfo(name: name, id: claim.id, header: header)
        try require(.lookUp, on: info)
        return info
    }

    /// Information about many images, in the order of `names`, with an error for each lookup that fails.
    public func infos(_ names: [Name]) async -> [Result<ImageInfo, RBDError>] {
        await names.concurrentMap { name async -> Result<ImageInfo, RBDError> in
            do throws(RBDError) { return .success(try await info(name)) } catch { return .failure(error) }
        }
    }

    /// The clients that have the image open; none if it does not exist.
    public func watchers(of info: ImageInfo) async throws(RBDError) -> [Watcher] {
        try await watchers(ofHeader: info.id, info.name)
    }

    // MARK: Reading metadata

    /// The name of the image with this id; nil if it is not in the directory.
    public func name(of id: String) async throws(RBDError) -> Name? {
        try await directoryValue(ImageNaming.idKey(id)) { reader throws(WireError) in
            try reader.readName(atMost: ImageLimits.nameBytes)
        }
    }

    /// A value of the pool's directory of images; nil where there is none.
    func directoryValue<Value: Sendable>(
        _ key: Bytes, _ read: (inout ByteReader) throws(WireError) -> Value
    ) async throws(RBDError) -> Value? {
        do {
            let outputs = try await pool.perform([.getOmap(keys: [key])], on: ImageNaming.directory)
            var reader = ByteReader(outputs.first ?? .empty)
            let entries = try reader.readArray(atMost: 1) { r throws(WireError) in try KeyValue(from: &r) }
            guard var value = entries.first.map({ ByteReader($0.value) }) else { return nil }
            return try read(&value)
        } catch let error as RADOSError {
            if error.isAnswer, error.errno == Errno.noEntry { return nil }
            throw RBDError(errno: error.errno, "pool '\(pool.name)': \(error.description)")
        } catch {
            throw RBDError(errno: Errno.inputOutput, "the directory of pool '\(pool.name)' cannot be read: \(error)")
        }
    }

    /// The contents of `rbd_id.NAME`.
    package struct NameClaim {
        package var id: String
        package var isCreating: Bool
        /// A rename has marked this name, so the directory decides whether it is valid.
        package var isRenaming = false

        package init(id: String, isCreating: Bool, isRenaming: Bool = false) {
            (self.id, self.isCreating, self.isRenaming) = (id, isCreating, isRenaming)
        }
    }

    package func storedClaim(_ name: Name) async throws(RBDError) -> NameClaim? {
        let outputs: [Bytes]
        do {
            outputs = try await pool.perform(
                [.getOmap(keys: [ImageNaming.claimedID, ImageNaming.creating, ImageNaming.renaming])],
                on: ImageNaming.idObject(name))
        } catch {
            if error.errno == Errno.noEntry, error.isAnswer { return nil }
            throw RBDError(error, displayName(name))
        }
        do {
            var reader = ByteReader(outputs.first ?? .empty)
            let entries = try reader.readArray(atMost: 3) { r throws(WireError) in try KeyValue(from: &r) }
            guard let id = entries.first(where: { $0.key == ImageNaming.claimedID })?.value else {
                throw WireError("the id is missing")
            }
            guard !id.isEmpty, id.count <= 64 else { throw WireError("an id of \(id.count) bytes") }
            return NameClaim(
                id: String(id), isCreating: entries.contains { $0.key == ImageNaming.creating },
                isRenaming: entries.contains { $0.key == ImageNaming.renaming })
        } catch {
            throw RBDError(errno: Errno.inputOutput, "image '\(displayName(name))': its id cannot be read: \(error)")
        }
    }

    /// The header of the image with this id; nil when there is none.
    package func header(of id: String, _ name: Name) async throws(RBDError) -> ImageHeader? {
        let outputs: [Bytes]
        do {
            outputs = try await pool.perform(ImageHeader.steps, on: ImageNaming.header(id))
        } catch {
            if error.errno == Errno.noEntry, error.isAnswer { return nil }
            throw RBDError(error, displayName(name))
        }
        do {
            return try ImageHeader(decoding: outputs)
        } catch {
            throw RBDError(
                errno: Errno.inputOutput, "image '\(displayName(name))': its header cannot be used: \(error)")
        }
    }

    package func watchers(ofHeader id: String, _ name: Name) async throws(RBDError) -> [Watcher] {
        do {
            let outputs = try await pool.perform([.listWatchers], on: ImageNaming.header(id))
            var reader = ByteReader(outputs.first ?? .empty)
            return try reader.readArray(atMost: OperationLimits.watchers) { r throws(WireError) in
                try Watcher(from: &r)
            }
        } catch let error as RADOSError {
            if error.errno == Errno.noEntry, error.isAnswer { return [] }
            throw RBDError(error, displayName(name))
        } catch {
            throw RBDError(
                errno: Errno.inputOutput, "image '\(displayName(name))': its watchers cannot be read: \(error)")
        }
    }

    // MARK: Requests

    /// The name of the image with its pool, for messages.
    package func displayName(_ name: Name) -> String { "\(pool.name)/\(ImageSpec.displayName(name))" }

    package func perform(
        _ steps: [ObjectOperation], on object: ObjectName, _ name: Name, in scope: SnapshotScope = .head,
        needsCapacity: Bool = false
    ) async throws(RBDError) {
        do {
            try await pool.perform(Self.applyingFullPolicy(steps, on: object, needsCapacity), on: object, in: scope)
        } catch {
            throw RBDError(error, displayName(name))
        }
    }

    /// Image metadata is small, and changing it often frees space, so it is written even when OSDs are full.
    /// `needsCapacity` turns that off for new images and snapshots, whose data would not fit.
    private static func applyingFullPolicy(
        _ steps: [ObjectOperation], on object: ObjectName, _ needsCapacity: Bool
    ) -> [ObjectOperation] {
        needsCapacity || ImageNaming.isOfData(object) ? steps : [.tryWhenFull] + steps
    }

    /// False when a guard does not hold: the object does not exist, or is not as expected.
    package func performGuarded(
        _ steps: [ObjectOperation], on object: ObjectName, _ name: Name, failing errno: Int32 = Errno.canceled,
        in scope: SnapshotScope = .head, needsCapacity: Bool = false
    ) async throws(RBDError) -> Bool {
        do {
            try await pool.perform(Self.applyingFullPolicy(steps, on: object, needsCapacity), on: object, in: scope)
            return true
        } catch {
            if error.isAnswer, error.errno == errno || error.errno == Errno.noEntry { return false }
            throw RBDError(error, displayName(name))
        }
    }

    /// The entries of an object's omap that begin with `prefix`, decoded; none when the object does not exist.
    package func entries<Element>(
        of object: ObjectName, prefix: Bytes, _ what: String,
        _ decode: (KeyValue) throws(WireError) -> Element
    ) async throws(RBDError) -> [Element] {
        var found: [Element] = []
        var after = Bytes.empty
        while true {
            do {
                let outputs = try await pool.perform(
                    [.listOmap(after: after, prefix: prefix, limit: ImageLimits.listing)], on: object)
                var reader = ByteReader(outputs.first ?? .empty)
                let entries = try reader.readArray(atMost: Int(OperationLimits.listing)) { r throws(WireError) in
                    try KeyValue(from: &r)
                }
                for entry in entries { found.append(try decode(entry)) }
                guard try reader.readBool(), let last = entries.last else { return found }
                after = last.key
            } catch let error as RADOSError {
                if error.errno == Errno.noEntry, error.isAnswer { return found }
                throw RBDError(errno: error.errno, "\(what): \(error.description)")
            } catch {
                throw RBDError(errno: Errno.inputOutput, "\(what) cannot be read: \(error)")
            }
        }
    }

    /// Removes an object, if it exists.
    package func removeObject(
        _ object: ObjectName, _ name: Name, in scope: SnapshotScope = .head
    ) async throws(RBDError) {
        _ = try await performGuarded([.remove], on: object, name, in: scope)
    }
}
