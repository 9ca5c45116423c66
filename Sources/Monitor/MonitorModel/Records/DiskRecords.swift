import ClusterMap
import Protocol
import Wire

/// The damaged copies of an OSD that were replaced, since the count was last cleared.
package struct RepairCount: Hashable {
    package var total: UInt64 = 0
    /// The incarnation that reported last, and the repair count that it reported.
    fileprivate var incarnation: UInt64 = 0
    fileprivate var inIncarnation: UInt64 = 0

    /// The count after a report of an incarnation.
    package func adding(_ repairs: UInt64, inIncarnation run: UInt64) -> RepairCount {
        let known = run == incarnation ? inIncarnation : 0
        return repairs > known
            ? RepairCount(total: total &+ (repairs - known), incarnation: run, inIncarnation: repairs) : self
    }
}

/// What OSDs have reported about their disks. It is kept when an OSD stops or is marked out.
extension MonitorRecords {
    static func diskFaultKey(_ osd: OSDID) -> Bytes { Bytes("osd-disk/\(osd.rawValue)") }
    static func repairCountKey(_ osd: OSDID) -> Bytes { Bytes("osd-repairs/\(osd.rawValue)") }

    /// Nil once the OSD serves again.
    package func diskFault(of osd: OSDID) -> DiskFault? {
        self[Self.diskFaultKey(osd)].flatMap { DiskFault(text: String($0)) }
    }

    package func repairs(of osd: OSDID) -> RepairCount {
        let numbers =
            self[Self.repairCountKey(osd)].map { String($0).split(separator: " ").compactMap { UInt64($0) } } ?? []
        guard numbers.count >= 3 else { return RepairCount() }
        return RepairCount(total: numbers[0], incarnation: numbers[1], inIncarnation: numbers[2])
    }

    /// A human-readable name for an OSD's disk: its device, or else its directory.
    package func disk(of osd: OSDID) -> String {
        guard let location = storeLocation(of: osd) else { return "disk" }
        return Text.clean(location.device.isEmpty ? "disk under \(location.directory)" : "disk \(location.devicePath)")
    }

    /// A human-readable description of an OSD's disk fault.
    package func diskProblem(of osd: OSDID) -> String? {
        diskFault(of: osd).map { "its \(disk(of: osd)) \(Text.clean($0.text))" }
    }
}

extension StoreLocation {
    /// The device's path, as commands take it.
    package var devicePath: String { device.hasPrefix("/") ? device : "/dev/\(device)" }
}

extension MapDraft {
    package mutating func setDiskFault(of osd: OSDID, to fault: DiskFault?) {
        guard records.diskFault(of: osd) != fault else { return }
        setRecord(MonitorRecords.diskFaultKey(osd), to: fault.map { Bytes($0.text) })
    }

    package mutating func setRepairs(of osd: OSDID, to count: RepairCount) {
        guard records.repairs(of: osd) != count else { return }
        setRecord(
            MonitorRecords.repairCountKey(osd), to: Bytes("\(count.total) \(count.incarnation) \(count.inIncarnation)"))
    }
}
