import ImageCommands
import RADOS
import RBD
import Reports
import Synchronization
import Tasks
import Wire

/// Counts the data of NVMe disks for their hosts.
///
/// A count in an inactive PG continues after its timeout. So a disk has one count at a time, and a pool only a few, which
/// leave its window to the disks' requests.
final class DiskUsageCounter: Sendable {
    private struct Running {
        var disks: Set<String> = []
        var pools: [PoolID: Int] = [:]
    }

    private let cluster: Cluster
    private let running = Mutex(Running())

    private static let maxCountsOfPool = 2
    /// A host cannot use a new path until the count has ended.
    private static let timeout: Duration = .seconds(1)

    init(_ cluster: Cluster) { self.cluster = cluster }

    /// Nil after an error or a timeout.
    func usedBytes(of record: NVMeDisk, of host: String) async -> UInt64? {
        let deadline = ContinuousClock.now + Self.timeout
        let answer = try? await withTimeout(Self.timeout, then: .abandon) { [self] () async throws -> UInt64? in
            guard try await wait(until: deadline, toAdmit: { $0.disks.insert(record.uuid).inserted }) else {
                return nil
            }
            defer { running.withLock { _ = $0.disks.remove(record.uuid) } }
            guard let disk = try await AttachedDisk.find(record, of: host, in: cluster) else { return nil }
            let pool = disk.info.header.dataPool ?? PoolID(record.pool)
            let isAdmitted = try await wait(until: deadline) { running in
                guard running.pools[pool, default: 0] < Self.maxCountsOfPool else { return false }
                running.pools[pool, default: 0] += 1
                return true
            }
            guard isAdmitted else { return nil }
            defer { running.withLock { $0.pools[pool, default: 1] -= 1 } }
            return try await disk.usedBytes(in: cluster)
        }
        return answer ?? nil
    }

    /// False if the deadline comes first.
    private func wait(until deadline: ContinuousClock.Instant, toAdmit admit: (inout Running) -> Bool) async throws
        -> Bool
    {
        while !running.withLock({ admit(&$0) }) {
            guard .now < deadline else { return false }
            try await Task.sleep(for: .milliseconds(10))
        }
        return true
    }
}
