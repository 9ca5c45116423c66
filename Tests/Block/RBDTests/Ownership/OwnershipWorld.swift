import ClientTestSupport
import ClusterMap
import Protocol
import RADOS
import Storage
import Wire

import RBD

/// Several gateways that have one image open, over objects in memory. What happens next is drawn from a seed: requests
/// arrive in the order of each gateway's sessions, answers and notifications come late or not at all, gateways sleep
/// until their watches are over, and their clients come back or take leave.
final class OwnershipWorld {
    struct Request {
        var steps: [ObjectOperation]
        var object: ObjectName
        /// What becomes of the answer.
        var answer: (Int32, [Bytes]) -> Void
        var run: UInt64
    }

    struct Notice {
        var run: UInt64
        var payload: Bytes
        var awaited: [Watcher]
        var result = NotifyResult()
        var answer: (Int32, [Bytes]) -> Void
    }

    var objects = MemoryObjects()
    var random: SeededGenerator
    var gateways: [OwnershipGateway] = []
    var users: [CephUser] = []
    /// Of clients of Ceph's, by run.
    var names: [UInt64: String] = [:]
    var blocklist: Set<UInt64> = []
    private var notices: [UInt64: Notice] = [:]
    private var lastNotice: UInt64 = 0
    private var lastRun: UInt64 = 0
    let info: ImageInfo
    static let data = "rbd_data.1.0000000000000000"

    // What is checked.

    /// The runs that have written, in order: each writes for one stretch of time.
    private(set) var writers: [UInt64] = []
    private(set) var failures: [String] = []
    /// Gateways whose clients lost the image, and have neither taken leave nor seen that its owner did.
    private var banned: Set<Int> = []
    var counts: [String: Int] = [:]

    init(seed: UInt64, gateways count: Int) {
        random = SeededGenerator(seed: seed)
        let header = ImageHeader(
            size: ByteCount(4096), order: 12, objectPrefix: "rbd_data.1", created: Timestamp(seconds: 0, nanoseconds: 0)
        )
        info = ImageInfo(name: "x", id: "1", header: header)
        _ = execute([.create(exclusive: true), .setOmap(entries: header.entries)], on: headerName, run: 1)
        for number in 0..<count { gateways.append(OwnershipGateway(number, in: self)) }
    }

    private var headerName: ObjectName { ImageNaming.header("1") }

    func draw(_ count: Int) -> Int { Int(random.next() % UInt64(count)) }
    func count(_ what: String) { counts[what, default: 0] += 1 }

    func nextRun() -> UInt64 {
        lastRun += 1
        return 1000 + lastRun
    }

    private func id(_ name: ObjectName) -> ObjectID {
        ObjectID(pool: PoolID(1), hash: MemoryMap.hash(of: name), name: name)
    }

    private func execute(_ steps: [ObjectOperation], on name: ObjectName, run: UInt64) -> (Int32, [Bytes]) {
        let (errno, outputs) = objects.execute(
            steps, on: id(name), group: (0, 1), client: run, name: names[run] ?? "gateway \(run)")
        return (errno, outputs)
    }

    // MARK: The cluster

    func perform(_ request: Request, of gateway: Int) {
        guard !blocklist.contains(request.run) else {
            if request.object != headerName { count("a write of a sleeper came too late") }
            return request.answer(Errno.blocklisted, [])
        }
        if case .notify(let payload, _)? = request.steps.first { return notify(request, payload) }
        if case .acknowledge(let number, let cookie, let payload)? = request.steps.first {
            acknowledge(number, request.run, cookie, payload)
            return request.answer(0, [.empty])
        }
        let (errno, outputs) = execute(request.steps, on: request.object, run: request.run)
        if request.object != headerName, case .write? = request.steps.first { written(by: request.run, gateway) }
        for step in request.steps where errno == 0 {
            if case .watch(let cookie, _) = step { repeatNotices(to: cookie) }
            if case .removeOmapRange = step { banned = [] }
        }
        request.answer(errno, outputs)
    }

    private func written(by run: UInt64, _ gateway: Int) {
        guard writers.last != run else { return }
        if writers.contains(run), names[run] == nil { failures.append("run \(run) writes again after \(writers)") }
        if banned.contains(gateway) { failures.append("gateway \(gateway) has the image back by reconnecting") }
        if let last = gateways.firstIndex(where: { $0.run == writers.last }), last != gateway { banned.insert(last) }
        // Several clients of Ceph's take it from each other as they like.
        if users.count == 1, users[0].run == writers.last { banned.insert(users[0].place) }
        writers.append(run)
    }

    func tookLeave(_ gateway: Int) { banned.remove(gateway) }

    /// Nothing is done for these any more, and their watches are over.
    func shutOut(_ runs: [UInt64]) {
        blocklist.formUnion(runs)
        for run in runs { expire(run) }
    }

