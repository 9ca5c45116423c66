import S3Format
import Synchronization
import Wire

/// A gateway's estimate of quota usage: the last count in the cluster, plus what it has stored since, plus what its
/// requests are about to store. It never subtracts, so it errs on the high side until the next count.
final class QuotaEstimate: Sendable {
    struct Amount: Sendable {
        var objects: UInt64 = 0
        var bytes: UInt64 = 0

        static func + (one: Amount, other: Amount) -> Amount {
            Amount(objects: one.objects + other.objects, bytes: one.bytes + other.bytes)
        }

        /// Saturates at zero.
        static func - (one: Amount, other: Amount) -> Amount {
            Amount(
                objects: one.objects - min(one.objects, other.objects), bytes: one.bytes - min(one.bytes, other.bytes))
        }
    }

    /// The state of the estimate when a count began.
    struct Mark: Sendable {
        fileprivate var time: S3Timestamp
        fileprivate var stored: Amount
    }

    private struct Account {
        var count: (amount: Amount, began: Mark)?
        /// The sum of the reservations of finished requests.
        var stored = Amount()
        var reserved = Amount()
    }

    private let accounts = Mutex<[Name: Account]>([:])

    func beginCount(of user: Name, at now: S3Timestamp) -> Mark {
        Mark(time: now, stored: accounts.withLock { $0[user]?.stored } ?? Amount())
    }

    func recordCount(_ amount: Amount, of user: Name, since mark: Mark) {
        accounts.withLock { $0[user, default: Account()].count = (amount, mark) }
    }

    /// True if the last count is recent enough.
    func hasRecentCount(_ user: Name, at now: S3Timestamp) -> Bool {
        let time = accounts.withLock { $0[user]?.count?.began.time }
        return time.map { now.milliseconds < $0.milliseconds + S3Limits.cacheLifetime } ?? false
    }

    /// Reserves `amount` for a request that replaces `old`. Returns an error if the quota does not allow it.
    func reserve(_ amount: Amount, replacing old: Amount, for user: Name, within quota: StorageQuota) -> S3Error? {
        accounts.withLock { accounts in
            let account = accounts[user] ?? Account()
            let known = account.count.map { $0.amount + (account.stored - $0.began.stored) } ?? account.stored
            if let violation = quota.violation(to: amount, beside: known + account.reserved - old) { return violation }
            accounts[user, default: account].reserved = account.reserved + amount
            return nil
        }
    }

    /// Ends a request. Its reservation counts as used, because the data may have been stored.
    func endReservation(_ amount: Amount, for user: Name) {
        accounts.withLock { accounts in
            guard var account = accounts[user] else { return }
            (account.reserved, account.stored) = (account.reserved - amount, account.stored + amount)
            accounts[user] = account
        }
    }
}

extension StorageQuota {
    /// The maximum number of objects. A byte quota also implies an object limit, because empty objects, delete markers
    /// and uploads take space in the index.
    var objectLimit: UInt64? { objects ?? bytes.map { max(10_000, $0 / 512) } }

    fileprivate func violation(to new: QuotaEstimate.Amount, beside used: QuotaEstimate.Amount) -> S3Error? {
        if let limit = objectLimit, new.objects > 0, used.objects + new.objects > limit {
            return S3Error(.quotaExceeded, "You may store \(limit) objects, versions and uploads: remove some first")
        }
        guard let limit = bytes, used.bytes + new.bytes > limit else { return nil }
        if new.bytes > limit {
            return S3Error(.quotaExceeded, "You may store \(limit) bytes, and this object alone has \(new.bytes)")
        }
        return S3Error(
            .quotaExceeded,
            "You may store \(limit) bytes and have \(used.bytes) in objects and uploads: remove objects or abort uploads"
        )
    }
}
