import Glibc
import Protocol
import RADOS
import Storage
import Wire

/// The stored names and headers of the images in one pool and namespace, as one actor sees them.
///
/// It finds images, sends single requests, and has the clock. Components such as `ImageSnapshots` build their
/// operations from these, and `Images` offers the operations to programs.
package struct ImageStore: Sendable {
    package private(set) var pool: any ObjectPool
    private var explicitActor = ImageActor.user
    private(set) var pin: NamePin?
    package internal(set) var randomID: @Sendable () -> UInt64 = { UInt64.random(in: 1...UInt64.max) }
    package internal(set) var now: @Sendable () -> Timestamp = { ImageStore.systemTime() }
    package internal(set) var pause: @Sendable (Duration) async -> Void = { try? await Task.sleep(for: $0) }
    /// Whether the command with this client name has exited, so that it need not be waited for.
    package internal(set) var hasEnded: @Sendable (String) -> Bool = { ImageClients.hasEnded(command: $0) }

    package init(pool: any ObjectPool) {
        ImageLimits.check()
        self.pool = pool
    }

    /// The time of the system's clock.
    package static func systemTime() -> Timestamp {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return Timestamp(
            seconds: UInt32(truncatingIfNeeded: time.tv_sec), nanoseconds: UInt32(truncatingIfNeeded: time.tv_nsec))
    }

    /// The pool's id.
    package var poolID: PoolID { pool.id }
    /// The images' namespace; empty for the default namespace.
    package var namespace: Name { pool.namespace }

    /// On whose behalf this value uses images.
    package var actor: ImageActor { explicitActor == .user ? LibraryCallback.actor : explicitActor }

    /// The same store, used on behalf of another actor.
    package func acting(as actor: ImageActor) -> ImageStore {
        var store = self
        store.explicitActor = actor
        return store
    }

    /// The same store, in which the name of this image stands for no other. Work that has found an image uses it for
    /// its further steps. They fail with EBUSY if another image has got the name meanwhile.
    package func pinned(to info: ImageInfo) -> ImageStore { pinned(info.name, toID: info.id) }

    package func pinned(_ name: Name, toID id: String) -> ImageStore {
        var store = self
        store.pin = NamePin(name: name, place: ImagePlace(id, in: self))
        return store
    }

    /// Also pins the name of a snapshot.
    package func pinned(to info: ImageInfo, at snapshot: ImageSnapshot) -> ImageStore {
        var store = pinned(to: info)
        store.pin?.snapshot = snapshot
        return store
    }

    /// Throws EBUSY if this snapshot has got the name of the pinned one.
    package func requirePinned(_ snapshot: ImageSnapshot, of info: ImageInfo) throws(RBDError) {
        guard pin?.place.id == info.id, let pinned = pin?.snapshot, pinned.name == snapshot.name,
            pinned.id != snapshot.id
        else { return }
        throw .replaced(displayName(info.name, at: snapshot.name))
    }

    /// The images of another pool, with the same actor and clock.
    package func with(_ pool: any ObjectPool) -> ImageStore {
        var store = self
        store.pool = pool
        return store
    }

    // MARK: Finding

    /// The names of the pool's images, sorted.
    package func list() async throws(RBDError) -> [Name] {
        let prefix = ImageNaming.nameKey("")
        let keys = try await entries(
            of: ImageNaming.directory, prefix: prefix, "pool '\(pool.name)'",
            unreadable: "the directory of pool '\(pool.name)'"
        ) { $0.key }
        return keys.filter { $0.count > prefix.count }.map { Name(String($0[prefix.count..<$0.count])) }.sorted()
    }

    /// Information about an image.
    package func info(_ name: Name) async throws(RBDError) -> ImageInfo {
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

    /// The present state of an image that was looked up before. Throws EBUSY if another image has its name now.
    package func reload(_ seen: ImageInfo) async throws(RBDError) -> ImageInfo {
        let info = try await info(seen.name)
        guard info.id == seen.id else { throw .contended(displayName(seen.name)) }
        return info
    }

    /// The clients that have the image open; none if it does not exist.
    package func watchers(of info: ImageInfo) async throws(RBDError) -> [Watcher] {
        try await watchers(ofHeader: info.id, info.name)
    }

    /// The image that can be opened under this name now, and its snapshot if one is named.
    package func info(_ name: Name, at snapshot: Name?) async throws(RBDError) -> (ImageInfo, ImageSnapshot?) {
        let info = try await info(name)
        try require(snapshot == nil ? .open : .openSnapshot, on: info)
        guard let snapshot else { return (info, nil) }
        let there = info.header.snapshots.first { $0.name == snapshot && !$0.isBeingRemoved }
        if let there { return (info, there) }
        throw RBDError(
            errno: Errno.noEntry, "snapshot '\(displayName(name))@\(ImageSpec.displayName(snapshot))' does not exist")
    }

    /// Reads the `rbd_id` entry for this name. Nil if there is no entry. Also nil if a rename has not yet given the
    /// image this name, or has already taken it away.
    package func claim(_ name: Name) async throws(RBDError) -> NameClaim? {
        guard let claim = try await storedClaim(name) else { return nil }
        if claim.isRenaming, try await self.name(of: claim.id) != name { return nil }
        if pin?.excludes(ImagePlace(claim.id, in: self), named: name) == true { throw .replaced(displayName(name)) }
        return claim
    }

    // MARK: Reading metadata

    /// The name of the image with this id; nil if it is not in the directory.
    package func name(of id: String) async throws(RBDError) -> Name? {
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
            let entries = try [KeyValue](decoding: outputs.first ?? .empty, atMost: 1)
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
        let keys = [ImageNaming.claimedID, ImageNaming.creating, ImageNaming.renaming]
        return try await queryIfExists([.getOmap(keys: keys)], on: ImageNaming.idObject(name), name, "its id") {
            outputs in
            let entries = try [KeyValue](decoding: outputs.first ?? .empty, atMost: 3)
            guard let id = entries.first(where: { $0.key == ImageNaming.claimedID })?.value else {
                throw WireError("the id is missing")
            }
            guard !id.isEmpty, id.count <= 64 else { throw WireError("an id of \(id.count) bytes") }
            return NameClaim(
                id: String(id), isCreating: entries.contains { $0.key == ImageNaming.creating },
                isRenaming: entries.contains { $0.key == ImageNaming.renaming })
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

    /// The image with this id, under a name that is not checked; nil if it has no header.
    package func info(withID id: String, _ name: Name) async throws(RBDError) -> ImageInfo? {
        try await header(of: id, name).map { ImageInfo(name: name, id: id, header: $0) }
    }

    package func watchers(ofHeader id: String, _ name: Name) async throws(RBDError) -> [Watcher] {
        try await queryIfExists([.listWatchers], on: ImageNaming.header(id), name, "its watchers") {
            try [Watcher](decoding: $0.first ?? .empty)
        } ?? []
    }

    // MARK: Requests

    /// The name of the image with its pool, for messages.
    package func displayName(_ name: Name) -> String { "\(pool.name)/\(ImageSpec.displayName(name))" }

    package func displayName(_ name: Name, at snapshot: Name) -> String {
        "\(displayName(name))@\(ImageSpec.displayName(snapshot))"
    }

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

    /// Throws EBUSY when a guard does not hold, because another command has changed the image.
    package func performUncontended(
        _ steps: [ObjectOperation], on object: ObjectName, _ name: Name, needsCapacity: Bool = false
    ) async throws(RBDError) {
        if try await performGuarded(steps, on: object, name, needsCapacity: needsCapacity) { return }
        throw .contended(displayName(name))
    }

    /// Performs steps, and decodes their outputs. `subject` names the result in messages, as in "its watchers".
    package func query<Value>(
        _ steps: [ObjectOperation], on object: ObjectName, _ name: Name, _ subject: String,
        _ decode: ([Bytes]) throws -> Value
    ) async throws(RBDError) -> Value {
        let outputs: [Bytes]
        do { outputs = try await pool.perform(steps, on: object) } catch { throw RBDError(error, displayName(name)) }
        do { return try decode(outputs) } catch { throw .unreadable(subject, of: displayName(name), error) }
    }

    /// Like `query`, but nil if the object does not exist.
    package func queryIfExists<Value>(
        _ steps: [ObjectOperation], on object: ObjectName, in scope: SnapshotScope = .head, _ name: Name,
        _ subject: String, _ decode: ([Bytes]) throws -> Value
    ) async throws(RBDError) -> Value? {
        let outputs: [Bytes]
        do { outputs = try await pool.perform(steps, on: object, in: scope) } catch {
            if error.isAnswer, error.errno == Errno.noEntry { return nil }
            throw RBDError(error, displayName(name))
        }
        do { return try decode(outputs) } catch { throw .unreadable(subject, of: displayName(name), error) }
    }

    /// Decodes the omap entries whose keys begin with `prefix`. Empty if the object does not exist. Error messages call
    /// the entries `what`; decoding errors use `unreadable` instead, if given.
    package func entries<Element>(
        of object: ObjectName, prefix: Bytes, _ what: String, unreadable: String? = nil,
        _ decode: (KeyValue) throws(WireError) -> Element
    ) async throws(RBDError) -> [Element] {
        var found: [Element] = []
        var after = Bytes.empty
        while true {
            do {
                let outputs = try await pool.perform(
                    [.listOmap(after: after, prefix: prefix, limit: ImageLimits.listing)], on: object)
                let page = try OmapPage(decoding: outputs.first ?? .empty, atMost: OperationLimits.listing)
                for entry in page.entries { found.append(try decode(entry)) }
                guard let next = page.continuation else { return found }
                after = next
            } catch let error as RADOSError {
                if error.errno == Errno.noEntry, error.isAnswer { return found }
                throw RBDError(errno: error.errno, "\(what): \(error.description)")
            } catch {
                throw RBDError(errno: Errno.inputOutput, "\(unreadable ?? what) cannot be read: \(error)")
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