    /// Whether all gateways that are awake know that the image has this owner. The watches of the others are over by
    /// then.
    func haveLooked(at owner: UInt64) -> Bool {
        guard gateways.allSatisfy({ !$0.isAwake || $0.run == owner || $0.image.knownOwner == owner }) else {
            return false
        }
        let watchers = objects.objects[id(headerName)]?.watchers ?? []
        let sleepers = gateways.filter { gateway in
            !gateway.isAwake && watchers.contains { $0.client == gateway.run }
        }
        for gateway in sleepers { expire(gateway.run) }
        return sleepers.isEmpty
    }

    /// The watch of a sleeper is over.
    func expire(_ run: UInt64) {
        objects.objects[id(headerName)]?.watchers.removeAll { $0.client == run }
        for number in notices.keys.sorted() { settle(number) { $0.client == run } }
    }

    // MARK: Notifications

    private func notify(_ request: Request, _ payload: Bytes) {
        lastNotice += 1
        let watchers = objects.objects[id(headerName)]?.watchers.filter { !blocklist.contains($0.client) } ?? []
        notices[lastNotice] = Notice(run: request.run, payload: payload, awaited: watchers, answer: request.answer)
        for watcher in watchers { tell(lastNotice, watcher.cookie) }
        settle(lastNotice) { _ in false }
    }

    private func tell(_ number: UInt64, _ cookie: UInt64) {
        // The session may have ended: the next renewal has it told again.
        guard draw(4) > 0, let payload = notices[number]?.payload else { return }
        if let user = users.first(where: { $0.run == cookie }) {
            return acknowledge(number, cookie, cookie, user.answer(to: payload))
        }
        guard let gateway = gateways.first(where: { $0.run == cookie }) else { return }
        gateway.inbox.append {
            if case .lockRequested? = CephNotice(payload) {
                // Its client does not leave in time.
                if $0.image.isKept(notification: number) { $0.inbox.append { $0.image.refuse(notification: number) } }
            } else {
                $0.image.headerChanged(notification: number)
            }
        }
    }

    private func repeatNotices(to cookie: UInt64) {
        for (number, notice) in notices.sorted(by: { $0.key < $1.key })
        where notice.awaited.contains(where: { $0.cookie == cookie }) { tell(number, cookie) }
    }

    private func acknowledge(_ number: UInt64, _ run: UInt64, _ cookie: UInt64, _ payload: Bytes) {
        guard let index = notices[number]?.awaited.firstIndex(where: { $0.client == run && $0.cookie == cookie }) else {
            return
        }
        notices[number]?.awaited.remove(at: index)
        notices[number]?.result.answers.append(.init(client: run, cookie: cookie, payload: payload))
        settle(number) { _ in false }
    }

    private func settle(_ number: UInt64, isMissed: (Watcher) -> Bool) {
        guard var notice = notices[number] else { return }
        notice.result.missed += notice.awaited.filter(isMissed)
        notice.awaited.removeAll(where: isMissed)
        notices[number] = notice.awaited.isEmpty ? nil : notice
        if notice.awaited.isEmpty { notice.answer(0, [notice.result.encoded]) }
    }

    // MARK: What happens

    /// Lets things happen, none of them bad, until it is so. False when that takes too long.
    func settles(_ isSo: () -> Bool) -> Bool {
        for _ in 0..<300_000 {
            if isSo() { return true }
            step(isCalm: true)
        }
        return false
    }

    /// One thing happens. With `isCalm` nothing goes wrong any more.
    func step(isCalm: Bool = false) {
        if !users.isEmpty, draw(3) == 0 {
            let user = users[draw(users.count)]
            return isCalm || draw(4) > 0 ? user.step() : user.write()
        }
        let gateway = gateways[draw(gateways.count)]
        switch draw(isCalm ? 12 : 16) {
        case 0...3: gateway.sendNext()
        case 4...7: gateway.takeNext()
        case 8: if gateway.isAwake { gateway.image.renew() }
        case 9:
            // Its time is over; much sooner than anybody needs to answer, nobody would ever be heard.
            if let number = notices.keys.min(), draw(isCalm ? 100 : 20) == 0 { settle(number) { _ in true } }
        case 10: gateway.wake()
        case 11: if !isCalm { gateway.write() }
        case 12: gateway.write()
        case 13: if draw(6) == 0 { gateway.doze() }
        case 14: if !gateway.isAwake, draw(2) == 0 { expire(gateway.run) }
        default: if draw(3) == 0 { gateway.reopen(tookLeave: draw(2) == 0) }
        }
    }
}

/// A gateway with one client.
final class OwnershipGateway: ImageObjects {
    struct Reply: ImageReply {
        let gateway: OwnershipGateway
        func finish(_ outcome: ImageOutcome) { gateway.ended(outcome) }
    }

    private let number: Int
    private unowned let world: OwnershipWorld
    private(set) var run: UInt64 = 0
    private(set) var image: Image<OwnershipGateway, Reply>!
    private(set) var isAwake = true
    /// On their way, by session: requests on one object keep their order.
    private var lanes: [[OwnershipWorld.Request]] = [[], []]
    var inbox: [(OwnershipGateway) -> Void] = []
    private var takeover: Takeover?
    private(set) var pending = 0
    private(set) var outcomes: [ImageOutcome] = []
    private var isClosing: Bool?

