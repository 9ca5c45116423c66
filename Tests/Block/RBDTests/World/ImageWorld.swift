import ClientTestSupport
import ClusterMap
import Protocol
import RADOS
import Storage
import Wire

import RBD

/// A cluster in memory whose clients are delayed, partitioned and killed. The clients are gateways with open images,
/// and commands. A request may arrive long after its process has ended.
final class ImageWorld: @unchecked Sendable {
    private struct WatchKey: Hashable {
        var object: ObjectID
        var client: UInt64
        var cookie: UInt64
    }

    private struct Notice {
        var object: ObjectID
        var awaited: [Watcher]
        var result = NotifyResult()
        var answer: (Int32, [Bytes]) -> Void
    }

    static let groups: UInt32 = 4
    private static let monitors = Int(groups)

    let time: VirtualTime
    private var random: SeededGenerator
    private var objects = MemoryObjects()
    private var snapshots = PoolSnapshots()
    private(set) var blocklist: Set<UInt64> = []
    /// If true, a PG learns of a blocklisting only through a request of a process that has asked for it.
    var delaysBlocklists = false
    private var delayedBlocklist: [UInt64: (hosts: Set<String>, groups: Set<UInt32>)] = [:]
    var level = FormatLevel.oldest
    /// Called with each request that has changed an object, or has found nothing to remove.
    var onChange: (ObjectName, [ObjectOperation]) -> Void = { _, _ in }
    /// When watches were renewed last.
    private var renewals: [WatchKey: Int] = [:]
    /// The owners of watches, by cookie.
    private var watchers: [UInt64: (host: WorldHost, instance: UInt64)] = [:]
    private var notices: [UInt64: Notice] = [:]
    private var lastNumber: UInt64 = 0
    /// The client that first took ownership of each block, by object and block offset.
    private var takers: [ObjectID: [UInt64: UInt64]] = [:]
    private var ended: Set<String> = []
    /// Objects that late writes created after their image was removed. They leak some space.
    private(set) var strays: Set<String> = []

    /// How often each rare event has occurred.
    private(set) var counts: [String: Int] = [:]
    private(set) var failure: String?
    private var notes: [String] = []

    /// The sites of a mirror share their time.
    init(seed: UInt64, time: VirtualTime = VirtualTime()) { (random, self.time) = (SeededGenerator(seed: seed), time) }

    func draw(_ count: Int) -> Int { Int(random.next() % UInt64(count)) }
    func oneIn(_ count: Int) -> Bool { draw(count) == 0 }
    func count(_ what: String) { counts[what, default: 0] += 1 }
    func nextNumber() -> UInt64 {
        lastNumber += 1
        return lastNumber
    }
    /// No two readings are equal, as with a real clock.
    var timestamp: Timestamp {
        Timestamp(
            seconds: UInt32(1_000_000 + time.now / 1000),
            nanoseconds: UInt32(time.now % 1000 * 1_000_000 + time.nextReading() % 1_000_000))
    }
    /// The names of all objects, sorted.
    var names: [String] { objects.names }

    func note(_ text: @autoclosure () -> String) {
        notes.append("\(time.now) ms: \(text())")
        if notes.count > 120 { notes.removeFirst(60) }
    }

    /// Records the first failure, with the events that preceded it.
    func fail(_ text: String) {
        guard failure == nil else { return }
        failure = "\(time.now) ms: \(text)\n" + notes.suffix(60).joined(separator: "\n")
    }

    // MARK: Channels

    /// Sends a message to or from a process. Each channel keeps its order.
    private func carry(_ host: WorldHost, _ channel: Int, _ arrive: @escaping () -> Void) {
        host.channels[channel].append(arrive)
        time.after(oneIn(40) ? draw(300) : draw(4)) { [self] in deliver(host, channel) }
    }

    private func deliver(_ host: WorldHost, _ channel: Int) {
        if host.isDisconnected { return host.stalled.append(channel) }
        if !host.channels[channel].isEmpty { host.channels[channel].removeFirst()() }
    }

    /// Partitions a process for a while. Its messages are delivered afterwards.
    func cut(_ host: WorldHost, for milliseconds: Int) {
        guard !host.isDisconnected else { return }
        note("\(host.name) is cut off for \(milliseconds) ms")
        host.isDisconnected = true
        time.after(milliseconds) { [self] in
            host.isDisconnected = false
            note("\(host.name) is back")
            let stalled = host.stalled
            host.stalled = []
            for channel in stalled { time.after(draw(4)) { [self] in deliver(host, channel) } }
        }
    }

