import Authentication
import CRUSH
import ClusterMap
import Wire

/// The daemons on each host. OSDs are matched by the CRUSH hierarchy, monitors by record, name or address, and the
/// gateway by its key.
package struct HostTable {
    package struct Host {
        package var name: String
        var bucket: Bucket?
        package var osds: [OSDID] = []
        package var monitors: [QuorumMember] = []
        /// The key of the gateway that `nacre up` runs there.
        package var gateway: EntityName?
        /// The addresses of the host's OSDs.
        fileprivate var addresses: Set<String> = []
        /// The last addresses of the host's down OSDs.
        fileprivate var formerAddresses: Set<String> = []

        /// Whether a machine of this name is this host.
        fileprivate func matchesMachineName(_ machine: String) -> Bool {
            // One of the two names may include a domain.
            name == machine || machine.hasPrefix(name + ".") || name.hasPrefix(machine + ".")
        }
    }

    /// Sorted by name.
    package private(set) var hosts: [Host] = []

    /// The prefix of the keys that `nacre up` makes for gateways. The name of the machine follows it.
    package static let gatewayPrefix = "client.nbd."
    package static let monitorPrefix = "mon."

    package init(_ view: ClusterView) { self.init(view.map, view.records, view.quorum) }

    init(_ map: OSDMap, _ records: MonitorRecords, _ quorum: [QuorumMember]) {
        for bucket in map.crush.buckets where bucket.type == map.crush.type(named: "host") {
            var host = Host(name: bucket.name, bucket: bucket)
            host.osds = map.crush.osds(in: bucket).filter { map.osds[$0] != nil }.sorted()
            for osd in host.osds {
                guard let address = map.osds[osd]?.endpoint?.host else { continue }
                if map.isUp(osd) { host.addresses.insert(address) } else { host.formerAddresses.insert(address) }
            }
            hosts.append(host)
        }
        let gateways = records.entities.map(\.name).filter { $0.text.hasPrefix(Self.gatewayPrefix) }
        var others: [(machine: String, name: EntityName)] = []
        for name in gateways {
            let machine = String(name.text.dropFirst(Self.gatewayPrefix.count))
            guard let position = hosts.firstIndex(where: { $0.name == machine }) else {
                others.append((machine, name))
                continue
            }
            hosts[position].gateway = name
        }
        for (machine, name) in others {
            let free = hosts.indices.filter { hosts[$0].gateway == nil }
            let position =
                free.first { hosts[$0].osds.contains { map.osds[$0]?.machine == machine } }
                ?? free.first { hosts[$0].matchesMachineName(machine) }
            if let position {
                hosts[position].gateway = name
            } else {
                hosts.append(Host(name: machine, gateway: name))
            }
        }
        // A removed monitor that still runs is heard for a moment whenever it tries to connect.
        for member in quorum where member.isMember || member.isReady && records.mayVote(member.monitor.name) {
            let address = member.monitor.endpoint.host
            var near = hosts.indices.filter { hosts[$0].addresses.contains(address) }
            // The whole host may be down, so try the last known addresses. This applies only if no running host has the
            // address.
            if near.isEmpty { near = hosts.indices.filter { hosts[$0].formerAddresses.contains(address) } }
            let recorded = records.host(ofMonitor: member.monitor.name)
            let position =
                hosts.firstIndex { $0.name == recorded && $0.bucket != nil } ?? hosts.firstIndex {
                    $0.name == member.monitor.name
                } ?? (near.count == 1 ? near[0] : nil)
            hosts[position ?? self.hostIndex(ofMachine: member.monitor.name)].monitors.append(member)
        }
        hosts.sort { $0.name < $1.name }
    }

    /// The index of the host of a machine. A missing host is added.
    private mutating func hostIndex(ofMachine machine: String) -> Int {
        let exact = hosts.firstIndex { $0.name == machine }
        if let position = exact ?? hosts.firstIndex(where: { $0.matchesMachineName(machine) }) { return position }
        hosts.append(Host(name: machine))
        return hosts.count - 1
    }

    /// The hosts below a bucket.
    package func hosts(in bucket: ItemID, _ crush: CRUSHMap) -> [Host] {
        hosts.filter { $0.bucket.map { crush.ancestors(of: $0.id).map(\.id).contains(bucket) } ?? false }
    }

    /// The host with this name.
    package subscript(name: String) -> Host? { hosts.first { $0.name == name } }
}
