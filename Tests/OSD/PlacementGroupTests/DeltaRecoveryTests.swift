import ClusterMap
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

extension Script {
    /// The number of blocks that an OSD uses.
    func blocks(on osd: Int32) -> Int { host(osd).store.durable.blocks.count }
}

/// A copy takes the space of its source, and gets only the data that it lacks.
@Suite struct DeltaRecoveryTests {
    typealias Setup = PGSnapshotTests.Setup

    /// Writes eight blocks, and then one block after each of six snapshots.
    @discardableResult
    private func writeHistory(_ setup: Setup) -> [SnapID] {
        setup.script.store("abcdefgh")
        return (0..<6).map { block in
            let snap = setup.makeSnapshot()
            setup.script.store("x", at: UInt64(block), setup.context)
            return snap
        }
    }

    @Test(arguments: [[Int32(0), 1, 3], [3, 0, 1]], [false, true])
    func newCopySharesBlocksAsItsSourceDoes(placement: [Int32], isBackfill: Bool) {
        let setup = Setup(.newest()), script = setup.script
        writeHistory(setup)
        if isBackfill { script.fillLog(script.objects[1]) }
        script.place(placement)
        script.drain()
        #expect(script.isClean && script.count(.backfillFinished) == (isBackfill ? 1 : 0), script.summary)
        script.expectEqual([0, 3])
        #expect(script.blocks(on: 3) == script.blocks(on: 0))
        #expect(script.host(3).receivedBytes / 4096 == 8 + 6)
    }

    /// The member finds space between two attempts.
    @Test func recoveryKeepsBlockSharingAfterTheOldestCloneIsRefusedForSpace() {
        let setup = Setup(.newest()), script = setup.script
        let oldest = writeHistory(setup)[0]
        script.host(3).lacksSpace = { $0.snap == oldest }
        script.place([0, 1, 3])
        script.drain()
        script.host(3).lacksSpace = { _ in false }
        for _ in 0..<3 { script.tick() }
        #expect(script.isClean && script.blocks(on: 3) == script.blocks(on: 0), script.summary)
    }

    /// The removal of a snapshot changes the next clone, which is then the oldest.
    @Test(arguments: [false, true]) func backfilledCloneKeepsItsData(wasTrimmedBefore: Bool) {
        let setup = Setup(.newest()), script = setup.script
        let snaps = writeHistory(setup)
        if wasTrimmedBefore { setup.remove(snaps[1]) }
        script.kill(2)
        script.drain()
        setup.remove(snaps[0])
        script.fillLog(script.objects[1])
        script.start(2)
        script.drain()
        #expect(script.isClean && script.count(.backfillFinished) == 1, script.summary)
        script.expectEqual()
        #expect(script.blocks(on: 2) == script.blocks(on: 0))
        #expect(script.host(2).receivedBytes < 4096, "only the object that has filled the log")
    }

    @Test func backfillReplacesTheDataOfADivergentClone() {
        let setup = Setup(.newest()), script = setup.script
        let snaps = writeHistory(setup), former = setup.context
        let snap = setup.makeSnapshot()
        script.held = [[0, 1], [0, 2]]
        for context in [former, setup.context] {
            var request = script.request([.write(offset: 0, data: Bytes(repeating: 1, count: 4096))])
            request.context = context
            script.send(request)
            script.drain()
        }
        #expect(setup.versions(0).contains(snap) && !setup.versions(1).contains(snap))
        script.held = []
        script.kill(0)
        script.drain()
        script.store("y", at: 7, setup.context)
        setup.remove(snaps[5])
        script.fillLog(script.objects[1])
        script.start(0)
        script.drain()
        #expect(script.isClean && script.count(.backfillFinished) == 1, script.summary)
        script.expectEqual()
    }

    @Test(arguments: [false, true]) func versionOfTheDataWaitsForItsLevel(isNewest: Bool) {
        let setup = Setup(isNewest ? .newest() : Script()), script = setup.script
        let snaps = writeHistory(setup)
        setup.remove(snaps[0])
        let info = script.host(0).store.durable.objects[script.objects[0].at(snaps[1])]?.attributes["_"]
        #expect(info?.array.first == (isNewest ? 3 : 2))
    }

