import CephSession
import CephWire
import Glibc
import MetadataServer
import Protocol
import Reports
import Testing
import Wire

/// The environment of one run of the server.
final class Server: ServerEnvironment {
    private unowned let world: World
    let rank: Int
    private(set) var core: MetadataCore!
    var connections: [SessionID: ModelClient] = [:]
    /// While true, the OSDs do not answer.
    var isPartitioned = false

    init(_ world: World, rank: Int) {
        (self.world, self.rank) = (world, rank)
        core = MetadataCore(environment: self, limits: world.limits)
    }

    private func post(_ channel: String, _ event: @escaping () -> Void) { world.post("\(rank) \(channel)", event) }

    var nowMilliseconds: UInt64 { world.now }
    var wallNanoseconds: UInt64 { world.now * 1_000_000 }
    func random() -> UInt64 { world.random.next() }
    func log(_ line: String) {}
    func fail(_ reason: String) { Issue.record("the server fails: \(reason)") }
    func requestTurn() { post("turn") {} }
    func requestBeacon() { post("beacon") { [self] in world.takeResults(of: rank) } }
    func setReading(_ isReading: Bool, from connection: SessionID) {}
    func close(_ connection: SessionID) { connections[connection] = nil }

    func send(_ message: CephMessage, to connection: SessionID) {
        guard let client = connections[connection] else { return }
        post("link \(client.id) down") { [rank] in client.received(message, from: rank) }
    }

    /// A crash can come between the execution and the reply.
    private func request(
        _ channel: String, _ execute: @escaping () -> (Int32, [Bytes]), _ then: @escaping (Int32, [Bytes]) -> Void
    ) {
        guard !isPartitioned else { return }
        post(channel) { [self] in
            let (errno, outputs) = execute()
            post("reply \(channel)") { then(errno, outputs) }
        }
    }

    func perform(_ steps: [ObjectOperation], onMetadata object: String, then: @escaping (Int32, [Bytes]) -> Void) {
        request(object, { [world] in World.execute(steps, on: &world.metadata[object]) }, then)
    }

    func perform(_ steps: [ObjectOperation], onData object: DataObject, then: @escaping (Int32, [Bytes]) -> Void) {
        world.dataRequests += 1
        request(object.name, { [world] in World.execute(steps, on: &world.data[object.name]) }, then)
    }

    func listData(
        from position: ListingPosition, prefix: String, at snap: SnapID,
        then: @escaping (Int32, [ObjectName], ListingPosition?) -> Void
    ) {
        post("listing") { [world] in
            let rest = world.data.keys.sorted().dropFirst(Int(position.reversedHash))
            then(
                0, rest.prefix(5).filter { $0.hasPrefix(prefix) }.map { ObjectName($0) },
                rest.count > 5 ? ListingPosition(position.reversedHash + 5) : nil)
        }
    }

    func call(
        rank callee: Int, _ command: String, _ arguments: [String: String],
        then: @escaping (MetadataBeacon.CommandResult) -> Void
    ) {
        let timesOut =
            world.callsTimeOut && !command.hasPrefix("fs ") && command != "record" && world.random.next() % 4 == 0
        if timesOut {
            post("timeout") { then(.init(id: 0, errno: ETIMEDOUT)) }
            world.later(milliseconds: world.random.next() % 5000) { [world] in
                world.relay(command, arguments, to: callee) { _ in }
            }
        } else {
            world.relay(command, arguments, to: callee) { [self] result in if core.state != .stopping { then(result) } }
        }
    }

    func probeHost(of address: CephAddress, then: @escaping (Bool) -> Void) {
        post("probe") { [world] in then(world.silentHosts.contains(address.host)) }
    }

    func createSnap(then: @escaping (UInt64?) -> Void) { post("monitor") { [world] in then(world.nextNumber()) } }
    func removeSnap(_ id: UInt64, then: @escaping (Bool) -> Void) { post("monitor") { then(true) } }

    var level: FormatLevel { world.level }
    func isBlocklisted(_ address: CephAddress) -> Bool { world.blocklist.contains(address) }

    func blocklist(_ address: CephAddress, then: @escaping (UInt32) -> Void) {
        post("monitor") { [world] in
            if !world.blocklist.contains(address) { world.blocklist.append(address) }
            for other in world.servers.indices {
                world.post("\(other) map") { world.servers[other].core.evictBlocklisted() }
            }
            then(UInt32(world.nextNumber()))
        }
    }
}
