import ClientTestSupport
import ClusterMap
import Protocol
import RADOS
import Storage
import Wire

import RBD

/// Several gateways that have one image open, over objects in memory. A seed decides each event. Requests arrive in
/// session order, and replies and notifications are delayed or lost. Gateways are suspended until their watches expire,
/// and their clients reconnect or close cleanly.
final class OwnershipWorld {
    struct Request {
        var steps: [ObjectOperation]
        var object: ObjectName
        /// Receives the reply.
        var answer: (Int32, [Bytes]) -> Void
        var instance: UInt64
    }

    struct Notice {
        var instance: UInt64
        var payload: Bytes
        var awaited: [Watcher]
        var result = NotifyResult()
        var answer: (Int32, [Bytes]) -> Void
    }

    var objects = MemoryObjects()
    var random: SeededGenerator
    var gateways: [OwnershipGateway] = []
    var users: [CephUser] = []
    /// The names of Ceph clients, by client instance.
    var names: [UInt64: String] = [:]
    var blocklist: Set<UInt64> = []
    private var notices: [UInt64: Notice] = [:]
    private var lastNotice: UInt64 = 0
    private var lastInstance: UInt64 = 0
    let info: ImageInfo
    static let data = "rbd_data.1.0000000000000000"

    // State for the checks.

    /// The client instances that have written, in order. Each writes during one continuous period.
    private(set) var writers: [UInt64] = []
    private(set) var failures: [String] = []
    /// Gateways whose clients lost the image, until they or the new owner close it cleanly.
    private var banned: Set<Int> = []
    var counts: [String: Int] = [:]

    init(seed: UInt64, gateways count: Int) {
        random = SeededGenerator(seed: seed)
        let header = ImageHeader(
            size: ByteCount(4096), order: 12, objectPrefix: "rbd_data.1", created: Timestamp(seconds: 0, nanoseconds: 0)
        )
        info = ImageInfo(name: "x", id: "1", header: header)
        _ = execute([.create(exclusive: true), .setOmap(entries: header.entries)], on: headerName, instance: 1)
        for number in 0..<count { gateways.append(OwnershipGateway(number, in: self)) }
    }

    private var headerName: ObjectName { ImageNaming.header("1") }

    func draw(_ count: Int) -> Int { Int(random.next() % UInt64(count)) }
    func count(_ what: String) { counts[what, default: 0] += 1 }

    func nextInstance() -> UInt64 {
        lastInstance += 1
        return 1000 + lastInstance
    }

    private func id(_ name: ObjectName) -> ObjectID {
        ObjectID(pool: PoolID(1), hash: MemoryMap.hash(of: name), name: name)
    }

    private func execute(_ steps: [ObjectOperation], on name: ObjectName, instance: UInt64) -> (Int32, [Bytes]) {
        let (errno, outputs) = objects.execute(
            steps, on: id(name), group: (0, 1), client: instance, name: names[instance] ?? "gateway \(instance)")
        return (errno, outputs)
    }

    // MARK: The cluster

    func perform(_ request: Request, of gateway: Int) {
        guard !blocklist.contains(request.instance) else {
            if request.object != headerName { count("a write of a sleeper came too late") }
            return request.answer(Errno.blocklisted, [])
        }
        if case .notify(let payload, _)? = request.steps.first { return notify(request, payload) }
        if case .acknowledge(let number, let cookie, let payload)? = request.steps.first {
            acknowledge(number, request.instance, cookie, payload)
            return request.answer(0, [.empty])
        }
        let (errno, outputs) = execute(request.steps, on: request.object, instance: request.instance)
        if request.object != headerName, case .write? = request.steps.first { written(by: request.instance, gateway) }
        for step in request.steps where errno == 0 {
            if case .watch(let cookie, _) = step { repeatNotices(to: cookie) }
            if step == .removeOmap(keys: [ImageNaming.owner]) { banned = [] }
        }
        request.answer(errno, outputs)
    }

