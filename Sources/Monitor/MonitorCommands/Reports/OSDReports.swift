import Wire

/// The answer to `osd tree`.
public struct OSDTree: Report, Hashable, Sendable {
    /// A bucket or an OSD.
    public struct Node: Codable, Hashable, Sendable {
        /// Its CRUSH number.
        public var id: Int32
        /// Its class; absent for a bucket and for an OSD without one.
        public var deviceClass: String?
        /// Its name.
        public var name: String
        /// The name of its type.
        public var type: String
        /// The number of its type.
        public var typeId: Int
        /// Its weight, by convention in TiB.
        public var crushWeight: Double
        /// How many levels it is below a root.
        public var depth: Int
        /// 1 when the OSD is in the map; absent for a bucket.
        public var exists: Int?
        /// `up` or `down`; absent for a bucket.
        public var status: String?
        /// The share of its weight that is used, from 0 to 1; absent for a bucket.
        public var reweight: Double?
        /// The share of PGs that it leads, of those that it could lead, from 0 to 1; absent for a bucket.
        public var primaryAffinity: Double?
        /// The numbers of the items below it, in the reverse order of the list; absent for an OSD.
        public var children: [Int32]?
        /// Weights for single pools, which do not exist here.
        public var poolWeights: [String: Double]?
    }

    /// The roots and everything below them. Each bucket comes before its items.
    public var nodes: [Node]
    /// OSDs that are in no bucket.
    public var stray: [Node]
}

/// The answer to `osd dump`.
public struct MapDump: Report, Hashable, Sendable {
    /// One OSD.
    public struct OSD: Codable, Hashable, Sendable {
        /// Its number.
        public var osd: Int32
        /// The identity of its disk.
        public var uuid: String
        /// 1 when it is up.
        public var up: Int
        /// 1 when it gets data.
        public var `in`: Int
        /// The share of its CRUSH weight that is used.
        public var weight: Double
        /// The share of PGs that it leads, of those that it could lead.
        public var primaryAffinity: Double
        /// The epoch that marked it up last.
        public var upFrom: UInt32
        /// The newest epoch in which it is known to have been alive.
        public var upThru: UInt32
        /// The epoch that marked it down last.
        public var downAt: UInt32
        /// The address where it serves; empty before its first boot.
        public var publicAddr: String
    }

    /// A PG with an explicit list of OSDs.
    public struct Upmap: Codable, Hashable, Sendable {
        /// The PG.
        public var pgid: String
        /// Its OSDs.
        public var osds: [Int32]
    }

    /// A PG in which OSDs are replaced.
    public struct UpmapItems: Codable, Hashable, Sendable {
        /// One replacement.
        public struct Mapping: Codable, Hashable, Sendable {
            /// The OSD that is replaced.
            public var from: Int32
            /// The OSD that replaces it.
            public var to: Int32
        }

        /// The PG.
        public var pgid: String
        /// Its replacements.
        public var mappings: [Mapping]
    }

    /// A PG with an explicit primary.
    public struct Primary: Codable, Hashable, Sendable {
        /// The PG.
        public var pgid: String
        /// Its primary.
        public var osd: Int32
    }

    /// The map's epoch.
    public var epoch: UInt32
    /// The cluster's id.
    public var fsid: String
    /// The flags that are set, as one line. This and the following fields are absent if the monitor does not know them.
    public var flags: String?
    /// The same flags as a list.
    public var flagsSet: [String]?
    /// The oldest release that may take part, which determines the formats that are stored and sent. Absent from older
    /// monitors.
    public var requireOsdRelease: String?
    /// The pools in order.
    public var pools: [PoolReport]
    /// The OSDs in order.
    public var osds: [OSD]
    /// The PGs whose OSDs replace CRUSH's choice.
    public var pgUpmap: [Upmap]
    /// The PGs in which single OSDs are replaced.
    public var pgUpmapItems: [UpmapItems]
    /// The PGs with a temporary acting set.
    public var pgTemp: [Upmap]
    /// The PGs with a temporary primary.
    public var primaryTemp: [Primary]
}

