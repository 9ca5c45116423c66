import CephWire
import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// Commands and requests of Ceph's programs have Ceph's results, or are refused.
@Suite struct CephCommandTests {
    private func admitting(port: UInt16 = 6789) throws -> World {
        let world = try World(endpoint: Endpoint(host: "10.0.0.1", port: port))
        try world.command(
            world.open(.client), 1, "config set", ["who": "global", "name": "ceph_clients", "value": "1"])
        return world
    }

    // MARK: Addresses

    /// Drivers strip the nonce and pass the rest on. Without `v2:`, port 6789 would mean msgr1.
    @Test(arguments: [(6789, "10.0.0.1:3300"), (7000, "10.0.0.1:7000")] as [(UInt16, String)])
    func monitorsHaveAddressesThatClientsCanUse(port: UInt16, place: String) throws {
        let caller = CephCaller(try admitting(port: port))
        for prefix in ["mon dump", "quorum_status", "status", "mon metadata"] {
            let answer = try caller.command(#"{"prefix":"\#(prefix)","format":"json"}"#)
            #expect(answer.output.contains(#""addr":"\#(place)/0""#), "\(answer.output)")
        }
        let status = try caller.command(#"{"prefix":"mon_status","format":"json"}"#, isTell: true)
        #expect(status.output.contains(#""public_addr":"\#(place)/0""#))
        #expect(status.output.contains(#"{"type":"v2","addr":"\#(place)","nonce":0}"#))
        let dump = try caller.command(#"{"prefix":"mon dump"}"#), stat = try caller.command(#"{"prefix":"mon stat"}"#)
        #expect(dump.output.hasPrefix("epoch ") && dump.output.hasSuffix("\n0: v2:\(place)/0 mon.a\n"))
        #expect(stat.output.contains("1 mons at {a=v2:\(place)/0}"))
    }

    @Test func nativeMonDumpKeepsPlainAddressFormat() throws {
        let world = try admitting()
        let reply = try world.command(world.open(.client), 2, "mon dump", ["form": "nacre data"])
        let json = try CephReport(json: reply.output).json
        #expect(json.contains(#""addr":"10.0.0.1:6789""#) && json.contains(#""public_addr":"10.0.0.1:6789""#))
    }

    // MARK: The blocklist

    @Test func blocklistHasCephFormat() throws {
        let world = try admitting(), caller = CephCaller(world)
        func change(_ action: String, _ address: String, _ more: String = "") throws {
            let json = #"{"prefix":"osd blocklist","blocklistop":"\#(action)","addr":"\#(address)"\#(more)}"#
            let answer = try caller.command(json)
            #expect(answer.errno == 0, "\(answer.message)")
        }
        func listed() throws -> Set<String> {
            let lines = try caller.command(#"{"prefix":"osd blocklist ls"}"#).output.split(separator: "\n")
            return Set(lines.map { line in String(line.prefix { $0 != " " }) })
        }
        let entries = ["10.0.0.5:0/77", "198.51.100.7:0/78", "[fd00::5]:0/79", "10.0.9.9:0/0"]
        for address in entries { try change("add", address, #","expire":0.5"#) }
        try change("add", "10.0.9.0/24", #","range":"range","expire":157784760.0"#)
        #expect(try listed() == Set(entries + ["cidr:10.0.9.0:0/24"]))
        let json = try caller.command(#"{"prefix":"osd blocklist ls","format":"json"}"#).output
        #expect(json.contains(#"{"addr":"10.0.9.9:0/0","until":"#) && json.contains(#"{"range":"10.0.9.0:0/24","#))
        let dump = try caller.command(#"{"prefix":"osd dump","format":"json"}"#).output
        #expect(dump.contains(#""range_blocklist":{"cidr:10.0.9.0:0/24":"#) && dump.contains(#""10.0.0.5:0/77":"#))
        for address in entries { try change("rm", address) }
        try change("rm", "10.0.9.0/24", #","range":"range""#)
        #expect(try listed().isEmpty)
        #expect(world.core.records.withPrefix(Bytes("blocklisted/")).isEmpty)
    }

    // MARK: Arguments

    @Test(arguments: [
        #"{"prefix":"osd dump","epoch":1}"#, #"{"prefix":"osd setcrushmap","prior_version":1}"#,
        #"{"prefix":"osd crush rm","name":"osd.0","ancestor":"default"}"#, #"{"prefix":"status","format":"csv"}"#,
        #"{"prefix":"osd pool create","pool":"p","pg_num":8,"pgp_num":4}"#, #"{"prefix":"osd new","uuid":"x"}"#,
        #"{"prefix":"osd blocklist","blocklistop":"clear","addr":"10.0.0.1"}"#,
    ])
    func unsupportedArgumentsAreRejected(json: String) throws {
        let world = try World(), epoch = world.map.epoch
        let answer = try CephCaller(world).command(json)
        #expect(answer.errno == EINVAL && !answer.message.isEmpty && world.map.epoch == epoch)
    }

    @Test func poolCreateWithTargetSizeRatioKeepsPGNumAndSize() throws {
        let world = try World()
        let json = #"{"prefix":"osd pool create","pool":"p","pg_num":8,"pgp_num":8,"size":2,"target_size_ratio":0.5}"#
        #expect(try CephCaller(world).command(json).errno == 0)
        #expect(world.map.pool(named: "p")?.groupCount == 8 && world.map.pool(named: "p")?.size == 2)
    }

    @Test func valueIsNotMistakenForCommand() throws {
        let caller = CephCaller(try World())
        try caller.command(#"{"prefix":"config-key set","key":"k","val":"get_command_descriptions"}"#)
        #expect(try caller.command(#"{"prefix":"config-key get","key":"k"}"#).output == "get_command_descriptions")
    }

    // MARK: Pools

    /// Sends a pool operation, and returns its errno.
    private func changePool(
        _ caller: CephCaller, _ action: UInt32, pool: Int64 = 0, name: String = "", rule: Int16 = -1
    ) throws -> Int32 {
        var answer = try caller.request(.poolChange) { w in
            w.writeU32(UInt32(pool))
            w.writeU32(action)
            w.writeZeros(8 + 8)
            w.writeString(name)
            w.writeU8(0)
            w.writeU16(UInt16(bitPattern: rule))
        }
        _ = try answer.readRaw(18 + 16)
        return -(try answer.readI32())
    }

    @Test func poolOperationsAreApplied() throws {
        let world = try World(), caller = CephCaller(world)
        try caller.command(#"{"prefix":"osd crush rule create-replicated","name":"r","root":"default","type":"host"}"#)
        let rule = try #require(world.map.crush.rule(named: "r")).id.rawValue
        #expect(try changePool(caller, 1, name: "p", rule: 77) == ENOENT)
        #expect(try changePool(caller, 1, name: "p", rule: Int16(rule)) == 0)
        let pool = try #require(world.map.pool(named: "p"))
        #expect(pool.rule == rule)
        // A snapshot of the whole pool.
        #expect(try changePool(caller, 0x11, pool: pool.id.rawValue, name: "s") == EOPNOTSUPP)
        // Deleting a pool that does not exist is not an error.
        for _ in 0..<2 { #expect(try changePool(caller, 2, pool: pool.id.rawValue) == 0) }
        #expect(world.map.pool(named: "p") == nil)
    }

    @Test func spaceIsReportedPerPool() throws {
        let world = try World()
        for osd in try world.threeUp() { world.receive(osd.leading(world.map, .activeClean), from: osd.session) }
        let caller = CephCaller(world), pool = try #require(world.map.pool(named: "rbd")).id
        func space(of pool: PoolID?) throws -> [UInt64] {
            var answer = try caller.request(.getSpace) { $0.writeOptional(pool) { $0.writeI64($1.rawValue) } }
            _ = try answer.readRaw(16 + 8)
            return [try answer.readU64(), try answer.readU64(), try answer.readU64()]
        }
        let report = try SpaceReport(json: try world.command(world.open(.client), 1, "df").output)
        let (used, free) = (report.pools[0].stats.stored >> 10, report.pools[0].stats.maxAvail >> 10)
        #expect(try space(of: pool) == [used + free, used, free])
        #expect(try space(of: nil)[0] == report.stats.totalBytes >> 10)
    }

    // MARK: The manager

    @Test func managerHandlesOnlyPGCommands() throws {
        let manager = CephCaller(try World(), atManager: true)
        let json = #"{"prefix":"pg ls","pool":1,"states":["inconsistent"],"format":"json"}"#
        #expect(try manager.command(json, isTell: true).output.contains(#""pg_stats":[]"#))
        for prefix in ["rbd task add remove", "auth ls", "osd pause"] {
            let answer = try manager.command(#"{"prefix":"\#(prefix)"}"#, isTell: true)
            #expect(answer.errno == EINVAL && answer.message == "No handler found for '\(prefix)'")
        }
    }

    // MARK: Rights

    @Test(arguments: ["allow r", "profile bootstrap-osd"]) func osdMapNeedsReadPermission(capability: String) throws {
        let world = try World()
        try world.command(world.open(.client), 1, "auth add", ["entity": "client.x", "caps mon": capability])
        let caller = CephCaller(world, as: "client.x", isProven: true)
        #expect(try caller.subscribe("monmap").count == 1)
        #expect(try caller.subscribe("osdmap").count == (capability == "allow r" ? 1 : 0))
        #expect(try changePool(caller, 1, name: "p") == EPERM)
    }
}
