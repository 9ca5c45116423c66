import CRUSH
import ClusterMap
import Wire

extension OSDMap {
    /// The first map of a large cluster: hosts of 5 OSDs, racks of 5 hosts, rows of 25 racks, all OSDs up, and one pool
    /// with three copies on different hosts.
    static func largeCluster(osds: Int, groups pgs: UInt32) -> OSDMap {
        var devices: [Device] = []
        var buckets: [Bucket] = []
        func bucket(_ name: String, _ type: UInt16, _ items: [Bucket.Item]) -> Bucket.Item {
            let id = ItemID(Int32(-1 - buckets.count))
            let bucket = Bucket(id: id, name: name, type: TypeID(type), items: items)
            buckets.append(bucket)
            return Bucket.Item(id: id, weight: bucket.weight)
        }
        /// Puts items into buckets of the given size.
        func gather(_ items: [Bucket.Item], by size: Int, into kind: String, _ type: UInt16) -> [Bucket.Item] {
            stride(from: 0, to: items.count, by: size).map { first in
                bucket("\(kind)\(first / size)", type, Array(items[first..<min(first + size, items.count)]))
            }
        }
        let items = (0..<osds).map { number in
            let id = OSDID(Int32(number))
            devices.append(Device(id: id, name: id.description))
            return Bucket.Item(id: ItemID(id), weight: .one)
        }
        let hosts = gather(items, by: 5, into: "host", 1)
        let rows = gather(gather(hosts, by: 5, into: "rack", 3), by: 25, into: "row", 4)
        let root = bucket("default", 11, rows)
        let rule = Rule(
            id: RuleID(0), name: "r", steps: [.take(root.id), .chooseLeafFirstN(count: 0, type: .host), .emit])
        let types = CRUSHMap.newCluster().types
        let crush: CRUSHMap
        do {
            crush = try CRUSHMap(tunables: .jewel, types: types, devices: devices, buckets: buckets, rules: [rule])
        } catch { preconditionFailure("\(error)") }
        var map = OSDMap(cluster: UniqueID(high: 1, low: 2), crush: crush)
        map.epoch = Epoch(1)
        for device in devices {
            var record = OSDRecord(uuid: UniqueID(high: 3, low: UInt64(device.id.rawValue)))
            record.markUp(in: map.epoch, incarnation: 1, endpoint: Endpoint(host: "10.0.0.1", port: 6800))
            map.osds[device.id] = record
        }
        map.pools[PoolID(1)] = Pool(
            id: PoolID(1), name: "p", size: 3, minSize: 2, groupCount: pgs, rule: 0, created: map.epoch)
        map.nextPool = PoolID(2)
        return map
    }
}
