import ClusterMap
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// No request stops an OSD, and background work stops before clients do. `TestHost` traps if it gets data without
/// space.
@Suite struct ExhaustedSpaceTests {
    typealias Setup = PGSnapshotTests.Setup

    private func exhaust(_ osds: [Int32], _ script: Script, _ isExhausted: Bool = true) {
        for osd in osds { script.host(osd).lacksSpace = { _ in isExhausted } }
    }

    // MARK: Writes

    /// An overwrite takes the fast path.
    @Test(arguments: [UInt64(1), 9]) func replicaWithoutSpaceIsLeftWithoutTheObject(block: UInt64) {
        let script = Script.newest()
        script.store("abcd")
        exhaust([2], script)
        script.store("x", at: block)
        #expect(script.count(.writeRefused) == 1 && script.member(2).missing.count == 1, script.summary)
        #expect(script.primary.statistics.state.contains([.active, .degraded, .recoveryTooFull]), script.summary)
        exhaust([2], script, false)
        script.tick()
        #expect(script.isClean, script.summary)
        script.expectEqual()
    }

    @Test func primaryWithoutSpaceFailsTheWriteUnapplied() {
        let script = Script.newest()
        script.store("abcd")
        exhaust([0], script)
        #expect(script.errno([.write(offset: 4 * 4096, data: Bytes(blocks: "x"))]) == Errno.noSpace)
        #expect(script.letters() == "abcd" && script.isClean)
    }

    @Test func writeWithOneCopyWaitsWhileOthersGoOn() {
        let script = Script.newest(), other = script.objects[1]
        script.store("abcd")
        script.write("other", on: other)
        script.drain()
        exhaust([1, 2], script)
        let writes = [script.beginStoring("x", at: 1), script.beginStoring("y", at: 2)]
        let removal = script.send(script.request([.remove], on: other))
        script.tick()
        #expect(writes.allSatisfy { script.replies[$0] == nil }, script.summary)
        #expect(script.replies[removal]?.outcome == .done(errno: 0) && script.read(2, other) == nil, script.summary)
        exhaust([1], script, false)
        script.tick()
        #expect(writes.allSatisfy { script.replies[$0]?.outcome == .done(errno: 0) }, script.summary)
        // The acknowledged writes are on a second disk.
        script.kill(0, keeping: 0)
        script.cutPower([1, 2])
        script.drain()
        #expect(script.letters() == "axyd", script.summary)
    }

    @Test func objectWithOneCopyRefusesFurtherWritesAndCanBeRemoved() {
        let script = Script.newest()
        script.store("abcd")
        exhaust([1, 2], script)
        let held = script.beginStoring("x", at: 1)
        script.drain()
        #expect(script.errno([.write(offset: 0, data: Bytes(blocks: "y"))]) == Errno.noSpace, script.summary)
        #expect(script.replies[held] == nil && script.letters() == "axcd")
        #expect(script.errno([.remove]) == 0 && script.replies[held]?.outcome == .done(errno: 0), script.summary)
        script.tick()
        #expect(script.isClean && (0..<3).allSatisfy { script.read($0) == nil }, script.summary)
    }

    @Test func resentWriteWithOneCopyIsNotAcknowledgedAfterARestart() {
        let script = Script.newest()
        script.store("abcd")
        exhaust([1, 2], script)
        let request = script.request([.write(offset: 4096, data: Bytes(blocks: "x"))])
        script.send(request)
        script.drain()
        script.cutPower([0])
        script.drain()
        script.send(request)
        script.tick()
        #expect(script.replies[request.id.number] == nil, script.summary)
        exhaust([2], script, false)
        script.tick()
        #expect(script.replies[request.id.number]?.outcome == .done(errno: 0), script.summary)
    }

