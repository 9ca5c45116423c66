import ClusterMap
import Monitor
import Protocol
import Testing
import Wire

/// OSDs boot with older copies of their disks. The monitors detect this from the journal positions that they remember.
@Suite struct OlderDiskTests {
    private let world: World
    private let osd: TestOSD

    init() throws {
        world = try World()
        osd = try world.threeUp()[0]
    }

    private var record: OSDRecord { world.map.osds[osd.id]! }

    /// The OSD reports the end of its journal.
    private func report(_ journalEnd: UInt64) {
        var statistics = OSDStatistics(
            id: osd.id, incarnation: record.incarnation, epoch: world.map.epoch, capacity: 10, used: 1, groups: [])
        statistics.journalEnd = journalEnd
        world.receive(.statistics(statistics), from: osd.session)
    }

    private func stop() { world.receive(.leaving(osd.id, incarnation: record.incarnation), from: osd.session) }

    /// Boots the next incarnation, with a journal that ends at `journalEnd`.
    private func start(_ journalEnd: UInt64, known: KnownEpoch? = nil, host: String = "127.0.0.1") {
        var boot = osd.boot
        boot.incarnation = record.incarnation + 1
        boot.known = known ?? KnownEpoch(world.map)
        (boot.journalEnd, boot.endpoint.host) = (journalEnd, host)
        let session = world.open(.osd(osd.id), incarnation: boot.incarnation)
        world.receive(.boot(boot), from: session)
        // An OSD that was up is marked down first, and boots again.
        if record.incarnation != boot.incarnation { world.receive(.boot(boot), from: session) }
    }

    private var wasSetBack: Bool { record.isUp && record.setBackAt == record.upFrom }

    @Test func rollbackIsRecordedInMap() throws {
        report(100)
        stop()
        start(100)
        #expect(record.isUp && record.setBackAt == .none)
        report(120)
        stop()
        start(119)
        #expect(wasSetBack)
        let log = try world.command(world.open(.client), 1, "log last").output
        #expect(String(log).contains("osd.0 comes back with an older copy of its disk"))
        // From then on, this copy counts as current.
        stop()
        start(119)
        #expect(record.isUp && !wasSetBack)
    }

    /// All daemons were stopped at the same time.
    @Test func journalEndSurvivesMonitorRestart() throws {
        report(100)
        world.advance(900_000)
        try world.restart()
        start(99)
        #expect(wasSetBack)
    }

    /// The leader stops together with the OSD.
    @Test func journalEndIsStoredWithAnotherOSDsEpoch() throws {
        report(100)
        let other = try world.newOSD()
        world.receive(.boot(other.boot), from: other.session)
        try world.restart()
        start(99)
        #expect(wasSetBack)
    }

    /// A running virtual machine is rolled back to a snapshot with its memory, so the OSD's incarnation is the same.
    @Test(arguments: [true, false]) func rollbackWithMemoryIsDetected(isSameLeader: Bool) throws {
        report(100)
        report(101)
        #expect(record.isUp)
        if !isSameLeader {
            #expect(try world.command(world.open(.client), 1, "osd set", ["key": "noout"]).errno == 0)
            try world.restart()
        }
        let session = world.open(.osd(osd.id), incarnation: osd.incarnation)
        var statistics = OSDStatistics(
            id: osd.id, incarnation: osd.incarnation, epoch: world.map.epoch, capacity: 10, used: 1, groups: [])
        statistics.journalEnd = 100
        world.receive(.statistics(statistics), from: session)
        if isSameLeader { world.advance(2000) }
        #expect(!record.isUp && !record.isKnownDead)
        var boot = osd.boot
        (boot.known, boot.journalEnd) = (KnownEpoch(world.map), 100)
        world.receive(.boot(boot), from: session)
        #expect(wasSetBack)
        // The OSD continues from that position.
        world.receive(.statistics(statistics), from: session)
        #expect(record.isUp)
    }

    /// A partitioned monitor forwards a report that the OSD sent before it switched to another monitor.
    @Test func lateReportIsIgnored() {
        report(100)
        let session = world.open(.osd(osd.id), incarnation: osd.incarnation)
        var statistics = OSDStatistics(
            id: osd.id, incarnation: osd.incarnation, epoch: world.map.epoch, capacity: 10, used: 1, groups: [])
        statistics.journalEnd = 120
        world.receive(.statistics(statistics), from: session)
        report(101)
        #expect(record.isUp)
        statistics.journalEnd = 119
        world.receive(.statistics(statistics), from: session)
        #expect(!record.isUp)
    }

    /// A session that was stuck on its way reaches the leader after the one that has replaced it.
    @Test func lateSessionIsNoRollback() {
        report(101)
        var statistics = OSDStatistics(
            id: osd.id, incarnation: osd.incarnation, epoch: world.map.epoch, capacity: 10, used: 1, groups: [])
        statistics.journalEnd = 100
        world.receive(.statistics(statistics), from: world.open(.osd(osd.id), incarnation: osd.incarnation))
        for position: UInt64 in 102...105 {
            world.advance(1000)
            report(position)
        }
        #expect(record.isUp)
    }

    /// The stuck session arrives between the boot and the first report of its successor.
    @Test func lateSessionAfterABootIsNoRollback() {
        report(101)
        stop()
        world.advance(3000)
        var boot = osd.boot
        (boot.known, boot.journalEnd) = (KnownEpoch(world.map), 101)
        boot.incarnation += 1
        let live = world.open(.osd(osd.id), incarnation: boot.incarnation)
        world.receive(.boot(boot), from: live)
        var statistics = OSDStatistics(
            id: osd.id, incarnation: boot.incarnation, epoch: world.map.epoch, capacity: 10, used: 1, groups: [])
        statistics.journalEnd = 100
        world.receive(.statistics(statistics), from: world.open(.osd(osd.id), incarnation: boot.incarnation))
        for position: UInt64 in 102...105 {
            statistics.journalEnd = position
            world.receive(.statistics(statistics), from: live)
            world.advance(1000)
        }
        #expect(record.isUp)
    }

    @Test func olderCopyOnAnotherHostIsRejected() {
        let before = KnownEpoch(world.map)
        stop()
        start(90)
        report(100)
        stop()
        start(99, host: "10.0.0.2")
        #expect(!record.isUp)
        // The disk itself may move, even if the OSD was killed before it recorded that it was up.
        start(100, known: before, host: "10.0.0.2")
        #expect(record.isUp && !wasSetBack)
    }

    @Test func osdWithMapOlderThanLastBootIsAcceptedOnSameHost() throws {
        let before = KnownEpoch(world.map)
        stop()
        start(0)
        try #require(before.epoch < record.upFrom)
        stop()
        start(0, known: before)
        #expect(record.isUp && record.setBackAt == .none)
    }

    @Test func lostOSDIsNotCheckedForRollback() throws {
        report(100)
        stop()
        let arguments = ["ids": "\(osd.id.rawValue)", "yes-i-really-mean-it": "true"]
        #expect(try world.command(world.open(.client), 1, "osd lost", arguments).errno == 0)
        start(99)
        #expect(record.isUp && record.setBackAt == .none)
    }
}
