import ClusterMap
import RADOS
import RBD
import Reports
import Wire

/// The service that runs the mirrors of a cluster. It takes mirror snapshots of local primary images, and pulls the
/// other site's mirror snapshots. It is idle while no pool is mirrored.
package struct MirrorService: Sendable {
    private struct PoolKey: Hashable {
        var pool: PoolID
        var namespace: Name
    }

    private struct RunningWorker {
        var worker: PoolWorker
        var task: Task<Void, Never>
        var connections: SiteConnections

        /// Cancels the task without waiting for it, because requests to an unreachable site can take a long time to
        /// end.
        func stop() async {
            task.cancel()
            await worker.leave()
            Task { [task, connections] in
                await task.value
                await connections.close()
            }
        }
    }

    private let cluster: Cluster
    private let name: String
    private let log: @Sendable (String) -> Void

    /// `name` identifies this instance within the cluster.
    package init(_ cluster: Cluster, name: String, log: @escaping @Sendable (String) -> Void) {
        (self.cluster, self.name, self.log) = (cluster, name, log)
    }

    /// Works until the task is cancelled.
    package func run() async {
        var running: [PoolKey: RunningWorker] = [:]
        var lastReport: ContinuousClock.Instant?
        await cluster.jobs.run("mirrored pools", every: .seconds(2)) {
            if lastReport.map({ .now - $0 >= ServiceReport.period }) ?? true {
                lastReport = .now
                await sendHealthReport(running.values.map(\.worker))
            }
            let pools = try await mirroredPools()
            for (key, pool) in pools where running[key] == nil { running[key] = startWorker(pool) }
            for key in running.keys where pools[key] == nil { await running.removeValue(forKey: key)?.stop() }
        }
        for one in running.values { await one.stop() }
        var last = ServiceReport(.mirror, name: name)
        last.isLeaving = true
        _ = try? await cluster.command(ServiceReport.words, input: last.encoded, timeout: .seconds(2))
    }

    private func startWorker(_ pool: RADOSPool) -> RunningWorker {
        let connections = SiteConnections(pool)
        let worker = PoolWorker(ClusterSites(pool, connections), name: name, log: log)
        return RunningWorker(
            worker: worker, task: Task { await worker.run(among: cluster.jobs) }, connections: connections)
    }

    private func mirroredPools() async throws -> [PoolKey: RADOSPool] {
        var pools: [PoolKey: RADOSPool] = [:]
        for known in try await cluster.pools() {
            let whole = try await cluster.pool(named: known.name)
            // Only the monitors are asked, because a pool that is not mirrored may be unavailable.
            guard try await SiteConnections(whole).link() != nil else { continue }
            for namespace in try await [""] + Namespaces(pool: whole).list() {
                let pool = try await whole.sibling(known.id, namespace: namespace)
                if try await MirrorDirectory(ImageStore(pool: pool)).mode() != nil {
                    pools[PoolKey(pool: known.id, namespace: namespace)] = pool
                }
            }
        }
        return pools
    }

    private func sendHealthReport(_ workers: [PoolWorker]) async {
        var (report, bytes) = (ServiceReport(.mirror, name: name), UInt64(0))
        for worker in workers {
            let found = await worker.healthReport(isSpaceShort: isSpaceShort)
            report.problems += found.problems
            report.samples += found.samples
            bytes += found.bytes
        }
        report.samples.append(.init(.mirrorReceived, bytes))
        _ = try? await cluster.command(ServiceReport.words, input: report.encoded, timeout: ServiceReport.period)
    }

    private func isSpaceShort() async -> Bool {
        guard let reply = try? await cluster.command(["health"]), let health = try? HealthReport(json: reply.output)
        else { return false }
        return health.checks.keys.contains { $0.uppercased().hasSuffix("FULL") }
    }
}
