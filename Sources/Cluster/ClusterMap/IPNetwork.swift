/// The IP addresses that share their leading bits. An IPv4 address that is mapped into IPv6 counts as IPv4.
package struct IPNetwork: Hashable, Sendable {
    private let address: NumericAddress
    /// 32 for IPv4, and 128 for IPv6.
    private let bitCount: Int
    /// The number of shared bits.
    package let length: Int

    /// Without a length, the network has only this address.
    init(_ address: NumericAddress, length: Int?) {
        (self.address, bitCount, self.length) = (address, address.bitCount, length ?? address.bitCount)
    }

    /// Parses `ADDRESS` or `ADDRESS/BITS`.
    package init?(_ text: String) {
        let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
        let writtenBits = parts[0].contains(":") ? 128 : 32
        guard let address = NumericAddress(String(parts[0])),
            let prefix = parts.count > 1 ? Int(parts[1]) : writtenBits,
            (0...writtenBits).contains(prefix)
        else { return nil }
        let hostBits = writtenBits - prefix
        self.address = address
        bitCount = hostBits <= 32 ? address.bitCount : 128
        length = bitCount - hostBits
    }

    func contains(_ other: NumericAddress) -> Bool {
        let hostBits = bitCount - length
        return other.bitCount == bitCount && (other.high ^ address.high) >> max(0, hostBits - 64) == 0
            && (other.low ^ address.low) >> hostBits == 0
    }

    /// False unless `host` is a numeric address.
    package func contains(_ host: String) -> Bool { NumericAddress(host).map(contains) ?? false }
}

extension [IPNetwork] {
    /// The client's address, if these are the networks of trusted proxies. `headers` are the values of
    /// `X-Forwarded-For`. Each proxy appends the address of its own client, so those to the left of the rightmost
    /// untrusted address could be forged.
    package func client(behind peer: String, forwardedFor headers: [String]) -> String {
        func isTrusted(_ address: String) -> Bool { contains { $0.contains(address) } }
        guard isTrusted(peer) else { return peer }
        let chain: [String] = headers.flatMap { $0.split { $0 == "," || $0.isWhitespace } }.map { text in
            // Some proxies write `192.0.2.1:4711` or `[2001:db8::1]:4711`.
            if text.hasPrefix("[") { return String(text.dropFirst().prefix { $0 != "]" }) }
            return String(text.count { $0 == ":" } == 1 ? text.prefix { $0 != ":" } : text)
        }
        return chain.last { !isTrusted($0) } ?? chain.first ?? peer
    }
}
