import CRUSH
import ClusterMap
import Wire

/// Checks that the hosts of the CRUSH map are separate machines, because copies on different hosts should fail
/// independently.
extension ClusterView {
    func checkMachines(_ add: AddCheck) {
        var hosts: [OSDID: Bucket] = [:]
        for host in map.crush.buckets where host.type == map.crush.type(named: "host") {
            for osd in map.crush.osds(in: host) { hosts[osd] = host }
        }
        // On loopback, everything is on one machine, and administrators know that.
        var addresses: [String: [OSDID]] = [:]
        for (osd, record) in map.osdsInOrder where hosts[osd] != nil {
            if let location = record.endpoint, !location.isLoopback {
                addresses[location.host, default: []].append(osd)
            }
        }
        checkSharedMachines(addresses.filter { Set($0.value.map { hosts[$0]!.id }).count > 1 }, hosts, add)
        checkDuplicateHostNames(hosts, addresses, add)
    }

    /// Reports machines that have several copies of an object, although the rule puts them on different hosts.
    private func checkSharedMachines(_ shared: [String: [OSDID]], _ hosts: [OSDID: Bucket], _ add: AddCheck) {
        guard !shared.isEmpty else { return }
        var machines: [OSDID: String] = [:]
        for (address, osds) in shared { for osd in osds { machines[osd] = address } }
        var pgs = 0
        var affected: Set<String> = []
        for pool in map.poolsInOrder where !map.crush.isOverOSDs(RuleID(pool.rule)) && !map.allowsShardsOnSameHost(pool)
        {
            for state in states(of: pool) {
                let locations = state.pg.placement.up.compactMap { machines[$0] }
                let several = locations.filter { location in locations.count { $0 == location } > 1 }
                if !several.isEmpty { pgs += 1 }
                affected.formUnion(several)
            }
        }
        let lines = affected.sorted().map { address in
            let osds = (shared[address] ?? []).map { "\($0) of host \(hosts[$0]?.name ?? "")" }
            return "the machine at \(address) has \(osds.joined(separator: ", "))"
        }
        add(
            "OSD_SHARED_MACHINE", .warning, "\(pgs) pgs have several copies on one machine", affected.count, lines)
    }

    /// Reports CRUSH hosts that consist of several machines. Only one of these machines can hold a copy of an object,
    /// so much of their space cannot be used.
    private func checkDuplicateHostNames(_ hosts: [OSDID: Bucket], _ addresses: [String: [OSDID]], _ add: AddCheck) {
        var locations: [String: Set<String>] = [:]
        for (address, osds) in addresses {
            for osd in osds where map.isUp(osd) {
                guard let machine = map.osds[osd]?.machine else { continue }
                locations["\(machine) in host \(hosts[osd]?.name ?? "")", default: []].insert(address)
            }
        }
        let several = locations.filter { $0.value.count > 1 }.sorted { $0.key < $1.key }
        add(
            "HOST_NAME_SHARED", .warning, "\(several.count) names are used by several machines", several.count,
            several.map { Text.clean("machines called \($0.key) are at \($0.value.sorted().joined(separator: ", "))") })
    }
}
