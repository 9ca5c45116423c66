import Glibc
import Monitor
import Testing
import Wire

/// The monitors keep the dashboard's settings, users and log lines.
@Suite struct DashboardRecordTests {
    private func settings(port: UInt16 = 8443, privateKey: String = "hidden", renewal: UInt64 = .max) -> Bytes {
        let certificate = DashboardCertificate(chain: "chain", privateKey: privateKey, expires: .max, renewal: renewal)
        return DashboardSettings(port: port, listensEverywhere: false, certificate: certificate).json()
    }

    private func enabledWorld() throws -> World {
        let world = try World()
        #expect(try world.run("dashboard enable", input: settings()).errno == EPERM)
        for command in ["auth prepare", "auth require"] { _ = try world.run(command) }
        _ = try world.run("auth add", ["entity": "client.anna", "caps mon": "allow rw", "caps osd": "allow *"])
        try #require(try world.run("dashboard enable", input: settings()).errno == 0)
        try #require(try world.run("dashboard user set", ["name": "anna"], input: Bytes("hidden")).errno == 0)
        return world
    }

    @Test func secretsAreKeptAndNeverShown() throws {
        let world = try enabledWorld()
        _ = try world.run("dashboard disable")
        _ = try world.run("dashboard enable", input: settings(port: 1, privateKey: ""))
        try world.restart()
        #expect(world.core.records.dashboard.settings?.json() == settings(port: 1))
        for command in ["dashboard get", "dashboard user ls", "config dump", "config-key dump", "report", "log last"] {
            let reply = try world.run(command, ["channel": "*"])
            #expect(reply.errno == 0 && !String(reply.output).contains("hidden"), "\(command)")
        }
    }

    @Test func commandsNeedTheRightToChangeKeys() throws {
        let world = try enabledWorld(), session = world.open(.client, as: "client.anna")
        let commands =
            ["enable", "disable", "get", "user set", "user rm", "user ls", "audit"].map { "dashboard \($0)" }
            + ["set", "test", "status", "rm"].map { "webhook \($0)" }
        for (number, command) in commands.enumerated() {
            #expect(try world.command(session, UInt64(number) + 1, command).errno == EACCES, "\(command)")
        }
    }

    @Test func usersBelongToClientsAndEndWithThem() throws {
        let world = try enabledWorld()
        for (name, entity, errno) in [
            ("b", "mon.a", EINVAL), ("b", "client.none", ENOENT), ("b'", "client.admin", EINVAL),
            ("b", "client.admin", 0),
        ] {
            #expect(
                try world.run("dashboard user set", ["name": name, "entity": entity], input: Bytes("h")).errno == errno)
        }
        _ = try world.run("auth rm", ["entity": "client.anna"])
        #expect(world.core.records.dashboardUsers.map(\.name) == ["b"])
    }

    @Test func authenticationStaysWhileTheDashboardIsEnabled() throws {
        let world = try enabledWorld()
        #expect(
            try ["auth release", "dashboard disable", "auth release"].map { try world.run($0).errno } == [EBUSY, 0, 0])
    }

    @Test func healthWarnsBeforeTheCertificateExpires() throws {
        let world = try enabledWorld()
        for (seconds, warns) in [(0, true), (1, false)] as [(UInt64, Bool)] {
            _ = try world.run("dashboard enable", input: settings(renewal: world.wallSeconds + seconds))
            #expect(try (world.details(of: "DASHBOARD_CERTIFICATE") != nil) == warns)
        }
    }

    @Test func linesStayWithTheirPool() throws {
        let world = try enabledWorld()
        let entry = AuditEntry(
            user: "anna", entity: "client.anna", address: "::1", pool: "rbd", namespace: "n", command: "a\nb",
            outcome: "finished")
        _ = try world.run("dashboard audit", input: entry.json())
        _ = try world.run("osd pool rename", ["srcpool": "rbd", "destpool": "old"])
        _ = try world.run("osd pool create", ["pool": "rbd"])
        try world.restart()
        let lines = try [LogReport](json: try world.run("log last", ["channel": "audit", "num": "3"]).output)
        #expect(lines.map(\.pool) == ["old", nil, "rbd"] && lines.map(\.user) == ["anna", nil, nil])
        #expect(lines[0].message == "from='::1' user='anna' entity='client.anna' cmd='a?b': finished")
        #expect(lines[0].namespace == "n" && world.notes.contains(lines[0].message))
    }

    @Test func levelTenGetsNoNewRecords() throws {
        let world = try World { $0.flags.level = FormatLevel(rawValue: 10) }
        for command in ["dashboard enable", "dashboard user set", "dashboard audit", "webhook set"] {
            #expect(try world.run(command).errno == EOPNOTSUPP)
        }
        _ = try world.run("osd pool create", ["pool": "new"])
        #expect(world.core.records.log(.audit).map(\.pool) == [nil])
    }
}
