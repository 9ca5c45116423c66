import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// The monitors assign metadata servers to file systems.
@Suite struct FileSystemTests {
    private let world: World

    init() throws {
        world = try World()
        #expect(try world.run("fs volume create", ["vol_name": "files"]).errno == 0)
    }

    private var record: FileSystemRecord? { world.core.records.fileSystem("files") }
    private var servers: [UInt64?] { record?.ranks.map(\.server?.instance) ?? [] }
    private var active: UInt64? { servers[0] }

    /// Opens a session for a server, and sends its beacon.
    @discardableResult
    private func beacon(of instance: UInt64, _ change: (inout MetadataBeacon) -> Void = { _ in }) -> SessionID {
        let session = world.open(.client, incarnation: instance)
        var beacon = MetadataBeacon(server: .init(instance: instance, name: "\(instance)", address: "127.0.0.1:6800/1"))
        change(&beacon)
        world.receive(
            .command(CommandRequest(number: 1, words: MetadataBeacon.words, input: beacon.json())), from: session)
        return session
    }

    /// Runs a command of `fs subvolume`, for which the server returns `errno` and a location.
    private func relay(_ verb: String, _ name: String, _ more: [String: String] = [:], errno: Int32 = 0) throws {
        func lastReply(to session: SessionID) throws -> CommandReply {
            for case (session, .commandReply(let reply)) in world.sent.reversed() { return reply }
            throw WireError("there is no reply")
        }
        let client = world.open(.client, incarnation: 9000 + UInt64(world.sent.count))
        world.ask(client, 1, "fs subvolume \(verb)", more.merging(["vol_name": "files", "sub_name": name]) { $1 })
        let command = try #require(try MetadataBeacon.Reply(json: lastReply(to: beacon(of: 1)).output).commands.first)
        beacon(of: 1) { $0.results = [.init(id: command.id, errno: errno, report: CephReport(["/\(name)", ""]))] }
        #expect(try lastReply(to: client).errno == errno)
    }

    @Test func grantsEndWithTheirSubvolume() throws {
        func paths() throws -> [String] {
            let key = String(try world.run("auth get", ["entity": "client.web"]).output)
            return ["/one", "/two"].filter { key.contains("path=\($0)") }
        }
        beacon(of: 1)
        for name in ["one", "two"] { try relay("authorize", name, ["auth_id": "web"]) }
        try relay("rm", "one", errno: ENOTEMPTY)
        try relay("rm", "one", ["retain_snapshots": "true"])
        try relay("rm", "one", ["group_name": "other"])
        #expect(try paths() == ["/one", "/two"])
        try relay("rm", "one")
        #expect(try paths() == ["/two"])
        #expect(try world.run("fs volume rm", ["vol_name": "files", "yes-i-really-mean-it": "true"]).errno == 0)
        #expect(try world.run("auth get", ["entity": "client.web"]).errno == ENOENT)
    }

    @Test func nothingIsStoredBelowLevel10() throws {
        let world = try World { $0.flags.level = FormatLevel(rawValue: 9) }
        let (count, pools) = (world.core.records.count, world.map.pools.count)
        #expect(try world.run("fs volume create", ["vol_name": "files"]).errno == EOPNOTSUPP)
        for (service, text) in [("mon", "allow r fsname=files"), ("osd", "allow rw tag cephfs data=files")] {
            #expect(
                try world.run("auth get-or-create", ["entity": "client.web", "caps \(service)": text]).errno
                    == EOPNOTSUPP)
        }
        #expect(world.core.records.count == count && world.map.pools.count == pools)
    }

    @Test func standbyTakesOverASecondAfterTheConnectionBreaks() throws {
        #expect(try world.details(of: "MDS_ALL_DOWN") == ["file system 'files' has no metadata server"])
        let first = beacon(of: 1)
        beacon(of: 2)
        world.core.sessionInterrupted(first)
        world.advance(700)
        #expect(active == 1)
        world.advance(600)
        #expect(active == 2 && world.map.blocklist[1] != nil && record?.ranks[0].silentAddress == nil)
    }

    @Test func ranksComeWithStandbysAndGoWhenTheyAreEmpty() throws {
        func set(_ count: String) throws -> Int32 {
            try world.run("fs set", ["vol_name": "files", "var": "max_mds", "val": count]).errno
        }
        #expect(try set("0") == EINVAL && set("33") == EINVAL && set("2") == 0)
        beacon(of: 1)
        #expect(try world.details(of: "MDS_UP_LESS_THAN_MAX") == ["file system 'files' has 1 of 2 active servers"])
        beacon(of: 2)
        #expect(servers == [1, 2] && record?.openRanks == 1)
        for instance: UInt64 in [1, 2] { beacon(of: instance) { $0.state = .active } }
        world.advance(300)
        let former = try #require(record).epoch
        #expect(try record?.openRanks == 2 && set("1") == 0)
        let epoch = try #require(record).epoch
        for (known, used, expected): (UInt32, Int, [UInt64?]) in [
            (former, 1, [1, 2]), (epoch, 2, [1, 2]), (epoch, 1, [1]),
        ] {
            beacon(of: 1) { ($0.state, $0.knownEpoch, $0.usedRanks) = (.active, known, used) }
            world.advance(300)
            #expect(servers == expected)
        }
        #expect(world.map.blocklist[2] != nil)
    }

    @Test(arguments: [false, true]) func silentServerIsReplacedAfterSixSeconds(leaderIsNew: Bool) throws {
        beacon(of: 1)
        if leaderIsNew { try world.restart() }
        world.advance(5500)
        beacon(of: 2)
        #expect(active == 1 && world.map.blocklist.isEmpty)
        world.advance(1000)
        #expect(active == 2 && world.map.blocklist[1] != nil)
        #expect(record?.ranks[0].silentAddress != nil)
    }
}
