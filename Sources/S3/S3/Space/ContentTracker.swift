import Protocol
import RADOS
import S3Format
import Storage
import Synchronization
import Wire

/// Allocates content IDs, and removes orphans: content that was written, but never entered the index.
///
/// An ID is reserved in the cluster before its content is written, and stays reserved until `settle` or `abandon` has
/// resolved it. So any gateway can find the orphans of one that has crashed.
package final class ContentTracker: Sendable {
    private let instance: UInt64
    private let index: IndexPool
    private let clock: GatewayClock
    private let catalog: BucketCatalog
    private let contentPools: ContentPools
    private let uploadStore: UploadStore
    private let collector: GarbageCollector
    private let resharder: Resharder
    private let bucketReader: BucketReader

    private let idBlocks = Mutex(ContentIDBlocks())
    private let idReservationsInFlight = SingleFlight<UInt64, Void>()
    /// Content that may or may not be indexed, because a request got no reply, with the uptime of the failure.
    private let uncertainContent = Mutex<[ContentLocation: S3Timestamp]>([:])
    /// The data pools that this instance's record lists.
    private let recordedPools = Mutex<Set<PoolID>>([])

    init(
        instance: UInt64, index: IndexPool, clock: GatewayClock, catalog: BucketCatalog, contentPools: ContentPools,
        uploadStore: UploadStore, collector: GarbageCollector, resharder: Resharder, bucketReader: BucketReader
    ) {
        self.instance = instance
        self.index = index
        self.clock = clock
        self.catalog = catalog
        self.contentPools = contentPools
        self.uploadStore = uploadStore
        self.collector = collector
        self.resharder = resharder
        self.bucketReader = bucketReader
    }

    /// Allocates a unique content ID.
    func allocateID(in pool: PoolID?) async throws(S3Error) -> BodyID {
        if let pool, !recordedPools.withLock({ $0.contains(pool) }) {
            let row = KeyValue(Bytes("\(InstanceRecord.pools)\(pool.rawValue)"), .empty)
            _ = try await index.perform(
                [.create(exclusive: false), .setOmap(entries: [row])], on: InstanceRecord.object(instance),
                "reserving content IDs")
            recordedPools.withLock { _ = $0.insert(pool) }
        }
        while true {
            if let number = idBlocks.withLock({ $0.allocate() }) {
                return BodyID(instance: instance, number: number, pool: pool)
            }
            try await idReservationsInFlight.run(instance) { [self] () async throws(S3Error) in
                let start = idBlocks.withLock { $0.takeNextBlockStart() }
                _ = try await index.perform(
                    [.create(exclusive: false), .setOmap(entries: [KeyValue(InstanceRecord.key(start), .empty)])],
                    on: InstanceRecord.object(instance), "reserving content IDs")
                idBlocks.withLock { $0.addReservedBlock(start) }
            }
        }
    }

    /// Records that content is now indexed or removed.
    func settle(_ location: ContentLocation) {
        guard case .body(let body, _) = location, body.instance == instance,
            let start = idBlocks.withLock({ $0.markIndexedOrRemoved(body.number) })
        else { return }
        collector.run { [self] in
            _ = try? await index.perform(
                [.assertExists, .removeOmap(keys: [InstanceRecord.key(start)])], on: InstanceRecord.object(instance),
                unless: [Errno.noEntry], "")
        }
    }

    /// Creates this instance's RADOS object, by which other gateways see that it is alive. The gateway must watch both
    /// this object and `announcements`.
    package func beginInstance() async throws(S3Error) -> ObjectName {
        // The gateway must start even in a full cluster, because users need it to delete objects.
        let steps: [ObjectOperation] = [.tryWhenFull, .create(exclusive: false)]
        for object in [InstanceRecord.object(instance), BucketCatalog.announcements] {
            _ = try await index.perform(steps, on: object, "beginning to serve")
        }
        return InstanceRecord.object(instance)
    }

    /// Ends this instance. Other gateways clean up content that is neither indexed nor removed.
    package func endInstance() async {
        await collector.finish()
        guard idBlocks.withLock({ $0.isSettled }) else { return }
        _ = try? await index.perform([.remove], on: InstanceRecord.object(instance), unless: [Errno.noEntry], "")
    }

    /// Removes the content of a failed request of this instance, unless an omap entry refers to it. A request may have
    /// taken effect although it returned an error.
    package func abandon(_ location: ContentLocation, after error: S3Error) {
        guard case .body(let body, _) = location, body.instance == instance else { return }
        collector.run { [self] in
            do throws(S3Error) {
                guard !error.isUncertain else { throw error }
                try await removeOrphanedContent(body)
                settle(location)
            } catch {
                uncertainContent.withLock { $0[location] = clock.uptime() }
            }
        }
    }

    /// Retries the cleanup of this instance's content whose state was uncertain.
    func retryUncertainContent() async {
        for (location, since) in uncertainContent.withLock({ $0 }) {
            guard case .body(let body, _) = location,
                since.milliseconds + S3Limits.uncertaintyWindow <= clock.uptime().milliseconds
            else {
                continue
            }
            do throws(S3Error) { try await removeOrphanedContent(body) } catch { continue }
            uncertainContent.withLock { $0[location] = nil }
            settle(location)
        }
    }

    /// Cleans up after crashed gateways. Returns the first error.
    func recoverDeadInstances() async throws(S3Error) -> S3Error? {
        var failure: S3Error?
        for object in try await index.listObjects(InstanceRecord.prefix) {
            guard let other = InstanceRecord.instance(object), other != instance else { continue }
            let steps: [ObjectOperation] = [.listWatchers, .stat]
            guard let outputs = try await index.perform(steps, on: object, unless: [Errno.noEntry], "sweeping") else {
                continue
            }
            let (isWatched, status) = try decode("sweeping") { () throws(WireError) in
                var reader = ByteReader(outputs[0])
                return (try reader.readU32() > 0, try ObjectStatus(decoding: outputs[1]))
            }
            // A starting gateway watches its object shortly after creating it.
            guard !isWatched, status.modified / 1_000_000 + S3Limits.instanceTimeout < clock.now().milliseconds else {
                continue
            }
            do throws(S3Error) { try await recover(other) } catch { failure = failure ?? error }
        }
        return failure
    }

    /// Removes the orphaned content of a dead gateway instance.
    package func recover(_ other: UInt64) async throws(S3Error) {
        let object = InstanceRecord.object(other)
        // Fence the gateway first. It might be alive but partitioned, and its requests must not take effect after the
        // cleanup.
        do throws(RADOSError) {
            try await index.pool.blocklist(other, seconds: S3Limits.instanceBlocklistSeconds)
        } catch {
            throw S3Error(error, "blocklisting a gateway that has ended")
        }
        let what = "cleaning up after a gateway that has exited"
        let pools = try await index.rows(of: object, prefix: Bytes(InstanceRecord.pools), what).compactMap {
            Int64(String($0.key).dropFirst()).map { PoolID($0) }
        }
        for row in try await index.rows(of: object, prefix: InstanceRecord.rows, what) {
            let start = try decode("sweeping") { () throws(WireError) in try InstanceRecord.start(in: row.key) }
            for number in start..<start + ContentIDBlocks.size {
                for pool in [nil] + pools {
                    try await removeOrphanedContent(BodyID(instance: other, number: number, pool: pool))
                }
            }
        }
        _ = try await index.perform([.remove], on: object, unless: [Errno.noEntry], "sweeping")
    }

    private func removeOrphanedContent(_ body: BodyID) async throws(S3Error) {
        let output: Bytes
        let step = ObjectOperation.getAttribute(name: ContentOwner.attribute)
        do throws(RADOSError) { output = try await contentPools.perform([step], onPiece: 0, of: body)[0] } catch {
            if error.isAnswer, error.errno == Errno.noEntry { return }
            // The first write never arrived, so the content is incomplete and no omap entry refers to it.
            guard error.isAnswer, error.errno == Errno.noData else { throw S3Error(error, "sweeping") }
            return try await removePieces(of: body)
        }
        let owner = try decode("sweeping") { () throws(WireError) in try ContentOwner(decoding: output) }
        if try await !isReferenced(body, by: owner) { try await removePieces(of: body) }
    }

    /// Removes content of unknown size by probing for its pieces. Any run of missing pieces is shorter than the
    /// writer's window of concurrent writes. Pieces are removed from last to first.
    private func removePieces(of body: BodyID) async throws(S3Error) {
        var (count, next): (UInt64, UInt64) = (0, 0)
        while next < count + UInt64(S3Limits.transfersInFlight) {
            do throws(RADOSError) {
                _ = try await contentPools.perform([.stat], onPiece: next, of: body)
                count = next + 1
            } catch {
                guard error.isAnswer, error.errno == Errno.noEntry else { throw S3Error(error, "sweeping") }
            }
            next += 1
        }
        do throws(RADOSError) { try await contentPools.remove(pieces: count, of: body) } catch {
            throw S3Error(error, "sweeping")
        }
    }

    /// Whether any omap entry refers to the content. Omap entries are read in the order in which content moves between
    /// them.
    private func isReferenced(_ body: BodyID, by owner: ContentOwner) async throws(S3Error) -> Bool {
        func isThisBody(_ location: ContentLocation) -> Bool {
            if case .body(body, _) = location { true } else { false }
        }
        func isGarbage(of object: ObjectName) async throws(S3Error) -> Bool {
            try await index.garbage(of: object).contains { isThisBody($0.location) }
        }
        switch owner {
        case .object(let name, let key):
            guard let bucket = try await catalog.findBucket(name) else { return false }
            if try await bucketReader.firstVersion(of: key, in: bucket, where: { isThisBody($0.location) }) != nil {
                return true
            }
            // Replaced content counts too, because a download may still read it. Check every shard, because a split
            // leaves garbage entries in the original shard.
            var next: IndexShardID? = .first
            while let shardID = next {
                if try await isGarbage(of: shardID.object(of: name)) { return true }
                next = try await resharder.readState(of: shardID, in: bucket)?.range.next
            }
            return false
        case .part(let upload):
            if try await uploadStore.parts(of: upload).contains(where: { isThisBody($0.part.location) }) { return true }
            if try await uploadStore.bodiesInManifests(of: upload).contains(body) { return true }
            return try await isGarbage(of: UploadRecord.object(upload))
        }
    }
}
