extension [MaintenanceLock] {
    package var text: String {
        guard let turn = first else { return "no host has the turn" }
        let daemons = turn.monitors.map { "mon.\($0)" } + turn.osds.map { "osd.\($0)" }
        return "host \(turn.host) has the turn since \(Text.time(turn.since)): \(turn.purpose), with "
            + daemons.joined(separator: ", ")
    }
}

/// The answer to a host that asks for its turn, or that has it and reports that it is still at work.
package struct MaintenanceLockReport: Report, Hashable, Sendable {
    /// Whether the host has the turn.
    package var isGranted: Bool
    /// What must happen before the host gets the turn, or before it may stop another daemon.
    package var waiting: [String]

    /// An answer with these values.
    package init(isGranted: Bool, waiting: [String]) { (self.isGranted, self.waiting) = (isGranted, waiting) }
}
