import Protocol
import RBD
import Wire

/// An image of the story.
final class StoryImage: @unchecked Sendable {
    var name: Name
    /// The new name during a rename.
    var nextName: Name?
    var id: String
    /// The ids of all images that this one was moved from or is being migrated to.
    var ids: Set<String>
    let isShared: Bool
    let depth: Int
    var history: DiskHistory
    /// The size in sectors, and the number of sectors whose content is certain during a shrink.
    var size: Int
    var certain = Int.max
    /// The content of its snapshots.
    var snapshots: [Name: [UInt32]] = [:]
    /// True if users may open it.
    var isWanted = true
    var isGone = false
    /// Users who have it open, or are about to.
    var users = 0
    /// The number of completed changes.
    var changes = 0
    /// The host that wrote to it last.
    var owner: WorldHost?

    init(_ info: ImageInfo, _ stamps: [UInt32], depth: Int, isShared: Bool) {
        (name, id, size) = (info.name, info.id, Int(info.header.size.rawValue) / DiskHistory.sector)
        ids = [info.id]
        (self.depth, self.isShared) = (depth, isShared)
        history = DiskHistory(stamps, count: ImageStory.most)
    }

    /// Sectors whose content is known.
    var known: Int { min(size, certain) }
}

/// A random scenario. Two gateways are partitioned and killed while users write through them. For each image, one task
/// creates snapshots and clones, resizes and renames it, with commands that may crash midway. All content is checked
/// against `DiskHistory`.
final class ImageStory: @unchecked Sendable {
    /// Sectors of the largest image.
    static let most = 300

    let world: ImageWorld
    private var gateways: [WorldHost]
    private var former: [WorldHost] = []
    /// Commands whose outcome is unknown.
    private var lost: [WorldHost] = []
    private(set) var images: [StoryImage] = []
    private var isEnding = false
    private var tasks = 0
    private var lastTime = 0
    private var lastName = 0
    var isOver: Bool { isEnding || world.failure != nil }

    /// If false, clients write without a takeover, which the checks must detect.
    private let asks: Bool

    init(seed: UInt64, asks: Bool = true) {
        self.asks = asks
        world = ImageWorld(seed: seed)
        gateways = [WorldHost("gateway 0", in: world), WorldHost("gateway 1", in: world)]
    }

    /// Runs the scenario for this long, then checks the final state.
    func simulate(milliseconds: Int) {
        begin { [self] in
            for number in 0..<2 { await create(isShared: number == 1) }
            await disturb()
        }
        _ = world.time.run(atMost: milliseconds) { world.failure != nil }
        isEnding = true
        if !world.time.run(atMost: 1_800_000, until: { tasks == 0 }) { world.fail("something never ends") }
        guard world.failure == nil else { return }
        begin { [self] in await finish() }
        if !world.time.run(atMost: 3_600_000, until: { tasks == 0 }) { world.fail("the end never ends") }
    }

    private func begin(_ body: @escaping @Sendable () async -> Void) {
        tasks += 1
        world.time.begin { [self] in
            await body()
            tasks -= 1
        }
    }

    func moment() -> Int {
        lastTime += 1
        return lastTime
    }

    func newName() -> Name {
        lastName += 1
        return Name("image \(lastName)")
    }

    // MARK: Gateways

    /// Whether abandoned requests of gateways may still arrive.
    var hasStragglers: Bool { (gateways + former).contains { $0.isDisconnected || $0.hasStragglers } }

    private func disturb() async {
        while !isOver {
            await world.time.pause(world.draw(40_000))
            let number = world.draw(2)
            if world.oneIn(3) {
                world.end(gateways[number])
                former.append(gateways[number])
                gateways[number] = WorldHost("gateway \(number)", in: world)
            } else {
                world.cut(gateways[number], for: world.oneIn(2) ? world.draw(3000) : world.draw(70_000))
            }
        }
    }

    // MARK: Users

    func add(_ image: StoryImage) {
        images.append(image)
        for seat in 0..<2 { begin { [self] in await use(image, seat) } }
        begin { [self] in await runCommands(for: image) }
    }

