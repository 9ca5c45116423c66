import ClusterMap
import Foundation
import NBD
import NIOCore
import NIOPosix
import Protocol
import RADOS
import RBD
import Testing
import Wire

import NBDGateway

/// The client's shells over real sockets, against a daemon with objects in memory.
@Suite(.timeLimit(.minutes(1))) struct ClusterTests {
    private func withCluster(
        _ body: (OneDaemonCluster, Cluster) async throws -> Void
    ) async throws {
        try await withMonitor { daemon, cluster, _ in try await body(daemon, cluster) }
    }

    private func withMonitor(
        _ body: (OneDaemonCluster, Cluster, Endpoint) async throws -> Void
    ) async throws {
        let group = MultiThreadedEventLoopGroup.singleton
        let (daemon, monitor) = try await OneDaemonCluster.start(on: group.next())
        let cluster = try await Cluster.connect(monitors: [monitor], name: "test@host:1", on: group.next())
        do { try await body(daemon, cluster, monitor) } catch {
            Issue.record(error)
        }
        await cluster.shutdown()
        try await daemon.stop()
    }

    @Test func imagesAreAdministeredOverSockets() async throws {
        try await withCluster { _, cluster in
            let images = Images(pool: try await cluster.pool(named: "rbd"))
            try await images.create("demo", size: ByteCount(64 << 20))
            try await images.create("other", size: ByteCount(1))
            #expect(try await images.list() == ["demo", "other"])
            try await images.resize("demo", to: ByteCount(128 << 20))
            #expect(try await images.info("demo").header.size == ByteCount(128 << 20))
            try await images.remove("other")
            #expect(try await images.list() == ["demo"])
            #expect(try await cluster.command(["status"]).message == "status")
            let missing = await #expect(throws: RADOSError.self) { _ = try await cluster.pool(named: "nope") }
            #expect(missing?.errno == 2)
        }
    }

    @Test func commandAfterShutdownFails() async throws {
        try await withCluster { _, cluster in
            await cluster.shutdown()
            await #expect(throws: RADOSError.self) { _ = try await cluster.command(["status"]) }
        }
    }

    @Test func ownEventLoopAnswersAfterShutdownAndEndsWithItsLastUser() async throws {
        try await withMonitor { _, _, monitor in
            func closedPool() async throws -> (pool: RADOSPool, thread: String) {
                let cluster = try await Cluster.connect(monitors: [monitor], name: "test@host:2")
                let pool = try await cluster.pool(named: "rbd")
                let thread = try await cluster.loop.submit {
                    try FileManager.default.destinationOfSymbolicLink(atPath: "/proc/thread-self")
                }.get()
                await cluster.shutdown()
                await #expect(throws: RADOSError.self) { _ = try await cluster.command(["status"]) }
                return (pool, "/proc/" + thread)
            }
            func useClosedPool() async throws -> String {
                let (pool, thread) = try await closedPool()
                await #expect(throws: RADOSError.self) {
                    _ = try await pool.perform([.assertExists], on: ObjectName("a"))
                }
                return thread
            }
            let thread = try await useClosedPool()
            while FileManager.default.fileExists(atPath: thread), !Task.isCancelled { await Task.yield() }
        }
    }

    @Test func timersDoNotKeepAClosedConnectionInMemory() async throws {
        final class Sentinel: Sendable {
            let freed: AsyncStream<Void>.Continuation
            init(_ freed: AsyncStream<Void>.Continuation) { self.freed = freed }
            deinit { freed.finish() }
        }
        let (life, freed) = AsyncStream.makeStream(of: Void.self)
        try await withMonitor { _, _, monitor in
            let sentinel = Sentinel(freed)
            let cluster = try await Cluster.connect(
                monitors: [monitor], name: "test@host:2", keyAgain: { withExtendedLifetime(sentinel) { nil } },
                on: MultiThreadedEventLoopGroup.singleton.next())
            _ = try await cluster.command(["status"], timeout: .seconds(3600))
            await cluster.shutdown()
        }
        for await _ in life {}
    }

    @Test func openImageIsWatchedSharedAndSurvivesMapChanges() async throws {
        try await withCluster { daemon, cluster in
            let images = Images(pool: try await cluster.pool(named: "rbd"))
            try await images.create("demo", size: ByteCount(64 << 20))
            let directory = ImageDirectory(cluster: cluster)
            #expect(try await directory.list() == ["rbd/demo"])
            let export = try await directory.open("demo")
            let again = try await directory.open("rbd/demo")
            #expect(export === again)
            let busy = await #expect(throws: RBDError.self) { try await images.remove("demo") }
            #expect(busy?.errno == 16)

            // The OSD drops the request. The new interval makes the client resend it.
            try await daemon.withOSD { $0.isMute = true }
            let image = try await ImageSession<Promised>.open("demo", in: cluster.pool(named: "rbd"), muted: daemon)
            let write = cluster.loop.makePromise(of: ImageOutcome.self)
            try await cluster.loop.submit {
                image.write(offset: (4 << 20) - 2, data: Bytes([1, 2, 3, 4]), reply: Promised(promise: write))
            }.get()
            try await daemon.withOSD { $0.isMute = false }
            try await daemon.changeMap { $0.osds[OSDID(0)]?.upFrom = $0.epoch }
            #expect(try await write.futureResult.get() == .done)
            let read = cluster.loop.makePromise(of: ImageOutcome.self)
            try await cluster.loop.submit {
                image.read(offset: (4 << 20) - 3, length: 6, reply: Promised(promise: read))
            }.get()
            #expect(
                try await read.futureResult.get()
                    == .parts([.data(Bytes([0, 1, 2])), .data(Bytes([3, 4])), .zeroes(1)]))

            await image.close()
            await directory.close(export)
            await directory.close(again)
            try await images.remove("demo")
            #expect(try await daemon.withOSD { $0.objects.names } == ["rbd_directory"])
        }
    }

    /// After pools swap names, a new client must not write to the image that existing clients still use.
    @Test func exportResolvesPoolNameAgainAfterPoolRename() async throws {
        try await withCluster { daemon, cluster in
            try await daemon.changeMap { map in
                map.pools[PoolID(2)] = Pool(
                    id: PoolID(2), name: "new", size: 1, minSize: 1, groupCount: 8, rule: 0, created: map.epoch,
                    application: "rbd")
            }
            // The command's reply arrives after the new map.
            _ = try await cluster.command(["status"])
            try await Images(pool: cluster.pool(named: "rbd")).create("demo", size: ByteCount(1 << 20))
            try await Images(pool: cluster.pool(named: "new")).create("demo", size: ByteCount(2 << 20))
            let directory = ImageDirectory(cluster: cluster)
            let old = try await directory.open("rbd/demo")
            #expect(old.size == 1 << 20)

            try await daemon.changeMap { map in
                map.pools[PoolID(1)]?.name = "old"
                map.pools[PoolID(2)]?.name = "rbd"
            }
            _ = try await cluster.command(["status"])
            let new = try await directory.open("rbd/demo")
            #expect(new.size == 2 << 20)
            await directory.close(new)
            await directory.close(old)
        }
    }

    /// Images beyond one event loop's share are served on a second one, with its own cluster connection. The clients of
    /// both are reported together.
    @Test func manyImagesUseTwoEventLoops() async throws {
        try await withMonitor { _, cluster, monitor in
            let images = Images(pool: try await cluster.pool(named: "rbd"))
            let loops = GatewayLoops(cluster, atMost: 2) {
                try await Cluster.connect(monitors: [monitor], name: "test@host:1")
            }
            let directory = ImageDirectory(cluster: cluster, loops: loops)
            var (exports, clients) = ([ImageExport](), [NIOLoopBound<ExportClient>]())
            for number in 0..<9 {
                try await images.create(Name("disk\(number)"), size: ByteCount(1 << 20))
                let export = try await directory.open("disk\(number)")
                let loop = export.loop ?? cluster.loop
                let client = try await loop.submit {
                    NIOLoopBound(ExportClient(name: "client\(number)"), eventLoop: loop)
                }.get()
                try await loop.submit { export.joined(by: client.value) }.get()
                clients.append(client)
                exports.append(export)
            }
            #expect(exports.map { $0.loop === cluster.loop } == (0..<9).map { $0 < 7 })
            #expect(try await directory.open("rbd/disk8") === exports[8])
            await directory.close(exports[8])

            var report = GatewayReport(name: "here", addresses: [])
            await directory.use.fillReport(&report)
            #expect(report.exports.map(\.clients) == (0..<9).map { ["client\($0)"] })

            for (client, export) in zip(clients, exports) {
                try await client.eventLoop.submit { export.left(by: client.value) }.get()
                await directory.close(export)
            }
            let again = try await directory.open("disk8")
            #expect(again.loop === cluster.loop, "there is room again")
            await directory.close(again)
            await loops.shutdown()
        }
    }

    @Test func missingImageIsReportedAsUnknownExport() async throws {
        try await withCluster { _, cluster in
            let directory = ImageDirectory(cluster: cluster)
            for name in ["nope", "nopool/x"] {
                let failure = await #expect(throws: OpenFailure.self) { _ = try await directory.open(name) }
                #expect(failure?.kind == .notFound)
            }
        }
    }
}

private struct Promised: ImageReply {
    let promise: EventLoopPromise<ImageOutcome>
    func finish(_ outcome: ImageOutcome) { promise.succeed(outcome) }
}

extension ImageSession {
    /// Opens an image while the OSD answers, then mutes the OSD again.
    fileprivate static func open(
        _ name: Name, in pool: RADOSPool, muted daemon: OneDaemonCluster
    ) async throws -> ImageSession {
        try await daemon.withOSD { $0.isMute = false }
        let image = try await open(name, in: pool)
        try await daemon.withOSD { $0.isMute = true }
        return image
    }
}
