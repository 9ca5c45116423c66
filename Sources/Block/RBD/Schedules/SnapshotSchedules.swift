import Protocol
import RADOS
import Storage
import Wire

/// A snapshot schedule with its subject and retention policy.
public struct SnapshotSchedule: Hashable, Sendable {
    /// What a schedule is for.
    public enum Subject: Hashable, Sendable {
        /// All images of a pool or namespace that have no schedule of their own.
        case place
        case image(Name)
        /// The images of a group, all at one moment.
        case group(Name)
    }

    public var subject: Subject
    public var schedule: Schedule
    public var keep: Retention
    /// The scheduled time of the last run, in seconds since 1970; nil before the first.
    public internal(set) var last: UInt64?
    /// The scheduled time of the next or the incomplete run.
    public internal(set) var next: UInt64
    /// Why the last attempt failed; empty if it succeeded.
    public internal(set) var problem: String
}

/// The snapshot schedules of a pool or namespace.
///
/// They are stored in `nacre_schedules`: one for all images, and one for each image and group that has its own. The
/// most specific one applies. A pool's schedule skips images that have a schedule of their own, or through their group
/// or namespace.
public struct SnapshotSchedules: Sendable {
    let store: ImageStore

    /// The schedules in the same pool and namespace as `images`.
    public init(_ images: Images) { store = images.store }

    package init(_ store: ImageStore) { self.store = store }

    private var groups: ImageGroups { ImageGroups(store) }

    /// The subject of a schedule, identified by id so that it survives a rename.
    private enum Target: Hashable {
        case allImages
        case image(id: String)
        case group(id: String)

        static let imagePrefix = "image_", groupPrefix = "group_"

        var key: Bytes {
            switch self {
            case .allImages: Bytes("all")
            case .image(let id): Bytes(Self.imagePrefix + id)
            case .group(let id): Bytes(Self.groupPrefix + id)
            }
        }

        init(key: Bytes) throws(WireError) {
            let text = String(key)
            if text == "all" {
                self = .allImages
            } else if text.hasPrefix(Self.imagePrefix) {
                self = .image(id: String(text.dropFirst(Self.imagePrefix.count)))
            } else if text.hasPrefix(Self.groupPrefix) {
                self = .group(id: String(text.dropFirst(Self.groupPrefix.count)))
            } else {
                throw WireError("'\(text)' has no schedule")
            }
        }
    }

    /// The tag that identifies the image snapshots that a schedule has taken.
    private func scheduleTag(_ target: Target) -> Bytes {
        if case .image = target { return Bytes("image") }
        return Bytes("\(store.poolID)/\(store.namespace)")
    }

    private struct Entry: Sendable {
        var target: Target
        var keep: Retention
        var stored: StoredSchedule

        init(_ entry: KeyValue) throws(WireError) {
            target = try Target(key: entry.key)
            var reader = ByteReader(entry.value)
            let schedule: Schedule
            (schedule, keep) = try reader.versioned("schedule of snapshots", supported: 1) { r, _ throws(WireError) in
                let interval = try r.readU64()
                let start = try r.readOptional { r throws(WireError) in try r.readU64() }
                return (try Schedule(seconds: interval, start: start), try Retention(from: &r))
            }
            let length = entry.value.count - reader.remaining
            stored = StoredSchedule(
                schedule: schedule, object: ImageNaming.schedules, key: entry.key,
                definition: entry.value[0..<length], record: try ScheduleProgress(from: &reader), value: entry.value)
        }
    }

    private static func encodeDefinition(_ schedule: Schedule, _ keep: Retention) -> Bytes {
        .encoding { writer in
            writer.versioned(1) { w in
                w.writeU64(schedule.interval)
                w.writeOptional(schedule.start) { $0.writeU64($1) }
                keep.encode(into: &w)
            }
        }
    }

    private func readEntries() async throws(RBDError) -> [Entry] {
        try await store.entries(of: ImageNaming.schedules, prefix: .empty, "the schedules of '\(store.pool.name)'") {
            entry throws(WireError) in try Entry(entry)
        }
    }

    /// True if there is a schedule for this image, or for all.
    func hasScheduleApplying(toID id: String) async throws(RBDError) -> Bool {
        try await readEntries().contains { $0.target == .allImages || $0.target == .image(id: id) }
    }

