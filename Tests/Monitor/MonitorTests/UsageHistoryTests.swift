import ClusterMap
import Monitor
import Protocol
import Testing
import Wire

@Suite struct UsageHistoryTests {
    @Test func poolKeepsItsFreeSpaceWhileAnOSDIsDown() throws {
        let world = try World(), osds = try world.threeUp()
        for osd in osds { world.receive(osd.statistics(world.map), from: osd.session) }
        func available() throws -> UInt64? {
            try SpaceReport(json: try world.run("df").output).pools.first?.stats.maxAvail
        }
        let before = try #require(try available())
        _ = try world.run("osd down", ["ids": "2"])
        #expect(try available() == before && before > 0)
    }

    private func samples(_ world: World, _ range: UsageHistory.Range) throws -> [UsageHistory.Sample] {
        let reply = try world.run(UsageHistory.Series.command, ["range": range.rawValue])
        return try UsageHistory.Series(json: reply.output).samples
    }

    @Test func allRangesHaveSamplesInTheFirstMinute() throws {
        let world = try World(), osds = try world.threeUp()
        for osd in osds { world.receive(osd.leading(world.map, .activeClean), from: osd.session) }
        world.advance(14_000)
        for range in UsageHistory.Range.allCases { #expect(try samples(world, range).count == 2) }
    }

    @Test(arguments: [false, true]) func lastMinutesAreStoredOnlyForTheDashboard(isEnabled: Bool) throws {
        let world = try World()
        let certificate = #"{"chain":"c","private_key":"k","expires":9999999999,"renewal":9999999999}"#
        let settings = Bytes(#"{"port":8443,"listens_everywhere":false,"certificate":\#(certificate)}"#)
        for command in ["auth prepare", "auth require"] { _ = try world.run(command) }
        if isEnabled { try #require(try world.run("dashboard enable", input: settings).errno == 0) }
        let osds = try world.threeUp()
        for _ in 0..<4 {
            for osd in osds { world.receive(osd.statistics(world.map), from: osd.session) }
            world.holdUp(300_000)
        }
        try world.restart()
        #expect(try samples(world, .hour).count == (isEnabled ? 2 : 0))
    }

    @Test func monthIsBoundedAndSurvivesARestart() throws {
        let world = try World(), osds = try world.threeUp()
        for _ in 0..<2 * 35 {
            world.nowMilliseconds += 12 * 3_600_000
            for osd in osds { world.receive(osd.statistics(world.map), from: osd.session) }
            world.holdUp(0)
        }
        let before = try samples(world, .month)
        try world.restart()
        #expect(try before.count == 61 && samples(world, .month) == before)
        #expect(world.core.records.withPrefix(Bytes("usage-month/")).count == 31)
    }

    /// Each of the 64 PGs grows by 1 MiB every five minutes.
    @Test func lastDayAndGrowthSurviveARestart() throws {
        let world = try World(), osds = try world.threeUp()
        for step in 1...UInt64(12 * 30) {
            for osd in osds {
                guard case .statistics(var statistics) = osd.leading(world.map, .activeClean) else { continue }
                for index in statistics.groups.indices { statistics.groups[index].counts.bytes = step << 20 }
                world.receive(.statistics(statistics), from: osd.session)
            }
            world.holdUp(300_000)
        }
        func details() throws -> Overview.Details {
            try #require(try Overview(json: try world.run("overview").output).details)
        }
        let before = try details()
        #expect((288...289).contains(before.history.count))
        #expect(before.growthPerDay == Double((288 * 64 * 3) << 20))
        try world.restart()
        let after = try details()
        #expect(
            before.history.dropLast(12).allSatisfy(after.history.contains) && after.growthPerDay == before.growthPerDay)
        #expect(world.core.records.withPrefix(Bytes("usage/")).count <= 25 + 3)
    }
}
