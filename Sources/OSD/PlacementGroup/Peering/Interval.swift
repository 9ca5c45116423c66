import ClusterMap
import Protocol
import Wire

/// A series of epochs in which nothing changed that requires a placement group to peer again.
public struct Interval: Hashable, Sendable {
    /// The first epoch, which identifies the interval.
    public var first: Epoch
    public var up: [OSDID]
    public var acting: [OSDID]
    public var size: UInt8
    public var minSize: UInt8
    /// How many of the lowest bits of the hash the PG's objects share: more after the PG was split, fewer after
    /// other PGs were merged into it.
    public var bits: UInt8
    /// True while the PG writes nothing because it is about to be merged.
    public var isPausedForMerge: Bool

    /// The OSD that orders the PG's operations.
    public var primary: OSDID?
    /// The newest epoch in which, according to the maps of this interval, its primary was alive (`up_thru`).
    public var upThru: Epoch
    /// In an erasure-coded pool, the OSD for the shards of each position, with holes. `up`, `acting`, `size` and
    /// `minSize` then describe the copies.
    public var shardHolders: [OSDID] = []

    /// True when the PG serves in this interval once it has peered: there are `min_size` members. The `min_size` is
    /// the pool's at the time of the interval, not today's.
    public var mayServe: Bool { acting.count >= Int(minSize) }

    /// True when the monitors have committed that the primary was alive in this interval. No PG serves before that,
    /// so an interval for which this is false had no writes.
    public var mayHaveServed: Bool { upThru >= first }

    func isSame(as other: Interval) -> Bool {
        up == other.up && acting == other.acting && size == other.size && minSize == other.minSize
            && bits == other.bits && isPausedForMerge == other.isPausedForMerge && primary == other.primary
            && shardHolders == other.shardHolders
    }
}

/// An interval that is over and may have taken writes.
public struct PastInterval: Hashable, Sendable {
    public var first: Epoch
    public var last: Epoch
    public var acting: [OSDID]
    public var primary: OSDID?
    /// See `Interval.shardHolders`.
    public var shardHolders: [OSDID] = []
    /// Former members of the acting set whose disks are permanently gone.
    public var lost: [OSDID] = []
    /// Members whose disks were restored from older copies since. They may have forgotten writes.
    public var rolledBack: [OSDID] = []
    /// True if the acting set is unknown. Any of these OSDs may have served, even alone.
    public var isLost = false

    /// All members of the interval, including lost ones.
    var members: [OSDID] { acting + lost }

    /// The OSDs that the PG still waits for. None once a reliable member has answered, or once all have.
    func awaitedOSDs(heard: (OSDID) -> Bool) -> [OSDID] {
        if !isLost, acting.contains(where: { heard($0) && !rolledBack.contains($0) }) { return [] }
        return acting.filter { !heard($0) }
    }
}

/// A PG's current interval, and the past intervals that peering must still consider. These may contain writes that only
/// their own members know of.
///
/// Every OSD applies all epochs since the pool's creation that change the intervals, so all OSDs agree on where
/// intervals begin.
public struct IntervalHistory: Sendable {
    public private(set) var current: Interval
    public private(set) var past: [PastInterval] = []
    /// Every OSD that was in the up or acting set, with its last epoch as a member.
    private var members: [OSDID: Epoch] = [:]
    /// Every OSD that was a shard holder in a past interval, with its last epoch as one.
    public private(set) var formerShardHolders: [OSDID: Epoch] = [:]
    /// True when the PG no longer exists.
    private(set) var isOver = false

    /// The history of a PG at the epoch that created its pool.
    ///
    /// - Parameter upThru: `up_thru` of the placement's primary in that epoch's map.
    public init(group pg: PGID, pool: Pool, placement: OSDMap.Placement, upThru: Epoch = .none) {
        current = Self.interval(at: pool.created, pg, pool, placement, upThru)
    }

    /// Every OSD that was in the up or acting set, with its last epoch as a member. This includes intervals in which
    /// the PG did not serve, and OSDs that may have been members in lost epochs. Any of them may have data written up
    /// to that epoch: even a backfill target, which never takes writes alone, has objects.
    public var holders: [OSDID: Epoch] {
        past.lazy.filter(\.isLost).reduce(into: members) { holders, past in
            for osd in past.acting { holders[osd] = max(holders[osd] ?? .none, past.last) }
        }
    }

