import ClientTestSupport
import ClusterMap
import Protocol
import RADOS
import Storage
import Wire

import RBD

/// A process that uses the cluster.
final class WorldHost: @unchecked Sendable {
    /// The machine, and the process on it.
    let name: String
    unowned let world: ImageWorld
    /// Messages in flight, oldest first: one channel to and one from each daemon.
    var channels: [[() -> Void]]
    /// The channels whose deliveries were delayed by a partition.
    var stalled: [Int] = []
    var isDisconnected = false
    private(set) var isDead = false
    /// The monitors of a mirror, as this process reaches them.
    var network: (any SiteNetwork)?
    /// The images that it has open, by the cookies of their watches.
    var disks: [UInt64: WorldDisk] = [:]
    /// Pending requests, with the handlers to call if the process ends.
    private var waiting: [UInt64: (RADOSError) -> Void] = [:]

    init(_ machine: String, in world: ImageWorld) {
        self.world = world
        name = "\(machine):\(world.nextNumber())"
        channels = Array(repeating: [], count: 2 * (Int(ImageWorld.groups) + 1))
    }

    /// True if the process has ended and still has messages in flight.
    var hasStragglers: Bool { isDead && channels.contains { !$0.isEmpty } }

    /// True if any of its messages may still arrive.
    var hasMessagesInFlight: Bool { isDisconnected || channels.contains { !$0.isEmpty } }

    /// The images of the pool, as a client instance sees them.
    func images(as instance: UInt64) -> Images {
        let world = world
        return Images(
            pool: WorldPool(self, instance), drawID: { world.nextNumber() << 20 | UInt64(world.draw(1 << 20)) },
            now: { world.timestamp }, pause: { await world.time.pause(Int($0 / .milliseconds(1))) })
    }

    /// Marks the process as dead, and fails its pending requests.
    func end() {
        isDead = true
        let (lost, callers) = (disks.sorted { $0.key < $1.key }, waiting.sorted { $0.key < $1.key })
        (disks, waiting) = ([:], [:])
        for caller in callers { caller.value(RADOSError(errno: Errno.inputOutput, "the process has ended")) }
        for disk in lost { disk.value.processEnded() }
    }

    /// Passes a reply callback to `ask`, and waits for the reply up to the administrative timeout.
    func answer<Answer: Sendable>(
        _ ask: (@escaping (Answer) -> Void) -> Void
    ) async throws(RADOSError) -> Answer {
        guard !isDead else { throw RADOSError(errno: Errno.inputOutput, "the process has ended") }
        let number = world.nextNumber()
        let result: Result<Answer, RADOSError> = await withCheckedContinuation { continuation in
            waiting[number] = { continuation.resume(returning: .failure($0)) }
            ask { [self] answer in
                if waiting.removeValue(forKey: number) != nil { continuation.resume(returning: .success(answer)) }
            }
            world.time.after(Int(ClientLimits.administrativeSeconds) * 1000) { [self] in
                waiting.removeValue(forKey: number)?(RADOSError(errno: Errno.timedOut, "no answer"))
            }
        }
        return try result.get()
    }
}

/// The world's pool, as one client instance uses it.
final class WorldPool: ObjectPool, SitePool, @unchecked Sendable {
    let name: Name = "rbd"
    let id = PoolID(1)
    let namespace: Name = ""
    private let host: WorldHost
    private let instance: UInt64
    private var world: ImageWorld { host.world }

    init(_ host: WorldHost, _ instance: UInt64) { (self.host, self.instance) = (host, instance) }

    func neighbour(_ id: PoolID, namespace: Name) async throws(RADOSError) -> any ObjectPool { self }
    func number(ofPool name: Name) async throws(RADOSError) -> PoolID { id }
    var level: FormatLevel { get async { world.level } }
    func isBlocklisted(_ client: UInt64) async -> Bool { world.blocklist.contains(client) }
    func openNetwork() -> any SiteNetwork { host.network! }
    func groupCount() async throws(RADOSError) -> UInt32 { ImageWorld.groups }
    func client() async throws(RADOSError) -> UInt64 { instance }

    func perform(
        _ steps: [ObjectOperation], on object: ObjectName, in scope: SnapshotScope
    ) async throws(RADOSError) -> [Bytes] {
        try await perform(steps, on: object, group: nil, scope)
    }

    private func perform(
        _ steps: [ObjectOperation], on object: ObjectName, group: UInt32?, _ scope: SnapshotScope
    ) async throws(RADOSError) -> [Bytes] {
        let (errno, outputs): (Int32, [Bytes]) = try await host.answer { answer in
            world.send(steps, on: object, group: group, scope, from: host, as: instance) { answer(($0, $1)) }
        }
        guard errno == 0 else { throw RADOSError(errno: errno, "errno \(errno)", isAnswer: true) }
        return outputs
    }

    func list(from position: ListingPosition, prefix: Bytes, at snap: SnapID) async throws(RADOSError) -> ObjectListing
    {
        let seed = position.seed(of: ImageWorld.groups)
        let step = position.step(seed, of: ImageWorld.groups, in: id, prefix: prefix, limit: 3)
        let outputs = try await perform([step], on: ObjectName("group"), group: seed, SnapshotScope(snap: snap))
        guard let listing = try? ObjectListing(decoding: outputs[0], of: seed, in: id, from: position) else {
            throw RADOSError(errno: Errno.inputOutput, "a listing that cannot be decoded")
        }
        return listing
    }

    func createSnapshot() async throws(RADOSError) -> SnapID {
        let snap: SnapID? = try await host.answer { world.askMonitors(from: host, { $0.create() }, $0) }
        guard let snap else { throw RADOSError(errno: Errno.noSpace, "no more snapshots", isAnswer: true) }
        return snap
    }

    func removeSnapshot(_ snap: SnapID) async throws(RADOSError) {
        let isDone: Bool = try await host.answer { world.askMonitors(from: host, { $0.remove(snap) }, $0) }
        guard isDone else { throw RADOSError(errno: Errno.noEntry, "no snapshot", isAnswer: true) }
    }

    func blocklist(_ client: UInt64, seconds: UInt64) async throws(RADOSError) {
        let (world, host) = (world, host)
        let _: Bool = try await host.answer { answer in
            let blocklist = { (_: inout PoolSnapshots) -> Bool in
                world.blocklist(client, for: host)
                return true
            }
            world.askMonitors(from: host, blocklist, answer)
        }
    }
}
