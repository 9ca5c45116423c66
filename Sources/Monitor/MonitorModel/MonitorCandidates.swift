import ClusterMap
import Wire

/// Monitors of joined hosts get a vote automatically. The number of voters grows to three, and then to five, as soon as
/// there are enough monitors. It is never two or four, because those tolerate no more failures than one or three. Each
/// monitor gets a vote automatically only once, so a monitor that an administrator has removed stays out. A
/// waiting monitor takes the vote of one whose host was marked out.
///
/// The map has the addresses of the voting monitors. A monitor that has moved announces its new address to the monitors
/// that know its key.
extension MonitorRecords {
    private static let joiningMonitors = "mon-volunteers/"
    /// The record key for a monitor that waits for a vote. The value is the monitor's address. The address
    /// distinguishes monitors with the same name, and lets a monitor that has moved find the waiting monitor.
    package static func joiningMonitorKey(_ name: String) -> Bytes { Bytes("\(joiningMonitors)\(name)") }

    /// The addresses of the waiting monitors.
    package var joiningMonitors: [Endpoint] {
        withPrefix(Bytes(Self.joiningMonitors)).compactMap { Endpoint(String($0.value)) }
    }

    /// The names of the waiting monitors, including those that are offline.
    package var joiningMonitorNames: [String] { withPrefix(Bytes(Self.joiningMonitors)).map { String($0.key) } }

    package static func isJoiningMonitor(_ key: Bytes) -> Bool { String(key).hasPrefix(joiningMonitors) }

    package func isJoiningMonitor(_ monitor: MonitorRecord) -> Bool {
        self[Self.joiningMonitorKey(monitor.name)] != nil
    }
}

extension QuorumMember {
    /// The monitor's new address, if it does not listen where the map says. If others cannot reach it any more, this is
    /// known only for a while.
    fileprivate var newEndpoint: Endpoint? {
        guard isReady, copies.isEmpty, let reportedEndpoint, reportedEndpoint != monitor.endpoint,
            monitor.endpoint.isLoopback || !reportedEndpoint.isLoopback
        else { return nil }
        return reportedEndpoint
    }
}

extension ClusterView {
    /// With this many voting monitors, no more are added automatically.
    package static let maxAutomaticMonitors = 5

    /// The voting monitors from now on, with their addresses; nil if nothing changes.
    package var nextVoters: [MonitorRecord]? {
        // A fast path: this is called often, and a monitor is rarely waiting or has moved.
        let mayTie = map.flags.contains(.stretched) && map.monitors.count.isMultiple(of: 2)
        guard mayTie || quorum.contains(where: { $0.isMember ? $0.newEndpoint != nil : $0.isReady }) else { return nil }
        var deciding = quorum.filter(\.isMember)
        let before = deciding
        var waiting: [QuorumMember] = []
        for new in quorum where !new.isMember && new.isReady {
            // A monitor that has lost its disk, or was rolled back to an older copy, gets its vote back without being a
            // candidate.
            let isBack = deciding.contains { $0.monitor.isAt(new.monitor.endpoint, as: new.monitor.name) }
            guard isBack || records.isJoiningMonitor(new.monitor) else { continue }
            guard let index = deciding.firstIndex(where: { $0.monitor.conflicts(new.monitor) }) else {
                if !waiting.contains(where: { $0.monitor.name == new.monitor.name }) { waiting.append(new) }
                continue
            }
            // This monitor replaces an absent one with the same name or address. Either it is the same host after the
            // loss of its disk, or the old monitor cannot come back because this one has its address.
            if !deciding[index].isReady { deciding[index] = new }
        }
        for index in deciding.indices where !waiting.isEmpty && isLost(deciding[index]) {
            deciding[index] = waiting.removeFirst()
        }
        if deciding.count != Self.maxAutomaticMonitors, let votes = StretchVotes(self) {
            deciding = votes.nextVoters(deciding, waiting: waiting)
        } else if let count = [Self.maxAutomaticMonitors, 3].first(where: { $0 <= deciding.count + waiting.count }),
            count > deciding.count
        {
            deciding += waiting.prefix(count - deciding.count)
        }
        for index in deciding.indices {
            deciding[index].monitor.endpoint = deciding[index].newEndpoint ?? deciding[index].monitor.endpoint
        }
        // A sole voter's address must be in the map for the waiting monitors, because it may move.
        let isUnnamed = map.monitors.isEmpty && !waiting.isEmpty
        let monitors = deciding.map(\.monitor).sorted { $0.number < $1.number }
        guard deciding != before || isUnnamed, MonitorRecord.isSound(monitors),
            deciding.count(where: \.isReady) * 2 > deciding.count
        else { return nil }
        return monitors
    }

    /// True for an absent voter whose host's OSDs are all down and out. In stretch mode, each vote belongs to a room.
    private func isLost(_ voter: QuorumMember) -> Bool {
        guard !voter.isReady, !voter.isCutOff, !map.flags.contains(.stretched) else { return false }
        let osds = map.osds.map(\.value).filter {
            $0.machine == voter.monitor.name || $0.endpoint?.host == voter.monitor.endpoint.host
        }
        return !osds.isEmpty && osds.allSatisfy { !$0.isUp && !$0.isIn }
    }

    /// Waiting monitors whose address is not the recorded one.
    package var movedJoiningMonitors: [MonitorRecord] {
        quorum.filter { !$0.isMember && $0.isReady }.map(\.monitor).filter { monitor in
            records[MonitorRecords.joiningMonitorKey(monitor.name)].map { $0 != Bytes("\(monitor.endpoint)") } ?? false
        }
    }

    /// True when the map or the records of monitors must change.
    package var areMonitorsToChange: Bool { nextVoters != nil || !movedJoiningMonitors.isEmpty }
}

extension MonitorRecord {
    /// True if two monitors share a name or an address, so they cannot both exist.
    func conflicts(_ other: MonitorRecord) -> Bool { name == other.name || endpoint == other.endpoint }

    fileprivate func isAt(_ endpoint: Endpoint, as name: String) -> Bool {
        self.endpoint == endpoint && self.name == name
    }
}
