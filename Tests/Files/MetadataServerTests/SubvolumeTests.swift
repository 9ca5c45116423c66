import Conditions
import FileFormat
import FileWire
import Glibc
import MetadataServer
import Reports
import Testing
import Wire

@Suite struct SubvolumeTests {
    @Test(arguments: 1...2) func subvolumeIsRestoredWhereItWas(ranks: Int) throws {
        let world = World(Seeded(seed: 1), ranks: ranks), client = world.addClient()
        func run(_ command: String, _ more: [String: String] = [:]) throws -> Int32 {
            try world.command("fs subvolume \(command)", more.merging(["sub_name": "anna"]) { $1 }).errno
        }
        func snapshots() throws -> String? {
            try world.command("fs subvolume snapshot ls", ["sub_name": "anna"]).report?.json
        }
        let restore = ["snap_name": "s0", "target_sub_name": "anna"]
        #expect(try run("create", ["path": "/anna", "pool_layout": "cephfs.files.data"]) == 0)
        try client.call(.mkdir, "anna/kept")
        for iteration in 0..<2 {
            #expect(try run("snapshot create", ["snap_name": "s\(iteration)"]) == 0)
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

    @Test(arguments: ["protect", "unprotect"], 1...2) func protectingASnapshotDoesNothing(verb: String, ranks: Int)
        throws
    {
        let world = World(Seeded(seed: 1), ranks: ranks), arguments = ["sub_name": "anna", "snap_name": "s"]
        #expect(try world.command("fs subvolume snapshot \(verb)", arguments).errno == ENOENT)
        for command in ["create", "snapshot create", "snapshot \(verb)", "snapshot rm"] {
            #expect(try world.command("fs subvolume \(command)", arguments).errno == 0)
        }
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

    @Test(arguments: 1...2) func subvolumesShareTheQuotaOfTheirGroup(ranks: Int) throws {
        let world = World(Seeded(seed: 1), ranks: ranks), client = world.addClient()
        func run(_ command: String, _ more: [String: String]) throws -> Int32 {
            try world.command("fs \(command)", more.merging(["group_name": "g"]) { $1 }).errno
        }
        world.level = ClusterFeature.fileSystems.level
        #expect(try run("subvolumegroup create", ["size": "100"]) == ENOTSUP)
        world.level = .newest
        #expect(try run("subvolumegroup create", ["size": "100"]) == 0)
        var roots: [InodeNumber] = []
        for (name, quota, size) in [("a", "inf", 30 as UInt32), ("b", "90", 50)] {
            #expect(try run("subvolume create", ["sub_name": name, "size": quota]) == 0)
            roots.append(try client.call(.getattr, "volumes/g/\(name)").inode)
            try client.call(.mknod, "volumes/g/\(name)/file")
            try client.call(.setattr, "volumes/g/\(name)/file", arguments: [28: size, 44: 0x20])
        }
        func quotas() -> [UInt64?] {
            world.run(seconds: 10)
            return roots.map { client.quotas[$0] }
        }
        for rank in 0..<ranks { world.startServer(rank) }
        #expect(quotas() == [50, 70])
        #expect(try run("subvolumegroup resize", ["new_size": "40"]) == 0 && quotas() == [1, 10])
        #expect(try run("subvolume snapshot create", ["sub_name": "a", "snap_name": "s"]) == 0)
        let clone = ["sub_name": "a", "snap_name": "s", "target_sub_name": "c", "target_group_name": "g"]
        #expect(try run("subvolume snapshot clone", clone) == EDQUOT)
        #expect(try run("subvolumegroup resize", ["new_size": "200"]) == 0 && quotas() == [150, 90])
        for (size, limit) in [(55 as UInt32, 150 as UInt64), (60, 140), (50, 150)] {
            try client.call(.setattr, "volumes/g/b/file", arguments: [28: size, 44: 0x20])
            #expect(quotas() == [limit, 90], "only a large change of the usage moves the limit")
        }
        #expect(try run("subvolumegroup resize", ["new_size": "201"]) == 0 && quotas() == [151, 90])
        #expect(try run("subvolumegroup resize", ["new_size": "inf"]) == 0 && quotas() == [0, 90])
        #expect(try run("subvolumegroup resize", ["new_size": "79", "no_shrink": "true"]) == EINVAL)
    }

    @Test func quotaOfAGroupIsLiftedWhileARankIsDown() throws {
        let world = World(Seeded(seed: 1), ranks: 2)
        func run(_ command: String, _ more: [String: String] = [:]) throws -> MetadataBeacon.CommandResult {
            try world.command("fs \(command)", more.merging(["group_name": "g"]) { $1 })
        }
        #expect(try run("subvolumegroup create", ["size": "100"]).errno == 0)
        #expect(try run("subvolume create", ["sub_name": "v"]).errno == 0)
        world.record.ranks[1].server = nil
        world.publish()
        #expect(try run("subvolumegroup resize", ["new_size": "200"]).errno == EAGAIN)
        for size in ["inf", "0"] { #expect(try run("subvolumegroup resize", ["new_size": size]).errno == 0) }
        #expect(try run("subvolumegroup info").report?.json.contains(#""bytes_quota":"infinite""#) == true)
    }

    @Test(arguments: 1...2) func grantsOfARetainedSubvolumeCanBeListed(ranks: Int) throws {
        let world = World(Seeded(seed: 1), ranks: ranks)
        let arguments = ["sub_name": "v", "snap_name": "s", "retain_snapshots": "true"]
        for command in ["create", "snapshot create", "rm", "authorized_list"] {
            #expect(try world.command("fs subvolume \(command)", arguments).errno == 0, "\(command)")
        }
    }

    @Test(arguments: 1...2) func restoreIgnoresTheSettingsOfAnUnrelatedSubvolumeWithItsName(ranks: Int) throws {
        let world = World(Seeded(seed: 1), ranks: ranks)
        func run(_ command: String, _ more: [String: String] = [:]) throws -> MetadataBeacon.CommandResult {
            try world.command("fs subvolume \(command)", more.merging(["sub_name": "v", "key_name": "k"]) { $1 })
        }
        for (name, size) in [("old", "100"), ("new", "200")] {
            let arguments = ["path": "/\(name)", "size": size, "value": name, "snap_name": name]
            for command in ["create", "metadata set", "snapshot create"] {
                #expect(try run(command, arguments).errno == 0)
            }
            #expect(try run("rm", ["retain_snapshots": "true"]).errno == 0)
        }
        // The second restore of "old" has the quota that was set after the first.
        for (name, size) in [("old", 100), ("new", 200), ("old", 300)] {
            #expect(try run("snapshot clone", ["snap_name": name, "target_sub_name": "v"]).errno == 0)
            world.run(seconds: 5)
            #expect(try run("getpath").report?.text == "/\(name)")
            #expect(try run("metadata get").report?.text == name)
            #expect(try run("info").report?.json.contains("\"bytes_quota\":\(size)") == true)
            #expect(try run("resize", ["new_size": "300"]).errno == 0)
            #expect(try run("rm", ["retain_snapshots": "true"]).errno == 0)
        }
    }

    @Test(arguments: 1...2) func recursiveTotalsCoverSubdirectoriesAndSubvolumes(ranks: Int) throws {
        let world = World(Seeded(seed: 1), ranks: ranks), client = world.addClient()
        for path in ["a", "a/b", "a/b/c"] { try client.call(.mkdir, path) }
        try world.command("fs subvolume create", ["sub_name": "v", "path": "/a/v"])
        for (path, size) in [("top", 1 as UInt32), ("a/b/f", 20), ("a/b/c/f", 300), ("a/v/f", 4000)] {
            try client.call(.mknod, path)
            try client.call(.setattr, path, arguments: [28: size, 44: 0x20])
        }
        try client.call(.link, "a/b/link", "a/b/c/f")
        try client.call(.makeSnapshot, "/s")
        try client.call(.unlink, "a/b/f")
        let expected: [(String, [UInt64])] = [
            ("a/b", [300, 1, 2]), ("a/v", [4000, 1, 1]), ("a", [4300, 2, 4]), ("", [4301, 3, 5]),
            ("/s/a", [320, 2, 3]),
        ]
        for (path, totals) in expected {
            try client.call(.getattr, path, arguments: [0: 0x4040])
            #expect(client.lastTotals == totals, "\(path)")
        }
        // More scans than may run at once.
        var errnos: [Int32] = []
        for _ in 0..<30 { client.request(.getattr, "a", arguments: [0: 0x4040]) { errnos.append($0.errno) } }
        world.run { errnos.count == 30 }
        #expect(Set(errnos) == [0] && client.lastTotals == [4300, 2, 4])
    }

    @Test func driversCanRepeatCommandsAndRecognizeErrors() throws {
        let world = World(Seeded(seed: 1))
        func run(_ command: String, _ more: [String: String] = [:]) throws -> MetadataBeacon.CommandResult {
            try world.command("fs \(command)", more.merging(["group_name": "g", "sub_name": "v"]) { $1 })
        }
        #expect(try run("subvolumegroup create", ["uid": "5", "gid": "6"]).errno == 0)
        for arguments in [["mode": "700"], ["gid": "7"]] {
            #expect(try run("subvolume create", arguments).errno == 0)
            #expect(try run("subvolume snapshot create", ["snap_name": "s"]).errno == 0)
        }
        #expect(try run("subvolume info").report?.json.contains(#""uid":5,"gid":7,"mode":16832"#) == true)
        #expect(try run("clone status", ["clone_name": "v"]).message.contains("not allowed on subvolume"))
    }

    @Test func cloneOfASparseFileReadsOnlyTheObjectsThatExist() throws {
        let world = World(Seeded(seed: 1)), client = world.addClient()
        try world.command("fs subvolume create", ["sub_name": "v", "path": "/v"])
        let inode = try client.call(.mknod, "v/file").inode
        client.forgetAll()
        world.data[inode.objectName(25_599)] = .init(data: [1])
        world.restart { try $0.update(inode) { ($0.size, $0.maxSize) = (100 << 30, 100 << 30) } }
        let arguments = ["sub_name": "v", "snap_name": "s", "target_sub_name": "copy", "path": "/copy"]
        for command in ["create", "clone"] { try world.command("fs subvolume snapshot \(command)", arguments) }
        world.run(seconds: 5)
        let copy = try client.call(.getattr, "copy/file").inode
        #expect(world.data[copy.objectName(25_599)]?.data == [1] && world.dataRequests < 10)
    }
}
