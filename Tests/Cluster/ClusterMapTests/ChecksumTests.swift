import ClusterMap
import Testing
import Wire

/// A map's checksum covers all its bytes, but is computed incrementally from the changes.
@Suite struct ChecksumTests {
    @Test(arguments: 1...10 as ClosedRange<UInt64>) func incrementalChecksumMatchesWholeMap(seed: UInt64) throws {
        var cluster = try ChangingCluster(seed: seed)
        var map = cluster.map
        for _ in 0..<100 {
            guard let increment = cluster.next().1 else { continue }
            map = map.changed(by: increment)
            #expect(map.checksum() == Checksum.crc32c(map.encoded), "epoch \(map.epoch)")
        }
    }

    /// Release 41c5f7b omits machines and second addresses from its maps, and its OSDs exit if they compute a different
    /// checksum.
    @Test func checksumIgnoresMachinesAndClusterAddresses() throws {
        var older = try ChangingCluster(seed: 1).map
        var map = older
        for osd in map.osds.keys {
            map.osds[osd]?.machine = "node\(osd.rawValue).example"
            map.osds[osd]?.clusterEndpoint = Endpoint(host: "10.2.0.1", port: 6800)
        }
        #expect(map.encoded != older.encoded && map.checksum() == Checksum.crc32c(older.encoded))
        older.osds[OSDID(1)]?.isUp = false
        map.osds[OSDID(1)]?.isUp = false
        #expect(map.checksum() == Checksum.crc32c(older.encoded))
    }
}
