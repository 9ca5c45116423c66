import Protocol
import RADOS
import S3Format
import Storage
import Synchronization
import Wire

/// The buckets, objects and users in the cluster. Cached values are only hints: the cluster's objects reveal when one
/// is stale.
public final class S3Store: Sendable {
    /// The pool of index shards, buckets, users and uploads.
    let index: any ObjectPool
    /// The pool of object content.
    let data: any ObjectPool
    /// The ID of this gateway instance, which is the first part of its content IDs.
    public let instance: UInt64
    /// Allocates the second part of content IDs.
    let names = Mutex(NameBlocks())
    let idReservationsInFlight = SingleFlight<UInt64, Void>()
    /// Content of this instance that may or may not be indexed, because a request got no reply.
    let uncertainContent = Mutex<[ContentLocation: S3Timestamp]>([:])
    let now: @Sendable () -> S3Timestamp
    /// A clock that nobody sets, for the ages of what is only in memory.
    let uptime: @Sendable () -> S3Timestamp

    let buckets = ExpiringCache<Name, Bucket>()
    let keys = ExpiringCache<String, KeyRecord>()
    let users = ExpiringCache<Name, UserRecord>()
    let quotaEstimate = QuotaEstimate()
    let usageScansInFlight = SingleFlight<Name, Void>()
    let reclaimSchedule = Mutex(ReclaimSchedule())
    let services: ClusterServices
    /// The data pools that this instance has opened, and those that its `run` object lists.
    let dataPools = Mutex<[PoolID: any ObjectPool]>([:])
    let recordedPools = Mutex<Set<PoolID>>([])
    let lastStamp = Mutex<UInt64>(0)
    /// The latest time that the monitors have confirmed, in milliseconds since 1970.
    let lastConfirmedTime = Mutex<UInt64>(0)
    let lastSweep = Mutex(SweepRecord())
    package let masterKeys = MasterKeyring()
    package let health = GatewayHealth()
    private let probesInFlight = SingleFlight<UInt64, Void>()
    let shardMaps = IndexShardMaps()
    let manifests = ExpiringCache<ManifestKey, Manifest>(limit: S3Limits.cachedManifests)
    let shardSizes: IndexShardSizes
    let shardsBeingSplit = Mutex<Set<BucketShard>>([])
    /// Moves between shards that are being finished.
    let moves = SingleFlight<BucketShard, Void>()
    let changing = ChangeQueue()
    package let memory: MemoryBudget
    package let collector = Collector()
    /// The executor for tasks that send RADOS requests.
    let executor: (any TaskExecutor)?
    private let logLine: @Sendable (String) -> Void

    /// The names of the pools.
    public static let (indexPool, dataPool): (Name, Name) = ("s3.index", "s3.data")

    /// `instance` must be unique to this gateway. `executor` should run tasks where the cluster's replies arrive. `report`
    /// receives log lines.
    package init(
        index: any ObjectPool, data: any ObjectPool, instance: UInt64, now: @escaping @Sendable () -> S3Timestamp,
        uptime: (@Sendable () -> S3Timestamp)? = nil, shardSizes: IndexShardSizes = IndexShardSizes(),
        memory: MemoryBudget = MemoryBudget(),
        executor: (any TaskExecutor)? = nil,
        services: ClusterServices = ClusterServices(),
        report: @escaping @Sendable (String) -> Void = { _ in }
    ) {
        (self.index, self.data, self.instance, self.now, logLine) = (index, data, instance, now, report)
        self.uptime = uptime ?? now
        (self.shardSizes, self.memory, self.executor, self.services) = (shardSizes, memory, executor, services)
    }

    /// Whether the cluster answers in time. Concurrent callers share one request.
    func isReachable() async -> Bool {
        let (results, result) = AsyncStream.makeStream(of: Bool.self)
        let timeout = Task {
            try await Task.sleep(for: S3Limits.healthTimeout)
            result.yield(false)
        }
        defer { timeout.cancel() }
        Task {
            let answer: Void? = try? await probesInFlight.answer(instance) { [self] () async throws(S3Error) in
                _ = try await perform(
                    [.stat], on: InstanceRecord.object(instance), unless: [Errno.noEntry], "checking health")
            }
            result.yield(answer != nil)
        }
        return await results.first { _ in true } ?? false
    }

    func report(_ line: String) { logLine(line) }

