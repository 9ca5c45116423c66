import Conditions
import FileFormat
import FileWire
import Glibc
import Testing
import Wire

/// A key for a path finds a file by its number through any of its links.
@Suite struct HardLinkTests {
    private let world = World(Seeded(seed: 1))
    private let client: ModelClient
    private let file: InodeNumber

    init() throws {
        client = world.addClient()
        #expect(try world.command("fs subvolume create", ["sub_name": "v", "path": "/v"]).errno == 0)
        for name in ["v/web", "v/mail"] { try client.call(.mkdir, name) }
        file = try client.call(.mknod, "v/web/f").inode
    }

    private func errno(withKeyFor path: String, _ operation: FileRequest.Operation = .lookupInode, at snap: UInt32 = 0)
        throws -> Int32
    {
        try world.addClient("allow r path=\(path)", root: path).call(operation, "", base: file, arguments: [4: snap])
            .errno
    }

    @Test func removedLinkLeavesTheOthers() throws {
        for index in 0..<40 { try client.call(.link, "v/web/\(index)", "v/web/f") }
        for index in 0..<40 { try client.call(.unlink, "v/web/\(index)") }
        #expect(try errno(withKeyFor: "/v/web") == 0 && errno(withKeyFor: "/v/mail") == EACCES)
    }

    @Test func accessFollowsEachLink() throws {
        try client.call(.link, "v/mail/g", "v/web/f")
        try client.call(.rename, "v/mail/h", "v/mail/g")
        world.startServer()
        for path in ["/v/web", "/v/mail"] {
            #expect(try errno(withKeyFor: path) == 0 && errno(withKeyFor: path, .lookupParent) == 0)
        }
        #expect(try world.command("fs subvolume snapshot create", ["sub_name": "v", "snap_name": "s"]).errno == 0)
        let snap = UInt32(world.lastNumber)
        try client.call(.unlink, "v/web/f")
        #expect(try errno(withKeyFor: "/v/web") == EACCES && errno(withKeyFor: "/v/mail") == 0)
        #expect(try errno(withKeyFor: "/v/web", at: snap) == 0)

        let clone = ["sub_name": "v", "snap_name": "s", "target_sub_name": "c", "path": "/c"]
        #expect(try world.command("fs subvolume snapshot clone", clone).errno == 0)
        world.run(seconds: 5)
        let copy = try client.call(.lookup, "c/web/f").inode
        for (path, expected) in [("/c/web", 0), ("/v/web", EACCES)] {
            #expect(
                try world.addClient("allow r path=\(path)", root: path).call(.lookupInode, "", base: copy).errno
                    == expected)
        }
        #expect(try world.command("fs check").errno == 0)
    }

    @Test func onlyTheNewestLinkIsRecordedBelowLevel12() throws {
        world.level = FormatLevel(rawValue: 11)
        try client.call(.link, "v/mail/g", "v/web/f")
        #expect(try errno(withKeyFor: "/v/web") == EACCES && errno(withKeyFor: "/v/mail") == 0)
    }
}
