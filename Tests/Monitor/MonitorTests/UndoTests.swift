import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// Deleted pools are kept while `undo_period` is set.
@Suite struct UndoTests {
    private let world: World
    private let osds: [TestOSD]
    private let byID = ["poolid": "1"]

    init() throws {
        world = try World()
        osds = try world.threeUp()
        #expect(try set("1d").errno == 0)
        report(used: 0.1)
    }

    private func set(_ value: String, for who: String = "global") throws -> CommandReply {
        try world.run("config set", ["who": who, "name": "undo_period", "value": value])
    }

    private func delete(_ name: String = "rbd") throws {
        let arguments = ["pool": name, "pool2": name, "yes-i-really-really-mean-it": "true"]
        #expect(try world.run("osd pool delete", arguments).message == "pool '\(name)' removed")
    }

    /// Every OSD has 10 GiB, of which this share is used. Every PG has 1 MiB.
    private func report(used: Double) {
        for osd in osds {
            guard
                case .statistics(var reported) = osd.leading(world.map, .activeClean, used: UInt64(used * 10 * 0x1p30))
            else { continue }
            for index in reported.groups.indices { reported.groups[index].counts.bytes = 1 << 20 }
            world.receive(.statistics(reported), from: osd.session)
        }
        world.advance(100)
    }

    private var status: UndoStatus { get throws { try UndoStatus(json: world.run(UndoRequest.status).output) } }
    private var log: String { world.core.records.log(.cluster).map(\.text).joined(separator: "\n") }

    @Test func periodIsCheckedAndNeedsItsLevel() throws {
        #expect(try status.period == 86400)
        for value in ["1x", "-1", "366d", "1.5h", "", "99999999999999999999w"] {
            #expect(try set(value).errno == EINVAL)
        }
        #expect(try set("1d", for: "mon").errno == EINVAL)
        #expect(try set("0").errno == 0 && status.period == nil)
        try delete()
        #expect(world.map.pools.isEmpty)
        let (old, _) = try World.hosts([[10]], level: FormatLevel(rawValue: 11))
        #expect(try old.run("config set", ["who": "global", "name": "undo_period", "value": "1d"]).errno == EOPNOTSUPP)
    }

    @Test func poolLosesItsNameAndComesBackWithItsRecords() throws {
        let states = [ScheduleReport.State(.snapshots, of: "rbd/db", done: 77, due: world.wallSeconds, problem: "")]
        #expect(try world.run("schedule report", ["pool": "rbd"], input: ScheduleReport(states).encoded).errno == 0)
        let (before, schedules) = (world.map.pools, Bytes("schedules/1"))
        try delete()
        try world.restart()
        #expect(
            world.core.records.keptPools(in: world.map).map(\.name) == ["rbd"] && world.core.records[schedules] == nil)
        #expect(try String(world.run("osd pool ls").output) == "[]")
        for name in ["rbd", "@1"] {
            #expect(try world.run("osd pool get", ["pool": name, "var": "size"]).errno == ENOENT)
        }
        #expect(try world.run("osd pool selfmanaged-snap create", byID).errno == ENOENT)

