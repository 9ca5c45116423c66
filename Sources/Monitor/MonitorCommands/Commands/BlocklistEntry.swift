import CephWire
import ClusterMap
import Glibc
import Wire

/// What a command adds to the blocklist, or removes from it.
enum BlocklistEntry: Hashable {
    /// One instance of a client.
    case client(UInt64)
    /// All clients at an address, or in a range.
    case addresses(BlockedAddress)

    /// The entry for an address in Ceph's notation: with a nonce for one client, and without for all clients at the
    /// address. Nil if the text is not an address.
    static func parseAddress(_ text: String) throws(CommandFailure) -> BlocklistEntry? {
        guard let address = CephAddress(typed: text), let host = address.host.numeric,
            let client = CephInstance.number(of: address)
        else { return nil }
        // A range must not be mistaken for one client: the user would believe that the whole range is fenced.
        let hasPort = NumericAddress(String(text.prefix { $0 != "/" })) == nil
        guard hasPort || BlockedAddress(host, prefix: Int(address.nonce)) == nil else {
            throw CommandFailure(
                EINVAL, "'\(Text.short(text))' is a range: use `osd blocklist range add` or `osd blocklist range rm`")
        }
        if CephInstance.names(address) { return .client(client) }
        guard address.port == 0 else {
            throw CommandFailure(EINVAL, "'\(Text.short(text))' is not a client: give the address alone, or IP:0/NONCE")
        }
        return .addresses(BlockedAddress(host))
    }

    /// The entry for a range such as `10.0.9.0/24`.
    static func parseRange(_ text: String) throws(CommandFailure) -> BlocklistEntry {
        guard let address = CephAddress(typed: text), address.port == 0, let host = address.host.numeric,
            let range = BlockedAddress(host, prefix: Int(address.nonce))
        else {
            throw CommandFailure(
                EINVAL, "'\(Text.short(text))' is not a range: give ADDRESS/BITS, with 1 to 32 bits, or to 128 for IPv6"
            )
        }
        return .addresses(range)
    }

    /// All entries of a map with their expiry times in seconds: clients, addresses, ranges.
    static func all(in map: OSDMap) -> [(entry: BlocklistEntry, end: UInt64)] {
        var all: [(entry: BlocklistEntry, end: UInt64)] = []
        for (client, end) in map.blocklist.sorted(by: { $0.key < $1.key }) { all.append((.client(client), end)) }
        for (address, end) in map.blockedAddresses.sorted(by: { $0.key < $1.key }) {
            all.append((.addresses(address), end))
        }
        return all
    }

    var isRange: Bool {
        if case .addresses(let blocked) = self { blocked.prefix != nil } else { false }
    }

    func isIn(_ map: OSDMap) -> Bool {
        switch self {
        case .client(let client): map.blocklist[client] != nil
        case .addresses(let blocked): map.blockedAddresses[blocked] != nil
        }
    }

    // MARK: Names

    /// The entry's name in the output of `nacre`.
    var name: String {
        switch self {
        case .client(let client): BlocklistReport.name(client)
        case .addresses(let blocked): blocked.description
        }
    }

    /// The address as Ceph's tools know it. If Ceph's clients are not admitted, a client keeps the name that `rbd
    /// status` shows.
    func address(_ records: MonitorRecords) -> String {
        switch self {
        case .client(let client):
            guard records.admitsCephClients else { return name }
            if let kept = records[MonitorRecords.address(ofBlocklisted: client)] { return String(kept) }
            return CephInstance.likelyAddress(of: client).description
        case .addresses(let blocked): return CephAddress(blocked).description
        }
    }

    /// The address for text output, in which ranges are marked.
    func markedAddress(_ records: MonitorRecords) -> String { (isRange ? "cidr:" : "") + address(records) }
}

extension MapDraft {
    /// Adds an entry until a time of the monitors' clock, in seconds; 0 removes it.
    mutating func setExpiry(of entry: BlocklistEntry, to end: UInt64) {
        switch entry {
        case .client(let client): blocklist(client, until: end)
        case .addresses(let blocked): block(blocked, until: end)
        }
    }
}
