import Wire

/// The monitors' commands for `nacre undo`.
package enum UndoRequest {
    /// Answers with an `UndoStatus` without its lists. Every key may ask, because every key that removes must keep.
    package static let period = "undo period"
    package static let status = "undo status"
    /// Take the argument `poolid`.
    package static let (restorePool, forgetPool) = ("undo pool restore", "undo pool forget")
    /// Takes a list of `UndoStatus.Victim`. The monitors log them, and delete the pools among them.
    package static let giveUp = "undo give-up"
    /// Takes a list of `UndoStatus.Space`, which quotas then leave out.
    package static let space = "undo space"

    /// The most victims of one request.
    package static let victims = 100
}

/// What the monitors know of `nacre undo`. They keep deleted pools, and gateways look after all other entries.
package struct UndoStatus: Report, Sendable {
    /// A deleted pool that can be brought back.
    package struct KeptPool: Report, Equatable, Sendable {
        package let poolId: Int64
        package let name: Name
        /// In seconds since 1970. Nil if the monitors have lost the record: only a command then frees the pool.
        package let deleted: UInt64?
        package let expires: UInt64?
        package var bytes: UInt64 = 0

        package init(poolId: Int64, name: Name, deleted: UInt64?, expires: UInt64?) {
            (self.poolId, self.name, self.deleted, self.expires) = (poolId, name, deleted, expires)
        }

        /// The id of its entry.
        package var id: String { "pool-\(poolId)" }
        package var victim: Victim { Victim(id: id, text: "pool '\(name)'") }
    }

    /// An amount of data in a pool, not counting replication.
    package struct Space: Codable, Equatable, Sendable {
        package let poolId: Int64
        package var bytes: UInt64
        package var objects: UInt64

        package init(poolId: Int64, bytes: UInt64, objects: UInt64 = 0) {
            (self.poolId, self.bytes, self.objects) = (poolId, bytes, objects)
        }
    }

    /// An entry that is given up for its space.
    package struct Victim: Codable, Equatable, Sendable {
        package let id: String
        package let text: String

        package init(id: String, text: String) { (self.id, self.text) = (id, text) }
    }

    /// `undo_period` in seconds; nil if it is off.
    package let period: UInt64?
    /// The time by the slowest and the fastest clock of the cluster, in seconds since 1970.
    package let earliestNow: UInt64
    package let latestNow: UInt64
    package var pools: [KeptPool] = []
    /// For each pool with data on a nearly full OSD, how much it must lose to relieve that OSD.
    package var shortages: [Space] = []
    /// The pools that would be near their quota if all that is kept counted.
    package var poolsNearQuota: [Int64] = []
    /// What quotas leave out at present.
    package var outsideQuotas: [Space] = []

    package init(period: UInt64?, now: ClosedRange<UInt64>) {
        (self.period, earliestNow, latestNow) = (period, now.lowerBound, now.upperBound)
    }
}
