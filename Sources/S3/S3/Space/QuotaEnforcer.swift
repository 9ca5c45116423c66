import S3Format
import Wire

/// Enforces the quotas of users. A request reserves its share before it stores anything. Data stored through other
/// gateways counts after `S3Limits.cacheLifetime` at the latest.
final class QuotaEnforcer: Sendable {
    /// What a request stores.
    enum Addition: Sendable {
        case object(Name)
        case part(UInt16, of: OpenUpload)
        /// The object that a completed upload creates. The upload already counts as one object.
        case completion(Name)
    }

    /// A request's share of a quota, held as long as this object exists. Used by one task at a time.
    final class Reservation: @unchecked Sendable {
        private let enforcer: QuotaEnforcer
        private let addition: Addition
        private let bucket: S3Bucket
        /// Nil for a user without a quota.
        private let quota: StorageQuota?
        private var amount = QuotaEstimate.Amount()
        /// The usage of the data that the request replaces; nil until it is needed.
        private var old: QuotaEstimate.Amount?

        fileprivate init(_ addition: Addition, in bucket: S3Bucket, _ quota: StorageQuota?, of enforcer: QuotaEnforcer)
        {
            (self.addition, self.bucket, self.enforcer) = (addition, bucket, enforcer)
            self.quota = quota == StorageQuota() ? nil : quota
        }

        deinit { if quota != nil { enforcer.quotaEstimate.endReservation(amount, for: bucket.record.owner) } }

        /// Grows the reservation to `bytes`, for a body of unknown length. Throws QuotaExceeded.
        func extend(_ bytes: UInt64) async throws(S3Error) {
            if bytes > amount.bytes { try await add(QuotaEstimate.Amount(bytes: bytes - amount.bytes)) }
        }

        fileprivate func add(_ more: QuotaEstimate.Amount) async throws(S3Error) {
            guard let quota else { return }
            let (user, estimate) = (bucket.record.owner, enforcer.quotaEstimate)
            let none = QuotaEstimate.Amount()
            if !estimate.hasRecentCount(user, at: enforcer.clock.uptime())
                || estimate.reserve(more, replacing: old ?? none, for: user, within: quota) != nil
            {
                try await enforcer.measureUsage(user, within: quota)
                let old = try await enforcer.amount(replacedBy: addition, in: bucket)
                self.old = old
                if let violation = estimate.reserve(more, replacing: old, for: user, within: quota) { throw violation }
            }
            amount = amount + more
        }
    }

    private let clock: GatewayClock
    private let userDirectory: UserDirectory
    private let uploadStore: UploadStore
    private let bucketReader: BucketReader
    private let usageScanner: UsageScanner
    private let reclaimer: Reclaimer

    private let quotaEstimate = QuotaEstimate()
    private let usageScansInFlight = SingleFlight<Name, Void>()

    init(
        clock: GatewayClock, userDirectory: UserDirectory, uploadStore: UploadStore, bucketReader: BucketReader,
        usageScanner: UsageScanner, reclaimer: Reclaimer
    ) {
        self.clock = clock
        self.userDirectory = userDirectory
        self.uploadStore = uploadStore
        self.bucketReader = bucketReader
        self.usageScanner = usageScanner
        self.reclaimer = reclaimer
    }

    /// Reserves quota for `bytes`. Throws QuotaExceeded if that would exceed the quota of the bucket's owner.
    func reserve(_ bytes: UInt64, for addition: Addition, in bucket: S3Bucket) async throws(S3Error) -> Reservation {
        let reservation = Reservation(
            addition, in: bucket, try await userDirectory.user(bucket.record.owner)?.quota, of: self)
        let objects: UInt64 = if case .object = addition { 1 } else { 0 }
        try await reservation.add(QuotaEstimate.Amount(objects: objects, bytes: bytes))
        return reservation
    }

    /// Reserves quota for a delete marker. A marker that hides an object is exempt, so that a user at the quota can
    /// still delete.
    func reserveMarker(for key: Name, in bucket: S3Bucket) async throws(S3Error) -> Reservation? {
        guard try await userDirectory.user(bucket.record.owner)?.quota.objectLimit != nil,
            try await bucketReader.version(nil, of: key, in: bucket)?.entry.isMarker ?? true
        else { return nil }
        return try await reserve(0, for: .object(key), in: bucket)
    }

    /// Measures a user's usage in the cluster. If the user's replaced data is larger than the quota, it frees the
    /// excess. The next measurement happens before the user can write another full quota, so the amount of replaced
    /// data stays bounded.
    private func measureUsage(_ user: Name, within quota: StorageQuota) async throws(S3Error) {
        try await usageScansInFlight.run(user) { [self] () async throws(S3Error) in
            let mark = quotaEstimate.beginCount(of: user, at: clock.uptime())
            let buckets = try await usageScanner.usage(of: user)
            let amount = buckets.reduce(QuotaEstimate.Amount()) {
                $0
                    + QuotaEstimate.Amount(
                        objects: $1.objects + $1.versions + $1.uploads,
                        bytes: $1.bytes + $1.versionBytes + $1.uploadBytes)
            }
            quotaEstimate.recordCount(amount, of: user, since: mark)
            if let limit = quota.bytes { try await reclaimer.reclaim(buckets.flatMap(\.replaced), downTo: limit) }
        }
    }

    /// The usage that a request frees by overwriting. For a part, this includes the object that its upload will
    /// replace.
    private func amount(replacedBy addition: Addition, in bucket: S3Bucket) async throws(S3Error)
        -> QuotaEstimate.Amount
    {
        switch addition {
        case .object(let key), .completion(let key):
            guard bucket.record.versioning != .enabled else { return QuotaEstimate.Amount() }
            let entry = try await bucketReader.version(.null, of: key, in: bucket)?.entry
            return entry.map { QuotaEstimate.Amount(objects: 1, bytes: $0.size) } ?? QuotaEstimate.Amount()
        case .part(let number, let upload):
            let row = try await uploadStore.row(ofPart: number, of: upload.number)
            let size = try decode("reading a part") { () throws(WireError) in
                try row.map(PartRecord.init(decoding:))?.size
            }
            return try await amount(replacedBy: .object(upload.record.key), in: bucket) + .init(bytes: size ?? 0)
        }
    }
}
