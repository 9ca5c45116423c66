import Protocol
import RADOS
import S3Format
import Wire

/// The buckets, objects and users in the cluster, as one gateway instance sees them.
///
/// All mutable state is in the components. The store creates them, and runs the operations that span several of them:
/// writing an object, removing a bucket, lifecycle rules and the sweep. A component uses only those listed before it.
public final class S3Store: Sendable {
    /// The names of the pools.
    public static let (indexPool, dataPool): (Name, Name) = ("s3.index", "s3.data")

    /// The ID of this gateway instance, which is the first part of its content IDs.
    public let instance: UInt64
    let services: ClusterServices
    package let memory: MemoryBudget
    /// The executor for tasks that send RADOS requests.
    let executor: (any TaskExecutor)?
    /// Writes a line to the log.
    let report: @Sendable (String) -> Void

    package let index: IndexPool
    let clock: GatewayClock
    let userDirectory: UserDirectory
    package let catalog: BucketCatalog
    let contentPools: ContentPools
    let uploadStore: UploadStore
    package let collector: GarbageCollector
    let resharder: Resharder
    let bucketIndex: BucketIndex
    let bucketReader: BucketReader
    package let contentTracker: ContentTracker
    package let usageScanner: UsageScanner
    let reclaimer: Reclaimer
    let quotas: QuotaEnforcer
    package let masterKeys: MasterKeyring
    package let health: HealthChecker
    let sweepSchedule: SweepSchedule

    /// `instance` must be unique to this gateway. `executor` should run tasks where the cluster's replies arrive.
    /// `report` receives log lines.
    package init(
        index pool: any ObjectPool, data: any ObjectPool, instance: UInt64, now: @escaping @Sendable () -> S3Timestamp,
        uptime: (@Sendable () -> S3Timestamp)? = nil, shardSizes: IndexShardSizes = IndexShardSizes(),
        memory: MemoryBudget = MemoryBudget(),
        executor: (any TaskExecutor)? = nil,
        services: ClusterServices = ClusterServices(),
        report: @escaping @Sendable (String) -> Void = { _ in }
    ) {
        (self.instance, self.services, self.memory) = (instance, services, memory)
        (self.executor, self.report) = (executor, report)
        let shardMaps = IndexShardMaps()
        index = IndexPool(pool: pool)
        clock = GatewayClock(now: now, uptime: uptime ?? now, pool: pool)
        userDirectory = UserDirectory(index: index, clock: clock)
        catalog = BucketCatalog(index: index, clock: clock, services: services)
        contentPools = ContentPools(data: data)
        uploadStore = UploadStore(index: index, clock: clock)
        collector = GarbageCollector(
            index: index, clock: clock, contentPools: contentPools, uploadStore: uploadStore, report: report)
        resharder = Resharder(index: index, shardMaps: shardMaps, shardSizes: shardSizes, report: report)
        bucketIndex = BucketIndex(
            index: index, clock: clock, catalog: catalog, collector: collector, resharder: resharder,
            shardMaps: shardMaps)
        bucketReader = BucketReader(clock: clock, bucketIndex: bucketIndex)
        contentTracker = ContentTracker(
            instance: instance, index: index, clock: clock, catalog: catalog, contentPools: contentPools,
            uploadStore: uploadStore, collector: collector, resharder: resharder, bucketReader: bucketReader)
        usageScanner = UsageScanner(index: index, catalog: catalog, uploadStore: uploadStore, resharder: resharder)
        reclaimer = Reclaimer(
            clock: clock, services: services, catalog: catalog, collector: collector, usageScanner: usageScanner,
            report: report)
        quotas = QuotaEnforcer(
            clock: clock, userDirectory: userDirectory, uploadStore: uploadStore, bucketReader: bucketReader,
            usageScanner: usageScanner, reclaimer: reclaimer)
        let keyScanner = WrappedKeyScanner(catalog: catalog, uploadStore: uploadStore, bucketReader: bucketReader)
        masterKeys = MasterKeyring(index: index, clock: clock, keyScanner: keyScanner)
        health = HealthChecker(
            instance: instance, index: index, clock: clock, userDirectory: userDirectory, catalog: catalog,
            masterKeys: masterKeys, report: report)
        sweepSchedule = SweepSchedule(index: index, clock: clock)
    }

    /// Whether the administrator allows requests without a signature.
    var allowsAnonymous: Bool { get async { await services.settings().given(.anonymousAccess) == "true" } }

    /// The length of a day in rules, in milliseconds.
    var lifecycleDay: UInt64 { get async { await services.settings().number(.lifecycleDay) * 1000 } }
}
