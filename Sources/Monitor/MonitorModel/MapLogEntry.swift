import ClusterMap
import Wire

/// One epoch that the monitors agree on, and the resulting map.
public struct MapLogEntry: Sendable {
    /// The encoded `OSDMap.Increment`.
    public var increment: Bytes
    /// The resulting map. Everyone can compute it from the increment and the previous map.
    public var map: OSDMap
    /// False when all PGs stay as they are. An epoch that replaces a lost one may have moved them.
    public var mayMoveGroups: Bool
    /// Changes of records that only monitors see, which belong to this epoch.
    public var records: [RecordChange]
    /// The voting monitors from the next epoch on; nil if they do not change.
    public var monitors: [MonitorRecord]?

    public init(
        increment: Bytes, map: OSDMap, mayMoveGroups: Bool, records: [RecordChange] = [],
        monitors: [MonitorRecord]? = nil
    ) {
        self.monitors = monitors
        self.increment = increment
        self.map = map
        self.mayMoveGroups = mayMoveGroups
        self.records = records
    }

    /// The epoch of the resulting map.
    public var epoch: Epoch { map.epoch }
}
