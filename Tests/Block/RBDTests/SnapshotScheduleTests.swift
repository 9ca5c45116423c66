import ClientTestSupport
import Protocol
import RADOS
import Storage
import Synchronization
import Testing
import Wire

import RBD

/// Creating and pruning snapshots by schedule.
@Suite struct SnapshotScheduleTests {
    private final class Clock: Sendable {
        /// 2027-01-15 08:01:40 UTC.
        private let time = Mutex<UInt32>(1_800_000_100)
        var now: Timestamp { Timestamp(seconds: time.withLock { $0 }, nanoseconds: 0) }
        func pass(minutes: UInt32) { time.withLock { $0 += minutes * 60 } }
    }

    private struct Bench {
        let pool: MemoryPool
        let images: Images
        let clock: Clock
        var schedules: SnapshotSchedules { SnapshotSchedules(images) }

        init(namespace: Name = "", clock: Clock = Clock(), ids: Counter = Counter()) {
            pool = MemoryPool(groups: 1, namespace: namespace) { UInt64(clock.now.seconds) * 1_000_000_000 }
            self.clock = clock
            images = Images(pool: pool, drawID: { ids.next() }, now: { clock.now }, pause: { _ in })
        }

        func snapshots(of name: Name) async throws -> [Name] { try await images.snapshots(of: name).map(\.name) }

        /// Advances the clock by an hour, and runs what is due.
        func passHour() async throws {
            clock.pass(minutes: 60)
            #expect(try await schedules.workOff() == [])
        }

        /// Expires all watches, as after a client crash.
        func expireWatches() {
            var objects = pool.objects
            for id in objects.objects.keys { objects.objects[id]?.watchers = [] }
            pool.objects = objects
        }
    }

    private let hourly = try! Schedule(interval: "1h")

    @Test func protectedClonedAndManualSnapshotsAreKept() async throws {
        let bench = Bench()
        let images = bench.images
        try await images.create("a", size: ByteCount(1 << 30))
        try await images.createSnapshot("auto-2027-01-14-0000", of: "a")
        try await bench.schedules.add(hourly, keeping: try Retention(parsing: "2"), for: .image("a"))
        #expect(try await bench.schedules.workOff() == [])
        #expect(try await bench.snapshots(of: "a") == ["auto-2027-01-14-0000"])
        for _ in 0..<4 { try await bench.passHour() }
        #expect(
            try await bench.snapshots(of: "a")
                == ["auto-2027-01-14-0000", "auto-2027-01-15-1100", "auto-2027-01-15-1200"])

        try await images.protectSnapshot("auto-2027-01-15-1100", of: "a", true)
        _ = try await images.clone("auto-2027-01-15-1200", of: "a", to: "b", in: images)
        try await bench.passHour()
        try await images.renameSnapshot("auto-2027-01-15-1300", of: "a", to: "mine")
        for _ in 0..<3 { try await bench.passHour() }
        let kept: [Name] = ["auto-2027-01-14-0000", "auto-2027-01-15-1100", "auto-2027-01-15-1200", "mine"]
        #expect(try await bench.snapshots(of: "a") == kept + ["auto-2027-01-15-1500", "auto-2027-01-15-1600"])
        let schedule = try #require(try await bench.schedules.list().first)
        #expect(try await bench.schedules.kept(by: schedule) == [.isProtected: 1, .hasClones: 1])
        #expect(schedule.last == 1_800_028_800 && schedule.next == 1_800_032_400 && schedule.problem.isEmpty)

