import Authentication
import ClusterMap
import Logging
import Messenger
import MonitorClient
import NIOCore
import NIOPosix
import Protocol
import RADOS
import RBD
import Wire

/// Makes a small cluster look large, for `tools/bench dashboard`.
struct LargeCluster {
    let monitors: [Endpoint]
    let key: Keyring.Entry?
    let logger: Logger

    /// Creates ten images for each OSD in the pool `rbd`. Then adds OSDs without disks, ten on each host, and a pool
    /// with about 100 PG copies for each. They report clean PGs until the process ends, and announce `address`.
    func run(osds count: Int, at address: Endpoint, ready: () -> Void) async throws {
        let cluster = try await Cluster.connect(monitors: monitors, name: "bench", key: key, logger: logger)
        let images = Images(pool: try await cluster.pool(named: "rbd"))
        _ = try await (0..<10 * count).concurrentMap {
            try await images.create(Name("vm-\($0)"), size: ByteCount(1 << 30))
        }
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let osds = try await (0..<count).concurrentMap { try await boot($0, at: address, in: cluster, on: loop) }
        while try await cluster.map().osds.values.contains(where: { !$0.isUp }) {
            try await Task.sleep(for: .seconds(1))
        }
        _ = try await ask(
            cluster, "osd pool create", ["pool": "large", "pg_num": "\(32 * count)", "application": "s3"])
        let map = try await cluster.map()
        let led = Dictionary(grouping: map.pool(named: "large").map { Array($0.groups) } ?? []) {
            map.placement(of: $0).primary
        }
        for round in 0... {
            let epoch = try await cluster.map().epoch
            for (id, session) in osds {
                let groups = led[id, default: []].map {
                    PGStatistics(group: $0, state: [.active, .clean], waitingFor: [], lastUpdate: .zero)
                }
                let report = OSDStatistics(
                    id: id, incarnation: 1, epoch: epoch, capacity: 1 << 42, used: 1 << 40, groups: groups)
                loop.execute { session.value.send(.statistics(report)) }
                try await Task.sleep(for: .seconds(8) / count)
            }
            if round == 0 { ready() }
        }
    }

    private func boot(_ number: Int, at address: Endpoint, in cluster: Cluster, on loop: any EventLoop) async throws
        -> (OSDID, NIOLoopBound<OSDSession>)
    {
        var random = SystemRandomNumberGenerator()
        let uuid = UniqueID(using: &random)
        let arguments = [
            "uuid": "\(uuid)", "host": "host\(number / 10)", "size": "\(1 << 42)", "key": key?.secret?.text ?? "",
        ]
        let id = OSDID(Int32(try await ask(cluster, "osd new", arguments)) ?? 0)
        let identity = Identity(cluster: try await cluster.map().cluster, entity: .osd(id), incarnation: 1)
        return try await loop.submit {
            let session = OSDSession(
                identity, Keyring.Entry(name: .osd(id.rawValue), secret: key?.secret), monitors[0], loop, logger)
            session.send(.boot(OSDBoot(id: id, uuid: uuid, incarnation: 1, endpoint: address)))
            return (id, NIOLoopBound(session, eventLoop: loop))
        }.get()
    }

    private func ask(_ cluster: Cluster, _ words: String, _ arguments: [String: String]) async throws -> String {
        let reply = try await cluster.command(words.split(separator: " ").map(String.init), arguments: arguments)
        guard reply.errno == 0 else { Bench.fail("\(words): \(reply.message)") }
        return String(reply.output)
    }
}

/// An OSD's session with a monitor. It only sends.
private final class OSDSession: MessengerHandler {
    private var link: (messenger: Messenger<OSDSession>, session: SessionID)?

    init(_ identity: Identity, _ key: Keyring.Entry, _ monitor: Endpoint, _ loop: any EventLoop, _ logger: Logger) {
        let messenger = Messenger(
            identity: identity, authenticator: TicketAuthenticator(key), handler: self, on: loop, logger: logger)
        link = (messenger, messenger.connect(to: monitor))
    }

    func send(_ message: MonitorMessage) { if let link { link.messenger.send(.monitor(message), to: link.session) } }

    func received(_ message: Message, from session: SessionID) {}
    func opened(_ session: SessionID, peer: PeerIdentity, resumed: Bool) {}
    func interrupted(_ session: SessionID, why: Interruption) {}
    func reset(_ session: SessionID) { Bench.fail("the monitor has ended the session of an OSD") }
    func closed(_ session: SessionID) {}
    func turnEnded() {}
}