    private func written(by instance: UInt64, _ gateway: Int) {
        guard writers.last != instance else { return }
        if writers.contains(instance), names[instance] == nil {
            failures.append("run \(instance) writes again after \(writers)")
        }
        if banned.contains(gateway) { failures.append("gateway \(gateway) has the image back by reconnecting") }
        if let last = gateways.firstIndex(where: { $0.instance == writers.last }), last != gateway {
            banned.insert(last)
        }
        // Several Ceph clients may pass the lock back and forth freely.
        if users.count == 1, users[0].instance == writers.last { banned.insert(users[0].worldID) }
        writers.append(instance)
    }

    func closedCleanly(_ gateway: Int) { banned.remove(gateway) }

    /// Blocklists these client instances and expires their watches.
    func blocklist(_ instances: [UInt64]) {
        blocklist.formUnion(instances)
        for instance in instances { expire(instance) }
    }

    /// Whether all running gateways know this owner. Expires the watches of suspended gateways.
    func haveLooked(at owner: UInt64) -> Bool {
        guard gateways.allSatisfy({ !$0.isAwake || $0.instance == owner || $0.image.knownOwner == owner }) else {
            return false
        }
        let watchers = objects.objects[id(headerName)]?.watchers ?? []
        let sleepers = gateways.filter { gateway in
            !gateway.isAwake && watchers.contains { $0.client == gateway.instance }
        }
        for gateway in sleepers { expire(gateway.instance) }
        return sleepers.isEmpty
    }

    /// Expires the watch of a suspended client.
    func expire(_ instance: UInt64) {
        objects.objects[id(headerName)]?.watchers.removeAll { $0.client == instance }
        for number in notices.keys.sorted() { settle(number) { $0.client == instance } }
    }

    // MARK: Notifications

    private func notify(_ request: Request, _ payload: Bytes) {
        lastNotice += 1
        let watchers = objects.objects[id(headerName)]?.watchers.filter { !blocklist.contains($0.client) } ?? []
        notices[lastNotice] = Notice(
            instance: request.instance, payload: payload, awaited: watchers, answer: request.answer)
        for watcher in watchers { sendNotification(lastNotice, watcher.cookie) }
        settle(lastNotice) { _ in false }
    }

    private func sendNotification(_ number: UInt64, _ cookie: UInt64) {
        // The session may have ended. The next renewal resends the notification.
        guard draw(4) > 0, let payload = notices[number]?.payload else { return }
        if let user = users.first(where: { $0.instance == cookie }) {
            return acknowledge(number, cookie, cookie, user.answer(to: payload))
        }
        guard let gateway = gateways.first(where: { $0.instance == cookie }) else { return }
        gateway.inbox.append {
            if case .lockRequested? = CephNotice(payload) {
                // Its client does not disconnect in time.
                if $0.image.isKept(notification: number) { $0.inbox.append { $0.image.refuse(notification: number) } }
            } else {
                $0.image.headerChanged(notification: number)
            }
        }
    }

    private func repeatNotices(to cookie: UInt64) {
        for (number, notice) in notices.sorted(by: { $0.key < $1.key })
        where notice.awaited.contains(where: { $0.cookie == cookie }) { sendNotification(number, cookie) }
    }

    private func acknowledge(_ number: UInt64, _ instance: UInt64, _ cookie: UInt64, _ payload: Bytes) {
        guard let index = notices[number]?.awaited.firstIndex(where: { $0.client == instance && $0.cookie == cookie })
        else {
            return
        }
        notices[number]?.awaited.remove(at: index)
        notices[number]?.result.answers.append(.init(client: instance, cookie: cookie, payload: payload))
        settle(number) { _ in false }
    }

    private func settle(_ number: UInt64, isMissed: (Watcher) -> Bool) {
        guard var notice = notices[number] else { return }
        notice.result.missed += notice.awaited.filter(isMissed)
        notice.awaited.removeAll(where: isMissed)
        notices[number] = notice.awaited.isEmpty ? nil : notice
        if notice.awaited.isEmpty { notice.answer(0, [notice.result.encoded]) }
    }

    // MARK: Events

