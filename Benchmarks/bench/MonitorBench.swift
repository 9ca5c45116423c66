import Authentication
import ClusterMap
import Dispatch
@preconcurrency import Glibc
import Logging
import Messenger
import MonitorClient
import NIOPosix
import Protocol
import RADOS
import Wire

/// `bench monitors MONITORS changes`: how long it takes, in milliseconds, until a change of the map has reached all
/// OSDs. `bench monitors MONITORS subscribers COUNT`: a number of clients that follow the map until the process is
/// ended. `tools/bench monitors` creates a table with both. `bench monitors MONITORS large OSDS ADDRESS KEYRING`: see
/// `LargeCluster`.
enum MonitorBench {
    static func run(_ arguments: [String]) {
        let monitors = (arguments.first ?? "").split(separator: ",").compactMap { Endpoint(String($0)) }
        guard arguments.count > 1, !monitors.isEmpty else { Bench.fail("monitors: give monitors and what to do") }
        var logger = Logger(label: "bench")
        logger.logLevel = .critical
        Task { [arguments, logger] in
            do {
                switch (arguments[1], arguments.count > 2 ? Int(arguments[2]) : nil) {
                case ("changes", nil):
                    try await changes(monitors, logger)
                    exit(0)
                case ("subscribers", let count?): try await subscribe(count, to: monitors, logger)
                case ("large", let count?) where arguments.count == 5:
                    guard let address = Endpoint(arguments[3]) else { Bench.fail("monitors: give an address") }
                    let key = try Keyring(arguments[4]).entries.first
                    try await LargeCluster(monitors: monitors, key: key, logger: logger).run(osds: count, at: address) {
                        print("ready")
                        fflush(stdout)
                    }
                default: Bench.fail("monitors knows changes, subscribers and large")
                }
            } catch { Bench.fail("monitors: \(error)") }
        }
        dispatchMain()
    }

    private static func changes(_ monitors: [Endpoint], _ logger: Logger) async throws {
        let cluster = try await Cluster.connect(monitors: monitors, name: "bench", logger: logger)
        let pool = try await cluster.pool(named: "rbd")
        let objects = try await objectOfEachOSD(cluster, pool)
        for object in objects { try await pool.perform([.create(exclusive: false)], on: object, in: .head) }
        var answered: [Double] = [], everywhere: [Double] = []
        for number in 0..<100 {
            let known = try await cluster.map().epoch
            let began = Bench.now
            let reply = try await cluster.command(
                ["osd", number.isMultiple(of: 2) ? "set" : "unset"], arguments: ["key": "noout"])
            answered.append((Bench.now - began) * 1000)
            // A monitor sends the map before its answer.
            guard reply.errno == 0, try await cluster.map().epoch > known else { Bench.fail("no change: \(reply)") }
            // An OSD delays a request until its map is as new as the client's.
            try await withThrowingTaskGroup(of: Void.self) { group in
                for object in objects { group.addTask { try await pool.perform([.stat], on: object, in: .head) } }
                try await group.waitForAll()
            }
            everywhere.append((Bench.now - began) * 1000)
        }
        await cluster.shutdown()
        Bench.report("answered", answered.sorted()[50])
        Bench.report("everywhere", everywhere.sorted()[50])
        Bench.report("slowest", everywhere.max() ?? 0)
    }

    /// For each OSD, an object in a PG that it leads.
    private static func objectOfEachOSD(_ cluster: Cluster, _ pool: RADOSPool) async throws -> [ObjectName] {
        let map = try await cluster.map()
        guard let record = map.pools[pool.id] else { Bench.fail("the pool is gone") }
        var objects: [OSDID: ObjectName] = [:]
        for number in 0..<1000 {
            let name = ObjectName("bench\(number)")
            let placement = map.placement(of: record.group(ofHash: OSDMap.hash(of: name)))
            if let primary = placement.primary, objects[primary] == nil { objects[primary] = name }
        }
        return Array(objects.values)
    }

    private static func subscribe(_ count: Int, to monitors: [Endpoint], _ logger: Logger) async throws {
        let loop = MultiThreadedEventLoopGroup(numberOfThreads: 1).next()
        var random = SystemRandomNumberGenerator(), all: [MonitorConnection] = []
        for number in 0..<count {
            let identity = Identity(cluster: nil, entity: .client("bench\(number)"), incarnation: random.next())
            let connection = try await MonitorConnection(
                monitors: monitors, identity: identity, on: loop, logger: logger)
            _ = try await connection.map()
            all.append(connection)
        }
        print("ready, \(all.count) subscribers")
        fflush(stdout)
        // They stay until the process is ended.
        try await Task.sleep(for: .seconds(86400))
    }
}
