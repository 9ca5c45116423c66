import Protocol
import RADOS
import S3Format
import Storage
import Wire

/// The settings of buckets. A change is acknowledged when no gateway can still use the old ones.
extension S3Store {
    typealias Documents = [BucketSettings.Setting: Bytes]

    /// The object that all gateways watch. A notification holds the name of a bucket that has changed.
    package static let announcements = ObjectName("gateways")

    /// Drops a bucket from the cache, or all for nil.
    package func invalidate(_ bucket: Name?) { buckets.invalidate(bucket) }

    func announce(_ bucket: Name) async throws(S3Error) {
        invalidate(bucket)
        do throws(RADOSError) { try await services.announce(bucket) } catch {
            throw S3Error(error, "telling the other gateways about bucket \(bucket)")
        }
    }

    func settings(in rows: [KeyValue], of bucket: Name) throws(S3Error) -> BucketSettings {
        var documents: Documents = [:]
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

    static func steps(from old: Documents, to new: Documents) -> [ObjectOperation] {
        func key(_ setting: BucketSettings.Setting) -> Bytes { IndexShardRow.setting.key(Bytes(setting.rawValue)) }
        let removed = old.keys.filter { new[$0] == nil }.map(key)
        let changed = new.filter { old[$0.key] != $0.value }.map { KeyValue(key($0.key), $0.value) }
        return (removed.isEmpty ? [] : [.removeOmap(keys: removed)])
            + (changed.isEmpty ? [] : [.setOmap(entries: changed)])
    }

    /// Changes a bucket's record and documents atomically. `check` sees the old and the new settings.
    func configure(
        _ bucket: Bucket, check: (BucketSettings, BucketSettings) throws(S3Error) -> Void = { _, _ in },
        _ edit: (inout BucketRecord, inout Documents) throws(S3Error) -> Void
    ) async throws(S3Error) {
        while true {
            let old = try await self.bucket(bucket.name, isFresh: true)
            guard old.record.id == bucket.record.id || old.succeeds(bucket) else { throw Self.recreated }
            var (record, documents) = (old.record, old.settings.documents)
            try edit(&record, &documents)
            let changes = Self.steps(from: old.settings.documents, to: documents)
            guard record != old.record || !changes.isEmpty else {
                // An earlier attempt may have ended before its announcement.
                if old.isConfigured { try await announce(bucket.name) }
                return
            }
            try check(old.settings, try BucketSettings(documents, of: bucket.name))
            try await require(.bucketSettings)
            record.changes += 1
            // A lifecycle rule is one way to empty a full cluster.
            let steps: [ObjectOperation] = [
                .tryWhenFull, .assertExists, Self.isUnchanged(old),
                .setAttribute(name: BucketRecord.attribute, value: record.encoded),
            ]
            let (object, errnos) = (BucketRecord.object(bucket.name), Set([Errno.noEntry, Errno.canceled]))
            if try await perform(steps + changes, on: object, unless: errnos, "changing bucket \(bucket.name)") != nil {
                return try await announce(bucket.name)
            }
        }
    }

    /// A step that fails with ECANCELED if the bucket's record or settings have changed.
    static func isUnchanged(_ bucket: Bucket) -> ObjectOperation {
        .compareAttribute(name: BucketRecord.attribute, .equal, value: .bytes(bucket.record.encoded))
    }

    static let recreated = S3Error(.slowDown, "The bucket was removed and created again: try again")

    /// The bucket with its present settings, for a request that may have begun long ago.
    func refreshed(_ bucket: Bucket) async throws(S3Error) -> Bucket {
        let new = try await self.bucket(bucket.name)
        guard new.record.id == bucket.record.id || new.succeeds(bucket) else { throw Self.recreated }
        return new
    }

    /// Stores the further content of a bucket in another pool; nil is `s3.data`.
    package func setDataPool(_ pool: PoolID?, of name: Name) async throws(S3Error) {
        try await configure(try await bucket(name)) { $1[.dataPool] = pool.map { Bytes("\($0.rawValue)") } }
    }

    /// What an administrator sees of a bucket.
    package func describe(_ name: Name) async throws(S3Error) -> (BucketRecord, BucketSettings, BucketUsage) {
        let bucket = try await bucket(name)
        return (bucket.record, bucket.settings, try await usage(of: bucket))
    }
}

extension S3Store.Bucket {
    /// Whether a request that was authorized for `old` may go on in this bucket of the same name.
    func succeeds(_ old: S3Store.Bucket) -> Bool {
        record.owner == old.record.owner && !isConfigured && !old.isConfigured
    }
}
