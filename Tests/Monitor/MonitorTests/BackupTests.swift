import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// The monitors keep backup targets and schedules, and guard their secrets.
@Suite struct BackupTests {
    private let world: World
    private var target = BackupTargetRecord(name: "offsite", location: "s3://bucket/prefix")
    private static let secrets = ["ACCESS-4711", "hunter2-hunter2", String(repeating: "c0de", count: 16)]

    init() throws {
        world = try World()
        (target.accessKey, target.secretKey) = (Self.secrets[0], Self.secrets[1])
        (target.encryptionKey, target.endpoint) = (Self.secrets[2], "https://s3.example.org")
    }

    private func schedule(keep: String = "7d", image: String? = nil) throws -> Bytes {
        BackupScheduleRecord(
            target: "offsite", poolId: try #require(world.map.pool(named: "rbd")).id.rawValue, pool: "rbd",
            namespace: "", subject: image.map { .init(isGroup: false, id: $0, name: "db") }, interval: "1d",
            startTime: nil, keep: keep
        ).json()
    }

    private func schedules() throws -> [BackupScheduleRecord] {
        try [BackupScheduleRecord](json: try world.run("backup schedule ls").output)
    }

    private func fetched() throws -> BackupTargetRecord {
        try BackupTargetRecord(json: try world.run(BackupTargetRecord.fetchCommand, ["name": "offsite"]).output)
    }

