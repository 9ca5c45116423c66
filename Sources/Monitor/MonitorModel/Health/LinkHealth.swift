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
    private static let portAdvice = "check the link, and this port in the firewalls"

    /// A fault between an OSD and its peers. A fault that clients report has no peers.
    struct Finding {
        let osd: OSDID
        var peers: [OSDID] = []
        let symptom: String
        let advice: String

        var line: String { "\(symptom): \(advice)" }
    }

    var findings: [Finding] { probeFindings + peerFindings + clientFindings }

    private func isRunning(_ osd: OSDID) -> Bool {
        isHeard(osd) && map.osds[osd]?.isKnownDead == false
    }

    /// Also true for the next process of an OSD that has ended, if it reports faults before its boot.
    private func isHeard(_ osd: OSDID) -> Bool {
        links.lastHeard[osd].map { view.nowMilliseconds < $0 + Self.lastingMilliseconds } == true
    }

    func check(_ add: AddCheck) {
        let findings = findings, count = Set(findings.map(\.osd)).count
        add("OSD_NETWORK_FAULT", .warning, "the network to \(count) osd(s) is faulty", count, findings.map(\.line))
    }

    private var probeFindings: [Finding] {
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
            let (symptom, advice) =
                fault.passesSmallPackets
                ? ("exchanges no large packets with", "give all hosts and switches the same MTU")
                : ("cannot be reached from", Self.portAdvice)
            return Finding(osd: fault.osd, peers: probers, symptom: "\(location) \(symptom) \(names)", advice: advice)
        }.sorted { $0.line < $1.line }
    }

    private var peerFindings: [Finding] {
        let faults = links.faults(now: view.nowMilliseconds).filter {
            isHeard($0.link.from) && isRunning($0.link.to)
                && (!map.isUp($0.link.from) || $0.duration >= Self.lastingMilliseconds)
        }
        return Dictionary(grouping: faults, by: \.link.from).sorted { $0.key < $1.key }.map { osd, faults in
            let advice =
                faults.allSatisfy { $0.link.symptom == .noHeartbeats }
                ? "check the link, the firewalls and the MTU"
                : "check the link, the firewalls and for duplicate addresses"
            return Finding(
                osd: osd, peers: faults.map(\.link.to),
                symptom: "\(osd)\(view.locationText(of: osd)): \(faults.description(for: osd))", advice: advice)
        }
    }

    private var clientFindings: [Finding] {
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
            let clients = names.sorted().prefix(3).joined(separator: ", ")
            return Finding(
                osd: osd, symptom: "\(osd)\(address) cannot be reached from \(clients)\(effect)",
                advice: Self.portAdvice)
        }
    }

    /// True if the monitors hear an OSD that is down. The session of a host without power stays open for a while, so
    /// only what has arrived since it went down counts.
    func runsWhileDown(_ osd: OSDID, _ record: OSDRecord) -> Bool {
        isRunning(osd) && view.nowMilliseconds - (links.lastHeard[osd] ?? 0) < view.millisecondsDown(osd) ?? .max
            && view.isConnected(OSDIncarnation(id: osd, incarnation: record.incarnation))
    }

    /// Explains why an OSD is down although the monitors hear it; nil if they do not.
    func networkProblem(of osd: OSDID, _ record: OSDRecord) -> String? {
        guard runsWhileDown(osd, record), let address = record.clusterEndpoint ?? record.endpoint else { return nil }
        if record.slowStage == .setAside { return "it runs, but is set aside: see OSD_SLOW" }
        let network = record.clusterEndpoint == nil ? "public" : "cluster"
        return "it is connected to the monitors, and rejoins when it and its peers get heartbeats over the \(network) "
            + "network (\(address))"
    }
}
