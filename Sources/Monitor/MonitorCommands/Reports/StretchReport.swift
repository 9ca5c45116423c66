/// The reply to `stretch status`.
package struct StretchReport: ReadableReport, Hashable, Sendable {
    /// A room, or a third site.
    package struct Site: Codable, Hashable, Sendable {
        package var name: String
        package var state: State
        package var osds: Int
        package var osdsUp: Int
        /// The names of the voting monitors.
        package var monitors: [String]
        package var monitorsHere: Int
        /// The PGs without a complete copy in this room.
        package var pgsMissing: Int
    }

    package enum State: String, Codable, Sendable {
        case up
        case partlyDown = "partly down"
        case recovering
        /// A room that is cut off also has this state.
        case down
    }

    package var enabled: Bool
    /// The type of the sites' buckets.
    package var type: String?
    package var sites: [Site] = []
    /// What the layout lacks. Without stretch mode, why it cannot be enabled.
    package var problems: [String]

    package var text: String {
        let lines = problems.map { $0 + "\n" }.joined()
        guard let type else { return "stretch mode is off\n" + lines }
        let table = TextFormat.table(
            [
                (type.uppercased(), .left), ("STATE", .left), ("OSDS UP", .right), ("PGS MISSING", .right),
                ("VOTES", .right), ("MONITORS", .left),
            ],
            sites.map { site in
                [
                    site.name, site.state.rawValue, site.osds == 0 ? "-" : "\(site.osdsUp)/\(site.osds)",
                    site.osds == 0 ? "-" : "\(site.pgsMissing)", "\(site.monitorsHere)/\(site.monitors.count)",
                    site.monitors.joined(separator: ","),
                ]
            })
        return "stretch mode is on\n" + table + lines
    }
}
