import Protocol
import RADOS
import Storage
import Wire

import RBD

/// An image that a process has open, as `ImageSession` has it in a gateway.
final class WorldDisk: ImageObjects, @unchecked Sendable {
    struct Reply: ImageReply {
        let finished: (ImageOutcome) -> Void
        func finish(_ outcome: ImageOutcome) { finished(outcome) }
    }

    let host: WorldHost
    private(set) var info: ImageInfo
    /// The image that has replaced this one.
    var next: (info: ImageInfo, snapshot: ImageSnapshot?)?
    private var hasEnded = false
    let cookie: UInt64
    let seat: String
    private let isShared: Bool
    private(set) var image: Image<WorldDisk, Reply>!
    /// True if no more writes are possible: the client was blocklisted, lost the image or ended, or the image was
    /// removed.
    var isOver = false
    private var inFlight = 0
    var closing: CheckedContinuation<Void, Never>?
    private var leftAt: UInt64 = 0
    private let asks: Bool
    /// Operations that were not answered, by their numbers.
    private var operations: [UInt64: (ImageOutcome?) -> Void] = [:]
    var world: ImageWorld { host.world }

    /// Opens an image, or a snapshot of it, for the user identified by `seat`.
    static func open(
        _ name: Name, at snapshot: Name? = nil, in host: WorldHost, for seat: String, isShared: Bool = false,
        asks: Bool = true
    ) async throws(RBDError) -> WorldDisk {
        let cookie = host.world.nextNumber()
        let opener = OpenerRecord(client: cookie, mayHaveWritten: false, peers: [seat])
        let images = host.images(as: cookie)
        // During a move, both names resolve to the authoritative image.
        var name = snapshot == nil ? name : try await images.leading(to: name).info.name
        var (info, there) = try await images.watch(name, at: snapshot, cookie: cookie, as: opener.encoded)
        while snapshot == nil, info.header.move != nil {
            let leading: ImageInfo
            do throws(RBDError) { leading = try await images.leading(to: name).info } catch {
                await unwatch(info, cookie, in: host)
                throw error
            }
            // The new image may have taken the name just now.
            guard leading.id != info.id else { break }
            await unwatch(info, cookie, in: host)
            name = leading.name
            (info, there) = try await images.watch(name, cookie: cookie, as: opener.encoded)
        }
        let disk = WorldDisk(info, at: there, cookie, in: host, seat, isShared, asks: asks)
        if host.isDead { disk.processEnded() } else { host.disks[cookie] = disk }
        return disk
    }

    private init(
        _ info: ImageInfo, at snapshot: ImageSnapshot?, _ cookie: UInt64, in host: WorldHost, _ seat: String,
        _ isShared: Bool, asks: Bool
    ) {
        (self.info, self.cookie, self.host, self.seat, self.isShared) = (info, cookie, host, seat, isShared)
        self.asks = asks
        image = Image(info, cookie: cookie, snapshot: snapshot, objects: self)
        if asks { image.requireOwnership(as: owner) }
        keepWatch(after: world.draw(ImageLimits.renewalMilliseconds))
    }

    static func unwatch(_ info: ImageInfo, _ cookie: UInt64, in host: WorldHost) async {
        let steps: [ObjectOperation] = [
            .assertExists, .unwatch(cookie: cookie), .removeOmap(keys: [ImageNaming.openerKey(cookie)]),
        ]
        _ = try? await WorldPool(host, cookie).perform(steps, on: info.headerObject)
    }

    private var owner: ImageOwner {
        isShared ? .shared : ImageOwner(client: cookie, name: host.name, seat: seat)
    }

    private func keepWatch(after milliseconds: Int) {
        world.time.after(milliseconds) { [weak self] in
            guard let self, host.disks[cookie] != nil, closing == nil else { return }
            image.keepWatch()
            keepWatch(after: ImageLimits.renewalMilliseconds)
        }
    }

    // MARK: Operations

    var outstanding: Int { operations.count }

    /// Starts an operation. `ended` receives the outcome, or nil if it will never be known.
    func begin(_ body: (Image<WorldDisk, Reply>, Reply) -> Void, ended: @escaping (ImageOutcome?) -> Void) {
        guard !host.isDead else { return ended(nil) }
        let number = world.nextNumber()
        operations[number] = ended
        body(image, Reply { [self] outcome in operations.removeValue(forKey: number)?(outcome) })
    }

    /// The whole content; nil if it cannot be read.
    func content() async -> [UInt8]? {
        let size = Int(image.size)
        let outcome = await withCheckedContinuation { continuation in
            begin {
                $0.read(offset: 0, length: size, reply: $1)
            } ended: {
                continuation.resume(returning: $0)
            }
        }
        return outcome?.bytes(size)
    }

