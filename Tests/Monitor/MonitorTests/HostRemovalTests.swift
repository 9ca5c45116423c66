import Authentication
import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// `host rm`: every key that the host could read becomes invalid, and no other daemon is ever locked out.
@Suite struct HostRemovalTests {
    private let world: World
    private var osds: [TestOSD] = []
    private let authenticator: MonitorAuthenticator

    init() throws {
        let monitors = ["a", "opal", "onyx"].enumerated().map { index, name in
            MonitorRecord(
                number: UInt32(index + 1), name: name, endpoint: Endpoint(host: "10.0.0.\(index + 1)", port: 6789))
        }
        let world = try World(failureDomain: .osd, endpoint: monitors[0].endpoint) { $0.monitors = monitors }
        self.world = world
        authenticator = MonitorAuthenticator(monitor: "a") { world.core.records }
        world.monitors = monitors.map { QuorumMember($0, decides: true, isHere: true, leads: $0.number == 1) }
        for (host, number) in [("pearl", 1), ("opal", 2), ("onyx", 3), ("ruby", 4)] {
            let osd = try world.newOSD(host: host)
            var boot = osd.boot
            boot.endpoint.host = "10.0.0.\(number)"
            world.receive(.boot(boot), from: osd.session)
            osds.append(osd)
        }
        try ask("auth prepare")
        try ask("auth require")
        try ask("auth get-or-create", ["entity": "client.vms", "caps mon": "profile rbd"])
        _ = try world.run("dashboard user set", ["name": "vms"], input: Bytes("hash"))
        for osd in osds {
            world.receive(.wantTickets, from: osd.session)
            world.receive(osd.leading(world.map, .activeClean), from: osd.session)
        }
    }

    @discardableResult
    private func ask(_ words: String, _ arguments: [String: String] = [:]) throws -> CommandReply {
        let reply = try world.command(
            world.open(.client, incarnation: UInt64(world.sent.count) &+ 1_000_000), 1, words, arguments)
        return reply
    }

    private func step() throws -> HostRemovalReport {
        let reply = try ask("host rm", ["host": "opal"])
        try #require(reply.errno == 0, "\(reply.message)")
        return try HostRemovalReport(json: reply.output)
    }

    /// The keys that are accepted for an entity in two attempts.
    private func keys(_ entity: String) -> Set<Secret?> {
        Set([authenticator.admission(for: Bytes(entity))?.secret, authenticator.admission(for: Bytes(entity))?.secret])
    }

    private func report(_ indices: [Int]) {
        for index in indices { world.receive(osds[index].leading(world.map, .activeClean), from: osds[index].session) }
    }

    private func drain() throws {
        let reply = try ask("host drain", ["host": "opal"])
        try #require(reply.errno == 0, "\(reply.message)")
        report([0, 1, 2, 3])
    }

    /// Its monitor is called `a`, so only the address identifies its host.
    @Test func firstMonitorBelongsToItsHostEvenWhenDown() throws {
        func monitors() throws -> [String: [String]] {
            let hosts = try [HostReport](json: try ask("host ls").output)
            return Dictionary(hosts.map { ($0.host, $0.monitors) }) { $1 }
        }
        let before = try monitors()
        #expect(before == ["pearl": ["a"], "opal": ["opal"], "onyx": ["onyx"], "ruby": []])
        try #require(try ask("osd down", ["ids": "0"]).errno == 0)
        world.monitors[0].isReady = false
        #expect(try !world.map.isUp(OSDID(0)) && monitors() == before)
    }

