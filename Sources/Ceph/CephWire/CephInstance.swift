import Wire

/// Runs of clients under both protocols. Each side sees those of the other as what it knows itself: we number runs, and Ceph's clients
/// name them by an address.
public enum CephInstance {
    /// The run of the client at an address; nil where none is given. Ceph's clients have one address for all their connections, and
    /// another one with each start.
    public static func number(of address: CephAddress) -> UInt64? {
        switch address.host {
        case .none: return nil
        case .v4(let host): return host == 0 ? nil : UInt64(host) << 32 | UInt64(address.nonce)
        case .v6(prefix, let run): return run
        case .v6(let high, let low):
            let mixed = (high ^ low.byteSwapped &* 0x9e37_79b9_7f4a_7c15) ^ UInt64(address.nonce) << 32
            return mixed == 0 ? 1 : mixed
        }
    }

    /// False for an address that stands for all clients of a host.
    public static func names(_ address: CephAddress) -> Bool { isOfOurs(address) || address.nonce != 0 }

    /// True for an address by which a run of our own client is shown.
    public static func isOfOurs(_ address: CephAddress) -> Bool {
        if case .v6(prefix, _) = address.host { true } else { false }
    }

    /// The address by which a run is listed if nothing else is known of it. A run that reads as an address of a private
    /// network is taken for one of Ceph's clients. `number(of:)` gives the same run in both cases.
    public static func likelyAddress(of run: UInt64) -> CephAddress {
        let host = UInt32(run >> 32)
        let isPrivate = host >> 24 == 10 || host >> 24 == 127 || host >> 20 == 0xac1 || host >> 16 == 0xc0a8
        let own = CephAddress(.any, .v4(host), port: 0, nonce: UInt32(truncatingIfNeeded: run))
        return isPrivate && names(own) ? own : address(ofOurs: run, .any)
    }

    /// Addresses under which a client of Ceph's may know a run: one of its own kind, and one of ours.
    static func addresses(of run: UInt64) -> [CephAddress] {
        let host = UInt32(run >> 32)
        let own = CephAddress(.any, .v4(host), port: 0, nonce: UInt32(truncatingIfNeeded: run))
        return (host == 0 ? [] : [own]) + [address(ofOurs: run, .any)]
    }

    /// The address by which a run of our own client is shown. It is given back unchanged when somebody shuts it out.
    public static func address(ofOurs run: UInt64, _ form: CephAddress.Form = .first) -> CephAddress {
        CephAddress(form, .v6(prefix, run), port: 0, nonce: 0)
    }

    /// Addresses that no network has: `fd00:6e61:6372:6500::/64`.
    private static let prefix: UInt64 = 0xfd00_6e61_6372_6500

    /// What a client of Ceph's is called among those who watch an object: its number and its address, which others of its kind look for.
    public static func name(_ number: UInt64, _ address: CephAddress) -> String {
        "\(CephEntity(.client, Int64(truncatingIfNeeded: number))) \(address)"
    }

    /// The number and the address in such a name; nil for a name of another kind.
    public static func client(named name: String) -> (number: UInt64, address: CephAddress)? {
        let parts = name.split(separator: " ")
        guard parts.count == 2, parts[0].hasPrefix("client."), let number = UInt64(parts[0].dropFirst(7)),
            let address = CephAddress(String(parts[1]), .first)
        else { return nil }
        return (number, address)
    }
}
