import CRUSH
import ClusterMap
import Wire

extension MonitorRecords {
    private static let keptIn = "noout/"
    package static func noOutKey(_ name: String) -> Bytes { Bytes(keptIn + name) }

    /// The names that were given to `osd add-noout`.
    package var keptIn: [String] { withPrefix(Bytes(Self.keptIn)).map { String($0.key) } }

    /// Whether an OSD stays in while it is down.
    package func hasNoOutFlag(_ osd: OSDID, _ map: OSDMap) -> Bool {
        keptIn.contains { map.osds(called: $0)?.contains(osd) == true }
    }
}

extension OSDMap {
    /// The OSDs that a name refers to: one OSD, those in a bucket, or those of a class. Nil if it is none of these.
    package func osds(called name: String) -> Set<OSDID>? {
        if let item = crush.item(named: name) { return crush.osds(below: item) }
        let members = crush.devices.filter { $0.deviceClass == name }.map(\.id)
        return members.isEmpty ? nil : Set(members)
    }
}

extension MapDraft {
    /// Moves a bucket's `noout` flag to its new name.
    package mutating func renameNoOut(_ name: String, to other: String) {
        guard records[MonitorRecords.noOutKey(name)] != nil else { return }
        setRecord(MonitorRecords.noOutKey(name), to: nil)
        setRecord(MonitorRecords.noOutKey(other), to: .empty)
    }
}

extension ClusterView {
    /// Reminds administrators of a `noout` that they may have forgotten.
    func checkNoOut(_ add: AddCheck) {
        let names = records.keptIn
        add(
            "OSD_FLAGS", .warning, "\(names.count) OSDs or CRUSH nodes or device classes have noout set", names.count,
            names.map { "\($0) has flags noout: `nacre osd unset-group noout \($0)` ends that" },
            for: names.filling("NAME"))
    }
}
