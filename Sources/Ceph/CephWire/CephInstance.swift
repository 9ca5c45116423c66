import Wire

/// Maps client instances between the two protocols. Nacre identifies an instance by a number, and Ceph by an address.
public enum CephInstance {
    /// The instance of the client at an address; nil for a blank address. A Ceph client has one address for all its
    /// connections, and a new one after each restart.
    public static func number(of address: CephAddress) -> UInt64? {
        switch address.host {
        case .none: return nil
        case .v4(let host): return host == 0 ? nil : UInt64(host) << 32 | UInt64(address.nonce)
        case .v6(syntheticPrefix, let run): return run
        case .v6(let high, let low):
            let mixed = (high ^ low.byteSwapped &* 0x9e37_79b9_7f4a_7c15) ^ UInt64(address.nonce) << 32
            return mixed == 0 ? 1 : mixed
        }
    }

    /// True if the address identifies one client instance. False if it stands for all clients of a host.
    public static func names(_ address: CephAddress) -> Bool { isNacreClient(address) || address.nonce != 0 }

    /// True for the synthetic address of a Nacre client.
    public static func isNacreClient(_ address: CephAddress) -> Bool {
        if case .v6(syntheticPrefix, _) = address.host { true } else { false }
    }

    /// The address to list for an instance if nothing else is known about it. An instance that decodes to a private
    /// network address is assumed to be a Ceph client. `number(of:)` returns the same instance in both cases.
    public static func likelyAddress(of run: UInt64) -> CephAddress {
        let host = UInt32(run >> 32)
        let isPrivate = host >> 24 == 10 || host >> 24 == 127 || host >> 20 == 0xac1 || host >> 16 == 0xc0a8
        let own = CephAddress(.any, .v4(host), port: 0, nonce: UInt32(truncatingIfNeeded: run))
        return isPrivate && names(own) ? own : address(ofNativeClient: run, .any)
    }

    /// The addresses by which a Ceph client may know an instance: as a Ceph client, and as a Nacre client.
    static func addresses(of run: UInt64) -> [CephAddress] {
        let host = UInt32(run >> 32)
        let own = CephAddress(.any, .v4(host), port: 0, nonce: UInt32(truncatingIfNeeded: run))
        return (host == 0 ? [] : [own]) + [address(ofNativeClient: run, .any)]
    }

    /// The synthetic address of a Nacre client instance. Ceph's clients pass it back unchanged to blocklist it.
    public static func address(ofNativeClient run: UInt64, _ kind: CephAddress.Kind = .first) -> CephAddress {
        CephAddress(kind, .v6(syntheticPrefix, run), port: 0, nonce: 0)
    }

    /// The prefix of synthetic addresses, which no real network uses: `fd00:6e61:6372:6500::/64`.
    private static let syntheticPrefix: UInt64 = 0xfd00_6e61_6372_6500

    /// A Ceph client's name in a list of watchers: its global ID and its address, which other Ceph clients look for.
    public static func name(_ number: UInt64, _ address: CephAddress) -> String {
        "\(CephEntity(.client, Int64(truncatingIfNeeded: number))) \(address)"
    }

    /// Parses the global ID and the address from a watcher's name; nil for a name of another kind.
    public static func client(named name: String) -> (number: UInt64, address: CephAddress)? {
        let parts = name.split(separator: " ")
        guard parts.count == 2, parts[0].hasPrefix("client."), let number = UInt64(parts[0].dropFirst(7)),
            let address = CephAddress(String(parts[1]), .first)
        else { return nil }
        return (number, address)
    }
}
