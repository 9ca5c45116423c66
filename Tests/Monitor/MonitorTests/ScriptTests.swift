import ClusterMap
import Foundation
import Monitor
import Protocol
import Testing
import Wire

/// The replies and settings that scripts written for Ceph rely on.
@Suite struct ScriptTests {
    /// Sends a command that asks for this output form. Returns the reply and its decoded report.
    private func ask(
        _ world: World, _ words: String, _ arguments: [String: String] = [:], form: String = "ceph data"
    ) throws -> (reply: CommandReply, answer: CephReport?) {
        let client = world.open(.client, incarnation: 9000 + UInt64(world.sent.count))
        let reply = try world.command(client, 1, words, arguments.merging(["form": form]) { $1 })
        return (reply, try? CephReport(json: reply.output))
    }

    private func fields(_ answer: CephReport?) throws -> [String: Any] {
        let json = try #require(answer?.json)
        return try #require(try JSONSerialization.jsonObject(with: Data(json.utf8)) as? [String: Any])
    }

    private func healthy() throws -> (World, [TestOSD]) {
        let world = try World()
        let osds = try world.threeUp()
        for osd in osds { world.receive(osd.leading(world.map, .activeClean), from: osd.session) }
        return (world, osds)
    }

    @Test func jsonKeepsTheOrderOfItsFields() throws {
        var fields: JSONFields = ["b": 1, "a": "x\"\\\n\u{1}", "none": Int?.none, "list": [1.5, 2], "flag": true]
        #expect(fields.json == #"{"b":1,"a":"x\"\\\n\u0001","list":[1.5,2.0],"flag":true}"#)
        fields["b"] = ["c": 0] as JSONFields
        fields["flag"] = Int?.none
        #expect(fields.json == #"{"b":{"c":0},"a":"x\"\\\n\u0001","list":[1.5,2.0]}"#)
        let report = try HealthReport(
            json: Bytes(
                #"{"status":"HEALTH_OK","checks":{"A,\":":{"severity":"HEALTH_OK","summary":{"message":"}","count":1},"detail":[]}}}"#
            ))
        var copy = JSONFields(report)
        #expect(copy.json == String(report.json()))
        copy["checks"] = 0
        #expect(copy.json == #"{"checks":0,"status":"HEALTH_OK"}"#)
    }

    @Test func poolListHasOnlyNames() throws {
        let (world, _) = try healthy()
        #expect(try ask(world, "osd pool ls").answer?.json == #"["rbd"]"#)
        let size = try ask(world, "osd pool get", ["pool": "rbd", "var": "size"]).answer
        #expect(size?.json == #"{"pool":"rbd","pool_id":1,"size":3}"# && size?.text == "size: 3\n")
        let rule = ["pool": "rbd", "var": "crush_rule"]
        #expect(try ask(world, "osd pool get", rule, form: "ceph").answer?.text == "crush_rule: replicated_rule\n")
        // Under the name `nacre`, the output stays as it was.
        #expect(try ask(world, "osd pool get", rule, form: "nacre").answer?.text == "crush_rule: 0\n")
        let own = try fields(ask(world, "osd pool get", rule, form: "nacre data").answer)
        #expect(own["pool"] as? Int == 1 && own["pool_name"] as? String == "rbd" && own["crush_rule"] as? Int == 0)
    }

    @Test func statusHasFieldsForMonitoringTools() throws {
        let (world, _) = try healthy()
        let status = try fields(ask(world, "status").answer)
        let health = try #require(status["health"] as? [String: Any])
        #expect((health["checks"] as? [String: Any])?.isEmpty == true && health["status"] as? String == "HEALTH_OK")
        #expect((health["notes"] as? [String: Any])?.keys.sorted() == ["AUTH_NONE"])
        #expect(status["quorum_names"] as? [String] == ["a"] && status["mgrmap"] != nil)
        let groups = try #require(status["pgmap"] as? [String: Any])
        #expect(groups["num_pgs"] as? Int == 64 && groups["recovering_objects_per_sec"] == nil)
        let own = try fields(ask(world, "status", form: "nacre data").answer)
        #expect((own["pgmap"] as? [String: Any])?["recovering_objects_per_sec"] as? Int == 0)
    }

    /// Both the exit status and the JSON give the result.
    @Test func unsafeStopIsReported() throws {
        let (world, _) = try healthy()
        let one = try ask(world, "osd ok-to-stop", ["ids": "0"])
        #expect(one.reply.errno == 0)
        #expect(try fields(one.answer)["ok_to_stop"] as? Bool == true)
        let two = try ask(world, "osd ok-to-stop", ["ids": "0 1"])
        #expect(two.reply.errno == EBUSY && two.reply.message.contains("it needs 2"))
        let lists = try fields(two.answer)
        #expect(lists["ok_to_stop"] as? Bool == false && (lists["bad_become_inactive"] as? [String])?.count == 64)
        let destroy = try ask(world, "osd safe-to-destroy", ["ids": "0"])
        #expect(destroy.reply.errno == 0)
        #expect(try fields(destroy.answer)["active"] as? [Int] == [0])
        #expect(try ask(world, "osd safe-to-destroy", ["ids": "0"], form: "ceph").reply.errno == EBUSY)
        #expect(try ask(world, "osd safe-to-destroy", ["ids": "99"], form: "ceph").reply.errno == 0)
    }

