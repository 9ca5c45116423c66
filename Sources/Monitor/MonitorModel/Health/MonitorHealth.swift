import ClusterMap
import Protocol
import Wire

/// Health checks of the monitors themselves.
extension ClusterView {
    func checkMonitors(_ add: AddCheck) {
        let deciding = quorum.filter(\.isMember)
        checkDisks(deciding, add)
        checkClonedMonitors(deciding, add)
        checkHosts(deciding, add)
        guard deciding.count > 1 else { return }
        let here = deciding.filter(\.isReady), missing = deciding.filter { !$0.isReady }
        add(
            "MON_DOWN", .warning,
            "\(missing.count)/\(deciding.count) mons down, quorum \(here.map(\.monitor.name).joined(separator: ","))",
            missing.count,
            missing.map { member in
                guard member.copies.isEmpty else {
                    let addresses = member.copies.map { "\($0)" }.joined(separator: " and ")
                    return "mon.\(member.monitor.name) runs at \(addresses) and has no vote (out of quorum): stop "
                        + "the copy"
                }
                return "mon.\(member.monitor.name) at \(member.monitor.endpoint) is down (out of quorum)"
            })
        checkClocks(here, add)
        if deciding.count.isMultiple(of: 2) {
            let spare = (deciding.count - 1) / 2
            add(
                "MON_EVEN", .warning,
                "\(deciding.count) monitors vote, and "
                    + (spare == 0 ? "none of them may fail" : "only \(spare) may fail, as with \(deciding.count - 1)"),
                1, [])
        }
    }

    /// With three hosts or more, the quorum must survive the loss of any one. Monitors that are down have their own check.
    private func checkHosts(_ deciding: [QuorumMember], _ add: AddCheck) {
        let running = map.osds.map(\.value).filter { $0.isUp && $0.endpoint?.isLoopback == false }
        let count = min(Set(running.compactMap(\.endpoint?.host)).count, Set(running.compactMap(\.machine)).count)
        guard count >= 3 else { return }
        let lines = Dictionary(grouping: deciding.map(\.monitor), by: \.endpoint.host)
            .filter { 2 * $1.count >= deciding.count }.sorted { $0.key < $1.key }.map { address, monitors in
                "the host at \(address) has \(monitors.count) of \(deciding.count) votes: "
                    + monitors.map { "mon.\($0.name)" }.joined(separator: ", ")
            }
        add(
            "MON_NO_REDUNDANCY", .warning, "the loss of one of \(count) hosts would stop the cluster", lines.count,
            lines)
    }

    /// A monitor whose disk was rolled back or cloned gets no vote automatically while a voter has its name.
    private func checkClonedMonitors(_ deciding: [QuorumMember], _ add: AddCheck) {
        let copies = quorum.filter { !$0.isMember && $0.isReady }.compactMap { copy in
            deciding.first { $0.monitor.name == copy.monitor.name }.map { (copy: copy.monitor, original: $0.monitor) }
        }
        add(
            "MON_COPY", .warning, "\(copies.count) monitor\(copies.count == 1 ? " has" : "s have") the name of another",
            copies.count,
            copies.map { copy, original in
                "mon.\(copy.name) at \(copy.endpoint) has no vote, because the one at \(original.endpoint) has "
                    + "the same name. Stop the copy; if the other is gone for good, `nacre mon add \(copy.name)` "
                    + "gives this one the vote"
            })
    }

    /// Reports monitors that are low on disk space, because a monitor stops when its disk is full.
    private func checkDisks(_ deciding: [QuorumMember], _ add: AddCheck) {
        let low = deciding.filter { $0.diskFree.map { UInt64($0) < setting(.diskWarning) } ?? false }
        let names = low.map(\.monitor.name).joined(separator: ",")
        add(
            "MON_DISK_LOW", .warning,
            "mon\(low.count == 1 ? "" : "s") \(names) \(low.count == 1 ? "is" : "are") low on "
                + "available space", low.count, low.map { "mon.\($0.monitor.name) has \($0.diskFree ?? 0)% avail" })
    }

    /// A clock that differs from the others is reported as wrong, even if it is the leader's.
    private func checkClocks(_ here: [QuorumMember], _ add: AddCheck) {
        let allowed = Int64(setting(.clockDrift))
        // Clamped, so that the time that another monitor reports cannot crash this one.
        let clocks = here.map { (member: $0, ahead: min(max($0.clockSkew, -Self.longestSkew), Self.longestSkew)) }
        let sorted = clocks.map(\.ahead).sorted()
        guard !sorted.isEmpty else { return }
        // With two monitors, the leader's clock is taken as correct.
        let usual = sorted.count == 2 ? 0 : sorted[sorted.count / 2]
        let wrong = clocks.filter { abs($0.ahead - usual) > allowed }
        add(
            "MON_CLOCK_SKEW", .warning,
            "clock skew detected on " + wrong.map { "mon.\($0.member.monitor.name)" }.joined(separator: ", "),
            wrong.count,
            wrong.map { clock in
                let skew = clock.ahead - usual
                return
                    "mon.\(clock.member.monitor.name): its clock is \(abs(skew)) s \(skew > 0 ? "ahead" : "behind"), "
                    + "\(allowed) s are allowed"
            })
    }

    /// The range of the monitors' wall clocks, which may differ by hours. A time limit starts by the latest clock and
    /// expires by the earliest, so it does not end too early under another leader. The usual clock of the OSDs counts too,
    /// because a monitor may be alone.
    package var clocks: ClosedRange<UInt64> {
        let ofOSDs = watch.reports.values.filter { $0.statistics.wallSeconds > 0 }.map {
            Int64(clamping: $0.statistics.wallSeconds) - Int64(wallSeconds)
                &+ Int64((nowMilliseconds - $0.lastHeard.last) / 1000)
        }.sorted()
        let usual = ofOSDs.dropFirst(ofOSDs.count / 2).prefix(1).filter { $0.magnitude > 5 }
        let skews = (quorum.map(\.clockSkew) + usual).map { min(max($0, -Self.longestSkew), Self.longestSkew) }
        func clock(_ skew: Int64) -> UInt64 { UInt64(max(0, Int64(wallSeconds) + skew)) }
        return clock(min(0, skews.min() ?? 0))...clock(max(0, skews.max() ?? 0))
    }

    /// The maximum clock skew in seconds, a hundred years. Larger values are clamped.
    private static let longestSkew: Int64 = 3_155_760_000
}

extension QuorumMember {
    /// A monitor for tests.
    package init(
        _ monitor: MonitorRecord, decides: Bool, isHere: Bool, leads: Bool = false, clockSkew: Int64 = 0,
        release: String? = nil, level: FormatLevel? = .newest, diskFree: UInt8? = nil
    ) {
        self.init(
            monitor: monitor, isMember: decides, isReady: isHere, leads: leads, clockSkew: clockSkew, release: release,
            level: level, diskFree: diskFree)
    }
}
