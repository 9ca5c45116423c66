import BackupScheduling
import ClientTestSupport
import Protocol
import RADOS
import RBD
import Reports
import Synchronization
import Testing
import Wire

/// Which images a schedule of backups applies to, and how services claim them.
@Suite struct BackupScheduleTests {
    private final class Journal: Sendable {
        /// 2027-01-15 08:01:40 UTC.
        let time = Mutex<UInt32>(1_800_000_100)
        let ids = Atomic<UInt64>(0x1000)
        let runs = Mutex<[String]>([])
        var now: Timestamp { Timestamp(seconds: time.withLock { $0 }, nanoseconds: 0) }
        func pass(minutes: UInt32) { time.withLock { $0 += minutes * 60 } }
    }

    private let journal = Journal()
    private let images: Images

    init() async throws {
        let journal = journal
        let pool = MemoryPool(groups: 1) { UInt64(journal.now.seconds) * 1_000_000_000 }
        images = Images(
            pool: pool, drawID: { journal.ids.add(1, ordering: .relaxed).newValue }, now: { journal.now },
            pause: { _ in })
        for name in ["a", "b"] as [Name] { try await images.create(name, size: ByteCount(1 << 20)) }
    }

    private func record(_ subject: BackupScheduleRecord.Subject? = nil, to target: String = "t") -> BackupScheduleRecord
    {
        var record = BackupScheduleRecord(
            target: target, poolId: images.poolID.rawValue, pool: "vms", namespace: "", subject: subject,
            interval: "1h", startTime: nil, keep: "2")
        (record.id, record.since) = (target + (subject?.id ?? ""), 1_800_000_100)
        return record
    }

    private func subject(_ name: Name) async throws -> BackupScheduleRecord.Subject {
        .init(isGroup: false, id: try await images.info(name).id, name: name)
    }

    private func schedule(_ record: BackupScheduleRecord, among all: [BackupScheduleRecord] = []) throws
        -> BackupSchedule
    {
        try BackupSchedule(record, among: all, in: images.store)
    }

    /// Simulates one pass of a service. Returns the backups that it has made.
    private func work(_ schedule: BackupSchedule, on jobs: [BackupJob]? = nil) async throws -> [String] {
        let jobs = if let jobs { jobs } else { try await schedule.jobs(updating: true) }
        for job in jobs {
            let failures = try await schedule.runIfDue(job) { [journal] time in
                journal.runs.withLock { $0.append("\(job.spec.image) \(schedule.backupName(for: time))") }
                return BackupOutcome()
            }
            #expect(failures == [])
        }
        return journal.runs.withLock { runs in
            defer { runs = [] }
            return runs
        }
    }

    private func problems(_ schedule: BackupSchedule) async throws -> [ServiceReport.Problem] {
        try await schedule.jobs().flatMap(schedule.problems)
    }

    @Test func servicesShareTheImagesOfARun() async throws {
        let schedule = try schedule(record())
        #expect(try await work(schedule) == [])
        journal.pass(minutes: 60)
        let seenByBoth = try await schedule.jobs(updating: true)
        #expect(try await work(schedule, on: [seenByBoth[0]]) == ["a auto-2027-01-15-0900"])
        #expect(try await work(schedule, on: seenByBoth) == ["b auto-2027-01-15-0900"])
        try await images.create("new", size: ByteCount(1 << 20))
        #expect(try await work(schedule) == [])
        journal.pass(minutes: 180)
        #expect(try await work(schedule) == ["a", "b", "new"].map { "\($0) auto-2027-01-15-1200" })
    }

