import Protocol
import RADOS
import S3Format
import Storage
import Wire

/// Creates, finds and removes buckets.
extension S3Store {
    static let noSuchBucket = S3Error(.noSuchBucket, "The specified bucket does not exist")

    /// Looks up a bucket. The result may come from the cache unless `isFresh`.
    func bucket(_ name: Name, isFresh: Bool = false) async throws(S3Error) -> Bucket {
        if !isFresh, let known = buckets.value(of: name, at: uptime()) { return known }
        guard Self.isValidContainerName(name), let bucket = try await findBucket(name) else {
            buckets.forget(name)
            throw Self.noSuchBucket
        }
        return bucket
    }

    func findBucket(_ name: Name) async throws(S3Error) -> Bucket? {
        let (what, object, prefix) = ("reading bucket \(name)", BucketRecord.object(name), IndexShardRow.setting.prefix)
        let (began, generation) = (uptime(), buckets.generation)
        let steps: [ObjectOperation] = [
            .getAttribute(name: BucketRecord.attribute),
            .listOmap(after: .empty, prefix: prefix, limit: UInt32(S3Limits.maxKeysPerRequest)),
        ]
        guard let output = try await perform(steps, on: object, unless: [Errno.noEntry], what) else { return nil }
        let (record, page) = try decode(what) { () throws(WireError) in
            (try BucketRecord(decoding: output[0]), try Self.page(output[1]))
        }
        var rows = page.rows
        if page.hasMore, let last = rows.last {
            rows += try await self.rows(of: object, after: last.key, prefix: prefix, what)
        }
        let bucket = Bucket(name: name, record: record, settings: try settings(in: rows, of: name))
        buckets.keep(bucket, for: name, at: began, generation: generation)
        return bucket
    }

    package func exists(_ name: Name) async throws(S3Error) -> Bool { try await findBucket(name) != nil }

    /// The buckets of all users.
    func bucketNames() async throws(S3Error) -> [Name] {
        try await objects("bucket.").compactMap { Name($0.description).dropping("bucket.") }
    }

    /// Swift allows any name that XML can carry, and S3 reaches such a bucket by its path.
    static func isValidContainerName(_ name: Name) -> Bool {
        (1...S3FormatLimits.bucketName).contains(name.utf8.count)
            && name.text.unicodeScalars.allSatisfy { $0.value >= 0x20 && $0.value | 1 != 0xffff && $0 != "/" }
    }

    /// A valid name has letters, digits, hyphens and dots, and does not look like an IP address.
    static func isValidBucketName(_ name: Name) -> Bool {
        let bytes = Array(name.utf8)
        guard S3Limits.bucketNameLengths.contains(bytes.count), let first = bytes.first, let last = bytes.last else {
            return false
        }
        func isWord(_ byte: UInt8) -> Bool {
            (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte)
                || (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte)
        }
        guard isWord(first), isWord(last), bytes.allSatisfy({ isWord($0) || "-.".utf8.contains($0) }) else {
            return false
        }
        let labels = name.text.split(separator: ".", omittingEmptySubsequences: false)
        guard labels.allSatisfy({ !$0.isEmpty && $0.first != "-" && $0.last != "-" }) else { return false }
        return !(labels.count == 4 && labels.allSatisfy { UInt8($0) != nil })
    }

    private static func row(_ bucket: Name) -> Bytes { Bytes("b" + bucket.text) }

    /// Creates a bucket. Throws BucketAlreadyOwnedByYou or BucketAlreadyExists.
    ///
    /// The bucket is first added to its owner's list as unsettled, and marked as settled once it exists. So a listing
    /// shows exactly the existing buckets, wherever this is interrupted.
    func create(
        _ name: Name, owner: Name, location: String, hasLock: Bool = false, _ settings: BucketSettings
    ) async throws(S3Error) {
        let isConfigured = hasLock || !settings.documents.isEmpty || !Self.isValidBucketName(name)
        if isConfigured {
            try await require(.bucketSettings, for: "a bucket with settings, or with a name that only Swift allows,")
        }
        if let other = try await findBucket(name) { throw Self.exists(other, for: owner) }
        let what = "making bucket \(name)"
        let user = UserRecord.object(owner)
        let created = now().milliseconds
        let listed = try await rows(of: user, prefix: Bytes("b"), what)
        guard listed.count < S3Limits.maxBucketsPerUser else {
            throw S3Error(
                .tooManyBuckets, "You have attempted to create more than \(S3Limits.maxBucketsPerUser) buckets")
        }
        let unsettled = OwnedBucket(created: created, isSettled: false).encoded
        _ = try await perform(
            [.assertExists, .setOmap(entries: [KeyValue(Self.row(name), unsettled)])], on: user, what)
        var generator = SystemRandomNumberGenerator()
        var record = BucketRecord(id: UniqueID(using: &generator), owner: owner, created: created, location: location)
        (record.hasLock, record.versioning, record.changes) = (hasLock, hasLock ? .enabled : .off, isConfigured ? 1 : 0)
        let steps: [ObjectOperation] =
            [
                .create(exclusive: true), .setAttribute(name: BucketRecord.attribute, value: record.encoded),
                .setAttribute(name: IndexShardRange.attribute, value: IndexShardRange(of: record.id).encoded),
            ] + Self.steps(from: [:], to: settings.documents)
        if try await perform(steps, on: BucketRecord.object(name), unless: [Errno.exists], what) == nil {
            guard let other = try await findBucket(name) else {
                throw S3Error(.conditionalRequestConflict, "The bucket is being removed: try again")
            }
            if other.record.owner != owner { await forgetBucket(name, of: owner, notedAs: unsettled) }
            throw Self.exists(other, for: owner)
        }
        if isConfigured { try await announce(name) } else { invalidate(name) }
        // The bucket may be removed already. Then its entry in the user's omap has changed, or is gone.
        let settling: [ObjectOperation] = [
            .assertExists, .compareOmap(key: Self.row(name), expected: unsettled),
            .setOmap(entries: [KeyValue(Self.row(name), OwnedBucket(created: created, isSettled: true).encoded)]),
        ]
        _ = try await perform(settling, on: user, unless: [Errno.canceled], what)
    }

