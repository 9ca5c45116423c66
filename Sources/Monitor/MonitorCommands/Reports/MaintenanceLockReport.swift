extension [MaintenanceLock] {
    package var text: String {
        guard let lock = first else { return "no host has the turn" }
        let daemons = lock.monitors.map { "mon.\($0)" } + lock.osds.map { "osd.\($0)" }
        return "host \(lock.host) has the turn since \(Text.time(lock.since)): \(lock.purpose), with "
            + daemons.joined(separator: ", ")
    }
}

/// The reply to a host that requests or renews the maintenance lock.
package struct MaintenanceLockReport: Report, Hashable, Sendable {
    /// Whether the host holds the lock.
    package var isGranted: Bool
    /// What must happen before the host gets the lock, or before it may stop another daemon.
    package var waiting: [String]

    package init(isGranted: Bool, waiting: [String]) { (self.isGranted, self.waiting) = (isGranted, waiting) }
}
