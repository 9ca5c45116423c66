import ClusterMap
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// Omissions that lose data in an erasure-coded pool. Each comment begins with the name of a rule.
@Suite struct ErasureOmissions {
    typealias Setup = PGSnapshotTests.Setup

    // MARK: Writes

    /// [copies] There are at least m + 1 copies.
    @Test(arguments: [2, 3]) func smallWriteSurvivesTheLossOfMOSDs(m: Int) {
        let script = Script.erasureCoded(m: m, with: "abcd")
        script.store("x")
        script.destroy(Array(0..<Int32(m)))
        #expect(script.letters() == "xbcd", script.summary)
    }

    /// [copies] With m = 3, a write does not leave out the member that lacks the object.
    @Test func smallWriteIsOnMPlusOneDisksWhileAMemberLacksTheObject() {
        let script = Script.erasureCoded(m: 3, with: "abcd")
        script.kill(3)
        script.drain()
        script.store("x")
        script.host(0).flags = .noRecover
        script.start(3)
        script.drain()
        #expect(script.member(3).missing[script.objects[0]] != nil)
        for letter in ["y", "z"] {
            let write = script.beginStoring(letter, at: 1)
            script.drain { script.replies[write] != nil }
            #expect(script.replies[write]?.outcome == .done(errno: 0))
            let disks = (0..<5).filter { Bytes(script.read($0) ?? "").letters == "x" + letter }
            #expect(disks == [0, 1, 2, 3])
        }
    }

    /// [shards-first] A base is logged only when its shards are durable.
    @Test func baseIsLoggedOnlyWhenItsShardsAreDurable() {
        let script = Script.erasureCoded(with: "abcd")
        let before = script.primary.info.lastUpdate
        script.slowDisks = [1, 2, 3]
        script.beginStoring("efgh")
        script.drain()
        #expect(script.primary.info.lastUpdate == before)
        script.cutPower([0, 1, 2, 3])
        script.drain()
        #expect(script.letters() == "abcd", script.summary)
        script.expectShardsInPlace()
    }

    /// [every-holder] Every shard holder that is up must store its shard, although k + 1 others have theirs.
    @Test func writeGoesToTheOverlayIfOneShardHolderRefuses() {
        let script = Script.erasureCoded()
        (script.hasHeartbeats, script.host(3).isFull) = (false, true)
        script.store("abcd")
        #expect(script.base == nil)
        script.expectShardsInPlace()
        script.host(3).isFull = false
        script.destroy([1, 2])
        #expect(script.letters() == "abcd", script.summary)
    }

    /// [one-to-spare] A base needs k + 1 shards.
    @Test func nothingIsEncodedWithOnlyKShardHolders() {
        let script = Script.erasureCoded()
        for osd: Int32 in [2, 3] { script.kill(osd) }
        script.drain()
        script.store("abcd")
        #expect(script.base == nil)
        for osd: Int32 in [2, 3] { script.start(osd) }
        script.destroy([1])
        #expect(script.letters() == "abcd", script.summary)
    }

    /// [immutable] A shard is never changed, so an interrupted write leaves the parity valid.
    @Test func interruptedWriteLeavesTheOldShardsUnchanged() {
        let script = Script.erasureCoded(with: "abcdefgh")
        script.held = [[0, 2], [0, 3]]
        script.beginStoring("wxyz")
        script.drain()
        script.cutPower([0])
        script.held = []
        script.drain()
        script.destroy([0, 3])
        #expect(script.letters() == "abcdefgh", script.summary)
    }

    /// [new-number] A restarted primary does not use a number again. A shard holder may still have a shard with that
    /// number.
    @Test func shardOfAnInterruptedWriteIsNotTakenForALaterOne() {
        let script = Script.erasureCoded()
        script.held = [[3, 0]]
        script.beginStoring("abcd")
        script.drain()
        #expect(script.shards(on: 3).count == 1)
        script.kill(3)
        script.cutPower([0])
        script.held = []
        script.drain()
        script.store("efgh")
        script.start(3)
        script.drain()
        for osd: Int32 in [1, 2] { script.kill(osd) }
        script.host(0).flags = .noRecover
        script.place([0, 4, 5, 3])
        script.drain()
        #expect(script.letters() == "efgh", script.summary)
    }

    /// [absent] An absent shard is not a shard of zeros, neither for a read nor as the source of a new shard.
    @Test(arguments: [false, true]) func absentShardIsNotTakenForZeros(writes: Bool) {
        let script = Script.erasureCoded(with: "abcdefgh")
        script.host(1).store.rot(script.storedShard(at: 1), .missing)
        if writes { script.store("wxyz") }
        #expect(script.letters() == (writes ? "wxyzefgh" : "abcdefgh"))
        script.expectShardsInPlace()
    }

    // MARK: Folds

