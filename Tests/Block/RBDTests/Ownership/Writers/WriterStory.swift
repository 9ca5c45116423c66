import Protocol
import RBD
import Wire

/// One image, `x`, in a cluster in memory, for tests of its sessions.
final class WriterStory: @unchecked Sendable {
    let world: ImageWorld

    init(seed: UInt64) {
        world = ImageWorld(seed: seed)
        world.level = .newest
    }

    /// Creates the image, and runs the story. Returns the first failure.
    func run(size: UInt64 = 4096, _ body: @escaping @Sendable (WriterStory) async throws -> Void) -> String? {
        nonisolated(unsafe) var isDone = false
        world.time.begin { [self] in
            do {
                try await images().create(
                    "x", size: ByteCount(size), options: ImageOptions(layout: ImageLayout(order: 12)))
                try await body(self)
            } catch { world.fail("\(error)") }
            isDone = true
        }
        if !world.time.run(atMost: 3_600_000, until: { isDone || world.failure != nil }) {
            world.fail("somebody hangs")
        }
        return world.failure
    }

    /// The images, as a new command sees them.
    func images() -> Images { WorldHost("command", in: world).images(as: world.nextNumber()) }

    /// Takes a snapshot as a backup or a mirror's round does.
    func backUp() async throws {
        let images = images()
        try await AtomicSnapshots(images.store).takeSealedSnapshots(
            of: [try await images.info("x")], as: Name("s\(world.nextNumber())"))
    }
}
