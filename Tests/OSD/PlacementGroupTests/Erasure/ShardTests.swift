import ClusterMap
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// What clients and administrators see of an erasure-coded PG.
@Suite struct ShardTests {
    typealias Setup = PGSnapshotTests.Setup

    // MARK: Clients

    @Test func foldKeepsSizeVersionAndModificationTime() throws {
        let script = Script.erasureCoded(with: "abcd")
        for round in 1...2 {
            let written = script.beginStoring("x", at: UInt64(round))
            script.drain()
            let version = try #require(script.replies[written]?.version)
            let status = try #require(script.answer([.stat])?.outputs.first)
            script.idle()
            #expect(script.count(.folded) == round && script.primary.info.lastUpdate > version)
            #expect(script.errno([.assertVersion(script.primary.info.lastUpdate)]) == Errno.overflow)
            #expect(script.answer([.stat])?.outputs == [status])
            #expect(script.errno([.assertVersion(version), .setAttribute(name: "a", value: Bytes("b"))]) == 0)
            #expect(script.errno([.assertVersion(version)]) == Errno.range)
        }
    }

    @Test func idleObjectsAreFoldedOneAfterAnotherWithoutWaitingForTicks() {
        let script = Script.erasureCoded(), objects = script.objects.prefix(2)
        for object in objects {
            for letters in ["abcd", "x"] {
                script.send(script.request([.write(offset: 0, data: Bytes(blocks: letters))], on: object))
                script.drain()
            }
        }
        script.host(0).foldSlots = 0
        script.idle()
        #expect(script.count(.folded) == 0 && script.primary.backlog(of: .folding) == 2)
        script.host(0).foldSlots = 1
        script.tick()
        #expect(script.count(.folded) == 2 && script.host(0).foldSlots == 1)
    }

    @Test(arguments: ["_layout", "_layout.1"] as [Name]) func clientsCannotReachTheLayout(name: Name) {
        let script = Script.erasureCoded(with: "abcd"), plain = script.objects[1]
        script.write("plain", on: plain)
        #expect(script.layout() != nil)
        #expect(script.answer([.getAttributes])?.outputs == script.answer([.getAttributes], on: plain)?.outputs)
        #expect(script.errno([.getAttribute(name: name)]) == Errno.noData)
        for object in [script.objects[0], plain] {
            #expect(script.errno([.setAttribute(name: name, value: Bytes("x"))], on: object) == Errno.invalid)
            script.send(script.request([.removeAttribute(name: name)], on: object))
        }
        #expect(script.letters() == "abcd")
    }

    @Test func fullShardHolderRefusesWritesButNotDiscards() {
        let script = Script.erasureCoded(with: "abcdefgh")
        script.store("x")
        (script.host(3).isFull, script.host(3).hasReserve) = (true, true)
        script.beat()
        let delayed = script.beginStoring("y", at: 1)
        script.drain()
        #expect(script.replies[delayed] == nil)
        script.tick(seconds: 6)
        #expect(script.replies[delayed]?.outcome == .done(errno: Errno.noSpace))
        for letters in ["y", "wxyz"] {
            #expect(script.errno([.write(offset: 4096, data: Bytes(blocks: letters))]) == Errno.noSpace)
        }
        #expect(script.errno([.zero(offset: 4 * 4096, length: 4 * 4096)]) == 0)
        // The fold uses the reserve, and does not wait until the object is idle.
        script.tick()
        #expect(script.layout()?.overlayBlocks == 0 && script.letters() == "xbcd....")
        #expect(Bytes(script.read(3, script.storedShard(at: 3)) ?? "").letters.hasSuffix(".."))
        script.host(3).isFull = false
        script.beat()
        script.store("wxyz", at: 4)
        script.expectShardsInPlace()
    }

    @Test func writeSucceedsIfAShortageOfSpaceEndsSoon() {
        let script = Script.erasureCoded(with: "abcd")
        script.host(3).isFull = true
        script.beat()
        let write = script.beginStoring("x")
        script.tick()
        #expect(script.replies[write] == nil)
        script.host(3).isFull = false
        script.beat()
        script.tick()
        #expect(script.replies[write]?.outcome == .done(errno: 0) && script.letters() == "xbcd")
    }

    // MARK: Damage

    @Test func objectWithABadShardIsConsistentOnceItIsRewritten() {
        let script = Script.erasureCoded(with: "abcd")
        script.host(1).store.badRanges[script.storedShard(at: 1)] = 0..<4096
        script.administer(.deepScrub)
        #expect(script.inconsistent.count == 1)
        script.store("wxyz")
        #expect(script.inconsistent.isEmpty)
    }

