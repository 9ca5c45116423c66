import Protocol
import RADOS
import S3Format
import Storage
import Synchronization
import Wire

/// Buckets, objects and users as the cluster has them. What this remembers are hints: the cluster's objects say when one is out of date.
public final class S3Store: Sendable {
    /// Leaves, buckets, users and uploads.
    let index: any ObjectPool
    /// Contents.
    let data: any ObjectPool
    /// The run of a gateway: the names of contents begin with it.
    public let run: UInt64
    /// The numbers that follow in the names.
    let names = Mutex(NameBlocks())
    let reservations = SharedAnswers<UInt64, Void>()
    /// Contents of this run that may have a row or not, since a request was not answered.
    let doubtful = Mutex<[ContentLocation: Moment]>([:])
    let now: @Sendable () -> Moment

    let buckets = Memory<Name, Bucket>()
    let keys = Memory<String, KeyRecord>()
    let users = Memory<Name, UserRecord>()
    let ledger = QuotaLedger()
    let counts = SharedAnswers<Name, Void>()
    let reclaiming = Mutex(ReclaimSchedule())
    /// Bytes that the pool of contents can still take; nil when that is not known.
    let freeSpace: @Sendable () async -> UInt64?
    private let probes = SharedAnswers<UInt64, Void>()
    let leaves = IndexShardMaps()
    let manifests = Memory<ManifestPlace, Manifest>(limit: S3Limits.rememberedManifests)
    let leafSizes: IndexShardSizes
    /// Leaves that are being divided.
    let dividing = Mutex<Set<DividedLeaf>>([])
    /// Moves between leaves that are being finished.
    let moves = SharedAnswers<DividedLeaf, Void>()
    let changing = ChangeQueue()
    package let memory: MemoryBudget
    package let collector = Collector()
    /// Runs tasks that make requests of their own.
    let executor: (any TaskExecutor)?
    private let reporting: @Sendable (String) -> Void

    /// The names of the pools.
    public static let (indexPool, dataPool): (Name, Name) = ("s3.index", "s3.data")

    /// `run` is a number that no other run has had. `executor` should run tasks where the answers of the cluster arrive. `report` gets lines for
    /// the log.
    package init(
        index: any ObjectPool, data: any ObjectPool, run: UInt64, now: @escaping @Sendable () -> Moment,
        leafSizes: IndexShardSizes = IndexShardSizes(), memory: MemoryBudget = MemoryBudget(),
        executor: (any TaskExecutor)? = nil,
        freeSpace: @escaping @Sendable () async -> UInt64? = { nil },
        report: @escaping @Sendable (String) -> Void = { _ in }
    ) {
        (self.index, self.data, self.run, self.now, reporting) = (index, data, run, now, report)
        (self.leafSizes, self.memory, self.executor, self.freeSpace) = (leafSizes, memory, executor, freeSpace)
    }

    /// Whether the cluster answers in time. However many ask, one request is in flight.
    func isReachable() async -> Bool {
        let (results, result) = AsyncStream.makeStream(of: Bool.self)
        let timeout = Task {
            try await Task.sleep(for: S3Limits.healthTimeout)
            result.yield(false)
        }
        defer { timeout.cancel() }
        Task {
            let answer: Void? = try? await probes.answer(run) { [self] () async throws(S3Error) in
                _ = try await perform([.stat], on: RunRecord.object(run), unless: [Errno.noEntry], "checking health")
            }
            result.yield(answer != nil)
        }
        return await results.first { _ in true } ?? false
    }

    func report(_ line: String) { reporting(line) }

    /// The names of the index's objects that begin so.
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

    /// A bucket, as it was found.
    struct Bucket: Hashable, Sendable {
        var name: Name
        var record: BucketRecord
    }

    // MARK: Requests

    /// Does steps on an object of the index. Nil when one of these errnos is the answer.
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

    /// The entries of a page of an ordered map, and whether there are more.
    static func page(_ output: Bytes) throws(WireError) -> (rows: [KeyValue], hasMore: Bool) {
        var reader = ByteReader(output)
        let rows = try reader.readArray(atMost: Int(OperationLimits.listing)) { r throws(WireError) in
            try KeyValue(from: &r)
        }
        return (rows, try reader.readBool())
    }

    /// All rows of an object whose keys begin with `prefix`; none when there is no object.
    func rows(
        of object: ObjectName, after: Bytes = .empty, prefix: Bytes, _ what: String
    ) async throws(S3Error) -> [KeyValue] {
        var (rows, after): ([KeyValue], Bytes) = ([], after)
        while true {
            let step = ObjectOperation.listOmap(after: after, prefix: prefix, limit: UInt32(S3Limits.listed))
            guard let output = try await perform([step], on: object, unless: [Errno.noEntry], what) else { return rows }
            let page = try decode(what) { () throws(WireError) in try Self.page(output[0]) }
            rows += page.rows
            guard page.hasMore, let last = page.rows.last else { return rows }
            after = last.key
        }
    }
}

/// Has tasks that need the same answer wait for one of them to find it.
final class SharedAnswers<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    private let tasks = Mutex<[Key: Task<Result<Value, S3Error>, Never>]>([:])

    func answer(_ key: Key, _ find: @escaping @Sendable () async throws(S3Error) -> Value) async throws(S3Error)
        -> Value
    {
        let task = tasks.withLock { tasks in
            if let task = tasks[key] { return task }
            let task = Task { [self] in
                let result: Result<Value, S3Error>
                do throws(S3Error) { result = .success(try await find()) } catch { result = .failure(error) }
                forget(key)
                return result
            }
            tasks[key] = task
            return task
        }
        return try await task.value.get()
    }

    private func forget(_ key: Key) { tasks.withLock { $0[key] = nil } }
}

/// Values that are taken for true for a while.
final class Memory<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    private let known = Mutex<[Key: (value: Value, until: Moment)]>([:])
    private let limit: Int

    init(limit: Int = S3Limits.remembered) { self.limit = limit }

    func value(of key: Key, at now: Moment) -> Value? {
        known.withLock { known in
            guard let found = known[key], now < found.until else { return nil }
            return found.value
        }
    }

    func keep(_ value: Value, for key: Key, at now: Moment) {
        known.withLock { known in
            // Whoever is asked for again comes back at the cost of one request.
            if known.count >= limit { known = [:] }
            known[key] = (value, Moment(milliseconds: now.milliseconds + S3Limits.memoryLife))
        }
    }

    func forget(_ key: Key) { known.withLock { $0[key] = nil } }
}
