import Wire

/// The turn of a host: while it lasts, only this host may stop its daemons. `turn show` lists it, and the monitors
/// store it as a record in the same form.
package struct MaintenanceLock: Report, Hashable, Sendable {
    /// The name of the host.
    package var host: String
    /// What the host does, such as `upgrade`.
    package var purpose: String
    /// The numbers of its OSDs, and the names of its monitors.
    package var osds: [Int32]
    package var monitors: [String]
    /// When the turn began, in seconds since 1970.
    package var since: UInt64
    /// The epoch in which the host said that it may restart as a whole. Its OSDs come up in later ones.
    package var restartsAfter: UInt32?

    /// A turn with these values.
    package init(
        host: String, purpose: String, osds: [Int32], monitors: [String], since: UInt64, restartsAfter: UInt32? = nil
    ) {
        self.host = host
        self.purpose = purpose
        self.osds = osds
        self.monitors = monitors
        self.since = since
        self.restartsAfter = restartsAfter
    }
}

extension MonitorRecords {
    /// The host that has the turn.
    package static let hostTurn = Bytes("host-turn")

    package var turn: MaintenanceLock? { self[Self.hostTurn].flatMap { try? MaintenanceLock(json: $0) } }
}
