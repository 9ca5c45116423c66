import Authentication
import ClusterMap
import Glibc
import MapArchive
import Monitor
import MonitorBackup
import Protocol
import Sites
import Testing
import Wire

/// Monitors that are rebuilt from the archive of an OSD.
@Suite final class RebuildTests {
    private let old: World
    private let osds: [TestOSD]
    private var archive: TestArchive
    private var number: UInt64 = 0
    private var drawn: UInt8 = 100
    private let key = String(repeating: "ab", count: 32)

    init() throws {
        old = try World()
        osds = try old.threeUp()
        archive = try TestArchive()
    }

    private func reply(_ world: World, _ words: String, _ arguments: [String: String] = [:], input: Bytes = .empty)
        throws -> CommandReply
    {
        number += 1
        return try world.command(world.open(.client, incarnation: 5), number, words, arguments, input: input)
    }

    @discardableResult
    private func run(_ world: World, _ words: String, _ arguments: [String: String] = [:], input: Bytes = .empty) throws
        -> Bytes
    {
        let reply = try reply(world, words, arguments, input: input)
        try #require(reply.errno == 0, "\(words): \(reply.message)")
        return reply.output
    }

    private func takeSnapshots(_ count: Int, in world: World) throws {
        for _ in 0..<count { try run(world, "osd pool selfmanaged-snap create", ["pool": "rbd"]) }
    }

    private func backUp() throws -> MonitorBackup {
        try MonitorBackup(
            opening: try run(old, MonitorBackup.command, input: Bytes(key)), with: Bytes(repeating: 0xab, count: 32))
    }

    private func makeRebuild(_ change: (inout MonitorRebuild.Inputs) -> Void = { _ in }) throws -> MonitorRebuild {
        var inputs = MonitorRebuild.Inputs(
            history: try archive.history,
            monitor: MonitorRecord(number: 9, name: "a", endpoint: World.identity.endpoint))
        change(&inputs)
        return try MonitorRebuild(inputs, seconds: old.wallSeconds) { count in
            drawn += 1
            return Bytes(repeating: drawn, count: count)
        }
    }

    private func start(_ rebuild: MonitorRebuild) throws -> World {
        let world = try World { $0 = rebuild.inputs.history.first }
        try world.log.append(rebuild)
        try world.restart()
        return world
    }

    private func rebuilt(_ change: (inout MonitorRebuild.Inputs) -> Void = { _ in }) throws -> World {
        try archive.follow(old)
        return try start(try makeRebuild(change))
    }

    private func maps(of world: World, through end: Epoch) throws -> [OSDMap] {
        var maps = [try OSDMap(decoding: world.firstMap())]
        while let last = maps.last, last.epoch < end {
            maps.append(try last.applying(try OSDMap.Increment(decoding: try world.log.increment(last.epoch.next))))
        }
        return maps
    }

    // MARK: Maps

    @Test func everyEpochKeepsItsPlacementAndTheNewestItsContent() throws {
        try takeSnapshots(4, in: old)
        try archive.follow(old)
        try run(old, "osd pool create", ["pool": "vms", "pg_num": "8"])
        try run(old, "osd pool selfmanaged-snap rm", ["pool": "rbd", "snapid": "2"])
        try run(old, "osd pool set", ["pool": "rbd", "var": "pg_num", "val": "128"])
        try run(old, "osd set", ["key": "noscrub"])
        try run(old, "osd blocklist add", ["client": "client.00000000000000aa"])
        try run(old, "osd pool selfmanaged-snap rm", ["pool": "rbd", "snapid": "4"])
        let world = try rebuilt(), end = old.map.epoch
        let (before, after) = (try maps(of: old, through: end), try maps(of: world, through: end))
        #expect(zip(before, after).allSatisfy { $0.placesGroups(as: $1) && $0.flags == $1.flags })
        #expect(after.last?.encoded == old.map.encoded)
        #expect(world.map.blocklist == old.map.blocklist && world.map.blocklist.count == 1)
    }