    init(_ number: Int, in world: OwnershipWorld) {
        (self.number, self.world) = (number, world)
        open()
    }

    private func open() {
        run = world.nextRun()
        (takeover, isClosing) = (nil, nil)
        // What was there for the run before is for nobody.
        inbox = []
        image = Image(world.info, cookie: run, objects: self)
        image.asks(as: ImageOwner(client: run, name: "gateway \(number)", seat: "seat \(number)"))
        let opener = KeyValue(
            ImageNaming.openerKey(run), OpenerRecord(client: run, mayHaveWritten: false, peers: []).encoded)
        world.perform(
            .init(
                steps: [.watch(cookie: run, timeoutMilliseconds: 30_000), .setOmap(entries: [opener])],
                object: ImageNaming.header("1"), answer: { _, _ in }, run: run), of: number)
    }

    func write() {
        guard isAwake, pending < 3, isClosing == nil else { return }
        pending += 1
        image.write(offset: 0, data: Bytes([1, 2, 3, 4]), reply: Reply(gateway: self))
    }

    private func ended(_ outcome: ImageOutcome) {
        pending -= 1
        outcomes.append(outcome)
    }

    func doze() { isAwake = false }

    func wake() { isAwake = true }

    /// The client comes back, or another comes after it has taken leave.
    func reopen(tookLeave: Bool) {
        guard isAwake, pending == 0, isClosing == nil, takeover == nil else { return }
        isClosing = tookLeave
        image.close(leftAt: tookLeave ? 0 : 1000)
    }

    func sendNext() {
        let lane = world.draw(2)
        guard !lanes[lane].isEmpty else { return }
        world.perform(lanes[lane].removeFirst(), of: number)
    }

    func takeNext() {
        guard isAwake, !inbox.isEmpty else { return }
        inbox.removeFirst()(self)
    }

    private func send(_ steps: [ObjectOperation], on object: ObjectName, _ answer: @escaping (Int32, [Bytes]) -> Void) {
        let lane = object == ImageNaming.header("1") ? 0 : 1
        let run = run
        lanes[lane].append(
            .init(
                steps: steps, object: object,
                answer: { [unowned self] errno, outputs in
                    guard run == self.run else { return }
                    inbox.append { _ in answer(errno, outputs) }
                }, run: run))
    }

    // MARK: Effects

    func submit(
        _ steps: [ObjectOperation], on object: ObjectName, scope: SnapshotScope, token: UInt64, isUrgent: Bool
    ) {
        send(steps, on: object) { [unowned self] errno, outputs in
            image.received(OperationReply(number: 1, outcome: .done(errno: errno), outputs: outputs), token: token)
        }
    }

    func submit(
        _ steps: [ObjectOperation], on object: ObjectName, ofLayer layer: Int, scope: SnapshotScope, token: UInt64
    ) { preconditionFailure("the image has no parent") }

    var hasRoom: Bool { true }
    func sizeChanged(to size: ByteCount) {}
    func imageRemoved() { preconditionFailure("nobody removes the image") }

    func closed() {
        if isClosing == true { world.tookLeave(number) }
        open()
    }

    func takeOver() {
        let takeover = Takeover(
            ImageOwner(client: run, name: "gateway \(number)", seat: "seat \(number)"), cookie: run, peers: [],
            client: run, now: 1000, hasEnded: { _ in false })
        let first = takeover.begin()
        self.takeover = takeover
        go(first)
    }

    private func go(_ step: Takeover.Step) {
        switch step {
        case .ask(let steps):
            send(steps, on: ImageNaming.header("1")) { [unowned self] errno, outputs in
                // Answers to changes are not to be relied on.
                let outputs = steps.contains { $0.isWrite } ? [] : outputs
                if let next = takeover?.answered(errno: errno, outputs) { go(next) }
            }
        case .shutOut(let runs, _):
            world.shutOut(runs)
            world.count("a sleeper was shut out")
            inbox.append { gateway in if let next = gateway.takeover?.goesOn() { gateway.go(next) } }
        case .pause: inbox.append { gateway in if let next = gateway.takeover?.goesOn() { gateway.go(next) } }
        case .end(let end):
            if takeover?.lostRaces ?? 0 > 0 { world.count("two took the image at once") }
            takeover = nil
            image.takeoverEnded(end)
        }
    }

    func ownership(_ news: OwnershipEvent) {
        switch news {
        case .taken: break
        case .lost:
            world.count(pending > 0 ? "an owner was displaced in the middle of a write" : "an owner was displaced")
        case .refused: world.count("a client did not get the image back")
        case .shutOut: world.count("a sleeper woke up")
        case .barred: preconditionFailure("nobody moves the image")
        }
    }
}