    @Test func poolsCanBeProtected() throws {
        let (world, _) = try healthy()
        func set(_ name: String, _ value: String) throws -> CommandReply {
            try ask(world, "osd pool set", ["pool": "rbd", "var": name, "val": value]).reply
        }
        let deletion = ["pool": "rbd", "pool2": "rbd", "yes-i-really-really-mean-it": "true"]
        #expect(try set("nodelete", "1").errno == 0)
        #expect(try ask(world, "osd pool get", ["pool": "rbd", "var": "nodelete"]).answer?.text == "nodelete: true\n")
        #expect(try ask(world, "osd pool delete", deletion).reply.message.contains("nodelete false"))
        #expect(try set("nosizechange", "true").errno == 0)
        #expect(try set("size", "2").errno == EPERM)
        #expect(try set("nosizechange", "maybe").errno == EINVAL)
        #expect(try set("nodelete", "false").errno == 0)
        let forbid = ["who": "mon", "name": "mon_allow_pool_delete", "value": "0"]
        #expect(try ask(world, "config set", forbid).reply.errno == 0)
        #expect(try ask(world, "osd pool delete", deletion).reply.message.contains("mon_allow_pool_delete"))
        #expect(try ask(world, "config rm", forbid).reply.errno == 0)
        #expect(try ask(world, "osd pool delete", deletion).reply.errno == 0)
        #expect(world.map.pools.isEmpty)
        #expect(try set("nodelete", "1").errno == ENOENT)
    }

    @Test func changingPoolApplicationNeedsConfirmation() throws {
        let (world, _) = try healthy()
        var enable = ["pool": "rbd", "var": "application", "val": "rgw", "enable": "true"]
        #expect(try ask(world, "osd pool set", enable).reply.errno == EPERM)
        let note = ["pool": "rbd", "app": "rbd", "key": "k", "value": "v"]
        #expect(try ask(world, "osd pool application set", note).reply.errno == 0)
        #expect(try ask(world, "osd pool application get", ["pool": "rbd"]).answer?.json == #"{"rbd":{"k":"v"}}"#)
        enable["yes-i-really-mean-it"] = "true"
        #expect(try ask(world, "osd pool set", enable).reply.errno == 0)
        #expect(try ask(world, "osd pool application get").answer?.json == #"{"rbd":{"rgw":{}}}"#)
    }

    /// Ceph's tools identify clients by address. A cluster without Ceph clients has no such addresses.
    @Test func clientsAreBlocklistedByAddress() throws {
        let (world, _) = try healthy()
        let client = ["client": "10.0.0.1:0/12"]
        #expect(try ask(world, "osd blocklist add", client).reply.errno == EINVAL)
        let allowCeph = ["who": "global", "name": "ceph_clients", "value": "true"]
        #expect(try ask(world, "config set", allowCeph).reply.errno == 0)
        #expect(try ask(world, "osd blocklist add", client).reply.errno == 0)
        #expect(world.map.blocklist.keys.sorted() == [0x0a00_0001 << 32 | 12])
        #expect(try ask(world, "osd blocklist add", ["client": "10.0.0.1:0/0"]).reply.errno == 0)
        #expect(world.map.blockedAddresses.keys.map(\.description) == ["10.0.0.1"])
        #expect(try ask(world, "osd blocklist rm", client).reply.errno == 0 && world.map.blocklist.isEmpty)
    }

    /// Tools show when OSDs last went up or down.
    @Test func timeOfLastChangeIsStored() throws {
        let (world, osds) = try healthy()
        func since(_ field: String) throws -> Int? { try fields(ask(world, "osd stat").answer)[field] as? Int }
        let (up, isIn) = (try since("osd_up_since"), try since("osd_in_since"))
        #expect(up == Int(world.wallSeconds))
        world.advance(60_000)
        world.kill(osds[2])
        world.kill(osds[2])
        #expect(world.map.osds[osds[2].id]?.isUp == false)
        let down = try since("osd_up_since") ?? 0
        #expect(down > up ?? down)
        #expect(try since("osd_in_since") == isIn)
        try world.restart()
        #expect(try since("osd_up_since") == down)
    }

