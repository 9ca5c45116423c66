import CRUSH
import ClusterMap
import Testing
import Wire

/// The stored form of erasure-coded pools, and the placement of their copies.
@Suite struct ErasureMapTests {
    private let group = PGID(pool: PoolID(1), seed: 0)

    private func pool(k: Int = 3, m: Int = 2) -> Pool {
        var pool = Pool(
            id: PoolID(1), name: "ec", size: UInt8(k + m), minSize: UInt8(k), groupCount: 1, rule: 0, created: Epoch(1))
        (pool.kind, pool.erasure) = (.erasure, ErasureScheme(dataShards: k, parityShards: m, profile: "p"))
        return pool
    }

    private func encoded(_ pool: Pool) -> Bytes { .encoding { pool.encode(into: &$0) } }

    private func decoded(_ bytes: Bytes) throws -> Pool {
        var reader = ByteReader(bytes)
        return try Pool(from: &reader)
    }

    // MARK: Pools

    @Test(arguments: [false, true]) func poolRoundTripsAsVersion8(hasQuota: Bool) throws {
        for var pool in [pool(k: 2, m: 1), pool(k: 12, m: 4)] {
            if hasQuota {
                pool.quota = PoolQuota()
                pool.quota?.bytes = 5
            }
            let bytes = encoded(pool)
            // Older readers must refuse the pool.
            #expect(bytes.array[..<2] == [8, 8])
            #expect(try decoded(bytes) == pool)
            for count in 0..<bytes.count { #expect(throws: WireError.self) { try decoded(bytes[0..<count]) } }
        }
    }

    @Test func poolWithAnInvalidCodeIsRejected() {
        var (wrongSize, wrongKind, withoutCode) = (pool(), pool(), pool(k: 12))
        (wrongSize.size, wrongKind.kind, withoutCode.erasure) = (4, .replicated, nil)
        for bad in [pool(k: 1), pool(m: 0), pool(m: 5), pool(k: 15), wrongSize, wrongKind, withoutCode] {
            #expect(throws: WireError.self, "\(bad)") { try decoded(encoded(bad)) }
        }
    }

    // MARK: Copies

    /// Eight OSDs. Position i of the PG is on osd.i.
    private func map(m: Int = 2, down: [Int32] = []) throws -> OSDMap {
        var map = OSDMap(cluster: UniqueID(high: 1, low: 2), crush: .newCluster(failureDomain: .osd))
        for index in Int32(0)..<8 {
            try map.crush.add(OSDID(index), weight: .one, host: "host\(index)")
            var record = OSDRecord(uuid: UniqueID(high: 3, low: UInt64(index)))
            record.isUp = !down.contains(index)
            map.osds[OSDID(index)] = record
        }
        var pool = pool(m: m)
        pool.rule = try map.crush.addErasureRule(named: "ec", failureDomain: .osd).rawValue
        map.pools[pool.id] = pool
        map.exceptions.upmaps[group] = osds(Array(0..<Int32(pool.size)))
        return map
    }

    /// -1 stands for a hole.
    private func osds(_ numbers: [Int32]) -> [OSDID] { numbers.map { $0 < 0 ? .none : OSDID($0) } }

    private func expect(
        _ map: OSDMap, up: [Int32], acting: [Int32]? = nil, sourceLocation: SourceLocation = #_sourceLocation
    ) {
        let placement = map.placement(of: group)
        #expect(placement.copies == .init(up: osds(up), acting: osds(acting ?? up)), sourceLocation: sourceLocation)
        #expect(placement.primary == placement.copies?.acting.first, sourceLocation: sourceLocation)
    }

    @Test(arguments: zip(1...4, [3, 3, 4, 5] as [Int32])) func copiesAreTheFirstPositions(m: Int, count: Int32) throws {
        expect(try map(m: m), up: Array(0..<count))
    }

    @Test func downOSDIsNotReplaced() throws {
        let map = try map(down: [0, 4])
        #expect(map.placement(of: group).up == osds([-1, 1, 2, 3, -1]))
        expect(map, up: [1, 2])
    }

    @Test func positionWithoutAnOSDIsSkipped() throws {
        var map = try map()
        map.exceptions.upmaps[group] = osds([0, -1, 2, 3, 4])
        expect(map, up: [0, 2, 3])
    }

    @Test func laterShardHolderLeadsIfAllCopiesAreDown() throws {
        expect(try map(down: [0, 1, 2]), up: [3])
        expect(try map(down: [0, 1, 2, 3, 4]), up: [])
    }

    @Test func primaryAffinityMovesNoShard() throws {
        var map = try map()
        for (osd, copies) in [[1, 0, 2], [2, 0, 1], [3, 0, 1], [4, 0, 1]].enumerated() as EnumeratedSequence<[[Int32]]>
        {
            map.osds[OSDID(Int32(osd))]?.primaryAffinity = 0
            expect(map, up: copies)
            #expect(map.placement(of: group).up == osds([0, 1, 2, 3, 4]))
        }
    }

    @Test func temporarySetListsOnlyCopies() throws {
        var map = try map(down: [6])
        map.exceptions.temporary[group] = osds([6, 7, 1])
        expect(map, up: [0, 1, 2], acting: [7, 1])
        #expect(map.placement(of: group).up == osds([0, 1, 2, 3, 4]))
        // Clients find no primary either, so the monitors remove such a set.
        map.exceptions.temporary[group] = osds([6])
        expect(map, up: [0, 1, 2], acting: [])
    }
}
