import BackupFormat
import Conditions
import Testing
import Wire

/// Backups store only the pages and the pieces of blocks that have changed.
@Suite struct PagedTableTests {
    /// A backup of 64 blocks of 64 bytes. With 4 entries in a page, the table has two levels of pages.
    private func fixture(fanOut: Int? = 4) async throws -> BackupFixture {
        var fixture = try await BackupFixture(seed: 1, fanOut: fanOut)
        fixture.blockBytes = 64
        try await fixture.backUp { $0.content = (0..<4096).map { UInt8($0 % 251 + 1) } }
        return fixture
    }

    private func objects(_ fixture: BackupFixture) -> Set<String> {
        Set(fixture.files.value.names(containing: "/blocks/"))
    }

    @Test func oneChangedByteStoresAPatchAndThePagesAboveIt() async throws {
        let fixture = try await fixture(), before = objects(fixture)
        #expect(before.count == 64 + 16 + 4)
        let backup = try await fixture.backUp { $0.content[21 * 64 + 5] = 0 }.backup
        let added: [String] = objects(fixture).subtracting(before).map { String($0.suffix(14)) }.sorted()
        #expect(added == ["/0000000000021", "10000000000005", "20000000000001"])
        #expect(backup.head.blocks == 64 && backup.head.addedBytes < 16)
        try await fixture.checkNothingIsLeft("")
    }

    @Test func unchangedImageStoresNoObjectEvenWithoutItsBaseSnapshot() async throws {
        let fixture = try await fixture()
        try await fixture.backUp { $0.content[7] = 0 }
        let before = objects(fixture)
        try await fixture.backUp { _ in }
        try await fixture.backUp { $0.snapshots = [] }
        #expect(objects(fixture) == before)
        try await fixture.check()
    }

    @Test func blockKeepsFewPatchesAndIsStoredAgainOnceHalfOfItHasChanged() async throws {
        let fixture = try await fixture()
        var counts: [Int] = []
        for position in 0..<33 {
            try await fixture.backUp { $0.content[position] = 0 }
            try await fixture.prune()
            try await fixture.check()
            counts.append(objects(fixture).count { $0.hasSuffix("/0000000000000") })
        }
        #expect(counts.max() == 5 && counts.dropLast().min() == 2 && counts.last == 1)
    }

    @Test func chainOfTheEarlierFormatContinuesWithoutSendingItsBlocksAgain() async throws {
        var fixture = try await fixture(fanOut: nil)
        #expect(objects(fixture).count == 64)
        fixture.fanOut = 4
        let backup = try await fixture.backUp { $0.content[0] = 0 }.backup
        #expect(backup.attempt.number == 2 && objects(fixture).count == 64 + 1 + 16 + 4)
        try await fixture.check()
        try await fixture.checkNothingIsLeft("")
    }

    @Test(arguments: [false, true]) func damagedPageEndsTheChain(isFoundByPruning: Bool) async throws {
        let fixture = try await fixture()
        try damagePage(fixture)
        let target = try fixture.target(), before = objects(fixture)
        #expect(try await target.verify(target.catalog().backups).count == 1)
        if isFoundByPruning {
            #expect(try await fixture.prune().findings.map(\.kind) == [.damagedManifest] && objects(fixture) == before)
        }
        let next = try await fixture.backUp { $0.content[isFoundByPruning ? 0 : 21 * 64] = 0 }.backup
        #expect(next.attempt.number == 1)
        #expect(try await fixture.restore(next) == fixture.image.value.content)
    }

    @Test func changeThatTheDiffMissesLeavesTheBlockReadable() async throws {
        let fixture = try await fixture()
        try await fixture.backUp { image in
            // As after the revert of a lost object.
            (image.content[3], image.snapshots[0].content[3]) = (0, 0)
            image.content[40] = 0
        }
        try await fixture.check()
    }

    private func damagePage(_ fixture: BackupFixture) throws {
        let page = try #require(objects(fixture).filter { $0.hasSuffix("/10000000000005") }.max())
        fixture.files.change { $0.contents[page] = Bytes("damaged") }
    }

    @Test func retentionKeepsTheGoodBackupWhileTheNewestHasADamagedPage() async throws {
        let fixture = try await fixture()
        try await fixture.backUp { $0.content[21 * 64] = 0 }
        try damagePage(fixture)
        try await fixture.backUp { $0.content[0] = 0 }
        let pruned = try await fixture.prune()
        #expect(pruned.removed.isEmpty && pruned.findings.map { $0.message.hasSuffix("--at b1`") } == [true])
        try await fixture.checkNothingIsLeft("")
    }

    @Test func retentionReadsAnUnchangedPageOnce() async throws {
        let fixture = try await fixture()
        for value: UInt8 in 0..<3 { try await fixture.backUp { $0.content[0] = value } }
        fixture.files.change { $0.reads = [:] }
        #expect(try await fixture.prune().removed.count == 3)
        let reads = fixture.files.value.reads.filter { $0.key.contains("/blocks/0000000001.") }
        #expect(reads.count == 15 + 3 && Set(reads.values) == [1])
    }

    @Test func skippingADamagedPageLosesOnlyItsBlocks() async throws {
        let fixture = try await fixture(), target = try fixture.target()
        try damagePage(fixture)
        var (skipped, count) = ([Range<UInt64>](), 0)
        try await target.read(target.catalog().backups[0], skip: { range, _ in skipped.append(range) }) {
            count += $1.count
        }
        #expect(skipped == [20 * 64..<24 * 64] && count == 60 * 64)
    }

    @Test func randomWritesResizesAndRemovalsKeepEveryBackup() async throws {
        let first = Seeded.ofThisRun("pagedTables")
        for seed in first..<first + UInt64(Seeded.rounds(10)) {
            var random = Seeded(seed: seed)
            var fixture = try await BackupFixture(seed: seed, fanOut: 2 + Int(seed % 3))
            fixture.blockBytes = 16
            for _ in 0..<25 {
                var content = fixture.image.value.content
                if random.oneIn(4) {
                    content = Array(content.prefix(Int.random(in: 1...700, using: &random)))
                    content += Array(repeating: 0, count: Int.random(in: 0...300, using: &random))
                }
                for _ in 0..<Int.random(in: 0...6, using: &random) {
                    let start = Int.random(in: content.indices, using: &random)
                    let count = Int.random(in: 1...(random.oneIn(5) ? 200 : 3), using: &random)
                    let value = UInt8.random(in: 0...2, using: &random)
                    for index in start..<min(content.count, start + count) { content[index] = value }
                }
                try await fixture.backUp { $0.content = content }
                if random.oneIn(2) { try await fixture.remove { $0.dropLast().randomElement(using: &random) } }
                try await fixture.check("seed \(seed)")
            }
            try await fixture.checkNothingIsLeft("seed \(seed)")
        }
    }
}