    /// Runs without faults until the condition holds. Returns false if that takes too long.
    func settles(_ condition: () -> Bool) -> Bool {
        for _ in 0..<300_000 {
            if condition() { return true }
            step(isCalm: true)
        }
        return false
    }

    /// Runs one event. With `isCalm`, no faults are injected.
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
            // The notification times out. Keep this rare, or no client would ever answer in time.
            if let number = notices.keys.min(), draw(isCalm ? 100 : 20) == 0 { settle(number) { _ in true } }
        case 10: gateway.wake()
        case 11: if !isCalm { gateway.write() }
        case 12: gateway.write()
        case 13: if draw(6) == 0 { gateway.suspend() }
        case 14: if !gateway.isAwake, draw(2) == 0 { expire(gateway.instance) }
        default: if draw(3) == 0 { gateway.reopen(closedCleanly: draw(2) == 0) }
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
    private(set) var instance: UInt64 = 0
    private(set) var image: Image<OwnershipGateway, Reply>!
    private(set) var isAwake = true
    /// Requests in flight, by session. Requests on one object keep their order.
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
        instance = world.nextInstance()
        (takeover, isClosing) = (nil, nil)
        // Drop the messages for the previous client instance.
        inbox = []
        image = Image(world.info, cookie: instance, objects: self)
        image.requireOwnership(as: ImageOwner(client: instance, name: "gateway \(number)", seat: "seat \(number)"))
        let handleRecord = KeyValue(
            ImageNaming.openHandleKey(instance),
            OpenHandleRecord(client: instance, mayHaveWritten: false, peers: []).encoded)
        world.perform(
            .init(
                steps: [.watch(cookie: instance, timeoutMilliseconds: 30_000), .setOmap(entries: [handleRecord])],
                object: ImageNaming.header("1"), answer: { _, _ in }, instance: instance), of: number)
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

    func suspend() { isAwake = false }

    func wake() { isAwake = true }

    /// The client reconnects, or a new one connects after a clean close.
    func reopen(closedCleanly: Bool) {
        guard isAwake, pending == 0, isClosing == nil, takeover == nil else { return }
        isClosing = closedCleanly
        image.close(leftAt: closedCleanly ? 0 : 1000)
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
        let instance = instance
        lanes[lane].append(
            .init(
                steps: steps, object: object,
                answer: { [unowned self] errno, outputs in
                    guard instance == self.instance else { return }
                    inbox.append { _ in answer(errno, outputs) }
                }, instance: instance))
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
        if isClosing == true { world.closedCleanly(number) }
        open()
    }

    func takeOver() {
        let entry = ImageOwner(client: instance, name: "gateway \(number)", seat: "seat \(number)")
        let takeover = Takeover(Claimant(entry, now: 1000, hasEnded: { _ in false }), cookie: instance, peers: [])
        let first = takeover.begin()
        self.takeover = takeover
        go(first)
    }

    private func go(_ step: Takeover.Step) {
        switch step {
        case .request(let steps):
            send(steps, on: ImageNaming.header("1")) { [unowned self] errno, outputs in
                // The outputs of a write are not reliable.
                let outputs = steps.contains { $0.isWrite } ? [] : outputs
                if let next = takeover?.answered(errno: errno, outputs) { go(next) }
            }
        case .blocklist(let instances, _):
            world.blocklist(instances)
            world.count("a sleeper was shut out")
            inbox.append { gateway in if let next = gateway.takeover?.nextStep() { gateway.go(next) } }
        case .pause: inbox.append { gateway in if let next = gateway.takeover?.nextStep() { gateway.go(next) } }
        case .end(let end):
            if takeover?.lostRaces ?? 0 > 0 { world.count("two took the image at once") }
            takeover = nil
            image.takeoverEnded(end)
        }
    }

    func ownership(_ update: OwnershipEvent) {
        switch update {
        case .taken: break
        case .lost:
            world.count(pending > 0 ? "an owner was displaced in the middle of a write" : "an owner was displaced")
        case .refused: world.count("a client did not get the image back")
        case .shutOut: world.count("a sleeper woke up")
        case .barred: preconditionFailure("nobody moves the image")
        }
    }
}
