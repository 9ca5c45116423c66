import ClusterMap
import Monitor
import Protocol
import Testing
import Wire

/// What the diagnosis says first. The simulation checks it for each kind of fault.
@Suite struct DiagnosisTests {
    private let world: World
    private let osds: [TestOSD]

    /// Three hosts with two OSDs each, and a gateway with twelve images in use.
    init() throws {
        let world = try World()
        osds = try (0..<6).map { try world.newOSD(host: "store\($0 / 2 + 1)") }
        self.world = world
        for osd in osds { world.receive(.boot(osd.boot), from: osd.session) }
        _ = try world.run("osd crush rule create-replicated", ["name": "hosts", "root": "default", "type": "host"])
        _ = try world.run("osd pool set", ["pool": "rbd", "var": "crush_rule", "val": "hosts"])
        var report = GatewayReport(name: "desk", addresses: [])
        report.use((1...12).map { .init(image: "rbd/vm\($0)", clients: ["qemu"]) })
        _ = try world.run("gateway report", input: report.encoded)
        reportPGs()
    }

    /// Each OSD that is up reports the states that its PGs would have.
    private func reportPGs(used: UInt64 = 1 << 30) {
        for osd in osds where world.map.isUp(osd.id) {
            let led = world.map.poolsInOrder.flatMap { Array($0.groups) }.filter {
                world.map.placement(of: $0).primary == osd.id
            }
            let groups = led.map { group in
                let state: PGStatistics.State =
                    [[], [.undersized], [.active, .undersized], .activeClean][
                        world.map.placement(of: group).acting.count]
                var reported = PGStatistics(group: group, state: state, waitingFor: [], lastUpdate: .zero)
                reported.interval = world.map.epoch
                return reported
            }
            world.receive(osd.statistics(world.map, used: used, groups: groups), from: osd.session)
        }
    }

    private func stop(_ numbers: Int...) {
        for osd in numbers.map({ osds[$0] }) { world.kill(osd) }
        reportPGs()
    }

    private func problems() throws -> [HealthProblem] {
        try #require(HealthReport(json: world.run("health").output).diagnosis)
    }

    @Test func outageComesFirstWithItsImagesCausesAndTime() throws {
        #expect(try problems().isEmpty)
        _ = try world.run("osd set", ["key": "noout"])
        stop(2, 3)
        let risk = try problems()[0]
        #expect(risk.effect == .redundancyReduced && risk.images.isEmpty)
        #expect(risk.summary == "Data of pool 'rbd' lacks copies, and one more failure stops its clients.")
        stop(4)
        let (all, first) = (try problems(), try problems()[0])
        #expect(all.map(\.effect) == [.clientsStopped, .advice])
        #expect(first.summary == "12 images hang, like all clients of pool 'rbd'.")
        #expect(first.cause == "Host store2 is down, and osd.4 on store3 is down.")
        #expect(first.remedy.hasPrefix("Start store2") && first.since == world.wallSeconds)
        #expect(first.images.contains("rbd/vm12") && first.checks == ["OSD_DOWN", "PG_AVAILABILITY", "PG_DEGRADED"])
        #expect(try HealthReport(json: world.run("health").output).status == .warning)
        #expect(try ClusterStatus(json: world.run("status").output).text.hasPrefix("  diagnosis:\n    12 images hang"))
    }

    @Test func mutedCauseIsStillNamedForAnOutage() throws {
        stop(2, 3)
        for code in ["OSD_DOWN", "PG_DEGRADED"] { _ = try world.run("health mute", ["code": code, "sticky": "true"]) }
        #expect(try problems().isEmpty)
        stop(4)
        #expect(try problems().map(\.checks) == [["PG_AVAILABILITY"]])
        #expect(try problems()[0].cause.hasPrefix("Host store2 is down"))
    }

    @Test func unexplainedWaitNamesTheHostThatIsCutOff() throws {
        stop(2, 3)
        let group = try #require(world.map.poolsInOrder.first?.groups.first { _ in true })
        let osd = try #require(world.map.placement(of: group).primary)
        let report = #"{"failures":[],"jobs":[],"kind":"NBD","name":"n","wait":{"osd":\#(osd.rawValue),"seconds":40}}"#
        _ = try world.run("daemon report", input: Bytes(report))
        let first = try problems()[0]
        #expect(first.cause.hasPrefix("Host store2 is down or cut off. NBD n: a request has waited for 40 s"))
        #expect(first.remedy.hasPrefix("If these clients run on store2"))
    }

    @Test func muteMakesNoProblemMilder() throws {
        stop(2, 3)
        _ = try world.run("health mute", ["code": "PG_DEGRADED"])
        #expect(try problems().map(\.effect) == [.redundancyReduced])
    }

    @Test func newLeaderKnowsTheImagesOfASilentGateway() throws {
        for _ in 0..<120 {
            world.advance(1000)
            reportPGs()
        }
        try world.restart()
        #expect(try problems().first { $0.id == "gateways" }?.summary == "12 images have lost their gateway.")
    }

    @Test func fullClusterGetsNoAdviceAboutQuotas() throws {
        reportPGs(used: 10 << 30)
        let first = try problems()[0]
        #expect(first.effect == .clientsStopped && first.summary.hasPrefix("12 images cannot write new data"))
        #expect(first.remedy.contains("`nacre rbd du --pool rbd`") && !first.remedy.contains("quota"))
    }

    @Test func commandsHaveTheirArguments() throws {
        _ = try world.run("osd pool rename", ["srcpool": "rbd", "destpool": "it's"])
        _ = try world.run("osd pool set", ["pool": "it's", "var": "min_size", "val": "1"])
        reportPGs()
        #expect(try problems()[0].remedy.contains(#"`nacre osd pool set 'it'\''s' min_size 2`"#))
    }
}