    @Test func headSharesWithTheCloneThatItWasRolledBackTo() {
        let setup = Setup(.newest()), script = setup.script
        script.store("abcdefgh")
        let golden = setup.makeSnapshot()
        script.store("wxyzwxyz", setup.context)
        _ = setup.makeSnapshot()
        setup.run([.rollback(to: golden)])
        script.place([0, 1, 3])
        script.drain()
        script.expectEqual([0, 3])
        #expect(script.blocks(on: 3) == 16 && script.host(3).receivedBytes == 16 * 4096)
    }

    @Test(arguments: [FormatLevel(rawValue: 10), .newest]) func holesAndReservedBlocksAreKept(level: FormatLevel) {
        let script = Script.newest(), object = script.objects[0]
        script.cluster.level = level
        script.store("a", at: 1)
        script.store("..", at: 4)
        script.store("b", at: 9)
        script.place([0, 1, 3])
        script.drain()
        script.expectEqual([0, 3])
        #expect(Set(script.host(3).store.durable.blocks[object].keys) == [1, 4, 5, 9])
        #expect(script.host(3).receivedBytes == (level == .newest ? 2 : 4) * 4096)
    }

    @Test(arguments: [Int32(0), 2], [0, 1, 2]) func returningCopyGetsOnlyWhatHasChanged(osd: Int32, snapshots: Int) {
        let setup = Setup(.newest()), script = setup.script
        script.store("abcdefgh")
        script.kill(osd)
        script.drain()
        script.store("w", at: 1)
        for index in 0..<snapshots {
            _ = setup.makeSnapshot()
            script.store("x", at: UInt64(4 + index), setup.context)
        }
        setup.run([.zero(offset: 7 * 4096, length: 4096)])
        script.start(osd)
        script.drain()
        #expect(script.isClean, script.summary)
        setup.checkMembersAgree()
        #expect(script.host(osd).receivedBytes == (1 + snapshots) * 4096)
        #expect(script.blocks(on: osd) == script.blocks(on: 1))
    }

    /// The log has no blocks for writes from before the level was raised.
    @Test func logEntryWithoutRangesForcesAFullPush() {
        let script = Script.newest()
        script.store("abcd")
        script.kill(2)
        script.cluster.level = FormatLevel(rawValue: 10)
        script.drain()
        script.store("w", at: 1)
        script.cluster.level = .newest
        script.store("x", at: 3)
        script.start(2)
        script.drain()
        script.expectEqual()
        #expect(script.host(2).receivedBytes == 4 * 4096)
    }

    @Test func clientThatWaitsForTheHeadDoesNotBreakTheSharing() {
        let setup = Setup(.newest()), script = setup.script
        writeHistory(setup)
        script.host(3).flags = .noRecover
        script.place([3, 0, 1])
        script.drain()
        #expect(script.blocks(on: 3) == 0 && script.placement.primary == OSDID(3), script.summary)
        #expect(script.letters() == "xxxxxxgh")
        #expect(script.blocks(on: 3) == script.blocks(on: 0) && script.host(3).receivedBytes == 14 * 4096)
    }

    /// The first attempt has changed the outdated copy, so the second must not build on it.
    @Test(arguments: [false, true]) func interruptedUpdateIsNotContinued(crashes: Bool) {
        let script = Script.newest()
        script.store("abcdefgh")
        script.kill(2)
        script.drain()
        for block: UInt64 in [0, 3, 6] { script.store("x", at: block) }
        script.start(2)
        script.drain { script.member(2).missing[script.objects[0]]?.have == .zero }
        if crashes { script.cutPower([2]) } else { script.reset(0, 2) }
        script.drain()
        #expect(script.isClean && script.count(.baseRefused) == (crashes ? 0 : 1), script.summary)
        script.expectEqual()
    }

    @Test func outdatedHeadIsKeptWhileCurrentHeadHasOneCopy() {
        let setup = Setup(.newest()), script = setup.script
        script.store("abcd")
        script.kill(2)
        script.drain()
        _ = setup.makeSnapshot()
        script.store("x", setup.context)
        script.kill(1)
        script.host(0).store.rot(script.objects[0], .data)
        script.start(2)
        script.drain()
        #expect(script.read(2).map { Bytes($0).letters } == "abcd", script.summary)
    }

