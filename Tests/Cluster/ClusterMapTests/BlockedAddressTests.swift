import CRUSH
import ClusterMap
import Testing
import Wire

/// Entries of the blocklist for addresses and ranges.
@Suite struct BlockedAddressTests {
    private func address(_ text: String) throws -> NumericAddress { try #require(NumericAddress(text)) }

    private func range(_ text: String, _ prefix: Int) throws -> BlockedAddress {
        let first = try address(text)
        return try #require(BlockedAddress(first, prefix: prefix))
    }

    @Test func rangeContainsAddressesWithItsPrefix() throws {
        let cases: [(first: String, prefix: Int, inside: String, outside: String)] = [
            ("10.0.9.7", 24, "10.0.9.255", "10.0.8.255"), ("10.0.9.7", 32, "10.0.9.7", "10.0.9.6"),
            ("128.0.0.0", 1, "255.1.2.3", "127.0.0.1"), ("10.0.9.0", 24, "::ffff:10.0.9.1", "::10.0.9.1"),
            ("fd00::", 64, "fd00::1:2:3:4", "fd00:0:0:1::"), ("fd00::", 7, "fc00::1", "fe00::"),
            ("fd00::8", 126, "fd00::b", "fd00::c"), ("fd00::8", 128, "fd00::8", "fd01::8"),
            ("::", 1, "::1", "10.0.0.1"),
        ]
        for (first, prefix, inside, outside) in cases {
            let blocked = try range(first, prefix), one = try address(inside), other = try address(outside)
            #expect(blocked.contains(one) && !blocked.contains(other), "\(blocked)")
        }
    }

    @Test func prefixLengthIsValidated() throws {
        let v4 = try address("10.0.9.0"), v6 = try address("fd00::")
        #expect(BlockedAddress(v4, prefix: 0) == nil && BlockedAddress(v4, prefix: 33) == nil)
        #expect(BlockedAddress(v6, prefix: 129) == nil)
        #expect(BlockedAddress(v6, prefix: 33)?.description == "fd00::/33")
        #expect(BlockedAddress(v4).description == "10.0.9.0")
    }

    @Test func entriesRoundTripInMapsAndIncrements() throws {
        let map = OSDMap(cluster: UniqueID(high: 1, low: 2), crush: .newCluster(failureDomain: .osd))
        let single = BlockedAddress(try address("fd00::9")), network = try range("10.0.9.0", 24)
        var increment = OSDMap.Increment(epoch: map.epoch.next)
        increment.blockedAddresses = [single: 100, network: 200]
        #expect(!increment.isEmpty)
        for flags in [nil, MapFlags.noOut] {
            increment.flags = flags
            let read = try OSDMap.Increment(decoding: increment.encoded)
            #expect(read.blockedAddresses == increment.blockedAddresses && read.flags == flags && read.monitors == nil)
        }
        var next = map.changed(by: increment)
        #expect(try OSDMap(decoding: next.encoded).blockedAddresses == [single: 100, network: 200])
        // The second byte is the version that a reader needs: earlier releases would drop the entries.
        #expect(next.encoded[1] == 6)
        let sum = next.checksum()
        increment.blockedAddresses = [single: 0, network: 0]
        next = next.changed(by: increment)
        let sumWithout = next.checksum()
        #expect(next.blockedAddresses.isEmpty && next.encoded[1] == 3 && sumWithout != sum)
    }
}
