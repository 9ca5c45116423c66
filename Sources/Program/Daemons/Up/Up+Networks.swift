import ClusterMap
import CommandSupport
import Commands
import Glibc
import Logging
import OSD
import Tasks

/// The replication network and the OSDs' port range. Both are saved for later starts.
extension Up {
    private static let noNetwork = "none"

    /// Refuses a new network in which this host has no address. For a known one, the address may appear later.
    func checkNetworks() throws(CommandError) {
        if let ports { _ = try HostAddresses.ports(ports) }
        guard let clusterNetwork, clusterNetwork != Self.noNetwork,
            try Membership(in: directory)?.clusterNetwork != clusterNetwork
        else { return }
        _ = try HostAddresses.address(in: clusterNetwork, option: "--cluster-network")
    }

    func rememberNetworks() throws(CommandError) {
        try Membership.change(in: directory) { member in
            if let clusterNetwork { member.clusterNetwork = clusterNetwork == Self.noNetwork ? nil : clusterNetwork }
            if let ports { member.ports = ports }
        }
    }

    /// Waits until this host has an address in the network for replication.
    func applyNetworks(to configuration: inout OSDConfiguration) async throws(CommandError) {
        let member = try Membership(in: directory)
        let range = try member?.ports.map { text throws(CommandError) in try HostAddresses.ports(text) }
        configuration.listen = Endpoint(host: configuration.listen.host, port: range?.lowerBound ?? 0)
        configuration.lastPort = range?.upperBound
        guard let network = member?.clusterNetwork else { return }
        func log(_ error: CommandError) { DaemonLog.logger("up").warning("the OSDs wait: \(error.description)") }
        let host = try await Poller(every: .seconds(1)).retry(on: EADDRNOTAVAIL, log: log) {
            try HostAddresses.address(in: network, option: "--cluster-network")
        }
        configuration.clusterListen = Endpoint(host: host, port: range?.lowerBound ?? 0)
    }
}