    /// [dead-bytes] A chunk with a discarded block is sent again, because the new parity does not include that block.
    @Test func foldRewritesTheChunkOfADiscardedBlock() {
        let script = Script.erasureCoded(with: "abcd")
        #expect(script.errno([.zero(offset: 0, length: 4096)]) == 0)
        script.store("x", at: 2)
        script.idle()
        #expect(script.count(.folded) == 1)
        for osd: Int32 in [1, 3] { script.kill(osd) }
        script.drain()
        #expect(script.letters() == ".bxd")
    }

    /// [rewritten] A block that is written or discarded during a fold stays as it is.
    @Test func foldKeepsBlocksThatChangedMeanwhile() {
        let script = Script.erasureCoded(with: "abcd")
        script.store("x")
        script.held = [[3, 0]]
        script.idle()
        script.store("y")
        script.store("z", at: 1)
        #expect(script.errno([.zero(offset: 2 * 4096, length: 4096)]) == 0)
        script.held = []
        script.drain()
        #expect(script.count(.foldedPastWrite) == 1)
        #expect(script.letters() == "yz.d")
        script.expectShardsInPlace()
    }

    /// [cancel] A direct write cancels a fold, whose base has the older data of all other stripes.
    @Test func directWriteCancelsAFold() {
        let script = Script.erasureCoded(with: "abcdefgh")
        script.store("x")
        script.held = [[3, 0]]
        script.idle()
        script.beginStoring("wxyz", at: 4)
        script.drain()
        script.held = []
        script.drain()
        #expect(script.count(.directWrite) == 2 && script.count(.foldCancelled) == 1)
        #expect(script.letters() == "xbcdwxyz")
        script.expectShardsInPlace()
    }

    /// [cancel] A rollback cancels a fold, even if it keeps the base.
    @Test func rollbackCancelsAFold() {
        let script = Script.erasureCoded(with: "abcd"), setup = Setup(script)
        let snap = setup.makeSnapshot()
        for (block, letter) in ["x", "y", "z"].enumerated() { script.store(letter, at: UInt64(block), setup.context) }
        script.held = [[3, 0]]
        script.idle()
        #expect(setup.run([.rollback(to: snap)])?.outcome == .done(errno: 0))
        script.held = []
        script.drain()
        #expect(script.count(.foldCancelled) == 1)
        #expect(script.letters() == "abcd")
        script.expectShardsInPlace()
    }

    // MARK: Drops

    /// [drop-late] A base is dropped only when its release is durable on all copies.
    @Test func oldBaseStaysUntilAllCopiesHaveCommitted() {
        let script = Script.erasureCoded(with: "abcd"), old = script.base
        script.beginStoring("efgh")
        script.drainUntilSubmitted()
        script.slowDisks = [1, 2]
        script.drain()
        #expect(script.base != old && script.holders(of: old) == [0, 1, 2, 3])
        script.cutPower([2])
        script.destroy([0, 1])
        #expect(script.letters() == "abcd", script.summary)
    }

    /// [snapshots] A base lives while any version names it.
    @Test func baseStaysWhileACloneNamesIt() {
        let script = Script.erasureCoded(with: "abcd"), setup = Setup(script), old = script.base
        let snap = setup.makeSnapshot()
        script.store("efgh", setup.context)
        #expect(script.letters(at: snap) == "abcd" && script.letters() == "efgh")
        setup.remove(snap)
        #expect(script.holders(of: old) == [])
        script.expectShardsInPlace()
    }

    /// [settled] The shard scan drops no shard of an object that has too few copies.
    @Test func shardScanDropsNothingUntilEnoughCopiesHaveTheObject() {
        let script = Script.erasureCoded(with: "abcd"), old = script.base
        script.beginStoring("efgh")
        script.drainUntilSubmitted()
        script.held = [[0, 1], [0, 2]]
        script.drain()
        script.cutPower([0])
        (script.held, script.host(0).flags) = ([], .noRecover)
        script.drain()
        #expect(script.base != old && script.member(1).missing[script.objects[0]] != nil)
        #expect(script.holders(of: old) == [0, 1, 2, 3])
        script.host(0).flags = []
        script.cluster.newEpoch { _ in }
        script.drain()
        script.tick()
        #expect(script.letters() == "efgh")
        script.expectShardsInPlace()
    }

    /// [settled] No member has the layout of an unfound object, so none of them names its base.
    @Test func objectIsReadableAfterItWasUnfoundDuringAShardScan() {
        let script = Script.erasureCoded()
        script.kill(2)
        script.drain()
        script.store("abcd")
        script.store("x")
        let base = script.base
        script.holdsReads = true
        script.start(2)
        script.drain()
        for osd: Int32 in [0, 1] { script.kill(osd) }
        script.holdsReads = false
        script.place([2, 4, 5, 3])
        script.drain()
        script.tick()
        #expect(script.unfound.map(\.object) == [script.objects[0]], script.summary)
        #expect(script.holders(of: base).contains(3))
        script.start(0)
        script.drain()
        script.tick()
        #expect(script.letters() == "xbcd", script.summary)
        script.expectShardsInPlace()
    }

