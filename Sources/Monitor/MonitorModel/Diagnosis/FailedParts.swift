import ClusterMap
import Protocol
import Wire

/// Finds out which hosts, disks and OSDs have failed. A host that is down stands for all its daemons.
struct FailedParts {
    private let view: ClusterView
    private let hostNames: [OSDID: String]
    /// The hosts of which the monitors hear nothing.
    let downHosts: [HostTable.Host]
    /// The gateways of each of them.
    private let gateways: [String: [String]]
    /// Those hosts, and others whose OSDs are all down without a known cause. The monitors may still hear these.
    let unreachableHosts: [String]

    init(_ view: ClusterView) {
        let hosts = HostTable(view).hosts, all = view.records.gateways
        self.view = view
        hostNames = Dictionary(hosts.flatMap { host in host.osds.map { ($0, host.name) } }) { first, _ in first }
        let silent = hosts.filter { Self.isSilent($0, view) }.map { host in
            let machines = Set([host.name] + host.osds.compactMap { view.map.osds[$0]?.machine })
            let own = all.filter { name, record in
                record.entity == host.gateway?.text || machines.contains(String(name.prefix { $0 != ":" }))
            }
            return (host: host, gateways: own.map(\.name))
        }
        let down = silent.filter { Self.isDown($0.host, gateways: $0.gateways, view) }
        downHosts = down.map(\.host)
        gateways = Dictionary(down.map { ($0.host.name, $0.gateways) }) { first, _ in first }
        unreachableHosts = hosts.filter { host in
            down.contains { $0.host.name == host.name } || Self.mayBeCutOff(host, view)
        }.map(\.name)
    }

    private static func mayBeCutOff(_ host: HostTable.Host, _ view: ClusterView) -> Bool {
        !host.osds.contains(where: view.map.isUp)
            && host.osds.contains { osd in
                guard let record = view.map.osds[osd], record.downAt != .none else { return false }
                return !record.isKnownDead && record.slowStage != .setAside && view.records.diskFault(of: osd) == nil
            }
    }

    private static func isSilent(_ host: HostTable.Host, _ view: ClusterView) -> Bool {
        let records = host.osds.compactMap { osd in view.map.osds[osd].map { (osd, $0) } }
        return records.contains { $1.downAt != .none } && !host.monitors.contains { $0.isReady || $0.isCutOff }
            && !records.contains { $1.isUp || LinkHealth(view).runsWhileDown($0, $1) }
    }

    /// The kernel of a host refuses connections to an OSD that has ended, and an OSD reports the fault of its disk. So
    /// if a host has only one daemon, these show that it runs.
    private static func isDown(_ host: HostTable.Host, gateways: [String], _ view: ClusterView) -> Bool {
        let ended = host.osds.filter { view.map.osds[$0]?.isKnownDead == true }
        // The session of a gateway outlives its host by up to a minute.
        let sinceFailure =
            ended.isEmpty || !host.monitors.isEmpty ? host.osds.compactMap(view.millisecondsDown).min() : nil
        let isHeard = gateways.contains { view.gateways.wasHeard($0, within: min(sinceFailure ?? .max, 12_000)) }
        guard host.monitors.isEmpty, gateways.isEmpty else { return !isHeard }
        return !host.osds.allSatisfy { view.records.diskFault(of: $0) != nil } && (host.osds.count > 1 || ended.isEmpty)
    }

    func host(of osd: OSDID) -> String? { hostNames[osd] ?? view.map.osds[osd]?.machine }

    /// `osd.3 on store2`.
    func name(of osd: OSDID) -> String { "\(osd)" + (host(of: osd).map { " on \(Text.short($0))" } ?? "") }

    var gatewaysOfDownHosts: [String] { downHosts.flatMap { gateways[$0.name] ?? [] } }

    /// The causes among the OSDs that are down, the simplest to mend first. One that is out counts only if it is among
    /// the `needed`, or if its disk has failed.
    func causes(needed: Set<OSDID>) -> [Cause] {
        let hosts = downHosts.filter { host in
            !host.monitors.isEmpty || gateways[host.name]?.isEmpty == false
                || host.osds.contains { view.map.osds[$0]?.isIn == true || needed.contains($0) }
        }
        let covered = Set(hosts.flatMap(\.osds)), diverged = Set(view.records.divergedOSDs.map(\.osd))
        let faulty = view.map.osdsInOrder.map(\.id).filter { view.records.diskFault(of: $0) != nil }
        let stopped = view.map.osdsInOrder.filter { id, record in
            !record.isUp && (record.isIn || needed.contains(id)) && !covered.contains(id) && !faulty.contains(id)
                && !LinkHealth(view).runsWhileDown(id, record)
        }.map(\.id)
        return [
            cause(ofHosts: hosts), cause(ofStopped: stopped.filter { !diverged.contains($0) }),
            cause(ofDisks: faulty.filter { view.records.diskFault(of: $0)?.kind == .hangs }, .hangs),
            cause(ofDisks: faulty.filter { view.records.diskFault(of: $0)?.kind == .failed }, .failed),
            cause(ofDiverged: stopped.filter(diverged.contains)),
        ].compactMap(\.self)
    }

