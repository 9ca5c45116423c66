import Storage
import Wire

/// Which of the PGs in a store each object belongs to.
///
/// The store does not know a pool's pg_num, and need not. A PG has the hashes whose lowest bits are its seed. If two
/// PGs of the store match an object, it belongs to the one that matches in more bits, since that was split off the
/// other.
package struct PGOwnership {
    private var seeds: Set<PGID>
    private let widest: Int

    package init(_ groups: [PGID]) {
        seeds = Set(groups)
        widest = groups.map { UInt32.bitWidth - $0.seed.leadingZeroBitCount }.max() ?? 0
    }

    /// The object's PG; nil when no PG of the store matches.
    package func group(of object: ObjectID) -> PGID? {
        for bits in (0...widest).reversed() {
            let mask = bits == 32 ? UInt32.max : (1 << UInt32(bits)) - 1
            let candidate = PGID(pool: object.pool, seed: object.hash & mask)
            if seeds.contains(candidate) { return candidate }
        }
        return nil
    }

    /// True when the object may belong to the PG, whatever the pool's pg_num is.
    package static func mayHold(_ group: PGID, _ object: ObjectID) -> Bool {
        let bits = UInt32.bitWidth - group.seed.leadingZeroBitCount
        let mask = bits == 32 ? UInt32.max : (1 << UInt32(bits)) - 1
        return object.pool == group.pool && object.hash & mask == group.seed
    }

    /// The widest range of objects that may belong to the PG, in storage order.
    package static func range(of group: PGID) -> ObjectRange {
        ObjectRange(pool: group.pool, seed: group.seed, bits: UInt32.bitWidth - group.seed.leadingZeroBitCount)
    }
}
