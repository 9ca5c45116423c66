import S3Format
import Wire

/// Enforces quotas. Data stored through other gateways counts after a few seconds.
extension S3Store {
    /// What a request stores.
    enum Addition: Sendable {
        case object(Name)
        case part(UInt16, of: Upload)
        /// The object that an upload becomes. The upload has counted as one.
        case completion(Name)
    }

    /// A request's share of a quota, held as long as this object exists. Used by one task at a time.
    final class Reservation: @unchecked Sendable {
        private let store: S3Store
        private let addition: Addition
        private let bucket: Bucket
        /// Nil for a user without a quota.
        private let quota: StorageQuota?
        private var amount = QuotaEstimate.Amount()
        /// The usage of the data that the request replaces; nil until it is needed.
        private var old: QuotaEstimate.Amount?

        fileprivate init(_ addition: Addition, in bucket: Bucket, _ quota: StorageQuota?, of store: S3Store) {
            (self.addition, self.bucket, self.store) = (addition, bucket, store)
            self.quota = quota == StorageQuota() ? nil : quota
        }

        deinit { if quota != nil { store.quotaEstimate.end(amount, for: bucket.record.owner) } }

        /// Grows the reservation to `bytes`, for a body of unknown length. Throws QuotaExceeded.
        func cover(_ bytes: UInt64) async throws(S3Error) {
            if bytes > amount.bytes { try await add(QuotaEstimate.Amount(bytes: bytes - amount.bytes)) }
        }

        fileprivate func add(_ more: QuotaEstimate.Amount) async throws(S3Error) {
            guard let quota else { return }
            let (user, estimate) = (bucket.record.owner, store.quotaEstimate)
            let none = QuotaEstimate.Amount()
            if !estimate.isCounted(user, at: store.uptime())
                || estimate.reserve(more, replacing: old ?? none, for: user, within: quota) != nil
            {
                try await store.count(user, within: quota)
                let old = try await store.amount(replacedBy: addition, in: bucket)
                self.old = old
                if let violation = estimate.reserve(more, replacing: old, for: user, within: quota) { throw violation }
            }
            amount = amount + more
        }
    }

    /// Throws QuotaExceeded if the bucket's owner may not store `bytes` more.
    func reserve(_ bytes: UInt64, for addition: Addition, in bucket: Bucket) async throws(S3Error) -> Reservation {
        let reservation = Reservation(addition, in: bucket, try await user(bucket.record.owner)?.quota, of: self)
        let objects: UInt64 = if case .object = addition { 1 } else { 0 }
        try await reservation.add(QuotaEstimate.Amount(objects: objects, bytes: bytes))
        return reservation
    }

    /// A delete marker that hides an object needs no room, so that a user at the quota can still delete.
    func reserveMarker(for key: Name, in bucket: Bucket) async throws(S3Error) -> Reservation? {
        guard try await user(bucket.record.owner)?.quota.objectLimit != nil,
            try await version(nil, of: key, in: bucket)?.entry.isMarker ?? true
        else { return nil }
        return try await reserve(0, for: .object(key), in: bucket)
    }

    /// Counts a user's usage in the cluster. The estimate forces a count before another full quota's worth is stored,
    /// so this also bounds the user's replaced data.
    private func count(_ user: Name, within quota: StorageQuota) async throws(S3Error) {
        try await usageScansInFlight.answer(user) { [self] () async throws(S3Error) in
            let mark = quotaEstimate.beginCount(of: user, at: uptime())
            let buckets = try await usage(of: user)
            let amount = buckets.reduce(QuotaEstimate.Amount()) {
                $0
                    + QuotaEstimate.Amount(
                        objects: $1.objects + $1.versions + $1.uploads,
                        bytes: $1.bytes + $1.versionBytes + $1.uploadBytes)
            }
            quotaEstimate.counted(amount, of: user, since: mark)
            if let limit = quota.bytes { try await reclaim(buckets.flatMap(\.replaced), downTo: limit) }
        }
    }

    /// For a part, this includes the object that its upload will replace.
    private func amount(replacedBy addition: Addition, in bucket: Bucket) async throws(S3Error) -> QuotaEstimate.Amount
    {
        switch addition {
        case .object(let key), .completion(let key):
            guard bucket.record.versioning != .enabled else { return QuotaEstimate.Amount() }
            let entry = try await version(.null, of: key, in: bucket)?.entry
            return entry.map { QuotaEstimate.Amount(objects: 1, bytes: $0.size) } ?? QuotaEstimate.Amount()
        case .part(let number, let upload):
            let row = try await row(ofPart: number, of: upload.number)
            let size = try decode("reading a part") { () throws(WireError) in
                try row.map(PartRecord.init(decoding:))?.size
            }
            return try await amount(replacedBy: .object(upload.record.key), in: bucket) + .init(bytes: size ?? 0)
        }
    }
}