    // MARK: Damage

    /// Damages the last block, which all versions share.
    private func damageSharedBlock(_ script: Script, on osd: Int32) {
        for version in script.content(osd).keys { script.host(osd).store.badRanges[version] = 7 * 4096..<8 * 4096 }
    }

    @Test(arguments: [Int32(0), 2]) func repairOfASharedBlockKeepsTheSharing(osd: Int32) {
        let setup = Setup(.newest()), script = setup.script
        writeHistory(setup)
        damageSharedBlock(script, on: osd)
        script.administer(.repair)
        #expect(script.isClean && script.host(osd).store.badRanges.isEmpty, script.summary)
        #expect(script.blocks(on: osd) == 14 && script.host(osd).receivedBytes == 14 * 4096)
    }

    @Test func repairAfterAReadDoesNotUseUnverifiedVersions() {
        let setup = Setup(.newest()), script = setup.script
        writeHistory(setup)
        damageSharedBlock(script, on: 0)
        #expect(script.letters() == "xxxxxxgh" && script.host(0).store.badRanges[script.objects[0]] == nil)
    }

    @Test(arguments: [Int32(0), 2], [false, true])
    func recoveryDoesNotKeepBlocksOfAnInconsistentCopy(osd: Int32, hasSnapshot: Bool) {
        let setup = Setup(.newest()), script = setup.script
        script.store("abcdefgh")
        damageSharedBlock(script, on: osd)
        script.administer(.deepScrub)
        #expect(script.inconsistent.count == 1)
        script.kill(osd)
        script.drain()
        if hasSnapshot { _ = setup.makeSnapshot() }
        script.store("x", setup.context)
        script.start(osd)
        script.drain()
        #expect(script.inconsistent.isEmpty && script.host(osd).store.badRanges.isEmpty, script.summary)
        script.expectEqual()
    }

    /// Either a scrub lists the clone, or the store reports it and the repair finds no space.
    @Test(arguments: [false, true]) func backfillReplacesTheDataOfADamagedClone(isListed: Bool) {
        let setup = Setup(.newest()), script = setup.script
        script.store("abcd")
        let older = setup.makeSnapshot(), clone = script.objects[0].at(setup.makeSnapshot())
        script.store("wxyz", setup.context)
        script.host(2).store.badRanges[clone] = 0..<4096
        if isListed { script.administer(.deepScrub) }
        script.kill(2)
        script.drain()
        setup.remove(older)
        if !isListed {
            script.host(2).damaged = [clone]
            script.host(2).lacksSpace = { _ in true }
            script.start(2)
            script.drain()
            #expect(script.member(2).missing[clone]?.have == .zero)
            script.kill(2)
            script.drain()
            script.host(2).lacksSpace = { _ in false }
        }
        script.fillLog(script.objects[1])
        script.start(2)
        script.drain()
        #expect(script.isClean && script.count(.backfillFinished) == 1, script.summary)
        #expect(script.host(2).store.badRanges.isEmpty)
        script.expectEqual()
    }

    /// The full target removes its outdated versions, which are the oldest clone and the head. It keeps the others.
    @Test func keptClonesAreSharedWithAnOlderOneThatArrives() {
        let setup = Setup(.newest()), script = setup.script, head = script.objects[0]
        let snaps = writeHistory(setup)
        script.kill(2)
        script.drain()
        setup.remove(snaps[0])
        script.fillLog(script.objects[1])
        script.host(2).takesCopies = false
        script.start(2)
        script.drain()
        #expect(script.host(2).size(of: head) == nil && script.host(2).size(of: head.at(snaps[1])) == nil)
        script.host(2).takesCopies = true
        script.tick()
        #expect(script.isClean, script.summary)
        let calls = script.host(2).reshared
        #expect(calls.map(\.version.snap) == Array(snaps[2...]) && calls.map(\.older.snap) == Array(snaps[1..<5]))
    }

