import ClusterMap
import CommandSupport
import Glibc
import RADOS
import RBD
import Reports
import Tasks
import Wire

/// Stops and starts the cluster as a whole. The monitors keep a record of the stop, so that any host can end it.
struct ClusterStop: Sendable {
    struct Record: Report {
        /// False if hosts have stopped because they were switched off. The stop then ends when they are back.
        var isCommanded: Bool
        /// The flags that the stop has set. The administrator's own stay.
        var flags: [String]
        /// The OSDs that the start waits for.
        var osds: [Int32]
    }

    private static let key = ClusterStopKey.name
    /// These end with the daemons, and continue after the start.
    private static let services = ["backup@", "mirror@", "mirror-peer@", "page@", "mon@"]

    let connection: ClusterConnection
    private var monitors: Administration { connection.silent }

    func record() async throws -> Record? {
        do throws(CommandError) { return try await monitors.report("config-key get", ["key": Self.key]) } catch {
            guard error.errno == ENOENT else { throw error }
            return nil
        }
    }

    /// Keeps OSDs from being marked out. A commanded stop also pauses all clients. This can be repeated.
    func stop(isCommanded: Bool) async throws {
        let (map, former) = (try await connection.map(), try await record())
        let wanted: [(String, MapFlags)] = [("noout", .noOut)] + (isCommanded ? [("pause", .pause)] : [])
        var record = former ?? Record(isCommanded: false, flags: [], osds: [])
        // A commanded stop has ended if somebody has lifted the pause.
        record.isCommanded = isCommanded || record.isCommanded && map.flags.contains(.pause)
        if !record.isCommanded { record.flags.removeAll { $0 == "pause" } }
        record.flags = Set(record.flags + wanted.filter { !map.flags.contains($0.1) }.map(\.0)).sorted()
        // A host that has stopped first is down already.
        let osds = map.osdsInOrder.filter { $1.isUp || !isCommanded && $1.isIn }.map(\.id.rawValue)
        record.osds = Set(record.osds + osds).sorted()
        try await monitors.send("config-key set", ["key": Self.key], input: record.json())
        for flag in record.flags { _ = try await monitors.sendChange("osd set", ["key": flag]) }
    }

    /// Waits for the OSDs that have run at the stop. Returns those that are still down after the timeout.
    func waitForOSDs(of record: Record, timeout: Duration, report: ([OSDID]) -> Void) async throws -> [OSDID] {
        let poller = Poller(every: .seconds(1), timeout: timeout)
        var missing: [OSDID] = []
        repeat {
            let now = try await connection.map().osdsInOrder.filter { record.osds.contains($0.rawValue) && !$1.isUp }
                .map(\.id)
            if now != missing, !now.isEmpty { report(now) }
            missing = now
            guard !missing.isEmpty else { break }
        } while await poller.next()
        return missing
    }

    func end(_ record: Record) async throws {
        for flag in record.flags { _ = try await monitors.sendChange("osd unset", ["key": flag]) }
        _ = try await monitors.sendChange("config-key rm", ["key": Self.key])
    }

    /// A line for each image that a guest has open, except through the gateways of `host`.
    func guests(besides host: String? = nil) async throws -> [String] {
        var lines: [String] = []
        for pool in try await connection.cluster.pools() {
            for place in try await connection.cluster.poolAndNamespaces(in: pool.name) as [PoolSpec] {
                let store = ImageStore(pool: try await connection.cluster.pool(place))
                lines += try await Images(store).identities().concurrentMap { name, id -> String? in
                    let users = try await store.watchers(ofHeader: id, name).filter { watcher in
                        !Self.services.contains(where: watcher.name.hasPrefix)
                            && !Images.hasEnded(command: watcher.name)
                            && host.map { watcher.name.contains("@\($0):") } != true
                    }
                    guard !users.isEmpty else { return nil }
                    return
                        "'\(store.displayName(name))' is in use by \(await ImageClients(store).describeWatchers(users, ofHeader: id, name))"
                }.compactMap(\.self)
            }
        }
        return lines
    }
}
