import RADOS
import S3Format
import Synchronization
import Wire

/// Decides when a gateway scans all replaced data. That data grows only when other data is stored.
private struct ReclaimSchedule {
    /// Bytes until the next scan.
    private var remaining = S3Limits.storedBetweenReclaims
    private var isRunning = false
    /// An upper bound on replaced data: the last scan's result plus the bytes stored since. Nil before the first scan.
    private(set) var bound: UInt64?

    /// Returns true if a scan is due.
    mutating func addStoredBytes(_ bytes: UInt64) -> Bool {
        remaining -= min(remaining, bytes)
        bound = bound.map { $0 + bytes }
        return remaining == 0 && !isRunning
    }

    /// Returns false if a scan is already running.
    mutating func begin() -> Bool {
        defer { isRunning = true }
        return !isRunning
    }

    /// Starts the scan of all buckets, whose result is then added to the bound.
    mutating func beginSearch() { bound = 0 }

    mutating func end(found: UInt64?, allowance: UInt64) {
        bound = found.map { $0 + (bound ?? 0) }
        remaining = max(allowance / 2, S3Limits.storedBetweenReclaims)
        isRunning = false
    }
}

/// Frees replaced data before its grace period ends, if there is too much of it. Downloads of that data then fail.
final class Reclaimer: Sendable {
    private let clock: GatewayClock
    private let services: ClusterServices
    private let catalog: BucketCatalog
    private let collector: GarbageCollector
    private let usageScanner: UsageScanner
    private let report: @Sendable (String) -> Void

    private let reclaimSchedule = Mutex(ReclaimSchedule())

    init(
        clock: GatewayClock, services: ClusterServices, catalog: BucketCatalog, collector: GarbageCollector,
        usageScanner: UsageScanner, report: @escaping @Sendable (String) -> Void
    ) {
        self.clock = clock
        self.services = services
        self.catalog = catalog
        self.collector = collector
        self.usageScanner = usageScanner
        self.report = report
    }

    /// Removes the oldest data until at most `limit` bytes are left, and all that is due.
    func reclaim(_ replaced: [ReplacedContent], downTo limit: UInt64) async throws(S3Error) {
        var (left, selected): (UInt64, [ReplacedContent.Holder: [Garbage]]) = (replaced.bytes, [:])
        for item in replaced.sorted(by: { $0.garbage.due < $1.garbage.due }) {
            // The garbage entry for the parts of an aborted upload has no size.
            guard left > limit || item.garbage.size == 0 && item.garbage.due <= clock.now().milliseconds else {
                continue
            }
            left -= item.garbage.size
            selected[item.holder, default: []].append(item.garbage)
        }
        for (holder, garbage) in selected {
            switch holder {
            case .shard(let shard): try await collector.remove(garbage, of: shard)
            case .upload(let number): try await collector.removeReplacedParts(garbage, of: number)
            }
        }
    }

    /// Records that content was written to the cluster.
    func recordStored(_ bytes: UInt64) {
        if reclaimSchedule.withLock({ $0.addStoredBytes(bytes) }) {
            collector.run { [self] in await reclaimForCluster() }
        }
    }

    /// Keeps the replaced data of all users below a quarter of the free space.
    func reclaimForCluster() async {
        guard reclaimSchedule.withLock({ $0.begin() }) else { return }
        let allowance = await services.freeSpace().map { $0 / 4 }
        var found: UInt64? = 0
        if let allowance, reclaimSchedule.withLock({ $0.bound }) ?? .max > allowance {
            reclaimSchedule.withLock { $0.beginSearch() }
            do throws(S3Error) { found = try await reclaimAll(downTo: allowance) } catch {
                found = nil
                report("replaced data stays for now: \(error)")
            }
        } else if reclaimSchedule.withLock({ $0.bound }) == nil {
            found = nil
        }
        reclaimSchedule.withLock { $0.end(found: found, allowance: allowance ?? 0) }
    }

    /// Returns an upper bound on the replaced bytes that are left.
    @discardableResult
    func reclaimAll(downTo limit: UInt64) async throws(S3Error) -> UInt64 {
        var replaced: [ReplacedContent] = []
        for name in try await catalog.bucketNames() {
            guard let bucket = try await catalog.findBucket(name) else { continue }
            replaced += try await usageScanner.usage(of: bucket).replaced
        }
        try await reclaim(replaced, downTo: limit)
        return min(replaced.bytes, limit)
    }
}
