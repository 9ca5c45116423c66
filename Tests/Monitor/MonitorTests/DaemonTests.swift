import ClusterMap
import Foundation
import Glibc
import Logging
import Messenger
import Monitor
import MonitorClient
import NIOPosix
import Testing
import Wire

/// The monitor daemon with its directory, its port, and a client over TCP.
@Suite struct DaemonTests {
    private func configuration(_ directory: Scratch, port: UInt16 = 0) -> MonitorConfiguration {
        MonitorConfiguration(directory: directory.path + "/mon", listen: Endpoint(host: "127.0.0.1", port: port))
    }

    /// Sends a command as a new client.
    private func ask(
        _ endpoint: Endpoint, _ words: String, _ arguments: [String: String] = [:]
    ) async throws -> (errno: Int32, message: String) {
        var random = SystemRandomNumberGenerator()
        let identity = Identity(cluster: nil, entity: .client("test"), incarnation: random.next())
        let connection = try await MonitorConnection(
            monitors: [endpoint], identity: identity, on: MultiThreadedEventLoopGroup.singleton.next(),
            logger: Logger(label: "test"))
        let reply = try await connection.command(
            words: words.split(separator: " ").map(String.init), arguments: arguments)
        try await connection.shutdown()
        return (reply.errno, reply.message)
    }

    @Test func acknowledgedChangeSurvivesRestart() async throws {
        let scratch = try Scratch()
        let first = MonitorDaemon(configuration(scratch))
        let serving = try await first.start()
        #expect(try await ask(serving.endpoint, "pool create", ["pool": "images"]).message == "pool 'images' created")
        await first.stop()
        let second = MonitorDaemon(configuration(scratch))
        let again = try await second.start()
        #expect(again.cluster == serving.cluster)
        #expect(try await ask(again.endpoint, "pool get", ["pool": "images"]).errno == 0)
        #expect(try await ask(again.endpoint, "pool get", ["pool": "other"]).errno == ENOENT)
        await second.stop()
        #expect(await second.ended() == nil)
    }

    /// The store contains all keys.
    @Test func otherUsersCannotReadStore() async throws {
        let scratch = try Scratch()
        let daemon = MonitorDaemon(configuration(scratch))
        _ = try await daemon.start()
        var status = stat()
        #expect(stat(scratch.path + "/mon/maps", &status) == 0)
        #expect(status.st_mode & 0o777 == 0o700)
        await daemon.stop()
    }

    /// Creates a monitor's directory whose log has a damaged record. Returns the path of the log.
    private func damagedLog(in scratch: Scratch) async throws -> String {
        let first = MonitorDaemon(configuration(scratch))
        let serving = try await first.start()
        #expect(try await ask(serving.endpoint, "pool create", ["pool": "p0"]).errno == 0)
        for n in 0..<20 {
            let names = ["srcpool": "p\(n)", "destpool": "p\(n + 1)"]
            #expect(try await ask(serving.endpoint, "pool rename", names).errno == 0)
        }
        await first.stop()
        let maps = scratch.path + "/mon/maps"
        let logs = try FileManager.default.contentsOfDirectory(atPath: maps).filter { $0.hasSuffix(".log") }
        let log = try #require(logs.first)
        try flipABit(inTheMiddleOf: maps + "/" + log)
        return maps + "/" + log
    }

