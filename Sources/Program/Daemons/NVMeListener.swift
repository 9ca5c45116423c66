import ClusterMap
import CommandSupport
import Glibc
import ImageCommands
import NBD
import Reports

/// An address where a gateway serves NVMe over TCP.
package struct NVMeListener: Sendable {
    var address: Endpoint
    /// What hosts connect to, if that is different. Port 0 stands for the listener's port.
    let publicAddress: Endpoint?
    let allowsRemote: Bool

    /// True if other hosts can reach it, perhaps through a proxy.
    var isRemote: Bool { !address.isLoopback || publicAddress?.isLoopback == false }
    var requiresTLS: Bool { isRemote && !allowsRemote }

    package static let defaultPort: UInt16 = 4420
    /// Where hosts ask for discovery, unless they are given a port.
    static let discoveryPort: UInt16 = 8009
    /// This many fit into a gateway's report, beside its other addresses.
    private static let limit = 8

    var listenAddress: ListenAddress { .tcp(host: address.host, port: address.port) }

    /// A listener on the default port also answers there.
    var discoveryAddress: ListenAddress? {
        address.port == Self.defaultPort ? .tcp(host: address.host, port: Self.discoveryPort) : nil
    }

    /// Reads the options of a gateway.
    package static func parse(listen: [String], publicAddresses: [String], allowRemote: Bool) throws(CommandError)
        -> [NVMeListener]
    {
        guard listen.count <= limit else {
            throw CommandError(errno: EINVAL, "--nvme-listen is given \(listen.count) times: give \(limit) at most")
        }
        guard publicAddresses.isEmpty || publicAddresses.count == listen.count else {
            throw CommandError(errno: EINVAL, "give one --nvme-public-addr for each --nvme-listen, or none")
        }
        guard listen.isEmpty || FurtherServices.areBuilt else { throw FurtherServices.missing("NVMe") }
        return try listen.indices.map { index throws(CommandError) in
            let address = try numeric(listen[index], defaultPort: defaultPort)
            let other = publicAddresses.isEmpty ? nil : try numeric(publicAddresses[index], defaultPort: 0)
            if let other, other.isEverywhere {
                throw CommandError(
                    errno: EINVAL, "no host can connect to \(other.host): give another --nvme-public-addr")
            }
            return NVMeListener(
                address: address, publicAddress: other, allowsRemote: allowRemote)
        }
    }

    private static func numeric(_ text: String, defaultPort: UInt16) throws(CommandError) -> Endpoint {
        let endpoint = try Endpoint(reading: text, defaultPort: defaultPort)
        guard endpoint.isNumeric else {
            throw CommandError(
                errno: EINVAL,
                "'\(Text.short(text))' is not an IP address, which NVMe needs: give one such as 10.1.0.5 or [fd00::5]:4420"
            )
        }
        return endpoint
    }

    /// The address announced to hosts. For a wildcard, it is one of `own`, which lists this host's addresses, best
    /// first. The others may belong to private bridges.
    package func announced(among own: [String]) -> NVMeGateway {
        var endpoint = publicAddress ?? address
        if endpoint.port == 0 { endpoint.port = address.port }
        if endpoint.isEverywhere {
            // The wildcard of IPv6 also accepts IPv4.
            let takesBoth = endpoint.host == "::"
            let usable = own.map { Endpoint(host: $0, port: 0) }.first {
                $0.isNumeric && !$0.isLoopback && (takesBoth || !$0.host.contains(":"))
            }
            endpoint.host = usable?.host ?? (takesBoth ? "::1" : "127.0.0.1")
        }
        return NVMeGateway(address: "\(endpoint)", requiresTls: requiresTLS)
    }
}

/// The running NVMe server of a gateway. The default stands for a gateway without one.
struct NVMeService: Sendable {
    /// The listening and the announced addresses, as URIs.
    var bound: [String] = []
    var announced: [String] = []
    /// Closes all connections. Hosts then use other gateways, or reconnect. It may be called twice.
    var stop: @Sendable () async -> Void = {}
    var paths: @Sendable () async -> [DaemonReport.Path]? = { nil }
}
