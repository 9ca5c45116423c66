import CRUSH
import CephWire
import ClusterMap
import Conditions
import Foundation
import Testing
import Wire

/// The maps that Ceph's clients are given, read by Ceph's own tools.
@Suite(.needs(.monmaptool, .osdmaptool)) struct CephClientMapTests {
    private func write(_ bytes: Bytes, to path: String) throws {
        try Data(bytes.array).write(to: URL(fileURLWithPath: path))
    }

    private func dump(_ map: CephOSDMap) throws -> [String: Any] {
        let tool = try Tool(.osdmaptool)
        try write(map.encoded, to: tool.file("map"))
        // The tool prints the file name before the JSON.
        let text = try tool.run([tool.file("map"), "--dump", "json"]).drop { $0 != "{" }
        return try #require(try JSONSerialization.jsonObject(with: Data(text.utf8)) as? [String: Any])
    }

    @Test(arguments: OracleTests.fixtures) func cephClientsComputeSamePlacement(_ name: String) throws {
        let tool = try Tool(.osdmaptool)
        let map = try CephMap.read(fixturePath(name), with: tool)
        try write(CephOSDMap(map).encoded, to: tool.file("map"))
        let theirs = try OracleTests().oracleDump(tool, tool.file("map"))
        #expect(theirs.count > 200)
        #expect(theirs == OracleTests().dump(map))
    }

    @Test func clientsReadPoolsOSDsAndBlocklist() throws {
        var map = try ChangingCluster(seed: 1).map
        map.epoch = Epoch(77)
        map.nextPool = PoolID(3)
        map.pools[PoolID(1)]?.application = "rbd"
        map.pools[PoolID(1)]?.quota = PoolQuota()
        map.pools[PoolID(1)]?.quota?.bytes = 4096
        map.osds[OSDID(3)]?.markDown(in: Epoch(76), isDead: true)
        map.osds[OSDID(5)] = nil
        map.blocklist[0x0a00_0005_0000_0be1] = 2_000_000_000
        let output = try dump(CephOSDMap(map, resending: [PoolID(1)]))
        #expect(output["fsid"] as? String == "\(map.cluster)")
        #expect(output["epoch"] as? Int == 77)
        #expect(output["pool_max"] as? Int == 2)
        let pools = try #require(output["pools"] as? [[String: Any]])
        #expect(pools.map { $0["pool_name"] as? String } == ["p1", "p2"])
        #expect(pools[0]["quota_max_bytes"] as? Int == 4096)
        #expect((pools[0]["application_metadata"] as? [String: Any])?.keys.sorted() == ["rbd"])
        // Clients resend their requests to the first pool only. Linux reads the older fields.
        for field in ["last_force_op_resend", "last_force_op_resend_prenautilus", "last_force_op_resend_preluminous"] {
            #expect(pools.map { $0[field] as? String } == ["77", "0"], "\(field)")
        }
        #expect((pools[0]["flags_names"] as? String)?.contains("selfmanaged_snaps") == true)
        let osds = try #require(output["osds"] as? [[String: Any]])
        #expect(osds.count == 23)
        #expect(osds.first { $0["osd"] as? Int == 3 }?["up"] as? Int == 0)
        let address = osds[0]["public_addrs"] as? [String: Any]
        let first = (address?["addrvec"] as? [[String: Any]])?.first
        #expect(first?["addr"] as? String == "127.0.0.1:6800" && first?["type"] as? String == "v2")
        let blocked = try #require(output["blocklist"] as? [String: Any])
        #expect(blocked.keys.sorted() == ["10.0.0.5:0/3041", "[fd00:6e61:6372:6500:a00:5:0:be1]:0/0"])
    }

    @Test func clientsReadBlocklistedAddresses() throws {
        var map = try ChangingCluster(seed: 1).map
        for (text, prefix) in [("10.0.9.9", 24), ("fd00::9", 64)] {
            let address = try #require(NumericAddress(text))
            map.blockedAddresses[BlockedAddress(address)] = 2_000_000_000
            let range = try #require(BlockedAddress(address, prefix: prefix))
            map.blockedAddresses[range] = 2_000_000_000
        }
        let output = try dump(CephOSDMap(map))
        let single = try #require(output["blocklist"] as? [String: Any])
        #expect(single.keys.sorted() == ["10.0.9.9:0/0", "[fd00::9]:0/0"])
        let ranges = try #require(output["range_blocklist"] as? [String: Any])
        #expect(ranges.keys.sorted() == ["cidr:10.0.9.9:0/24", "cidr:[fd00::9]:0/64"])
    }

    @Test func clientsReadTheMonitors() throws {
        let tool = try Tool(.monmaptool)
        let cluster = UniqueID(high: 0x0102_0304_0506_0708, low: 0x090a_0b0c_0d0e_0f10)
        let monitors = [("a", "10.0.0.1"), ("b", "fd00::2")].compactMap { name, host in
            CephAddress(Endpoint(host: host, port: 6789)).map { (name: name, address: $0) }
        }
        try write(CephMonitorMap(cluster: cluster, epoch: 5, monitors: monitors).encoded, to: tool.file("map"))
        let output = try tool.run(["--print", tool.file("map")])
        #expect(output.contains("epoch 5") && output.contains("fsid 01020304-0506-0708-090a-0b0c0d0e0f10"))
        #expect(output.contains("0: v2:10.0.0.1:6789/0 mon.a") && output.contains("1: v2:[fd00::2]:6789/0 mon.b"))
    }
}
