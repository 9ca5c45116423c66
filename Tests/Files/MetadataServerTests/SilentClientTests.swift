import Conditions
import FileFormat
import FileWire
import Glibc
import MetadataServer
import Testing
import Wire

@Suite struct SilentClientTests {
    private let world = World(Seeded(seed: 1))
    private let writer: ModelClient
    private let inode: InodeNumber

    init() throws {
        writer = world.addClient()
        try writer.call(.mkdir, "d")
        inode = try world.result { [writer] in writer.write(1, at: 0, to: "d/file", then: $0) }
        writer.forgetAll()
    }

    private func write(_ byte: UInt8) throws {
        _ = try world.result { writer.write(byte, at: 0, to: "d/file", then: $0) }
    }
    private func read(_ client: ModelClient) throws -> [UInt8] { try world.result { client.read("d/file", then: $0) } }

    private func pausedReader(isLinux: Bool = false) throws -> ModelClient {
        let reader = world.addClient(isLinux: isLinux)
        #expect(try reader.list("d") == ["file": 1] && read(reader) == [1])
        reader.isAlive = false
        return reader
    }

    @Test func writerReadsItsOwnWritesWhileARevocationIsUnanswered() throws {
        let (reader, slow) = (world.addClient(), world.addClient())
        _ = try world.result { slow.write(1, at: 0, to: "other", then: $0) }
        try write(2)
        #expect(try read(reader) == [2] && read(writer) == [2])
        try slow.call(.getattr, "d/file")
        #expect(slow.files[inode]?.grant.rights.contains(.read) == true)
        slow.isStuck = true
        reader.forgetAll()
        world.run(seconds: 1)
        for byte in 3...6 as ClosedRange<UInt8> {
            try write(byte)
            #expect(try read(writer) == [byte])
        }
    }

    @Test(arguments: [false, true]) func readerKeepsItsSessionAndSeesTheChanges(isLinux: Bool) throws {
        let reader = try pausedReader(isLinux: isLinux), start = world.now
        try write(2)
        #expect(world.now - start >= 29_000)
        #expect(try writer.call(.mkdir, "d/new").errno == 0 && world.now - start < 33_000)
        world.run(seconds: 200)
        reader.wake()
        #expect(try read(reader) == [2])
        world.run(seconds: 2)
        world.startServer()
        #expect(try read(reader) == [2] && world.blocklist.isEmpty)
    }

    @Test func snapshotDoesNotWaitForAReader() throws {
        _ = try pausedReader()
        let start = world.now
        #expect(try writer.call(.makeSnapshot, "/s").errno == 0 && world.now - start < 2000)
    }

    @Test func staleClientIsEvictedAfterFiveMinutes() throws {
        let reader = try pausedReader()
        try write(2)
        world.run(seconds: 260)
        #expect(world.blocklist.isEmpty)
        world.run(seconds: 20)
        #expect(world.blocklist == [reader.address])
    }

    @Test func takeoverEvictsAStaleClient() throws {
        let reader = try pausedReader()
        try write(2)
        reader.isAlive = true
        world.startServer()
        #expect(try read(writer) == [2] && world.blocklist == [reader.address])
    }

    @Test func silentReaderIsEvictedAtAnOldFormatLevel() throws {
        world.level = ClusterFeature.fileSystems.level
        let reader = try pausedReader()
        try write(2)
        #expect(world.blocklist == [reader.address])
    }

    /// The client requests a new session `steps` events after its eviction has started.
    @Test(arguments: [0, 1, 2, 100]) func evictedClientGetsNoNewSession(steps: Int) throws {
        world.core.execute(.init(id: 1, words: "fs client evict", arguments: ["id": "\(writer.id)"]))
        for _ in 0..<steps { world.step() }
        world.drop(channels: "0 link ")
        writer.openSession(with: 0)
        world.run { writer.isRefused }
        writer.request(.unlink, "d/file") { _ in Issue.record("the server has answered") }
        #expect(try read(world.addClient()) == [1])
    }
}