    /// The replicas' logs must not name a version that no disk has.
    @Test func refusedWriteIsNotLoggedBeforeThePrimaryHasItOnDisk() {
        let script = Script.newest()
        script.store("abcd")
        exhaust([1, 2], script)
        script.slowDisks = [0]
        script.beginStoring("x", at: 1)
        script.drain()
        #expect(script.count(.writeRefused) == 2)
        script.kill(0, keeping: 0)
        script.drain()
        #expect(script.letters() == "abcd" && script.unfound.isEmpty, script.summary)
    }

    @Test func blocksThatNoSnapshotSharesAreOverwrittenOnFullOSDs() {
        let setup = Setup(.newest()), script = setup.script
        func errno(writing block: UInt64) -> OperationReply.Outcome? {
            setup.run([.write(offset: block * 4096, data: Bytes(blocks: "y"))])?.outcome
        }
        script.store("abcd")
        let first = setup.makeSnapshot()
        script.store("x", at: 1, setup.context)
        for osd: Int32 in 0..<3 { script.host(osd).isFull = true }
        #expect(errno(writing: 1) == .done(errno: 0) && errno(writing: 2) == .done(errno: Errno.noSpace))
        _ = setup.makeSnapshot()
        #expect(errno(writing: 1) == .done(errno: Errno.noSpace))
        setup.run([.rollback(to: first)])
        #expect(errno(writing: 1) == .done(errno: Errno.noSpace))
    }

    // MARK: Recovery

    /// One member returns full, with a reserve. It has missed a new object.
    private func returned(_ osd: Int32, _ setup: Setup) {
        let script = setup.script
        script.kill(osd)
        script.drain()
        script.store("abcd", setup.context)
        (script.host(osd).isFull, script.host(osd).hasReserve) = (true, true)
        script.start(osd)
        script.drain()
    }

    @Test func reserveIsUsedOnlyForAnObjectWithTooFewCopies() {
        let setup = Setup(.newest()), script = setup.script
        returned(2, setup)
        #expect(script.read(2) == nil && script.primary.statistics.state.contains(.recoveryTooFull), script.summary)
        script.kill(1)
        script.drain()
        #expect(script.read(2) == script.read(0), script.summary)
    }

    @Test func overwritesAreRecoveredOnAFullOSD() {
        let script = Script.newest()
        script.store("abcd")
        script.kill(2)
        script.drain()
        script.store("x", at: 1)
        script.host(2).isFull = true
        script.start(2)
        script.drain()
        #expect(script.isClean, script.summary)
    }

    @Test func fullPrimaryHandsOverUntilItHasRecovered() {
        let setup = Setup(.newest()), script = setup.script
        returned(0, setup)
        #expect(script.placement.acting == [1, 0, 2].map { OSDID($0) } && script.letters() == "abcd", script.summary)
        let epochs = script.cluster.epochs.count
        for _ in 0..<3 { script.tick() }
        #expect(script.cluster.epochs.count == epochs && script.read(0) == nil)
        script.send(script.request([.remove]))
        script.tick()
        #expect(script.isClean && script.placement.primary == OSDID(0), script.summary)
    }