    /// The second of the two begins at each step of the first.
    @Test(arguments: [true, false]) func repairReachesChunksThatANewBaseInheritsMeanwhile(isWriteFirst: Bool) {
        for steps in 0..<60 {
            let script = Script.erasureCoded(with: "abcdefgh")
            script.host(1).store.badRanges[script.storedShard(at: 1)] = 0..<4096
            func begin(write: Bool) {
                _ = write ? script.beginStoring("wxyz", at: 4) : script.send(script.request([.administer(.repair)]))
            }
            begin(write: isWriteFirst)
            var left = steps
            script.drain {
                left -= 1
                return left < 0
            }
            begin(write: !isWriteFirst)
            script.drain()
            #expect(script.host(1).store.badRanges[script.storedShard(at: 1)] == nil, "after \(steps) steps")
            #expect(script.inconsistent.isEmpty && script.letters() == "abcdwxyz", "after \(steps) steps")
            script.expectShardsInPlace()
        }
    }

    @Test func deepScrubReadsAShortShardFromTheDisk() {
        let script = Script.erasureCoded(with: "abcd")
        script.host(1).store.badRanges[script.storedShard(at: 1)] = 0..<4096
        script.host(1).hasAllBlocksCached = true
        script.administer(.deepScrub)
        #expect(script.inconsistent.count == 1)
    }

    @Test(arguments: 0..<4) func deepScrubListsAWrongShardAndRepairRebuildsIt(position: Int) throws {
        let script = Script.erasureCoded(with: "abcdefgh")
        let (host, shard) = (script.host(Int32(position)), script.storedShard(at: position))
        let good = try #require(host.store.durable.objects[shard])
        host.store.replaceData(of: shard, with: good.data.dropLast() + [~good.data[good.data.count - 1]])
        script.administer(.scrub)
        #expect(script.inconsistent.isEmpty)
        script.administer(.deepScrub)
        let found = try #require(script.inconsistent.first)
        #expect(script.inconsistent.map(\.object) == [script.objects[0]] && found.shards.map(\.osd) == [host.osd])
        #expect(script.errors(of: Int32(position), in: found) == ["ec_hash_error"])
        #expect(host.store.durable.objects[shard] != good)
        script.administer(.repair)
        #expect(host.store.durable.objects[shard] == good && script.inconsistent.isEmpty)
        script.expectShardsInPlace()
    }

