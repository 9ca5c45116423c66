import Protocol
import S3Format
import Storage
import Tasks
import Wire

/// Applies lifecycle rules and Swift's expiry times. A removal succeeds only if the entry is still the one that was
/// evaluated, so passes may overlap with clients and with each other.
extension S3Store {
    /// Continues an interrupted pass, or begins one if there was none today under the present settings.
    func applyLifecycle(to bucket: S3Bucket, isForced: Bool) async throws(S3Error) {
        let (rules, hasExpiring) = (bucket.settings.lifecycle, bucket.settings.documents[.expiring] != nil)
        guard !rules.isEmpty || hasExpiring else { return }
        let (day, time) = (await lifecycleDay, clock.now().milliseconds)
        var progress = LifecycleProgress(began: time, changes: bucket.record.changes)
        if !isForced, let last = try await self.progress(of: bucket), last.changes == progress.changes {
            if last.cursor != nil { progress = last } else if last.began / day == time / day { return }
        }
        let confirmed = try await clock.confirmedTime(reaching: time)
        guard try await abortUploads(by: rules, at: confirmed, day: day, in: bucket, progress) else { return }
        let prefixes = hasExpiring ? [.empty] : rules.filter(\.expiresVersions).map(\.prefix).sorted()
        var covered: Bytes?
        for prefix in prefixes where prefix >= covered ?? .empty {
            covered = Omap.end(of: prefix)
            var evaluator = LifecycleEvaluator(rules, now: confirmed, day: day)
            var next = Optional(VersionPosition(before: max(prefix, progress.cursor ?? .empty)))
            while let after = next, after.name < Omap.end(of: prefix) {
                progress.cursor = after.name
                let page = try await bucketReader.versions(after: after, prefix: prefix, in: bucket)
                next = page.next
                let expirations =
                    page.versions.flatMap { evaluator.evaluate($0.name, $0.entry) }
                    + (next == nil ? evaluator.finish() : [])
                guard !Task.isCancelled, try await save(progress, of: bucket) else { return }
                // A delete marker can be removed only after all older versions.
                try await expire(expirations.filter { $0.rank != .only }, at: confirmed, in: bucket)
                try await expire(expirations.filter { $0.rank == .only }, at: confirmed, in: bucket)
            }
        }
        progress.cursor = nil
        _ = try await save(progress, of: bucket)
    }

    private func progress(of bucket: S3Bucket) async throws(S3Error) -> LifecycleProgress? {
        let what = "reading bucket \(bucket.name)"
        let row = try await index.value(IndexShardRow.lifecycle.prefix, of: BucketRecord.object(bucket.name), what)
        return try decode(what) { () throws(WireError) in try row.map(LifecycleProgress.init(decoding:)) }
    }

    /// Stores the progress of a pass. Returns false if the bucket's settings have changed. The pass must then stop,
    /// because its rules may have been deleted.
    private func save(_ progress: LifecycleProgress, of bucket: S3Bucket) async throws(S3Error) -> Bool {
        let steps: [ObjectOperation] = [
            .tryWhenFull, .assertExists, BucketCatalog.assertUnchanged(bucket),
            .setOmap(entries: [KeyValue(IndexShardRow.lifecycle.prefix, progress.encoded)]),
        ]
        return try await index.perform(
            steps, on: BucketRecord.object(bucket.name), unless: [Errno.noEntry, Errno.canceled],
            "applying the rules of bucket \(bucket.name)") != nil
    }

    /// Returns false if the settings have changed.
    private func abortUploads(
        by rules: [LifecycleRule], at time: UInt64, day: UInt64, in bucket: S3Bucket, _ progress: LifecycleProgress
    ) async throws(S3Error) -> Bool {
        var (after, hasMore) = (Bytes.empty, rules.contains { $0.uploadDays != nil })
        while hasMore {
            let page = try await bucketReader.uploads(
                of: bucket, after: after, prefix: "", limit: S3Limits.maxKeysPerRequest)
            guard try await save(progress, of: bucket) else { return false }
            for (name, upload) in page.found {
                after = UploadEntry.key(name, upload.number)
                guard let days = rules.filter({ $0.covers(name) }).compactMap(\.uploadDays).min(),
                    LifecycleRule.due(days, after: upload.startTime, day: day) <= time
                else { continue }
                try await bucketIndex.apply([.abandon(name: name, upload: upload.number)], at: name, of: bucket)
            }
            hasMore = page.hasMore
        }
        return true
    }

    private func expire(_ expirations: [LifecycleEvaluator.Expiration], at time: UInt64, in bucket: S3Bucket)
        async throws(S3Error)
    {
        let results = await expirations.concurrentResults(width: S3Limits.expiriesInFlight) {
            [self] expiration throws(S3Error) in
            let (key, entry) = (Name(String(expiration.name)), expiration.entry)
            if expiration.needsDetails {
                guard let object = try await bucketReader.version(entry.version, of: key, in: bucket),
                    object.entry == entry,
                    expiration.holds(for: object.details)
                else { return }
            }
            // Versioning may have been enabled since the pass began.
            let bucket = try await catalog.lookUpAgain(bucket)
            if expiration.rank == .newest, bucket.record.versioning != .off {
                _ = try await addDeleteMarker(to: key, in: bucket, covering: entry)
            } else if entry.lock.allowsRemoval(with: LockAuthority(time: time)) {
                _ = try await changeVersion(entry, of: key, in: bucket, .remove, rank: expiration.rank)
            }
        }
        for case .failure(let error) in results where error.refusal == nil { throw error }
    }
}
