import ClusterMap
import Storage
import Wire

extension ObjectRange {
    /// The objects of a PG of the pool.
    public init(of group: PGID, in pool: Pool) {
        self.init(pool: group.pool, seed: group.seed, bits: pool.bits(ofGroup: group.seed))
    }
}
