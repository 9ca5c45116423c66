import Protocol
import RADOS
import S3Format
import Storage
import Wire

/// Finds, creates and configures buckets, and maintains each user's list of them.
///
/// Buckets are cached. A change of settings returns only when no gateway can still use the old ones.
package final class BucketCatalog: Sendable {
    private let index: IndexPool
    private let clock: GatewayClock
    private let services: ClusterServices

    private let buckets = ExpiringCache<Name, S3Bucket>()

    init(index: IndexPool, clock: GatewayClock, services: ClusterServices) {
        self.index = index
        self.clock = clock
        self.services = services
    }

    /// Looks up a bucket. The result may come from the cache unless `isFresh`.
    func bucket(_ name: Name, isFresh: Bool = false) async throws(S3Error) -> S3Bucket {
        if !isFresh, let known = buckets.value(of: name, at: clock.uptime()) { return known }
        guard S3Bucket.isValidContainerName(name), let bucket = try await findBucket(name) else {
            buckets.forget(name)
            throw .noSuchBucket
        }
        return bucket
    }

    func findBucket(_ name: Name) async throws(S3Error) -> S3Bucket? {
        let (what, object, prefix) = ("reading bucket \(name)", BucketRecord.object(name), IndexShardRow.setting.prefix)
        let (began, generation) = (clock.uptime(), buckets.generation)
        let steps: [ObjectOperation] = [
            .getAttribute(name: BucketRecord.attribute),
            .listOmap(after: .empty, prefix: prefix, limit: UInt32(S3Limits.maxKeysPerRequest)),
        ]
        guard let output = try await index.perform(steps, on: object, unless: [Errno.noEntry], what) else { return nil }
        let (record, page) = try decode(what) { () throws(WireError) in
            (try BucketRecord(decoding: output[0]), try Omap.decodePage(output[1]))
        }
        var rows = page.rows
        if page.hasMore, let last = rows.last {
            rows += try await index.rows(of: object, after: last.key, prefix: prefix, what)
        }
        let bucket = S3Bucket(name: name, record: record, settings: try settings(in: rows, of: name))
        buckets.insert(bucket, for: name, at: began, generation: generation)
        return bucket
    }

    package func exists(_ name: Name) async throws(S3Error) -> Bool { try await findBucket(name) != nil }

    /// The buckets of all users.
    func bucketNames() async throws(S3Error) -> [Name] {
        try await index.listObjects("bucket.").compactMap { Name($0.description).dropping("bucket.") }
    }

    private static func ownerListKey(_ bucket: Name) -> Bytes { Bytes("b" + bucket.text) }

    /// Creates a bucket. Throws BucketAlreadyOwnedByYou or BucketAlreadyExists.
    ///
    /// The bucket is first added to its owner's list as unsettled, and marked as settled once it exists. So a listing
    /// shows exactly the existing buckets, wherever this is interrupted.
    func create(
        _ name: Name, owner: Name, location: String, hasLock: Bool = false, _ settings: BucketSettings
    ) async throws(S3Error) {
        let isConfigured = hasLock || !settings.documents.isEmpty || !S3Bucket.isValidBucketName(name)
        if isConfigured {
            try await index.require(
                .bucketSettings, for: "a bucket with settings, or with a name that only Swift allows,")
        }
        if let other = try await findBucket(name) { throw Self.exists(other, for: owner) }
        let what = "making bucket \(name)"
        let user = UserRecord.object(owner)
        let created = clock.now().milliseconds
        let listed = try await index.rows(of: user, prefix: Bytes("b"), what)
        guard listed.count < S3Limits.maxBucketsPerUser else {
            throw S3Error(
                .tooManyBuckets, "You have attempted to create more than \(S3Limits.maxBucketsPerUser) buckets")
        }
        let unsettled = OwnedBucket(created: created, isSettled: false).encoded
        _ = try await index.perform(
            [.assertExists, .setOmap(entries: [KeyValue(Self.ownerListKey(name), unsettled)])], on: user, what)
        var generator = SystemRandomNumberGenerator()
        var record = BucketRecord(id: UniqueID(using: &generator), owner: owner, created: created, location: location)
        (record.hasLock, record.versioning, record.changes) = (hasLock, hasLock ? .enabled : .off, isConfigured ? 1 : 0)
        let steps: [ObjectOperation] =
            [
                .create(exclusive: true), .setAttribute(name: BucketRecord.attribute, value: record.encoded),
                .setAttribute(name: IndexShardRange.attribute, value: IndexShardRange(of: record.id).encoded),
            ] + Self.steps(from: [:], to: settings.documents)
        if try await index.perform(steps, on: BucketRecord.object(name), unless: [Errno.exists], what) == nil {
            guard let other = try await findBucket(name) else {
                throw S3Error(.conditionalRequestConflict, "The bucket is being removed: try again")
            }
            if other.record.owner != owner { await removeFromOwnerList(name, of: owner, markedAs: unsettled) }
            throw Self.exists(other, for: owner)
        }
        if isConfigured { try await invalidateOnAllGateways(name) } else { invalidate(name) }
        // The bucket may be removed already. Then its entry in the user's omap has changed, or is gone.
        let settling: [ObjectOperation] = [
            .assertExists, .compareOmap(key: Self.ownerListKey(name), expected: unsettled),
            .setOmap(entries: [
                KeyValue(Self.ownerListKey(name), OwnedBucket(created: created, isSettled: true).encoded)
            ]),
        ]
        _ = try await index.perform(settling, on: user, unless: [Errno.canceled], what)
    }

    static func exists(_ bucket: S3Bucket, for user: Name) -> S3Error {
        bucket.record.owner == user
            ? S3Error(
                .bucketAlreadyOwnedByYou,
                "Your previous request to create the named bucket succeeded and you already own it.")
            : S3Error(.bucketAlreadyExists, "The requested bucket name is not available.")
    }

    /// Removes a bucket from a user's list, unless it was created again since it was marked as unsettled. On failure
    /// the omap entry stays unsettled, so listings check the bucket itself.
    private func removeFromOwnerList(_ name: Name, of user: Name, markedAs unsettled: Bytes) async {
        let steps: [ObjectOperation] = [
            .assertExists, .compareOmap(key: Self.ownerListKey(name), expected: unsettled),
            .removeOmap(keys: [Self.ownerListKey(name)]),
        ]
        _ = try? await index.perform(
            steps, on: UserRecord.object(user), unless: [Errno.noEntry, Errno.canceled], "listing buckets of \(user)")
    }

    /// The buckets of a user, by name.
    func buckets(of user: Name) async throws(S3Error) -> [(name: Name, created: S3Timestamp)] {
        let what = "listing buckets of \(user)"
        var found: [(name: Name, created: S3Timestamp)] = []
        for row in try await index.rows(of: UserRecord.object(user), prefix: Bytes("b"), what) {
            let name = Name(String(row.key[1..<row.key.count]))
            let owned = try decode(what) { () throws(WireError) in try OwnedBucket(decoding: row.value) }
            if !owned.isSettled {
                guard let bucket = try await findBucket(name), bucket.record.owner == user else { continue }
            }
            found.append((name, S3Timestamp(milliseconds: owned.created)))
        }
        return found
    }

    /// Marks a bucket as unsettled in its owner's list, before the bucket's object is removed.
    func beginRemoval(of bucket: S3Bucket) async throws(S3Error) {
        let unsettled = OwnedBucket(created: bucket.record.created, isSettled: false).encoded
        _ = try await index.perform(
            [.tryWhenFull, .assertExists, .setOmap(entries: [KeyValue(Self.ownerListKey(bucket.name), unsettled)])],
            on: UserRecord.object(bucket.record.owner), unless: [Errno.noEntry], "removing bucket \(bucket.name)")
    }

    /// Takes a removed bucket off its owner's list, and notifies the other gateways.
    func finishRemoval(of bucket: S3Bucket) async throws(S3Error) {
        let unsettled = OwnedBucket(created: bucket.record.created, isSettled: false).encoded
        await removeFromOwnerList(bucket.name, of: bucket.record.owner, markedAs: unsettled)
        if bucket.isConfigured { try await invalidateOnAllGateways(bucket.name) }
    }

    /// Drops a removed bucket from the cache.
    func evict(_ name: Name) { buckets.forget(name) }

    // MARK: Settings

    /// The object that all gateways watch. A notification holds the name of a bucket that has changed.
    package static let announcements = ObjectName("gateways")

    /// Drops a bucket from the cache. Nil drops all buckets.
    package func invalidate(_ bucket: Name?) { buckets.invalidate(bucket) }

    private func invalidateOnAllGateways(_ bucket: Name) async throws(S3Error) {
        invalidate(bucket)
        do throws(RADOSError) { try await services.announce(bucket) } catch {
            throw S3Error(error, "telling the other gateways about bucket \(bucket)")
        }
    }

    private func settings(in rows: [KeyValue], of bucket: Name) throws(S3Error) -> BucketSettings {
        var documents: BucketDocuments = [:]
        for row in rows {
            guard let setting = BucketSettings.Setting(rawValue: String(IndexShardRow.name(in: row.key))) else {
                throw S3Error(.internalError, "Bucket \(bucket) has a setting of a later release: upgrade this gateway")
            }
            documents[setting] = row.value.compacted()
        }
        do throws(S3Error) { return try BucketSettings(documents, of: bucket) } catch {
            throw S3Error(.internalError, "The settings of bucket \(bucket) cannot be read: \(error)")
        }
    }

    private static func steps(from old: BucketDocuments, to new: BucketDocuments) -> [ObjectOperation] {
        func key(_ setting: BucketSettings.Setting) -> Bytes { IndexShardRow.setting.key(Bytes(setting.rawValue)) }
        let removed = old.keys.filter { new[$0] == nil }.map(key)
        let changed = new.filter { old[$0.key] != $0.value }.map { KeyValue(key($0.key), $0.value) }
        return (removed.isEmpty ? [] : [.removeOmap(keys: removed)])
            + (changed.isEmpty ? [] : [.setOmap(entries: changed)])
    }

    /// Changes a bucket's record and documents atomically. `check` sees the old and the new settings.
    func configure(
        _ bucket: S3Bucket, check: (BucketSettings, BucketSettings) throws(S3Error) -> Void = { _, _ in },
        _ edit: (inout BucketRecord, inout BucketDocuments) throws(S3Error) -> Void
    ) async throws(S3Error) {
        while true {
            let old = try await self.bucket(bucket.name, isFresh: true)
            guard old.record.id == bucket.record.id || old.canReplace(bucket) else { throw .bucketRecreated }
            var (record, documents) = (old.record, old.settings.documents)
            try edit(&record, &documents)
            let changes = Self.steps(from: old.settings.documents, to: documents)
            guard record != old.record || !changes.isEmpty else {
                // An earlier attempt may have ended before its announcement.
                if old.isConfigured { try await invalidateOnAllGateways(bucket.name) }
                return
            }
            try check(old.settings, try BucketSettings(documents, of: bucket.name))
            try await index.require(.bucketSettings)
            record.changes += 1
            // Allow this change in a full cluster, because adding a lifecycle rule is one way to free space.
            let steps: [ObjectOperation] = [
                .tryWhenFull, .assertExists, Self.assertUnchanged(old),
                .setAttribute(name: BucketRecord.attribute, value: record.encoded),
            ]
            let (object, errnos) = (BucketRecord.object(bucket.name), Set([Errno.noEntry, Errno.canceled]))
            if try await index.perform(steps + changes, on: object, unless: errnos, "changing bucket \(bucket.name)")
                != nil
            {
                return try await invalidateOnAllGateways(bucket.name)
            }
        }
    }

    /// A step that fails with ECANCELED if the bucket's record or settings have changed.
    static func assertUnchanged(_ bucket: S3Bucket) -> ObjectOperation {
        .compareAttribute(name: BucketRecord.attribute, .equal, value: .bytes(bucket.record.encoded))
    }

    /// Looks the bucket up again, because its settings may have changed during a long request.
    func lookUpAgain(_ bucket: S3Bucket) async throws(S3Error) -> S3Bucket {
        let new = try await self.bucket(bucket.name)
        guard new.record.id == bucket.record.id || new.canReplace(bucket) else { throw .bucketRecreated }
        return new
    }

    /// Sets the pool for a bucket's new content. Nil selects `s3.data`.
    package func setDataPool(_ pool: PoolID?, of name: Name) async throws(S3Error) {
        try await configure(try await bucket(name)) { $1[.dataPool] = pool.map { Bytes("\($0.rawValue)") } }
    }
}