    private func since(_ osds: [OSDID]) -> UInt64? { osds.compactMap(view.records.downTime).min() }

    private func cause(ofHosts hosts: [HostTable.Host]) -> Cause? {
        guard !hosts.isEmpty else { return nil }
        let (names, osds) = (hosts.map(\.name), hosts.flatMap(\.osds))
        let kept = view.records.keptIn
        let isPlanned = hosts.allSatisfy { kept.contains($0.name) || $0.osds.contains(where: view.isUnderMaintenance) }
        return Cause(
            text: "\(Wording.named("host", names)) \(names.count == 1 ? "is" : "are") down"
                + (isPlanned ? " for maintenance" : ""),
            remedy: "Start \(Wording.list(names)), or repair \(names.count == 1 ? "its" : "their") network.",
            subjects: osds.map(\.description) + hosts.flatMap(\.monitors).map { "mon.\($0.monitor.name)" }
                + names.flatMap { gateways[$0] ?? [] }.map { "gateway \($0)" },
            checks: ["OSD_DOWN", "OSD_DISK_DOWN"] + (hosts.contains { !$0.monitors.isEmpty } ? ["MON_DOWN"] : [])
                + (names.contains { gateways[$0]?.isEmpty == false } ? ["GATEWAY_DOWN"] : []),
            since: since(osds))
    }

    private func cause(ofStopped osds: [OSDID]) -> Cause? {
        guard !osds.isEmpty else { return nil }
        let isOne = osds.count == 1, hosts = Set(osds.compactMap(host)).sorted()
        let location = hosts.isEmpty ? "" : " on \(Wording.list(hosts))"
        let isNew = osds.allSatisfy { view.map.osds[$0]?.downAt == Epoch.none }
        return Cause(
            text: "\(Wording.list(osds))\(location) "
                + (isNew ? "\(isOne ? "has" : "have") not started yet" : "\(isOne ? "is" : "are") down"),
            remedy: "Start \(Wording.list(osds)); `journalctl -u 'nacre*'`\(location) shows why "
                + (isOne ? "it does not run." : "they do not run."),
            subjects: osds.map(\.description), checks: ["OSD_DOWN", "OSD_DISK_DOWN"], since: since(osds))
    }

    private func cause(ofDisks osds: [OSDID], _ kind: DiskFault.Kind) -> Cause? {
        guard let first = osds.first else { return nil }
        let hosts = Set(osds.compactMap(host)).sorted(),
            isOne = Set(osds.map { "\(host(of: $0) ?? "") \(view.records.disk(of: $0))" }).count == 1
        let verb = kind == .hangs ? (isOne ? "hangs" : "hang") : isOne ? "has failed" : "have failed"
        let location = host(of: first).map { "On \(Text.short($0))" } ?? "On its host"
        let replacement = "`nacre disk replace \(first) NEW-DISK`"
        return Cause(
            text:
                "\(isOne ? "a disk" : "disks")\(hosts.isEmpty ? "" : " of \(Wording.list(hosts))") \(verb) (\(Wording.list(osds)))",
            remedy: kind == .hangs
                ? "\(location), check the \(view.records.disk(of: first)). If it stays so, run \(replacement)."
                : "\(location), replace the \(view.records.disk(of: first)) with \(replacement).",
            subjects: osds.flatMap { ["\($0)", "disk of \($0)"] },
            checks: ["OSD_DISK_FAILED", "OSD_DOWN", "OSD_DISK_DOWN"],
            since: since(osds), delaysRequests: osds.contains(where: view.map.isUp))
    }

    private func cause(ofDiverged osds: [OSDID]) -> Cause? {
        guard !osds.isEmpty else { return nil }
        return Cause(
            text: "the monitors are older than \(Wording.list(osds))",
            remedy: Wording.sentence(HealthAdvice.byCheck["OSD_OTHER_HISTORY"] ?? ""),
            subjects: osds.map(\.description), checks: ["OSD_OTHER_HISTORY", "OSD_DOWN"], since: since(osds))
    }
}
