import ClusterMap
import Wire

/// When the state of OSDs last changed. Maps have only epochs, and no times.
extension MonitorRecords {
    /// What can change.
    package enum OSDChange: String, CaseIterable {
        /// An OSD went up or down.
        case up
        /// An OSD was marked in or out.
        case `in`

        fileprivate var key: Bytes { Bytes("time/\(rawValue)") }

        fileprivate func isSame(_ one: OSDRecord?, _ other: OSDRecord?) -> Bool {
            switch self {
            case .up: one?.isUp == other?.isUp
            case .in: one?.isIn == other?.isIn
            }
        }
    }

    /// The time in seconds since 1970; 0 if it has not happened since the monitors record it.
    package func time(of change: OSDChange) -> UInt64 { self[change.key].flatMap { UInt64(String($0)) } ?? 0 }
}

extension MapDraft {
    /// Records the time if the state of an OSD differs from the previous map.
    package mutating func recordTime(changesSince before: OSDMap, at seconds: UInt64) {
        for change in MonitorRecords.OSDChange.allCases {
            // This happens with every epoch, and there may be thousands of OSDs.
            guard
                map.osds.contains(where: { !change.isSame(before.osds[$0.key], $0.value) })
                    || before.osds.keys.contains(where: { map.osds[$0] == nil })
            else { continue }
            setRecord(change.key, to: Bytes("\(seconds)"))
        }
    }
}
