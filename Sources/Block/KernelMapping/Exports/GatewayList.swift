import Glibc

/// The gateways that offer an image, in order of preference: the next one is tried when one does not answer.
package struct GatewayList: Hashable, Sendable, CustomStringConvertible {
    /// The maximum number of gateways.
    package static var limit: Int { MappingLimits.maxGateways }
    /// The addresses; never empty.
    package let addresses: [GatewayAddress]

    /// One gateway.
    package init(_ address: GatewayAddress) { addresses = [address] }

    /// Reads the form of `description`: addresses separated by commas. Nil when one is invalid, or there are too many.
    package init?(_ text: String) {
        let fields = text.split(separator: ",", omittingEmptySubsequences: false)
        let addresses = fields.compactMap { GatewayAddress(String($0)) }
        guard addresses.count == fields.count, addresses.count <= MappingLimits.maxGateways else { return nil }
        self.addresses = addresses
    }

    package var description: String { addresses.map(\.description).joined(separator: ",") }

    /// The result of the first gateway for which `body` succeeds. If all fail, throws the error of the first. The
    /// timeout applies to each reply; the default is shorter when there are several gateways.
    func tryInOrder<Result>(
        milliseconds: Int? = nil, _ body: (GatewayConnection) throws(MappingError) -> Result
    ) throws(MappingError) -> Result {
        let usual =
            addresses.count == 1 ? MappingLimits.gatewayTimeoutMilliseconds : MappingLimits.failoverMilliseconds
        var failure: MappingError?
        for address in addresses {
            do throws(MappingError) {
                return try body(try GatewayConnection(address, milliseconds: milliseconds ?? usual))
            } catch {
                failure = failure ?? error
            }
        }
        throw failure ?? MappingError(EINVAL, "no gateway was named")
    }
}
