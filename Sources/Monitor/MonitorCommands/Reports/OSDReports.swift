import Wire

/// The reply to `osd tree`.
package struct OSDTree: Report, Hashable, Sendable {
    /// A bucket or an OSD.
    package struct Node: Codable, Hashable, Sendable {
        /// The CRUSH item ID.
        package var id: Int32
        /// Absent for a bucket, and for an OSD without a device class.
        package var deviceClass: String?
        package var name: String
        /// The name of the CRUSH type.
        package var type: String
        package var typeId: Int
        /// By convention in TiB.
        package var crushWeight: Double
        /// The number of levels below the root.
        package var depth: Int
        /// 1 when the OSD is in the map; absent for a bucket.
        package var exists: Int?
        /// `up` or `down`; absent for a bucket.
        package var status: String?
        /// The share of the CRUSH weight that is used, from 0 to 1; absent for a bucket.
        package var reweight: Double?
        /// From 0 to 1; absent for a bucket.
        package var primaryAffinity: Double?
        /// The IDs of the bucket's items, in the reverse order of the list; absent for an OSD.
        package var children: [Int32]?
        /// Weights for single pools, which do not exist here.
        package var poolWeights: [String: Double]?
    }

    /// The roots and everything below them. Each bucket comes before its items.
    package var nodes: [Node]
    /// OSDs that are in no bucket.
    package var stray: [Node]
}

/// The reply to `osd dump`.
package struct MapDump: Report, Hashable, Sendable {
    /// One OSD.
    package struct OSD: Codable, Hashable, Sendable {
        /// The OSD's ID.
        package var osd: Int32
        /// The UUID of the OSD's store.
        package var uuid: String
        /// 1 if the OSD is up.
        package var up: Int
        /// 1 if the OSD is in.
        package var `in`: Int
        /// The share of the CRUSH weight that is used.
        package var weight: Double
        /// From 0 to 1.
        package var primaryAffinity: Double
        /// The epoch in which the OSD was last marked up.
        package var upFrom: UInt32
        /// The newest epoch in which the OSD is known to have been alive.
        package var upThru: UInt32
        /// The epoch in which the OSD was last marked down.
        package var downAt: UInt32
        /// The OSD's address; empty before its first boot.
        package var publicAddr: String
        /// `demoted` or `set-aside`; nil for an OSD in normal service.
        package var slow: String?
    }

    /// A PG with an explicit list of OSDs.
    package struct Upmap: Codable, Hashable, Sendable {
        /// The PG.
        package var pgid: String
        /// The PG's OSDs.
        package var osds: [Int32]
    }

    /// A PG in which OSDs are replaced.
    package struct UpmapItems: Codable, Hashable, Sendable {
        /// One replacement.
        package struct Mapping: Codable, Hashable, Sendable {
            /// The OSD that is replaced.
            package var from: Int32
            /// The OSD that replaces it.
            package var to: Int32
        }

        /// The PG.
        package var pgid: String
        /// The PG's replacements.
        package var mappings: [Mapping]
    }

    /// A PG with an explicit primary.
    package struct Primary: Codable, Hashable, Sendable {
        /// The PG.
        package var pgid: String
        /// The PG's primary.
        package var osd: Int32
    }

    /// The map's epoch.
    package var epoch: UInt32
    /// The cluster's id.
    package var fsid: String
    /// The flags that are set, as one line. This and the following fields are absent if the monitor does not know them.
    package var flags: String?
    /// The flags that are set, as a list.
    package var flagsSet: [String]?
    /// The oldest release that may take part, which determines the formats that are stored and sent. Absent from older
    /// monitors.
    package var requireOsdRelease: String?
    /// The pools in order.
    package var pools: [PoolReport]
    /// The OSDs in order.
    package var osds: [OSD]
    /// The PGs whose OSDs replace CRUSH's choice.
    package var pgUpmap: [Upmap]
    /// The PGs in which single OSDs are replaced.
    package var pgUpmapItems: [UpmapItems]
    /// The PGs with a temporary acting set.
    package var pgTemp: [Upmap]
    /// The PGs with a temporary primary.
    package var primaryTemp: [Primary]
}

