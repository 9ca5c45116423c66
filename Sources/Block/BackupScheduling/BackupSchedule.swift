import Backups
import Protocol
import RADOS
import RBD
import Reports
import Storage
import Wire

/// A schedule of backups, with the images that it applies to and their progress.
///
/// The progress is in the omap of the object `nacre_backup_schedule.ID`, in the default namespace of the pool:
///
/// | key | value |
/// |---|---|
/// | `progress/` + namespace + `/` + id of the image or group | `ScheduleProgress` |
/// | `outcome/` + the same | `BackupOutcome` as JSON |
/// | `removed/` + id of an image | when the image was first found to be gone, in decimal seconds since 1970 |
package struct BackupSchedule: Sendable {
    package let record: BackupScheduleRecord
    package let times: Schedule
    package let keep: Retention
    /// The default namespace of the schedule's pool.
    private let wholePool: ImageStore
    /// The other schedules of this pool and target. They take precedence where they are more specific.
    private let siblings: [BackupScheduleRecord]

    private static let (progressPrefix, outcomePrefix, removedPrefix) = ("progress/", "outcome/", "removed/")
    /// The minimum time in seconds before an incomplete run counts as late.
    private static let grace: UInt64 = 600

    package init(_ record: BackupScheduleRecord, among all: [BackupScheduleRecord], in wholePool: ImageStore)
        throws(RBDError)
    {
        (self.record, self.wholePool) = (record, wholePool)
        times = try Schedule(interval: record.interval, start: record.startTime)
        keep = try Retention(parsing: record.keep)
        siblings =
            record.subject != nil
            ? [] : all.filter { $0.id != record.id && $0.target == record.target && $0.poolId == record.poolId }
    }

    private var object: ObjectName { ObjectName("nacre_backup_schedule." + record.id) }
    package var poolSpec: PoolSpec { PoolSpec(pool: record.pool, namespace: record.namespace) }

    /// The tag on this schedule's backups. A schedule prunes only backups with its tag. This includes the backups of an
    /// earlier schedule that it replaced.
    package var tag: String { record.subject.map { $0.isGroup ? "group" : "image" } ?? "pool" }

    /// The name of a run's backups. A group's schedule adds a suffix, because an image can be backed up alone and with
    /// its group at the same time.
    package func backupName(for time: UInt64) -> Name {
        Name(ImageSnapshot.name(for: time).text + (record.subject?.isGroup == true ? BackupCatalog.groupSuffix : ""))
    }

    // MARK: Members

    private struct Member {
        var store: ImageStore
        var name: Name
        var id: String
        var isGroup = false
        var imageCount = 1
    }

    /// The current name of the image or group; nil if it no longer exists, or if the schedule is for all images.
    package func subjectName() async throws -> Name? { try await subject(of: record)?.name }

    private func subject(of record: BackupScheduleRecord) async throws -> Member? {
        guard let subject = record.subject else { return nil }
        let store = try await wholePool.neighbour(wholePool.poolID, record.namespace)
        do throws(RBDError) {
            guard subject.isGroup else { return try await successor(of: subject.id, named: subject.name, in: store) }
            let groups = ImageGroups(store), name = try await groups.name(ofID: subject.id)
            let id = name == nil ? try await groups.id(of: subject.name) : subject.id
            return Member(store: store, name: name ?? subject.name, id: id, isGroup: true)
        } catch {
            guard error.errno == Errno.noEntry else { throw error }
            return nil
        }
    }

    /// The image with this id, or the one that has replaced it in a migration within the pool. Otherwise the one that has its
    /// name, such as after a restore.
    private func successor(of id: String, named name: Name, in store: ImageStore) async throws(RBDError) -> Member? {
        if let name = try await store.name(of: id) { return Member(store: store, name: name, id: id) }
        var (there, present) = (store, id)
        while let place = try await there.newLocation(afterMigrationOf: present), place.pool == store.poolID,
            place.id != present
        {
            if let (found, info) = try await there.image(at: place) {
                return Member(store: found, name: info.name, id: info.id)
            }
            do { there = try await there.neighbour(place.pool, place.namespace) } catch {
                throw RBDError(error, place.id)
            }
            present = place.id
        }
        return Member(store: store, name: name, id: try await store.info(name).id)
    }

    /// Throws if the name of a job's image has passed to another one since the jobs were listed.
    package func requireCurrent(_ job: BackupJob) async throws {
        guard !job.isGroup, let id = job.key.split(separator: "/").last else { return }
        _ = try await wholePool.neighbour(wholePool.poolID, job.spec.place.namespace).pinned(
            job.spec.image, toID: String(id)
        )
        .info(job.spec.image)
    }

    /// The namespaces that have schedules of their own.
    var otherNamespaces: Set<Name> {
        Set(siblings.filter { $0.subject == nil }.map(\.namespace)).subtracting([record.namespace])
    }

    private func members() async throws -> [Member] {
        guard record.subject == nil else {
            if let member = try await subject(of: record) { return [member] }
            throw RBDError(
                errno: Errno.noEntry,
                "it no longer exists: end its schedule with `nacre backup schedule rm --image IMAGE`, or with --group"
            )
        }
        var namespaces = [record.namespace]
        if record.namespace.isEmpty {
            namespaces += try await Namespaces(pool: wholePool.pool).list().filter { !otherNamespaces.contains($0) }
        }
        var members: [Member] = []
        for namespace in namespaces {
            let store = try await wholePool.neighbour(wholePool.poolID, namespace)
            let groups = ImageGroups(store)
            var (others, otherGroups) = (Set<Name>(), Set<Name>())
            for sibling in siblings where sibling.namespace == namespace {
                guard let subject = try await subject(of: sibling) else { continue }
                if subject.isGroup { otherGroups.insert(subject.name) } else { others.insert(subject.name) }
            }
            // Groups get their own jobs only if the format level allows it, because services of earlier releases would
            // delete a group's progress as stale.
            let hasGroupJobs = await wholePool.pool.level.supports(.poolBackups)
            for name in try await groups.list() where hasGroupJobs || otherGroups.contains(name) {
                let grouped = try await groups.images(of: name)
                others.formUnion(grouped)
                guard !grouped.isEmpty, !otherGroups.contains(name) else { continue }
                let id = try await groups.id(of: name)
                members.append(Member(store: store, name: name, id: id, isGroup: true, imageCount: grouped.count))
            }
            members += try await store.identities().filter { !others.contains($0.name) }.map {
                Member(store: store, name: $0.name, id: $0.id)
            }
        }
        return members
    }

    // MARK: Progress

    /// The schedule's jobs. With `updating`, also stores progress entries for new jobs, and deletes the entries of jobs
    /// that no longer exist.
    package func jobs(updating: Bool = false) async throws -> [BackupJob] {
        // Read the progress first: an entry that is newer than the list of images would look stale.
        let entries = try await wholePool.entries(of: object, prefix: .empty, "a schedule of backups") { $0 }
        var values = Dictionary(entries.map { (String($0.key), $0.value) }) { $1 }
        var jobs: [BackupJob] = []
        for member in try await members() {
            let key = "\(member.store.namespace)/\(member.id)", progressKey = Bytes(Self.progressPrefix + key)
            let outcome = values.removeValue(forKey: Self.outcomePrefix + key).flatMap { try? BackupOutcome(json: $0) }
            var value = values.removeValue(forKey: Self.progressPrefix + key)
            if value == nil { value = try await makeInitialProgress(of: member, under: progressKey, storing: updating) }
            guard let value else { continue }
            let poolSpec = PoolSpec(pool: record.pool, namespace: member.store.namespace)
            jobs.append(
                BackupJob(
                    spec: try ImageSpec(in: poolSpec, image: member.name), isGroup: member.isGroup,
                    imageCount: member.imageCount, key: key,
                    stored: try StoredSchedule(times, progress: KeyValue(progressKey, value), in: object),
                    outcome: outcome))
        }
        values = values.filter { !$0.key.hasPrefix(Self.removedPrefix) }
        if updating, !values.isEmpty {
            let stale = values.keys.prefix(Int(ImageLimits.listing)).map { Bytes($0) }
            _ = try await wholePool.performGuarded([.removeOmap(keys: stale)], on: object, "")
        }
        return jobs
    }

    /// The initial progress of a new job. No run is due for a time before the schedule was added or the image was
    /// created. Returns nil for an image that is being created or removed.
    private func makeInitialProgress(of member: Member, under key: Bytes, storing: Bool) async throws -> Bytes? {
        var start = record.since
        if !member.isGroup {
            guard let header = try await member.store.header(of: member.id, member.name), !header.isBeingRemoved
            else { return nil }
            start = max(start, UInt64(header.created?.seconds ?? 0))
        }
        let value = ScheduleProgress(done: start).encoded
        let steps: [ObjectOperation] = [
            .create(exclusive: false), .compareOmap(key: key, expected: nil), .setOmap(entries: [KeyValue(key, value)]),
        ]
        if storing { _ = try await wholePool.performGuarded(steps, on: object, "") }
        return value
    }

    package func isDue(_ job: BackupJob) -> Bool { job.progress.due(times, at: UInt64(wholePool.now().seconds)) != nil }

    /// Claims the job if it is due, and runs `body` with the scheduled time. Returns the failures. A failed run is
    /// retried after a pause. A cancelled run is repeated by another service.
    package func runIfDue(
        _ job: BackupJob, _ body: @escaping @Sendable (UInt64) async throws -> BackupOutcome?
    ) async throws(RBDError) -> [RBDError] {
        try await ScheduleRunner(wholePool).executeDueRun(job.stored) { time, _ in
            do {
                if let outcome = try await body(time) {
                    let entry = KeyValue(Bytes(Self.outcomePrefix + job.key), outcome.json())
                    try await wholePool.perform([.setOmap(entries: [entry])], on: object, "")
                }
                return JobResult(failure: nil)
            } catch {
                return JobResult(failure: RBDError(errno: Errno.inputOutput, "\(error)"))
            }
        }
    }

    /// Returns when each image was first found to be removed. Stores the time for new ids, and deletes the entries of
    /// all other images.
    func updateRemovalTimes(of ids: Set<String>) async throws -> [String: UInt64] {
        let entries = try await wholePool.entries(
            of: object, prefix: Bytes(Self.removedPrefix), "a schedule of backups"
        ) {
            $0
        }
        var times: [String: UInt64] = [:], steps: [ObjectOperation] = []
        for entry in entries {
            let id = String(String(entry.key).trimmingPrefix(Self.removedPrefix))
            times[id] = UInt64(String(entry.value))
            if !ids.contains(id) { steps.append(.removeOmap(keys: [Bytes(Self.removedPrefix + id)])) }
        }
        let now = UInt64(wholePool.now().seconds)
        for id in ids where times[id] == nil {
            times[id] = now
            steps.append(.setOmap(entries: [KeyValue(Bytes(Self.removedPrefix + id), Bytes("\(now)"))]))
        }
        for step in steps { _ = try await wholePool.performGuarded([.assertExists, step], on: object, "") }
        return times
    }

    /// Removes the progress of a deleted schedule.
    package func removeProgress() async throws(RBDError) {
        _ = try await wholePool.performGuarded([.remove], on: object, "")
    }

    // MARK: Reports

    /// The scheduled time of the job's last complete run; nil before the first.
    package func lastRun(of job: BackupJob) -> UInt64? {
        job.outcome != nil && times.last(until: job.progress.done) == job.progress.done ? job.progress.done : nil
    }

    /// The job's problems. All services report identical messages, so the monitors can deduplicate them.
    package func problems(of job: BackupJob) -> [ServiceReport.Problem] {
        var problems = job.outcome?.problems ?? []
        let label = "\(job.label) to \(record.target)", due = times.next(after: job.progress.done)
        if !job.progress.problem.isEmpty {
            problems.append(.init(.backupFailed, "\(label): \(job.progress.problem)"))
        } else if UInt64(wholePool.now().seconds) > due + max(Self.grace, times.interval / 2) {
            problems.append(.init(.backupLate, "\(label): due at \(Text.time(due))"))
        }
        return problems.map { $0.about("\(record.target)") }
    }
}

extension BackupScheduleRecord {
    /// The schedule's pool, image or group, under the name that it had when the schedule was added.
    package var label: String {
        let poolSpec = PoolSpec(pool: pool, namespace: namespace)
        return subject.map { "\($0.isGroup ? "group " : "")\(poolSpec)/\($0.name)" } ?? poolSpec.description
    }
}
