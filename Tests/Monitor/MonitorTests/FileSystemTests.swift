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

    private var active: UInt64? { world.core.records.fileSystem("files")?.server?.instance }

    /// Opens a session for a standby, and sends its beacon.
    @discardableResult
    private func beacon(of instance: UInt64) -> SessionID {
        let session = world.open(.client, incarnation: instance)
        let beacon = MetadataBeacon(server: .init(instance: instance, name: "\(instance)", address: "127.0.0.1:6800/1"))
        world.receive(
            .command(CommandRequest(number: 1, words: MetadataBeacon.words, input: beacon.json())), from: session)
        return session
    }

    @Test func nothingIsStoredBelowLevel10() throws {
        let world = try World { $0.flags.level = .ninth }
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
        #expect(active == 2 && world.map.blocklist[1] != nil)
    }

    @Test(arguments: [false, true]) func silentServerIsReplacedAfterSixSeconds(leaderIsNew: Bool) throws {
        beacon(of: 1)
        if leaderIsNew { try world.restart() }
        world.advance(5500)
        beacon(of: 2)
        #expect(active == 1 && world.map.blocklist.isEmpty)
        world.advance(1000)
        #expect(active == 2 && world.map.blocklist[1] != nil)
    }
}
