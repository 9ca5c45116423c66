import CRUSH
import ClusterMap
import Conditions
import Wire

/// A cluster of 24 OSDs with random changes of every kind.
struct ChangingCluster {
    private(set) var map: OSDMap
    private var random: Seeded
    private static let groups: UInt32 = 32

    init(seed: UInt64) throws {
        random = Seeded(seed: seed)
        map = OSDMap(cluster: UniqueID(high: 1, low: 2), crush: .newCluster(failureDomain: .host))
        map.epoch = Epoch(1)
        for number in 0..<24 as Range<Int32> {
            try map.crush.add(OSDID(number), weight: .one, host: "host\(number / 3)")
            map.osds[OSDID(number)] = Self.record(number)
        }
        _ = try map.crush.addErasureRule(named: "positional", failureDomain: .host)
        for number in 1...2 as ClosedRange<Int64> {
            var pool = Pool(
                id: PoolID(number), name: "p\(number)", size: 3, minSize: 2, groupCount: Self.groups,
                rule: Int32(number - 1), created: Epoch(1))
            if number == 2 { pool.kind = .erasure }
            map.pools[pool.id] = pool
        }
    }

    private static func record(_ number: Int32) -> OSDRecord {
        var record = OSDRecord(uuid: UniqueID(high: 3, low: UInt64(number)))
        record.markUp(in: Epoch(1), incarnation: 1, endpoint: Endpoint(host: "127.0.0.1", port: 6800))
        return record
    }

    private mutating func osd() -> OSDID { OSDID(Int32.random(in: 0..<24, using: &random)) }

    mutating func next() -> (OSDMap, OSDMap.Increment?) {
        var increment = OSDMap.Increment(epoch: map.epoch.next)
        for _ in 0..<Int.random(in: 1...3, using: &random) { change(&increment) }
        map = map.changed(by: increment)
        return (map, increment)
    }

    private mutating func change(_ increment: inout OSDMap.Increment) {
        let (osd, other) = (osd(), osd())
        let pool = PoolID(Int64.random(in: 1...2, using: &random))
        let group = PGID(pool: pool, seed: UInt32.random(in: 0..<Self.groups, using: &random))
        var record = map.osds[osd] ?? Self.record(osd.rawValue)
        switch Int.random(in: 0..<20, using: &random) {
        case 0..<6: record.isUp.toggle()
        case 6..<9: record.reweight = [0, 0x4000, 0xc000, 0x10000].randomElement(using: &random) ?? 0
        case 9, 10: record.primaryAffinity = [0, 0x8000, 0x10000].randomElement(using: &random) ?? 0
        case 11, 12: record.upThru = map.epoch
        case 13 where increment.osds[osd] == nil:
            increment.removedOSDs.append(osd)
            return
        case 14:
            increment.exceptions.upmapItems[group] =
                map.exceptions.upmapItems[group] == nil ? [.init(from: osd, to: other)] : []
            return
        case 15:
            increment.exceptions.upmaps[group] = map.exceptions.upmaps[group] == nil ? [osd, other] : []
            return
        case 16, 17:
            increment.exceptions.temporary[group] = map.exceptions.temporary[group] == nil ? [osd, other] : []
            return
        case 18:
            guard increment.pools.isEmpty, var changed = map.pools[pool] else { return }
            changed.size = 5 - changed.size
            changed.minSize = 2
            increment.pools = [changed]
            return
        default:
            guard increment.crush == nil, !increment.removedOSDs.contains(osd) else { return }
            var crush = map.crush
            try? crush.reweight(osd, to: CRUSHWeight(UInt32.random(in: 1...3, using: &random) << 16))
            increment.crush = crush
            return
        }
        guard !increment.removedOSDs.contains(osd) else { return }
        increment.osds[osd] = record
    }
}
