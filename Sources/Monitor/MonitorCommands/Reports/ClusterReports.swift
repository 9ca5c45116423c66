import Wire

/// The answer to `status`.
public struct ClusterStatus: Report, Hashable, Sendable {
    /// The monitors.
    public struct Monitors: Report, Hashable, Sendable {
        /// How many there are.
        public var numMons: Int
        /// Each of them.
        public var mons: [MonitorReport]
    }

    /// The cluster's id.
    public var fsid: String
    /// The checks.
    public var health: HealthReport
    /// The monitors.
    public var monmap: Monitors
    /// The OSDs.
    public var osdmap: OSDCounts
    /// Pools, PGs and usage.
    public var pgmap: PGCounts
    /// The gateways; absent from monitors of earlier releases.
    public var gateways: GatewayCounts?
}

/// A monitor.
public struct MonitorReport: Report, Hashable, Sendable {
    /// Its name.
    public var name: String
    /// Where it listens.
    public var addr: String
    /// Its position among the voting monitors. Earlier releases do not send this field and those that follow.
    public var rank: Int32?
    /// Whether it is connected and has all epochs.
    public var isHere: Bool?
    /// Whether it leads.
    public var leads: Bool?
}

/// The answer to `osd stat`.
public struct OSDCounts: Report, Hashable, Sendable {
    /// The map's epoch.
    public var epoch: UInt32
    /// OSDs in the map.
    public var numOsds: Int
    /// OSDs that are up.
    public var numUpOsds: Int
    /// OSDs that get data.
    public var numInOsds: Int
}

/// The answer to `pg stat`: pools, PGs and usage in numbers.
public struct PGCounts: Report, Hashable, Sendable {
    /// PGs in one state.
    public struct State: Codable, Hashable, Sendable {
        /// The state.
        public var stateName: String
        /// How many PGs are in it.
        public var count: Int
    }

    /// PGs that do not serve for one reason.
    public struct Waiting: Codable, Hashable, Sendable {
        /// The reason, as the end of a sentence that begins with the PG.
        public var reason: String
        /// How many PGs.
        public var count: Int
        /// The first of them.
        public var pgid: String
    }

    /// How many pools there are.
    public var numPools: Int
    /// How many PGs there are.
    public var numPgs: Int
    /// PGs by state, the most frequent first.
    public var pgsByState: [State]
    /// Why PGs do not serve.
    public var waiting: [Waiting]
    /// Bytes used on all OSDs that report.
    public var bytesUsed: UInt64
    /// Bytes free on all OSDs that report.
    public var bytesAvail: UInt64
    /// The size of all OSDs that report.
    public var bytesTotal: UInt64
    /// Objects and copies, and the progress of recovery. In JSON, its fields are at the same level as the others.
    public var data: DataReport
}

/// The answer to `pg dump`.
public struct PGDump: Report, Hashable, Sendable {
    /// One placement group.
    public struct Group: Codable, Hashable, Sendable {
        /// Its name.
        public var pgid: String
        /// The state in Ceph's words, or `unknown`.
        public var state: String
        /// The latest write that its primary reported, in the form epoch'counter.
        public var version: String
        /// The OSDs that CRUSH chose and that are up.
        public var up: [Int32]
        /// The OSDs that serve.
        public var acting: [Int32]
        /// The first of the acting set, -1 for none.
        public var actingPrimary: Int32
        /// The OSDs that it waits for.
        public var waitingFor: [Int32]
        /// Why it does not serve; absent when it does.
        public var reason: String?
        /// What its primary reports about its data; absent without a report.
        public var statSum: GroupData?
        /// The first of the up set, -1 for none. Earlier releases do not send this field and those that follow.
        public var upPrimary: Int32?
        /// When the latest scrubs ended, in ISO 8601.
        public var lastScrubStamp: String?
        public var lastDeepScrubStamp: String?
    }

    /// The map's epoch.
    public var epoch: UInt32
    /// All PGs in order.
    public var pgStats: [Group]
    /// Programs for Ceph wait until this is true.
    public var pgReady: Bool?
}

/// The answer to `osd map`.
public struct ObjectMapping: Report, Hashable, Sendable {
    /// The map's epoch.
    public var epoch: UInt32
    /// The pool's name.
    public var pool: Name
    /// The pool's number.
    public var poolId: Int64
    /// The object's name.
    public var objname: String
    /// Pool and hash of the object.
    public var rawPgid: String
    /// The placement group.
    public var pgid: String
    /// The OSDs that CRUSH chose and that are up.
    public var up: [Int32]
    /// The first of them, -1 for none.
    public var upPrimary: Int32
    /// The OSDs that serve.
    public var acting: [Int32]
    /// The first of them, -1 for none.
    public var actingPrimary: Int32
}