    @Test func snapshotsDoNotLengthenTheHistory() throws {
        try archive.follow(old)
        let length = archive.historyFile.count
        try takeSnapshots(20, in: old)
        try archive.follow(old)
        #expect(try archive.historyFile.count == length && archive.history.newest.encoded == old.map.encoded)
    }

    @Test func idsAreSkippedAndNothingIsRemoved() throws {
        try takeSnapshots(2, in: old)
        try archive.follow(old)
        let world = try start(try makeRebuild())
        try takeSnapshots(5, in: old)
        try run(old, "osd pool create", ["pool": "later", "pg_num": "8"])
        let snapshots = try #require(world.map.pools[PoolID(1)]?.snapshots)
        #expect(try snapshots.sequence > #require(old.map.pools[PoolID(1)]?.snapshots).sequence)
        #expect(snapshots.removed.isEmpty && snapshots.trimming.isEmpty && snapshots.living == 2)
        #expect(world.map.nextPool > old.map.nextPool && world.map.epoch > old.map.epoch)
        #expect(try OSDMap.Increment(decoding: try world.log.increment(old.map.epoch)).isEmpty)
        #expect(world.map.osds.values.allSatisfy { !$0.isUp && !$0.isKnownDead })
    }

    @Test func secondRebuildFollowsTheFirst() throws {
        let first = try rebuilt()
        archive = try TestArchive(after: archive)
        try takeSnapshots(1, in: first)
        try archive.follow(first)
        let second = try start(try makeRebuild())
        #expect(try #require(second.core.records.generation).epoch > first.map.epoch)
        var next = try TestArchive(after: archive)
        try next.follow(second)
    }

