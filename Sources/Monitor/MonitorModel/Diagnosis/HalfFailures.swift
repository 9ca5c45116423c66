import ClusterMap
import Protocol
import Wire

/// Finds the faults of parts that still run: broken links, and slow disks and links.
struct HalfFailures {
    private let view: ClusterView
    private let parts: FailedParts

    init(_ view: ClusterView, _ parts: FailedParts) { (self.view, self.parts) = (view, parts) }

    /// Each end of a broken link blames the other. The cause is the host that all faults have in common.
    var network: Cause? {
        let health = LinkHealth(view), dead = Set(parts.downHosts.flatMap(\.osds))
        let findings = health.findings.filter {
            !dead.contains($0.osd) && !($0.peers.allSatisfy(dead.contains) && !$0.peers.isEmpty)
        }
        let cutOff = view.map.osdsInOrder.filter { id, record in
            !record.isUp && record.slowStage != .setAside && view.records.diskFault(of: id) == nil
                && health.runsWhileDown(id, record)
        }.map(\.id)
        let osds = Set(findings.map(\.osd) + cutOff).sorted()
        guard !osds.isEmpty else { return nil }
        let ends = findings.flatMap { finding in finding.peers.map { Set([finding.osd, $0].compactMap(parts.host)) } }
        let common = ends.dropFirst().reduce(ends.first ?? []) { $0.intersection($1) }.sorted()
        let hosts = common.isEmpty ? Set((cutOff.isEmpty ? osds : cutOff).compactMap(parts.host)).sorted() : common
        let names = hosts.isEmpty ? Wording.list(osds) : Wording.named("host", hosts)
        let isOfClients = ends.isEmpty && cutOff.isEmpty
        let place =
            common.count == 2
            ? "between \(Wording.list(common))" : isOfClients ? "from clients to \(names)" : "of \(names)"
        // A wrong MTU is the most exact finding, because it also explains missing heartbeats.
        let example = findings.first { $0.advice.hasSuffix("same MTU") } ?? findings.first
        let own = view.map.osdsInOrder.map(\.id).filter { parts.host(of: $0).map(hosts.contains) ?? false }
        return Cause(
            text: "the network \(place) is faulty" + (example.map { " (\($0.symptom))" } ?? ""),
            remedy: Wording.sentence(example?.advice ?? "check the link, the firewalls and the MTU"),
            subjects: (own.isEmpty ? osds : own).map(\.description),
            checks: ["OSD_NETWORK_FAULT"] + (cutOff.isEmpty ? [] : ["OSD_DOWN", "OSD_DISK_DOWN"]),
            since: cutOff.compactMap(view.records.downTime).min(), delaysRequests: true)
    }

    /// Other faults make healthy OSDs look slow. So beside those, only OSDs count that the monitors have demoted.
    func slowness(_ findings: Findings, besideOthers: Bool) -> [Cause] {
        let lines = SlowOSDHealth(view).lines.filter { osd, _ in
            view.records.diskFault(of: osd) == nil && (!besideOthers || view.map.osds[osd]?.slowStage != nil)
        }
        var causes: [Cause] = []
        if case let osds = lines.keys.sorted(), let first = osds.first {
            let aside = osds.filter { !view.map.isUp($0) }
            causes.append(
                Cause(
                    text: "\(Wording.list(osds.map(parts.name))) \(osds.count == 1 ? "is" : "are") slow",
                    remedy: Wording.sentence(lines[first] ?? "") + " Repair the disk or the link, or lower the load.",
                    subjects: osds.map(\.description) + aside.map { "speed of \($0)" },
                    checks: ["OSD_SLOW"] + (aside.isEmpty ? [] : ["OSD_DOWN"]),
                    since: aside.compactMap(view.records.downTime).min(), delaysRequests: aside.count < osds.count))
        }
        for name in ["OSD_SLOW_LINK", "OSD_SLOW_PING_TIME_BACK"] where !besideOthers && causes.isEmpty {
            guard let line = findings[name]?.detail.first?.message else { continue }
            causes.append(
                Cause(
                    text: line, remedy: findings.remedy(for: name), subjects: [], checks: [name], delaysRequests: true))
        }
        return causes
    }
}
