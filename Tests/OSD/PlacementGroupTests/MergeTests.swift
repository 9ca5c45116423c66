import ClusterMap
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// Merging two PGs: the state of each member, what clients see, and the effect of crashes.
@Suite struct MergeTests {
    private final class Setup {
        let script: Script
        var cluster: PGCluster { script.cluster }
        var pgs: [PGID] { cluster.pgs }

        init(osds: Int = 3) { script = Script(osds: osds) }

        func objects(of pg: PGID) -> [ObjectID] {
            cluster.objects.filter { cluster.pool.group(ofHash: $0.hash) == pg }
        }

        @discardableResult
        func write(_ text: String, on object: ObjectID, in pg: PGID, number: UInt64? = nil) -> UInt64 {
            var request = script.request([.writeFull(data: Bytes(text))], on: object, number: number)
            request.group = pg
            return script.send(request)
        }

        /// Writes each object's name as its data.
        func writeAll() {
            for pg in pgs {
                for object in objects(of: pg) { write("\(object)", on: object, in: pg) }
            }
            script.drain()
        }

        func makeQuiet() {
            cluster.newEpoch {
                $0.lowering = Pool.Lowering(target: 1)
                $0.lowering?.pending = 1
            }
        }

        /// The PGs' last updates, as their primaries report them to the monitor. Nil if they are not ready to merge.
        var versions: [UInt32: Version]? {
            let said = script.host(0).pgs.map(\.statistics)
            guard said.allSatisfy({ $0.state.isSuperset(of: [.active, .clean, .premerge]) }) else { return nil }
            return Dictionary(uniqueKeysWithValues: said.map { ($0.group.seed, $0.lastUpdate) })
        }

        func merge(_ versions: [UInt32: Version]) {
            let epoch = Epoch(UInt32(cluster.epochs.count))
            cluster.newEpoch {
                ($0.groupCount, $0.lowering) = (1, nil)
                $0.merge = Pool.Merge(epoch: epoch, versions: versions)
            }
        }

        /// True when every object of both PGs is on the OSD as it was written.
        func hasAll(_ osd: Int32) -> Bool { cluster.objects.allSatisfy { script.read(osd, $0) == "\($0)" } }
    }

    @Test func mergedPGHasObjectsOfBothSources() throws {
        let setup = Setup()
        setup.writeAll()
        let other = setup.pgs[1]
        let known = setup.write("once", on: setup.objects(of: other)[0], in: other)
        setup.script.drain()
        let answer = try #require(setup.script.replies[known])
        setup.makeQuiet()
        setup.script.drain()
        let versions = try #require(setup.versions)
        setup.merge(versions)
        setup.script.drain()
        let whole = setup.script.primary
        #expect(setup.script.isClean, setup.script.summary)
        #expect(whole.info.lastUpdate.counter == versions.values.map(\.counter).max())
        #expect(whole.log.entries.isEmpty && whole.info.isComplete)
        // A request that a source PG has answered is not applied again.
        #expect(setup.write("twice", on: setup.objects(of: other)[0], in: setup.pgs[0], number: known) == known)
        setup.script.drain()
        #expect(setup.script.replies[known]?.version == answer.version)
        #expect(setup.script.read(0, setup.objects(of: other)[0]) == "once")
        setup.write("new", on: setup.objects(of: other)[1], in: setup.pgs[0])
        setup.script.drain()
        for osd in Int32(0)..<3 {
            #expect(setup.script.read(osd, setup.objects(of: other)[1]) == "new")
            #expect(setup.script.host(osd).store.durable.pgs[other, default: [:]].isEmpty)
        }
    }

