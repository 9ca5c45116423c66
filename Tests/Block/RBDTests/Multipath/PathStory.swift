import Protocol
import RBD
import Wire

/// NVMe hosts that use one image through three gateways. Late writes are detected where they are applied.
final class PathStory: @unchecked Sendable {
    static let objects: UInt64 = 8
    static let hostTimeout = 30_000

    let world: ImageWorld
    /// False if a path writes without its host's confirmation.
    let asksHosts: Bool
    private(set) var gateways: [WorldHost] = []
    private let writers: WriterStory
    private var lastApplied: [ObjectName: [UInt64: UInt64]] = [:]
    private var detached: Set<UInt64> = []
    private var hasMigrated = false
    private var isOver = false

    init(seed: UInt64, isShared: Bool = false, asksHosts: Bool = true) {
        writers = WriterStory(seed: seed, isShared: isShared)
        (world, self.asksHosts) = (writers.world, asksHosts)
        gateways = (0..<3).map { WorldHost("gateway\($0)", in: world) }
        world.delaysBlocklists = true
        world.onChange = { [unowned self] object, steps in
            // A migration copies whole objects.
            if case .write(let offset, let data)? = steps.first, ImageNaming.isOfData(object), offset > 0,
                data.count == 8
            {
                applied(data, of: offset / 8, to: object)
            }
        }
    }

    /// Returns the first violation.
    func run(_ body: @escaping @Sendable (PathStory) async throws -> Void) -> String? {
        writers.run(size: Self.objects << 12) { _ in try await body(self) }
    }

    func images() -> Images { writers.images() }

    func addHost() async throws -> MultipathHost {
        let attachment = try await images().addAttachment(for: Name("nqn.host\(world.nextNumber())"), to: "x")
        let host = MultipathHost(attachment: attachment.number, in: self)
        await host.connect()
        return host
    }

    func detach(_ host: MultipathHost) async throws {
        host.isBeingDetached = true
        do throws(RBDError) { try await images().removeAttachment(host.attachment, of: "x") } catch {
            // A command that begins while a migration commits may find no image. It must have changed nothing.
            guard hasMigrated, error.errno == Errno.noEntry else { throw error }
            await world.time.pause(5000)
            let attachment = try await images().leading(to: "x").info.header.attachments[host.attachment]
            guard attachment?.isBeingRemoved == false else { throw error }
            try await images().removeAttachment(host.attachment, of: "x")
        }
        detached.insert(host.attachment)
    }

    private func applied(_ data: Bytes, of attachment: UInt64, to object: ObjectName) {
        var reader = ByteReader(data)
        guard let number = try? reader.readU64() else { return }
        if detached.contains(attachment) {
            world.fail("a write was applied after attachment \(attachment) was removed")
        }
        if number < lastApplied[object, default: [:]].updateValue(number, forKey: attachment) ?? 0 {
            world.fail("write \(number) of \(attachment) has replaced a newer one")
        }
    }

    // MARK: Random faults

    /// Each host writes and reads two blocks at a time, during this many faults. The first host is then detached.
    func play(_ hosts: [MultipathHost], faults: Int) async throws {
        var workers: [Task<Void, Never>] = []
        for host in hosts {
            for object: UInt64 in 0..<2 {
                workers.append(
                    world.time.begin { [self] in
                        while await host.write(to: object), !isOver {
                            await world.time.pause(world.draw(1000))
                            await host.verify(object)
                        }
                    })
            }
        }
        for _ in 0..<faults {
            let host = hosts[world.draw(hosts.count)]
            await host.connect()
            host.prefersOptimized = !world.oneIn(3)
            if !host.paths.isEmpty { await disturb(host.paths[world.draw(host.paths.count)]) }
            await world.time.pause(world.draw(2000))
        }
        try await detach(hosts[0])
        isOver = true
        for worker in workers { await worker.value }
    }

    private func disturb(_ path: WorldPath) async {
        switch world.draw(16) {
        case 0...5: path.hold(.io, for: world.draw(10_000))
        case 6...8: path.hold(.admin, for: world.draw(10_000))
        case 9...11: world.cut(path.gateway, for: world.draw(world.oneIn(4) ? 40_000 : 5000))
        case 12:
            let index = world.draw(gateways.count)
            world.end(gateways[index])
            return gateways[index] = WorldHost("gateway\(index)", in: world)
        // These commands may fail because of other faults.
        case 13: world.time.begin { [writers] in try? await writers.backUp() }
        case 14: world.time.begin { [self] in try? await migrate() }
        default: break
        }
        await world.time.pause(world.draw(2000))
        if !world.oneIn(4) { path.giveUp() }
    }

    private func migrate() async throws {
        guard !hasMigrated else { return }
        hasMigrated = true
        let mover = ImageMover(on: WorldHost("command", in: world))
        try await mover.prepare("x", to: nil, in: images(), options: ImageOptions(layout: ImageLayout(order: 12)))
        try await mover.execute("x")
        try await mover.commit("x")
    }
}
