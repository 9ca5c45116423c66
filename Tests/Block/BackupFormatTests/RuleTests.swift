import BackupFormat
import Glibc
import Testing
import Wire

@Suite struct RuleTests {
    /// Backups that each change the first block.
    private func world(backups: UInt8, key: BackupKey? = nil) async throws -> World {
        let world = try await World(seed: 1, key: key)
        for value in 0..<backups { try await world.backUp { $0.content[0] = 10 + value } }
        return world
    }

    private func failure(_ body: () async throws -> some Any) async -> BackupError? {
        do { _ = try await body() } catch { return error as? BackupError }
        return nil
    }

    private func flip(_ name: String, at position: Int, in world: World) {
        world.files.change { files in
            var bytes = files.contents[name]?.array ?? []
            bytes[position] ^= 0x10
            files.contents[name] = Bytes(bytes)
        }
    }

    @Test func onlyChangedBlocksAreStoredAndZerosAreNot() async throws {
        let world = try await world(backups: 3)
        #expect(world.files.value.names(containing: "/blocks/").count == 4 + 2)
        let zeroed = try await world.backUp { $0.content.replaceSubrange(4..<8, with: [0, 0, 0, 0]) }.backup
        #expect(zeroed.head.blocks == 3 && zeroed.head.addedBytes == 0)
        // Without the base, the digests show what has changed.
        let compared = try await world.backUp { $0.snapshots = [] }.backup
        #expect(compared.head.blocks == 3 && compared.head.addedBytes == 0)
        try await world.check()
    }

    @Test func removingTheNewestEndsTheChain() async throws {
        let world = try await world(backups: 2)
        let before = try #require(try await world.target().catalog().backups.first)
        try await world.remove { $0.last }
        let next = try await world.backUp()
        #expect(next.backup.chain != before.chain && next.backup.head.id == before.head.id && next.findings.isEmpty)
        #expect(try await world.target().catalog().backup(of: World.image, name: nil, id: nil) == next.backup)
        try await world.checkNothingIsLeft("")
    }

    @Test func copyOfTheClusterGetsItsOwnChainAndRemovesNothing() async throws {
        let original = try await world(backups: 2)
        var copy = original
        copy.image = Shared(original.image.value)
        let own = try await original.backUp().backup
        #expect(try await copy.prune().removed.isEmpty)
        let forked = try await copy.backUp()
        #expect(forked.backup.chain != own.chain && forked.findings.map(\.kind) == [.foreignCommit])
        try await copy.backUp()
        #expect(try await copy.prune().removed == [forked.backup])
        #expect(try await original.backUp().findings.isEmpty)
        #expect(try await Set(original.names()) == ["b0", "b1", "b2", "b4", "b5"])
        let catalog = try await original.target().catalog()
        #expect(await failure { try catalog.backup(of: World.image, name: nil, id: nil) }?.errno == EINVAL)
        #expect(try catalog.backup(of: World.image, name: nil, id: forked.backup.head.id).head.name == "b4")
        original.facts.change { $0.now += 8 * 86_400 }
        #expect(try await copy.prune().findings.isEmpty)
    }

    @Test func lockedChainIsReplacedAfterHalfTheRetention() async throws {
        var world = try await world(backups: 1)
        world.protection = Protection(isVersioned: true, retentionSeconds: 100)
        let start = world.facts.value.now
        var made: [StoredBackup] = []
        for value: UInt8 in 20...23 {
            made.append(try await world.backUp { $0.content[0] = value }.backup)
            world.facts.change { $0.now += 25 }
        }
        #expect(made.map(\.attempt.number) == [1, 2, 3, 1])
        #expect(made.map(\.head.lockedUntil) == [start + 100, start + 100, start + 100, start + 175])
        #expect(await failure { try await world.remove { $0.last } }?.errno == EPERM)
        world.files.change { $0.locked = Set($0.contents.keys) }
        #expect(try await world.prune().removed.isEmpty)
        // Blocks can be locked for longer than their manifest.
        world.files.change { $0.locked = Set($0.names(containing: "/blocks/")) }
        #expect(try await world.prune().removed.count == 4)
        world.files.change { $0.locked = [] }
        try await world.checkNothingIsLeft("")
    }

