import Glibc

/// An IPv4 or IPv6 network, or a single address.
package struct IPNetwork: Hashable, Sendable {
    /// 4 or 16 bytes. An IPv4 address that is mapped into IPv6 has 4.
    private let bytes: [UInt8]
    /// The number of leading bits that count.
    package let length: Int

    /// Parses `ADDRESS` or `ADDRESS/BITS`.
    package init?(_ text: String) {
        let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
        let isV6 = parts[0].contains(":")
        var bytes = [UInt8](repeating: 0, count: isV6 ? 16 : 4)
        guard inet_pton(isV6 ? AF_INET6 : AF_INET, String(parts[0]), &bytes) == 1,
            var length = parts.count > 1 ? Int(parts[1]) : 8 * bytes.count, (0...8 * bytes.count).contains(length)
        else { return nil }
        if length >= 96, bytes.starts(with: [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff]) {
            (bytes, length) = (Array(bytes.suffix(4)), length - 96)
        }
        (self.bytes, self.length) = (bytes, length)
    }

    package func contains(_ address: String) -> Bool {
        guard let other = IPNetwork(address), other.bytes.count == bytes.count else { return false }
        return bytes.indices.allSatisfy { index in
            (bytes[index] ^ other.bytes[index]) >> (8 - min(8, max(0, length - 8 * index))) == 0
        }
    }
}
