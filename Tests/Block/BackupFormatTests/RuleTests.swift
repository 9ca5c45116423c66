import BackupFormat
import Glibc
import Testing
import Wire

@Suite struct RuleTests {
    /// Backups that each change the first block.
    private func fixture(backups: UInt8, key: BackupKey? = nil, fanOut: Int? = nil) async throws -> BackupFixture {
        let fixture = try await BackupFixture(seed: 1, key: key, fanOut: fanOut)
        for value in 0..<backups { try await fixture.backUp { $0.content[0] = 10 + value } }
        return fixture
    }

    private func failure(_ body: () async throws -> some Any) async -> BackupError? {
        do { _ = try await body() } catch { return error as? BackupError }
        return nil
    }

    private func flip(_ name: String, at position: Int, in fixture: BackupFixture) {
        fixture.files.change { files in
            var bytes = files.contents[name]?.array ?? []
            bytes[position] ^= 0x10
            files.contents[name] = Bytes(bytes)
        }
    }

    @Test func onlyChangedBlocksAreStoredAndZerosAreNot() async throws {
        let fixture = try await fixture(backups: 3)
        #expect(fixture.files.value.names(containing: "/blocks/").count == 4 + 2)
        let zeroed = try await fixture.backUp { $0.content.replaceSubrange(4..<8, with: [0, 0, 0, 0]) }.backup
        #expect(zeroed.head.blocks == 3 && zeroed.head.addedBytes == 0)
        // Without the base, the digests show what has changed.
        let compared = try await fixture.backUp { $0.snapshots = [] }.backup
        #expect(compared.head.blocks == 3 && compared.head.addedBytes == 0)
        try await fixture.check()
    }

    @Test func removingTheNewestEndsTheChain() async throws {
        let fixture = try await fixture(backups: 2)
        let before = try #require(try await fixture.target().catalog().backups.first)
        try await fixture.remove { $0.last }
        let next = try await fixture.backUp()
        #expect(next.backup.chain != before.chain && next.backup.head.id == before.head.id && next.findings.isEmpty)
        #expect(try await fixture.target().catalog().backup(of: BackupFixture.image, name: nil, id: nil) == next.backup)
        try await fixture.checkNothingIsLeft("")
    }

    @Test func copyOfTheClusterGetsItsOwnChainAndRemovesNothing() async throws {
        let original = try await fixture(backups: 2)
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
        #expect(await failure { try catalog.backup(of: BackupFixture.image, name: nil, id: nil) }?.errno == EINVAL)
        #expect(try catalog.backup(of: BackupFixture.image, name: nil, id: forked.backup.head.id).head.name == "b4")
        original.facts.change { $0.now += 8 * 86_400 }
        #expect(try await copy.prune().findings.isEmpty)
    }

    @Test(arguments: [nil, 2]) func lockedChainIsReplacedAfterHalfTheRetention(fanOut: Int?) async throws {
        var fixture = try await fixture(backups: 1, fanOut: fanOut)
        fixture.protection = Protection(isVersioned: true, retentionSeconds: 100)
        let start = fixture.facts.value.now
        var made: [StoredBackup] = []
        for value: UInt8 in 20...23 {
            made.append(try await fixture.backUp { $0.content[0] = value }.backup)
            fixture.facts.change { $0.now += 25 }
        }
        #expect(made.map(\.attempt.number) == [1, 2, 3, 1])
        #expect(made.map(\.head.lockedUntil) == [start + 100, start + 100, start + 100, start + 175])
        #expect(await failure { try await fixture.remove { $0.last } }?.errno == EPERM)
        fixture.files.change { $0.locked = Set($0.contents.keys) }
        #expect(try await fixture.prune().removed.isEmpty)
        // Blocks can be locked for longer than their manifest.
        fixture.files.change { $0.locked = Set($0.names(containing: "/blocks/")) }
        #expect(try await fixture.prune().removed.count == 4)
        fixture.files.change { $0.locked = [] }
        try await fixture.checkNothingIsLeft("")
    }

