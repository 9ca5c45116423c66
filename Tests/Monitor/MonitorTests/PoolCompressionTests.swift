import ClusterMap
import Glibc
import Monitor
import Protocol
import Storage
import Testing
import Wire

@Suite struct PoolCompressionTests {
    @discardableResult
    private func set(_ name: String, _ value: String, of pool: String = "rbd", _ world: World) throws -> CommandReply {
        try world.run("osd pool set", ["pool": pool, "var": "compression_\(name)", "val": value])
    }

    /// Each of the 64 PGs has so many MiB, which shrink to a quarter. Every OSD has 10 GiB.
    private func report(
        _ world: World, _ osds: [TestOSD], mebibytes: UInt64, _ change: (inout CompressionUsage?) -> Void = { _ in }
    ) throws {
        let pool = try #require(world.map.pool(named: "rbd")), placements = world.map.placements(of: pool)
        for osd in osds where world.map.isUp(osd.id) {
            let plain = UInt64(placements.count { $0.up.contains(osd.id) }) * (mebibytes << 20)
            guard case .statistics(var sent) = osd.leading(world.map, .activeClean, used: plain / 4) else { continue }
            for index in sent.groups.indices { sent.groups[index].counts.bytes = mebibytes << 20 }
            sent.compression[pool.id] = CompressionUsage(plainBytes: plain, storedBytes: plain / 4)
            change(&sent.compression[pool.id])
            var reader = ByteReader(.encoding { sent.encode(into: &$0) })
            world.receive(.statistics(try OSDStatistics(from: &reader)), from: osd.session)
        }
    }

    private func stats(_ world: World) throws -> SpaceReport.Pool.Stats {
        try SpaceReport(json: try world.run("df").output).pools[0].stats
    }

    private func compressing(hosts: Int = 3) throws -> (World, [TestOSD]) {
        let (world, osds) = try World.hosts(Array(repeating: [10], count: hosts))
        try set("mode", "force", world)
        return (world, osds)
    }

    @Test(arguments: ["rbd", "ec"], ["0", "1000"]) func mapHasTheSettings(name: String, quota: String) throws {
        let (world, _) = try World.hosts([[10], [10], [10]])
        try world.createErasurePool("k=2 m=1", groups: 1)
        #expect(try world.run("osd pool set-quota", ["pool": name, "field": "max_bytes", "val": quota]).errno == 0)
        let before = try #require(world.map.pool(named: Name(name)))
        let settings = [("algorithm", "zstd"), ("required_ratio", ".7"), ("mode", "aggressive")]
        for (variable, value) in settings {
            #expect(world.map.compressionPolicies.isEmpty)
            #expect(try set(variable, value, of: name, world).errno == 0)
            #expect(try OSDMap(decoding: world.map.encoded).pools == world.map.pools)
        }
        #expect(world.map.compressionPolicies == [before.id: .init(algorithm: .zstd, requiredMillionths: 700_000)])
        for (variable, _) in settings { try set(variable, "unset", of: name, world) }
        #expect(world.map.pools[before.id] == before)
    }

    @Test func badValueChangesNothing() throws {
        let (world, _) = try World.hosts([[10]]), before = world.map.pools
        #expect(try set("mode", "passive", world).errno == EOPNOTSUPP)
        #expect(try set("mode", "on", world).errno == EINVAL)
        #expect(try set("algorithm", "snappy", world).message.hasSuffix("give lz4 or zstd"))
        #expect(try set("max_blob_size", "8192", world).errno == EOPNOTSUPP)
        for ratio in ["1.01", "0.06", "-0.1", "nan", "inf", "half"] {
            #expect(try set("required_ratio", ratio, world).errno == EINVAL)
        }
        #expect(world.map.pools == before)
        let global = try world.run(
            "config set", ["who": "osd", "name": "bluestore_compression_mode", "value": "force"])
        #expect(global.errno == ENOENT && global.message.hasSuffix("compression_mode of each pool"))
    }