    /// RocksDB drops everything after a damaged record. The monitor would then reuse epochs that others already know.
    @Test func logMissingPublishedEpochsIsRejected() async throws {
        let scratch = try Scratch()
        let log = try await damagedLog(in: scratch)
        // The second start fails too: the first must not leave a log that looks intact.
        for _ in 0..<2 {
            let error = await #expect(throws: MonitorError.self) {
                try await MonitorDaemon(configuration(scratch)).start()
            }
            #expect(error?.errno == EIO)
            #expect(error?.description.contains("epochs") == true)
            #expect(error?.description.contains(scratch.path + "/mon/maps") == true)
        }
        // Once the log is repaired, everything in it is available again.
        try flipABit(inTheMiddleOf: log)
        let second = MonitorDaemon(configuration(scratch))
        let again = try await second.start()
        #expect(try await ask(again.endpoint, "pool get", ["pool": "p20"]).errno == 0)
        await second.stop()
    }

    /// There is no better copy, and the administrator declares the later epochs lost.
    @Test func damagedLogIsUsedOnceLossIsAccepted() async throws {
        let scratch = try Scratch()
        _ = try await damagedLog(in: scratch)
        var accepting = configuration(scratch)
        accepting.lostEpoch = Epoch(100)
        // The second start has nothing left to accept.
        for next in [accepting, configuration(scratch)] {
            let monitor = MonitorDaemon(next)
            let serving = try await monitor.start()
            #expect(try await ask(serving.endpoint, "health").errno == 0)
            await monitor.stop()
        }
        let empty = try Scratch()
        accepting.directory = empty.path + "/mon"
        let error = await #expect(throws: MonitorError.self) { try await MonitorDaemon(accepting).start() }
        #expect(error?.errno == ENOENT)
    }

    private func flipABit(inTheMiddleOf path: String) throws {
        let file = try #require(FileHandle(forUpdatingAtPath: path))
        let middle = try file.seekToEnd() / 2
        try file.seek(toOffset: middle)
        let byte = try #require(try file.read(upToCount: 1)?.first)
        try file.seek(toOffset: middle)
        try file.write(contentsOf: Data([byte ^ 0x10]))
        try file.close()
    }

    /// A monitor of an earlier version has no such file, and a crash may tear the last write to it.
    @Test(arguments: [nil, 0, 4096] as [UInt64?])
    func monitorStartsWithoutNewestEpochFile(_ torn: UInt64?) async throws {
        let scratch = try Scratch()
        let first = MonitorDaemon(configuration(scratch))
        let serving = try await first.start()
        #expect(try await ask(serving.endpoint, "pool create", ["pool": "images"]).errno == 0)
        await first.stop()
        let newest = scratch.path + "/mon/maps/newest"
        if let torn {
            let file = try #require(FileHandle(forUpdatingAtPath: newest))
            try file.seek(toOffset: torn)
            try file.write(contentsOf: Data([1, 2, 3]))
            try file.close()
        } else {
            #expect(unlink(newest) == 0)
        }
        let second = MonitorDaemon(configuration(scratch))
        let again = try await second.start()
        #expect(try await ask(again.endpoint, "pool get", ["pool": "images"]).errno == 0)
        await second.stop()
        #expect(access(newest, F_OK) == 0)
    }

    @Test func directoryInUseIsReportedWithItsProcess() async throws {
        let scratch = try Scratch()
        let first = MonitorDaemon(configuration(scratch))
        _ = try await first.start()
        let error = await #expect(throws: MonitorError.self) {
            try await MonitorDaemon(configuration(scratch)).start()
        }
        #expect(error?.errno == EBUSY)
        #expect(error?.description.contains("process \(getpid())") == true)
        await first.stop()
    }

    @Test func portInUseIsReported() async throws {
        let scratch = try Scratch()
        let other = try Scratch()
        let first = MonitorDaemon(configuration(scratch))
        let serving = try await first.start()
        let error = await #expect(throws: MonitorError.self) {
            try await MonitorDaemon(configuration(other, port: serving.endpoint.port)).start()
        }
        #expect(error?.errno == EADDRINUSE)
        #expect(error?.description.contains("\(serving.endpoint)") == true)
        await first.stop()
        // The failed monitor has released its directory.
        let again = MonitorDaemon(configuration(other))
        _ = try await again.start()
        await again.stop()
    }

    @Test func foreignDirectoriesAreRefused() async throws {
        let scratch = try Scratch()
        #expect(mkdir(scratch.path + "/mon", 0o755) == 0)
        let file = open(scratch.path + "/mon/block", O_CREAT | O_WRONLY, 0o600)
        close(file)
        let error = await #expect(throws: MonitorError.self) {
            try await MonitorDaemon(configuration(scratch)).start()
        }
        #expect(error?.errno == ENOTEMPTY)
        #expect(error?.description.contains("'block'") == true)
        let missing = await #expect(throws: MonitorError.self) {
            let nowhere = MonitorConfiguration(
                directory: scratch.path + "/a/b", listen: Endpoint(host: "127.0.0.1", port: 0))
            return try await MonitorDaemon(nowhere).start()
        }
        #expect(missing?.errno == ENOENT)
    }

    /// An interrupted creation has published nothing, so it starts over.
    @Test func interruptedCreationStartsOver() async throws {
        let scratch = try Scratch()
        #expect(mkdir(scratch.path + "/mon", 0o755) == 0)
        #expect(mkdir(scratch.path + "/mon/maps", 0o755) == 0)
        close(open(scratch.path + "/mon/creating", O_CREAT | O_WRONLY, 0o600))
        let monitor = MonitorDaemon(configuration(scratch))
        let serving = try await monitor.start()
        #expect(try await ask(serving.endpoint, "health").errno == 0)
        await monitor.stop()
        #expect(access(scratch.path + "/mon/creating", F_OK) != 0)
    }

    @Test func wildcardAddressIsRejected() async throws {
        let scratch = try Scratch()
        var wide = configuration(scratch)
        wide.listen = Endpoint(host: "0.0.0.0", port: 0)
        let error = await #expect(throws: MonitorError.self) { try await MonitorDaemon(wide).start() }
        #expect(error?.description.contains("0.0.0.0") == true)
    }
}

/// A temporary directory that is removed after the test.
final class Scratch {
    let path: String

    init() throws {
        var template = Array("/tmp/nacre-monitor-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else { throw WireError("no scratch directory: \(errno)") }
        path = String(decoding: template.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    deinit { try? FileManager.default.removeItem(atPath: path) }
}