    @Test func snapshotsAreTrimmedWhileRecoveryWaitsForSpace() {
        let setup = Setup(.newest()), script = setup.script
        script.store("wxyz")
        let snap = setup.makeSnapshot()
        script.store("xxxx", setup.context)
        _ = setup.makeSnapshot()
        script.store("y", at: 9, setup.context)
        returned(2, setup)
        #expect(script.primary.statistics.state.contains(.recoveryTooFull), script.summary)
        setup.remove(snap)
        for osd: Int32 in 0..<3 { #expect(!setup.versions(osd).contains(snap), script.summary) }
        script.host(2).isFull = false
        for _ in 0..<2 { script.tick() }
        #expect(script.isClean, script.summary)
        setup.checkMembersAgree()
    }

    // MARK: Shards

    @Test func newShardHolderLeavesSpaceForClients() {
        let script = Script.erasureCoded(with: "abcd")
        script.host(6).takesCopies = false
        script.destroy([3])
        #expect(script.shards(on: 6).isEmpty && script.primary.statistics.state.contains(.recoveryTooFull))
        script.store("x")
        script.host(6).takesCopies = true
        for _ in 0..<4 { script.tick() }
        script.expectShardsInPlace()
    }

    /// With 2+1, no fold is possible without the new shard holder, so it must not collect the overlay.
    @Test(arguments: [Int32(0), 2]) func osdTooFullForItsShardRefusesTheOverlay(position: Int32) {
        let script = Script.erasureCoded(m: 1, with: "abcdefgh", isNewest: true)
        script.cluster.minSize = 2
        script.host(5).takesCopies = false
        script.destroy([position])
        for letters in ["wxyz", "y"] { script.store(letters) }
        for _ in 0..<3 { script.tick() }
        #expect(script.blocks(on: 5) == 0 && script.letters() == "yxyzefgh", script.summary)
        script.host(5).takesCopies = true
        for _ in 0..<4 { script.idle() }
        script.expectShardsInPlace()
        #expect(script.placement.primary?.rawValue == script.shardHolders[0] && script.layout()?.overlayBlocks == 0)
    }

    @Test func pgStaysTooFullWhileItsOnlyObjectIsOfferedAgain() {
        let script = Script.newest()
        script.store("abcd")
        exhaust([2], script)
        script.store("x")
        script.primary.tick()
        #expect(script.primary.statistics.state.contains(.recoveryTooFull), script.summary)
    }

    @Test func basesAreStoredWithoutAShardHolderThatHasNoSpaceForItsShard() {
        let script = Script.erasureCoded(with: "abcdefgh", isNewest: true)
        script.host(6).takesCopies = false
        script.destroy([3])
        script.store("wxyz")
        script.store("x", at: 5)
        for _ in 0..<2 { script.idle() }
        #expect(script.layout()?.overlayBlocks == 0 && script.holders(of: script.base) == [0, 1, 2], script.summary)
        #expect(script.primary.statistics.state.contains([.degraded, .recoveryTooFull]))
        script.host(6).takesCopies = true
        for _ in 0..<16 { script.tick() }
        script.expectShardsInPlace()
        #expect(script.letters() == "wxyzexgh")
    }

    /// Otherwise nothing could free the space that the member waits for.
    @Test func shardsAreDroppedWhileABackfillWaitsForSpace() {
        let script = Script.erasureCoded(with: "abcdefgh", isNewest: true), old = script.base
        script.kill(2)
        script.drain()
        script.fillLog()
        script.host(2).takesCopies = false
        script.start(2)
        script.drain()
        script.store("wxyz")
        #expect(script.primary.statistics.state.contains(.backfillTooFull), script.summary)
        #expect(script.holders(of: old) == [] && script.letters() == "wxyzefgh")
        #expect(script.errno([.remove]) == 0 && (0..<4).allSatisfy { script.shards(on: $0).isEmpty })
    }

    @Test func returningShardHolderCatchesUpBeyondTheLimitForBackfill() {
        let script = Script.erasureCoded(with: "abcd")
        script.kill(3)
        script.drain()
        script.store("wxyz")
        script.host(3).takesCopies = false
        script.start(3)
        script.drain()
        script.tick()
        script.expectShardsInPlace()
    }

    @Test func fullShardHolderAcceptsTheFoldOfAnObjectWithSnapshots() {
        let script = Script.erasureCoded(with: "abcd"), setup = Setup(script)
        _ = setup.makeSnapshot()
        for block: UInt64 in 0..<4 { script.store("x", at: block, setup.context) }
        (script.host(3).isFull, script.host(3).hasReserve) = (true, true)
        script.beat()
        script.tick()
        #expect(script.layout()?.overlayBlocks == 0 && script.letters() == "xxxx")
    }
}
