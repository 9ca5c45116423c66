import ClusterMap
import Wire

/// What targeting needs from a cluster map. Production uses `OSDMap`; transcripts use a table.
public protocol TargetMap {
    /// The map's version.
    var epoch: Epoch { get }
    /// The pool, or nil when there is none with this number.
    func pool(_ id: PoolID) -> Pool?
    /// The OSDs that serve the group. Called once for each epoch and group in use.
    func target(of group: PGID) -> PGTarget
    /// Whether OSDs refuse all requests of this client instance.
    func isBlocklisted(_ client: UInt64) -> Bool
    /// The hash that assigns objects to groups; the same for every map.
    static func hash(of name: ObjectName) -> UInt32
}

/// The OSDs that serve a placement group, with everything whose change begins a new interval of the group: if two
/// targets differ, requests sent under the first may have been forgotten.
public struct PGTarget: Hashable, Sendable {
    /// One OSD of the acting set, and which run of its daemon.
    public struct Member: Hashable, Sendable {
        /// The OSD.
        public var osd: OSDID
        /// The epoch that marked this run up.
        public var upFrom: Epoch
        /// The run itself.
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
    /// Copies that must be available before the group serves.
    public var minSize: UInt8
    /// True while the group is paused for a merge and writes nothing.
    public var isQuiet: Bool

    /// A target, as recorded in the map.
    public init(up: [OSDID], acting: [Member], size: UInt8, minSize: UInt8, isQuiet: Bool = false) {
        self.up = up
        self.acting = acting
        self.size = size
        self.minSize = minSize
        self.isQuiet = isQuiet
    }

    /// The OSD that orders the group's operations; nil while there is none.
    public var primary: OSDID? { acting.first?.osd }
}
