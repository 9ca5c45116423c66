import ClusterMap
import Testing

@Suite struct IPNetworkTests {
    @Test(arguments: [
        ("10.1.0.0/23", "10.1.1.9", "10.1.2.0"), ("10.1.0.0/24", "::ffff:10.1.0.9", "::10.1.0.9"),
        ("::ffff:10.1.0.0/120", "10.1.0.9", "10.1.1.9"), ("0.0.0.0/0", "255.0.0.1", "::1"),
        ("::/0", "fd00::1", "10.0.0.1"),
        ("fd00:1::/63", "fd00:1:0:1::5", "fd00:1:0:2::5"), ("fd00::1/128", "fd00::1", "localhost"),
    ])
    func addressesAreMatched(network: String, inside: String, outside: String) throws {
        let parsed = try #require(Network(network))
        #expect(parsed.contains(inside) && !parsed.contains(outside))
    }

    @Test(arguments: ["", "10.0.0.0/", "10.0.0.0/33", "10.0.0.0/-1", "10.0.0.0/8/8", "::/129", "host/8"])
    func invalidTextIsRefused(text: String) { #expect(IPNetwork(text) == nil) }
}
