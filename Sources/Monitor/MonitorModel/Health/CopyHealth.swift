import ClusterMap
import Wire

extension ClusterView {
    func checkDuplicateOSDs(_ add: AddCheck) {
        let found = duplicateOSDs.sorted { $0.key < $1.key }.compactMap { osd, location in
            map.osds[osd]?.endpoint.map { (osd: osd, place: location, known: $0) }
        }.filter { map.isUp($0.osd) && $0.place != $0.known }
        add(
            "OSD_COPY", .warning, "\(found.count) osd\(found.count == 1 ? " runs" : "s run") twice", found.count,
            found.map { osd, location, known in
                "\(osd) is up at \(known), and a process at \(location) has its disk, too. One of them is a copy: stop it. If the host's address has changed, wait"
            })
    }

    func checkHistories(_ add: AddCheck) {
        let found = records.divergedOSDs.filter { map.osds[$0.osd] != nil }
        add(
            "OSD_OTHER_HISTORY", .error,
            "\(found.count) osd\(found.count == 1 ? "" : "s") with epochs of another history", found.count,
            found.map { osd, epoch in
                """
                \(osd) knows another epoch \(epoch) than the monitors, which were rolled back to an older copy. It \
                keeps its data and does not serve
                """
            })
    }
}
