import ClusterMap
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

extension Script {
    /// The letter of each block, with an exclamation mark where a read fails with EIO.
    fileprivate func blocks(_ count: UInt64, at snap: SnapID = .head) -> String {
        (0..<count).map { block in
            var request = request([.read(offset: block * 4096, length: 4096)])
            request.snap = snap
            let number = send(request)
            drain()
            if replies[number]?.outcome == .done(errno: Errno.inputOutput) { return "!" }
            return replies[number]?.outputs.first?.letters ?? "waits"
        }.joined()
    }

    fileprivate func damage(block: UInt64, of object: ObjectID? = nil, on osds: Int32...) {
        for osd in osds { host(osd).store.badRanges[object ?? objects[0]] = block * 4096..<(block + 1) * 4096 }
    }

    /// Repeats the command as the program does, and returns the sum of its answers.
    fileprivate func giveUpAll(_ decision: UnfoundDecision) -> UnfoundCounts {
        var sum = UnfoundCounts(left: 1)
        for _ in 0..<10 where sum.left > 0 {
            guard case .done(let counts)? = giveUp(decision) else { break }
            sum = UnfoundCounts(
                removed: sum.removed + counts.removed, reverted: sum.reverted + counts.reverted, kept: counts.kept,
                left: counts.left)
            tick()
        }
        return sum
    }

    fileprivate func settle() { for _ in 0..<4 { idle() } }
}

/// Damage costs only the damaged blocks.
@Suite struct SalvageTests {
    typealias Setup = PGSnapshotTests.Setup

    private func replicated(_ letters: String = "abcdefgh") -> Script {
        let script = Script.newest(osds: 5)
        script.store(letters)
        return script
    }

    /// With 2+1, osd.0 has blocks 0, 1, 4 and 5.
    private func erasureCoded(_ letters: String = "abcdefgh") -> Script {
        Script.erasureCoded(m: 1, with: letters, isNewest: true)
    }

    /// A PG whose object has lost its second block.
    private func withLostBlock(isErasureCoded: Bool) -> Script {
        let script = isErasureCoded ? erasureCoded() : replicated()
        if isErasureCoded {
            for osd in [0, 2] { script.damage(block: 1, of: script.storedShard(at: osd), on: Int32(osd)) }
        } else {
            script.damage(block: 1, on: 0, 1, 2)
        }
        script.administer(.repair)
        script.tick()
        #expect(script.giveUpAll(.revert) == UnfoundCounts(reverted: 1), script.summary)
        return script
    }

    // MARK: Copies