    @Test func deepScrubOffersOnlyUnchangedBlocksForSharing() {
        let setup = Setup(.newest()), script = setup.script, head = script.objects[0]
        script.store("abcd")
        let snap = setup.makeSnapshot()
        script.store("b", at: 1, setup.context)
        script.administer(.scrub)
        #expect(script.host(2).reshared.isEmpty)
        script.administer(.deepScrub)
        for osd: Int32 in 0..<3 {
            let calls = script.host(osd).reshared
            #expect(calls.map(\.version) == [head] && calls.map(\.older) == [head.at(snap)])
            #expect(calls.first?.ranges == [0..<4096, 8192..<StorageLimits.objectSize])
        }
    }

    // MARK: Shards

    /// A 2+2 PG with three stripes. One chunk was changed and folded after each of four snapshots.
    private func erasureHistory(at level: FormatLevel) -> Script {
        let script = Script.erasureCoded(with: "abcdefghabcd"), setup = Setup(script)
        script.cluster.level = level
        for (block, letters) in [(0, "wxcd"), (4, "efyz"), (8, "wwxx"), (0, "....")] {
            _ = setup.makeSnapshot()
            script.store(letters, at: UInt64(block), setup.context)
        }
        return script
    }

    /// The returning OSD has a shard of a base that the others have dropped.
    @Test(arguments: [Int32(0), 1, 3]) func shardHolderThatWasAwayGetsOnlyTheChangedStripes(osd: Int32) {
        let script = Script.erasureCoded(with: "abcdefghabcdefgh", isNewest: true)
        for (round, letters) in ["wxyz", "zyxw"].enumerated() {
            script.kill(osd)
            script.drain()
            for _ in 0..<2 { script.store(letters, at: 4 * UInt64(round)) }
            script.host(osd).receivedBytes = 0
            let reads = script.count(.decodedRead)
            script.start(osd)
            script.drain()
            for _ in 0..<3 { script.tick() }
            script.expectShardsInPlace()
            #expect(script.host(osd).receivedBytes == 8192 && script.count(.decodedRead) == reads + 1)
        }
        script.administer(.deepScrub)
        #expect(script.inconsistent.isEmpty && script.letters() == "wxyzzyxwabcdefgh")
    }

    @Test func clonesThatShareTheirOverlayAreNotFolded() {
        let script = Script.erasureCoded(with: "abcdefgh", isNewest: true), setup = Setup(script)
        for block: UInt64 in 0..<4 { script.store("x", at: block) }
        let snaps = (0..<4).map { _ in
            let snap = setup.makeSnapshot()
            script.store("y", at: 7, setup.context)
            return snap
        }
        let base = script.base
        script.administer(.scrub)
        script.idle()
        #expect(snaps.allSatisfy { script.layout(of: script.objects[0].at($0))?.base == base })
        // The last clone that has these blocks frees them.
        snaps.dropLast().forEach(setup.remove)
        script.administer(.scrub)
        #expect(script.layout(of: script.objects[0].at(snaps[3]))?.base != base)
        #expect(script.letters(at: snaps[3]) == "xxxxefgy")
    }

    @Test(arguments: [FormatLevel(rawValue: 10), .newest], 0..<4)
    func rebuiltShardsShareTheirChunks(level: FormatLevel, position: Int32) {
        for isMove in [false, true] {
            let script = erasureHistory(at: level), before = script.blocks(on: position)
            if isMove {
                script.place(script.shardHolders.map { $0 == position ? 6 : $0 })
                script.drain()
            } else {
                script.destroy([position])
            }
            script.expectShardsInPlace()
            #expect(script.blocks(on: 6) <= before && script.host(6).receivedBytes <= before * 4096)
            script.host(6).reshared = []
            script.administer(.deepScrub)
            #expect(script.inconsistent.isEmpty && script.letters() == "....efyzwwxx")
            #expect(script.host(6).reshared.count { $0.version.pool.poolOfShards != nil } == 4)
        }
    }

    @Test func repairedShardsDoNotInheritBadChunks() {
        let script = erasureHistory(at: .newest), before = script.blocks(on: 1)
        for shard in script.shards(on: 1) { script.host(1).store.badRanges[shard.stored] = 8192..<12288 }
        script.administer(.repair)
        #expect(script.host(1).store.badRanges.isEmpty && script.blocks(on: 1) <= before)
        script.expectShardsInPlace()
    }
}
