import Protocol
import RADOS
import Storage
import Wire

import RBD

/// A Ceph client that has the image open. It requests the lock from the owner before it writes, and releases it on
/// request.
final class CephUser {
    private enum Phase { case resting, busy }

    private unowned let world: OwnershipWorld
    /// Its number in the cluster.
    let number: UInt64
    let instance: UInt64
    private var phase = Phase.resting
    private(set) var wants = false
    private var owns = false
    private var isAsked = false
    private var outbox: [OwnershipWorld.Request] = []
    private var inbox: [() -> Void] = []

    private static let header = ImageNaming.header("1")
    private var owner: ImageOwner { ImageOwner(client: instance, name: name, seat: "") }
    var name: String { "client.\(number) 10.0.0.1:0/\(instance)" }
    /// Its id in the world, distinct from the numbers of gateways.
    var worldID: Int { Int(number) }

    init(_ number: UInt64, in world: OwnershipWorld) {
        (self.number, self.world) = (number, world)
        instance = world.nextInstance()
        world.names[instance] = name
        let handleRecord = OpenHandleRecord(client: instance, mayHaveWritten: true, peers: [])
        world.perform(
            .init(
                steps: [
                    .watch(cookie: instance, timeoutMilliseconds: 30_000),
                    .setOmap(entries: [KeyValue(ImageNaming.openHandleKey(instance), handleRecord.encoded)]),
                ], object: Self.header, answer: { _, _ in }, instance: instance), of: worldID)
    }

    var isIdle: Bool { !wants && phase == .resting && outbox.isEmpty && inbox.isEmpty }

    func write() {
        guard !wants else { return }
        wants = true
        go()
    }

    /// Executes one request, or delivers one reply.
    func step() {
        if world.draw(2) == 0, !outbox.isEmpty { return world.perform(outbox.removeFirst(), of: worldID) }
        // A command makes it pause.
        if owns, phase == .resting, !wants, world.draw(8) == 0 { return giveUp() }
        if !inbox.isEmpty { inbox.removeFirst()() }
    }

    private func send(
        _ steps: [ObjectOperation], on object: ObjectName = CephUser.header,
        _ answer: @escaping (Int32, [Bytes]) -> Void
    ) {
        phase = .busy
        outbox.append(
            .init(
                steps: steps, object: object,
                answer: { [unowned self] errno, outputs in
                    inbox.append { [unowned self] in
                        phase = .resting
                        answer(errno, outputs)
                        if phase == .resting { go() }
                    }
                }, instance: instance))
    }

    private func go() {
        guard phase == .resting else { return }
        if owns, isAsked { return giveUp() }
        guard wants else { return }
        guard owns else { return take() }
        send([.write(offset: 0, data: Bytes([9]))], on: ObjectName(OwnershipWorld.data)) { [unowned self] errno, _ in
            wants = false
            world.count(errno == 0 ? "a client of Ceph's has written" : "a client of Ceph's was shut out")
        }
    }

    private func giveUp() {
        (owns, isAsked) = (false, false)
        world.count("a client of Ceph's gave the image up")
        send([
            .compareOmap(key: ImageNaming.owner, expected: owner.encoded), .removeOmap(keys: [ImageNaming.owner]),
            .setOmap(entries: [KeyValue(ImageNaming.pausedOwner, owner.encoded)]),
        ]) { _, _ in }
    }

    private func take() {
        send([
            .getOmap(keys: [ImageNaming.owner]), .listWatchers,
            .listOmap(after: .empty, prefix: ImageNaming.openHandlePrefix, limit: 64),
        ]) { [unowned self] _, outputs in
            var readers = outputs.map { ByteReader($0) }
            let entries = try! readers[0].readArray(atMost: 1) { r throws(WireError) in try KeyValue(from: &r) }
            let watchers = try! readers[1].readArray(atMost: 64) { r throws(WireError) in try Watcher(from: &r) }
            let openHandles = try! readers[2].readArray(atMost: 64) { r throws(WireError) in try KeyValue(from: &r) }
            let former = entries.first.map { try! ImageOwner(decoding: $0.value) }
            let openings = openHandles.map { try! OpenHandleRecord(decoding: $0.value) }
            let alive = Set(watchers.map(\.client))
            if let former, former.client != instance, openings.contains(where: { $0.client == former.client }) {
                if alive.contains(former.client) { return ask() }
                // A watch lasts longer than the other clients need to reread the header.
                guard world.haveLooked(at: former.client) else { return }
            }
            // These clients may have writes in flight.
            let silent = openings.filter { $0.mayHaveWritten && !alive.contains($0.client) && $0.client != instance }
            if !silent.isEmpty { world.blocklist(silent.map(\.client)) }
            var named = [KeyValue(ImageNaming.owner, owner.encoded)]
            if let former, !former.seat.isEmpty {
                named.append(KeyValue(ImageNaming.displacedKey(former.seat), ImageNaming.number(former.leftAt)))
            }
            send([
                .compareOmap(key: ImageNaming.owner, expected: entries.first?.value), .setOmap(entries: named),
                .removeOmap(keys: [ImageNaming.pausedOwner]),
            ]) {
                [unowned self] errno, _ in
                owns = errno == 0
                // Any client may take an image that no client has open.
                if owns { world.closedCleanly(worldID) }
            }
        }
    }

    /// Requests the lock from the owner with Ceph's notification.
    private func ask() {
        let request = Bytes.encoding { w in
            w.versioned(7) { w in
                w.writeU32(2)
                w.writeU64(number)
            }
        }
        send([.notify(payload: request, timeoutMilliseconds: 5000)]) { [unowned self] _, outputs in
            let result = try! NotifyResult(decoding: outputs[0])
            let payloads = result.answers.map(\.payload)
            guard result.missed.isEmpty, payloads.contains(ImageNaming.headerChanged)
            else { return }
            wants = false
            world.count("a client of Ceph's was refused")
        }
    }

    /// Its reply to a notification.
    func answer(to payload: Bytes) -> Bytes {
        let isWanted =
            if case .lockRequested? = CephNotice(payload) { true } else { payload == ImageNaming.imageWanted }
        guard owns, isWanted else { return .empty }
        isAsked = true
        inbox.append { [unowned self] in go() }
        return CephNotice.answer(errno: 0)
    }
}
