import ClusterMap
import Wire

/// One epoch that the monitors agree on, and the resulting map.
package struct MapLogEntry: Sendable {
    /// The encoded `OSDMap.Increment`; empty for the last epoch of a gap.
    package var increment: Bytes
    /// The resulting map. Everyone can compute it from the increment and the previous map.
    package var map: OSDMap
    /// False when all PGs stay as they are. An epoch that replaces a lost one may have moved them.
    package var mayMoveGroups: Bool
    /// Changes of records that only monitors see, which belong to this epoch.
    package var records: [RecordChange]
    /// The voting monitors from the next epoch on; nil if they do not change.
    package var monitors: [MonitorRecord]?

    package init(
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
    package var epoch: Epoch { map.epoch }
}
