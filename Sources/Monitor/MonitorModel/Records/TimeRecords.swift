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

    fileprivate static func downTimeKey(_ osd: OSDID) -> Bytes { Bytes("time/down/\(osd.rawValue)") }

    /// Nil for an OSD that is up, or that went down below level 12.
    package func downTime(of osd: OSDID) -> UInt64? { self[Self.downTimeKey(osd)].flatMap { UInt64(String($0)) } }
}

extension ClusterView {
    /// For how long an OSD has been down at least; nil if that is unknown.
    func millisecondsDown(_ osd: OSDID) -> UInt64? {
        let recorded = records.downTime(of: osd).flatMap {
            $0 > wallSeconds ? nil : (max(wallSeconds - $0, 1) - 1) * 1000
        }
        return [recorded, watch.downSince[osd].map { nowMilliseconds - $0 }].compactMap(\.self).max()
    }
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
            if change == .up, map.supports(.downTimes) { recordDownTimes(since: before, at: seconds) }
        }
    }

    private mutating func recordDownTimes(since before: OSDMap, at seconds: UInt64) {
        for (osd, former) in before.osdsInOrder where former.isUp != map.osds[osd]?.isUp {
            let key = MonitorRecords.downTimeKey(osd)
            if map.osds[osd]?.isUp == false {
                setRecord(key, to: Bytes("\(seconds)"))
            } else if records[key] != nil {
                setRecord(key, to: nil)
            }
        }
    }
}
