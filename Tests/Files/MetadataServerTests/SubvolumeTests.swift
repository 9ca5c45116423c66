import Conditions
import FileFormat
import FileWire
import Glibc
import MetadataServer
import Testing
import Wire

@Suite struct SubvolumeTests {
    @Test(arguments: 1...2) func subvolumeIsRestoredWhereItWas(ranks: Int) throws {
        let world = World(Seeded(seed: 1), ranks: ranks), client = world.addClient()
        func run(_ words: String, _ more: [String: String] = [:]) throws -> Int32 {
            try world.command("fs subvolume \(words)", more.merging(["sub_name": "anna"]) { $1 }).errno
        }
        func snapshots() throws -> String? {
            try world.command("fs subvolume snapshot ls", ["sub_name": "anna"]).report?.json
        }
        let restore = ["snap_name": "s0", "target_sub_name": "anna"]
        #expect(try run("create", ["path": "/anna", "pool_layout": "cephfs.files.data"]) == 0)
        try client.call(.mkdir, "anna/kept")
        for round in 0..<2 {
            #expect(try run("snapshot create", ["snap_name": "s\(round)"]) == 0)
            try client.call(.mkdir, "anna/lost")
            #expect(try run("snapshot clone", restore) == EEXIST)
            #expect(try run("rm", ["retain_snapshots": "true"]) == 0)
            #expect(try run("snapshot clone", restore) == 0)
            world.startServer(ranks - 1)
            world.run(seconds: 5)
            #expect(try client.list("anna").keys.sorted() == ["kept"])
            #expect(try run("snapshot create", ["snap_name": "s0"]) == EEXIST && run("rm") == ENOTEMPTY)
        }
        client.forgetAll()
        world.record.wantedRanks = 1
        world.publish()
        world.run { world.beacon.usedRanks == 1 }
        #expect(try snapshots() == #"[{"name":"s0"},{"name":"s1"}]"#)
        for name in ["s0", "s1"] { #expect(try run("snapshot rm", ["snap_name": name]) == 0) }
        world.run(seconds: 5)
        #expect(try client.list("anna").keys.sorted() == ["kept"] && world.command("fs check").errno == 0)
    }

    @Test func removedFileIsFoundByItsNumberInASnapshot() throws {
        let world = World(Seeded(seed: 1)), client = world.addClient()
        for name in ["a", "b"] { try client.call(.mkdir, name) }
        let inode = try world.result { client.write(7, at: 4, to: "a/file", then: $0) }
        try client.call(.makeSnapshot, "/s")
        let snap = UInt32(world.lastNumber)
        try client.call(.unlink, "a/file")
        client.forgetAll()
        func find(at snap: UInt32, withKeyFor path: String) throws -> ModelClient.Reply {
            try world.addClient("allow r path=\(path)", root: path).call(
                .lookupInode, "", base: inode, arguments: [4: snap])
        }
        #expect(try find(at: snap, withKeyFor: "/a").size == 5)
        #expect(try find(at: snap, withKeyFor: "/b").errno == EACCES)
        #expect(try find(at: snap + 1, withKeyFor: "/a").errno == ESTALE)
    }

    @Test(arguments: 1...2) func subvolumeIsCreatedAgainAndKeepsItsRetainedSnapshots(ranks: Int) throws {
        let world = World(Seeded(seed: 1), ranks: ranks), client = world.addClient()
        func run(_ command: String, _ more: [String: String] = [:]) throws -> Int32 {
            try world.command("fs subvolume \(command)", more.merging(["sub_name": "anna"]) { $1 }).errno
        }
        #expect(try run("authorized_list") == ENOENT && run("create", ["path": "/anna"]) == 0)
        try client.call(.mkdir, "anna/old")
        #expect(try run("snapshot create", ["snap_name": "s"]) == 0 && run("rm", ["retain_snapshots": "true"]) == 0)
        world.level = ClusterFeature.fileSystems.level
        #expect(try run("create") == EEXIST)
        world.level = .newest
        #expect(try run("create", ["path": "/anna"]) == 0 && run("authorized_list") == 0)
        #expect(try run("snapshot clone", ["snap_name": "s", "target_sub_name": "copy", "path": "/copy"]) == 0)
        world.run(seconds: 5)
        #expect(try client.list("anna").isEmpty && client.list("copy").keys.sorted() == ["old"])
    }
}
