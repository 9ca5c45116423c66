import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// Monitors track the schedules that gateways run, and the clocks that these depend on.
@Suite struct ScheduleTests {
    private let world: World

    init() throws { world = try World() }

    private func report(dueIn seconds: UInt64?, problem: String = "") throws {
        let states = seconds.map {
            [ScheduleReport.State(.snapshots, of: "rbd/db", done: 77, due: world.wallSeconds + $0, problem: problem)]
        }
        #expect(
            try world.run("schedule report", ["pool": "rbd"], input: ScheduleReport(states ?? []).encoded).errno == 0)
    }

    @Test func failingScheduleIsReported() throws {
        try report(dueIn: 0, problem: "too many snapshots")
        #expect(try world.details(of: "SNAP_SCHEDULE_FAILED") == ["the snapshots of rbd/db: too many snapshots"])
        #expect(String(world.core.metrics).contains(#"last_run_seconds{kind="snapshots",target="rbd/db"} 77"#))
        try report(dueIn: 60)
        #expect(try world.details(of: "SNAP_SCHEDULE_FAILED") == nil)
    }

    @Test(arguments: [false, true]) func unexecutedScheduleIsReportedLate(afterRestart: Bool) throws {
        try report(dueIn: 0)
        if afterRestart { try world.restart() }
        world.holdUp(590_000)
        #expect(try world.details(of: "SNAP_SCHEDULE_LATE") == nil)
        world.holdUp(20_000)
        #expect(try world.details(of: "SNAP_SCHEDULE_LATE")?.count == 1)
        try report(dueIn: nil)
        #expect(try world.details(of: "SNAP_SCHEDULE_LATE") == nil)
    }

    /// The monitor's own clock is the one that is eight hours ahead.
    @Test func majorityOfHostsConfirmsTime() throws {
        let (wrong, right) = (world.wallSeconds, world.wallSeconds - 8 * 3600)
        for (host, seconds) in [("a", wrong), ("b", right), ("c", right + 5)] {
            let osd = try world.newOSD(host: host)
            world.receive(.boot(osd.boot), from: osd.session)
            guard case .statistics(var statistics) = osd.leading(world.map, .activeClean) else { return }
            statistics.wallSeconds = seconds
            world.receive(.statistics(statistics), from: osd.session)
        }
        #expect(try world.run("time confirm", ["seconds": "\(right)"]).errno == 0)
        #expect(try world.run("time confirm", ["seconds": "\(wrong)"]).errno == ETIME)
    }
}