    @Test func historyMayEndAfterTheHeadButNotBeforeIt() throws {
        try archive.follow(old)
        let earlier = archive
        try run(old, "osd pool create", ["pool": "vms", "pg_num": "8"])
        try archive.follow(old)
        let torn = Bytes(joining: [archive.historyFile, Bytes([1, 2, 3, 4, 200, 0, 0, 0, 1])])
        #expect(try MapHistory(history: torn, newest: earlier.newestFile).newest.placesGroups(as: old.map))
        #expect(throws: WireError.self) {
            try MapHistory(history: earlier.historyFile, newest: self.archive.newestFile)
        }
    }

    @Test func onlyChangesOfTheLayoutAreUrgent() throws {
        try archive.follow(old)
        try takeSnapshots(1, in: old)
        _ = try archive.receive(from: old)
        #expect(!archive.recorder.isUrgent)
        try run(old, "osd pool set", ["pool": "rbd", "var": "pg_num", "val": "128"])
        _ = try archive.receive(from: old)
        #expect(archive.recorder.isUrgent)
    }

    @Test func nothingIsStoredBelowTheLevel() throws {
        let world = try World { $0.flags.level = FormatLevel(rawValue: 11) }
        try archive.follow(world)
        #expect(archive.historyFile.isEmpty && archive.newestFile.isEmpty)
        #expect(try reply(world, MonitorBackup.command, input: Bytes(key)).errno == EOPNOTSUPP)
    }

    // MARK: OSDs

    @Test(arguments: ["snapshot", "pool", "pg_num", "osd", "many epochs"])
    func osdWithLaterMapsJoinsOnlyIfTheLayoutIsTheSame(change: String) throws {
        let world = try rebuilt()
        switch change {
        case "snapshot": try takeSnapshots(1, in: old)
        case "pool": try run(old, "osd pool create", ["pool": "vms", "pg_num": "8"])
        case "pg_num": try run(old, "osd pool set", ["pool": "rbd", "var": "pg_num", "val": "128"])
        case "osd": _ = try old.newOSD()
        default: try takeSnapshots(Int(MonitorBounds.epochsLeftOut), in: old)
        }
        try archive.follow(old)
        var restarted = try TestArchive(after: archive)
        let fits = try restarted.receive(from: world)
        #expect(fits == (change == "snapshot"))
    }

    @Test(arguments: [true, false]) func osdWithEarlierMapsJoinsOnlyFromTheSameHistory(isSame: Bool) throws {
        let other = try World()
        _ = try other.threeUp()
        try run(other, "osd out", ["ids": isSame ? "1" : "2"])
        var behind = try TestArchive()
        try behind.follow(other)
        try run(old, "osd out", ["ids": "1"])
        try run(old, "osd pool set", ["pool": "rbd", "var": "pg_num", "val": "128"])
        var restarted = try TestArchive(after: behind)
        let fits = try restarted.receive(from: try rebuilt())
        #expect(fits == isSame)
    }

    @Test func osdBootsWithAnEpochWhoseChecksumHasChanged() throws {
        try takeSnapshots(1, in: old)
        var boot = osds[0].boot
        (boot.incarnation, boot.known) = (999, KnownEpoch(old.map))
        try takeSnapshots(1, in: old)
        let world = try rebuilt()
        world.receive(.boot(boot), from: world.open(.osd(boot.id), incarnation: 999))
        #expect(world.map.isUp(boot.id))
    }

    @Test func osdRegistersItsKeyOnlyBeforeItsFirstBoot() throws {
        let secret = try #require(Secret(Bytes(repeating: 7, count: 32)))
        let arguments = ["uuid": "\(osds[1].uuid)", "key": secret.text]
        #expect(try reply(old, "auth readmit", arguments).errno == EPERM)
        let world = try rebuilt()
        try run(world, "auth readmit", arguments)
        #expect(world.core.records.entity(.osd(1))?.secret == secret)
        world.receive(.boot(osds[1].boot), from: world.open(.osd(osds[1].id)))
        #expect(try reply(world, "auth readmit", arguments).errno == EPERM)
    }

    @Test func osdFollowsOnlyTheNewestGeneration() {
        func generation(_ epoch: UInt32, _ id: UInt64) -> MonitorGeneration {
            MonitorGeneration(epoch: Epoch(epoch), id: UniqueID(high: id, low: 0))
        }
        var filter = GenerationFilter(nil)
        func meet(_ theirs: MonitorGeneration?) -> [GenerationFilter.Verdict] {
            filter.opened(resumed: false)
            let reply = CommandReply(
                number: GenerationFilter.query.number, errno: 0, message: "", output: theirs?.encoded ?? .empty)
            return [.commandReply(reply), MonitorMessage.convertStore].map { filter.check($0, from: SessionID(1)) }
        }
        let (first, second) = (generation(1010, 1), generation(2050, 2))
        #expect(meet(nil) == [.drop, .pass])
        #expect(meet(first) == [.follow(first), .pass])
        #expect(meet(first) == [.drop, .pass])
        #expect(meet(nil) == [.refuse(replacedBy: first), .drop])
        #expect(meet(generation(1010, 3)) == [.refuse(replacedBy: first), .drop])
        #expect(meet(second) == [.follow(second), .pass])
        #expect(meet(first) == [.refuse(replacedBy: second), .drop])
        #expect(filter.check(.noQuorum("none"), from: SessionID(1)) == .pass)
    }

    // MARK: Clients

    @Test func earlierClientGetsNoMap() throws {
        let world = try rebuilt()
        world.receive(.subscribe(have: old.map.epoch), from: world.open(.client, incarnation: 41))
        world.receive(.subscribe(have: .none), from: world.open(.client, incarnation: 41))
        #expect(world.transcript().map { $0.contains("fenced this client") } == [true, true])
        world.receive(.subscribe(have: .none), from: world.open(.client, incarnation: 42))
        #expect(world.transcript().map { $0.contains("maps full \(world.map.epoch)") } == [true])
    }

    @Test func earlierCephClientCannotLogInAgain() throws {
        try run(old, "auth prepare")
        try run(old, "auth require")
        let backup = try backUp(), world = try rebuilt { $0.backup = backup }
        let ticket = CephLoginTickets(monitor: "a", old.map, old.core.records).ticket(for: "client.vms", number: 9)
        #expect(world.core.records.entity(.administrator) == old.core.records.entity(.administrator))
        #expect(
            !CephLoginTickets(monitor: "a", world.map, world.core.records).isOwner("client.vms", of: 9, showing: ticket)
        )
    }

    // MARK: Records

    @Test func oldBackupGivesKeysButNoStateThatHasPassed() throws {
        try run(old, "auth prepare")
        try run(old, "auth require")
        try run(old, "auth get-or-create", ["entity": "client.vms", "caps mon": "profile rbd"])
        try run(old, "disk key create", ["id": "\(osds[0].uuid)", "origin": "pearl /dev/sdb"])
        let saved = try backUp()
        let passed = ["host-removal", "mirror-link/1", "mirror-witness/1", "backup-schedule/1", "pool/7/nodelete"]
        let kept = ["mirror-fence/1/1", "pool/1/nodelete", "config/cluster_name/global"]
        let records = saved.records.merging((passed + kept).map { (Bytes($0), Bytes("1")) }) { $1 }
        try run(old, "auth get-or-create", ["entity": "client.later", "caps mon": "profile rbd"])
        try run(old, "osd pool create", ["pool": "vms", "pg_num": "8"])
        try archive.follow(old)
        let rebuild = try makeRebuild { $0.backup = MonitorBackup(seconds: 1, map: saved.map, records: records) }
        let (before, after) = (old.core.records, rebuild.records)
        #expect(passed.allSatisfy { after[Bytes($0)] == nil } && kept.allSatisfy { after[Bytes($0)] != nil })
        #expect(after.requiresAuth && after.diskKeys == before.diskKeys && after.serviceKeys != before.serviceKeys)
        #expect(after.entities.filter { !before.entities.contains($0) }.map(\.name.text) == ["mon.a"])
        let plan = rebuild.plan(source: "osd.0").text
        #expect(plan.contains("Keys that come back: client.admin, client.vms, osd.0, osd.1, osd.2."))
        #expect(plan.contains("Pools: rbd, vms.") && plan.contains("\(osds[0].uuid) (pearl /dev/sdb)"))
    }

    @Test func backupMustFitTheMaps() throws {
        try archive.follow(old)
        try run(old, "osd pool create", ["pool": "vms", "pg_num": "8"])
        let newer = try backUp()
        #expect(throws: MonitorRebuild.Refusal.self) { try self.makeRebuild { $0.backup = newer } }
        var foreign = try archive.history.newest
        foreign.cluster.low += 1
        #expect(throws: MonitorRebuild.Refusal.self) {
            try self.makeRebuild { $0.backup = MonitorBackup(seconds: 1, map: foreign, records: [:]) }
        }
    }

    @Test func backupIsEncryptedAndChecked() throws {
        try run(old, "auth prepare")
        let file = try run(old, MonitorBackup.command, input: Bytes(key)), right = Bytes(repeating: 0xab, count: 32)
        #expect(!String(decoding: file.array, as: UTF8.self).contains("client.admin"))
        var damaged = file.array
        damaged[damaged.count / 2] ^= 1
        for (file, key) in [(file, Bytes(repeating: 1, count: 32)), (Bytes(damaged), right), (file[0..<12], right)] {
            #expect(throws: WireError.self) { try MonitorBackup(opening: file, with: key) }
        }
        #expect(try reply(old, MonitorBackup.command, input: Bytes("ab")).errno == EINVAL)
    }

    @Test func fileSystemComesBackFormatted() throws {
        try run(old, "fs volume create", ["vol_name": "home"])
        let records = try rebuilt().core.records
        #expect(records.fileSystems.map(\.id) == old.core.records.fileSystems.map(\.id) && records.admitsCephClients)
        #expect(records.fileSystems.map { $0.ranks.map(\.isFormatted) } == [[true]])
    }

    @Test func writersOfEarlierPoolsGetNoVoteWithoutALink() throws {
        try run(old, "mirror voters", ["pool": "rbd"], input: MirrorRequest.voters.input)
        let world = try rebuilt()
        #expect(try reply(world, "mirror voters", ["pool": "rbd"], input: MirrorRequest.voters.input).errno == ENOTCONN)
        try run(world, "osd pool create", ["pool": "vms", "pg_num": "8"])
        try run(world, "mirror voters", ["pool": "vms"], input: MirrorRequest.voters.input)
    }
}
