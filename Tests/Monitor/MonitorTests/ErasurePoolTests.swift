import CRUSH
import CephWire
import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// Profiles, erasure-coded pools, and the commands that must count their shards.
@Suite struct ErasurePoolTests {
    private let world: World
    private let osds: [TestOSD]

    /// Six OSDs on one host.
    init() throws {
        world = try World()
        osds = try world.threeUp() + world.threeUp()
    }

    private func setProfile(_ values: String, name: String = "p", force: Bool = false) throws -> CommandReply {
        try world.run("osd erasure-code-profile set", ["name": name, "profile": values, "force": "\(force)"])
    }

    private func create(_ name: String = "ec", _ more: [String: String] = [:]) throws -> CommandReply {
        try world.run("osd pool create", ["pool": name, "pool_type": "erasure", "pg_num": "1"].merging(more) { $1 })
    }

    private func set(_ variable: String, _ value: String, of pool: String = "ec") throws -> Int32 {
        try world.run("osd pool set", ["pool": pool, "var": variable, "val": value]).errno
    }

    /// Replaces the pool `rbd` by an erasure-coded one with one PG, and returns that PG.
    private func onlyGroup(_ profile: String) throws -> PGID {
        let confirmed = ["pool": "rbd", "pool2": "rbd", "yes-i-really-really-mean-it": "true"]
        try #require(try world.run("osd pool delete", confirmed).errno == 0)
        try #require(try setProfile(profile).errno == 0)
        try #require(try create("ec", ["erasure_code_profile": "p"]).errno == 0)
        return PGID(pool: try #require(world.map.pool(named: "ec")).id, seed: 0)
    }

    /// Lets the PG's primary report 6 MiB, of which 2 MiB are not encoded.
    private func report(_ group: PGID, _ state: PGStatistics.State) {
        var reported = PGStatistics(group: group, state: state, waitingFor: [], lastUpdate: .zero)
        (reported.counts.bytes, reported.counts.replicatedBytes) = (6 << 20, 2 << 20)
        for osd in osds where world.map.isUp(osd.id) {
            let isPrimary = world.map.placement(of: group).primary == osd.id
            world.receive(osd.statistics(world.map, groups: isPrimary ? [reported] : []), from: osd.session)
        }
    }

    private func run(_ words: String, _ ids: some Sequence<OSDID>) throws -> CommandReply {
        try world.run(words, ["ids": ids.map { "\($0.rawValue)" }.joined(separator: " ")])
    }

    // MARK: Profiles

    @Test func cephSetsShowsAndRemovesProfiles() throws {
        let ceph = CephCaller(world), prefix = #"{"prefix":"osd erasure-code-profile"#
        #expect(try ceph.command(prefix + #" set","name":"p","profile":["k=4","m=1"]}"#).errno == 0)
        #expect(try ceph.command(prefix + #" ls","format":"json"}"#).output.hasPrefix(#"["default","p"]"#))
        #expect(
            try ceph.command(prefix + #" get","name":"p"}"#).output
                == "crush-device-class=\ncrush-failure-domain=osd\ncrush-root=default\nk=4\nm=1\nplugin=isa\n"
                + "technique=cauchy\n")
        #expect(try ceph.command(prefix + #" get","name":"default","format":"json"}"#).output.contains(#""k":"2""#))
        #expect(try ceph.command(prefix + #" rm","name":"p"}"#).errno == 0)
        #expect(try ceph.command(prefix + #" get","name":"p"}"#).errno == ENOENT)
    }

    @Test(arguments: [
        "k=1", "m=0", "m=5", "k=13 m=4", "k=two", "k", "l=3", "plugin=lrc", "crush-failure-domain=moon",
        "crush-root=a\nk=9",
    ]) func invalidProfileIsRefused(_ values: String) throws {
        #expect(try setProfile(values).errno == EINVAL)
        #expect(world.core.records.erasureProfile("p") == nil)
    }

    @Test func profileChangesOnlyWithForceAndKeepsTheCodeOfItsPools() throws {
        #expect(try setProfile("k=3 m=1").errno == 0)
        try world.restart()
        #expect(try setProfile("m=1 k=3").errno == 0)
        #expect(try setProfile("k=4 m=1").errno == EPERM)
        #expect(try setProfile("k=4 m=1 stripe_unit=4K", force: true).message.contains("without effect: stripe_unit"))
        #expect(try create("ec", ["erasure_code_profile": "p"]).errno == 0)
        #expect(try setProfile("k=3 m=1", force: true).errno == EBUSY)
        #expect(try world.run("osd erasure-code-profile rm", ["name": "p"]).errno == EBUSY)
    }

    @Test func level7IsNeeded() throws {
        let older = try World { $0.flags.level = FormatLevel(rawValue: 6) }
        #expect(try older.run("osd erasure-code-profile set", ["name": "p"]).errno == EOPNOTSUPP)
        #expect(try older.run("osd pool create", ["pool": "ec", "pool_type": "erasure"]).errno == EOPNOTSUPP)
    }

    // MARK: Pools

    @Test func cephCreatesAPoolWithItsRule() throws {
        let ceph = CephCaller(world)
        let command = #"{"prefix":"osd pool create","pool":"ec","pg_num":8,"pgp_num":8,"pool_type":"erasure"}"#
        for _ in 0..<2 { #expect(try ceph.command(command).errno == 0) }
        let pool = try #require(world.map.pool(named: "ec"))
        #expect(pool.erasure == ErasureScheme(dataShards: 2, parityShards: 2, profile: "default"))
        #expect(pool.size == 4 && pool.minSize == 3 && world.map.crush.rule(RuleID(pool.rule))?.name == "ec")
        let text = try ceph.command(#"{"prefix":"osd pool ls","detail":"detail"}"#).output
        #expect(text.contains("'ec' erasure profile default size 4") && text.contains("stripe_width 131072"))
        let get = #"{"prefix":"osd pool get","var":"erasure_code_profile","pool":"#
        #expect(try ceph.command(get + #""ec"}"#).output == "erasure_code_profile: default\n")
        #expect(try ceph.command(get + #""rbd"}"#).errno == EACCES)
        #expect(try create("rbd").errno == EINVAL)
    }

    @Test(arguments: [("k=5 m=2", "needs 7 osds"), ("crush-failure-domain=host", "needs 4 hosts")])
    func profileThatCannotBePlacedLeavesNothingBehind(values: String, reason: String) throws {
        #expect(try setProfile(values).errno == 0)
        let reply = try create("ec", ["erasure_code_profile": "p"])
        #expect(reply.errno == EINVAL && reply.message.contains(reason), "\(reply.message)")
        #expect(world.map.pool(named: "ec") == nil && world.map.crush.rule(named: "ec") == nil)
    }

    @Test func ruleOfTheSameNameIsUsedOnlyIfItIsTheSame() throws {
        #expect(try setProfile("crush-failure-domain=host").errno == 0)
        #expect(try world.run("osd crush rule create-erasure", ["name": "wide", "profile": "p"]).errno == 0)
        #expect(try world.run("osd crush rule create-erasure", ["name": "ec", "profile": "default"]).errno == 0)
        let crush = world.map.crush
        #expect(try create("wide").errno == EEXIST && create("replicated_rule").errno == EEXIST)
        #expect(try create("other", ["rule": "replicated_rule"]).errno == EINVAL)
        #expect(try create("ec").errno == 0 && world.map.crush == crush)
        #expect(try set("crush_rule", "wide") == EINVAL && set("crush_rule", "replicated_rule") == EINVAL)
        #expect(try set("crush_rule", "ec", of: "rbd") == EINVAL)
    }

    @Test func variablesKeepTheCode() throws {
        #expect(try create().errno == 0)
        #expect(try set("size", "5") == ENOTSUP)
        #expect(try ["1", "2", "4", "5"].map { try set("min_size", $0) } == [EINVAL, 0, 0, EINVAL])
        #expect(try set("allow_ec_overwrites", "true") == 0 && set("allow_ec_overwrites", "false") == EINVAL)
        #expect(try set("allow_ec_overwrites", "true", of: "rbd") == EINVAL)
        #expect(try set("erasure_code_profile", "other") == EINVAL)
    }

    @Test func cephsClientsSeeTheStripeWidthAndTheProfile() throws {
        _ = try onlyGroup("k=4 m=2")
        let fields = Bytes.encoding { w in
            w.writeU32(4 << 16)
            w.writeZeros(32)
            w.writeString("p")
        }
        #expect(CephOSDMap(world.map).encoded.array.firstRange(of: fields.array) != nil)
    }

    // MARK: OSDs that are down

    @Test func temporarySetEndsInTheEpochInWhichItsLastOSDGoesDown() throws {
        let group = try onlyGroup("k=4 m=2"), up = world.map.placement(of: group).up
        let primary = try #require(osds.first { $0.id == up[0] })
        func request(_ set: ArraySlice<OSDID>) {
            let request = ActingRequest(group: group, osds: Array(set))
            world.receive(.acting(primary.id, incarnation: primary.incarnation, [request]), from: primary.session)
        }
        request(up[2...])
        #expect(world.map.exceptions.temporary.isEmpty, "the PG has only three copies")
        request(up[4...])
        _ = try run("osd down", [up[4]])
        #expect(world.map.placement(of: group).primary == up[5])
        let epoch = world.map.epoch
        _ = try run("osd down", [up[5]])
        #expect(world.map.epoch == epoch.next && world.map.placement(of: group).primary == up[0])
        let text = try CephCaller(world).command(#"{"prefix":"pg map","pgid":"\#(group)"}"#).output
        #expect(text.contains(",NONE,NONE] acting"))
    }

    @Test func okToStopCountsShardsAndCopies() throws {
        let group = try onlyGroup("k=4 m=2"), up = world.map.placement(of: group).up
        report(group, .activeClean)
        #expect(try run("osd ok-to-stop", [up[5]]).errno == 0 && world.map.canSpare([up[5]]))
        #expect(try run("osd ok-to-stop", up[4...]).message.contains("4 shards, it needs 5"))
        #expect(!world.map.canSpare(Set(up[4...])))
        #expect(try set("min_size", "4") == 0)
        report(group, .activeClean)
        #expect(try run("osd ok-to-stop", up[4...]).errno == 0 && world.map.canSpare(Set(up[4...])))
        #expect(try run("osd ok-to-stop", up[..<2]).message.contains("1 copies") && !world.map.canSpare(Set(up[..<2])))
        report(group, [.active, .clean, .inconsistent])
        #expect(try run("osd ok-to-stop", [up[5]]).errno == EBUSY)
    }

    @Test func formerShardHolderIsNeededUntilTheShardsAreInPlace() throws {
        let group = try onlyGroup("k=2 m=2"), former = world.map.placement(of: group).up[3]
        report(group, .activeClean)
        #expect(try run("osd safe-to-destroy", [former]).errno == EBUSY)
        _ = try run("osd out", [former])
        #expect(try run("osd safe-to-destroy", [former]).errno == EAGAIN, "the last report is of other shard holders")
        report(group, [.active, .recovering])
        #expect(try run("osd ok-to-stop", [former]).errno == EBUSY && run("osd safe-to-destroy", [former]).errno != 0)
        report(group, .activeClean)
        #expect(try run("osd ok-to-stop", [former]).errno == 0 && run("osd safe-to-destroy", [former]).errno == 0)
    }

    @Test func healthSaysWhenFoldsHaveStopped() throws {
        let group = try onlyGroup("k=4 m=2"), up = world.map.placement(of: group).up
        _ = try run("osd down", [up[5]])
        report(group, [.active, .undersized, .degraded])
        #expect(try world.details(of: "PG_FOLDS_STOPPED") == nil)
        _ = try run("osd down", [up[4]])
        report(group, [.active, .undersized, .degraded])
        #expect(
            try world.details(of: "PG_FOLDS_STOPPED")
                == ["pg \(group) of pool 'ec' has 2 MiB not encoded: 4 of its OSDs are up, and it needs 5"])
    }

    @Test func poolKeepsItsRuleAndWarnsWhenTheClusterSpreadsOverHosts() throws {
        let grown = try World(failureDomain: nil)
        var members = try grown.threeUp() + grown.threeUp()
        #expect(try grown.run("osd pool create", ["pool": "ec", "pool_type": "erasure"]).errno == 0)
        #expect(try grown.details(of: "POOL_SHARDS_SHARE_HOST") == nil)
        let rule = grown.map.crush.rule(named: "ec")
        for host in ["b", "b", "b", "c", "c", "c"] {
            let osd = try grown.newOSD(host: host)
            grown.receive(.boot(osd.boot), from: osd.session)
            members.append(osd)
        }
        for osd in members { grown.receive(osd.leading(grown.map, .activeClean), from: osd.session) }
        grown.advance(2000)
        try #require(!grown.map.crush.isOverOSDs(RuleID(0)))
        #expect(
            try grown.map.crush.rule(named: "ec") == rule && grown.details(of: "POOL_SHARDS_SHARE_HOST")?.count == 1)
    }

    // MARK: Space

    @Test func spaceCountsShardsAndOverlays() throws {
        report(try onlyGroup("k=4 m=2"), .activeClean)
        let stats = try #require(try SpaceReport(json: try world.run("df").output).pools.first).stats
        let (shards, overlays): (UInt64, UInt64) = (6 << 20, 6 << 20)
        #expect(stats.stored == 6 << 20 && stats.storedReplicated == 2 << 20 && stats.bytesUsed == shards + overlays)
        // Each of the OSDs has 8.5 GiB left, and takes a quarter of the data.
        #expect(stats.maxAvail == 34 << 30 && stats.availRaw == 51 << 30)
    }
}
