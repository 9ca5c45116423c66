import ClusterMap
import Monitor
import Protocol
import Testing
import Wire

@Suite struct BacklogTests {
    @Test func growingBacklogIsShownUntilItShrinks() throws {
        let (world, osds) = try World.hosts([[10], [10], [10]])
        func report(_ backlogs: [Backlog]) throws {
            guard case .statistics(var sent) = osds[1].leading(world.map, .activeClean) else { return }
            sent.backlogs = backlogs
            var reader = ByteReader(.encoding { sent.encode(into: &$0) })
            world.receive(.statistics(try OSDStatistics(from: &reader)), from: osds[1].session)
        }
        func output(_ words: String) throws -> String { String(try world.run(words).output) }
        var backlog = Backlog(job: .rewriting, amount: 3 << 30)
        backlog.keepsGrowing = true
        try report([backlog])
        let health = try output("health detail")
        #expect(health.contains("BACKLOG_GROWING") && health.contains("osd.1: rewriting has 3"))
        #expect(try health.contains("nacre osd backlog") && output("osd backlog").contains("3221225472"))
        (backlog.keepsGrowing, backlog.secondsLeft) = (false, 777)
        try report([backlog])
        #expect(try !output("health detail").contains("BACKLOG_GROWING") && output("osd backlog").contains("777"))
    }
}
