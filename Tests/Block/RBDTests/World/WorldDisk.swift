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
    var next: (info: ImageInfo, snapshot: ImageSnapshot?, cookie: UInt64)?
    private var hasEnded = false
    private(set) var cookie: UInt64
    let user: ImageUser
    var seat: String { user.seat }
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
        try await open(
            name, at: snapshot, in: host, as: ImageUser(rule: isShared ? .shared : .alone, seat: seat), asks: asks)
    }

    static func open(
        _ name: Name, at snapshot: Name? = nil, in host: WorldHost, as user: ImageUser, asks: Bool = true
    ) async throws(RBDError) -> WorldDisk {
        let cookie = host.world.nextNumber()
        let handleRecord = OpenHandleRecord(
            client: cookie, mayHaveWritten: false, peers: [user.seat], attachment: user.pathAttachment)
        let images = Images(host.images(as: cookie).store.acting(as: user.actor))
        // During a migration, both names resolve to the authoritative image.
        var name = snapshot == nil ? name : try await images.leading(to: name).info.name
        var (info, there) = try await images.watch(name, at: snapshot, cookie: cookie, as: handleRecord.encoded)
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
            (info, there) = try await images.watch(name, cookie: cookie, as: handleRecord.encoded)
        }
        let disk = WorldDisk(info, at: there, cookie, in: host, user, asks: asks)
        if host.isDead { disk.processEnded() } else { host.disks[cookie] = disk }
        return disk
    }

    private init(
        _ info: ImageInfo, at snapshot: ImageSnapshot?, _ cookie: UInt64, in host: WorldHost, _ user: ImageUser,
        asks: Bool
    ) {
        (self.info, self.cookie, self.host, self.user, self.asks) = (info, cookie, host, user, asks)
        begin(at: snapshot)
        keepWatch(after: world.draw(ImageLimits.renewalMilliseconds))
    }

    private func begin(at snapshot: ImageSnapshot?) {
        image = Image(info, cookie: cookie, snapshot: snapshot, objects: self)
        if asks { image.requireOwnership(as: owner(as: cookie), attachment: user.attachment) }
        if let number = user.pathAttachment { image.becomePath(of: number, info.header) }
        if user.reopens { image.allowReopening() }
    }

    static func unwatch(_ info: ImageInfo, _ cookie: UInt64, in host: WorldHost) async {
        let steps: [ObjectOperation] = [
            .assertExists, .unwatch(cookie: cookie), .removeOmap(keys: [ImageNaming.openHandleKey(cookie)]),
        ]
        _ = try? await WorldPool(host, cookie).perform(steps, on: info.headerObject)
    }

    func owner(as cookie: UInt64) -> ImageOwner {
        user.rule == .shared ? .shared : ImageOwner(client: cookie, name: host.name, seat: seat)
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
            // Drop replies for the old image after a migration.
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
        host.disks[cookie] = nil
        (self.next, info, cookie) = (nil, next.info, next.cookie)
        host.disks[cookie] = self
        begin(at: next.snapshot)
        image.resume(for: old, header: next.info.header)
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

    private var claimant: Claimant {
        let (world, host, known) = (world, host, image.knownOwner)
        return Claimant(
            info.header.hasExclusiveLock ? owner(as: cookie) : .shared, attachment: user.attachment,
            connection: user.connection,
            now: UInt64(world.timestamp.seconds), hasEnded: { world.hasEnded($0, seenFrom: host) },
            isUnreported: { [isLocked = info.header.hasExclusiveLock] in isLocked && $0.client != known })
    }

    /// Takes the place of a session of the previous process, through the encoding of its state. Nil if that fails.
    @discardableResult
    func succeed(_ former: HandedSession) async -> HandedSession.Inheritance? {
        var reader = ByteReader(.encoding { former.encode(into: &$0) })
        guard let handed = try? HandedSession(from: &reader) else { preconditionFailure("\(former) is unreadable") }
        let inheritance = await handed.claim(
            for: claimant, cookie: cookie, peers: [seat], of: info, in: host.images(as: cookie).store
        ) { [host] in !host.isDead }
        world.count(inheritance == .takeover(.taken) ? "ownership was inherited" : "no ownership was inherited")
        return !host.isDead && image.inherit(inheritance) ? inheritance : nil
    }

    func takeOver() {
        let (world, host, images, id) = (world, host, host.images(as: cookie), info.id)
        let takeover = Takeover(claimant, cookie: cookie, peers: [seat])
        let path = PathTakeoverShell(images.store, info, cookie: cookie)
        world.time.begin { [self, cookie, claimant] in
            let end =
                if let pathHost = user.pathHost {
                    await path.takeOver(as: claimant, peers: [seat], for: pathHost)
                } else {
                    await TakeoverShell(images.store).takeOver(id, takeover) { !host.isDead }
                }
            world.note("\(host.name) takes \(id) as \(cookie): \(end)")
            guard !host.isDead, id == info.id, cookie == self.cookie else { return }
            image.takeoverEnded(end)
        }
    }

    func listObjects(_ listing: UInt64) {
        world.time.begin { [self] in
            let numbers = try? await DataObjects(host.images(as: cookie).store).objectsToDiscard(of: info)
            if let numbers, !host.isDead { image.handleObjectListing(numbers, by: listing) }
        }
    }

    func askVoters() -> Bool {
        guard let network = host.network, let term = image.termToConfirm else { return false }
        let images = host.images(as: cookie)
        world.time.begin { [self] in
            var poll = VotePoll(images.store, network)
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
