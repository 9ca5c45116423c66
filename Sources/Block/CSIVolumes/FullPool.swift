import ClusterMap
import Reports
import Wire

/// A pool whose writes wait, because it has reached its quota, or one of its OSDs is full.
package struct FullPool: Hashable, Sendable {
    package let reason: String
    /// False once volumes have written too much beyond the quota. Full OSDs limit the reserve themselves.
    package let hasReserve: Bool

    /// A pool may exceed its quota by a tenth, or by this much if that is more.
    private static let (reserveBytes, reserveObjects): (UInt64, UInt64) = (1 << 30, 1024)

    package init(reason: String, hasReserve: Bool) { (self.reason, self.hasReserve) = (reason, hasReserve) }

    /// Nil if the pool has space.
    init?(_ pool: Pool, _ space: SpaceReport.Pool, in map: OSDMap) {
        func isWithin(_ used: UInt64, _ quota: UInt64, _ reserve: UInt64) -> Bool {
            quota == 0 || used - min(used, quota) < max(reserve, quota / 10)
        }
        if let quota = pool.quota, quota.isReached {
            self.init(
                reason: Self.quotaProblem(of: pool.name),
                hasReserve: isWithin(space.stats.stored, quota.bytes, Self.reserveBytes)
                    && isWithin(space.stats.objects, quota.objects, Self.reserveObjects))
        } else if space.stats.maxAvail == 0, space.unreportedPgs == nil,
            map.placements(of: pool).contains(where: { $0.primary != nil })
        {
            // A pool whose OSDs are all down has no available space either.
            self.init(reason: "an OSD of pool '\(pool.name)' is full: add disks, or delete data", hasReserve: true)
        } else {
            return nil
        }
    }

    static func quotaProblem(of pool: Name) -> String {
        "pool '\(pool)' has reached its quota: raise it, or delete data"
    }
}
