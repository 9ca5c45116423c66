import Protocol
import RBD
import Wire

/// Clients that write to one image through gateways. The invariants of ownership are checked where writes are applied.
final class WriterStory: @unchecked Sendable {
    let world: ImageWorld
    /// True if gateways and commands behave as in release 0.10.
    let isFormer: Bool
    let isShared: Bool
    /// The clients whose writes were applied, in the order of their ownerships.
    private var owners: [UInt64] = []
    private var lastApplied: [UInt64: UInt64] = [:]
    /// The clients that have sent a write, in the order of their first ones.
    private var writers: [UInt64] = []
    /// The clients whose attachments are being removed, and those for which that has returned.
    private var detaching: Set<UInt64> = []
    private var detached: Set<UInt64> = []
    /// Keeps clients alive.
    private var clients: [WorldClient] = []

    init(seed: UInt64, isFormer: Bool = false, isShared: Bool = false) {
        (world, self.isFormer, self.isShared) = (ImageWorld(seed: seed), isFormer, isShared)
        world.level = isFormer ? FormatLevel(rawValue: 10) : .newest
        world.onChange = { [unowned self] object, steps in
            if case .write(0, let data)? = steps.first, ImageNaming.isOfData(object) { applied(data) }
        }
    }

    /// Creates the image, and runs the story. Returns the first violation.
    func run(size: UInt64 = 4096, _ body: @escaping @Sendable (WriterStory) async throws -> Void) -> String? {
        nonisolated(unsafe) var isDone = false
        world.time.begin { [self] in
            do {
                var options = ImageOptions()
                (options.layout, options.isShared) = (ImageLayout(order: 12), isShared)
                try await images().create("x", size: ByteCount(size), options: options)
                try await body(self)
                // Late messages still arrive.
                await world.time.pause(60_000)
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

    func gateway(on machine: String, at address: String = "10809") -> WorldGateway {
        WorldGateway(on: machine, at: address, in: self)
    }

    func client(_ kind: WorldClient.Kind, on machine: String, at gateways: WorldGateway...) -> WorldClient {
        clients.append(WorldClient(kind, on: machine, at: gateways, in: self))
        return clients[clients.count - 1]
    }

    func attach(_ client: WorldClient) async throws {
        guard !isFormer else { return }
        client.attachment = try await images().addAttachment(for: Name("\(client.id)"), to: "x").number
    }

    func detach(_ client: WorldClient) async throws {
        detaching.insert(client.id)
        if let number = client.attachment { try await images().removeAttachment(number, of: "x") }
        detached.insert(client.id)
    }

    /// Takes a snapshot as a backup or a mirror's round does.
    func backUp() async throws {
        let images = images()
        try await images.takeSealedSnapshots(of: [try await images.info("x")], as: Name("s\(world.nextNumber())"))
    }

    func pass(seconds: Int) async { await world.time.pause(seconds * 1000 + world.draw(1000)) }

    func passADay() async {
        await pass(seconds: 35)
        world.skippedSeconds += 86_400
    }

    // MARK: The invariants

    func willWrite(_ client: WorldClient) { if !writers.contains(client.id) { writers.append(client.id) } }

    private func applied(_ data: Bytes) {
        var reader = ByteReader(data)
        guard let client = try? reader.readU64(), let sequence = try? reader.readU64() else { return }
        if detached.contains(client) { world.fail("a write of \(client) was applied after its attachment was removed") }
        guard !isShared else { return }
        if sequence < lastApplied[client] ?? 0 { world.fail("write \(sequence) of \(client) has replaced a newer one") }
        lastApplied[client] = sequence
        guard owners.last != client else { return }
        if owners.contains(client) { world.fail("\(client) writes again after \(owners)") }
        owners.append(client)
    }

    func refused(_ client: WorldClient, _ errno: Int32) {
        guard detaching.contains(client.id) || !isShared && writers.last != client.id else {
            return world.fail("nobody has displaced \(client.id), but it is locked out with errno \(errno)")
        }
        world.count("a displaced client stayed out")
    }
}