    @Test(arguments: [false, true]) func copiesWithDifferentBadBlocksRepairEachOther(byScrub: Bool) {
        let script = replicated()
        script.damage(block: 1, on: 0, 1)
        script.damage(block: 5, on: 2)
        if byScrub { script.administer(.repair) } else { #expect(script.letters() == "abcdefgh") }
        #expect(script.isClean && script.inconsistent.isEmpty && script.unfound.isEmpty, script.summary)
        for osd: Int32 in 0...2 { #expect(script.host(osd).store.badRanges.isEmpty) }
        script.expectEqual()
    }

    @Test(arguments: [UnfoundDecision.revert, .delete]) func lastCopyKeepsItsReadableBlocks(decision: UnfoundDecision) {
        let script = replicated()
        script.damage(block: 2, on: 0)
        for osd: Int32 in [1, 2] { script.kill(osd) }
        script.place([0, 3, 4])
        script.drain()
        #expect(script.unfound.map(\.unreadable) == [[BlockSpan(first: 2, count: 1)]], script.summary)
        #expect(script.giveUp(decision) == .awaits([OSDID(1), OSDID(2)]))
        script.lose([1, 2])
        script.tick()
        #expect(script.giveUpAll(decision) == UnfoundCounts(reverted: 1), script.summary)
        #expect(script.isClean && script.unfound.isEmpty && script.inconsistent.isEmpty, script.summary)
        #expect(script.blocks(8) == "ab!defgh")
        script.expectEqual([0, 3, 4])
    }

    @Test func replicaWithTheLastCopyTakesOverAndKeepsItsReadableBlocks() {
        let script = replicated()
        script.kill(0)
        script.drain()
        script.store("xbcdefgh")
        script.damage(block: 2, on: 1)
        script.kill(2)
        script.start(0)
        script.drain()
        script.lose([2])
        script.place([0, 1, 3])
        script.drain()
        script.tick()
        #expect(script.placement.primary == OSDID(1), script.summary)
        #expect(script.giveUpAll(.delete) == UnfoundCounts(reverted: 1), script.summary)
        #expect(script.blocks(8) == "xb!defgh" && script.isClean, script.summary)
    }

    /// The other members go on without the primary's last log entries.
    @Test(arguments: 1...3) func crashWhileBlocksAreGivenUpKeepsTheOnlyCopy(entries: Int) {
        let script = replicated()
        script.damage(block: 2, on: 0)
        for osd: Int32 in [1, 2] { script.kill(osd) }
        script.place([0, 3, 4])
        script.drain()
        script.lose([1, 2])
        for _ in 1..<entries { _ = script.giveUp(.revert) }
        script.held = [[0, 3], [0, 4]]
        _ = script.giveUp(.revert)
        script.kill(0)
        script.held = []
        script.drain()
        script.tick(seconds: 10)
        script.start(0)
        script.drain()
        for _ in 0..<2 {
            script.lose([1, 2])
            script.tick(seconds: 10)
            _ = script.giveUpAll(.revert)
        }
        #expect(script.blocks(8) == "ab!defgh" && script.isClean, script.summary)
    }

    @Test func badBlockThatIsStillCachedIsWrittenAgain() {
        let script = replicated()
        script.damage(block: 1, on: 0, 1, 2)
        script.host(0).hasAllBlocksCached = true
        script.administer(.repair)
        #expect(script.inconsistent.isEmpty && script.host(0).store.badRanges.isEmpty, script.summary)
        script.expectEqual()
    }

    @Test func blockThatIsReadableAgainIsNotGivenUp() {
        let script = replicated()
        script.damage(block: 1, on: 0, 1, 2)
        #expect(script.blocks(3) == "a!c" && script.primary.statistics.counts.unfound == 1)
        script.host(2).store.badRanges = [:]
        #expect(script.giveUpAll(.delete) == UnfoundCounts())
        #expect(script.letters() == "abcdefgh" && script.unfound.isEmpty, script.summary)
    }

    @Test func unansweredSearchMarksNoBlockLost() {
        let script = replicated()
        script.damage(block: 1, on: 0, 1)
        script.damage(block: 5, on: 2)
        let read = script.send(script.request([.read(offset: 4096, length: 4096)]))
        script.drain {
            script.cluster.links.joined().contains { if case .scrub(.readBlocks) = $0.0.body { true } else { false } }
        }
        script.held = [[0, 1]]
        script.tick(seconds: 60)
        #expect(script.primary.statistics.counts.unfound == 0)
        script.held = []
        script.beat()
        script.tick()
        #expect(script.replies[read] != nil && script.letters() == "abcdefgh", script.summary)
    }

    @Test func badBlockThatAReturningMemberHasDoesNotStopItsRecovery() {
        let script = replicated()
        script.kill(2)
        script.drain()
        script.store("x")
        script.damage(block: 6, on: 0, 1)
        script.start(2)
        script.drain()
        #expect(script.letters() == "xbcdefgh" && script.isClean && script.unfound.isEmpty, script.summary)
    }

    /// An OSD returns after it has missed a write to block 0, and to one more block after each snapshot. osd.1 has the
    /// only current copy, with a bad block in all versions.
    private func withOutdatedCopy(on osd: Int32, snapshots: UInt64, badBlock: UInt64) -> (Script, [SnapID]) {
        let script = replicated(), setup = Setup(script)
        script.kill(osd)
        script.drain()
        script.store("w")
        let snaps = (1...snapshots).map { block in
            let snap = setup.makeSnapshot()
            script.store("x", at: block, setup.context)
            return snap
        }
        for version in script.content(1).keys { script.damage(block: badBlock, of: version, on: 1) }
        script.kill(2 - osd)
        script.start(osd)
        script.drain()
        script.lose([2 - osd])
        script.place([osd, 1].sorted() + [3])
        script.drain()
        for _ in 0..<3 { script.tick() }
        return (script, snaps)
    }

    @Test(arguments: [Int32(0), 2], [UInt64(1), 3])
    func outdatedCopySuppliesUnchangedBlocksAfterSnapshots(osd: Int32, snapshots: UInt64) {
        let (script, snaps) = withOutdatedCopy(on: osd, snapshots: snapshots, badBlock: 6)
        #expect(script.isClean && script.unfound.isEmpty && script.inconsistent.isEmpty, script.summary)
        let contents = ["wbcdefgh", "wxcdefgh", "wxxdefgh", "wxxxefgh"]
        for (snap, content) in zip(snaps + [.head], contents) { #expect(script.blocks(8, at: snap) == content) }
        script.expectEqual([osd, 1, 3])
    }

    @Test func outdatedCopySuppliesNoBlockThatHasChanged() {
        let (script, snaps) = withOutdatedCopy(on: 2, snapshots: 2, badBlock: 1)
        #expect(script.giveUpAll(.revert) == UnfoundCounts(reverted: 2), script.summary)
        #expect((snaps + [.head]).map { script.blocks(4, at: $0) } == ["wbcd", "w!cd", "w!xd"], script.summary)
    }

    // MARK: Reads that wait

    /// The second block is bad on all OSDs but osd.2, which is down. Returns a read of that block.
    private func stalledRead(in script: Script, afterWrite: Bool = false) -> UInt64 {
        script.kill(2)
        script.drain()
        if afterWrite { script.store("x") }
        script.damage(block: 1, on: 0, 1)
        let read = script.send(script.request([.read(offset: 4096, length: 4096)]))
        script.drain()
        for _ in 0..<20 { script.tick() }
        #expect(script.replies[read] == nil, script.summary)
        return read
    }

    @Test(arguments: [false, true]) func readOfBadBlockWaitsForTheOSDThatHasIt(isOutdated: Bool) {
        let script = replicated()
        _ = stalledRead(in: script, afterWrite: isOutdated)
        #expect(script.answer([.read(offset: 8192, length: 4096)])?.outputs.first?.letters == "c")
        #expect(script.giveUp(.revert) == .awaits([OSDID(2)]))
        script.start(2)
        script.drain()
        #expect(script.letters() == (isOutdated ? "xbcdefgh" : "abcdefgh") && script.isClean, script.summary)
    }

    /// Reads a block that only osd.2 has intact. That OSD is down, and no longer a member.
    private func readAfterReplacingTheGoodCopy(in script: Script) -> UInt64 {
        script.kill(2)
        script.damage(block: 1, on: 0, 1)
        script.place([0, 1, 3])
        script.drain()
        let read = script.send(script.request([.read(offset: 4096, length: 4096)]))
        script.drain()
        script.tick()
        return read
    }

    @Test func waitingReadGetsTheBlockFromAnOSDThatReturnsAsAStray() {
        let script = replicated(), read = readAfterReplacingTheGoodCopy(in: script)
        #expect(script.replies[read] == nil, script.summary)
        script.start(2)
        script.drain()
        for _ in 0..<2 { script.tick() }
        #expect(script.replies[read]?.outputs.first?.letters == "b", script.summary)
    }

    @Test func waitingReadFailsIfTheReturningOSDReportsNoCopy() {
        let script = replicated(), read = readAfterReplacingTheGoodCopy(in: script)
        script.cluster.newEpoch { $0.up.insert(OSDID(2)) }
        script.drain()
        script.tick(seconds: 8)
        #expect(script.replies[read] == nil, script.summary)
        for _ in 0..<4 { script.tick() }
        #expect(script.replies[read]?.outcome == .done(errno: Errno.inputOutput), script.summary)
    }

    @Test func waitingReadFailsOnceTheOSDIsDeclaredLost() {
        let script = replicated(), read = stalledRead(in: script)
        script.lose([2])
        script.tick()
        #expect(script.replies[read]?.outcome == .done(errno: Errno.inputOutput), script.summary)
    }

    @Test func waitingReadEndsWhenTheDiskReadsTheBlockAgain() {
        let script = replicated(), read = stalledRead(in: script)
        script.host(0).store.badRanges = [:]
        script.tick(seconds: 600)
        script.tick()
        #expect(script.replies[read]?.outputs.first?.letters == "b", script.summary)
    }

    // MARK: Shards

    /// A PG whose object has no shard left but its parity.
    private func withWhollyLostObject() -> Script {
        let script = erasureCoded()
        for osd in 0...1 { script.host(Int32(osd)).store.rot(script.storedShard(at: osd), .missing) }
        script.administer(.scrub)
        script.tick()
        return script
    }

    @Test func objectWithoutReadableBlocksIsRemoved() {
        let script = withWhollyLostObject()
        #expect(script.giveUpAll(.delete) == UnfoundCounts(removed: 1) && script.errno([.stat]) == Errno.noEntry)
    }

    @Test func writeAfterTheSearchIsNotRemovedWithTheObject() {
        let script = withWhollyLostObject()
        script.store("x", at: 1)
        #expect(script.giveUpAll(.delete) == UnfoundCounts(reverted: 1) && script.blocks(3) == "!x!")
    }

    @Test func fullPGGivesUpBlocksWithoutMovingTheOthers() {
        let script = erasureCoded()
        for osd in 1...2 { script.host(Int32(osd)).store.rot(script.storedShard(at: osd), .missing) }
        script.host(0).isFull = true
        script.administer(.scrub)
        script.tick()
        #expect(script.unfound.map(\.unreadable) == [[BlockSpan(first: 2, count: 2), BlockSpan(first: 6, count: 2)]])
        #expect(script.giveUpAll(.delete) == UnfoundCounts(reverted: 1) && script.unfound.isEmpty, script.summary)
        #expect(script.blocks(4) == "ab!!" && script.layout()?.overlayBlocks == 0)
        script.host(0).isFull = false
        script.settle()
        script.expectShardsInPlace()
    }

    @Test func readAcrossABadUnusedBlockSucceeds() {
        let script = erasureCoded()
        script.store("x", at: 1)
        for osd in [0, 2] { script.damage(block: 1, of: script.storedShard(at: osd), on: Int32(osd)) }
        script.host(0).flags.insert(.noRecover)
        #expect(script.letters() == "axcdefgh")
        #expect(script.layout()?.overlayBlocks == 1)
    }

    @Test func baseWithABadUnusedBlockIsReplacedAutomatically() {
        let script = erasureCoded()
        script.store("x", at: 1)
        script.damage(block: 1, of: script.storedShard(at: 0), on: 0)
        script.destroy([2])
        script.settle()
        #expect(script.letters() == "axcdefgh" && script.unfound.isEmpty && script.layout()?.overlayBlocks == 0)
        script.expectShardsInPlace()
    }

    @Test func overwritingTheUnreadableBlockHealsTheObject() {
        let script = erasureCoded()
        script.damage(block: 1, of: script.storedShard(at: 0), on: 0)
        script.destroy([2])
        script.settle()
        #expect(script.unfound.map(\.unreadable) == [[BlockSpan(first: 1, count: 1)]], script.summary)
        #expect(script.layout()?.overlayBlocks == 7, "the readable blocks have copies again")
        #expect(script.giveUp(.delete) == .awaits([OSDID(2)]))
        script.store("x", at: 1)
        script.settle()
        #expect(script.letters() == "axcdefgh" && script.unfound.isEmpty)
        script.expectShardsInPlace()
    }

    @Test(arguments: [UnfoundDecision.revert, .delete]) func lastShardKeepsItsBlocks(decision: UnfoundDecision) {
        let script = erasureCoded(), setup = Setup(script), snap = setup.makeSnapshot()
        script.store("x", at: 2, setup.context)
        for osd in 1...2 { script.host(Int32(osd)).store.rot(script.storedShard(at: osd), .missing) }
        script.administer(.scrub)
        #expect(script.giveUpAll(decision) == UnfoundCounts(reverted: 2), script.summary)
        script.settle()
        #expect(script.blocks(8) == "abx!ef!!" && script.blocks(8, at: snap) == "ab!!ef!!")
        script.expectShardsInPlace()
    }

    @Test func snapshotsOfABadBaseNeedOneOverlayAtATime() {
        let script = erasureCoded(), setup = Setup(script)
        let snaps = (0..<6).map { _ in
            let snap = setup.makeSnapshot()
            script.store("x", at: 7, setup.context)
            return snap
        }
        func movedClones() -> Int {
            snaps.count { script.layout(of: script.objects[0].at($0))?.overlayBlocks ?? 0 > 1 }
        }
        script.damage(block: 1, of: script.storedShard(at: 0), on: 0)
        script.destroy([2])
        script.lose([2])
        script.settle()
        #expect(script.unfound.count { $0.unreadable.count == 1 } == 7 && movedClones() == 0, script.summary)
        script.host(1).isFull = true
        #expect(script.giveUpAll(.delete) == UnfoundCounts(reverted: 7) && movedClones() <= 1, script.summary)
        script.host(1).isFull = false
        script.beat()
        script.settle()
        #expect(movedClones() == 0 && script.blocks(8, at: snaps[0]) == "a!cdefgh", script.summary)
        #expect(Set(script.host(0).reshared.map(\.version)).count >= 6)
        script.expectShardsInPlace()
    }

    @Test func writeDuringARebuildDoesNotUnshareTheOlderBases() {
        let script = erasureCoded("abcdefghabcdefgh"), setup = Setup(script)
        for block: UInt64 in [0, 4, 8] {
            _ = setup.makeSnapshot()
            script.store("wxyz", at: block, setup.context)
        }
        let before = script.blocks(on: 2)
        script.host(0).flags.insert(.noRecover)
        for shard in script.shards(on: 2) { script.host(2).store.rot(shard.stored, .missing) }
        script.beginStoring("zyxw", at: 12, setup.context)
        script.drain()
        #expect(script.shards(on: 2).count == 4 && script.blocks(on: 2) == before + 4)
    }

    @Test func primaryThatStillLacksTheHeadSharesTheShardsOfClones() {
        let script = erasureCoded("abcdefghabcdefgh"), setup = Setup(script), head = script.objects[0]
        for block: UInt64 in [0, 4, 8] {
            _ = setup.makeSnapshot()
            script.store("wxyz", at: block, setup.context)
        }
        // Only the head has an overlay, so only its push has to read.
        script.store("x", setup.context)
        let before = script.blocks(on: 0)
        script.kill(0)
        script.place([3, 1, 2])
        script.holdsReads = true
        script.drain()
        for _ in 0..<200 {
            for host in script.cluster.hosts where host.isRunning {
                while let index = host.reads.firstIndex(where: { $0.0 != head }) { host.completeRead(at: index) }
            }
            script.tick()
        }
        #expect(script.shards(on: 3).count == 3, script.summary)
        script.holdsReads = false
        script.settle()
        #expect(script.isClean && script.blocks(on: 3) <= before, script.summary)
    }

    @Test func scheduledDeepScrubOfShardsPauses() {
        let script = erasureCoded(), setup = Setup(script)
        for letters in ["wxyz", "zyxw"] {
            _ = setup.makeSnapshot()
            script.store(letters, setup.context)
        }
        script.tick()
        for shard in script.shards(on: 1) { script.damage(block: 0, of: shard.stored, on: 1) }
        script.host(0).repairsAutomatically = false
        script.holdsReads = true
        script.tick(seconds: 30 * 86400)
        script.host(0).flags.insert(.noDeepScrub)
        script.holdsReads = false
        script.tick()
        #expect(script.inconsistent.count == 1 && script.report?.scrub.lastDeep.version == .zero, script.summary)
        script.host(0).flags.remove(.noDeepScrub)
        script.tick()
        #expect(script.inconsistent.count == 3 && script.report?.scrub.lastDeep.version != .zero, script.summary)
    }

    // MARK: Lost blocks

    @Test(arguments: [false, true]) func lostBlockFailsUntilItIsOverwritten(isErasureCoded: Bool) {
        let script = withLostBlock(isErasureCoded: isErasureCoded), setup = Setup(script)
        script.settle()
        #expect(script.blocks(8) == "a!cdefgh" && script.isClean && script.inconsistent.isEmpty, script.summary)
        #expect(script.errno([.sparseRead(offset: 4096, length: 4096)]) == Errno.inputOutput)
        #expect(script.errno([.write(offset: 4096, data: Bytes("part"))]) == Errno.inputOutput)
        #expect(script.errno([.getAttribute(name: "_lost_blocks")]) == Errno.noData)
        script.store("x", at: 2)
        let snap = setup.makeSnapshot()
        script.store("y", at: 1, setup.context)
        #expect(script.letters() == "ayxdefgh" && script.blocks(3, at: snap) == "a!x")
    }

    @Test(
        arguments: [false, true],
        [
            ObjectOperation.zero(offset: 4096, length: 4096), .truncate(size: 4096),
            .writeFull(data: Bytes(blocks: "a")),
        ])
    func discardEndsTheLoss(isErasureCoded: Bool, step: ObjectOperation) {
        let script = withLostBlock(isErasureCoded: isErasureCoded)
        #expect(script.errno([step, .truncate(size: 8192)]) == 0 && script.letters() == "a.")
    }

    @Test func replicaLeavesAnObjectWithLostBlocksToThePrimary() {
        let script = withLostBlock(isErasureCoded: false)
        script.beat()
        // The first read makes the replica ask for confirmation.
        for _ in 0..<2 {
            let request = script.request([.read(offset: 4096, length: 4096)])
            #expect(script.member(1).readAsReplica(request, from: SessionID(1)) == .refused)
            script.drain()
        }
    }

    @Test(arguments: [false, true]) func givenUpBlocksSurviveAPowerCut(isErasureCoded: Bool) {
        let script = withLostBlock(isErasureCoded: isErasureCoded)
        script.cutPower([0, 1, 2])
        script.settle()
        #expect(script.blocks(8) == "a!cdefgh", script.summary)
    }
}
