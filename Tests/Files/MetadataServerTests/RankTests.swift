import Conditions
import FileFormat
import FileStore
import FileWire
import Glibc
import Testing
import Wire

/// A file system with two active servers. The subvolume `/home/mail` belongs to rank 1.
@Suite struct RankTests {
    private let world = World(Seeded(seed: 1), ranks: 2)
    private let client: ModelClient
    private let mail = ["sub_name": "mail"]

    init() throws {
        client = world.addClient()
        try client.call(.mkdir, "home")
        try #require(try world.command("fs subvolume create", ["sub_name": "mail", "path": "/home/mail"]).errno == 0)
        try #require(try rank(of: "mail") == 1)
    }

    private func rank(of name: String) throws -> Int? {
        let json = try world.command("fs subvolume info", ["sub_name": name]).report?.json ?? ""
        return (0...1).first { json.contains("\"rank\":\($0)") }
    }

    private func pin(to rank: Int) throws -> Int32 {
        try world.command("fs subvolume pin", ["sub_name": "mail", "pin_type": "export", "pin_setting": "\(rank)"])
            .errno
    }

    private func write(_ path: String) throws {
        client.report(try world.result { client.write(7, at: 0, to: path, then: $0) })
    }

    private func read(_ path: String) throws -> [UInt8] { try world.result { client.read(path, then: $0) } }

    @Test func newSubvolumeGoesToTheLeastLoadedRank() throws {
        for name in ["a", "b", "c"] { try world.command("fs subvolume create", ["sub_name": name]) }
        #expect(try ["a", "b", "c"].map(rank) == [0, 1, 0])
        world.record.ranks[1].server = nil
        world.publish()
        try world.command("fs subvolume create", ["sub_name": "d"])
        #expect(try rank(of: "d") == 0 && pin(to: 0) == EAGAIN)
        #expect(try world.command("fs subvolume ls").report?.json.count { $0 == "{" } == 5)
    }

    @Test func renamesAndLinksAcrossRanksAreRefused() throws {
        for path in ["file", "home/mail/file"] { try write(path) }
        for operation in [FileRequest.Operation.rename, .link] {
            #expect(try client.call(operation, "home/mail/new", "file").errno == EXDEV)
            #expect(try client.call(operation, "new", "home/mail/file").errno == EXDEV)
        }
        #expect(try client.call(.rmdir, "home/mail").errno == EBUSY && client.call(.mkdir, "home/mail").errno == EEXIST)
        #expect(try client.call(.rename, "other", "home").errno == EBUSY)
        #expect(try client.list("home").keys.sorted() == ["mail"] && world.beacon.problems.isEmpty)
        #expect(try client.call(.getattr, "", base: InodeNumber(range: 77, index: 5000)).errno == ESTALE)
        let ofRank1 = InodeNumber(range: InodeNumber.ranges(ofRank: 1).lowerBound, index: 5000)
        #expect(try client.call(.getattr, "", base: ofRank1).errno == ESTALE)
    }

    @Test func onlyAnUnusedSubvolumeMigratesAndItKeepsItsSnapshots() throws {
        try write("home/mail/file")
        try world.command("fs subvolume snapshot create", ["sub_name": "mail", "snap_name": "s"])
        try client.call(.unlink, "home/mail/file")
        #expect(try pin(to: 0) == EBUSY && rank(of: "mail") == 1)
        client.forgetAll()
        world.run(seconds: 2)
        #expect(try pin(to: 0) == 0 && rank(of: "mail") == 0)
        #expect(try client.list("home/mail").isEmpty && client.list("home/mail//s") == ["file": 1])
        #expect(try client.call(.rename, "other", "home").errno == 0)
        #expect(try world.command("fs subvolume getpath", mail).report?.text == "/other/mail")
    }

    @Test func subvolumeOutgrowsItsInodeRangeAtAnotherRank() throws {
        let root = try client.call(.getattr, "home/mail").inode
        world.restart(1) { tree in
            try tree.changeUsage(of: try tree.subvolume(of: root)) { $0.nextIndex = InodeNumber.indexes.upperBound - 1 }
        }
        let inodes = try ["a", "b"].map { try client.call(.mkdir, "home/mail/\($0)").inode }
        #expect(inodes.map(\.allocatingRank) == [0, 1])
        for rank in [1, 0, 1] {
            client.forgetAll()
            world.run(seconds: 2)
            #expect(try pin(to: rank) == 0)
            // A client without a capability asks any rank.
            for _ in 0..<8 {
                #expect(try client.call(.getattr, "", base: inodes[1]).inode == inodes[1])
                client.forgetAll()
            }
        }
        #expect(try client.call(.rename, "home/mail/a/b", "home/mail/b").errno == 0)
        #expect(try world.command("fs check").errno == 0)
    }