/// The reply to `osd df`.
package struct OSDUsage: Report, Hashable, Sendable {
    /// One OSD, or, in the form of a tree, a bucket with the sums of its OSDs.
    package struct Node: Codable, Hashable, Sendable {
        /// The CRUSH item ID.
        package var id: Int32
        /// Absent for a bucket, and for an OSD without a device class.
        package var deviceClass: String?
        package var name: String
        /// The name of the CRUSH type.
        package var type: String
        package var typeId: Int
        /// By convention in TiB.
        package var crushWeight: Double
        /// The number of levels below the root; 0 if the report is not a tree.
        package var depth: Int
        /// The share of the CRUSH weight that is used. For a bucket, this is the weighted average.
        package var reweight: Double
        /// The size in KiB; 0 if the OSD does not report.
        package var kb: UInt64
        package var kbUsed: UInt64
        package var kbAvail: UInt64
        /// The used percentage.
        package var utilization: Double
        /// The utilization as a multiple of the cluster's average.
        package var `var`: Double
        /// The number of PG copies that are mapped to the node.
        package var pgs: Int
        /// The ideal number of PG copies, according to the node's weight and the rules of the pools.
        package var idealPgs: Double
        /// `up` or `down`; empty for a bucket.
        package var status: String
        /// The IDs of the bucket's items; absent for an OSD, and if the report is not a tree.
        package var children: [Int32]?
        /// All used space counts as data. This is absent from monitors of earlier releases.
        package var kbUsedData: UInt64?
        package var kbUsedOmap: UInt64? = 0
        package var kbUsedMeta: UInt64? = 0
        /// Weights for single pools, which do not exist here.
        package var poolWeights: [String: Double]? = [:]
        /// See `CompressionFields`.
        package var compressUnderBytes: UInt64?
        package var compressBytesUsed: UInt64?
        package var compressPendingBytes: UInt64?
    }

    /// The totals.
    package struct Summary: Codable, Hashable, Sendable {
        /// The size of all OSDs that report, in KiB.
        package var totalKb: UInt64
        package var totalKbUsed: UInt64
        package var totalKbAvail: UInt64
        /// The used percentage.
        package var averageUtilization: Double
        /// The smallest `var` of an OSD.
        package var minVar: Double
        /// The largest `var` of an OSD.
        package var maxVar: Double
        /// The standard deviation of the OSDs' used percentages.
        package var dev: Double
        /// The largest deficit of an OSD against its ideal number of PG copies, as 0 or a negative number.
        package var lowestPgs: Double
        /// The largest surplus of an OSD over its ideal number of PG copies, 0 or more.
        package var highestPgs: Double
        /// All used space counts as data. This is absent from monitors of earlier releases.
        package var totalKbUsedData: UInt64?
        package var totalKbUsedOmap: UInt64? = 0
        package var totalKbUsedMeta: UInt64? = 0
        /// See `CompressionFields`.
        package var compressUnderBytes: UInt64?
        package var compressBytesUsed: UInt64?
        package var compressPendingBytes: UInt64?
    }

    /// The OSDs in order, or the roots and everything below them.
    package var nodes: [Node]
    /// OSDs that are in no bucket.
    package var stray: [Node]
    /// The totals.
    package var summary: Summary
}

/// The reply to `osd balance`.
package struct BalanceReport: Report, Hashable, Sendable {
    /// How far OSDs are from their ideal numbers of copies.
    package struct Spread: Codable, Hashable, Sendable {
        /// The largest deficit of an OSD, as 0 or a negative number.
        package var lowest: Double
        /// The largest surplus of an OSD, 0 or more.
        package var highest: Double
    }

    /// One pool.
    package struct Pool: Codable, Hashable, Sendable {
        /// The pool's ID.
        package var pool: Int64
        package var poolName: Name
        /// The present spread; absent if the pool is not balanced.
        package var before: Spread?
        /// The spread after the changes; absent if the pool is not balanced.
        package var after: Spread?
        /// Why the pool is not balanced; absent if it is.
        package var reason: String?
    }

    /// A PG whose replacements change.
    package struct Change: Codable, Hashable, Sendable {
        /// The PG.
        package var pgid: String
        /// The PG's new replacements; empty for none.
        package var mappings: [MapDump.UpmapItems.Mapping]
    }

    /// The map's epoch.
    package var epoch: UInt32
    /// Whether the changes are only shown.
    package var dryRun: Bool
    /// The pools.
    package var pools: [Pool]
    /// The present spread over all these pools.
    package var before: Spread
    /// The spread over all these pools after the changes.
    package var after: Spread
    /// How many copies move.
    package var moves: Int
    /// How many copies would at least have to move if there were no rules.
    package var leastMoves: Int
    /// Whether the limit of moves was reached.
    package var cut: Bool
    /// What prevents a smaller spread, one line for each reason.
    package var bound: [String]
    /// The changes.
    package var changes: [Change]
}

/// One pool: an element of the reply to `osd pool ls`, and of `osd dump`.
package struct PoolReport: Report, Hashable, Sendable {
    /// The pool's ID.
    package var pool: Int64
    package var poolName: Name
    /// Copies of every object, or k+m.
    package var size: Int
    /// The number of copies that must be available before a PG serves.
    package var minSize: Int
    /// Placement groups.
    package var pgNum: UInt32
    /// The number of placement groups at the end of a change.
    package var pgNumTarget: UInt32
    /// The number of placement groups after the merge of those that are paused now.
    package var pgNumPending: UInt32
    /// The number of placement groups that is used for placement (`pgp_num`).
    package var pgPlacementNum: UInt32
    /// The CRUSH rule's ID.
    package var crushRule: Int32
    /// The epoch in which the pool was created.
    package var created: UInt32
    /// Empty if the pool has no application.
    package var application: String
    /// The quota in bytes, 0 for no limit; absent if the monitor does not support quotas.
    package var quotaMaxBytes: UInt64?
    /// The quota in objects, 0 for no limit.
    package var quotaMaxObjects: UInt64?
    /// The profile of an erasure-coded pool; absent for a replicated one.
    package var erasureCodeProfile: String?
    /// The bytes of data in a stripe of an erasure-coded pool.
    package var stripeWidth: Int?
    /// Absent while all three have their defaults.
    package var compressionMode: String?
    package var compressionAlgorithm: String?
    package var compressionRequiredRatio: Double?
}
