import ImageMirroring
import Protocol
import RADOS
import Sites
import Wire

import RBD

/// Two mirrored images with writers at both sites, while an operator fails over and back. Processes crash and stall at
/// any step, and links are cut.
final class MirrorStory: @unchecked Sendable {
    static let names: [Name] = ["a", "b"]
    static let block = 4096
    let sites: TwoSites
    let isGroup: Bool
    var isEnding = false
    private(set) var tasks = 0
    private var services: [SiteProcess] = []
    /// The processes that faults may hit.
    private var exposed: [SiteProcess] = []
    /// The latest term in which a write was acknowledged, by image.
    var acknowledged: [Name: (term: UInt64, site: Int)] = [:]
    /// The content of each snapshot when it was first read, by its time.
    var contents: [Timestamp: [UInt8]] = [:]

    var world: ImageWorld { sites.worlds[0] }
    var time: VirtualTime { sites.time }

    init(seed: UInt64) { (sites, isGroup) = (TwoSites(seed: seed), seed % 2 == 1) }

    func simulate(milliseconds: Int) {
        begin { [self] in await setUp() }
        guard time.run(atMost: 120_000, until: { tasks == 0 }), world.failure == nil else {
            return world.fail("no setup")
        }
        services = (0..<4).map { startService($0) }
        for site in 0..<2 {
            for name in Self.names { begin { [self] in await write(to: name, at: site) } }
            begin { [self] in await operate(at: site) }
        }
        begin { [self] in await disturb() }
        begin { [self] in await watch() }
        _ = time.run(atMost: milliseconds) { world.failure != nil }
        isEnding = true
        if !time.run(atMost: 1_800_000, until: { tasks == 0 }) { world.fail("something never ends") }
        if world.failure == nil {
            begin { [self] in await finish() }
            if !time.run(atMost: 3_600_000, until: { tasks == 0 }) { world.fail("the end never ends") }
        }
        for service in services { service.kill() }
        _ = time.run(atMost: 200_000) { false }
    }

    private func begin(_ body: @escaping @Sendable () async -> Void) {
        tasks += 1
        time.begin { [self] in
            await body()
            tasks -= 1
        }
    }

    private func setUp() async {
        let mirrors = (0..<2).map { PoolMirror(sites.process("setup", at: $0)) }
        do {
            for site in 0..<2 {
                try await mirrors[site].enable(.image, siteName: TwoSites.token(site).name)
                try await mirrors[site].directory.changeSchedules(of: "") { all throws(RBDError) in
                    all = [try Schedule(interval: "1m")]
                }
            }
            try await mirrors[1].pair(with: TwoSites.token(0), as: TwoSites.token(1))
            try await mirrors[1].setWitness(TwoSites.token(TwoSites.witness))
            let images = Images(mirrors[0].store), groups = ImageGroups(images, pool: images.poolID)
            if isGroup { try await groups.create("both") }
            for name in Self.names {
                try await images.create(name, size: ByteCount(UInt64(6 * Self.block)), options: ImageOptions(order: 13))
                if isGroup { try await groups.add(name, to: "both") }
                try await mirrors[0].enable(name)
            }
        } catch { world.fail("setup: \(error)") }
    }

    private func startService(_ number: Int) -> SiteProcess {
        let process = sites.process("service", at: number % 2)
        let worker = PoolWorker(process, name: "service-\(number)") { [self] in world.note("service-\(number): \($0)")
        }
        process.task = time.begin { await worker.run() }
        return process
    }

    // MARK: Faults

    private func disturb() async {
        while !isEnding {
            await time.pause(world.draw(25_000))
            exposed.removeAll(where: \.here.isDead)
            let site = world.draw(2), duration = 1000 + world.draw(100_000)
            switch world.draw(8) {
            case 0: sites.cut(0, 1, for: duration)
            case 1: sites.cut(site, TwoSites.witness, for: duration)
            case 2:
                // The site is cut off from everything, and goes on.
                sites.cut(0, 1, for: duration + 30_000)
                sites.cut(site, TwoSites.witness, for: duration + 30_000)
            case 3, 4: await strikeService()
            default:
                guard !exposed.isEmpty else { continue }
                let process = exposed[world.draw(exposed.count)]
                world.oneIn(2) ? process.kill() : process.suspend(for: duration / 2)
            }
        }
    }

