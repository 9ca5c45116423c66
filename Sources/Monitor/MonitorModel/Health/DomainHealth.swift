import CRUSH
import ClusterMap
import Wire

/// Checks the parts of a cluster that fail as a whole: hosts, and disks with several OSDs.
extension ClusterView {
    func checkDomains(_ add: AddCheck) {
        // With a single host, copies on other hosts are not expected.
        if let hosts, hosts.names.count > 1 {
            checkCopies(hosts, "TOO_FEW_HOSTS", "all copies of an object may lie on one host", add)
        }
        checkCopies(disks, "TOO_FEW_DISKS", "several copies of an object may lie on one disk", add)
        checkDisks(add)
    }

    /// Warns if the copies of an object may be lost together.
    private func checkCopies(_ domains: CandidateFailureDomains?, _ name: String, _ message: String, _ add: AddCheck) {
        guard let domains, !domains.names.isEmpty, domains.copies > 1, !domains.areSufficient else { return }
        let count = "\(domains.names.count) \(domains.kind)\(domains.names.count == 1 ? "" : "s")"
        let isShort = domains.names.count < domains.copies
        let reason =
            isShort ? "\(count) for \(domains.copies) copies" : "the smaller ones of \(count) have too little space"
        add(name, .warning, "\(message): \(reason)", 1, domains.names.map { "\(domains.kind) \($0)" })
    }

    /// Reports disks whose OSDs are all down. If nothing else runs on the host, the cause is not the disk.
    private func checkDisks(_ add: AddCheck) {
        guard let type = map.crush.diskType else { return }
        var lines: [String] = []
        var count = 0
        for host in map.crush.buckets where host.type != type && map.crush.osds(in: host).contains(where: map.isUp) {
            for disk in host.items.lazy.compactMap({ map.crush.bucket($0.id) }) where disk.type == type {
                let osds = map.crush.osds(in: disk).sorted().filter { map.osds[$0]?.isIn == true }
                guard osds.count > 1, !osds.contains(where: map.isUp) else { continue }
                count += osds.count
                let names = osds.map(\.description).joined(separator: ", ")
                lines.append("disk \(disk.name) is down with \(names)" + locationText(of: osds[0]))
            }
        }
        add(
            "OSD_DISK_DOWN", .warning, "\(lines.count) \(lines.count == 1 ? "disk" : "disks") (\(count) osds) down",
            lines.count, lines)
    }
}
