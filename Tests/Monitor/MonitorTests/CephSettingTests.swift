import CephWire
import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// The settings that monitors send to Ceph's clients.
@Suite struct CephSettingTests {
    @discardableResult
    private func set(_ world: World, _ who: String, _ name: String, _ value: String) throws -> CommandReply {
        let number = UInt64(world.sent.count) + 1
        return try world.command(world.open(.client), number, "config set", ["who": who, "name": name, "value": value])
    }

    /// The settings in the only message, besides the default for the kernel; nil if there is no message.
    private func values(_ messages: [CephMessage]) throws -> [String: String]? {
        guard let message = messages.first else { return nil }
        #expect(messages.count == 1 && message.kind == CephMessage.Kind.settings.rawValue)
        var reader = ByteReader(message.front), values: [String: String] = [:]
        for _ in 0..<(try reader.readU32()) {
            let name = try reader.readString(atMost: 100)
            values[name] = try reader.readString(atMost: 100)
        }
        #expect(values.removeValue(forKey: "rbd_default_map_options") == "ms_mode=prefer-crc")
        return values
    }

    @Test func mostSpecificValueIsSent() throws {
        let world = try World()
        try set(world, "global", "rbd_default_data_pool", "data")
        try set(world, "global", "rbd_default_order", "21")
        try set(world, "client", "rbd_default_order", "20")
        try set(world, "client.vms", "rbd_default_order", "19")
        try set(world, "client", "rbd_qos_bps_limit", "2m")
        try set(world, "global", "osd_max_backfills", "2")
        var expected = ["rbd_default_data_pool": "data", "rbd_default_order": "20", "rbd_qos_bps_limit": "2000000"]
        #expect(try values(CephCaller(world).subscribe("config")) == expected)
        expected["rbd_default_order"] = "19"
        #expect(try values(CephCaller(world, as: "client.vms").subscribe("config")) == expected)
    }

    @Test func changesAreSentToAffectedClients() throws {
        let world = try World(), caller = CephCaller(world)
        #expect(try values(caller.subscribe("config")) == [:])
        try set(world, "client.vms", "rbd_cache", "false")
        #expect(try values(caller.followRecords()) == nil)
        try set(world, "client", "rbd_cache", "no")
        #expect(try values(caller.followRecords()) == ["rbd_cache": "false"])
        try set(world, "client", "rbd_qos_iops_limit", "50")
        try caller.command(#"{"prefix":"config rm","who":"client","name":"rbd_cache"}"#)
        #expect(try values(caller.followRecords()) == ["rbd_qos_iops_limit": "50"])
    }

    @Test func ineffectiveSettingsAreFlaggedOrRejected() throws {
        let world = try World()
        let kept = try set(world, "client", "rbd_default_order", "20")
        #expect(kept.errno == 0 && kept.message.hasPrefix("rbd_default_order applies only to Ceph's clients"))
        #expect(try set(world, "osd", "debug_ms", "1").errno == EINVAL)
        #expect(try set(world, "client", "rbd_default_order", "big").errno == EINVAL)
        #expect(try set(world, "client", "rbd_default_oder", "20").message.contains("'rbd_default_order'"))
    }

    @Test func newOptionsRequireLevel3() throws {
        let world = try World { $0.flags.level = FormatLevel(rawValue: 2) }
        #expect(try set(world, "client", "rbd_default_order", "20").errno == EOPNOTSUPP)
        #expect(try set(world, "client", "rbd_cache", "false").errno == 0)
        #expect(try set(world, "client", "rbd_qos_iops_limit", "50").errno == 0)
    }
}