    /// Hits a service, if possible a moment after it has begun to write to a copy.
    private func strikeService() async {
        var number = world.draw(services.count)
        for _ in 0..<2000 where !isEnding {
            if let busy = services.firstIndex(where: { !$0.here.disks.isEmpty }) {
                number = busy
                world.count("a service was hit during a copy")
                break
            }
            await time.pause(10)
        }
        await time.pause(world.draw(60))
        guard world.oneIn(2) else { return services[number].suspend(for: world.draw(70_000)) }
        services[number].kill()
        await time.pause(world.draw(40_000))
        services[number] = startService(number)
    }

    // MARK: Writers

    private func write(to name: Name, at site: Int) async {
        while !isEnding {
            await time.pause(world.draw(20_000))
            let process = sites.process("gateway", at: site)
            exposed.append(process)
            if let disk = try? await WorldDisk.open(name, in: process.here, for: "") {
                for _ in 0..<world.draw(60) where !isEnding {
                    guard await change(disk, name, at: site) else { break }
                    await time.pause(world.draw(2000))
                }
                await disk.close()
            }
            process.kill()
        }
    }

    /// Writes or discards a block. False if that has failed.
    private func change(_ disk: WorldDisk, _ name: Name, at site: Int) async -> Bool {
        let offset = UInt64(world.draw(Int(disk.image.size) / Self.block) * Self.block)
        let data = Bytes(repeating: UInt8(1 + world.draw(255)), count: Self.block), discards = world.oneIn(5)
        return await withCheckedContinuation { continuation in
            disk.begin { image, reply in
                discards
                    ? image.discard(offset: offset, length: UInt64(Self.block), reply: reply)
                    : image.write(offset: offset, data: data, reply: reply)
            } ended: { [self] outcome in
                if outcome == .done { recordAcknowledgement(name, term: disk.info.header.mirror?.term ?? 0, at: site) }
                if outcome == .failed(errno: Errno.readOnly), disk.info.header.mirror?.role == .primary {
                    world.count("a writer was fenced")
                }
                continuation.resume(returning: outcome == .done)
            }
        }
    }

    // MARK: The operator

    private func operate(at site: Int) async {
        while !isEnding {
            await time.pause(world.draw(15_000))
            let name = Self.names[world.draw(2)]
            guard let role = try? await MirroredImage(name, in: observer(at: site)).mirror.role else { continue }
            let process = sites.process("admin", at: site)
            // Most commands take less than this.
            if world.oneIn(3) { time.after(world.draw(300)) { process.kill() } } else { exposed.append(process) }
            do {
                let done = try await command(on: name, role, PoolMirror(process))
                world.note("site \(site), \(name) is \(role): \(done)")
                world.count(done)
            } catch {
                world.note("site \(site), \(name) is \(role): \(error)")
                if process.here.isDead { world.count("a command died") }
            }
            process.kill()
        }
    }

    private func command(on name: Name, _ role: ImageMirror.Role, _ mirror: PoolMirror) async throws -> String {
        switch (role, world.draw(8)) {
        case (.primary, 0...1):
            try await mirror.demote(name)
            return "demoted"
        case (.primary, 2...3): _ = try await mirror.snapshot(name)
        case (.primary, 4):
            try await Images(mirror.store).resize(
                name, to: ByteCount(UInt64((2 + world.draw(7)) * Self.block)), allowShrink: true)
        case (.primary, 5...6): try await Images(mirror.store).createSnapshot(Name("s\(world.draw(3))"), of: name)
        case (.primary, _): try await Images(mirror.store).removeSnapshot(Name("s\(world.draw(3))"), of: name)
        case (.split, 0...5), (.secondary, 0):
            return try await mirror.resync(name) == .follows(keeping: nil)
                ? "a copy was resynced" : "resynced after a split"
        case (.demoted, 0...4): break
        default:
            let isForced = role != .demoted && (role != .secondary || world.oneIn(2))
            return try await promote(name, isForced: isForced, mirror) ? "promoted by force" : "promoted in order"
        }
        return "another command"
    }

    /// True if the promotion had to fence the other site.
    func promote(_ name: Name, isForced: Bool, _ mirror: PoolMirror) async throws -> Bool {
        var hasFenced = false
        var promotion = Promotion(mirror, isForced: isForced, siteIsOff: nil) {
            hasFenced = hasFenced || $0.contains("witness")
        }
        if let failure = try await promotion.promote([try await MirroredImage(name, in: mirror.store)]).first {
            throw failure
        }
        return hasFenced
    }
}