    @Test func migrationWaitsForSpaceAndEvictsASilentClient() throws {
        try write("home/mail/file")
        client.isAlive = false
        world.run(seconds: 290)
        #expect(try pin(to: 0) == EBUSY)
        world.run(seconds: 20)
        #expect(world.blocklist.isEmpty)
        #expect(try pin(to: 0) == EBUSY)
        world.run(seconds: 5)
        world.servers[1].core.isFull = true
        #expect(try pin(to: 0) == EBUSY && world.blocklist == [client.address])
        world.servers[1].core.isFull = false
        #expect(try pin(to: 0) == 0)
    }

    @Test func cloneIsCopiedAtTheRankOfItsSource() throws {
        try write("home/mail/file")
        let snapshot = ["sub_name": "mail", "snap_name": "s"],
            clone = snapshot.merging(["target_sub_name": "copy"]) { $1 }
        #expect(try world.command("fs subvolume snapshot clone", clone).errno == ENOENT)
        try world.command("fs subvolume snapshot create", snapshot)
        #expect(try world.command("fs subvolume rm", ["sub_name": "mail", "retain_snapshots": "true"]).errno == 0)
        #expect(try client.list("home").isEmpty)
        #expect(try world.command("fs subvolume snapshot clone", clone).errno == 0)
        #expect(try world.command("fs subvolume snapshot clone", clone).errno == EEXIST)
        world.run(seconds: 5)
        try write("volumes/_nogroup/copy/new")
        #expect(try rank(of: "copy") == 1 && read("volumes/_nogroup/copy/file") == [7])
        #expect(try world.command("fs subvolume snapshot rm", snapshot).errno == 0)
        #expect(try world.command("fs subvolume ls").report?.json == #"[{"name":"copy"}]"#)
        #expect(try world.command("fs check", ["data": "true"]).errno == 0)
    }

    @Test func rankAboveMaxMDSIsDrainedAfterItsClientsUnmount() throws {
        try write("home/mail/file")
        world.record.wantedRanks = 1
        world.publish()
        world.run(seconds: 20)
        #expect(world.beacon.usedRanks == 2)
        #expect(
            world.beacon.statistics.waits.contains { $0.hasPrefix("subvolume 'mail' waits to leave rank 1: client.") })
        client.forgetAll()
        world.run { world.beacon.usedRanks == 1 }
        #expect(try read("home/mail/file") == [7])
    }

    @Test func recreatedRankIgnoresItsOldSessions() throws {
        try write("home/mail/file")
        client.isAlive = false
        world.record.ranks[1].isFormatted = false
        world.startServer(1)
        world.run(seconds: 2)
        #expect(world.beacon(of: 1).state == .active && world.blocklist.isEmpty)
    }

    @Test func pathRestrictionAppliesOnOtherRanks() throws {
        for path in ["home/mail/anna", "home/mail/ben"] { try client.call(.mkdir, path) }
        let ben = try client.call(.lookup, "home/mail/ben").inode
        let anna = world.addClient("allow rw path=/home/mail/anna", root: "/home/mail/anna")
        #expect(try anna.call(.mkdir, "home/mail/anna/new").errno == 0)
        for path in ["home/mail", "home/mail/ben", "home/mail/absent", "home/absent/x"] {
            #expect(try anna.call(.getattr, path).errno == EACCES, "\(path)")
        }
        #expect(try anna.call(.mkdir, "new", base: ben).errno == EACCES)
    }

    @Test func evictionEndsTheSessionsAtAllRanks() throws {
        try write("home/mail/file")
        #expect(try world.command("fs client ls").report?.text.split(separator: "\n").count == 2)
        #expect(try world.command("fs client evict", ["id": "\(client.id)"]).errno == 0)
        world.run { world.beacon(of: 1).statistics.clients == 0 }
        #expect(try world.command("fs client evict", ["id": "\(client.id)"]).errno == ENOENT)
    }
}
