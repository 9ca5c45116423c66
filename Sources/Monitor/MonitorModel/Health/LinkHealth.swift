import ClusterMap
import ClusterState
import Protocol
import Wire

/// Shows the faults in the `LinkTable`.
struct LinkHealth {
    private let view: ClusterView
    private var map: OSDMap { view.map }
    private var links: LinkTable { view.watch.links }

    init(_ view: ClusterView) { self.view = view }

    /// A shorter fault may be the failure of an OSD, before it is marked down. An OSD that runs is heard in this time.
    private static let lastingMilliseconds: UInt64 = 5000

    private func isRunning(_ osd: OSDID) -> Bool {
        isHeard(osd) && map.osds[osd]?.isKnownDead == false
    }

    /// Also true for the next process of an OSD that has ended, if it reports faults before its boot.
    private func isHeard(_ osd: OSDID) -> Bool {
        links.lastHeard[osd].map { view.nowMilliseconds < $0 + Self.lastingMilliseconds } == true
    }

    func check(_ add: ClusterView.AddCheck) {
        let findings = probeFindings + peerFindings + clientFindings, count = Set(findings.map(\.osd)).count
        add("OSD_NETWORK_FAULT", .warning, "the network to \(count) osd(s) is faulty", count, findings.map(\.line))
    }

    private var probeFindings: [(osd: OSDID, line: String)] {
        var probers: [LinkFault: [OSDID]] = [:]
        for (id, record) in map.osdsInOrder where record.isUp {
            for fault in links.probeFaults(of: id) where map.isUp(fault.osd) || fault.passesSmallPackets {
                probers[fault, default: []].append(id)
            }
        }
        return probers.map { fault, probers in
            let record = map.osds[fault.osd]
            let address = (fault.isOnClusterNetwork ? record?.clusterEndpoint : record?.endpoint).map { "\($0)" } ?? ""
            let location = "\(fault.osd) at \(address) (\(fault.isOnClusterNetwork ? "cluster" : "public") network)"
            let names = probers.prefix(3).map(\.description).joined(separator: ", ")
            let line =
                fault.passesSmallPackets
                ? "\(location) exchanges no large packets with \(names): give all hosts and switches the same MTU"
                : "\(location) cannot be reached from \(names): check the link, and this port in the firewalls"
            return (osd: fault.osd, line: line)
        }.sorted { $0.line < $1.line }
    }

    private var peerFindings: [(osd: OSDID, line: String)] {
        let faults = links.faults(now: view.nowMilliseconds).filter {
            isHeard($0.link.from) && isRunning($0.link.to)
                && (!map.isUp($0.link.from) || $0.duration >= Self.lastingMilliseconds)
        }
        return Dictionary(grouping: faults, by: \.link.from).sorted { $0.key < $1.key }.map { osd, faults in
            let advice =
                faults.allSatisfy { $0.link.symptom == .noHeartbeats }
                ? "check the link, the firewalls and the MTU"
                : "check the link, the firewalls and for duplicate addresses"
            return (osd, "\(osd)\(view.locationText(of: osd)): \(faults.description(for: osd)): \(advice)")
        }
    }

    private var clientFindings: [(osd: OSDID, line: String)] {
        var clients: [OSDID: Set<String>] = [:]
        for client in links.clientFaults {
            for (osd, since) in client.osds where map.isUp(osd) && isRunning(osd) {
                if map.osds[osd]?.isAvoided == true || view.nowMilliseconds - since >= Self.lastingMilliseconds {
                    clients[osd, default: []].insert(client.name)
                }
            }
        }
        return clients.sorted { $0.key < $1.key }.map { osd, names in
            let address = map.osds[osd]?.endpoint.map { " at \($0)" } ?? ""
            let effect = map.osds[osd]?.isAvoided == true ? ", so other OSDs are primary for it" : ""
            return (
                osd,
                "\(osd)\(address) cannot be reached from \(names.sorted().prefix(3).joined(separator: ", "))\(effect): "
                    + "check the link, and this port in the firewalls"
            )
        }
    }

    /// Explains why an OSD is down although the monitors hear it; nil if they do not.
    func networkProblem(of osd: OSDID, _ record: OSDRecord) -> String? {
        guard isRunning(osd), let address = record.clusterEndpoint ?? record.endpoint,
            view.isConnected(OSDIncarnation(id: osd, incarnation: record.incarnation))
        else { return nil }
        if record.slowStage == .setAside { return "it runs, but is set aside: see OSD_SLOW" }
        let network = record.clusterEndpoint == nil ? "public" : "cluster"
        return "it is connected to the monitors, and rejoins when it and its peers get heartbeats over the \(network) "
            + "network (\(address))"
    }
}