    /// Ends a process. Some of its requests still arrive.
    func end(_ host: WorldHost) {
        guard !host.isDead else { return }
        note("\(host.name) ends")
        ended.insert(host.name)
        for channel in host.channels.indices {
            let left = channel % 2 == 0 ? draw(host.channels[channel].count + 1) : 0
            host.channels[channel].removeLast(host.channels[channel].count - left)
        }
        host.end()
    }

    /// Whether a process is known to have ended. Only processes on the same machine can know.
    func hasEnded(_ name: String, seenFrom host: WorldHost) -> Bool {
        ended.contains(name) && name.split(separator: ":").first == host.name.split(separator: ":").first
    }

    // MARK: Requests

    func id(of object: ObjectName) -> ObjectID {
        ObjectID(pool: PoolID(1), hash: MemoryMap.hash(of: object), name: object)
    }

    /// Sends a request to an object as a client instance.
    func send(
        _ steps: [ObjectOperation], on object: ObjectName, group: UInt32? = nil, _ scope: SnapshotScope,
        from host: WorldHost, as instance: UInt64, _ answer: @escaping (Int32, [Bytes]) -> Void
    ) {
        guard !host.isDead else { return }
        let id = group.map { ObjectID(pool: PoolID(1), hash: $0, name: object) } ?? id(of: object)
        let seed = Pool.stableModulo(id.hash, Self.groups)
        carry(host, 2 * Int(seed)) { [self] in
            perform(steps, on: id, seed, scope, from: host, as: instance) { [self] errno, outputs in
                // A write that is resent after a lost reply returns no outputs.
                let isLost = steps.contains { $0.isWrite } && oneIn(10)
                carry(host, 2 * Int(seed) + 1) { answer(errno, isLost ? outputs.map { _ in .empty } : outputs) }
            }
        }
    }

    /// Counts parent blocks that a writer copies up after another writer has already done so.
    private func recordCopyUps(_ steps: [ObjectOperation], on id: ObjectID, by instance: UInt64) {
        for case .call(let call) in steps where call.method == "take" {
            guard let taken = try? BlockOwnership.decodeTakeInput(by: call.input) else { continue }
            let stored = objects.objects[id]?.attributes[OwnBlocks.attribute]
            let own = stored.flatMap { try? OwnBlocks(attribute: $0) } ?? OwnBlocks.none
            let brought = taken.fillings.map { $0.offset..<$0.offset + UInt64($0.data.count) }
            for range in brought + [taken.range] {
                let first = range.lowerBound / OwnBlocks.block * OwnBlocks.block
                for block in stride(from: first, to: range.upperBound, by: Int(OwnBlocks.block)) {
                    if !own.contains(block..<block + 1) {
                        takers[id, default: [:]][block] = instance
                    } else if brought.contains(range), let other = takers[id]?[block], other != instance {
                        count("two brought a block of a parent")
                    }
                }
            }
        }
    }

    private func perform(
        _ steps: [ObjectOperation], on id: ObjectID, _ seed: UInt32, _ scope: SnapshotScope, from host: WorldHost,
        as instance: UInt64, _ answer: @escaping (Int32, [Bytes]) -> Void
    ) {
        for (client, aware) in delayedBlocklist where aware.hosts.contains(host.name) {
            delayedBlocklist[client]?.groups.insert(seed)
        }
        guard !blocklist.contains(instance) || delayedBlocklist[instance]?.groups.contains(seed) == false else {
            if steps.contains(where: { $0.isWrite }), id.name.description.hasPrefix("rbd_data") {
                count("a write of one that was shut out came too late")
            }
            return answer(Errno.blocklisted, [])
        }
        if case .notify(_, let timeout)? = steps.first {
            return notify(id, Int(timeout), answer)
        }
        if case .acknowledge(let number, let cookie, let payload)? = steps.first {
            acknowledge(number, instance, cookie, payload)
            return answer(0, [.empty])
        }
        recordCopyUps(steps, on: id, by: instance)
        let (errno, outputs) = objects.execute(
            steps, on: id, group: (seed, Self.groups), client: instance, name: host.name, at: scope.snap,
            context: scope.context)
        if errno == 0, steps.contains(where: { $0.isWrite }) { recordStray(id.name.description) }
        if errno == 0 && steps.contains(where: { $0.isWrite }) || steps == [.remove] { onChange(id.name, steps) }
        for step in steps where errno == 0 {
            if case .watch(let cookie, let timeout) = step {
                watched(WatchKey(object: id, client: instance, cookie: cookie), Int(timeout), from: host)
            }
        }
        answer(errno, outputs)
    }

