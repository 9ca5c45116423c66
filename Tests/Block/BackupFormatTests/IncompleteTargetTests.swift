import BackupFormat
import Glibc
import Testing
import Wire

/// A target lacks objects, refuses some, or is full. No command gives older data in silence.
@Suite struct IncompleteTargetTests {
    private func fixture(backups: UInt8) async throws -> BackupFixture {
        let fixture = try await BackupFixture(seed: 1)
        for value in 0..<backups { try await fixture.backUp { $0.content[0] = 10 + value } }
        return fixture
    }

    private func loseCommits(_ count: Int, in fixture: BackupFixture) {
        fixture.files.change { for name in $0.names(containing: "/commits/").suffix(count) { $0.contents[name] = nil } }
    }

    @Test(arguments: 1...3) func missingCommitsAreDamage(count: Int) async throws {
        let fixture = try await fixture(backups: 3)
        loseCommits(count, in: fixture)
        let catalog = try await fixture.target().settledCatalog()
        #expect(catalog.matching(image: BackupFixture.image).damaged.map(\.name) == ["b0", "b1", "b2"].suffix(count))
        for name in [nil, "b2"] as [Name?] {
            let error = #expect(throws: BackupError.self) {
                try catalog.backup(of: BackupFixture.image, name: name, id: nil)
            }
            #expect(error?.description.contains("its commit is missing") == true)
        }
        guard count < 3 else { return }
        #expect(try catalog.backup(of: BackupFixture.image, name: "b0", id: nil).head.name == "b0")
        #expect(try catalog.selection(in: "vms", name: nil, id: nil).failures.count == 1)
        #expect(
            try catalog.selection(in: "vms", run: "latest", id: nil).notices.contains {
                $0.contains("may be the newest")
            })
    }

    @Test func runningBackupIsNoDamage() async throws {
        var fixture = try await fixture(backups: 2)
        let (files, whole) = (fixture.files, fixture.files.value.contents)
        loseCommits(1, in: fixture)
        fixture.duringPause = { files.change { $0.contents = whole } }
        let catalog = try await fixture.target().settledCatalog()
        #expect(catalog.damaged.isEmpty && catalog.backups.count == 2)
    }

    @Test(arguments: [false, true]) func backupWithoutACommitIsRemovedOrSuperseded(isRemoved: Bool) async throws {
        let fixture = try await fixture(backups: 2), target = try fixture.target()
        loseCommits(1, in: fixture)
        fixture.facts.change { _ = $0.doomed.insert("b1") }
        if isRemoved {
            #expect(try await target.remove(target.settledCatalog().matching(name: "b1")).isEmpty)
            #expect(fixture.files.value.names(containing: "/0000000002.").isEmpty)
        } else {
            try await fixture.backUp()
        }
        #expect(try await target.settledCatalog().damaged.isEmpty)
        try await fixture.checkNothingIsLeft("")
    }

    @Test(arguments: ["/manifests/", "/commits/", "/commits"]) func refusalCostsOnlyItsImage(part: String) async throws
    {
        let fixture = try await fixture(backups: 1)
        var other = fixture
        (other.image, other.imageName) = (Shared(ModelImage()), "vms/other")
        let chain = try await other.backUp().backup.chain
        let name = part.hasSuffix("/") ? fixture.files.value.names(containing: "\(chain)\(part)")[0] : "\(chain)\(part)"
        fixture.files.change { $0.refused[name] = BackupError(errno: EACCES, "denied", kind: .refused) }
        let catalog = try await fixture.target().settledCatalog()
        #expect(catalog.damaged.map(\.chain) == [chain])
        #expect(try await fixture.restore(catalog.backup(of: BackupFixture.image, name: "b0", id: nil))[0] == 10)
    }

    @Test(arguments: [BackupError.Kind.archived, .refused]) func withheldBlockIsSkippedAndVerified(
        kind: BackupError.Kind
    )
        async throws
    {
        let fixture = try await fixture(backups: 2), target = try fixture.target()
        let backups = try await target.catalog().backups, block = fixture.files.value.names(containing: "/blocks/")[1]
        fixture.files.change { $0.refused[block] = BackupError(errno: ENODATA, "withheld", kind: kind) }
        var (skipped, count) = ([Range<UInt64>](), 0)
        try await target.read(backups[1], skip: { range, _ in skipped.append(range) }) { count += $1.count }
        #expect(skipped == [4..<8] && count == 10)
        #expect(try await target.verify(backups).values.map(\.errno) == [ENODATA, ENODATA])
    }

    @Test func backupsUnderALaterNameAreMentioned() async throws {
        var fixture = try await fixture(backups: 2)
        fixture.imageName = "vms/renamed"
        let last = try await fixture.backUp().backup, catalog = try await fixture.target().catalog()
        let old = try catalog.backup(of: BackupFixture.image, name: nil, id: nil)
        #expect(catalog.noticeOfNewerBackup(than: old) == "'vms/db' has newer backups as 'vms/renamed'")
        #expect(catalog.noticeOfNewerBackup(than: last) == nil)
    }

    @Test(arguments: [0, 1]) func onlyBackupIsRemovedFromAFullTarget(excess: Int) async throws {
        let fixture = try await fixture(backups: 1), blocks = fixture.files.value.names(containing: "/blocks/")
        fixture.files.change { $0.capacity = $0.contents.count - excess }
        if excess == 0 {
            try await fixture.remove { $0.last }
        } else {
            let error = await #expect(throws: BackupError.self) { try await fixture.remove { $0.last } }
            // A running backup may still need them.
            #expect(fixture.files.value.names(containing: "/blocks/") == blocks)
            fixture.files.change { $0.capacity += 1 }
            let catalog = try await fixture.target().catalog()
            #expect(error?.description.hasSuffix("--at \(catalog.damaged[0].name)") == true)
            #expect(try await fixture.target().remove(catalog).isEmpty)
        }
        #expect(fixture.files.value.names(containing: "/blocks/").isEmpty)
    }

    @Test func backupAtAnyStepOfARemovalFromAFullTargetIsSafe() async throws {
        let start = try await fixture(backups: 1)
        for steps in 0... {
            let fixture = start.copy()
            fixture.files.change { $0.capacity = $0.contents.count }
            let remover = await Worker { try await fixture.remove($0) { $0.last } }
            let writer = await Worker { try await fixture.backUp($0) { _ in } }
            for _ in 0..<steps { await writer.step() }
            guard writer.isRunning else { break }
            await remover.finish()
            fixture.files.change { $0.capacity = .max }
            await writer.finish()
            let catalog = try await fixture.target().catalog()
            #expect(try await fixture.target().verify(catalog.backups).isEmpty, "after \(steps) steps")
        }
    }
}
