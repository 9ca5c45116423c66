import RADOS
import Testing

@Suite struct ClientNameTests {
    @Test func onlyProcessesOfThisPlaceAreKnownToHaveEnded() throws {
        let own = ClientName.own("admin")
        #expect(!ClientName.hasEnded(own))
        let place = try #require(own.split(separator: ".").last)
        // No process has so high a number.
        #expect(ClientName.hasEnded("admin@host:2147483647.\(place)"))
        for name in [
            // Of a program of an earlier release, or one where other processes have these numbers.
            "admin@\(HostName.current):2147483647", "admin@\(HostName.current):2147483647.00000000",
            "admin@host:.\(place)", "admin@host:0.\(place)", "admin@host:-7.\(place)", "host:2147483647.\(place)",
            "test", "",
        ] {
            #expect(!ClientName.hasEnded(name), "\(name)")
        }
    }
}