    @Test func targetSurvivesRestartAndOnlyItsAccessChanges() throws {
        #expect(try world.run("backup target add", ["dry-run": "true"], input: target.json()).errno == 0)
        #expect(try world.run(BackupTargetRecord.fetchCommand, ["name": "offsite"]).errno == ENOENT)
        for _ in 0..<2 { #expect(try world.run("backup target add", input: target.json()).errno == 0) }
        try world.restart()
        #expect(try fetched() == target)
        var (changed, otherKey, otherName) = (target, target, target)
        (changed.secretKey, changed.rateLimit, otherKey.encryptionKey, otherName.name) = ("new", 100, nil, "second")
        #expect(try world.run("backup target add", input: changed.json()).errno == EEXIST)
        #expect(try world.run("backup target add", input: otherName.json()).errno == EEXIST)
        #expect(try world.run("backup target set", input: otherKey.json()).errno == EINVAL)
        #expect(try world.run("backup target set", input: changed.json()).errno == 0)
        #expect(try fetched() == changed)
    }

    @Test(arguments: ["", "-x", "a/b", "s3:", "a b", ".", String(repeating: "a", count: 65)])
    func badNameIsRefused(name: String) throws {
        var target = target
        target.name = name
        #expect(try world.run("backup target add", input: target.json()).errno == EINVAL)
    }

    @Test func nothingIsStoredBelowLevel8() throws {
        let world = try World { $0.flags.level = FormatLevel(rawValue: 7) }
        let count = world.core.records.count
        #expect(try world.run("backup target add", input: target.json()).errno == EOPNOTSUPP)
        #expect(try world.run("backup schedule add", input: try schedule()).errno == EOPNOTSUPP)
        let key = ["entity": "client.backup", "caps mon": "allow r, profile backup"]
        #expect(try world.run("auth get-or-create", key).errno == EOPNOTSUPP)
        #expect(try world.run("service report", input: ServiceReport(.backup, name: "a").encoded).errno == 0)
        #expect(world.core.records.count == count)
    }

    @Test func onlyTheFetchShowsSecrets() throws {
        var other = target
        other.rateLimit = 5
        var replies = [
            try world.run("backup target add", input: target.json()),
            try world.run("backup target add", input: other.json()),
            try world.run("backup target set", input: other.json()),
            try world.run("backup target add", input: target.json()[0..<target.json().count - 1]),
            try world.run("backup schedule add", input: try schedule()),
        ]
        for words in ["backup target ls", "backup schedule ls", "report", "config-key dump", "auth ls", "overview"] {
            replies.append(try world.run(words))
            #expect(replies.last?.errno == 0, "\(words)")
        }
        replies.append(try world.run("log last", ["channel": "*"]))
        #expect(String(try #require(replies.last).output).contains("backup target set"))
        let texts =
            replies.map { $0.message + String($0.output) } + world.notes + [String(world.core.metrics), "\(target)"]
        for secret in Self.secrets { #expect(!texts.contains { $0.contains(secret) }) }
    }

    @Test(arguments: [
        ("allow *", true, true), ("profile backup", true, false), ("profile rbd", false, false),
        ("profile rbd-mirror", false, false), ("allow rw", false, false),
    ])
    func rights(capability: String, mayFetch: Bool, mayChange: Bool) throws {
        _ = try world.run("backup target add", input: target.json())
        _ = try world.run("auth get-or-create", ["entity": "client.x", "caps mon": capability])
        let client = world.open(.client, as: "client.x")
        let fetch = try world.command(client, 1, BackupTargetRecord.fetchCommand, ["name": "offsite"])
        #expect(fetch.errno == (mayFetch ? 0 : EACCES) && fetch.output.isEmpty != mayFetch)
        let changes = ["target add", "target set", "target rm", "schedule add", "schedule rm"]
        for (number, words) in changes.enumerated() {
            #expect(try (world.command(client, UInt64(number) + 2, "backup " + words).errno != EACCES) == mayChange)
        }
        #expect(try world.command(client, 10, "backup schedule ls").errno == 0)
    }

    @Test func scheduleNeedsWritableTargetAndKeepsIt() throws {
        #expect(try world.run("backup schedule add", input: try schedule()).errno == ENOENT)
        var readOnly = target
        readOnly.isReadOnly = true
        _ = try world.run("backup target add", input: readOnly.json())
        #expect(try world.run("backup schedule add", input: try schedule()).errno == EROFS)
        _ = try world.run("backup target set", input: target.json())
        for image in [nil, nil, "1a"] {
            #expect(try world.run("backup schedule add", input: try schedule(image: image)).errno == 0)
        }
        #expect(try world.run("backup schedule add", input: try schedule(keep: "3")).errno == EEXIST)
        #expect(try schedules().map(\.since) == [world.wallSeconds, world.wallSeconds])
        #expect(try world.run("backup target set", input: readOnly.json()).errno == EBUSY)
        let sure = ["name": "offsite", "yes-i-really-mean-it": "true"]
        #expect(try world.run("backup target rm", sure).errno == EBUSY)
        for schedule in try schedules() { _ = try world.run("backup schedule rm", ["id": schedule.id]) }
        #expect(try world.run("backup target rm", ["name": "offsite"]).errno == EPERM)
        #expect(try world.run("backup target rm", sure).errno == 0)
    }

    @Test func schedulesFollowTheirPoolAndNeedAService() throws {
        _ = try world.run("backup target add", input: target.json())
        #expect(String(try world.run(ServiceReport.neededCommand).output) == "[]")
        _ = try world.run("backup schedule add", input: try schedule())
        #expect(String(try world.run(ServiceReport.neededCommand).output) == #"["backup"]"#)
        for (seconds, isIdle) in [(5, false), (170, false), (20, true)] {
            world.holdUp(UInt64(seconds) * 1000)
            #expect(try (world.details(of: "BACKUP_IDLE") != nil) == isIdle)
        }
        _ = try world.run("service report", input: ServiceReport(.backup, name: "a").encoded)
        #expect(try world.details(of: "BACKUP_IDLE") == nil)

        #expect(try world.run("osd pool rename", ["srcpool": "rbd", "destpool": "vms"]).errno == 0)
        #expect(try schedules().map(\.pool) == ["vms"])
        let sure = ["pool": "vms", "pool2": "vms", "yes-i-really-really-mean-it": "true"]
        #expect(try world.run("osd pool delete", sure).errno == 0)
        #expect(try schedules().isEmpty)
    }
}