    private static func interval(
        at epoch: Epoch, _ pg: PGID, _ pool: Pool, _ placement: OSDMap.Placement, _ upThru: Epoch
    ) -> Interval {
        if let scheme = pool.erasure, let copies = placement.copies {
            return Interval(
                first: epoch, up: copies.up, acting: copies.acting, size: UInt8(scheme.copies),
                minSize: UInt8(scheme.minCopies(minSize: pool.minSize)), bits: UInt8(pool.bits(ofGroup: pg.seed)),
                isPausedForMerge: pool.isPausedForMerge(pg.seed), primary: copies.acting.first, upThru: upThru,
                shardHolders: placement.up + repeatElement(.none, count: max(0, scheme.positions - placement.up.count)))
        }
        let up = placement.up.filter { $0 != .none }
        // The two sets are usually equal, and then share their memory.
        let acting = placement.acting == placement.up ? up : placement.acting.filter { $0 != .none }
        let primary = placement.primary.flatMap { acting.contains($0) ? $0 : nil } ?? acting.first
        return Interval(
            first: epoch, up: up, acting: acting, size: pool.size,
            minSize: pool.minSize, bits: UInt8(pool.bits(ofGroup: pg.seed)),
            isPausedForMerge: pool.isPausedForMerge(pg.seed),
            primary: primary, upThru: upThru)
    }

    /// Advances to `epoch`. True when a new interval begins with it.
    ///
    /// - Parameter upThru: `up_thru` of the placement's primary in that epoch's map.
    public mutating func advance(
        to epoch: Epoch, of pg: PGID, pool: Pool, placement: OSDMap.Placement, upThru: Epoch
    ) -> Bool {
        precondition(epoch > current.first, "epoch \(epoch) is not after \(current.first)")
        let next = Self.interval(at: epoch, pg, pool, placement, upThru)
        guard !next.isSame(as: current) else {
            extend(upThru: upThru)
            return false
        }
        // An `up_thru` that only the next interval's map contains does not count: the primary did not see it in a map
        // of its own interval.
        if current.mayServe, current.mayHaveServed {
            past.append(
                PastInterval(
                    first: current.first, last: epoch.previous, acting: current.acting, primary: current.primary,
                    shardHolders: current.shardHolders))
        }
        for osd in current.up + current.acting { members[osd] = epoch.previous }
        for osd in current.shardHolders where osd != .none { formerShardHolders[osd] = epoch.previous }
        current = next
        return true
    }

    /// Updates the primary's `up_thru` from a later map of the same interval.
    public mutating func extend(upThru: Epoch) { current.upThru = max(current.upThru, upThru) }

    /// The PG no longer exists and has no members.
    mutating func markPGRemoved() {
        isOver = true
        past.removeAll()
        members.removeAll()
        formerShardHolders.removeAll()
        (current.up, current.acting, current.shardHolders, current.primary) = ([], [], [], nil)
    }

    /// Records that the history of these epochs is lost. Any of `osds` may have been a member during them.
    public mutating func lose(_ epochs: ClosedRange<Epoch>, among osds: [OSDID]) {
        guard !isOver else { return }
        past.append(
            PastInterval(
                first: epochs.lowerBound, last: epochs.upperBound, acting: osds, primary: nil, isLost: true))
    }

    /// Removes an OSD from every past interval. Its disk is permanently gone, so it cannot report its writes, and
    /// neither can a new disk with its id. An interval without members blocks nothing.
    public mutating func forgetWitness(_ osd: OSDID) {
        for index in past.indices where past[index].acting.contains(osd) {
            past[index].acting.removeAll { $0 == osd }
            past[index].lost.append(osd)
        }
        for index in past.indices { past[index].shardHolders.replace([osd], with: [.none]) }
        past.removeAll { $0.acting.isEmpty }
        members[osd] = nil
        formerShardHolders[osd] = nil
    }

    /// Records that an OSD has returned with an older copy of its disk. Its data is still valid, but peering cannot
    /// rely on it to report all past writes.
    public mutating func markRolledBack(_ osd: OSDID) {
        for index in past.indices where past[index].acting.contains(osd) && !past[index].rolledBack.contains(osd) {
            past[index].rolledBack.append(osd)
        }
    }

    /// Forgets intervals that ended before `epoch`. The PG was clean in that epoch, so no older copy is needed.
    public mutating func forget(before epoch: Epoch) {
        past.removeAll { $0.last < epoch }
        members = members.filter { $1 >= epoch }
        formerShardHolders = formerShardHolders.filter { $1 >= epoch }
    }
}
