import ClusterMap
import Protocol
import Wire

/// Where OSDs have their stores, as they have reported it. Administrators need this for OSDs that are down.
extension MonitorRecords {
    static func locationKey(_ osd: OSDID) -> Bytes { Bytes("osd-place/\(osd.rawValue)") }

    /// The directory of an OSD on its machine, and the device.
    package func storeLocation(of osd: OSDID) -> StoreLocation? {
        guard let text = self[Self.locationKey(osd)].map({ String($0) }), let end = text.firstIndex(of: " ") else {
            return nil
        }
        return StoreLocation(directory: String(text[text.index(after: end)...]), device: String(text[..<end]))
    }
}

extension MapDraft {
    /// Records where an OSD has its store.
    package mutating func setStoreLocation(_ location: StoreLocation, of osd: OSDID) {
        if records.storeLocation(of: osd) != location {
            setRecord(MonitorRecords.locationKey(osd), to: Bytes("\(location.device) \(location.directory)"))
        }
    }
}

extension ClusterView {
    /// Where to look for an OSD, as text; empty if it is not known.
    func locationText(of osd: OSDID) -> String {
        guard let location = records.storeLocation(of: osd) else { return "" }
        let machine = map.osds[osd]?.machine.map { "on \($0) " } ?? ""
        return Text.clean(
            ", \(machine)in \(location.directory)" + (location.device.isEmpty ? "" : " (\(location.device))"))
    }

    /// OSDs whose directory has the name of another OSD on the same machine, so that an administrator may remove the
    /// wrong one.
    var misnamedDirectories: [String] {
        map.osdsInOrder.compactMap { id, record in
            guard let location = records.storeLocation(of: id),
                let name = location.directory.split(separator: "/").last,
                name.hasPrefix("osd."), let number = Int32(name.dropFirst(4)), number != id.rawValue,
                let machine = record.machine, map.osds[OSDID(number)]?.machine == machine
            else { return nil }
            return Text.clean("\(id) is in \(location.directory) on \(machine), which also has osd.\(number)")
        }
    }
}
