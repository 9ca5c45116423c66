import Protocol
import RADOS
import Storage
import Wire

/// The schedules that empty the trash of a pool. A run removes only images that have expired.
struct PurgeSchedules: Sendable {
    private let store: ImageStore

    init(_ store: ImageStore) { self.store = store }

    /// The schedules by which this trash is purged, the shortest first.
    func purgeSchedules() async throws(RBDError) -> [Schedule] {
        try await storedPurgeSchedules().map(\.schedule).sorted {
            ($0.interval, $0.start ?? 0) < ($1.interval, $1.start ?? 0)
        }
    }

    /// Adds a purge schedule for this trash, unless it exists.
    func addPurgeSchedule(_ schedule: Schedule) async throws(RBDError) {
        let steps: [ObjectOperation] = [
            .create(exclusive: false), .compareOmap(key: schedule.purgeKey, expected: nil),
            .setOmap(entries: [
                KeyValue(schedule.purgeKey, ScheduleProgress(done: UInt64(store.now().seconds)).encoded)
            ]),
        ]
        _ = try await store.performGuarded(steps, on: ImageNaming.trash, "")
    }

    /// Removes one purge schedule, or all if `schedule` is nil.
    func removePurgeSchedules(_ schedule: Schedule?) async throws(RBDError) {
        let selected = try await storedPurgeSchedules().map(\.schedule).filter { schedule == nil || $0 == schedule }
        guard !selected.isEmpty else {
            throw RBDError(
                errno: Errno.noEntry,
                "the trash of '\(store.pool.name)' has no such schedule: see 'trash purge schedule ls'")
        }
        try await store.perform([.removeOmap(keys: selected.map(\.purgeKey))], on: ImageNaming.trash, "")
    }

    func storedPurgeSchedules() async throws(RBDError) -> [StoredSchedule] {
        try await store.entries(of: ImageNaming.trash, prefix: Schedule.purgePrefix, "the trash") {
            entry throws(WireError) in
            var reader = ByteReader(entry.value)
            return StoredSchedule(
                schedule: try Schedule(purgeKey: entry.key), object: ImageNaming.trash, key: entry.key,
                record: try ScheduleProgress(from: &reader), value: entry.value)
        }
    }

    /// Removes expired images if a schedule is due and no other client is running it. `announce` gets them first.
    func purgeIfDue(
        announce: @escaping @Sendable ([(id: String, entry: TrashEntry)]) async -> Void = { _ in }
    ) async throws(RBDError) -> [RBDError] {
        var failures: [RBDError] = []
        for schedule in try await storedPurgeSchedules() {
            failures += try await ScheduleRunner(store).executeDueRun(schedule) { _, now in
                do throws(RBDError) {
                    // An image that was restored and trashed again in the meantime is kept.
                    let expired = try await ImageTrash(store).listEntries().filter { $0.entry.keptUntil <= now }
                    await announce(expired)
                    return JobResult(failures: await ImageTrash(store).purge(expired, isForced: false))
                } catch { return JobResult(failures: [error], needsRetry: true) }
            }
        }
        return failures
    }
}

/// Purge schedules are stored as omap keys of the trash object. The values record their progress.
extension Schedule {
    fileprivate static let purgePrefix = Bytes("nacre_purge_")
    fileprivate var purgeKey: Bytes { Bytes("nacre_purge_\(interval)_\(start.map { "\($0)" } ?? "")") }

    fileprivate init(purgeKey key: Bytes) throws(WireError) {
        let parts = String(key).dropFirst(Self.purgePrefix.count).split(
            separator: "_", omittingEmptySubsequences: false)
        guard parts.count == 2, let interval = Self.parseNumber(parts[0]) else {
            throw WireError("'\(String(key))' is not a schedule")
        }
        try self.init(seconds: interval, start: parts[1].isEmpty ? nil : Self.parseNumber(parts[1]))
    }
}
