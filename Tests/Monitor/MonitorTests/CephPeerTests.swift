import CephSession
import CephWire
import ClusterMap
import Monitor
import Protocol
import Testing
import Wire

/// How a monitor handles the requests of Ceph's clients.
@Suite struct CephPeerTests {
    private let address = CephAddress(.any, CephAddress.Host("127.0.0.1") ?? .none, port: 0, nonce: 7)

    /// Sends a command with the client's `tid`, and returns the request that goes to the leader.
    private func ask(_ json: String, _ tid: UInt64, _ session: SessionID, _ peers: inout CephPeers) throws
        -> CommandRequest
    {
        let front = Bytes.encoding { w in
            // The version fields of an older protocol, and the fsid.
            w.writeRaw(Bytes(repeating: 0, count: 18 + 16))
            w.writeArray([json]) { $0.writeString($1) }
        }
        let message = CephMessage(.command, tid: tid, front: front)
        let actions = try peers.received(message, from: session, leads: true)
        guard case .forward(let request, _)? = actions.first else {
            Issue.record("the monitor asks nobody")
            throw WireError("no question")
        }
        return request
    }

    /// The leader caches its replies per client, across all connections of that client.
    @Test func requestIDIsStableAcrossConnections() throws {
        let map = OSDMap(cluster: UniqueID(high: 1, low: 2), crush: .newCluster(failureDomain: .osd))
        var peers = CephPeers(World.identity, map)
        let client = CephClient(number: 4001, address: address, dialed: address)
        let blocklist = #"{"prefix":"osd blocklist","blocklistop":"add","addr":"127.0.0.1:0/99"}"#
        let pools = #"{"prefix":"osd pool create","pool":"vms","pg_num":8}"#
        peers.opened(SessionID(1), by: client)
        let first = try ask(pools, 1, SessionID(1), &peers)
        #expect(first.words == ["osd", "pool", "create"] && first.arguments["pg_num"] == "8")
        peers.opened(SessionID(2), by: client)
        let again = try ask(pools, 1, SessionID(2), &peers), other = try ask(blocklist, 2, SessionID(2), &peers)
        #expect(again.number == first.number && other.number != first.number)
        #expect(other.words == ["osd", "blocklist", "add"] && other.arguments["client"] == "client.7f00000100000063")
    }

