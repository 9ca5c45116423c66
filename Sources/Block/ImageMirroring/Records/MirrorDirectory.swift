import Protocol
import RADOS
import RBD
import Storage
import Wire

/// The object `nacre_mirror` of a pool or namespace. The other site reads it, and cannot change it.
///
/// | key | value |
/// |---|---|
/// | `mode` | `MirrorMode`; absent while mirroring is disabled |
/// | `image_` + global id | `Entry`. It stays as a tombstone until the other site has seen a removal |
/// | `schedule_` + image id, or nothing | the schedules of an image, or of all |
/// | `service_` + name | a service's last heartbeat |
/// | `contact` | `Contact` |
/// | `present` | see `ImageNaming.mirrorPresence` |
package struct MirrorDirectory: Sendable {
    package struct Entry: Hashable, Sendable {
        package var id: String
        /// Changes whenever the other site must reconcile the image again.
        var revision: UInt64
    }

    /// The last time that a service reached the other site.
    package struct Contact: Hashable, Sendable {
        package var time: UInt64
        /// True if a mirror service was running at the other site.
        package var hasService: Bool
    }

    private let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    private var now: UInt64 { UInt64(store.now().seconds) }

    // MARK: The mode

    package func mode() async throws(RBDError) -> MirrorMode? {
        try await values("mode") { r throws(WireError) in
            guard let mode = MirrorMode(rawValue: try r.readString(atMost: 16)) else {
                throw WireError("an unknown mode")
            }
            return mode
        }[""]
    }

    func setMode(_ mode: MirrorMode) async throws(RBDError) { try await set("mode") { $0.writeString(mode.rawValue) } }

    /// Removes everything, which disables mirroring.
    func remove() async throws(RBDError) { try await store.removeObject(ImageNaming.mirrorDirectory, "") }

    // MARK: Images

    private static func key(_ image: UniqueID) -> String { "image_\(image)" }

    private static func entry(_ reader: inout ByteReader) throws(WireError) -> Entry {
        Entry(id: try reader.readString(atMost: FormatLimits.idBytes), revision: try reader.readU64())
    }

    private static func value(_ entry: Entry) -> Bytes {
        encoded {
            $0.writeString(entry.id)
            $0.writeU64(entry.revision)
        }
    }

    package func entries() async throws(RBDError) -> [UniqueID: Entry] {
        let found = try await values("image_", Self.entry)
        return Dictionary(found.compactMap { key, entry in UniqueID(key).map { ($0, entry) } }) { $1 }
    }

    func entry(of image: UniqueID) async throws(RBDError) -> Entry? {
        try await values(Self.key(image), Self.entry)[""]
    }

    /// Adds an image's entry, or gives it a new revision. Does nothing if the global id belongs to another image.
    func announce(_ image: UniqueID, id: String) async throws(RBDError) {
        let old = try await entry(of: image)
        guard old == nil || old?.id == id else { return }
        let key = Bytes(Self.key(image))
        let steps: [ObjectOperation] = .swap(
            key, from: old.map(Self.value), to: Self.value(Entry(id: id, revision: store.randomID())),
            after: [.create(exclusive: false)])
        // If the guard fails, another client has just changed the revision, which has the same effect.
        _ = try await store.performGuarded(steps, on: ImageNaming.mirrorDirectory, "")
    }

    func removeEntry(_ entry: Entry, of image: UniqueID) async throws(RBDError) {
        let key = Bytes(Self.key(image))
        let steps: [ObjectOperation] = [
            .compareOmap(key: key, expected: Self.value(entry)),
            .removeOmap(keys: [key, Bytes("schedule_" + entry.id)]),
        ]
        _ = try await store.performGuarded(steps, on: ImageNaming.mirrorDirectory, "")
    }

    // MARK: Schedules

    /// The schedules by image id. The empty id stands for the whole pool or namespace.
    package func schedules() async throws(RBDError) -> [String: [Schedule]] {
        try await values("schedule_", Self.schedules)
    }

    private static func schedules(_ reader: inout ByteReader) throws(WireError) -> [Schedule] {
        try reader.readArray(atMost: MirrorLimits.schedules) { r throws(WireError) in
            try Schedule(seconds: try r.readU64(), start: try r.readOptional { r throws(WireError) in try r.readU64() })
        }
    }

    /// Changes the schedules of an image, or those for all images.
    package func changeSchedules(of id: String, _ change: (inout [Schedule]) throws(RBDError) -> Void)
        async throws(RBDError)
    {
        func value(_ schedules: [Schedule]) -> Bytes? {
            guard !schedules.isEmpty else { return nil }
            return Self.encoded { writer in
                writer.writeArray(schedules) { w, schedule in
                    w.writeU64(schedule.interval)
                    w.writeOptional(schedule.start) { $0.writeU64($1) }
                }
            }
        }
        let (old, key) = (try await schedules()[id] ?? [], Bytes("schedule_" + id))
        var new = old
        try change(&new)
        guard new.count <= MirrorLimits.schedules else {
            throw .invalid("there are \(old.count) schedules already, which is the limit: remove one")
        }
        let steps: [ObjectOperation] = [
            .assertExists, .compareOmap(key: key, expected: value(old)),
            value(new).map { .setOmap(entries: [KeyValue(key, $0)]) } ?? .removeOmap(keys: [key]),
        ]
        guard try await store.performGuarded(steps, on: ImageNaming.mirrorDirectory, "") else {
            throw RBDError(errno: Errno.busy, "another command is changing the schedules: try again")
        }
    }

    /// The schedules that apply to an image. The order of precedence is: image, namespace, pool, default schedule.
    package func schedules(applyingTo id: String) async throws(RBDError) -> [Schedule] {
        for key in [id, ""] {
            // Read the exact key, because the pool-wide key is a prefix of every image's key.
            if let own = try await value("schedule_" + key, Self.schedules) { return own }
        }
        guard !store.namespace.isEmpty else { return [MirrorLimits.defaultSchedule] }
        let whole = try await store.neighbour(store.poolID, "", for: "")
        return try await MirrorDirectory(whole).schedules(applyingTo: "")
    }

    // MARK: Services

    /// The names of the services that run, sorted.
    package func services() async throws(RBDError) -> [String] {
        try await heartbeats().filter { age(of: $0.value) < MirrorLimits.silenceSeconds }.keys.sorted()
    }

    private func heartbeats() async throws(RBDError) -> [String: UInt64] {
        try await values("service_") { r throws(WireError) in try r.readU64() }
    }

    /// The absolute difference between `time` and now, in seconds. `time` comes from another host, whose clock may be
    /// ahead.
    package func age(of time: UInt64) -> UInt64 { max(time, now) - min(time, now) }

    /// Records a service's heartbeat, and removes the entries of services that have long been down.
    func sendHeartbeat(_ service: String) async throws(RBDError) {
        let gone = try await heartbeats().filter { age(of: $0.value) > MirrorLimits.forgetSeconds }.keys.sorted()
        try await change([
            .removeOmap(keys: gone.map { Bytes("service_" + $0) }),
            .setOmap(entries: [KeyValue(Bytes("service_" + service), Self.encoded { $0.writeU64(now) })]),
        ])
    }

    func removeHeartbeat(_ service: String) async throws(RBDError) {
        try await change([.removeOmap(keys: [Bytes("service_" + service)])])
    }

    package func contact() async throws(RBDError) -> Contact? {
        try await value("contact") { r throws(WireError) in Contact(time: try r.readU64(), hasService: try r.readBool())
        }
    }

    func recordContact(hasService: Bool) async throws(RBDError) {
        let value = Self.encoded {
            $0.writeU64(now)
            $0.writeBool(hasService)
        }
        try await change([.setOmap(entries: [KeyValue(Bytes("contact"), value)])])
    }

    /// Records that at `time`, this site knew of every takeover by the other site; see `Images.isSitePresent`.
    func recordPresence(at time: Timestamp) async throws(RBDError) {
        try await change([
            .setOmap(entries: [KeyValue(ImageNaming.mirrorPresence, ImageNaming.number(UInt64(time.seconds)))])
        ])
    }

    // MARK: Requests

    private static func encoded(_ write: (inout ByteWriter) -> Void) -> Bytes { .encoding { $0.versioned(1, write) } }

    private static func decoded<Value>(
        _ bytes: Bytes, _ read: (inout ByteReader) throws(WireError) -> Value
    ) throws(WireError) -> Value {
        var reader = ByteReader(bytes)
        return try reader.versioned("entry of a mirror", supported: 1) { r, _ throws(WireError) in try read(&r) }
    }

    /// The values whose keys start with `prefix`. The result's keys omit the prefix.
    private func values<Value>(
        _ prefix: String, _ read: (inout ByteReader) throws(WireError) -> Value
    ) async throws(RBDError) -> [String: Value] {
        let found = try await store.entries(
            of: ImageNaming.mirrorDirectory, prefix: Bytes(prefix), "the mirror of '\(store.pool.name)'"
        ) { entry throws(WireError) in
            (String(entry.key[prefix.utf8.count..<entry.key.count]), try Self.decoded(entry.value, read))
        }
        return Dictionary(found) { $1 }
    }

    private func value<Value>(_ key: String, _ read: (inout ByteReader) throws(WireError) -> Value)
        async throws(RBDError) -> Value?
    {
        guard let bytes = try await store.value(Bytes(key), of: ImageNaming.mirrorDirectory) else { return nil }
        do { return try Self.decoded(bytes, read) } catch { throw store.unreadableRecordError(error) }
    }

    private func set(_ key: String, _ write: (inout ByteWriter) -> Void) async throws(RBDError) {
        let steps: [ObjectOperation] = [
            .create(exclusive: false), .setOmap(entries: [KeyValue(Bytes(key), Self.encoded(write))]),
        ]
        try await store.perform(steps, on: ImageNaming.mirrorDirectory, "")
    }

    /// Changes the directory. Does nothing if mirroring has been disabled.
    private func change(_ steps: [ObjectOperation]) async throws(RBDError) {
        _ = try await store.performGuarded([.assertExists] + steps, on: ImageNaming.mirrorDirectory, "")
    }
}

/// Which images of a pool or namespace are mirrored.
package enum MirrorMode: String, CaseIterable, Sendable {
    /// Only the images for which a user has enabled mirroring.
    case image
    /// All images.
    case pool
}

extension ImageStore {
    /// One value of an object's omap; nil if it or the object does not exist.
    func value(_ key: Bytes, of object: ObjectName) async throws(RBDError) -> Bytes? {
        let outputs: [Bytes]
        do { outputs = try await pool.perform([.getOmap(keys: [key])], on: object) } catch {
            if error.isAnswer, error.errno == Errno.noEntry { return nil }
            throw RBDError(errno: error.errno, "the mirror of '\(pool.name)': \(error.description)")
        }
        do { return try [KeyValue](decoding: outputs.first ?? .empty, atMost: 1).first?.value } catch {
            throw unreadableRecordError(error)
        }
    }

    func unreadableRecordError(_ error: WireError) -> RBDError {
        RBDError(errno: Errno.inputOutput, "a record of the mirror of '\(pool.name)' cannot be read: \(error)")
    }
}