    /// The names of the objects in the index pool with this prefix.
    func objects(_ prefix: String) async throws(S3Error) -> [ObjectName] {
        var (names, next): ([ObjectName], ListingPosition?) = ([], ListingPosition(0))
        while let position = next {
            do throws(RADOSError) {
                let part = try await index.list(from: position, prefix: Bytes(prefix))
                names += part.names
                next = part.next
            } catch {
                throw S3Error(error, "listing the index")
            }
        }
        return names
    }

    struct Bucket: Sendable {
        var name: Name
        var record: BucketRecord
        var settings: BucketSettings

        /// Whether it has ever had a setting.
        var isConfigured: Bool { record.changes > 0 }
    }

    /// Throws unless all daemons can read what a feature stores.
    package func require(_ feature: ClusterFeature, for subject: String? = nil) async throws(S3Error) {
        guard let refusal = await index.level.refusal(of: feature, subject: subject) else { return }
        throw S3Error(.notImplemented, refusal)
    }

    /// The time in milliseconds since 1970. It is at least `wanted` only if the monitors' clocks agree.
    func confirmedTime(reaching wanted: UInt64) async throws(S3Error) -> UInt64 {
        // All clocks may have been ahead.
        let time = now().milliseconds, known = lastConfirmedTime.withLock { $0 <= time ? $0 : 0 }
        guard known < wanted, wanted <= time, let clock = index as? any ClusterClock else { return known }
        do throws(RADOSError) { try await clock.confirm(time / 1000) } catch {
            throw S3Error(.serviceUnavailable, "Nothing expires while the monitors do not confirm the time: \(error)")
        }
        lastConfirmedTime.withLock { $0 = time }
        return time
    }

    // MARK: Requests

    /// Runs operations on an object in the index pool. Returns nil if they fail with one of `errnos`.
    func perform(
        _ steps: [ObjectOperation], on object: ObjectName, unless errnos: Set<Int32> = [], _ what: String
    ) async throws(S3Error) -> [Bytes]? {
        do throws(RADOSError) { return try await index.perform(steps, on: object) } catch {
            if error.isAnswer, errnos.contains(error.errno) { return nil }
            throw S3Error(error, what)
        }
    }

    func decode<Value>(_ what: String, _ body: () throws(WireError) -> Value) throws(S3Error) -> Value {
        do { return try body() } catch { throw S3Error(error, what) }
    }

    /// Decodes a page of omap entries, and whether there are more.
    static func page(_ output: Bytes) throws(WireError) -> (rows: [KeyValue], hasMore: Bool) {
        var reader = ByteReader(output)
        let rows = try reader.readArray(atMost: Int(OperationLimits.listing)) { r throws(WireError) in
            try KeyValue(from: &r)
        }
        return (rows, try reader.readBool())
    }

    /// Decodes the output of `getOmap`.
    static func rows(in output: Bytes) throws(WireError) -> [KeyValue] {
        var reader = ByteReader(output)
        return try reader.readArray(atMost: Int(OperationLimits.listing)) { r throws(WireError) in
            try KeyValue(from: &r)
        }
    }

    /// One omap value of an object; nil if either is missing.
    func value(_ key: Bytes, of object: ObjectName, _ what: String) async throws(S3Error) -> Bytes? {
        guard let output = try await perform([.getOmap(keys: [key])], on: object, unless: [Errno.noEntry], what) else {
            return nil
        }
        return try decode(what) { () throws(WireError) in try Self.rows(in: output[0]).first?.value }
    }

    /// A key before `key`, with no valid key in between. This relies on UTF-8 never containing 0xff.
    static func predecessor(_ key: Bytes) -> Bytes {
        guard let last = key.array.last, last > 0 else { return .empty }
        return Bytes(key.array.dropLast() + [last - 1, 0xff, 0xff])
    }

    /// All omap entries of an object whose keys begin with `prefix`; empty if the object does not exist.
    func rows(
        of object: ObjectName, after: Bytes = .empty, prefix: Bytes, _ what: String
    ) async throws(S3Error) -> [KeyValue] {
        var (rows, after): ([KeyValue], Bytes) = ([], after)
        while true {
            let step = ObjectOperation.listOmap(after: after, prefix: prefix, limit: UInt32(S3Limits.maxKeysPerRequest))
            guard let output = try await perform([step], on: object, unless: [Errno.noEntry], what) else { return rows }
            let page = try decode(what) { () throws(WireError) in try Self.page(output[0]) }
            rows += page.rows
            guard page.hasMore, let last = page.rows.last else { return rows }
            after = last.key
        }
    }
}
