import Glibc
import Monitor
import Testing
import Wire

/// The monitors keep the keys of encrypted disks.
@Suite struct DiskKeyTests {
    private static let disk = ["id": "0b5c1f6e-0000-4000-8000-000000000001", "origin": "pearl /dev/sdb"]

    private func key(_ command: String, _ world: World) throws -> String? {
        try DiskKey(json: try world.run(command, Self.disk).output).key
    }

    @Test func keyIsHandedOutOnlyWhenItIsStored() throws {
        let world = try World()
        world.commitsAtOnce = false
        world.ask(world.open(.client), 1, "disk key create", Self.disk)
        #expect(world.ends.isEmpty)
        try world.commit()
        #expect(world.ends == [0])
        try world.restart()
        world.commitsAtOnce = true
        let stored = try #require(try key("disk key get", world))
        #expect(try key("disk key create", world) == stored && stored.count == 64)
        for command in ["disk key ls", "report", "config-key dump"] {
            #expect(!String(try world.run(command).output).contains(stored))
        }
        #expect(!world.core.records.log(.audit).contains { $0.text.contains(stored) })
    }

    @Test func exportRestoresDeletedKeyAndNeverReplacesOne() throws {
        let world = try World(), original = try #require(try key("disk key create", world))
        let export = DiskKeyFile.text(try [DiskKey](json: try world.run("disk key export").output))
        #expect(try world.run("disk key rm", Self.disk).errno == EPERM)
        #expect(try world.run("disk key rm", Self.disk.merging(["yes-i-really-mean-it": "true"]) { $1 }).errno == 0)
        #expect(try world.run("disk key get", Self.disk).errno == ENOKEY)
        #expect(try world.run("disk key import", input: Bytes(String(export.prefix(60)))).errno == EINVAL)
        #expect(try world.run("disk key import", input: Bytes("\u{feff}# keys\r\n\(export.dropLast())\r\n")).errno == 0)
        let other = export.replacing(original, with: String(repeating: "7", count: 64))
        #expect(try world.run("disk key import", input: Bytes(other)).errno == EEXIST)
        #expect(try key("disk key get", world) == original)
    }

    @Test func keyNeedsLevelSix() throws {
        #expect(
            try World { $0.flags.level = FormatLevel(rawValue: 5) }.run("disk key create", Self.disk).errno
                == EOPNOTSUPP)
    }

    @Test func settingRefusesNewOSDWithoutEncryption() throws {
        let world = try World()
        _ = try world.run("config set", ["who": "global", "name": "osd_encrypt_disks", "value": "yes"])
        var new = ["uuid": "0b5c1f6e-0000-4000-8000-000000000002", "host": "pearl", "weight": "1"]
        #expect(try world.run("osd new", new).errno == EPERM)
        new["encryption"] = "on"
        #expect(try world.run("osd new", new).errno == 0)
    }
}
