import ClusterMap
import NBD
import NIOPosix
import Protocol
import RADOS
import RBD
import Testing
import Wire

import NBDGateway

/// Connections to images that are renamed while they are in use.
@Suite(.timeLimit(.minutes(1))) struct RenamedImageTests {
    private func withImages(_ body: (Cluster, Images) async throws -> Void) async throws {
        let group = MultiThreadedEventLoopGroup.singleton
        let (daemon, monitor) = try await OneDaemonCluster.start(on: group.next())
        let cluster = try await Cluster.connect(monitors: [monitor], name: "test@host:1", on: group.next())
        try await body(cluster, Images(pool: try await cluster.pool(named: "rbd")))
        await cluster.shutdown()
        try await daemon.stop()
    }

    @Test func renamedImageIsFoundByOldNameWhileInUse() async throws {
        try await withImages { cluster, images in
            // Open with a seat, like a gateway whose clients disconnect cleanly.
            let directory = ImageDirectory(cluster: cluster, user: ImageUser(seat: "here"))
            try await images.create("demo", size: ByteCount(64 << 20))
            let old = try await directory.open("demo")
            try await images.rename("demo", to: "kept")
            let next = ImageDirectory(cluster: cluster, user: ImageUser(seat: "there"))
            let again = try await next.open("demo")
            #expect(again.description.size == 64 << 20)
            await directory.close(old)
            let error = await #expect(throws: RBDError.self) {
                try await images.create("demo", size: ByteCount(1 << 20))
            }
            #expect(error?.errno == 16)
            await next.close(again)
            try await images.create("demo", size: ByteCount(1 << 20))
            let new = try await directory.open("demo")
            #expect(new.description.size == 1 << 20)
            await directory.close(new)
        }
    }

    /// A client that has found an image can request exactly that one, even if another has taken its name.
    @Test func renamedImageIsFoundByIdentity() async throws {
        try await withImages { cluster, images in
            let directory = ImageDirectory(cluster: cluster)
            let info = try await images.create("demo", size: ByteCount(64 << 20))
            let pool = try await cluster.pool(named: "rbd").id
            let identity = try await ImageIdentity(info, of: pool, in: cluster)
            let first = try await ImageIdentity(info, at: SnapID(7), of: pool, in: cluster)
            #expect(ImageIdentity(identity.description) == identity && ImageIdentity(first.description) == first)
            let old = try await directory.open("demo")
            try await images.rename("demo", to: "kept")

            let byIdentity = try await directory.open("@\(identity)")
            let byName = try await directory.open("kept")
            #expect(byIdentity === old && byName === old)
            let mine = try await directory.open("@\(identity)#me")
            #expect(mine !== old)
            await directory.close(mine)
            for export in [old, byIdentity, byName] { await directory.close(export) }
            #expect(try await directory.describe("@\(identity)").name == "rbd/kept")

            for name in ["@", "@x", "@\(identity)/nowhere", "@\(identity).77", "@1\(identity)"] {
                let failure = await #expect(throws: OpenFailure.self, "\(name)") {
                    _ = try await directory.describe(name)
                }
                #expect(failure?.kind != .unavailable)
            }
            let named = ImageDirectory(
                cluster: cluster,
                policy: try ExportPolicy(aliases: [ExportPolicy.Alias(parsing: "a=kept,ro")], isClosed: true))
            await #expect(throws: OpenFailure.self) { _ = try await named.describe("@\(identity)") }
        }
    }
}
