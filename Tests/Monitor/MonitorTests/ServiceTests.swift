import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// The reports of backup and mirror services become health checks and metrics.
@Suite struct ServiceTests {
    private let world: World

    init() throws { world = try World() }

    private func send(_ report: ServiceReport) throws {
        #expect(try world.run("service report", input: report.encoded).errno == 0)
    }

    /// Stores records, as the commands of the mirror do.
    private func store(_ keys: String...) throws {
        var draft = MapDraft(after: world.map)
        for key in keys { draft.setRecord(Bytes(key), to: Bytes("{}")) }
        try world.log.append(try draft.finish())
        try world.restart()
    }

    @Test(arguments: ServiceReport.Check.allCases) func equalLinesCountOnce(check: ServiceReport.Check) throws {
        let epoch = world.map.epoch
        try send(ServiceReport(.mirror, name: "a", problems: [.init(check, "vms/db"), .init(check, "x\ny")]))
        try send(ServiceReport(.mirror, name: "b", problems: [.init(check, "vms/db")]))
        #expect(world.map.epoch == epoch)
        let found = try #require(try HealthReport(json: try world.run("health").output).checks[check.rawValue])
        #expect(found.detail.map(\.message) == ["vms/db", "x?y"] && found.summary.count == 2 && found.advice != nil)
    }

    @Test func reportEndsWhenItsServiceLeavesOrFallsSilent() throws {
        for name in ["a", "b"] { try send(ServiceReport(.backup, name: name, problems: [.init(.backupLate, name)])) }
        var last = ServiceReport(.backup, name: "a")
        last.isLeaving = true
        try send(last)
        world.holdUp(50_000)
        #expect(try world.details(of: "BACKUP_LATE") == ["b"])
        world.holdUp(10_000)
        #expect(try world.details(of: "BACKUP_LATE") == nil)
    }

    @Test func gaugesAreMergedAndCountersAreNot() throws {
        for (name, value) in [("a", 30 as UInt64), ("b", 20)] {
            let samples: [ServiceReport.Sample] = [
                .init(.mirrorLag, image: "vms/db", value), .init(.mirrorReceived, value),
            ]
            try send(ServiceReport(.mirror, name: name, samples: samples))
        }
        #expect(
            String(world.core.metrics).split(separator: "\n").filter { $0.hasPrefix("nacre_mirror") } == [
                #"nacre_mirror_lag_seconds{image="vms/db"} 20"#,
                #"nacre_mirror_received_bytes_total{instance_name="a"} 30"#,
                #"nacre_mirror_received_bytes_total{instance_name="b"} 20"#,
            ])
    }

    @Test(arguments: [("profile rbd", EACCES), ("profile backup", 0), ("profile rbd-mirror", 0)])
    func onlyServicesReport(capability: String, errno: Int32) throws {
        _ = try world.run("auth get-or-create", ["entity": "client.x", "caps mon": capability])
        let client = world.open(.client, as: "client.x")
        let report = ServiceReport(.mirror, name: "a", problems: [.init(.mirrorSplit, "vms/db")]).encoded
        #expect(try world.command(client, 1, "service report", input: report).errno == errno)
        #expect(try (world.details(of: "MIRROR_SPLIT") != nil) == (errno == 0))
        #expect(try world.run("service report", input: report[0..<20]).errno == EINVAL)
    }

    @Test func mirrorIsMissedOnlyWhereThereIsALink() throws {
        for milliseconds in [5000, 600_000] as [UInt64] { world.holdUp(milliseconds) }
        #expect(try world.details(of: "MIRROR_IDLE") == nil)
        try store("mirror-link/1")
        world.holdUp(5000)
        #expect(try world.details(of: "MIRROR_IDLE") == nil)
        world.holdUp(180_000)
        try send(ServiceReport(.backup, name: "a"))
        #expect(try world.details(of: "MIRROR_IDLE") != nil)
        try send(ServiceReport(.mirror, name: "a"))
        #expect(try world.details(of: "MIRROR_IDLE") == nil)
    }

    @Test func restoredWitnessForgetsItsEnrolments() throws {
        try store("mirror-witness/a", "mirror-witness/b/c", "mirror-link/1")
        #expect(world.core.records.witnessKeys.count == 2)
        try world.log.skipLostEpochs(behind: Epoch(300))
        try world.restart()
        #expect(world.core.records.witnessKeys.isEmpty && world.core.records[Bytes("mirror-link/1")] != nil)
    }
}
