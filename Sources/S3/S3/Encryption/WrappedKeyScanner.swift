import S3Format
import Tasks
import Wire

/// Finds the versions and uploads that are encrypted under master keys. It reads the index of every bucket.
struct WrappedKeyScanner: Sendable {
    private let catalog: BucketCatalog
    private let uploadStore: UploadStore
    private let bucketReader: BucketReader

    init(catalog: BucketCatalog, uploadStore: UploadStore, bucketReader: BucketReader) {
        self.catalog = catalog
        self.uploadStore = uploadStore
        self.bucketReader = bucketReader
    }

    /// Passes the keys that master keys have wrapped to `body`, until it returns false.
    func forEachWrappedKey(_ body: (UInt32, ObjectDetails.WrappedKey) -> Bool) async throws(S3Error) {
        func visit(_ details: ObjectDetails?) -> Bool {
            details?.key.flatMap { key in key.masterKey.map { body($0, key) } } ?? true
        }
        for name in try await catalog.bucketNames() {
            do throws(S3Error) {
                let bucket = try await catalog.bucket(name)
                // Scan uploads before versions, so that an upload that completes meanwhile is not missed.
                guard try await visitUploads(of: bucket, visit), try await visitEncryptedVersions(of: bucket, visit)
                else { return }
            } catch {
                guard error.code == .noSuchBucket else { throw error }
            }
        }
    }

    private func visitUploads(of bucket: S3Bucket, _ visit: (ObjectDetails?) -> Bool) async throws(S3Error) -> Bool {
        var (after, hasMore) = (Bytes.empty, true)
        while hasMore {
            let page = try await bucketReader.uploads(
                of: bucket, after: after, prefix: "", limit: S3Limits.maxKeysPerRequest)
            for (name, entry) in page.found {
                after = UploadEntry.key(name, entry.number)
                do throws(S3Error) {
                    let upload = try await uploadStore.upload(
                        entry.number, of: Name(String(name)), in: bucket.record.id)
                    guard visit(upload.record.details) else { return false }
                } catch {
                    guard error.code == .noSuchUpload else { throw error }
                }
            }
            hasMore = page.hasMore
        }
        return true
    }

    private func visitEncryptedVersions(of bucket: S3Bucket, _ visit: (ObjectDetails?) -> Bool) async throws(S3Error)
        -> Bool
    {
        var next = Optional(VersionPosition(before: .empty))
        while let after = next {
            let page = try await bucketReader.versions(after: after, prefix: .empty, in: bucket)
            let results = await page.versions.filter(\.entry.isEncrypted).concurrentResults(
                width: S3Limits.expiriesInFlight
            ) {
                [self] listed throws(S3Error) in
                try await bucketReader.version(listed.entry.version, of: Name(String(listed.name)), in: bucket)?.details
            }
            for result in results where !visit(try result.get()) { return false }
            next = page.next
        }
        return true
    }
}
