import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// How the monitor lowers a pool's `pg_num`: what it waits for, and when it gives up.
@Suite struct MergingTests {
    private let pool = PoolID(1)

    /// Three OSDs that are up, and a pool whose `pg_num` was lowered to `count`.
    private func lowered(to count: UInt32) throws -> (World, [TestOSD]) {
        let world = try World()
        let osds = try world.threeUp()
        let reply = try world.command(
            world.open(.client), 1, "osd pool set", ["pool": "rbd", "var": "pg_num", "val": "\(count)"])
        #expect(reply.errno == 0)
        return (world, osds)
    }

    private func reportAll(_ world: World, _ osds: [TestOSD], _ change: (inout PGStatistics) -> Void = { _ in }) {
        let map = world.map
        for osd in osds {
            guard case .statistics(var statistics) = osd.leading(map, .activeClean) else { continue }
            for index in statistics.groups.indices {
                let group = statistics.groups[index].group
                statistics.groups[index].lastUpdate = Version(epoch: Epoch(2), counter: UInt64(group.seed))
                if map.pools[pool]?.isPausedForMerge(group.seed) == true {
                    statistics.groups[index].state.insert(.premerge)
                }
                change(&statistics.groups[index])
            }
            world.receive(.statistics(statistics), from: osd.session)
        }
    }

    private func settings(_ world: World) -> Pool { world.map.pools[pool]! }

    @Test func pgsMergeInStepsOnceAllArePaused() throws {
        let (world, osds) = try lowered(to: 20)
        #expect(settings(world).groupCount == 64 && settings(world).placementGroupCount == 20)
        #expect(settings(world).lowering == Pool.Lowering(target: 20))
        // The PGs have not reported from their new OSDs yet.
        world.advance(200)
        #expect(settings(world).lowering?.pending == nil)
        reportAll(world, osds)
        world.advance(200)
        #expect(settings(world).lowering?.pending == 32)
        // All PGs but one are paused.
        reportAll(world, osds) { if $0.group.seed == 63 { $0.state = [.peering] } }
        world.advance(200)
        #expect(settings(world).groupCount == 64)
        reportAll(world, osds)
        #expect(settings(world).groupCount == 32 && settings(world).merge?.epoch == world.map.epoch)
        #expect(settings(world).merge?.versions.count == 64)
        #expect(settings(world).merge?.versions[63] == Version(epoch: Epoch(2), counter: 63))
        #expect(settings(world).lowering?.pending == nil)
        reportAll(world, osds)
        world.advance(200)
        #expect(settings(world).lowering?.pending == 20)
        reportAll(world, osds)
        #expect(settings(world).groupCount == 20 && settings(world).lowering == nil)
        #expect(settings(world).merge?.versions.count == 24, "twelve groups went into twelve others")
        reportAll(world, osds)
        world.advance(1000)
        #expect(settings(world).groupCount == 20 && settings(world).placementGroupCount == 20)
    }

    /// A report from before the pause, or from an earlier pause, does not give a PG's current version.
    @Test func staleReportsAreIgnored() throws {
        let (world, osds) = try lowered(to: 32)
        reportAll(world, osds)
        world.advance(200)
        let epoch = world.map.epoch
        #expect(settings(world).lowering?.pending == 32)
        reportAll(world, osds) { $0.interval = Epoch(epoch.rawValue - 1) }
        world.advance(200)
        #expect(settings(world).groupCount == 64)
    }

    @Test func unreadyPGsResumeAndAreRetried() throws {
        let (world, osds) = try lowered(to: 32)
        reportAll(world, osds)
        world.advance(200)
        #expect(settings(world).lowering?.pending == 32)
        world.advance(4500)
        #expect(settings(world).lowering == Pool.Lowering(target: 32))
        #expect(world.notes.contains { $0.contains("serve again") })
        for _ in 0..<10 {
            reportAll(world, osds)
            world.advance(1000)
            #expect(settings(world).lowering?.pending == nil)
        }
        for _ in 0..<12 {
            reportAll(world, osds)
            world.advance(1000)
        }
        #expect(settings(world).groupCount == 32)
    }

    @Test func uncleanPGsAreNotPaused() throws {
        let (world, osds) = try lowered(to: 32)
        reportAll(world, osds) { if $0.group.seed == 5 { $0.state = [.active, .degraded] } }
        world.advance(1000)
        #expect(settings(world).lowering?.pending == nil)
    }

    @Test func osdFailureAbortsMerge() throws {
        let (world, osds) = try lowered(to: 32)
        reportAll(world, osds)
        world.advance(200)
        world.receive(.leaving(osds[0].id, incarnation: osds[0].incarnation), from: osds[0].session)
        reportAll(world, Array(osds[1...])) { $0.state = [.active, .undersized, .degraded] }
        world.advance(4000)
        #expect(settings(world).groupCount == 64 && settings(world).lowering?.pending == nil)
    }

    @Test func targetCanChangeDuringMerge() throws {
        let (world, osds) = try lowered(to: 16)
        reportAll(world, osds)
        world.advance(200)
        #expect(settings(world).lowering?.pending == 32)
        let client = world.open(.client, incarnation: 99)
        try world.command(client, 1, "osd pool set", ["pool": "rbd", "var": "pg_num", "val": "40"])
        // 32 is too few now.
        #expect(settings(world).lowering == Pool.Lowering(target: 40) && settings(world).groupCount == 64)
        try world.command(client, 2, "osd pool set", ["pool": "rbd", "var": "pg_num", "val": "64"])
        #expect(settings(world).lowering == nil && settings(world).groupCount == 64)
        #expect(settings(world).placementGroupCount == 16)
        reportAll(world, osds)
        world.advance(200)
        #expect(settings(world).placementGroupCount == 64, "placement follows")
    }

    /// PGs that will merge have no placement of their own. Their upmaps are removed, and new ones are rejected.
    @Test func upmapsOfMergingPGsAreRemoved() throws {
        let world = try World()
        _ = try world.threeUp()
        let client = world.open(.client)
        let fourth = try world.newOSD()
        world.receive(.boot(fourth.boot), from: fourth.session)
        let group = try #require(settings(world).groups.first { !world.map.placement(of: $0).up.contains(fourth.id) })
        let taken = world.map.placement(of: group).up[0].rawValue
        let items = ["pgid": "\(group)", "ids": "\(taken) \(fourth.id.rawValue)"]
        #expect(try world.command(client, 2, "osd pg-upmap-items", items).errno == 0)
        try world.command(client, 3, "osd pool set", ["pool": "rbd", "var": "pg_num", "val": "1"])
        #expect(world.map.exceptions.upmapItems.isEmpty)
        let reply = try world.command(client, 4, "osd pg-upmap-items", items)
        #expect(reply.errno == EINVAL && reply.message.contains("merged"), "\(reply.message)")
    }
}