/// The answer to `osd df`.
public struct OSDUsage: Report, Hashable, Sendable {
    /// One OSD, or, in the form of a tree, a bucket with the sums of its OSDs.
    public struct Node: Codable, Hashable, Sendable {
        /// Its CRUSH number.
        public var id: Int32
        /// Its class; absent for a bucket and for an OSD without one.
        public var deviceClass: String?
        /// Its name.
        public var name: String
        /// The name of its type.
        public var type: String
        /// The number of its type.
        public var typeId: Int
        /// Its weight, by convention in TiB.
        public var crushWeight: Double
        /// How many levels it is below a root; 0 if the report is not a tree.
        public var depth: Int
        /// The share of its weight that is used. For a bucket, this is the weighted average.
        public var reweight: Double
        /// Its size in KiB; 0 if it does not report.
        public var kb: UInt64
        /// The used part of its size.
        public var kbUsed: UInt64
        /// The free part of its size.
        public var kbAvail: UInt64
        /// The used percentage.
        public var utilization: Double
        /// This percentage as a multiple of the cluster's.
        public var `var`: Double
        /// How many copies of PGs it should hold.
        public var pgs: Int
        /// How many copies of PGs it should hold according to its weight and the rules of the pools.
        public var idealPgs: Double
        /// `up` or `down`; empty for a bucket.
        public var status: String
        /// The numbers of the items below it; absent for an OSD, and if the report is not a tree.
        public var children: [Int32]?
        /// All used space counts as data. This is absent from monitors of earlier releases.
        public var kbUsedData: UInt64?
        public var kbUsedOmap: UInt64? = 0
        public var kbUsedMeta: UInt64? = 0
        /// Weights for single pools, which do not exist here.
        public var poolWeights: [String: Double]? = [:]
    }

    /// The totals.
    public struct Summary: Codable, Hashable, Sendable {
        /// The size of all OSDs that report, in KiB.
        public var totalKb: UInt64
        /// The used part of this size.
        public var totalKbUsed: UInt64
        /// The free part of this size.
        public var totalKbAvail: UInt64
        /// The used percentage.
        public var averageUtilization: Double
        /// The smallest `var` of an OSD.
        public var minVar: Double
        /// The largest `var` of an OSD.
        public var maxVar: Double
        /// The standard deviation of the OSDs' used percentages.
        public var dev: Double
        /// The largest deficit of an OSD against its ideal number of PG copies, as 0 or a negative number.
        public var lowestPgs: Double
        /// The largest surplus of an OSD over its ideal number of PG copies, 0 or more.
        public var highestPgs: Double
        /// All used space counts as data. This is absent from monitors of earlier releases.
        public var totalKbUsedData: UInt64?
        public var totalKbUsedOmap: UInt64? = 0
        public var totalKbUsedMeta: UInt64? = 0
    }

    /// The OSDs in order, or the roots and everything below them.
    public var nodes: [Node]
    /// OSDs that are in no bucket.
    public var stray: [Node]
    /// The totals.
    public var summary: Summary
}

/// The answer to `osd balance`.
public struct BalanceReport: Report, Hashable, Sendable {
    /// How far OSDs are from their ideal numbers of copies.
    public struct Spread: Codable, Hashable, Sendable {
        /// The largest deficit of an OSD, as 0 or a negative number.
        public var lowest: Double
        /// The largest surplus of an OSD, 0 or more.
        public var highest: Double
    }

    /// One pool.
    public struct Pool: Codable, Hashable, Sendable {
        /// Its number.
        public var pool: Int64
        /// Its name.
        public var poolName: Name
        /// The present spread; absent if the pool is not balanced.
        public var before: Spread?
        /// The spread after the changes; absent if the pool is not balanced.
        public var after: Spread?
        /// Why the pool is not balanced; absent if it is.
        public var reason: String?
    }

    /// A PG whose replacements change.
    public struct Change: Codable, Hashable, Sendable {
        /// The PG.
        public var pgid: String
        /// Its new replacements; empty for none.
        public var mappings: [MapDump.UpmapItems.Mapping]
    }

    /// The map's epoch.
    public var epoch: UInt32
    /// Whether the changes are only shown.
    public var dryRun: Bool
    /// The pools.
    public var pools: [Pool]
    /// The present spread over all these pools.
    public var before: Spread
    /// The spread over all these pools after the changes.
    public var after: Spread
    /// How many copies move.
    public var moves: Int
    /// How many copies would at least have to move if there were no rules.
    public var leastMoves: Int
    /// Whether the limit of moves was reached.
    public var cut: Bool
    /// What prevents a smaller spread, one line for each reason.
    public var bound: [String]
    /// The changes.
    public var changes: [Change]
}

/// One pool: an element of the answer to `osd pool ls`, and of `osd dump`.
public struct PoolReport: Report, Hashable, Sendable {
    /// Its number.
    public var pool: Int64
    /// Its name.
    public var poolName: Name
    /// Copies of every object.
    public var size: Int
    /// The number of copies that must be available before a PG serves.
    public var minSize: Int
    /// Placement groups.
    public var pgNum: UInt32
    /// The number of placement groups at the end of a change.
    public var pgNumTarget: UInt32
    /// The number of placement groups after the merge of those that are paused now.
    public var pgNumPending: UInt32
    /// The number of placement groups that is used for placement (`pgp_num`).
    public var pgPlacementNum: UInt32
    /// The CRUSH rule's number.
    public var crushRule: Int32
    /// The epoch that created it.
    public var created: UInt32
    /// Its application; empty for none.
    public var application: String
    /// The most bytes that it may hold, 0 for no limit; absent if the monitor does not know quotas.
    public var quotaMaxBytes: UInt64?
    /// The most objects that it may hold, 0 for no limit.
    public var quotaMaxObjects: UInt64?
}