    @Test func logCommandTakesCephArguments() throws {
        let map = OSDMap(cluster: UniqueID(high: 1, low: 2), crush: .newCluster(failureDomain: .osd))
        var peers = CephPeers(World.identity, map)
        peers.opened(SessionID(1), by: CephClient(number: 4001, address: address, dialed: address))
        for (tid, name) in [(UInt64(1), "text"), (2, "logtext")] {
            let request = try ask(#"{"prefix":"log","\#(name)":["disks","swapped"]}"#, tid, SessionID(1), &peers)
            #expect(request.words == ["log"] && request.arguments == ["logtext": "disks swapped"])
        }
        let last = try ask(#"{"prefix":"log last","num":5}"#, 3, SessionID(1), &peers)
        #expect(last.words == ["log", "last"] && last.arguments["num"] == "5")
    }

    /// `ceph tell mon.a` addresses only that monitor.
    @Test func tellIsAnsweredByAddressedMonitor() throws {
        let map = OSDMap(cluster: UniqueID(high: 1, low: 2), crush: .newCluster(failureDomain: .osd))
        var peers = CephPeers(World.identity, map)
        let session = SessionID(1)
        peers.opened(session, by: CephClient(number: 4001, address: address, dialed: address))
        let front = Bytes.encoding { w in
            w.writeRaw(Bytes(repeating: 0, count: 16))
            w.writeArray([#"{"prefix":"mon_status"}"#]) { $0.writeString($1) }
        }
        let actions = try peers.received(CephMessage(.managerCommand, tid: 3, front: front), from: session, leads: true)
        guard case .forward(let request, _)? = actions.first else { throw WireError("no question") }
        #expect(request.words == ["tell"])
        #expect(request.arguments == ["who": "mon.\(World.identity.name)", "args": "mon_status", "form": "ceph"])
        let reply = CommandReply(number: request.number, errno: 0, message: "", output: .empty)
        guard case .send(let answer, _)? = try peers.handleReply(reply, on: session, leads: true).first else {
            throw WireError("no answer")
        }
        #expect(answer.kind == CephMessage.Kind.managerCommandReply.rawValue && answer.tid == 3)
    }

    /// A client whose OSD has died requests the next map once, usually before the monitors have committed it.
    @Test func futureMapIsSentOnceCommitted() throws {
        var map = OSDMap(cluster: UniqueID(high: 1, low: 2), crush: .newCluster(failureDomain: .osd))
        var peers = CephPeers(World.identity, map)
        let session = SessionID(1)
        peers.opened(session, by: CephClient(number: 4001, address: address, dialed: address))
        let front = Bytes.encoding { w in
            w.writeArray(["osdmap"]) { w, name in
                w.writeString(name)
                w.writeU64(UInt64(map.epoch.next.rawValue))
                w.writeU8(1)
            }
        }
        let early = try peers.received(CephMessage(.subscribe, tid: 1, front: front), from: session, leads: true)
        #expect(early.isEmpty)
        /// The number of maps that the client gets with the next epoch.
        func sentWithTheNext() -> Int {
            map.epoch = map.epoch.next
            return peers.advance(map, nil).count
        }
        #expect(sentWithTheNext() == 1 && sentWithTheNext() == 0)
    }

    /// `ceph -w` waits for the log.
    @Test func logSubscriberGetsNewLines() throws {
        let world = try World()
        let osds = try world.threeUp()
        var peers = CephPeers(World.identity, world.map)
        let session = SessionID(1)
        peers.opened(session, by: CephClient(number: 4001, address: address, dialed: address))
        #expect(peers.sendLog(in: world.core.records).isEmpty)
        let front = Bytes.encoding { w in
            w.writeArray(["log-info"]) { w, name in
                w.writeString(name)
                w.writeU64(0)
                w.writeU8(0)
            }
        }
        #expect(try peers.received(CephMessage(.subscribe, tid: 1, front: front), from: session, leads: true).isEmpty)
        /// The number of lines that the client gets, and the last version.
        func sentLines() throws -> [UInt64] {
            try peers.sendLog(in: world.core.records).flatMap { action throws -> [UInt64] in
                guard case .send(let message, session) = action else { return [] }
                #expect(message.kind == CephMessage.Kind.log.rawValue)
                var reader = ByteReader(message.front)
                let version = try reader.readU64()
                _ = try reader.readRaw(2 + 8 + 16)
                return [UInt64(try reader.readU32()), version]
            }
        }
        // The log has three lines. The client gets one, which confirms its subscription.
        #expect(try sentLines() == [1, 3])
        #expect(try sentLines() == [])
        world.kill(osds[2])
        #expect(try sentLines() == [1, 4])
        peers.closed(session)
        world.receive(.boot(osds[2].boot), from: osds[2].session)
        #expect(try sentLines() == [])
    }

    /// `ceph ping mon.a` waits for half a minute.
    @Test func monitorAnswersPing() throws {
        let world = try World()
        var peers = CephPeers(World.identity, world.map)
        let session = SessionID(1)
        peers.opened(session, by: CephClient(number: 4001, address: address, dialed: address))
        let actions = try peers.received(CephMessage(.ping, front: .empty), from: session, leads: true)
        guard case .forward(let request, _)? = actions.first else { throw WireError("no question") }
        let reply = try world.command(world.open(.client), request.number, request.words.joined(separator: " "))
        guard case .send(let answer, _)? = try peers.handleReply(reply, on: session, leads: true).first else {
            throw WireError("no answer")
        }
        var reader = ByteReader(answer.front)
        let text = try reader.readString(atMost: 1 << 20)
        #expect(
            answer.kind == CephMessage.Kind.ping.rawValue && text.contains(#""health":{"#) && text.contains("HEALTH_"))
    }
}