    // MARK: Commands

    /// All schedules, starting with the one for all images.
    public func list() async throws(RBDError) -> [SnapshotSchedule] {
        let now = UInt64(store.now().seconds)
        var found: [SnapshotSchedule] = []
        for entry in try await readEntries() {
            guard let subject = try await subject(of: entry.target) else { continue }
            let (schedule, record) = (entry.stored.schedule, entry.stored.record)
            let (isRun, due) = (schedule.last(until: record.done) == record.done, schedule.last(until: now))
            found.append(
                SnapshotSchedule(
                    subject: subject, schedule: schedule, keep: entry.keep, last: isRun ? record.done : nil,
                    next: due > record.done ? due : schedule.next(after: now), problem: record.problem))
        }
        return found
    }

    /// The progress of the schedules, for the monitors.
    func readProgressStates() async throws(RBDError) -> [ScheduleReport.State] {
        var states: [ScheduleReport.State] = []
        for entry in try await readEntries() {
            let name: String
            switch try await subject(of: entry.target) {
            case nil: continue
            case .place?: name = store.poolSpecText
            case .image(let image)?: name = "\(store.poolSpecText)/\(image)"
            case .group(let group)?: name = "group \(store.poolSpecText)/\(group)"
            }
            states.append(entry.stored.reportedState(.snapshots, of: name))
        }
        return states
    }

    /// Nil if the image or group no longer exists.
    private func subject(of target: Target) async throws(RBDError) -> SnapshotSchedule.Subject? {
        switch target {
        case .allImages: return .place
        case .group(let id): return try await groups.name(ofID: id).map { .group($0) }
        case .image(let id):
            do throws(RBDError) { return .image(try await ImageTrash(store).info(ofID: id).name) } catch {
                if error.errno == Errno.noEntry { return nil }
                throw error
            }
        }
    }

    private func isKeptForUndo(_ target: Target) async throws(RBDError) -> Bool {
        switch target {
        case .allImages: false
        case .group(let id): try await UndoIndex(store).records().contains { $0.group == id }
        case .image(let id): try await UndoIndex(store).record(id) != nil
        }
    }

    private func resolveTarget(_ subject: SnapshotSchedule.Subject) async throws(RBDError) -> Target {
        switch subject {
        case .place: .allImages
        case .image(let name): .image(id: try await store.info(name).id)
        case .group(let name): .group(id: try await groups.id(of: name))
        }
    }

    /// The name of a schedule's subject, for messages.
    private func displayName(_ subject: SnapshotSchedule.Subject) -> String {
        switch subject {
        case .place: "\(store.pool.name)"
        case .image(let name), .group(let name): store.displayName(name)
        }
    }

    /// Adds a schedule, which starts at its next scheduled time. Throws EEXIST if the subject has a different schedule.
    public func add(
        _ schedule: Schedule, keeping keep: Retention, for subject: SnapshotSchedule.Subject
    ) async throws(RBDError) {
        try await add(schedule, keeping: keep, for: subject, replacing: false)
    }

    /// With `replacing`, a different schedule of the subject is replaced in one step. Its progress stays if its times do.
    package func add(
        _ schedule: Schedule, keeping keep: Retention, for subject: SnapshotSchedule.Subject, replacing: Bool
    ) async throws(RBDError) {
        if keep.keepsMonthsOrYears, let refusal = await store.pool.level.refusal(of: .longRetention) {
            throw RBDError(errno: Errno.notSupported, refusal)
        }
        let (key, definition) = (try await resolveTarget(subject).key, Self.encodeDefinition(schedule, keep))
        let value = Bytes.encoding {
            $0.writeRaw(definition)
            $0.writeRaw(ScheduleProgress(done: UInt64(store.now().seconds)).encoded)
        }
        let steps: [ObjectOperation] = .swap(key, from: nil, to: value, after: [.create(exclusive: false)])
        guard try await !store.performGuarded(steps, on: ImageNaming.schedules, "") else { return }
        guard let old = try await readEntries().first(where: { $0.stored.key == key }) else {
            throw .contended(displayName(subject))
        }
        guard old.stored.definition != definition else { return }
        guard replacing else {
            throw RBDError(
                errno: Errno.exists,
                "'\(displayName(subject))' has a schedule, every \(old.stored.schedule.intervalText) keeping \(old.keep): remove that first"
            )
        }
        let continued = Bytes(definition.array + old.stored.record.encoded.array)
        let entry = KeyValue(key, old.stored.schedule == schedule ? continued : value)
        try await store.perform([.setOmap(entries: [entry])], on: ImageNaming.schedules, "")
    }