        // They are pruned once they are no longer needed.
        try await images.protectSnapshot("auto-2027-01-15-1100", of: "a", false)
        try await images.remove("b")
        try await bench.passHour()
        #expect(
            try await bench.snapshots(of: "a")
                == ["auto-2027-01-14-0000", "mine", "auto-2027-01-15-1600", "auto-2027-01-15-1700"])
    }

    @Test func runCostsTheSameWithMoreClones() async throws {
        func requests(clones: Int) async throws -> Int {
            let bench = Bench()
            try await bench.images.create("a", size: ByteCount(1 << 30))
            try await bench.schedules.add(hourly, keeping: try Retention(parsing: "1"), for: .image("a"))
            try await bench.passHour()
            let first = try #require(try await bench.snapshots(of: "a").first)
            for number in 0..<clones {
                _ = try await bench.images.clone(first, of: "a", to: Name("clone\(number)"), in: bench.images)
            }
            try await bench.passHour()
            bench.pool.begin()
            try await bench.passHour()
            #expect(try await bench.snapshots(of: "a").count == 2)
            return bench.pool.requests
        }
        #expect(try await requests(clones: 3) == requests(clones: 30))
    }

    @Test(arguments: [SnapshotSchedule.Subject.place, .image("a")])
    func replacedSchedulePrunesByItsNewRule(subject: SnapshotSchedule.Subject) async throws {
        let (bench, many, few) = (Bench(), try Retention(parsing: "9"), try Retention(parsing: "1"))
        try await bench.images.create("a", size: ByteCount(1 << 30))
        try await bench.schedules.add(hourly, keeping: many, for: subject)
        for _ in 0..<3 { try await bench.passHour() }
        #expect(try await bench.schedules.expiredSnapshots(for: subject, keeping: many).isEmpty)
        #expect(try await bench.schedules.expiredSnapshots(for: subject, keeping: few).count == 2)
        try await bench.schedules.add(hourly, keeping: few, for: subject, replacing: true)
        #expect(try await bench.schedules.list().map(\.last) == [1_800_010_800])
        try await bench.passHour()
        #expect(try await bench.snapshots(of: "a") == ["auto-2027-01-15-1200"])
    }

    /// A second gateway has a wrong clock whose error changes. It checks the schedules before or after the first.
    @Test(arguments: testSeeds(6)) func wrongClockPrunesNoExtraSnapshots(seed: UInt64) async throws {
        var random = SeededGenerator(seed: seed)
        let clock = Clock(), keep = try Retention(parsing: "3h,4d,2w,2m")
        let (right, mixed) = (Bench(clock: clock), Bench(clock: clock))
        for bench in [right, mixed] {
            try await bench.images.create("a", size: ByteCount(1 << 20))
            try await bench.schedules.add(hourly, keeping: keep, for: .image("a"))
        }
        var offset: Int64 = 0
        for _ in 0..<80 {
            clock.pass(minutes: 60 * UInt32.random(in: 1...20, using: &random))
            if random.oneIn(4) {
                offset = [90, 8 * 3600, 86_400 * 400].randomElement(using: &random)! * (random.oneIn(2) ? 1 : -1)
            }
            let wrong = Timestamp(seconds: UInt32(Int64(clock.now.seconds) + offset), nanoseconds: 0)
            let other = SnapshotSchedules(Images(pool: mixed.pool, now: { wrong }, pause: { _ in }))
            for gateway in [mixed.schedules, other].shuffled(using: &random) { _ = try await gateway.workOff() }
            _ = try await right.schedules.workOff()
            try #require(try await mixed.snapshots(of: "a") == (try await right.snapshots(of: "a")), "seed \(seed)")
        }
    }

    @Test(arguments: [false, true]) func scheduledSnapshotsAreRemovedWithImage(fromTrash: Bool) async throws {
        let bench = Bench()
        let images = bench.images
        let id = try await images.create("a", size: ByteCount(1 << 20)).id
        try await bench.schedules.add(hourly, keeping: try Retention(parsing: "3"), for: .place)
        for _ in 0..<3 { try await bench.passHour() }
        let taken = try await bench.snapshots(of: "a")
        try await images.protectSnapshot(taken[1], of: "a", true)
        #expect(await #expect(throws: RBDError.self) { try await images.remove("a") }?.errno == Errno.notEmpty)
        #expect(try await bench.snapshots(of: "a") == taken)
        try await images.protectSnapshot(taken[1], of: "a", false)
        if fromTrash {
            try await images.moveToTrash("a", keptUntil: bench.clock.now)
            try await images.removeFromTrash(id)
        } else {
            try await images.remove("a")
        }
        #expect(!bench.pool.objects.names.contains { "\($0)".contains(id) })
        #expect((1...3).allSatisfy { bench.pool.snapshots.removed.contains(SnapID($0)) })
    }

    @Test(arguments: [
        ("1w", "2:00", "7d 02:00:00"), ("1d", "02:00+0100", "1d 01:00:00"), ("1h", "2:30-05", "1h 07:30:00"),
    ])
    func commonTimeFormatsAreParsed(interval: String, start: String, expected: String) throws {
        let schedule = try Schedule(interval: interval, start: start)
        #expect("\(schedule.intervalText) \(schedule.startText)" == expected + "+00:00")
    }

    /// The snapshots of a removed schedule stay, even if another schedule then covers the image.
    @Test func snapshotsOfRemovedScheduleAreKept() async throws {
        let bench = Bench()
        try await bench.images.create("a", size: ByteCount(1 << 30))
        try await bench.schedules.add(hourly, keeping: try Retention(parsing: "5"), for: .image("a"))
        try await bench.schedules.add(hourly, keeping: try Retention(parsing: "1"), for: .place)
        for _ in 0..<3 { try await bench.passHour() }
        let taken = try await bench.snapshots(of: "a")
        #expect(taken.count == 3)
        try await bench.schedules.remove(for: .image("a"))
        for _ in 0..<3 { try await bench.passHour() }
        #expect(try await bench.snapshots(of: "a") == taken + ["auto-2027-01-15-1400"])
    }

    /// An image's snapshot limit may equal the number that its schedule keeps.
    @Test func imageAtSnapshotLimitIsPrunedFirst() async throws {
        let bench = Bench()
        try await bench.images.create("a", size: ByteCount(1 << 30))
        try await bench.images.limitSnapshots(of: "a", to: 2)
        try await bench.schedules.add(hourly, keeping: try Retention(parsing: "2"), for: .image("a"))
        for _ in 0..<4 { try await bench.passHour() }
        #expect(try await bench.snapshots(of: "a") == ["auto-2027-01-15-1100", "auto-2027-01-15-1200"])
    }

    /// A client reports which snapshot it has open. If it does not, any snapshot may be open.
    @Test func openSnapshotIsKept() async throws {
        let bench = Bench()
        try await bench.images.create("a", size: ByteCount(1 << 30))
        try await bench.schedules.add(hourly, keeping: try Retention(parsing: "1"), for: .image("a"))
        try await bench.passHour()
        let first = try #require(try await bench.images.snapshots(of: "a").first)
        _ = try await bench.images.watch("a", at: first.name, cookie: 1000)
        bench.pool.objects.answer = { watcher, payload in
            guard payload == Bytes("statistics") else { return payload }
            return .encoding { writer in
                writer.versioned(2) { w in
                    for _ in 0..<6 { w.writeU64(0) }
                    w.writeBool(true)
                    w.writeU64(first.id.rawValue)
                }
            }
        }
        try await bench.passHour()
        try await bench.passHour()
        #expect(try await bench.snapshots(of: "a") == [first.name, "auto-2027-01-15-1100"])
        bench.pool.objects.answer = { _, payload in payload }
        try await bench.passHour()
        #expect(try await bench.snapshots(of: "a").count == 3)
        bench.expireWatches()
        try await bench.passHour()
        #expect(try await bench.snapshots(of: "a") == ["auto-2027-01-15-1300"])
    }

    @Test func mostSpecificScheduleApplies() async throws {
        let (clock, ids) = (Clock(), Counter())
        let (bench, inner) = (Bench(clock: clock, ids: ids), Bench(namespace: "lab", clock: clock, ids: ids))
        bench.pool.joinCluster(inner.pool)
        try await Namespaces(pool: bench.pool).create("lab", inside: inner.pool)
        let groups = ImageGroups(bench.images, pool: bench.images.poolID)
        try await groups.create("g")
        for name in ["a", "b", "c", "d"] as [Name] { try await bench.images.create(name, size: ByteCount(1 << 30)) }
        for name in ["c", "d"] as [Name] { try await groups.add(name, to: "g") }
        try await inner.images.create("e", size: ByteCount(1 << 30))
        let keep = try Retention(parsing: "24h")
        let day = try Schedule(interval: "1d")
        try await bench.schedules.add(hourly, keeping: keep, for: .place)
        try await bench.schedules.add(day, keeping: keep, for: .image("b"))
        try await bench.schedules.add(day, keeping: keep, for: .group("g"))
        #expect(try await bench.schedules.imageCount(for: .place) == 2)
        try await bench.passHour()
        for name in ["a", "b", "c"] as [Name] {
            #expect(try await bench.snapshots(of: name).count == (name == "a" ? 1 : 0), "\(name)")
        }
        #expect(try await inner.snapshots(of: "e") == ["auto-2027-01-15-0900"])

        try await inner.schedules.add(day, keeping: keep, for: .place)
        clock.pass(minutes: 24 * 60)
        for bench in [bench, inner] { #expect(try await bench.schedules.workOff() == []) }
        #expect(try await bench.snapshots(of: "a").last == "auto-2027-01-16-0900")
        #expect(try await bench.snapshots(of: "b") == ["auto-2027-01-16-0000"])
        #expect(try await groups.snapshots(of: "g").map(\.name) == ["auto-2027-01-16-0000"])
        #expect(try await inner.snapshots(of: "e").last == "auto-2027-01-16-0000")

        #expect(
            await #expect(throws: RBDError.self) {
                try await bench.schedules.add(day, keeping: keep, for: .place)
            }?.errno == 17)
        try await bench.schedules.add(hourly, keeping: keep, for: .place)
        try await bench.schedules.remove(for: .image("b"))
        #expect(await #expect(throws: RBDError.self) { try await bench.schedules.remove(for: .image("b")) }?.errno == 2)
        #expect(try await bench.schedules.imageCount(for: .place) == 2)
        // A removed group has no schedule.
        try await groups.remove("g")
        #expect(try await bench.schedules.list().map(\.subject) == [.place])
    }

    @Test func groupSnapshotsArePruned() async throws {
        let bench = Bench()
        let groups = ImageGroups(bench.images, pool: bench.images.poolID)
        try await groups.create("g")
        for name in ["a", "b"] as [Name] {
            try await bench.images.create(name, size: ByteCount(1 << 30))
            try await groups.add(name, to: "g")
        }
        try await groups.createSnapshot("mine", of: "g")
        try await bench.schedules.add(hourly, keeping: try Retention(parsing: "2"), for: .group("g"))
        for _ in 0..<3 { try await bench.passHour() }
        func names() async throws -> [Name] { try await groups.snapshots(of: "g").map(\.name) }
        #expect(try await names() == ["auto-2027-01-15-1000", "auto-2027-01-15-1100", "mine"])
        let first = try #require(try await bench.images.info("b").header.snapshots.dropFirst().first)
        try await bench.images.protectSnapshot(first, of: try await bench.images.info("b"), true)
        for _ in 0..<3 { try await bench.passHour() }
        #expect(try await names() == ["auto-2027-01-15-1000", "auto-2027-01-15-1300", "auto-2027-01-15-1400", "mine"])
        let schedule = try #require(try await bench.schedules.list().first)
        #expect(try await bench.schedules.kept(by: schedule) == [.isProtected: 1])
    }

    /// An image's snapshot limit may equal the number that its group's schedule keeps. A schedule that is removed
    /// during a run prunes nothing more.
    @Test func groupAtSnapshotLimitIsPrunedFirst() async throws {
        let bench = Bench()
        let groups = ImageGroups(bench.images, pool: bench.images.poolID)
        try await groups.create("g")
        try await bench.images.create("a", size: ByteCount(1 << 30))
        try await groups.add("a", to: "g")
        try await bench.images.limitSnapshots(of: "a", to: 2)
        try await bench.schedules.add(hourly, keeping: try Retention(parsing: "2"), for: .group("g"))
        for _ in 0..<4 { try await bench.passHour() }
        func names() async throws -> [Name] { try await groups.snapshots(of: "g").map(\.name) }
        #expect(try await names() == ["auto-2027-01-15-1100", "auto-2027-01-15-1200"])

        try await bench.images.limitSnapshots(of: "a", to: nil)
        bench.clock.pass(minutes: 60)
        let schedules = bench.schedules
        // Before the third request of the run, which begins the snapshot.
        bench.pool.interpose(before: 3) { try? await schedules.remove(for: .group("g")) }
        _ = try await bench.schedules.workOff()
        #expect(try await names().starts(with: ["auto-2027-01-15-1100", "auto-2027-01-15-1200"]))
    }

    /// A gateway crashes before each request of a run. Another gateway repeats the run without creating duplicates.
    @Test func runOfCrashedGatewayIsRepeated() async throws {
        var (stop, hasEnded) = (0, false)
        while !hasEnded {
            let bench = Bench()
            try await bench.images.create("a", size: ByteCount(1 << 30))
            try await bench.schedules.add(hourly, keeping: try Retention(parsing: "1"), for: .image("a"))
            try await bench.passHour()
            bench.clock.pass(minutes: 60)
            bench.pool.begin(stopsBefore: stop)
            _ = try? await bench.schedules.workOff()
            hasEnded = bench.pool.requests < stop
            bench.pool.begin()
            bench.expireWatches()
            try await MemoryPool.$client.withValue(2) {
                let comment = "stopped before request \(stop)"
                // The run is not taken over while the first gateway may be alive.
                _ = try await bench.schedules.workOff()
                bench.clock.pass(minutes: 3)
                #expect(try await bench.schedules.workOff() == [], "\(comment)")
                #expect(try await bench.snapshots(of: "a") == ["auto-2027-01-15-1000"], "\(comment)")
                #expect(try await bench.schedules.list().first?.last == 1_800_007_200, "\(comment)")
            }
            stop += 1
        }
        #expect(stop > 20)
    }

    /// A failed snapshot is reported and retried. The other images still get theirs.
    @Test func failedSnapshotIsRetried() async throws {
        let bench = Bench()
        for name in ["a", "b"] as [Name] { try await bench.images.create(name, size: ByteCount(1 << 30)) }
        try await bench.images.limitSnapshots(of: "b", to: 0)
        try await bench.schedules.add(hourly, keeping: try Retention(parsing: "9"), for: .place)
        bench.clock.pass(minutes: 60)
        #expect(try await bench.schedules.workOff().map(\.errno) == [122])
        #expect(try await bench.snapshots(of: "a").count == 1)
        #expect(try await bench.schedules.list().first?.problem.contains("may have 0 snapshots") == true)
        #expect(try await bench.schedules.workOff() == [])
        try await bench.images.limitSnapshots(of: "b", to: nil)
        bench.clock.pass(minutes: 2)
        #expect(try await bench.schedules.workOff() == [])
        #expect(try await bench.snapshots(of: "b") == ["auto-2027-01-15-0900"])
        #expect(try await bench.schedules.list().first?.problem == "")
    }
}
