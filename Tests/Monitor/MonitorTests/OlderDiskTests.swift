import ClusterMap
import Monitor
import Protocol
import Testing
import Wire

/// OSDs come up with older copies of their disks: the monitors remember how far the journals of these had come.
@Suite struct OlderDiskTests {
    private let world: World
    private let osd: TestOSD

    init() throws {
        world = try World()
        osd = try world.threeUp()[0]
    }

    private var record: OSDRecord { world.map.osds[osd.id]! }

    /// The OSD says how far its journal has come.
    private func say(_ journalEnd: UInt64) {
        var statistics = OSDStatistics(
            id: osd.id, incarnation: record.incarnation, epoch: world.map.epoch, capacity: 10, used: 1, groups: [])
        statistics.journalEnd = journalEnd
        world.receive(.statistics(statistics), from: osd.session)
    }

    private func stop() { world.receive(.leaving(osd.id, incarnation: record.incarnation), from: osd.session) }

    /// Its next run, with a disk whose journal ends there.
    private func start(_ journalEnd: UInt64, known: KnownEpoch? = nil, host: String = "127.0.0.1") {
        var boot = osd.boot
        boot.incarnation = record.incarnation + 1
        boot.known = known ?? KnownEpoch(world.map)
        (boot.journalEnd, boot.endpoint.host) = (journalEnd, host)
        let session = world.open(.osd(osd.id), incarnation: boot.incarnation)
        world.receive(.boot(boot), from: session)
        // One that was up goes down first, and asks again.
        if record.incarnation != boot.incarnation { world.receive(.boot(boot), from: session) }
    }

    private var wasSetBack: Bool { record.isUp && record.setBackAt == record.upFrom }

    @Test func groupsAreToldOfAnOlderCopy() throws {
        say(100)
        stop()
        start(100)
        #expect(record.isUp && record.setBackAt == .none)
        say(120)
        stop()
        start(119)
        #expect(wasSetBack)
        let log = try world.command(world.open(.client), 1, "log last").output
        #expect(String(log).contains("osd.0 comes back with an older copy of its disk"))
        // What it has from there on is its own.
        stop()
        start(119)
        #expect(record.isUp && !wasSetBack)
    }

    /// All were stopped at the same time.
    @Test func whatIsKeptOutlivesTheMonitor() throws {
        say(100)
        world.advance(900_000)
        try world.restart()
        start(99)
        #expect(wasSetBack)
    }

    /// The monitor that led goes with the OSD.
    @Test func whatIsKeptWithAnotherOSDOutlivesTheMonitor() throws {
        say(100)
        let other = try world.newOSD()
        world.receive(.boot(other.boot), from: other.session)
        try world.restart()
        start(99)
        #expect(wasSetBack)
    }

    /// A running virtual machine is set back to a snapshot with its memory: the run of the OSD is the same.
    @Test(arguments: [true, false]) func aMachineThatIsSetBackWithItsMemoryIsNoticed(isSameLeader: Bool) throws {
        say(100)
        say(101)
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
        #expect(!record.isUp && !record.isKnownDead)
        var boot = osd.boot
        (boot.known, boot.journalEnd) = (KnownEpoch(world.map), 100)
        world.receive(.boot(boot), from: session)
        #expect(wasSetBack)
        // It goes on from there.
        world.receive(.statistics(statistics), from: session)
        #expect(record.isUp)
    }

    /// A monitor that was cut off passes on what an OSD has told it before it went to another one.
    @Test func aReportThatComesLateSaysNothing() {
        say(100)
        let session = world.open(.osd(osd.id), incarnation: osd.incarnation)
        var statistics = OSDStatistics(
            id: osd.id, incarnation: osd.incarnation, epoch: world.map.epoch, capacity: 10, used: 1, groups: [])
        statistics.journalEnd = 120
        world.receive(.statistics(statistics), from: session)
        say(101)
        #expect(record.isUp)
        statistics.journalEnd = 119
        world.receive(.statistics(statistics), from: session)
        #expect(!record.isUp)
    }

    @Test func anOlderCopyOnAnotherHostIsRefused() {
        let before = KnownEpoch(world.map)
        stop()
        start(90)
        say(100)
        stop()
        start(99, host: "10.0.0.2")
        #expect(!record.isUp)
        // The disk itself may move, also when it was killed before it had noted that it was up.
        start(100, known: before, host: "10.0.0.2")
        #expect(record.isUp && !wasSetBack)
    }

    @Test func whoDoesNotKnowThatItWasUpComesBackOnItsHost() throws {
        let before = KnownEpoch(world.map)
        stop()
        start(0)
        try #require(before.epoch < record.upFrom)
        stop()
        start(0, known: before)
        #expect(record.isUp && record.setBackAt == .none)
    }

    @Test func whatIsDeclaredLostIsNotAskedFor() throws {
        say(100)
        stop()
        let arguments = ["ids": "\(osd.id.rawValue)", "yes-i-really-mean-it": "true"]
        #expect(try world.command(world.open(.client), 1, "osd lost", arguments).errno == 0)
        start(99)
        #expect(record.isUp && record.setBackAt == .none)
    }
}
