import CephWire
import ClusterMap

/// How a reply formats the addresses of daemons. Scripts for Ceph expect a nonce after each, and pass the ports of
/// monitors on to Ceph's clients. `nacre` shows `HOST:PORT`, as its options take it.
struct AddressFormat {
    private let isOfCeph: Bool
    private let admitsCephClients: Bool

    /// The form for the sender of a command.
    init(_ view: ClusterView, _ caller: Caller) {
        isOfCeph = caller.isOfCeph
        admitsCephClients = view.records.admitsCephClients
    }

    /// The address at which the caller's clients reach the monitor that listens at `HOST:PORT`.
    func monitor(_ address: String) -> String {
        guard isOfCeph, admitsCephClients, var endpoint = Endpoint(address) else { return address }
        endpoint.port = CephMonitorMap.port(for: endpoint.port)
        return endpoint.description
    }

    /// The address as in fields such as `public_addr`. An empty address stays empty.
    func plainAddress(_ address: String, nonce: UInt32 = 0) -> String {
        isOfCeph && !address.isEmpty ? "\(address)/\(nonce)" : address
    }

    /// The address with its protocol, as in text output and metadata.
    func withProtocol(_ address: String, nonce: UInt32 = 0) -> String {
        isOfCeph && !address.isEmpty ? "v2:\(address)/\(nonce)" : address
    }
}

extension OSDRecord {
    /// Distinguishes this incarnation of the OSD from others for Ceph's clients.
    var nonce: UInt32 { endpoint == nil ? 0 : CephOSDMap.nonce(of: incarnation) }
}