    /// An OSD that catches up on a merge and a later split hosts both PGs of that number for a moment.
    @Test func sourceLeavesTheKeysOfANewerPGWithItsNumber() throws {
        let setup = Setup(), host = setup.script.host(0), source = host.pgs[1]
        setup.writeAll()
        let keys = try #require(host.store.durable.pgs[source.id])
        setup.makeQuiet()
        setup.script.drain()
        setup.merge(try #require(setup.versions))
        setup.script.drain()
        let newer = Transaction([.setPGKeys(source.id, entries: keys.map { KeyValue($0.key, $0.value) })])
        host.store.submit(newer, for: source.slot)
        host.store.crash(keeping: host.store.pending.count)
        source.tick()
        #expect(source.isEmptyStray && host.store.pending.isEmpty)
    }

    @Test func quiescedPGsWriteNothing() throws {
        let setup = Setup()
        setup.writeAll()
        let before = setup.script.host(0).pgs.map(\.info.lastUpdate)
        #expect(setup.versions == nil, "groups are ready that clients write to")
        setup.makeQuiet()
        setup.script.drain()
        let late = setup.pgs.map { setup.write("late", on: setup.objects(of: $0)[0], in: $0) }
        setup.script.drain()
        #expect(late.allSatisfy { setup.script.replies[$0] == nil })
        #expect(setup.script.host(0).pgs.map(\.info.lastUpdate) == before)
        #expect(setup.versions?.count == 2)
        // When the merge is cancelled, the PGs serve again. Clients resend unanswered requests under the new map.
        setup.cluster.newEpoch { $0.lowering = nil }
        setup.script.drain()
        for (number, pg) in zip(late, setup.pgs) {
            setup.write("late", on: setup.objects(of: pg)[0], in: pg, number: number)
        }
        setup.script.drain()
        #expect(late.allSatisfy { setup.script.replies[$0]?.outcome == .done(errno: 0) })
    }

    @Test func undersizedPGsAreNotReadyToMerge() {
        let setup = Setup()
        setup.writeAll()
        setup.makeQuiet()
        setup.script.drain()
        setup.script.kill(2)
        setup.script.drain()
        #expect(setup.versions == nil)
    }

    /// One transaction merges the copies. If it is lost, the next start merges again with the same result.
    @Test(arguments: 0...5) func mergeInterruptedByCrashIsRepeated(stored: Int) throws {
        let setup = Setup()
        setup.writeAll()
        setup.makeQuiet()
        setup.script.drain()
        let versions = try #require(setup.versions)
        setup.script.slowDisks = [2]
        setup.merge(versions)
        setup.script.drain()
        #expect(!setup.script.host(2).store.pending.isEmpty)
        setup.script.kill(2, keeping: stored)
        // The same transaction updates the copy's stored range.
        let copies = setup.pgs.map { setup.script.host(2).store.durable.pgs[$0, default: [:]] }
        let covered = ObjectRange(pool: setup.pgs[0].pool, seed: 0, bits: copies[1].isEmpty ? 0 : 1)
        #expect(copies[0][ObjectRange.groupKey] == covered.encoded)
        setup.script.slowDisks = []
        setup.script.drain()
        setup.script.start(2)
        setup.script.drain()
        #expect(setup.script.isClean, setup.script.summary)
        #expect(setup.hasAll(2))
        #expect(setup.script.host(2).store.durable.pgs[setup.pgs[1], default: [:]].isEmpty)
        #expect(setup.cluster.branches[.backfillStarted, default: 0] == 0, "a copy that was in step was filled")
    }

    /// A copy that missed writes to either source PG before the merge is not trusted.
    @Test(arguments: [0, 1]) func outdatedCopyIsBackfilled(part: Int) throws {
        let setup = Setup(osds: 4)
        setup.writeAll()
        setup.script.kill(2)
        setup.script.drain()
        setup.cluster.newEpoch { record in
            for pg in setup.pgs { record.raw[pg] = [OSDID(0), OSDID(1), OSDID(3)] }
        }
        setup.script.drain()
        let pg = setup.pgs[part]
        let object = setup.objects(of: pg)[0]
        setup.write("changed", on: object, in: pg)
        setup.script.drain()
        setup.makeQuiet()
        setup.script.drain()
        let versions = try #require(setup.versions)
        setup.merge(versions)
        setup.script.drain()
        setup.cluster.newEpoch { $0.raw[setup.pgs[0]] = [OSDID(0), OSDID(1), OSDID(2)] }
        setup.script.start(2)
        setup.script.drain()
        #expect(setup.script.isClean, setup.script.summary)
        #expect(setup.cluster.branches[.mergedOutOfStep, default: 0] > 0)
        #expect(setup.script.read(2, object) == "changed")
        for other in setup.cluster.objects where other != object { #expect(setup.script.read(2, other) == "\(other)") }
    }

    /// An OSD that was down during the merge, but missed no write before it, returns with a complete copy.
    @Test func currentCopyThatMissedMergeIsComplete() throws {
        let setup = Setup()
        setup.writeAll()
        setup.makeQuiet()
        setup.script.drain()
        let versions = try #require(setup.versions)
        setup.script.kill(2)
        setup.merge(versions)
        setup.script.drain()
        setup.script.start(2)
        setup.script.drain()
        #expect(setup.script.isClean, setup.script.summary)
        #expect(setup.hasAll(2) && setup.cluster.branches[.backfillStarted, default: 0] == 0)
    }

    /// A newer split is already on disk when the OSD replays old maps.
    @Test func replayedMergeDoesNotChangeNewerCopy() throws {
        let setup = Setup()
        setup.writeAll()
        setup.makeQuiet()
        setup.script.drain()
        setup.merge(try #require(setup.versions))
        setup.script.drain()
        let before = setup.script.member(2).info
        setup.script.kill(2)
        setup.script.drain()
        setup.script.start(2)
        setup.script.drain()
        #expect(setup.script.isClean && setup.script.member(2).info.cutAt >= before.cutAt)
        #expect(setup.hasAll(2) && setup.cluster.branches[.mergedOutOfStep, default: 0] == 0)
    }
}
