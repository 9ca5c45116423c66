import RADOS
import Testing

@Suite struct ClientNameTests {
    @Test func onlyLocalProcessesAreKnownToHaveEnded() throws {
        let own = ClientName.own("admin")
        #expect(!ClientName.hasEnded(own))
        let place = try #require(own.split(separator: ".").last)
        // No process has such a high id.
        #expect(ClientName.hasEnded("admin@host:2147483647.\(place)"))
        for name in [
            // Names from an earlier release, or from a system where these ids belong to other processes.
            "admin@\(HostName.current):2147483647", "admin@\(HostName.current):2147483647.00000000",
            "admin@host:.\(place)", "admin@host:0.\(place)", "admin@host:-7.\(place)", "host:2147483647.\(place)",
            "test", "",
        ] {
            #expect(!ClientName.hasEnded(name), "\(name)")
        }
    }
}
