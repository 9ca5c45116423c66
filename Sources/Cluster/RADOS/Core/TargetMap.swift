import ClusterMap
import Wire

/// What targeting needs from a cluster map. Production uses `OSDMap`; transcript tests use a table.
public protocol TargetMap {
    /// The map's version.
    var epoch: Epoch { get }
    /// The pool, or nil when there is none with this number.
    func pool(_ id: PoolID) -> Pool?
    /// The OSDs that serve the PG. Called once for each epoch and PG in use.
    func target(of pg: PGID) -> PGTarget
    /// Whether OSDs refuse all requests of this client instance.
    func isBlocklisted(_ client: UInt64) -> Bool
    /// The hash that assigns objects to PGs; the same for every map.
    static func hash(of name: ObjectName) -> UInt32
}

/// The OSDs that serve a placement group, and all other values whose change begins a new interval. If two targets
/// differ, requests sent under the first may have been dropped.
public struct PGTarget: Hashable, Sendable {
    /// One OSD of the acting set, with the incarnation of its daemon.
    public struct Member: Hashable, Sendable {
        public var osd: OSDID
        /// The epoch that marked this incarnation up.
        public var upFrom: Epoch
        public var incarnation: UInt64

        /// A member, as recorded in the map.
        public init(osd: OSDID, upFrom: Epoch, incarnation: UInt64) {
            self.osd = osd
            self.upFrom = upFrom
            self.incarnation = incarnation
        }
    }

    /// The OSDs that CRUSH chose.
    public var up: [OSDID]
    /// The OSDs that serve, primary first; empty when none does.
    public var acting: [Member]
    /// Copies that the pool keeps.
    public var size: UInt8
    /// Copies that must be available before the PG serves.
    public var minSize: UInt8
    /// True while the PG is paused for a merge and writes nothing.
    public var isPausedForMerge: Bool
    /// The copies of an erasure-coded PG. They can change while the other sets stay as they are.
    package var copies: OSDMap.Placement.Copies?

    /// A target, as recorded in the map.
    public init(up: [OSDID], acting: [Member], size: UInt8, minSize: UInt8, isQuiet: Bool = false) {
        self.up = up
        self.acting = acting
        self.size = size
        self.minSize = minSize
        self.isPausedForMerge = isQuiet
    }

    /// The OSD that orders the PG's operations; nil while there is none.
    public var primary: OSDID? { acting.first?.osd }
}
