/// A network as administrators write it: `10.1.0.0/24`, `fd00:1::/64`.
public struct Network: Hashable, Sendable, CustomStringConvertible {
    /// The network as it was written.
    public let description: String
    private let addresses: IPNetwork

    /// Nil unless `text` is a numeric address, a slash and the number of bits that all addresses of the network share.
    public init?(_ text: String) {
        guard text.contains("/"), let addresses = IPNetwork(text) else { return nil }
        (description, self.addresses) = (text, addresses)
    }

    /// True for a numeric address of the network.
    public func contains(_ host: String) -> Bool { addresses.contains(host) }
}
