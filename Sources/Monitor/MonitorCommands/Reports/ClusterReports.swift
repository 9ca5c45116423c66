import Wire

/// The reply to `status`.
package struct ClusterStatus: Report, Hashable, Sendable {
    /// The monitors.
    package struct Monitors: Report, Hashable, Sendable {
        package var numMons: Int
        package var mons: [MonitorReport]
    }

    /// The cluster's id.
    package var fsid: String
    /// The checks.
    package var health: HealthReport
    /// The monitors.
    package var monmap: Monitors
    /// The OSDs.
    package var osdmap: OSDCounts
    /// Pools, PGs and usage.
    package var pgmap: PGCounts
    /// The gateways; absent from monitors of earlier releases.
    package var gateways: GatewayCounts?
    /// The names of the other running services, by kind; absent from monitors of earlier releases.
    package var services: [String: [String]]?
}

/// A monitor.
package struct MonitorReport: Report, Hashable, Sendable {
    package var name: String
    /// The monitor's address.
    package var addr: String
    /// The monitor's position among the voters. Earlier releases do not send this field and those that follow.
    package var rank: Int32?
    /// Whether the monitor is connected and has all epochs.
    package var isHere: Bool?
    /// Whether the monitor is the leader.
    package var leads: Bool?
}

/// The reply to `osd stat`.
package struct OSDCounts: Report, Hashable, Sendable {
    /// The map's epoch.
    package var epoch: UInt32
    /// OSDs in the map.
    package var numOsds: Int
    /// OSDs that are up.
    package var numUpOsds: Int
    /// OSDs that are in.
    package var numInOsds: Int
}

/// The reply to `pg stat`: pools, PGs and usage in numbers.
package struct PGCounts: Report, Hashable, Sendable {
    /// PGs in one state.
    package struct State: Codable, Hashable, Sendable {
        /// The state.
        package var stateName: String
        /// How many PGs are in it.
        package var count: Int
    }

    /// The PGs that are inactive for one reason.
    package struct Waiting: Codable, Hashable, Sendable {
        /// The reason, as the end of a sentence that begins with the PG.
        package var reason: String
        /// How many PGs.
        package var count: Int
        /// The first of these PGs.
        package var pgid: String
    }

    /// How many pools there are.
    package var numPools: Int
    /// How many PGs there are.
    package var numPgs: Int
    /// PGs by state, the most frequent first.
    package var pgsByState: [State]
    /// Why PGs are inactive.
    package var waiting: [Waiting]
    /// Bytes used on all OSDs that report.
    package var bytesUsed: UInt64
    /// Bytes free on all OSDs that report.
    package var bytesAvail: UInt64
    /// The size of all OSDs that report.
    package var bytesTotal: UInt64
    /// Objects and copies, and the progress of recovery. In JSON, its fields are at the same level as the others.
    package var data: DataReport
}

/// The reply to `pg dump`.
package struct PGDump: Report, Hashable, Sendable {
    /// One placement group.
    package struct PG: Codable, Hashable, Sendable {
        package var pgid: String
        /// The state in Ceph's words, or `unknown`.
        package var state: String
        /// The latest write that the primary reported, in the form epoch'counter.
        package var version: String
        /// The OSDs that CRUSH chose and that are up.
        package var up: [Int32]
        /// The acting set.
        package var acting: [Int32]
        /// The first of the acting set, -1 for none.
        package var actingPrimary: Int32
        /// The OSDs that the PG waits for.
        package var waitingFor: [Int32]
        /// Why the PG is inactive; absent if it is active.
        package var reason: String?
        /// The primary's statistics; absent without a report.
        package var statSum: PGData?
        /// The first of the up set, -1 for none. Earlier releases do not send this field and those that follow.
        package var upPrimary: Int32?
        /// When the latest scrubs ended, in ISO 8601.
        package var lastScrubStamp: String?
        package var lastDeepScrubStamp: String?
    }

    /// The map's epoch.
    package var epoch: UInt32
    /// All PGs in order.
    package var pgStats: [PG]
    /// Programs for Ceph wait until this is true.
    package var pgReady: Bool?
}

/// The reply to `osd map`.
package struct ObjectMapping: Report, Hashable, Sendable {
    /// The map's epoch.
    package var epoch: UInt32
    /// The pool's name.
    package var pool: Name
    package var poolId: Int64
    /// The object's name.
    package var objname: String
    /// Pool and hash of the object.
    package var rawPgid: String
    /// The placement group.
    package var pgid: String
    /// The OSDs that CRUSH chose and that are up.
    package var up: [Int32]
    /// The first of the up set, -1 for none.
    package var upPrimary: Int32
    /// The acting set.
    package var acting: [Int32]
    /// The first of the acting set, -1 for none.
    package var actingPrimary: Int32
}