    /// [under-way] The shard scan spares a base that is stored, and waits for the write that names it.
    @Test func shardScanKeepsTheBaseOfARunningFold() {
        let script = Script.erasureCoded(with: "abcd")
        script.store("x")
        script.held = [[3, 0]]
        script.idle()
        // This write holds the object while it reads.
        script.holdsReads = true
        script.send(script.request([.compareExtent(offset: 4096, data: Bytes("b")), .setOmap(entries: [])]))
        script.held = []
        script.drain()
        script.reportStray(4)
        #expect(script.count(.folded) == 0 && script.shards(on: 3).count == 2)
        script.holdsReads = false
        script.drain()
        #expect(script.count(.folded) == 1 && script.letters() == "xbcd")
    }

    /// [under-way] The shard scan spares a base that a write in progress has released.
    @Test func shardScanKeepsABaseUntilItsReleaseIsCommitted() {
        let script = Script.erasureCoded(with: "abcd"), old = script.base
        script.beginStoring("efgh")
        script.drainUntilSubmitted()
        script.slowDisks = [1, 2]
        script.drain()
        script.reportStray(4)
        #expect(script.base != old && script.holders(of: old) == [0, 1, 2, 3])
        script.slowDisks = []
        script.drain()
        script.expectShardsInPlace()
    }

    /// One damaged copy must not delete healthy shards.
    @Test func shardScanAsksAllCopiesBeforeItDropsAnOrphan() {
        let script = Script.erasureCoded(with: "abcd"), base = script.base
        script.host(0).store.plant(ObjectLayout.attribute, nil, on: script.objects[0])
        script.reportStray(4)
        #expect(script.holders(of: base) == [0, 1, 2, 3])
        script.administer(.repair)
        script.tick()
        #expect(script.letters() == "abcd", script.summary)
        script.expectShardsInPlace()
    }

    // MARK: Moving shards

    /// [fence] Shard holders ignore messages of older intervals.
    @Test func lateDropOfADeposedPrimaryIsIgnored() {
        let script = Script.erasureCoded(with: "abcd"), base = script.base
        script.place([0, 1, 2, 4])
        script.drain { script.count(.shardRebuilt) == 1 }
        script.held = [[0, 3]]
        script.drain()
        #expect(script.holders(of: base) == [0, 1, 2, 3, 4])
        // The position returns to osd.3, while the drop is still on its way.
        script.cluster.newEpoch { $0.up.remove(OSDID(0)) }
        script.place([5, 1, 2, 3])
        script.drain()
        script.tick()
        #expect(script.isClean, script.summary)
        script.held = []
        script.drain()
        #expect(script.holders(of: base).contains(3))
    }

    /// [durable-lists] Shard holders list only durable shards.
    @Test func shardIsNotInPlaceBeforeItIsDurable() {
        let script = Script.erasureCoded(with: "abcd"), base = script.base
        script.slowDisks = [4]
        script.place([0, 1, 2, 4])
        script.drain()
        #expect(script.host(4).size(of: script.storedShard(at: 3)) != nil)
        script.cutPower([0])
        script.drain()
        #expect(script.holders(of: base) == [0, 1, 2, 3] && !script.isClean)
        script.cutPower([4])
        script.destroy([1, 2])
        #expect(script.letters() == "abcd", script.summary)
    }

    /// [all-in-place] Misplaced shards stay until all shards are in place. Otherwise one disk may have two of them.
    @Test func exchangeOfPositionsLeavesAShardOnEachDisk() {
        let script = Script.erasureCoded(with: "abcd"), base = script.base
        script.host(2).takesCopies = false
        script.place([0, 1, 3, 2])
        script.drain()
        script.tick()
        #expect(script.holders(of: base) == [0, 1, 2, 3, 3] && !script.isClean)
        script.host(2).takesCopies = true
        script.destroy([1, 3])
        #expect(script.letters() == "abcd", script.summary)
        script.expectShardsInPlace()
    }

    /// [former] Former shard holders are asked until the PG is clean.
    @Test func formerShardHoldersServeReadsAndRebuilds() {
        let script = Script.erasureCoded(with: "abcd"), base = script.base
        script.host(0).flags = .noRebalance
        script.place([0, 4, 5, 6])
        script.drain()
        #expect(script.holders(of: base) == [0, 1, 2, 3] && !script.isClean)
        #expect(script.letters() == "abcd", script.summary)
        script.host(0).flags = []
        script.cluster.newEpoch { _ in }
        script.drain()
        script.tick()
        script.expectShardsInPlace()
    }
}
