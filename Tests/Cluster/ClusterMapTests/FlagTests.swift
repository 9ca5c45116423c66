import CRUSH
import ClusterMap
import Testing
import Wire

/// Flags and quotas in maps, and their compatibility with earlier releases.
@Suite struct FlagTests {
    private func map() throws -> OSDMap {
        var map = OSDMap(cluster: UniqueID(high: 1, low: 2), crush: .newCluster(failureDomain: .osd))
        map.pools[PoolID(1)] = Pool(
            id: PoolID(1), name: "rbd", size: 3, minSize: 2, groupCount: 8, rule: 0, created: Epoch(1))
        return map
    }

    @Test func flagsAndQuotasRoundTrip() throws {
        var map = try map()
        var increment = OSDMap.Increment(epoch: map.epoch.next)
        increment.flags = [.noOut, .noScrub]
        var pool = try #require(map.pools[PoolID(1)])
        var quota = PoolQuota()
        (quota.bytes, quota.objects, quota.isReached) = (1 << 30, 7, true)
        pool.quota = quota
        increment.pools = [pool]
        let known = try OSDMap.Increment(decoding: increment.encoded)
        #expect(!known.isEmpty && known.flags == [.noOut, .noScrub] && known.pools == [pool])
        #expect(!known.mayMoveGroups(after: map))
        map = map.changed(by: known)
        let again = try OSDMap(decoding: map.encoded)
        #expect(again.flags.words == ["noout", "noscrub"] && again.pools[PoolID(1)]?.quota == quota)
        #expect(again.encoded == map.encoded)
    }

    /// Earlier releases do not know flags and quotas, but must compute the same checksum.
    @Test func checksumIgnoresFlagsAndQuotas() throws {
        var plain = try map()
        var map = plain
        map.flags = .pause
        map.pools[PoolID(1)]?.quota = PoolQuota()
        #expect(map.encoded != plain.encoded && map.checksum() == plain.checksum())
        #expect(plain.checksum() == Checksum.crc32c(plain.encoded))
        // The version, and the oldest version that can read it.
        #expect(Array(map.encoded.array.prefix(2)) == [4, 3] && Array(plain.encoded.array.prefix(2)) == [3, 3])
    }
}