    /// Removes a schedule, but not its snapshots. Throws ENOENT when there is none.
    public func remove(for subject: SnapshotSchedule.Subject) async throws(RBDError) {
        let key = try await resolveTarget(subject).key
        guard try await readEntries().contains(where: { $0.stored.key == key }) else {
            throw RBDError(
                errno: Errno.noEntry, "'\(displayName(subject))' has no schedule of its own: see 'snap schedule ls'")
        }
        try await store.perform([.removeOmap(keys: [key])], on: ImageNaming.schedules, "")
    }

    /// How many images a schedule covers.
    public func imageCount(for subject: SnapshotSchedule.Subject) async throws(RBDError) -> Int {
        switch subject {
        case .image: return 1
        case .group(let name): return try await groups.images(of: name).count
        case .place:
            var count = 0
            for place in try await coveredNamespaces() { count += try await place.coveredImages().count }
            return count
        }
    }

    /// Counts the snapshots that a schedule would prune but that are still needed, by reason.
    public func kept(by schedule: SnapshotSchedule) async throws(RBDError) -> [SnapshotNeed: Int] {
        var needs: [SnapshotNeed] = []
        switch schedule.subject {
        case .image(let name):
            needs = try await ScheduledSnapshots(store).reasonsToKeepExpired(
                of: name, schedule.keep, by: scheduleTag(.image(id: "")))
        case .group(let name):
            let id = try await groups.id(of: name)
            for snapshot in try await groups.expiredSnapshots(
                ofID: id, schedule.keep, at: UInt64(store.now().seconds))
            {
                if let need = try await groups.reasonToKeep(of: snapshot, ofID: id) { needs.append(need) }
            }
        case .place:
            for place in try await coveredNamespaces() {
                let (names, tag) = (try await place.coveredImages(), self.scheduleTag(.allImages))
                needs += try await names.concurrentMap { name async throws(RBDError) in
                    try await ScheduledSnapshots(place.store).reasonsToKeepExpired(of: name, schedule.keep, by: tag)
                }.flatMap(\.self)
            }
        }
        return needs.reduce(into: [:]) { $0[$1, default: 0] += 1 }
    }

    /// The present snapshots that a schedule with this retention would try to prune, each as `OWNER@SNAPSHOT`.
    package func expiredSnapshots(for subject: SnapshotSchedule.Subject, keeping keep: Retention)
        async throws(RBDError) -> [(id: String, name: String)]
    {
        let (target, now) = (try await resolveTarget(subject), UInt64(store.now().seconds))
        @Sendable func expired(_ name: Name, in store: ImageStore) async throws(RBDError) -> [(String, String)] {
            let info: ImageInfo
            do { info = try await store.info(name) } catch {
                guard error.errno == Errno.noEntry else { throw error }
                return []
            }
            return try await ScheduledSnapshots(store).expiredSnapshots(
                of: info, keep, by: scheduleTag(target), at: now
            ).map { ("\(info.id)@\($0.id.rawValue)", store.displayName(name, at: $0.name)) }
        }
        if case .image(let name) = subject { return try await expired(name, in: store) }
        if case .group(let id) = target {
            return try await groups.expiredSnapshots(ofID: id, keep, at: now).map {
                ("\(id)@\($0.id)", "\(displayName(subject))@\($0.name)")
            }
        }
        var found: [[(String, String)]] = []
        for place in try await coveredNamespaces() {
            found += try await place.coveredImages().concurrentMap { name async throws(RBDError) in
                try await expired(name, in: place.store)
            }
        }
        return found.flatMap { $0 }
    }

    // MARK: Runs

    /// Takes the due snapshots and prunes old ones, unless another client is doing so. Returns the failures.
    public func workOff() async throws(RBDError) -> [RBDError] {
        var failures: [RBDError] = []
        for entry in try await readEntries() {
            failures += try await ScheduleRunner(store).executeDueRun(entry.stored) { scheduledTime, _ in
                await run(entry, for: scheduledTime)
            }
        }
        return failures
    }