    private func recordStray(_ name: String) {
        guard name.hasPrefix("rbd_data.") else { return }
        let header = objects.object("rbd_header." + name.split(separator: ".")[1])
        if header == nil || header?.omap[ImageNaming.removing] != nil { strays.insert(name) }
    }

    /// Sends a request to the monitors.
    func askMonitors<Answer>(
        from host: WorldHost, _ query: @escaping (inout PoolSnapshots) -> Answer,
        _ answer: @escaping (Answer) -> Void
    ) {
        carry(host, 2 * Self.monitors) { [self] in
            let found = query(&snapshots)
            carry(host, 2 * Self.monitors + 1) { answer(found) }
        }
    }

    /// Blocklists a client instance and expires its watches.
    func blocklist(_ instance: UInt64, for host: WorldHost? = nil) {
        if delaysBlocklists, let host { delayedBlocklist[instance, default: ([], [])].hosts.insert(host.name) }
        blocklist.insert(instance)
        for key in renewals.keys.filter({ $0.client == instance }).sorted(by: { $0.object < $1.object }) { expire(key) }
    }

    // MARK: Watches

    private func watched(_ key: WatchKey, _ timeout: Int, from host: WorldHost) {
        let now = time.now
        renewals[key] = now
        watchers[key.cookie] = (host, key.client)
        time.after(timeout) { [self] in if renewals[key] == now { expire(key) } }
        // Resend the notifications that it may have missed.
        for (number, notice) in notices.sorted(by: { $0.key < $1.key })
        where notice.object == key.object && notice.awaited.contains(where: { $0.cookie == key.cookie }) {
            sendNotification(number, key.cookie)
        }
    }

    private func expire(_ key: WatchKey) {
        renewals[key] = nil
        objects.objects[key.object]?.watchers.removeAll { $0.client == key.client && $0.cookie == key.cookie }
        for number in notices.keys.sorted() where notices[number]?.object == key.object {
            settle(number) { $0.cookie == key.cookie }
        }
        guard let host = watchers[key.cookie]?.host, !host.isDead else { return }
        carry(host, 2 * Int(Pool.stableModulo(key.object.hash, Self.groups)) + 1) {
            host.disks[key.cookie]?.image.renew()
        }
    }

    private func notify(_ id: ObjectID, _ timeout: Int, _ answer: @escaping (Int32, [Bytes]) -> Void) {
        guard let object = objects.objects[id] else { return answer(Errno.noEntry, []) }
        let number = nextNumber()
        notices[number] = Notice(object: id, awaited: object.watchers, answer: answer)
        for watcher in object.watchers { sendNotification(number, watcher.cookie) }
        time.after(timeout) { [self] in settle(number) { _ in true } }
        settle(number) { _ in false }
    }

    private func sendNotification(_ number: UInt64, _ cookie: UInt64) {
        // The session may have ended. The next renewal resends the notification.
        guard !oneIn(8), let object = notices[number]?.object,
            let (host, instance) = watchers[cookie], !host.isDead
        else {
            return
        }
        carry(host, 2 * Int(Pool.stableModulo(object.hash, Self.groups)) + 1) { [self] in
            // A watch without a listener sends an empty acknowledgement.
            if let disk = host.disks[cookie], disk.info.headerObject == object.name {
                return disk.image.headerChanged(notification: number)
            }
            send(
                [.acknowledge(notification: number, cookie: cookie, payload: .empty)], on: object.name, .head,
                from: host,
                as: instance
            ) { _, _ in }
        }
    }

    private func acknowledge(_ number: UInt64, _ instance: UInt64, _ cookie: UInt64, _ payload: Bytes) {
        guard let index = notices[number]?.awaited.firstIndex(where: { $0.cookie == cookie }) else { return }
        let watcher = notices[number]!.awaited.remove(at: index)
        notices[number]?.result.answers.append(.init(client: watcher.client, cookie: cookie, payload: payload))
        settle(number) { _ in false }
    }

    private func settle(_ number: UInt64, isMissed: (Watcher) -> Bool) {
        guard var notice = notices[number] else { return }
        notice.result.missed += notice.awaited.filter(isMissed)
        notice.awaited.removeAll(where: isMissed)
        notices[number] = notice.awaited.isEmpty ? nil : notice
        if notice.awaited.isEmpty { notice.answer(0, [notice.result.encoded]) }
    }
}