    static func exists(_ bucket: Bucket, for user: Name) -> S3Error {
        bucket.record.owner == user
            ? S3Error(
                .bucketAlreadyOwnedByYou,
                "Your previous request to create the named bucket succeeded and you already own it.")
            : S3Error(.bucketAlreadyExists, "The requested bucket name is not available.")
    }

    /// Removes a bucket from a user's list, unless it was created again since it was marked as unsettled. On failure
    /// the omap entry stays unsettled, so listings check the bucket itself.
    private func forgetBucket(_ name: Name, of user: Name, notedAs unsettled: Bytes) async {
        let steps: [ObjectOperation] = [
            .assertExists, .compareOmap(key: Self.row(name), expected: unsettled), .removeOmap(keys: [Self.row(name)]),
        ]
        _ = try? await perform(
            steps, on: UserRecord.object(user), unless: [Errno.noEntry, Errno.canceled], "listing buckets of \(user)")
    }

    /// Removes a bucket. Throws BucketNotEmpty while it has objects.
    func remove(_ bucket: Bucket) async throws(S3Error) {
        let what = "removing bucket \(bucket.name)"
        let unsettled = OwnedBucket(created: bucket.record.created, isSettled: false).encoded
        let call = ClassCall(
            IndexShardRequest.className, IndexShardRequest.removeMethod,
            input: .encoding { bucket.record.id.encode(into: &$0) },
            changes: true)
        _ = try await perform(
            [.tryWhenFull, .assertExists, .setOmap(entries: [KeyValue(Self.row(bucket.name), unsettled)])],
            on: UserRecord.object(bucket.record.owner), unless: [Errno.noEntry], what)
        var isGone = false
        for _ in 0..<S3Limits.removalRounds where !isGone {
            do throws(RADOSError) {
                _ = try await index.perform([.tryWhenFull, .call(call)], on: BucketRecord.object(bucket.name))
                isGone = true
            } catch {
                guard error.isAnswer else { throw S3Error(error, what) }
                switch error.errno {
                case Errno.noEntry, Errno.stale: throw Self.noSuchBucket
                case Errno.notEmpty:
                    guard try await prepareRemoval(bucket) else {
                        throw S3Error(.bucketNotEmpty, "The bucket you tried to delete is not empty")
                    }
                case Errno.busy: try await collectGarbage(of: bucket)
                default: throw S3Error(error, what)
                }
            }
        }
        guard isGone else {
            throw S3Error(.slowDown, "The bucket still has contents that are being removed: try again")
        }
        buckets.forget(bucket.name)
        shardMaps.forget(bucket.record.id)
        await forgetBucket(bucket.name, of: bucket.record.owner, notedAs: unsettled)
        if bucket.isConfigured { try await announce(bucket.name) }
    }

    /// Prepares a bucket's removal: aborts its uploads, or merges its empty shards. Returns false and changes nothing
    /// if there is neither to do, or if the bucket has objects.
    private func prepareRemoval(_ bucket: Bucket) async throws(S3Error) -> Bool {
        // Listings hide expired objects, so the client cannot remove them.
        if bucket.settings.documents[.expiring] != nil, try await hasVersions(bucket),
            try await list(Listing(limit: 1), in: bucket).items.isEmpty
        {
            try await applyLifecycle(to: bucket, isForced: true)
            if try await !hasVersions(bucket) { return true }
        }
        guard try await !hasVersions(bucket) else { return false }
        if try await abandonUploads(of: bucket) { return true }
        return try await mergeShards(of: bucket)
    }

    /// The buckets of a user, by name.
    func buckets(of user: Name) async throws(S3Error) -> [(name: Name, created: S3Timestamp)] {
        let what = "listing buckets of \(user)"
        var found: [(name: Name, created: S3Timestamp)] = []
        for row in try await rows(of: UserRecord.object(user), prefix: Bytes("b"), what) {
            let name = Name(String(row.key[1..<row.key.count]))
            let owned = try decode(what) { () throws(WireError) in try OwnedBucket(decoding: row.value) }
            if !owned.isSettled {
                guard let bucket = try await findBucket(name), bucket.record.owner == user else { continue }
            }
            found.append((name, S3Timestamp(milliseconds: owned.created)))
        }
        return found
    }
}
