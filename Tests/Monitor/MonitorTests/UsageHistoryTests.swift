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