    @Test func removedHostLosesKeysAndOthersAreRotated() throws {
        #expect(try ask("host rm", ["host": "opal"]).message.contains("`nacre host drain opal` first"))
        try drain()
        let names = ["client.admin", "mon.a", "mon.onyx", "osd.0", "osd.2"]
        let before = names.map(keys)
        #expect(try step().waiting == ["its daemons to be locked out"])
        #expect(keys("mon.opal") == [nil] && keys("osd.1") == [nil])
        #expect(names.map(keys) == before, "the host may still hear of new keys")
        // Of two remaining monitors, one stops voting until there is a third.
        #expect(world.map.monitors.map(\.name) == ["a"])
        #expect(try step().waiting == ["mon.opal to be locked out"])
        let removed = world.monitors.remove(at: 1).monitor

        let administrator = try #require(try step().administrator?.entry?.secret)
        #expect(keys("client.admin") == [administrator])
        #expect(world.map.osds[osds[1].id] == nil && world.map.crush.bucket(named: "opal") == nil)
        // Both keys of a daemon are valid until it has the new one.
        for (name, old) in zip(names, before).dropFirst() {
            #expect(keys(name).count == 2 && keys(name).isSuperset(of: old), "\(name) is shut out")
        }
        let handed = world.sent.compactMap { if case .keyring(let text) = $0.message { text } else { nil } }
        #expect(handed.count == 3)
        for index in [0, 2, 3] { world.receive(.wantTickets, from: osds[index].session) }
        report([0, 2, 3])
        #expect(keys("osd.0").isDisjoint(with: before[3]) && keys("osd.0").count == 1)
        #expect(try step().waiting.contains("mon.onyx to take its new key"))
        for _ in 0..<10 {
            world.advance(1000)
            report([0, 2, 3])
        }
        let last = try step()
        #expect(last.waiting == [] && last.clients == ["client.vms"])
        #expect(last.renewals == ["nacre dashboard user set vms"])
        for (name, old) in zip(names, before) { #expect(keys(name).count == 1 && keys(name).isDisjoint(with: old)) }
        #expect(try ask("host rm", ["host": "opal"]).errno == ENOENT)
        // Its monitor still runs, and tries to connect.
        world.monitors.append(QuorumMember(removed, decides: false, isHere: true, leads: false))
        #expect(try ask("host rm", ["host": "opal"]).errno == ENOENT)
    }

    @Test func keysOfServicesAreRemovedOrFetchedByTheirGateway() throws {
        for host in ["opal", "ruby"] {
            let gateway = ["entity": "client.nbd.\(host)", "caps mon": HostKeys.capability(of: host)]
            try ask("auth get-or-create", gateway)
            try ask("auth get-or-create", ["entity": "client.backup.\(host)", "caps mon": "profile backup"])
        }
        let kept = world.core.records.entities.filter { $0.name.text.hasSuffix(".ruby") }
        let gateway = world.open(.client, incarnation: 77, as: "client.nbd.ruby")
        try drain()
        _ = try step()
        #expect(keys("client.backup.opal") == [nil])
        world.monitors.remove(at: 1)
        _ = try step()
        let reply = try world.command(gateway, 1, "host keys", ["host": "ruby"], input: Bytes(Keyring(kept).text))
        let new = try #require(try [EntityReport](json: reply.output).compactMap(\.entry).last)
        #expect(new.name.text == "client.backup.ruby" && keys("client.backup.ruby") == [new.secret])
        #expect(!kept.contains { $0.secret == new.secret })
    }

    /// The OSD's connection broke before it got the new key. It reconnects with the old key, and gets the new one.
    @Test func osdThatMissedItsKeyGetsItOnReconnect() throws {
        try drain()
        _ = try step()
        world.monitors.remove(at: 1)
        world.core.sessionClosed(osds[0].session)
        _ = try step()
        world.clear()
        var back = osds[0]
        back.session = world.open(.osd(back.id), incarnation: back.incarnation, as: "osd.0")
        world.receive(.wantTickets, from: back.session)
        world.receive(back.statistics(world.map), from: back.session)
        #expect(keys("osd.0").count == 2, "it asked for tickets before it was handed its key")
        #expect(world.sent.contains { if case .keyring = $0.message { $0.session == back.session } else { false } })
        world.receive(.wantTickets, from: back.session)
        world.receive(back.statistics(world.map), from: back.session)
        #expect(keys("osd.0").count == 1)
    }

    /// Otherwise the removal would wait forever, and the daemon's old key would stay valid.
    @Test func removedEntityIsNotWaitedFor() throws {
        try drain()
        _ = try step()
        world.monitors.remove(at: 1)
        _ = try step()
        #expect(keys("osd.3").count == 2)
        try ask("auth rm", ["entity": "osd.3"])
        #expect(keys("osd.3") == [nil])
        #expect(try !step().waiting.contains { $0.contains("osd.3") })
    }

    /// The monitor that waits to become a voter is restarting.
    @Test func absentStandbyMonitorKeepsItsKey() throws {
        try drain()
        let before = keys("mon.onyx")
        _ = try step()
        world.monitors.removeLast(2)
        _ = try step()
        #expect(keys("mon.onyx").isSuperset(of: before))
    }

    /// As the monitor `a` of a dead first host, whose vote a spare monitor has taken.
    @Test func absentStandbyMonitorLeavesWithTheHostAtItsAddress() throws {
        try #require(try ask("auth volunteer", ["name": "b", "address": "10.0.0.2:6790"]).errno == 0)
        try #require(try ask("auth get", ["entity": "mon.b"]).errno == 0)
        try drain()
        _ = try step()
        #expect(try ask("auth get", ["entity": "mon.b"]).errno == ENOENT)
        #expect(!world.core.records.joiningMonitorNames.contains("b"))
    }

    @Test func removalIsRefusedWhileOtherDaemonIsDown() throws {
        try drain()
        world.core.sessionInterrupted(osds[2].session)
        #expect(
            try ask("host rm", ["host": "opal"]).message.contains("osd.2 is not connected, and would miss its new key"))
        world.core.sessionResumed(osds[2].session)
        world.monitors[2].isReady = false
        #expect(
            try ask("host rm", ["host": "opal"]).message.contains(
                "mon.onyx is not connected, and would miss its new key"))
        #expect(keys("osd.1") != [nil])
    }
}
