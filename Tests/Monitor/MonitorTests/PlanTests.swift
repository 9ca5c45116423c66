import Authentication
import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

extension World {
    /// Runs a dry run, which must succeed.
    func plan(_ words: String, _ arguments: [String: String] = [:], input: Bytes = .empty) throws -> Plan {
        let reply = try run("plan " + words, PlanRequest(isDryRun: true).adding(to: arguments), input: input)
        try #require(reply.errno == 0, "\(reply.message)")
        return try Plan(json: reply.output)
    }

    func run(_ words: String, _ arguments: [String: String], expecting plan: Plan) throws -> CommandReply {
        try run("plan " + words, PlanRequest(digest: plan.digest).adding(to: arguments))
    }
}

/// What commands would do, and the guards against what cannot be mended.
@Suite struct PlanTests {
    private let world: World
    private let osds: [TestOSD]
    private let deletion = ["pool": "rbd", "pool2": "rbd", "yes-i-really-really-mean-it": "true"]

    init() throws {
        (world, osds) = try World.hosts([[10], [10], [10]])
        report()
    }

    /// Each PG is clean, and has two objects in 1 MiB.
    private func report(_ osds: [TestOSD]? = nil, used: UInt64 = 1 << 30, bytes: UInt64 = 1 << 20) {
        for osd in osds ?? self.osds {
            guard case .statistics(var statistics) = osd.leading(world.map, .activeClean, used: used) else { continue }
            for index in statistics.groups.indices {
                (statistics.groups[index].counts.objects, statistics.groups[index].counts.bytes) = (2, bytes)
            }
            world.receive(.statistics(statistics), from: osd.session)
        }
    }

    private func requireKeys() throws {
        _ = try world.run("auth prepare")
        var draft = MapDraft(after: world.map, records: world.core.records)
        draft.setRecord(MonitorRecords.required, to: .empty)
        try world.log.append(draft.finish())
        try world.restart()
        world.advance(ClusterView.countTimeout)
    }

    private func member(_ number: UInt32, isReady: Bool = true) -> QuorumMember {
        let monitor = MonitorRecord(
            number: number, name: "host\(number)", endpoint: Endpoint(host: "10.0.0.\(number + 1)", port: 6789))
        return QuorumMember(monitor: monitor, isMember: true, isReady: isReady, leads: number == 0, clockSkew: 0)
    }

    @Test func poolIsDeletedOnlyWhileItsPlanHolds() throws {
        let pool = try #require(world.map.pool(named: "rbd")), plan = try world.plan("osd pool delete", deletion)
        let contents = "\(TextFormat.bytes(UInt64(pool.groupCount) << 20)) in \(2 * pool.groupCount) objects"
        #expect(plan.losses == [Plan.Item("pool", id: "\(pool.id.rawValue)", name: "rbd", contents)])
        _ = try world.run("osd pool rename", ["srcpool": "rbd", "destpool": "old"])
        _ = try world.run("osd pool create", ["pool": "rbd", "pg_num": "1"])
        let epoch = world.map.epoch
        #expect(try world.run("osd pool delete", deletion, expecting: plan).errno == ESTALE && world.map.epoch == epoch)
        let current = try world.plan("osd pool delete", deletion)
        #expect(try world.run("osd pool delete", deletion, expecting: current).errno == 0)
        #expect(world.map.poolsInOrder.map(\.name) == ["old"])
        #expect(world.core.records.log(.audit).last?.text.hasSuffix("': " + current.summary) == true)
    }

    @Test func planIsCheckedAgainstTheChangesOfItsOwnEpoch() throws {
        let plan = try world.plan("osd pool delete", deletion), client = world.open(.client)
        world.commitsAtOnce = false
        world.clear()
        world.ask(client, 1, "osd set", ["key": "noout"])
        world.ask(client, 2, "osd pool rename", ["srcpool": "rbd", "destpool": "old"])
        world.ask(client, 3, "osd pool create", ["pool": "rbd", "pg_num": "1"])
        world.ask(client, 4, "plan osd pool delete", PlanRequest(digest: plan.digest).adding(to: deletion))
        for _ in 0..<2 { try world.commit() }
        #expect(world.ends == [0, 0, 0, ESTALE] && world.map.pools.count == 2)
    }

    @Test func dryRunGetsTheRefusalAndNeedsTheRights() throws {
        let dryRun = PlanRequest(isDryRun: true)
        #expect(try world.run("plan osd pool delete", dryRun.adding(to: ["pool": "rbd"])).errno == EPERM)
        for words in ["status", "gateway report", "turn take", "plan osd out", ""] {
            #expect(try world.run("plan " + words, dryRun.adding(to: [:])).errno == EINVAL)
        }
        _ = try world.run("auth add", ["entity": "client.x", "caps mon": "allow r"])
        let reader = world.open(.client, as: "client.x")
        #expect(try world.command(reader, 1, "plan osd out", dryRun.adding(to: ["ids": "0"])).errno == EACCES)
    }