    /// With 2+1, only one shard is intact. Each block still has two sources.
    @Test func shardsThatAreDamagedInDifferentBlocksAreReadAndRebuilt() {
        let script = Script.erasureCoded(m: 1, with: "abcdefgh")
        script.host(0).store.badRanges[script.storedShard(at: 0)] = 0..<4096
        script.host(1).store.badRanges[script.storedShard(at: 1)] = 4096..<8192
        #expect(script.letters() == "abcdefgh")
        for osd: Int32 in [0, 1] { #expect(script.host(osd).store.badRanges.isEmpty) }
        script.administer(.deepScrub)
        #expect(script.inconsistent.isEmpty && script.letters() == "abcdefgh")
        script.expectShardsInPlace()
    }

    @Test func readFailsIfTooManyShardsAreDamagedInOneBlock() {
        let script = Script.erasureCoded(m: 1, with: "abcd")
        for osd in 0...1 { script.host(Int32(osd)).store.badRanges[script.storedShard(at: osd)] = 0..<4096 }
        #expect(script.errno([.read(offset: 0, length: 4096)]) == Errno.inputOutput)
        #expect(script.answer([.read(offset: 4096, length: 4096)])?.outputs.first?.letters == "b")
    }

    // MARK: Unfound bases

    @Test(arguments: [false, true]) func versionWithTooFewShardsIsUnfoundUntilItIsDeleted(isClone: Bool) {
        let script = Script.erasureCoded(with: "abcd"), setup = Setup(script), head = script.objects[0]
        let lost = (1...3).map { (osd: Int32($0), shard: script.storedShard(at: $0)) }
        let snap = isClone ? setup.makeSnapshot() : .head
        if isClone { script.store("efgh", setup.context) }
        for (osd, shard) in lost { script.host(osd).store.rot(shard, .missing) }
        var request = script.request([.read(offset: 0, length: 4 * 4096)])
        request.snap = snap
        let read = script.send(request)
        for _ in 0..<3 { script.tick() }
        #expect(script.replies[read] == nil && script.unfound.map(\.object) == [head.at(snap)], script.summary)
        #expect(script.primary.statistics.state.contains(.recoveryUnfound) && !script.isClean)
        #expect(script.giveUp(.revert) == .done(UnfoundCounts(kept: 1)))
        #expect(script.giveUp(.delete) == .done(UnfoundCounts(removed: 1)))
        script.tick()
        #expect(script.replies[read]?.outcome == .done(errno: Errno.noEntry) && script.unfound.isEmpty)
        #expect(script.letters() == (isClone ? "efgh" : nil))
        script.expectShardsInPlace()
        script.administer(.deepScrub)
        #expect(script.inconsistent.isEmpty)
    }

    @Test func baseWithTooFewShardsIsUnfoundWhileRecoveryIsStopped() {
        let script = Script.erasureCoded(with: "abcd")
        script.host(0).flags = .noRecover
        for osd in 1...3 { script.host(Int32(osd)).store.rot(script.storedShard(at: osd), .missing) }
        script.administer(.scrub)
        #expect(script.unfound.map(\.object) == [script.objects[0]], script.summary)
    }

    @Test func unfoundBaseIsKeptUntilRestartedOSDIsScanned() {
        let script = Script.erasureCoded(with: "abcd")
        script.destroy([1, 2, 3])
        script.lose([1, 2])
        #expect(script.giveUp(.delete) == .awaits([OSDID(3)]))
        script.start(3)
        script.held = [[0, 3]]
        script.drain()
        #expect(script.giveUp(.delete) == .done(UnfoundCounts(left: 1)))
        script.held = []
        script.drain()
        script.tick()
        #expect(script.letters() == "abcd", script.summary)
        script.expectShardsInPlace()
    }

    @Test func baseIsNotUnfoundWhileOnlyFormerShardHoldersHaveIt() {
        let script = Script.erasureCoded(with: "abcdefgh")
        script.host(1).flags = .noRebalance
        script.place([1, 2, 3, 0])
        script.drain()
        script.holdsReads = true
        script.store("wxyz")
        #expect(script.count(.shardRefused) == 1 && script.unfound.isEmpty)
        script.holdsReads = false
        #expect(script.letters() == "wxyzefgh" && script.unfound.isEmpty)
    }

    // MARK: Shard scans

    @Test func orphansAreDroppedAfterOlderLeasesHaveEnded() {
        let script = Script.erasureCoded()
        script.held = [[3, 0]]
        script.beginStoring("abcd")
        script.drain()
        script.cluster.possiblyAlive = [OSDID(0)]
        for osd: Int32 in [1, 2] { script.host(osd).promises[OSDID(0)] = 5000 }
        script.kill(0)
        script.place([4, 1, 2, 3])
        script.drain()
        #expect(script.primary.phase == .leasing && script.shards(on: 3).count == 1)
        script.tick(seconds: 10)
        script.tick()
        script.expectShardsInPlace()
    }

    @Test func misplacedShardsAreDroppedIfTheirBaseIsReleasedDuringTheListing() {
        let script = Script.erasureCoded(with: "abcd")
        script.place([0, 1, 3, 2])
        // osd.2 has no copy now, so only the shard scan waits for it.
        script.held = [[2, 0]]
        script.drain()
        script.slowDisks = [1]
        script.send(script.request([.remove]))
        script.drain()
        script.held = []
        script.drain()
        script.slowDisks = []
        for _ in 0..<2 { script.tick() }
        script.expectShardsInPlace()
    }

    @Test func misplacedShardIsDroppedIfItsBaseIsReleasedBeforeTheMove() {
        let script = Script.erasureCoded(with: "abcd"), host = script.host(0)
        host.flags = .noRebalance
        script.place([0, 1, 3, 4])
        script.drain()
        script.kill(2)
        host.flags = []
        // Other PGs have all slots for recovery.
        host.recoveries = 3
        script.reportStray(5)
        #expect(script.errno([.remove]) == 0 && script.shards(on: 3).map(\.position) == [3])
        host.recoveries = 0
        for _ in 0..<2 { script.tick() }
        script.expectShardsInPlace()
    }

    @Test func shardHolderWithTwoPositionsIsNotCleanAndReplacesNoShard() {
        let script = Script.erasureCoded(with: "abcd")
        script.place([0, 1, 2, 2])
        script.drain()
        script.reportStray(3)
        #expect(script.holders(of: script.base) == [0, 1, 2, 2, 3])
        #expect(script.primary.statistics.state == [.active, .undersized, .degraded], script.summary)
        script.place([0, 1, 2, 4])
        script.drain()
        script.tick()
        script.expectShardsInPlace()
    }

    /// Each PG numbers its own bases.
    @Test func basesWithEqualNumbersAreRebuiltAfterAMerge() {
        let script = Script.erasureCoded(with: "abcd"), cluster = script.cluster, other = cluster.objects[0]
        var request = script.request([.writeFull(data: Bytes(blocks: "efgh"))], on: other)
        request.group = cluster.pgs[1]
        script.send(request)
        script.drain()
        #expect(script.base != nil && script.layout(of: other)?.base == script.base)
        // The shard scan then has both objects in one window.
        cluster.sendsParts = true
        cluster.newEpoch {
            $0.lowering = Pool.Lowering(target: 1)
            $0.lowering?.pending = 1
        }
        script.drain()
        let versions = Dictionary(uniqueKeysWithValues: script.host(0).pgs.map { ($0.id.seed, $0.info.lastUpdate) })
        let merge = Pool.Merge(epoch: Epoch(UInt32(cluster.epochs.count)), versions: versions)
        cluster.newEpoch { ($0.groupCount, $0.lowering, $0.merge) = (1, nil, merge) }
        script.drain()
        script.destroy([3])
        script.expectShardsInPlace()
        #expect(script.errno([.remove]) == 0 && script.letters(of: other) == "efgh")
        script.expectShardsInPlace()
    }
}
