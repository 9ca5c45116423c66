/// The reply to `mon dump`.
package struct QuorumReport: ReadableReport, Hashable, Sendable {
    /// A monitor.
    package struct Member: Report, Hashable, Sendable {
        /// The monitor's position among the voters, which identifies it in the quorum; -1 without a vote. If all are
        /// equally well connected, the first one leads.
        package var rank: Int32
        package var name: String
        package var addr: String
        /// `addr` again, under the name that scripts know.
        package var publicAddr: String
        /// Whether the monitor has a vote.
        package var decides: Bool
        /// Whether the monitor is connected and has all epochs.
        package var isHere: Bool
    }

    /// The map's epoch.
    package var epoch: UInt32
    /// The cluster's id.
    package var fsid: String
    /// The leader.
    package var quorumLeaderName: String
    /// The names of the voting monitors that are connected.
    package var quorumNames: [String]
    /// The ranks of the voting monitors that are connected.
    package var quorum: [Int32]
    /// The voting monitors.
    package var mons: [Member]
    /// Connected monitors that could get a vote.
    package var candidates: [Member]

    package var text: String {
        var lines = ["epoch \(epoch)", "fsid \(fsid)"]
        lines += mons.map { "\($0.rank): \($0.addr) mon.\($0.name)" + ($0.isHere ? "" : " (not connected)") }
        lines += candidates.map { "mon.\($0.name) at \($0.addr) is ready to get a vote: `nacre mon add \($0.name)`" }
        return lines.joined(separator: "\n")
    }
}

/// The reply to `quorum_status`.
package struct QuorumStatus: ReadableReport, Hashable, Sendable {
    /// The ranks of the voting monitors that are connected.
    package var quorum: [Int32]
    /// The names of the voting monitors that are connected.
    package var quorumNames: [String]
    /// The leader.
    package var quorumLeaderName: String
    /// All monitors.
    package var monmap: QuorumReport

    /// Always JSON, as administrators know it from Ceph.
    package var text: String { String(json(pretty: true)) }
}

extension [MonitorReport] {
    /// All monitors in one line, as in `mon stat`.
    var line: String {
        let addresses = map { "\($0.name)=\($0.addr)" }.joined(separator: ",")
        let start = "\(count) mons at {\(addresses)}"
        // Monitors of earlier releases send nothing more.
        guard let leader = first(where: { $0.leads == true }), let rank = leader.rank else { return start }
        let here = filter { $0.isHere == true }
        return start + ", leader \(rank) \(leader.name), quorum "
            + here.compactMap { $0.rank.map(String.init) }.joined(separator: ",") + " "
            + here.map(\.name).joined(separator: ",")
    }
}