        #expect(try world.run("osd pool create", ["pool": "rbd"]).errno == 0)
        #expect(try world.run(UndoRequest.restorePool, byID).errno == EEXIST)
        #expect(try world.run("osd pool rename", ["srcpool": "rbd", "destpool": "newer"]).errno == 0)
        #expect(try world.run(UndoRequest.restorePool, byID).errno == 0)
        #expect(world.map.pools[PoolID(1)] == before[PoolID(1)] && world.core.records[schedules] != nil)
        #expect(try world.run(UndoRequest.forgetPool, byID).errno == ENOENT)
        #expect(world.core.records.withPrefix(Bytes("undo/")).isEmpty)
    }

    @Test(arguments: [false, true]) func poolIsFreedOnRequestOrAtItsTime(isForgotten: Bool) throws {
        #expect(try set("100").errno == 0)
        try delete()
        world.holdUp(90_000)
        #expect(world.map.pools.count == 1)
        if isForgotten { #expect(try world.run(UndoRequest.forgetPool, byID).errno == 0) } else { world.holdUp(20_000) }
        #expect(world.map.pools.isEmpty && world.core.records.withPrefix(Bytes("undo/")).isEmpty)
        #expect(try world.run(UndoRequest.restorePool, byID).errno == ENOENT)
    }

    @Test func otherPoolsWaitUntilARestoredOneHasWhatItNeeds() throws {
        #expect(try set("100").errno == 0 && world.run("osd pool create", ["pool": "data"]).errno == 0)
        for name in ["rbd", "data"] { try delete(name) }
        #expect(try world.run(UndoRequest.restorePool, byID).errno == 0)
        world.holdUp(200_000)
        #expect(try world.map.pools.count == 2 && world.run(UndoRequest.forgetPool, ["poolid": "2"]).errno == EBUSY)
        #expect(try world.run(UndoRequest.restorePool, ["poolid": "1", "complete": "true"]).errno == 0)
        world.holdUp(2000)
        #expect(world.map.pools.count == 1 && world.core.records.withPrefix(Bytes("undo/")).isEmpty)
    }

    @Test func undoingNeedsRightsToTheOriginal() throws {
        try delete()
        for (entity, pool, errno) in [("client.a", "other", EACCES), ("client.b", "rbd", 0)] {
            let key = ["entity": entity, "caps mon": "allow rw", "caps osd": "profile rbd pool=\(pool)"]
            #expect(try world.run("auth get-or-create", key).errno == 0)
            let client = world.open(.client, as: entity)
            #expect(try world.command(client, 1, UndoRequest.restorePool, byID).errno == errno)
            #expect(try world.command(client, 2, UndoRequest.space, input: Bytes("[]")).errno == EACCES)
        }
    }

    @Test func keptPoolBlocksNeitherNewPoolsNorTheRemovalOfItsRule() throws {
        let rule = ["name": "own", "root": "default", "type": "osd"]
        #expect(try world.run("osd crush rule create-replicated", rule).errno == 0)
        #expect(try world.run("osd pool set", ["pool": "rbd", "var": "crush_rule", "val": "own"]).errno == 0)
        #expect(try world.run("config set", ["who": "mon", "name": "mon_max_pg_per_osd", "value": "64"]).errno == 0)
        try delete()
        #expect(try world.run("osd pool create", ["pool": "next", "pg_num": "64"]).errno == 0)
        let reply = try world.run("osd crush rule rm", ["name": "own"])
        #expect(reply.errno == 0 && reply.message.contains("undo gives up pool 'rbd'"))
        #expect(try status.pools.isEmpty && log.contains("undo gives up pool 'rbd'"))
    }

    @Test func keptPoolDoesNotBlockADrain() throws {
        let (world, _) = try World.hosts([[10], [10], [10]])
        #expect(try world.run("config set", ["who": "global", "name": "undo_period", "value": "1d"]).errno == 0)
        let host = try #require(world.map.crush.buckets.first { $0.type == .host }).name
        #expect(try world.run("host drain", ["host": "\(host)"]).errno == EBUSY)
        _ = try world.run("osd pool delete", ["pool": "rbd", "pool2": "rbd", "yes-i-really-really-mean-it": "true"])
        let reply = try world.run("host drain", ["host": "\(host)"])
        #expect(reply.errno == 0 && reply.message.contains("undo gives up pool 'rbd'") && world.map.pools.isEmpty)
    }

    @Test func quotaLeavesOutWhatIsKept() throws {
        #expect(try world.run("osd pool set-quota", ["pool": "rbd", "field": "max_bytes", "val": "60M"]).errno == 0)
        #expect(try world.details(of: "POOL_FULL") != nil && status.poolsNearQuota == [1])
        #expect(
            try world.run(UndoRequest.space, input: [UndoStatus.Space(poolId: 1, bytes: 32 << 20)].json()).errno == 0)
        report(used: 0.1)
        #expect(try world.details(of: "POOL_FULL") == nil && world.details(of: "POOL_NEAR_FULL") == nil)
    }

    @Test func gatewayGivesUpEntriesOnlyForAShortOSD() throws {
        try delete()
        let victims = try ([UndoStatus.Victim(id: "ab", text: "image 'vms/a'")] + status.pools.map(\.victim)).json()
        report(used: 0.84)
        #expect(try status.shortages.isEmpty && world.run(UndoRequest.giveUp, input: victims).errno == EAGAIN)
        report(used: 0.86)
        #expect(try status.shortages.map { $0.bytes >> 20 } == [204])
        #expect(try world.run(UndoRequest.giveUp, input: victims).errno == 0 && world.map.pools.isEmpty)
        #expect(log.contains("undo gives up image 'vms/a' (id ab), because osd."))
        #expect(try world.run("osd pool create", ["pool": "next"]).errno == 0)
        #expect(try world.run(UndoRequest.giveUp, input: victims).errno == EAGAIN)
    }

    @Test func monitorGivesUpTheOldestPoolWithoutAGateway() throws {
        #expect(try world.run("osd pool create", ["pool": "younger"]).errno == 0)
        try delete()
        try delete("younger")
        for _ in 0..<11 {
            report(used: 0.86)
            world.holdUp(10_000)
        }
        #expect(try status.pools.count == 2)
        for _ in 0..<2 {
            report(used: 0.86)
            world.holdUp(10_000)
        }
        #expect(try status.pools.map(\.name) == ["younger"] && log.contains("undo gives up pool 'rbd'"))
    }
}