    private func run(_ entry: Entry, for scheduledTime: UInt64) async -> JobResult {
        let keep = entry.keep
        let run = ScheduledJob(
            mark: ScheduledMark(scheduledTime: scheduledTime, scheduleTag: scheduleTag(entry.target)), keep: keep
        ) {
            let now = try? await readEntries().first { $0.stored.key == entry.stored.key }
            return now?.stored.definition == entry.stored.definition
        }
        do throws(RBDError) {
            guard try await subject(of: entry.target) != nil else {
                // `nacre undo` brings an image or a group back with its schedule.
                if try await isKeptForUndo(entry.target) { return JobResult() }
                try await store.perform([.removeOmap(keys: [entry.stored.key])], on: ImageNaming.schedules, "")
                return JobResult()
            }
            switch entry.target {
            case .group(let id): try await groups.snapshotOnSchedule(ofID: id, run)
            case .image(let id):
                // An image in the trash keeps its schedule, because it may be restored.
                if let name = try await store.name(of: id) {
                    try await ScheduledSnapshots(store.pinned(name, toID: id)).snapshotOnSchedule(name, run)
                }
            case .allImages:
                var failures: [RBDError] = []
                for place in try await coveredNamespaces() {
                    let names = try await place.coveredImages()
                    failures += await names.concurrentMap { name async -> [RBDError] in
                        do throws(RBDError) {
                            try await ScheduledSnapshots(place.store).snapshotOnSchedule(name, run)
                        } catch {
                            return [error]
                        }
                        return []
                    }.flatMap(\.self)
                }
                return JobResult(failures: failures, needsRetry: !failures.isEmpty)
            }
            return JobResult()
        } catch { return JobResult(failures: [error], needsRetry: true) }
    }

    /// The namespaces that the schedule for all images covers. A pool's schedule also covers each namespace that has no
    /// such schedule of its own.
    private func coveredNamespaces() async throws(RBDError) -> [SnapshotSchedules] {
        var places = [self]
        guard store.namespace.isEmpty else { return places }
        for namespace in try await Namespaces(pool: store.pool).list() {
            let inner: SnapshotSchedules
            do { inner = SnapshotSchedules(try await store.neighbour(store.poolID, namespace)) } catch {
                throw RBDError(errno: error.errno, error.description)
            }
            if try await !inner.readEntries().contains(where: { $0.target == .allImages }) { places.append(inner) }
        }
        return places
    }

    /// The images here that have no more specific schedule.
    private func coveredImages() async throws(RBDError) -> [Name] {
        var others: Set<String> = []
        for entry in try await readEntries() {
            switch entry.target {
            case .allImages: break
            case .image(let id): others.insert(id)
            case .group(let id): others.formUnion(try await groups.members(ofID: id).map(\.id))
            }
        }
        return try await store.identities().filter { !others.contains($0.id) }.map(\.name)
    }

    /// Transfers the schedule of a migrated image to the new image, which may be in another pool.
    static func transferSchedule(
        _ old: (store: ImageStore, info: ImageInfo), to new: (store: ImageStore, info: ImageInfo)
    ) async throws(RBDError) {
        let key = Target.image(id: old.info.id).key
        let found = try await old.store.entries(of: ImageNaming.schedules, prefix: key, "a schedule") { $0 }
        guard let entry = found.first(where: { $0.key == key }) else { return }
        let moved = KeyValue(Target.image(id: new.info.id).key, entry.value)
        try await new.store.perform(
            [.create(exclusive: false), .setOmap(entries: [moved])], on: ImageNaming.schedules, new.info.name)
        try await old.store.perform([.removeOmap(keys: [key])], on: ImageNaming.schedules, old.info.name)
    }

    /// True if a schedule of this site prunes the image's snapshots.
    package func hasSnapshotSchedule(_ info: ImageInfo) async throws(RBDError) -> Bool {
        if try await hasScheduleApplying(toID: info.id) { return true }
        guard !store.namespace.isEmpty else { return false }
        let whole = try await store.neighbour(store.poolID, "", for: store.displayName(info.name))
        return try await SnapshotSchedules(whole).hasScheduleApplying(toID: info.id)
    }
}