    /// Closes the image. After an unclean close, the user may reconnect.
    func close(closedCleanly: Bool = true) async {
        guard !host.isDead, !hasEnded else { return }
        precondition(outstanding == 0)
        await withCheckedContinuation { continuation in
            closing = continuation
            leftAt = closedCleanly ? 0 : UInt64(world.timestamp.seconds)
            image.close(leftAt: leftAt)
            world.time.after(Int(ClientLimits.administrativeSeconds) * 1000) { [self] in
                guard closing != nil else { return }
                next = nil
                image.abandon()
                closed()
            }
        }
        // A blocklisted instance could not record its clean close itself.
        guard image.isShutOut, closedCleanly, !host.isDead else { return }
        let steps: [ObjectOperation] = [.assertExists, .removeOmap(keys: [ImageNaming.displacedKey(seat)])]
        _ = try? await WorldPool(host, world.nextNumber()).perform(steps, on: ImageNaming.header(info.id))
    }

    func processEnded() {
        isOver = true
        let (lost, caller) = (operations.sorted { $0.key < $1.key }, closing)
        (operations, closing) = ([:], nil)
        for operation in lost { operation.value(nil) }
        caller?.resume()
    }

    // MARK: Effects

    func submit(
        _ steps: [ObjectOperation], on object: ObjectName, scope: SnapshotScope, token: UInt64, isUrgent: Bool
    ) {
        inFlight += 1
        let requester = image
        world.send(steps, on: object, scope, from: host, as: cookie) { [self] errno, outputs in
            inFlight -= 1
            // Drop replies for the old image after a move.
            guard requester === image else { return }
            image.received(OperationReply(number: 1, outcome: .done(errno: errno), outputs: outputs), token: token)
        }
    }

    func submit(
        _ steps: [ObjectOperation], on object: ObjectName, ofLayer layer: Int, scope: SnapshotScope, token: UInt64
    ) { submit(steps, on: object, scope: scope, token: token, isUrgent: false) }

    var hasRoom: Bool { inFlight < 12 }
    var now: UInt64 { UInt64(world.time.now) * 1_000_000 }
    func sizeChanged(to size: ByteCount) {}
    func imageRemoved() { isOver = true }

    func closed() {
        guard let next else {
            hasEnded = true
            host.disks[cookie] = nil
            closing?.resume()
            closing = nil
            return
        }
        let old = image!
        (self.next, info) = (nil, next.info)
        image = Image(next.info, cookie: cookie, snapshot: next.snapshot, objects: self)
        if asks { image.requireOwnership(as: owner) }
        image.resume(for: old, owner: next.info.header.owner)
        image.renew()
        if closing != nil { image.close(leftAt: leftAt) }
    }

    func held(by holder: Bytes) {
        world.time.after(ImageLimits.holdMilliseconds) { [self] in
            if image.isBeingMoved {
                world.time.begin { [self] in await takeBack(holder) }
            } else {
                image.endHold(by: holder)
            }
        }
    }

    func takeOver() {
        let (world, host, images, id, known) = (world, host, host.images(as: cookie), info.id, image.knownOwner)
        let takeover = Takeover(
            owner, cookie: cookie, peers: [seat], client: cookie, now: UInt64(world.timestamp.seconds),
            hasEnded: { world.hasEnded($0, seenFrom: host) }, isUnreported: { $0.client != known })
        world.time.begin { [self] in
            let end = await images.takeOver(id, takeover) { true }
            world.note("\(host.name) takes \(id) as \(cookie): \(end)")
            if !host.isDead { image.takeoverEnded(end) }
        }
    }

    func askVoters() -> Bool {
        guard let network = host.network, let term = image.termInQuestion else { return false }
        let images = host.images(as: cookie)
        world.time.begin { [self] in
            var poll = VotePoll(images, network)
            let vote = await poll.votes(on: [term])[0]
            world.count("a vote was \(vote)")
            if !host.isDead { image.voted(vote) }
        }
        return true
    }

    func ownership(_ update: OwnershipEvent) {
        world.note("\(host.name) hears of \(info.id) as \(cookie): \(update)")
        isOver = true
        if case .lost = update, outstanding > 0 { world.count("an owner was displaced in the middle of a write") }
        if case .refused = update { world.count("a client did not get its image back") }
    }
}

extension ImageOutcome {
    /// What was read; nil when nothing was.
    func bytes(_ count: Int) -> [UInt8]? {
        switch self {
        case .data(let data): data.array
        case .zeroes: [UInt8](repeating: 0, count: count)
        case .parts(let parts):
            parts.flatMap { part in
                if case .data(let data) = part { data.array } else { [UInt8](repeating: 0, count: part.count) }
            }
        default: nil
        }
    }
}
