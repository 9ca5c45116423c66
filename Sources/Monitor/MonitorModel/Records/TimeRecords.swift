import ClusterMap
import Wire

/// When the state of OSDs changed last. Maps have epochs, and no times.
extension MonitorRecords {
    /// What can change.
    package enum Happening: String, CaseIterable {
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
    package func time(of happening: Happening) -> UInt64 { self[happening.key].flatMap { UInt64(String($0)) } ?? 0 }
}

extension MapDraft {
    /// Records the time if the state of an OSD differs from the previous map.
    package mutating func note(changesSince before: OSDMap, at seconds: UInt64) {
        for happening in MonitorRecords.Happening.allCases {
            // This happens with every epoch, and there may be thousands of OSDs.
            guard
                map.osds.contains(where: { !happening.isSame(before.osds[$0.key], $0.value) })
                    || before.osds.keys.contains(where: { map.osds[$0] == nil })
            else { continue }
            setRecord(happening.key, to: Bytes("\(seconds)"))
        }
    }
}
