import ClusterMap
import Testing

@Suite struct NetworkTests {
    @Test(arguments: [
        ("10.1.0.0/24", "10.1.0.255", true), ("10.1.0.0/24", "10.1.1.0", false), ("10.1.0.128/25", "10.1.0.127", false),
        ("10.1.0.128/25", "10.1.0.128", true), ("0.0.0.0/0", "203.0.113.9", true), ("10.1.0.5/32", "10.1.0.5", true),
        ("10.1.0.5/32", "10.1.0.4", false), ("fd00:1::/64", "fd00:1::5", true), ("fd00:1::/64", "fd00:1:0:1::5", false),
        ("0.0.0.0/0", "::1", false), ("10.0.0.0/8", "a.example", false),
    ])
    func networkContainsOnlyItsAddresses(network: String, address: String, isIn: Bool) throws {
        #expect(try #require(Network(network)).contains(address) == isIn)
    }

    @Test(arguments: ["", "10.1.0.0", "10.1.0.0/33", "10.1.0.0/-1", "10.1.0/24", "fd00::/129", "10.1.0.0/24/1", "a/8"])
    func invalidNetworkIsRejected(text: String) { #expect(Network(text) == nil) }
}
