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