    private func use(_ image: StoryImage, _ seat: Int) async {
        while !isOver, !image.isGone {
            await world.time.pause(world.draw(3000))
            guard image.isWanted, !isOver, !image.isGone else { continue }
            let gateway = gateways[world.draw(2)]
            image.users += 1
            defer { image.users -= 1 }
            let (name, next) = (world.oneIn(2) ? image.nextName ?? image.name : image.name, image.nextName)
            let disk = try? await WorldDisk.open(
                name, in: gateway, for: "\(gateway.name.prefix(9)) \(seat)", isShared: image.isShared, asks: asks)
            guard let disk else { continue }
            if !image.ids.contains(disk.info.id) {
                world.fail("'\(name)' stands for \(disk.info.id) and not for \(image.id)")
            }
            if next != nil { world.count("an image was opened while it got another name") }
            for _ in 0..<5 + world.draw(80) where !disk.isOver && image.isWanted && !isOver {
                act(on: disk, image)
                await world.time.pause(world.oneIn(30) ? world.draw(8000) : world.draw(image.isShared ? 4 : 12))
            }
            while disk.outstanding > 0 { await world.time.pause(20) }
            await disk.close(closedCleanly: !world.oneIn(4))
        }
    }

    private func act(on disk: WorldDisk, _ image: StoryImage) {
        let size = min(Int(disk.image.size) / DiskHistory.sector, Self.most)
        guard disk.outstanding < 4, size > 0 else { return }
        let first = world.draw(size)
        let range = first..<min(size, first + 1 + (world.oneIn(12) ? world.draw(size) : world.draw(6)))
        let kind = world.draw(8)
        guard kind < 5 else { return read(range, disk, image) }
        guard image.history.isQuiet(range, afterLoss: !image.isShared) else { return }
        let began = moment()
        let stamp = kind < 3 ? UInt32(began) : 0
        image.history.begin(range, stamp, at: began)
        let (offset, length) = (UInt64(range.lowerBound * DiskHistory.sector), UInt64(range.count * DiskHistory.sector))
        disk.begin { disk, reply in
            switch kind {
            case 0...2:
                let data = DiskHistory.bytes(stamp, range.count)
                disk.write(offset: offset, data: Bytes(data), reply: reply)
            case 3: disk.discard(offset: offset, length: length, reply: reply)
            default: disk.writeZeroes(offset: offset, length: length, keepsSpace: world.oneIn(2), reply: reply)
            }
        } ended: { [self] outcome in
            switch outcome {
            case .done:
                image.history.end(range, began: began, at: moment())
                image.changes += 1
                image.owner = disk.host
            case .failed(Errno.notPermitted), .failed(Errno.noSpace), .failed(Errno.invalid):
                image.history.refuse(range, began: began)
            case nil, .failed(Errno.blocklisted), .failed(Errno.noEntry): image.history.lose(range, began: began)
            default: world.fail("a change of \(image.name) ended with \(outcome!)")
            }
        }
    }

    private func read(_ range: Range<Int>, _ disk: WorldDisk, _ image: StoryImage) {
        let (floors, known) = (image.history.floors, image.known)
        disk.begin {
            $0.read(offset: UInt64(range.lowerBound * 512), length: range.count * DiskHistory.sector, reply: $1)
        } ended: { [self] outcome in
            switch outcome {
            case nil, .failed(Errno.blocklisted), .failed(Errno.noEntry), .failed(Errno.invalid): return
            case .failed: return world.fail("a read of \(image.name) ended with \(outcome!)")
            default: break
            }
            guard let stamps = DiskHistory.stamps(outcome?.bytes(range.count * DiskHistory.sector) ?? [1, 2, 3]) else {
                return world.fail("\(image.name) has a part of a sector in \(range)")
            }
            let count = max(0, min(range.upperBound, known, image.known) - range.lowerBound)
            let wrong = image.history.violation(
                Array(stamps.prefix(count)), at: range.lowerBound, Array(floors[range]))
            if let wrong { world.fail("\(image.name), through \(disk.host.name): \(wrong)") }
        }
    }

    // MARK: Commands

