import ClusterMap
import Messenger
import ObjectStore
import Protocol
import Storage
import Wire

/// What a scenario outside this module does to a cluster, and sees of it. Only this module is optimised, so others must
/// not use the cores themselves.
extension SimulatedCluster {
    package enum DiskState: Sendable {
        case healthy
        /// Each request takes 100 ms, however many there are.
        case slow
        /// Writes neither complete nor fail.
        case hanging
        /// Others have taken the space of its file system.
        case full
    }

    package func setDisk(_ index: Int, to state: DiskState) {
        guard let disk = disks[index] else { return }
        disk.device.latency = state == .slow ? 100_000 : 0
        disk.device.heldBack = state == .hanging ? 0..<UInt64.max : 0..<0
        disk.device.isOutOfSpace = state == .full
    }

    /// The operations that a disk has completed.
    package func operations(ofDisk index: Int) -> Int { disks[index]?.device.finishedOperations ?? 0 }

    /// Kills or starts an OSD. One that has stopped itself starts again, as under a service manager.
    package func setOSD(_ index: Int, running: Bool) {
        if !running || osds[index]?.isAlive == false { killOSD(index) }
        guard running, osds[index] == nil else { return }
        do { try startOSD(index) } catch { stops.append("osd.\(index) does not start: \(error)") }
    }

    package func setMonitor(_ index: Int, running: Bool) {
        if !running || monitors[index]?.isAlive == false { killMonitor(index) }
        guard running, monitors[index] == nil else { return }
        do { try startMonitor(index) } catch { stops.append("monitor \(index) does not start: \(error)") }
    }

    /// The state of each PG whose primary in the newest map runs.
    package var pgStates: [PGID: PGStatistics.State] {
        var states: [PGID: PGStatistics.State] = [:]
        for core in osds.compactMap({ $0?.core }) where core.isServing {
            for pg in core.statistics.groups where newestMap.pools[pg.group.pool] != nil {
                if newestMap.placement(of: pg.group).primary == core.id { states[pg.group] = pg.state }
            }
        }
        return states
    }

    /// What the primaries store of a pool, with the versions of snapshots. Nil if one of them does not run.
    package func contents(of pool: Pool, withSpace: Bool) -> (objects: Int, allocatedBytes: Int)? {
        var sum = (objects: 0, allocatedBytes: 0)
        for pg in pool.groups {
            let range = ObjectRange(pool: pool.id, seed: pg.seed, bits: pool.bits(ofGroup: pg.seed))
            guard let primary = newestMap.placement(of: pg).primary, osds.indices.contains(Int(primary.rawValue)),
                let store = osds[Int(primary.rawValue)]?.store, let objects = try? store.list(range, limit: 100_000)
            else { return nil }
            sum.objects += objects.count
            if withSpace { sum.allocatedBytes += (try? store.allocatedBytes(of: objects)) ?? 0 }
        }
        return sum
    }

    /// Sends a command as the administrator. `takeReply` has the result.
    package func begin(_ words: String) -> UInt64 { administrator.command(words) }

    package func takeReply(_ number: UInt64) -> CommandReply? { administrator.takeReply(number) }

    /// The clients of the first pool, and when the oldest unanswered request of each began.
    package var objectClients: [(entity: Entity, oldestRequestTime: UInt64?)] {
        clients.compactMap(\.self).map { ($0.identity.entity, $0.oldestRequestTime) }
    }

    /// Replies to these clients that nothing explains.
    package var wrongReplies: [String] { workload.violations }

    package var falseHealth: [String] { healthRule.violations }
}
