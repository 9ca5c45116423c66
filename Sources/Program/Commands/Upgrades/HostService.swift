import CommandSupport
import Wire

/// Daemons of the cluster on this host that stop and start together.
package struct HostDaemons: Hashable, Sendable {
    /// The OSD ids.
    package var osds: Set<Int32>
    /// The names of monitors.
    package var monitors: Set<String>

    package init(osds: Set<Int32> = [], monitors: Set<String> = []) { (self.osds, self.monitors) = (osds, monitors) }

    /// True for a gateway, which no other host needs.
    package var isEmpty: Bool { osds.isEmpty && monitors.isEmpty }

    func union(_ other: HostDaemons) -> HostDaemons {
        HostDaemons(osds: osds.union(other.osds), monitors: monitors.union(other.monitors))
    }
}

/// A process of this host that serves the cluster.
package struct HostService: Hashable, Sendable {
    /// The kinds in restart order. Client I/O waits for a gateway, so it is last.
    package enum Kind: Int, Comparable, Sendable {
        case monitor
        /// `nacre up`, which runs all daemons of its host.
        case host
        case osd
        /// Also the backup and mirror services.
        case gateway

        package static func < (one: Kind, other: Kind) -> Bool { one.rawValue < other.rawValue }
    }

    /// The name in messages: a systemd service, or a command with its process id.
    package var name: String
    package var kind: Kind
    package var daemons: HostDaemons
    /// True if the process runs another executable than this program.
    package var isOld: Bool
    /// True if the process has an NBD gateway.
    package var hasGateway = false

    package init(_ name: String, _ kind: Kind, _ daemons: HostDaemons = HostDaemons(), isOld: Bool) {
        (self.name, self.kind, self.daemons, self.isOld) = (name, kind, daemons, isOld)
    }

    /// Sorts services in the order in which they are restarted.
    static func isBefore(_ one: HostService, _ other: HostService) -> Bool {
        (one.kind, one.daemons.osds.min() ?? 0, one.name) < (other.kind, other.daemons.osds.min() ?? 0, other.name)
    }
}

/// The processes of this host.
package protocol HostServices: Sendable {
    /// The processes that currently serve the cluster.
    func running() throws(CommandError) -> [HostService]
    /// Restarts a process with the currently installed program. Throws if it does not start.
    func restart(_ service: HostService) async throws(CommandError)
}

extension HostServices {
    /// All daemons on this host.
    func daemons() throws(CommandError) -> HostDaemons {
        try running().reduce(HostDaemons()) { $0.union($1.daemons) }
    }
}