    /// Runs a command in its own process, which may crash or be partitioned at any time. Returns nil if the outcome is
    /// unknown.
    func command<Answer: Sendable>(
        _ what: String, isCalm: Bool = false, _ body: @Sendable (Images) async throws(RBDError) -> Answer
    ) async -> Result<Answer, RBDError>? {
        await process(what, isCalm: isCalm) { host throws(RBDError) in
            try await body(host.images(as: host.world.nextNumber()))
        }
    }

    /// Like `command`, for a body that opens images.
    func process<Answer: Sendable>(
        _ what: String, isCalm: Bool = false, _ body: @Sendable (WorldHost) async throws(RBDError) -> Answer
    ) async -> Result<Answer, RBDError>? {
        let host = WorldHost("command \(world.draw(2))", in: world)
        var wasDisconnected = false
        if !isCalm, world.oneIn(4) {
            world.time.after(world.draw(world.oneIn(2) ? 30 : 400)) { [self] in world.end(host) }
        } else if !isCalm, world.oneIn(12) {
            wasDisconnected = true
            world.time.after(world.draw(60)) { [self] in world.cut(host, for: world.draw(70_000)) }
        }
        world.note("\(host.name): \(what)")
        let result: Result<Answer, RBDError>
        do throws(RBDError) { result = .success(try await body(host)) } catch {
            result = .failure(error)
        }
        world.note("\(host.name): \(what) gave \(result)")
        if case .failure = result, host.isDead || wasDisconnected {
            world.count("a command died")
            lost.append(host)
            return nil
        }
        return result
    }

    /// Waits until all requests of lost commands have arrived, because they could recreate removed objects.
    func awaitLost() async {
        while lost.contains(where: \.hasMessagesInFlight) { await world.time.pause(500) }
        lost = []
    }

    /// Retries a command until it succeeds or fails with one of `refusals`, which it then returns.
    @discardableResult
    func retry(
        _ what: String, unless refusals: [Int32] = [], _ body: @Sendable (Images) async throws(RBDError) -> Void
    ) async -> Int32? {
        await retryInProcess(what, unless: refusals) { host throws(RBDError) in
            try await body(host.images(as: host.world.nextNumber()))
        }
    }

    /// Like `retry`, for a body that opens images.
    @discardableResult
    func retryInProcess(
        _ what: String, unless refusals: [Int32] = [], _ body: @Sendable (WorldHost) async throws(RBDError) -> Void
    ) async -> Int32? {
        var last = "nothing"
        for attempt in 0..<60 where world.failure == nil {
            switch await process(what, isCalm: attempt > 2, body) {
            case .success: return nil
            case .failure(let error) where refusals.contains(error.errno): return error.errno
            case .failure(let error): last = error.description
            case nil: break
            }
            await world.time.pause(1000 + world.draw(5000))
        }
        world.fail("\(what) never ends: \(last)")
        return nil
    }

    /// The content of an image or of one of its snapshots.
    func content(_ name: Name, at snapshot: Name? = nil) async -> [UInt32]? {
        for _ in 0..<60 where world.failure == nil {
            let host = WorldHost("reader", in: world)
            if let disk = try? await WorldDisk.open(name, at: snapshot, in: host, for: "") {
                let bytes = await disk.content()
                await disk.close()
                if let bytes { return DiskHistory.stamps(bytes) }
            }
            await world.time.pause(2000)
        }
        world.fail("'\(name)' at \(snapshot.map(\.text) ?? "its end") cannot be read")
        return nil
    }

    private func create(isShared: Bool) async {
        let (name, size) = (newName(), 20 + world.draw(Self.most - 20))
        let options = ImageOptions(order: UInt8(12 + world.draw(4)))
        await retry("create \(name)", unless: [Errno.exists]) { images throws(RBDError) in
            try await images.create(name, size: ByteCount(UInt64(size * 512)), options: options)
        }
        if let info = await info(name) { add(StoryImage(info, [], depth: 0, isShared: isShared)) }
    }

    func info(_ name: Name) async -> ImageInfo? {
        guard
            case .success(let info) = await command(
                "info \(name)", isCalm: true, { images throws(RBDError) in try await images.info(name) })
        else {
            world.fail("there is no '\(name)'")
            return nil
        }
        return info
    }
}