    @Test(arguments: [false, true], [nil, 2]) func corruptByteNeverRestoresWrongData(isEncrypted: Bool, fanOut: Int?)
        async throws
    {
        let start = try await fixture(backups: 1, key: isEncrypted ? .generate() : nil, fanOut: fanOut)
        for name in start.files.value.names(containing: "cluster.") {
            for position in 0..<(start.files.value.contents[name]?.count ?? 0) {
                let fixture = start.copy()
                flip(name, at: position, in: fixture)
                do {
                    let backup = try await fixture.target().catalog().backup(
                        of: BackupFixture.image, name: nil, id: nil)
                    // A zstd frame has a few bits without a meaning.
                    #expect(try await fixture.restore(backup) == fixture.image.value.content && !isEncrypted)
                } catch { #expect(error is BackupError, "\(name) at \(position)") }
            }
        }
    }

    @Test(arguments: ["/manifests/", "/commits/"]) func damagedBackupBlocksGarbageCollectionUntilRemoved(part: String)
        async throws
    {
        let fixture = try await fixture(backups: 3)
        flip(fixture.files.value.names(containing: part)[2], at: part == "/commits/" ? 0 : 30, in: fixture)
        let before = fixture.files.value.contents
        #expect(try await fixture.prune().findings.map(\.kind) == [.damagedManifest])
        #expect(fixture.files.value.contents == before)
        let catalog = try await fixture.target().catalog()
        #expect(await failure { try catalog.backup(of: BackupFixture.image, name: nil, id: nil) }?.kind == .damaged)
        #expect(try catalog.backup(of: BackupFixture.image, name: "b1", id: nil).head.name == "b1")
        let selected = try catalog.backupsOfOneImage(BackupFixture.image, name: catalog.damaged[0].name, id: nil)
        #expect(try await fixture.target().remove(selected).isEmpty)
        fixture.facts.change { _ = $0.doomed.insert("b2") }
        try await fixture.checkNothingIsLeft("")
    }

    @Test func damagedTableOfAnOlderBackupKeepsItsBlocks() async throws {
        let fixture = try await fixture(backups: 3)
        let name = fixture.files.value.names(containing: "/manifests/")[0]
        flip(name, at: (fixture.files.value.contents[name]?.count ?? 0) - 20, in: fixture)
        let (target, blocks) = (try fixture.target(), fixture.files.value.names(containing: "/blocks/"))
        #expect(try await target.remove(try await target.catalog().matching(name: "b1")).map(\.number) == [1])
        #expect(fixture.files.value.names(containing: "/blocks/") == blocks)
    }

    @Test func verifyNamesEachBackupThatNeedsADamagedBlock() async throws {
        let fixture = try await fixture(backups: 3)
        let (target, blocks) = (try fixture.target(), fixture.files.value.names(containing: "/blocks/"))
        let backups = try await target.catalog().backups
        #expect(try await target.verify(backups).isEmpty)
        fixture.files.change { $0.contents[blocks[4]] = $0.contents[blocks[5]] }
        #expect(try await Array(target.verify(backups).keys) == [backups[1]])
        fixture.files.change { $0.contents[blocks[1]] = nil }
        #expect(try await target.verify(backups).count == 3)
    }

    @Test func wrongKeyIsRejected() async throws {
        let (plain, encrypted) = (try await fixture(backups: 1), try await fixture(backups: 1, key: .generate()))
        for (start, key) in [(plain, BackupKey.generate()), (encrypted, .generate()), (encrypted, nil)] {
            var fixture = start.copy()
            fixture.key = key
            #expect(await failure { try await fixture.target().probe() }?.kind == .wrongKey)
            #expect(await failure { try await fixture.names() }?.kind == .wrongKey)
            fixture.files.change { $0.contents["nacre-backups"] = nil }
            #expect(await failure { try await fixture.target().probe() }?.kind == .wrongKey)
            #expect(fixture.files.value.contents["nacre-backups"] == nil)
        }
    }

    @Test func probeRejectsServerThatIgnoresIfNoneMatch() async throws {
        let fixture = try await fixture(backups: 0)
        fixture.files.change { ($0.contents, $0.ignoresCondition) = ([:], true) }
        #expect(await failure { try await fixture.target().probe() }?.errno == EOPNOTSUPP)
        #expect(fixture.files.value.contents.isEmpty)
    }
}