    /// All spellings of an option are equivalent. An option without effect is stored, and can be read back.
    @Test(arguments: [
        ("osd", "osd max backfills", "4", "osd_max_backfills", "4"),
        ("osd.*", "osd-max-backfills", "4", "osd_max_backfills", "4"),
        ("mon", "mon_clock_drift_allowed", "0.5", "mon_clock_drift_allowed", "1"),
        ("osd", "bluestore_cache_size", "4294967296", "bluestore_cache_size", "4294967296"),
        ("mgr", "mgr/balancer/active", "false", "mgr/balancer/active", "false"),
    ])
    func optionsAreParsedAsInCeph(
        _ who: String, _ name: String, _ value: String, _ known: String, _ kept: String
    ) throws {
        let (world, osds) = try healthy()
        try world.command(osds[0].session, 1, "config follow")
        #expect(try ask(world, "config set", ["who": who, "name": name, "value": value]).reply.errno == 0)
        let target = who.replacing(".*", with: "")
        let client = world.open(.client, incarnation: 3)
        let read = try world.command(client, 1, "config get", ["who": target, "key": known])
        #expect(String(read.output) == "\"\(kept)\"")
        for case (osds[0].session, .settings(let update)) in world.sent {
            #expect(update.values["bluestore_cache_size"] == nil)
        }
        #expect(try ask(world, "config set", ["who": who, "name": "nosuch", "value": "1"]).reply.errno == EINVAL)
        #expect(try ask(world, "config rm", ["who": who, "name": "nosuch"]).reply.errno == 0)
    }

    @Test func perOSDNooutKeepsDownOSDIn() throws {
        let (world, osds) = try healthy()
        #expect(try ask(world, "osd set-group", ["flags": "noout", "ids": "osd.2", "set": "true"]).reply.errno == 0)
        #expect(try ask(world, "osd set-group", ["flags": "nodown", "ids": "osd.2", "set": "true"]).reply.errno != 0)
        #expect(try ask(world, "osd add-noout", ["ids": "nosuch", "set": "true"]).reply.errno == ENOENT)
        world.kill(osds[2])
        func wait() {
            for _ in 0..<70 {
                world.advance(10_000)
                for osd in osds.dropLast() { world.receive(osd.statistics(world.map), from: osd.session) }
            }
        }
        wait()
        #expect(world.map.osds[osds[2].id]?.isIn == true)
        let health = try fields(ask(world, "status").answer)["health"] as? [String: Any]
        #expect((health?["checks"] as? [String: Any])?["OSD_FLAGS"] != nil)
        #expect(try ask(world, "osd rm-noout", ["ids": "2"]).reply.errno == 0)
        wait()
        #expect(world.map.osds[osds[2].id]?.isIn == false)
    }

    @Test func trafficIsCountedByPool() throws {
        let (world, osds) = try healthy()
        guard case .statistics(var reported) = osds[0].statistics(world.map) else { return }
        var traffic = OSDPerformance.ClientTraffic()
        (traffic.writes, traffic.writtenBytes, traffic.reads) = (7, 4096, 2)
        reported.pools = [.init(pool: PoolID(1), traffic: traffic), .init(pool: PoolID(9), traffic: traffic)]
        world.receive(.statistics(reported), from: osds[0].session)
        let pools = try #require(fields(ask(world, "df").answer)["pools"] as? [[String: Any]])
        let stats = try #require(pools.first?["stats"] as? [String: Any])
        #expect(stats["wr"] as? Int == 7 && stats["wr_bytes"] as? Int == 4096 && stats["rd"] as? Int == 2)
        let objects = try ask(world, "df", ["what": "objects"])
        #expect(try #require(objects.answer).json.contains(#""read_ops":2,"read_bytes":0,"write_ops":7"#))
    }

    /// A monitor stops when its disk is full.
    @Test func lowMonitorDiskIsReported() throws {
        let (world, _) = try healthy()
        let record = MonitorRecord(number: 1, name: "a", endpoint: World.identity.endpoint)
        for (free, isNamed) in [(UInt8(4), true), (5, false)] {
            world.monitors = [QuorumMember(record, decides: true, isHere: true, leads: true, diskFree: free)]
            let health = try fields(ask(world, "status").answer)["health"] as? [String: Any]
            #expect(((health?["checks"] as? [String: Any])?["MON_DISK_LOW"] != nil) == isNamed, "\(free) %")
        }
    }

    /// The values may be disk encryption keys.
    @Test func configKeysNeedAdministrator() throws {
        let (world, _) = try healthy()
        #expect(try ask(world, "config-key set", ["key": "dm/1", "val": "hidden"]).reply.errno == 0)
        #expect(try String(ask(world, "config-key get", ["key": "dm/1"]).reply.output) == "hidden")
        #expect(try !String(ask(world, "log last", ["channel": "audit"]).reply.output).contains("hidden"))
        let first = world.open(.client)
        try world.command(first, 1, "auth prepare")
        try world.command(first, 2, "auth add", ["entity": "client.x", "caps mon": "allow rw"])
        try world.command(first, 3, "auth require")
        let reader = world.open(.client, incarnation: 77, as: "client.x")
        #expect(try world.command(reader, 1, "config-key get", ["key": "dm/1"]).errno == EACCES)
        #expect(try world.command(reader, 2, "config get", ["who": "osd"]).errno == 0)
    }
}
