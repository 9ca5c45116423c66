import ClusterMap
import Storage
import Wire

extension ObjectRange {
    /// The range of objects in one PG of a pool.
    public init(of pg: PGID, in pool: Pool) {
        self.init(pool: pg.pool, seed: pg.seed, bits: pool.bits(ofGroup: pg.seed))
    }
}