    @Test func quotaBelowTheUseStopsWrites() throws {
        let quota = ["pool": "rbd", "field": "max_bytes", "val": "500"]
        #expect(
            try world.plan("osd pool set-quota", quota).stops.first?.contains("writes that need space fail") == true)
        #expect(try world.plan("osd pool set-quota", quota.merging(["val": "1T"]) { $1 }).stops.isEmpty)
        #expect(try world.run("osd pool set-quota", quota).message.hasPrefix("warning: pool 'rbd' stores "))
    }

    @Test func dataNeedsPlacesAndSpace() throws {
        func notes() throws -> String { try world.plan("osd out", ["ids": "0"]).notes.joined() }
        #expect(try notes().contains("places for 2 of its 3 copies"))
        let spare = try world.newOSD(host: "spare")
        world.receive(.boot(spare.boot), from: spare.session)
        report(osds + [spare])
        #expect(try notes() == "The cluster loses 10 GiB of its capacity, and up to 1 GiB move to other OSDs.")
        report(osds + [spare], used: 7 << 30, bytes: 200 << 20)
        #expect(try notes().contains("not enough space"))
    }

    @Test func newPoolIsJudgedByItsCopies() throws {
        func notes(_ size: String) throws -> String {
            try world.plan("osd pool create", ["pool": "new", "size": size, "pg_num": "4"]).notes.joined()
        }
        #expect(try notes("3").isEmpty && notes("2").contains("min_size 1"))
        #expect(try notes("4").contains("places for 3 of its 4 copies, so it stays degraded"))
        #expect(try notes("7").contains("does not serve"))
    }

    @Test func maintenanceAsksForOSDsAndMonitors() throws {
        func notes() throws -> [String] { try world.plan("osd set-group", ["ids": "host1", "set": "true"]).notes }
        world.monitors = [member(0), member(1), member(2)]
        #expect(try notes().isEmpty)
        world.monitors[2].isReady = false
        #expect(try notes().map { $0.hasPrefix("Do not stop host1 yet: not enough monitors") } == [true])
        world.kill(osds[2])
        report(Array(osds.prefix(2)))
        #expect(try notes().count == 2)
        #expect(
            try world.plan("osd down", ["ids": "1"]).stops.first?.contains("PGs of pool 'rbd' do not serve") == true)
    }

    @Test func hostRemovalIncludesItsLaterSteps() throws {
        world.kill(osds[2])
        let plan = try world.plan("host rm", ["host": "host2", "yes-i-really-mean-it": "true"])
        #expect(plan.losses.map(\.id) == [osds[2].uuid.description] && plan.targets.contains { $0.kind == "host" })
        #expect(plan.notes.joined().contains("acknowledged writes may be lost"))
    }

    @Test func keyIsKnownByItsSecretAndNeverShown() throws {
        let key = ["entity": "client.x"], caps = key.merging(["caps mon": "allow r", "caps osd": "allow rw"]) { $1 }
        _ = try world.run("auth add", caps)
        _ = world.open(.client, as: "client.x")
        let secret = try #require(world.core.records.entities.first?.secret?.text),
            plan = try world.plan("auth rm", key)
        #expect(plan.users == ["client"] && plan.stops.first?.hasPrefix("client.x loses access") == true)
        let less = try world.plan("auth caps", key.merging(["caps mon": "allow r"]) { $1 })
        #expect(less.losses.map(\.detail) == ["osd 'allow rw'"])
        #expect(!String(try [plan, less, world.plan("auth get-or-create", caps)].json()).contains(secret))
        _ = try (world.run("auth rm", key), world.run("auth add", caps))
        #expect(try world.run("auth rm", key, expecting: plan).errno == ESTALE)
    }

    @Test func voterKeepsItsKeyUnlessForced() throws {
        try requireKeys()
        let entity = ["entity": "mon.a"], name = try #require(EntityName.monitor("a"))
        var entry = try #require(world.core.records.entity(name))
        #expect(try world.run("auth import", input: Bytes(Keyring([entry]).text)).errno == 0)
        entry.secret = Secret(Bytes(repeating: 200, count: Secret.standardSize))
        #expect(try world.run("auth import", input: Bytes(Keyring([entry]).text)).errno == EPERM)
        #expect(try world.run("auth caps", entity.merging(["caps mon": "allow r"]) { $1 }).errno == EPERM)
        #expect(try world.run("auth rm", entity).errno == EPERM)
        #expect(try world.plan("auth rotate", entity).stops.isEmpty)
        let forced = try world.run("auth rm", entity.merging(["yes-i-really-mean-it": "true"]) { $1 })
        #expect(forced.errno == 0 && forced.message.hasPrefix("warning: mon.a is locked out"))
        let osd = try world.run("auth rm", ["entity": "osd.0"])
        #expect(osd.errno == 0 && osd.message.hasPrefix("warning: osd.0 is locked out"))
    }

    @Test func healthWarnsOfMinSizeOneFromThreeCopiesOn() throws {
        _ = try world.run("osd pool create", ["pool": "two", "size": "2", "pg_num": "1"])
        #expect(try world.details(of: "POOL_MIN_SIZE_ONE") == nil)
        _ = try world.run("osd pool set", ["pool": "rbd", "var": "min_size", "val": "1"])
        #expect(try world.details(of: "POOL_MIN_SIZE_ONE") == ["pool 'rbd' has 3 copies, but min_size 1"])
    }

    @Test func earlierMapsCanBeRead() throws {
        let old = world.map
        _ = try world.run("osd crush reweight", ["name": "osd.0", "weight": "2"])
        let epoch = ["epoch": "\(old.epoch)"]
        #expect(old.crush != world.map.crush)
        #expect(try world.run("osd getcrushmap", epoch).output == old.crush.compiled)
        #expect(try world.run("osd getmap", epoch).output == old.encoded)
        #expect(try world.run("osd getmap", ["epoch": "0"]).output == world.map.encoded)
        #expect(try world.run("osd getmap", ["epoch": "\(world.map.epoch.next)"]).errno == ENOENT)
    }
}