    @Test func anotherServiceTakesOverAfterTwoMinutesOfSilence() async throws {
        let schedule = try schedule(record())
        journal.pass(minutes: 60)
        let job = try await schedule.jobs(updating: true)[0]
        let (started, start) = AsyncStream.makeStream(of: Void.self)
        let first = Task {
            try await schedule.runIfDue(job) { _ in
                start.finish()
                // Only the cancellation ends this.
                let (never, end) = AsyncStream.makeStream(of: Void.self)
                for await _ in never {}
                end.finish()
                throw CancellationError()
            }
        }
        for await _ in started {}
        first.cancel()
        _ = try await first.value
        journal.pass(minutes: 1)
        #expect(try await work(schedule) == ["b auto-2027-01-15-0900"])
        journal.pass(minutes: 1)
        #expect(try await work(schedule) == ["a auto-2027-01-15-0900"])
        #expect(try await problems(schedule) == [])
    }

    @Test func failureIsReportedAndRetriedAfterAPause() async throws {
        let schedule = try schedule(record(try await subject("a")))
        journal.pass(minutes: 60)
        _ = try await schedule.runIfDue(try await schedule.jobs(updating: true)[0]) { _ in
            throw RBDError(errno: Errno.inputOutput, "the target is full")
        }
        #expect(try await problems(schedule) == [.init(.backupFailed, "vms/a to t: the target is full").about("t")])
        #expect(try await work(schedule) == [])
        journal.pass(minutes: 1)
        #expect(try await work(schedule) == ["a auto-2027-01-15-0900"])
        #expect(try await problems(schedule) == [])
    }

    @Test func runIsLateAfterHalfAnInterval() async throws {
        let schedule = try schedule(record(try await subject("a")))
        journal.pass(minutes: 88)
        #expect(try await problems(schedule) == [])
        journal.pass(minutes: 1)
        #expect(
            try await problems(schedule) == [
                .init(.backupLate, "vms/a to t: due at 2027-01-15T09:00:00+0000").about("t")
            ])
    }

    @Test func findingsLastUntilTheNextRun() async throws {
        let schedule = try schedule(record(try await subject("a")))
        journal.pass(minutes: 60)
        _ = try await schedule.runIfDue(try await schedule.jobs(updating: true)[0]) { _ in
            var outcome = BackupOutcome()
            outcome.problems = [.init(.backupDamaged, "a manifest")]
            return outcome
        }
        #expect(try await problems(schedule) == [.init(.backupDamaged, "a manifest").about("t")])
        journal.pass(minutes: 60)
        _ = try await work(schedule)
        #expect(try await problems(schedule) == [])
    }

    @Test func mostSpecificScheduleOfATargetApplies() async throws {
        let groups = ImageGroups(images, pool: images.poolID)
        try await images.create("c", size: ByteCount(1 << 20))
        try await groups.create("g")
        try await groups.add("b", to: "g")
        let all = [
            record(), record(try await subject("a")), record(try await subject("c"), to: "other"),
            record(.init(isGroup: true, id: try await groups.id(of: "g"), name: "g")),
        ]
        journal.pass(minutes: 60)
        #expect(try await work(try schedule(all[0], among: all)) == ["c auto-2027-01-15-0900"])
        #expect(try await work(try schedule(all[3], among: all)) == ["g auto-2027-01-15-0900-group"])
    }

    @Test func jobRefusesAnotherImageWithItsName() async throws {
        let schedule = try schedule(record(try await subject("a"))), job = try await schedule.jobs()[0]
        try await schedule.requireCurrent(job)
        try await images.rename("a", to: "renamed")
        try await images.create("a", size: ByteCount(1 << 20))
        await #expect(throws: RBDError.self) { try await schedule.requireCurrent(job) }
    }

    @Test func scheduleFindsImageByIDThenByName() async throws {
        let schedule = try schedule(record(try await subject("a")))
        try await images.rename("a", to: "renamed")
        #expect(try await schedule.jobs().map(\.label) == ["vms/renamed"])
        try await images.remove("renamed")
        await #expect(throws: RBDError.self) { try await schedule.jobs() }
        try await images.create("a", size: ByteCount(1 << 20))
        #expect(try await schedule.jobs().map(\.label) == ["vms/a"])
    }
}
