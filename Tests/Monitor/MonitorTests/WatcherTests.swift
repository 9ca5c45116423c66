import CephSession
import CephWire
import ClusterMap
import Foundation
import Monitor
import Protocol
import Testing
import Wire

/// Tools that monitor and administer Ceph get the fields that they read. Each request uses Ceph's protocol and argument
/// names.
@Suite struct WatcherTests {
    /// A request, and the fields that the tool reads from the reply: `a.b` is a field of `a`, and `a[].b` a field of
    /// each element.
    struct Request: CustomTestStringConvertible, Sendable {
        let program: String
        let json: String
        let fields: String
        var testDescription: String { "\(program): \(json)" }

        init(_ program: String, _ json: String, _ fields: String = "") {
            (self.program, self.json, self.fields) = (program, json, fields)
        }
    }

    private static let requests = [
        Request("check_ceph_health", #"{"prefix":"health","format":"json"}"#, "status checks"),
        Request("check_ceph_health", #"{"prefix":"health","detail":"detail","format":"json"}"#, "status checks"),
        Request(
            "check_ceph_mon", #"{"prefix":"quorum_status"}"#, "monmap.mons[].name quorum_names quorum_leader_name"),
        Request("check_ceph_mgr", #"{"prefix":"mgr dump","format":"json"}"#, "active_name standbys[].name"),
        Request(
            "check_ceph_osd_df", #"{"prefix":"osd df","format":"json"}"#, "nodes[].id nodes[].name nodes[].utilization"),

        Request(
            "Zabbix", #"{"prefix":"status","format":"json"}"#,
            """
            health.status pgmap.pgs_by_state[].state_name pgmap.pgs_by_state[].count pgmap.num_pgs osdmap.num_osds \
            osdmap.num_in_osds osdmap.num_up_osds monmap.num_mons monmap.min_mon_release_name
            """),
        Request(
            "Zabbix", #"{"prefix":"df","detail":"detail","format":"json"}"#,
            """
            stats.total_bytes stats.total_avail_bytes stats.total_used_bytes pools[].name pools[].stats.percent_used \
            pools[].stats.objects pools[].stats.bytes_used pools[].stats.rd pools[].stats.rd_bytes pools[].stats.wr \
            pools[].stats.wr_bytes pools[].stats.stored_raw pools[].stats.max_avail
            """),
        Request(
            "Zabbix", #"{"prefix":"pg dump","format":"json"}"#,
            """
            pg_map.osd_stats[].osd pg_map.osd_stats[].num_pgs pg_map.osd_stats[].kb pg_map.osd_stats[].kb_used \
            pg_map.osd_stats[].perf_stat.apply_latency_ms pg_map.osd_stats[].perf_stat.commit_latency_ms
            """),
        Request(
            "Zabbix", #"{"prefix":"osd dump","format":"json"}"#,
            """
            osds[].osd osds[].in osds[].up pg_temp full_ratio nearfull_ratio backfillfull_ratio pools[].pool_name \
            pools[].crush_rule
            """),
        Request("Zabbix", #"{"prefix":"osd crush tree","format":"json"}"#, "nodes[].id nodes[].name nodes[].type"),
        Request(
            "Zabbix", #"{"prefix":"osd crush rule dump","format":"json"}"#,
            "[].rule_id [].rule_name [].steps[].op"),

        Request(
            "Proxmox", #"{"prefix":"status","format":"json"}"#,
            """
            quorum_names mgrmap.active_name mgrmap.standbys[].name fsmap.by_rank health.checks monmap.mons[].name \
            monmap.mons[].addr pgmap.bytes_used pgmap.bytes_total osdmap.num_osds progress_events
            """),
        Request(
            "Proxmox", #"{"prefix":"osd tree","format":"json"}"#,
            "nodes[].id nodes[].name nodes[].type nodes[].crush_weight"),
        Request(
            "Proxmox", #"{"prefix":"pg dump","dumpcontents":["osds"],"format":"json"}"#,
            "osd_stats[].osd osd_stats[].kb osd_stats[].kb_used osd_stats[].perf_stat.commit_latency_ms"),
        Request("Proxmox", #"{"prefix":"osd metadata","format":"json"}"#, "[].id [].hostname [].ceph_version_short"),
        Request("Proxmox", #"{"prefix":"osd metadata","id":0,"format":"json"}"#, "id hostname ceph_version"),
        Request(
            "Proxmox", #"{"prefix":"mon metadata","format":"json"}"#, "[].name [].addr [].hostname [].ceph_version"),
        Request(
            "Proxmox", #"{"prefix":"mgr metadata","format":"json"}"#, "[].name [].addr [].hostname [].ceph_version"),
        Request("Proxmox", #"{"prefix":"mds metadata","format":"json"}"#, "[]"),
        Request("Proxmox", #"{"prefix":"mds stat","format":"json"}"#, "fsmap.standbys fsmap.filesystems"),
        Request("Proxmox", #"{"prefix":"fs ls","format":"json"}"#, "[]"),
        Request(
            "Proxmox", #"{"prefix":"osd dump","format":"json"}"#,
            """
            flags pools[].pool pools[].size pools[].min_size pools[].pg_num pools[].type pools[].pg_autoscale_mode \
            pools[].options pools[].application_metadata.rbd require_osd_release
            """),
        Request("Proxmox", #"{"prefix":"osd pool autoscale-status","format":"json"}"#, "[].pool_name [].pg_num_final"),
        Request("Proxmox", #"{"prefix":"osd lspools","format":"json"}"#, "[].poolnum [].poolname"),
        Request("Proxmox", #"{"prefix":"versions","format":"json"}"#, "mon osd mgr overall"),
        Request("Proxmox", #"{"prefix":"config-key dump","key":"config/","format":"json"}"#),
        Request("Proxmox", #"{"prefix":"mon ok-to-rm","id":"c"}"#),
        Request("Proxmox", #"{"prefix":"osd ok-to-stop","ids":["0"],"format":"json"}"#, "ok_to_stop osds"),
        Request("Proxmox", #"{"prefix":"osd in","ids":["osd.0"],"format":"plain"}"#),
        Request("Proxmox", #"{"prefix":"osd set","key":"noout"}"#),
        Request("Proxmox", #"{"prefix":"osd pool create","pool":"vms","pg_num":8,"format":"plain"}"#),
        Request("Proxmox", #"{"prefix":"osd pool set","pool":"rbd","var":"size","val":"3","format":"plain"}"#),
        Request("Proxmox", #"{"prefix":"osd pool application enable","pool":"rbd","app":"rbd"}"#),

        Request("ceph-csi", #"{"prefix":"osd pool get","pool":"rbd","var":"size","format":"json"}"#, "size pool_id"),
        Request("ceph-csi", #"{"prefix":"osd blocklist","blocklistop":"add","addr":"10.0.0.1:0/12"}"#),
        Request("Cinder", #"{"prefix":"osd pool get-quota","pool":"rbd","format":"json"}"#, "quota_max_bytes"),
        Request("Ansible", #"{"prefix":"osd find","id":0,"format":"json"}"#, "osd addrs.addrvec[].nonce host"),
        Request("Ansible", #"{"prefix":"osd crush set-device-class","class":"ssd","ids":["0"]}"#),
        Request("Ansible", #"{"prefix":"osd reweight","id":0,"weight":0.5}"#),
        Request("Ansible", #"{"prefix":"mon feature ls","format":"json"}"#, "monmap.persistent"),
        Request("Ansible", #"{"prefix":"osd erasure-code-profile ls","format":"json"}"#, "[]"),
        Request(
            "Ansible", #"{"prefix":"pg ls-by-pool","poolstr":"rbd","format":"json"}"#,
            "pg_stats[].pgid pg_stats[].last_clean"),
    ]

    private let address = CephAddress(.any, CephAddress.Host("127.0.0.1") ?? .none, port: 0, nonce: 7)

    /// A healthy cluster with three monitors.
    private func cluster() throws -> World {
        let world = try World()
        for osd in try world.threeUp() { world.receive(osd.leading(world.map, .activeClean), from: osd.session) }
        world.monitors = ["a", "b", "c"].enumerated().map { index, name in
            let record = MonitorRecord(
                number: UInt32(index + 1), name: name, endpoint: Endpoint(host: "10.0.0.\(index + 1)", port: 3300))
            return QuorumMember(record, decides: true, isHere: true, leads: index == 0)
        }
        return world
    }

    /// What the program gets: errno, message and output.
    private func answer(to json: String, _ world: World) throws -> (errno: Int32, message: String, output: Bytes) {
        var peers = CephPeers(World.identity, world.map)
        let session = SessionID(1)
        peers.opened(session, by: CephClient(number: 4001, address: address, dialed: address))
        let front = Bytes.encoding { w in
            // The version fields of an older protocol, and the fsid.
            w.writeRaw(Bytes(repeating: 0, count: 18 + 16))
            w.writeArray([json]) { $0.writeString($1) }
        }
        let actions = try peers.received(CephMessage(.command, tid: 1, front: front), from: session, leads: true)
        guard case .forward(let request, _)? = actions.first else {
            guard case .send(let refusal, _)? = actions.first else { throw WireError("no question") }
            throw WireError("refused: \(String(refusal.front).filter { $0.isASCII && !$0.isNewline })")
        }
        let client = world.open(.client, incarnation: 4001)
        let reply = try world.command(
            client, request.number, request.words.joined(separator: " "), request.arguments, input: request.input)
        guard case .send(let response, _)? = try peers.handleReply(reply, on: session, leads: true).first else {
            throw WireError("no answer")
        }
        return (reply.errno, reply.message, response.data.joined)
    }

    /// Whether a value has a field. A list must have elements, unless its name is the end of the path.
    private func has(_ value: Any, _ path: Substring) -> Bool {
        guard !path.isEmpty else { return true }
        if path.hasPrefix("[]") {
            guard let list = value as? [Any] else { return false }
            let rest = path.dropFirst(path.hasPrefix("[].") ? 3 : 2)
            return rest.isEmpty || !list.isEmpty && list.allSatisfy { has($0, rest) }
        }
        let name = path.prefix { $0 != "." && $0 != "[" }
        guard let field = (value as? [String: Any])?[String(name)] else { return false }
        let rest = path.dropFirst(name.count)
        return has(field, rest.hasPrefix(".") ? rest.dropFirst() : rest)
    }

    @Test(arguments: requests) func replyHasFieldsThatMonitoringToolsRead(_ query: Request) throws {
        let (errno, message, output) = try answer(to: query.json, try cluster())
        #expect(errno == 0, "\(message)")
        guard !query.fields.isEmpty else { return }
        let value = try JSONSerialization.jsonObject(with: Data(output.array))
        for field in query.fields.split(separator: " ") { #expect(has(value, field), "there is no \(field)") }
    }

    /// A key without capabilities would grant nothing.
    @Test func capabilitiesAreStored() throws {
        let world = try cluster()
        let caps = #""caps":["mon","profile rbd","osd","profile rbd pool=vms"]"#
        let made = try answer(
            to: #"{"prefix":"auth get-or-create","entity":"client.vms",\#(caps),"format":"json"}"#, world)
        #expect(made.errno == 0, "\(made.message)")
        let keyring = try answer(to: #"{"prefix":"auth get","entity":"client.vms"}"#, world)
        #expect(String(keyring.output).contains(#"caps osd = "profile rbd pool=vms""#), "\(String(keyring.output))")
    }
}