    @Test func settingsWaitForTheirLevel() throws {
        let (world, _) = try World.hosts([[10]], level: FormatLevel(rawValue: 10))
        #expect(try set("mode", "none", world).errno == 0)
        #expect(try set("mode", "force", world).errno == EOPNOTSUPP)
        #expect(try set("algorithm", "zstd", world).errno == EOPNOTSUPP)
    }

    @Test func onlyTheUsedSpaceShrinks() throws {
        let (world, osds) = try compressing()
        try report(world, osds, mebibytes: 64)
        let all = try stats(world), usage = CompressionUsage(plainBytes: 12 << 30, storedBytes: 3 << 30)
        #expect(all.stored == 4 << 30 && all.bytesUsed == 3 << 30)
        #expect(all.compression == usage)
        #expect(try OSDUsage(json: try world.run("osd df").output).summary.compression == usage)
        _ = try world.run("osd pool set-quota", ["pool": "rbd", "field": "max_bytes", "val": "\(4 << 30)"])
        #expect(world.map.pool(named: "rbd")?.quota?.isReached == true)

        #expect(try world.run("osd down", ["ids": "0"]).errno == 0)
        try report(world, osds, mebibytes: 64)
        #expect(try stats(world).bytesUsed == all.bytesUsed)
    }

    @Test func busyDataMayUseMoreThanItsPlainSize() throws {
        let (world, osds) = try compressing()
        try report(world, osds, mebibytes: 64) { $0?.storedBytes = 5 << 30 }
        let all = try stats(world)
        #expect(all.bytesUsed == 15 << 30 && all.compression.savedBytes == 0)
    }

    @Test func dataThatNoOSDHasListedIsPending() throws {
        let (world, osds) = try compressing()
        try report(world, osds, mebibytes: 64) { $0 = nil }
        #expect(try stats(world).compressPendingBytes == 12 << 30)
        try report(world, osds, mebibytes: 64) {
            $0?.plainBytes = 3 << 30
            $0?.isListing = true
        }
        #expect(try stats(world).compressPendingBytes == 3 << 30)
    }

    @Test(arguments: ["force", "none"]) func copiesFitOnlyWhileTheyAreCompressed(mode: String) throws {
        let (world, osds) = try compressing(hosts: 4)
        try set("mode", mode, world)
        try report(world, osds, mebibytes: 480)
        #expect(try (world.details(of: "SPARE_SPACE_LOW") == nil) == (mode == "force"))
        #expect(try world.run("host drain", ["host": "host0"]).errno == (mode == "force" ? 0 : ENOSPC))
    }

    @Test func healthWarnsBeforeOverwritesFail() throws {
        let (world, osds) = try compressing()
        try report(world, osds, mebibytes: 512)
        #expect(try world.details(of: "OSD_OVERCOMMITTED") == nil)
        try report(world, osds, mebibytes: 560)
        #expect(try world.details(of: "OSD_OVERCOMMITTED")?.first == "without compression, osd.0 would be 350 % full")
        try report(world, osds, mebibytes: 560) { $0 = CompressionUsage(plainBytes: 2 << 20, storedBytes: 1 << 20) }
        #expect(try world.details(of: "OSD_OVERCOMMITTED") == nil)
    }

    @Test func healthNamesTheOSDsOnWhichWritesWait() throws {
        let (world, osds) = try compressing()
        try report(world, osds, mebibytes: 600)
        #expect(try world.details(of: "OSD_WRITES_THROTTLED") == nil)
        try report(world, [osds[1]], mebibytes: 600) { $0?.delaysWrites = true }
        #expect(try world.details(of: "OSD_WRITES_THROTTLED")?.first == "osd.1 is 93 % full")
    }

    @Test(arguments: [0, UInt64.max]) func impossibleNumbersAreHarmless(stored: UInt64) throws {
        let (world, osds) = try compressing()
        try report(world, osds, mebibytes: 560) {
            $0 = .init(plainBytes: .max, storedBytes: stored, pendingBytes: .max)
        }
        for command in ["df", "osd df", "health", "overview"] { #expect(try world.run(command).errno == 0) }
    }
}
