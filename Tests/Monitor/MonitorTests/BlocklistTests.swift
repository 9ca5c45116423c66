import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// The blocklist of client instances and addresses.
@Suite struct BlocklistTests {
    @Test func entriesAreAddedListedRemovedAndExpired() throws {
        let world = try World()
        let client = world.open(.client)
        let epoch = world.map.epoch
        let added = try world.command(client, 1, "osd blocklist add", ["client": "client.ab12", "expire": "10"])
        #expect(added.errno == 0 && added.message.hasPrefix("blocklisting client.ab12 until 2023-11-14T22:"))
        #expect(added.message.hasSuffix("(10 sec) from epoch \(epoch.next) on"))
        try world.command(client, 2, "osd blocklist add", ["client": "ff"])
        #expect(Set(world.map.blocklist.keys) == [0xab12, 0xff])
        #expect(world.map.blocklist[0xff] == world.wallSeconds + 3600)
        let listed = try [BlocklistReport](json: try world.command(client, 3, "osd blocklist ls").output)
        #expect(listed.map(\.addr) == ["client.ff", "client.ab12"])
        // The entry expires in an epoch of its own, so that OSDs see it.
        let before = world.map.epoch
        world.advance(9_000)
        #expect(world.map.blocklist.count == 2)
        world.advance(1_000)
        #expect(Set(world.map.blocklist.keys) == [0xff] && world.map.epoch == before.next)
        let removed = try world.command(client, 4, "osd blocklist rm", ["client": "client.ff"])
        #expect(removed.message == "un-blocklisting client.ff" && world.map.blocklist.isEmpty)
        #expect(try world.command(client, 5, "osd blocklist rm", ["client": "client.ff"]).errno == ENOENT)
        try world.command(client, 6, "osd blocklist add", ["client": "1"])
        let cleared = try world.command(client, 7, "osd blocklist clear")
        #expect(cleared.message == "removed 1 blocklist entries" && world.map.blocklist.isEmpty)
    }

    @Test func addressesAndRangesCanBeBlocklisted() throws {
        let world = try World()
        let client = world.open(.client)
        try world.command(client, 1, "osd blocklist add", ["client": "10.0.9.9", "expire": "10"])
        try world.command(client, 2, "osd blocklist add", ["client": "[fd00::9]:0/0"])
        try world.command(client, 3, "osd blocklist range add", ["range": "10.0.9.0/24"])
        try world.command(client, 4, "osd blocklist range add", ["range": "fd00::/64"])
        func listed(_ number: UInt64) throws -> [String] {
            let reply = try world.command(world.open(.client), number, "osd blocklist ls")
            return try [BlocklistReport](json: reply.output).map(\.addr)
        }
        #expect(try listed(5) == ["10.0.9.9", "fd00::9", "10.0.9.0/24", "fd00::/64"])
        world.advance(10_000)
        #expect(try world.command(client, 6, "osd blocklist rm", ["client": "fd00::9"]).errno == 0)
        #expect(try world.command(client, 7, "osd blocklist range rm", ["range": "fd00::/64"]).errno == 0)
        #expect(try world.command(client, 8, "osd blocklist range rm", ["range": "10.0.9.0/25"]).errno == ENOENT)
        try world.restart()
        #expect(try listed(9) == ["10.0.9.0/24"])
        try world.command(world.open(.client), 10, "osd blocklist clear")
        #expect(world.map.blockedAddresses.isEmpty)
    }

    @Test func blocklistingAddressesRequiresLevel3() throws {
        let world = try World { $0.flags.level = FormatLevel(rawValue: 2) }
        let client = world.open(.client), epoch = world.map.epoch
        let single = try world.command(client, 1, "osd blocklist add", ["client": "10.0.9.9"])
        let range = try world.command(client, 2, "osd blocklist range add", ["range": "10.0.9.0/24"])
        #expect(single.errno == EOPNOTSUPP && range.errno == EOPNOTSUPP && world.map.epoch == epoch)
        #expect(single.message.hasPrefix("an address in the blocklist needs level 3, and the cluster has level 2"))
    }

    @Test(arguments: ["10.0.9.0", "10.0.9.0/0", "10.0.9.0/33", "10.0.9.0:5/24", "fd00::/129", "host/24"])
    func invalidRangeIsRejected(text: String) throws {
        let world = try World()
        #expect(try world.command(world.open(.client), 1, "osd blocklist range add", ["range": text]).errno == EINVAL)
    }

    /// Clearing a full list and adding an entry exceeds the changes that one epoch may hold, so it takes two.
    @Test func fullListIsClearedAndRefilled() throws {
        let world = try World { map in
            for client in 1...UInt64(MapLimits.blocklist) { map.blocklist[client] = 1 << 40 }
        }
        let client = world.open(.client)
        world.commitsAtOnce = false
        world.ask(client, 1, "osd pool selfmanaged-snap create", ["pool": "rbd"])
        world.ask(client, 2, "osd blocklist clear")
        world.ask(client, 3, "osd blocklist add", ["client": "abcdef"])
        world.commitsAtOnce = true
        try world.commit()
        #expect(world.ends == [0, 0, 0] && world.map.epoch == Epoch(4))
        try world.restart()
        #expect(Array(world.map.blocklist.keys) == [0xabcdef])
    }

    @Test func blocklistIsEncodedAndStored() throws {
        let world = try World()
        let client = world.open(.client)
        try world.command(client, 1, "osd blocklist add", ["client": "client.7"])
        let copy = try OSDMap(decoding: world.map.encoded)
        #expect(copy.blocklist == world.map.blocklist && copy.blocklist.count == 1)
        try world.restart()
        #expect(world.map.blocklist == copy.blocklist)
    }

    @Test(
        arguments: [
            (["client": "osd.1"], EINVAL), (["client": "client."], EINVAL), (["client": "client.0"], EINVAL),
            (["client": "10.0.0.1:0/1"], EINVAL), ([:], EINVAL), (["client": "1", "expire": "0"], EINVAL),
            (["client": "1", "expire": "99999999999"], EINVAL), (["client": "10.0.9.0/24"], EINVAL),
            (["client": "10.0.9.9:6800"], EINVAL), (["client": "1", "addr": "10.0.9.9:0/1"], EINVAL),
        ] as [([String: String], Int32)])
    func invalidClientIsRejected(arguments: [String: String], errno: Int32) throws {
        let world = try World()
        let epoch = world.map.epoch
        let reply = try world.command(world.open(.client), 1, "osd blocklist add", arguments)
        #expect(reply.errno == errno && !reply.message.isEmpty && world.map.epoch == epoch)
    }
}