    @Test(arguments: [false, true]) func noChangedByteGivesAWrongRestore(isEncrypted: Bool) async throws {
        let start = try await world(backups: 1, key: isEncrypted ? .generate() : nil)
        for name in start.files.value.names(containing: "cluster.") {
            for position in 0..<(start.files.value.contents[name]?.count ?? 0) {
                let world = start.copy()
                flip(name, at: position, in: world)
                do {
                    let backup = try await world.target().catalog().backup(of: World.image, name: nil, id: nil)
                    // A zstd frame has a few bits without a meaning.
                    #expect(try await world.restore(backup) == world.image.value.content && !isEncrypted)
                } catch { #expect(error is BackupError, "\(name) at \(position)") }
            }
        }
    }

    @Test(arguments: ["/manifests/", "/commits/"]) func damagedBackupStopsCollectingUntilRemoved(part: String)
        async throws
    {
        let world = try await world(backups: 3)
        flip(world.files.value.names(containing: part)[2], at: part == "/commits/" ? 0 : 30, in: world)
        let before = world.files.value.contents
        #expect(try await world.prune().findings.map(\.kind) == [.damagedManifest])
        #expect(world.files.value.contents == before)
        let catalog = try await world.target().catalog()
        #expect(await failure { try catalog.backup(of: World.image, name: nil, id: nil) }?.kind == .damaged)
        #expect(try catalog.backup(of: World.image, name: "b1", id: nil).head.name == "b1")
        let chosen = try catalog.ofOneImage(World.image, name: catalog.damaged[0].name, id: nil)
        #expect(try await world.target().remove(chosen).isEmpty)
        world.facts.change { _ = $0.doomed.insert("b2") }
        try await world.checkNothingIsLeft("")
    }

    @Test func damagedTableOfAnOlderBackupKeepsItsBlocks() async throws {
        let world = try await world(backups: 3)
        let name = world.files.value.names(containing: "/manifests/")[0]
        flip(name, at: (world.files.value.contents[name]?.count ?? 0) - 20, in: world)
        let (target, blocks) = (try world.target(), world.files.value.names(containing: "/blocks/"))
        #expect(try await target.remove(try await target.catalog().matching(name: "b1")).map(\.number) == [1])
        #expect(world.files.value.names(containing: "/blocks/") == blocks)
    }

    @Test func verifyNamesEachBackupThatNeedsADamagedBlock() async throws {
        let world = try await world(backups: 3)
        let (target, blocks) = (try world.target(), world.files.value.names(containing: "/blocks/"))
        let backups = try await target.catalog().backups
        #expect(try await target.verify(backups).isEmpty)
        world.files.change { $0.contents[blocks[4]] = $0.contents[blocks[5]] }
        #expect(try await Array(target.verify(backups).keys) == [backups[1]])
        world.files.change { $0.contents[blocks[1]] = nil }
        #expect(try await target.verify(backups).count == 3)
    }

    @Test func keyMustFit() async throws {
        let (plain, encrypted) = (try await world(backups: 1), try await world(backups: 1, key: .generate()))
        for (start, key) in [(plain, BackupKey.generate()), (encrypted, .generate()), (encrypted, nil)] {
            var world = start.copy()
            world.key = key
            #expect(await failure { try await world.target().probe() }?.kind == .wrongKey)
            #expect(await failure { try await world.names() }?.kind == .wrongKey)
            world.files.change { $0.contents["nacre-backups"] = nil }
            #expect(await failure { try await world.target().probe() }?.kind == .wrongKey)
            #expect(world.files.value.contents["nacre-backups"] == nil)
        }
    }

    @Test func probeRefusesAServerWithoutTheCondition() async throws {
        let world = try await world(backups: 0)
        world.files.change { ($0.contents, $0.ignoresCondition) = ([:], true) }
        #expect(await failure { try await world.target().probe() }?.errno == EOPNOTSUPP)
        #expect(world.files.value.contents.isEmpty)
    }
}
