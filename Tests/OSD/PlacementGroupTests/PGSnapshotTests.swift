import ClusterMap
import Conditions
import Foundation
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// Snapshots in a PG: the effect of writes on the head and clones of every member, reads, and trimming.
@Suite struct PGSnapshotTests {
    /// The inconsistencies in a host's copy of a PG.
    static func problems(in host: TestHost, _ pg: PGID, trimmed: SnapIntervals) -> [String] {
        let objects = host.store.durable.objects.filter { host.cluster.pool.group(ofHash: $0.key.hash) == pg }
        return VersionCheck.problems(
            attributes: objects.mapValues(\.attributes),
            keys: (host.store.durable.pgs[pg] ?? [:]).map { KeyValue($0.key, $0.value) }, trimmed: trimmed)
    }

    /// A scripted PG together with its pool's snapshots.
    final class Setup {
        let script: Script
        var books = PoolSnapshots()
        private(set) var live: [SnapID] = []

        init(osds: Int = 3) { script = Script(osds: osds) }
        init(_ script: Script) { self.script = script }

        var context: SnapContext { SnapContext(sequence: books.sequence, snaps: live) ?? .none }

        func makeSnapshot() -> SnapID {
            guard let snap = books.create() else { preconditionFailure("no snapshot") }
            live.insert(snap, at: 0)
            publish()
            return snap
        }

        func remove(_ snap: SnapID) {
            live.removeAll { $0 == snap }
            _ = books.remove(snap)
            publish()
        }

        /// Creates and removes `count` snapshots with non-adjacent ids, without publishing the change.
        func removeApart(_ count: Int) {
            for _ in 0..<count {
                if let snap = books.create() { _ = books.remove(snap) }
                _ = books.create()
            }
        }

        func publish() {
            script.cluster.newEpoch { $0.snapshots = books }
            script.drain()
        }

        @discardableResult
        func run(
            _ steps: [ObjectOperation], at snap: SnapID = .head, on object: ObjectID? = nil,
            _ context: SnapContext? = nil
        )
            -> OperationReply?
        {
            var request = script.request(steps, on: object)
            request.snap = snap
            request.context = context ?? (request.isWrite ? self.context : .none)
            let number = script.send(request)
            script.drain()
            return script.replies[number]
        }

        func write(_ text: String, _ context: SnapContext? = nil) {
            #expect(run([.writeFull(data: Bytes(text))], context)?.outcome == .done(errno: 0))
        }

        func read(at snap: SnapID = .head) -> String? {
            let reply = run([.read(offset: 0, length: 100)], at: snap)
            guard reply?.outcome == .done(errno: 0) else {
                #expect(reply?.outcome == .done(errno: 2))
                return nil
            }
            return reply?.outputs.first.map { String($0) }
        }

        /// The result of `listSnaps` for the first object.
        func listSnaps() throws -> ObjectSnapshots {
            var reader = ByteReader(try #require(run([.listSnaps])?.outputs.first))
            return try ObjectSnapshots(from: &reader)
        }

        /// All versions of the first object that there are on a member.
        func versions(_ osd: Int32 = 0) -> [SnapID] {
            script.host(osd).store.durable.objects.keys.filter { $0.isSameObject(as: script.objects[0]) }.map(\.snap)
                .sorted()
        }

        /// The number of keys in the snapshot index.
        func index(_ osd: Int32 = 0) -> Int {
            (script.host(osd).store.durable.pgs[script.pg] ?? [:]).keys.count {
                $0 >= Bytes("s") && $0 < Bytes("t")
            }
        }

        func checkMembersAgree() {
            for osd: Int32 in [0, 1, 2] {
                #expect(script.host(osd).store.durable.objects == script.host(0).store.durable.objects)
                let problems = PGSnapshotTests.problems(in: script.host(osd), script.pg, trimmed: SnapIntervals())
                #expect(problems.isEmpty)
            }
        }
    }

    @Test func firstWriteAfterSnapshotClonesObject() {
        let setup = Setup()
        setup.write("one")
        let snap = setup.makeSnapshot()
        #expect(setup.read(at: snap) == "one", "nothing was written since")
        setup.write("two")
        setup.write("three")
        #expect(setup.read() == "three" && setup.read(at: snap) == "one")
        #expect(setup.versions() == [snap, .head] && setup.index() == 1)
        #expect(setup.script.member(0).log.entries.map(\.kind) == [.modify, .clone, .modify, .modify])
        setup.checkMembersAgree()
    }

    /// A snapshot may be removed while a read of it is queued. The write ahead of the read then makes no clone for it.
    @Test func queuedReadFailsIfItsSnapshotWasRemoved() {
        let setup = Setup(), script = setup.script
        setup.write("one")
        let snap = setup.makeSnapshot()
        script.holdsReads = true
        script.send(script.request([.read(offset: 0, length: 100)]))
        var write = script.request([.writeFull(data: Bytes("two"))])
        write.context = setup.context
        script.send(write)
        var read = script.request([.read(offset: 0, length: 100)])
        read.snap = snap
        let number = script.send(read)
        script.drain()
        #expect(script.replies[number] == nil)
        setup.remove(snap)
        script.holdsReads = false
        script.drain()
        #expect(script.replies[number]?.outcome == .done(errno: 116))
    }

    @Test func writeWithoutContextStoresNoSnapSet() {
        let setup = Setup()
        setup.write("one", SnapContext.none)
        #expect(setup.script.host(0).store.durable.objects[setup.script.objects[0]]?.attributes.keys.sorted() == ["_"])
        _ = setup.makeSnapshot()
        // A writer that does not know of the snapshot changes the snapshot's content.
        setup.write("two", SnapContext.none)
        #expect(setup.versions() == [.head])
        #expect(setup.read(at: setup.live[0]) == "two")
    }

    @Test func listingOfChangesSinceARemovedSnapshotIsRefused() {
        let setup = Setup()
        setup.write("one")
        let (base, end) = (setup.makeSnapshot(), setup.makeSnapshot())
        let (listing, both) = (ObjectOperation.listObjects(after: nil, prefix: .empty, limit: 10), setup.context)
        #expect(setup.run([listing], at: .none, both)?.outcome == .done(errno: 0))
        setup.remove(end)
        #expect(setup.run([listing], at: .none, both)?.outcome == .done(errno: Errno.stale))
        setup.remove(base)
        let first = SnapContext(sequence: base, snaps: [base])
        #expect(setup.run([listing], at: .none, first)?.outcome == .done(errno: Errno.stale))
    }

    @Test func removedObjectWithClonesLeavesWhiteout() {
        let setup = Setup()
        setup.write("one")
        let snap = setup.makeSnapshot()
        #expect(setup.run([.remove])?.outcome == .done(errno: 0))
        #expect(setup.read() == nil && setup.read(at: snap) == "one")
        #expect(setup.versions() == [snap, .head], "a whiteout keeps what is known of the clone")
        #expect(setup.run([.remove])?.outcome == .done(errno: 2))
        #expect(setup.run([.stat])?.outcome == .done(errno: 2))
        let names = { (at: SnapID) -> Int? in
            guard let output = setup.run([.listObjects(after: nil, prefix: .empty, limit: 10)], at: at)?.outputs.first
            else { return nil }
            var reader = ByteReader(output)
            return Int((try? reader.readU32()) ?? 99)
        }
        #expect(names(.head) == 0 && names(snap) == 1)
        // The object is recreated. It does not exist in the snapshot taken in between.
        let second = setup.makeSnapshot()
        #expect(
            setup.run([.create(exclusive: true), .write(offset: 0, data: Bytes("new"))])?.outcome == .done(errno: 0))
        #expect(setup.read() == "new" && setup.read(at: snap) == "one" && setup.read(at: second) == nil)
        #expect(names(.head) == 1 && names(second) == 0)
        setup.checkMembersAgree()
    }

    /// A pool's quota counts stored bytes. An object that changes a little after a snapshot is not stored twice.
    @Test func sharedBytesCountOnce() {
        let setup = Setup()
        let (size, block) = (UInt64(1 << 20), SnapLimits.overlapBlock)
        var counts: PGStatistics.Counts { setup.script.primary.statistics.counts }
        setup.run([.write(offset: 0, data: Bytes(repeating: 1, count: Int(size)))])
        #expect(counts.bytes == size)
        let snaps = (1...3).map { number in
            let snap = setup.makeSnapshot()
            setup.run([.write(offset: block * UInt64(number), data: Bytes("x"))])
            setup.run([.write(offset: block * UInt64(number), data: Bytes("y"))])
            #expect(counts.bytes == size + UInt64(number) * block && counts.objects == 1 + UInt64(number))
            return snap
        }
        setup.script.administer(.scrub)
        #expect(counts.bytes == size + 3 * block, "counted again")
        #expect(counts.bytes + counts.sharedBytes == 4 * size)
        setup.remove(snaps[1])
        #expect(counts.bytes == size + 3 * block, "the first one differs in two blocks from the last")
        for snap in [snaps[0], snaps[2]] { setup.remove(snap) }
        #expect(counts.bytes == size && counts.sharedBytes == 0 && counts.objects == 1)
        setup.run([.truncate(size: block)])
        #expect(counts.bytes == block)
    }

    @Test func trimmingRemovesUnneededClones() {
        let setup = Setup()
        var snaps: [SnapID] = []
        for text in ["one", "two", "three"] {
            setup.write(text)
            snaps.append(setup.makeSnapshot())
        }
        snaps.append(setup.makeSnapshot())
        setup.write("four")
        #expect(setup.versions() == [snaps[0], snaps[1], snaps[3], .head])
        #expect(setup.index() == 4)
        // The newest clone serves two snapshots.
        setup.remove(snaps[3])
        #expect(setup.versions().count == 4 && setup.index() == 3 && setup.read(at: snaps[2]) == "three")
        setup.remove(snaps[1])
        #expect(setup.versions() == [snaps[0], snaps[3], .head] && setup.index() == 2)
        #expect(setup.read(at: snaps[0]) == "one" && setup.read() == "four")
        #expect(setup.script.primary.statistics.trimmed.description == "2,4")
        #expect(setup.script.primary.statistics.state == .activeClean)
        #expect(setup.run([.remove])?.outcome == .done(errno: 0))
        for snap in [snaps[0], snaps[2]] { setup.remove(snap) }
        #expect(setup.versions().isEmpty && setup.index() == 0, "the whiteout goes with the last clone")
        setup.checkMembersAgree()
    }

    @Test func snapshotsAreTrimmedWhileAnOSDIsDown() {
        let setup = Setup(), script = setup.script
        setup.write("one")
        let snap = setup.makeSnapshot()
        setup.write("two")
        script.kill(2)
        script.drain()
        setup.remove(snap)
        #expect(setup.versions(0) == [.head] && setup.versions(1) == [.head], script.summary)
        script.start(2)
        script.drain()
        #expect(script.isClean && setup.versions(2) == [.head] && setup.read() == "two", script.summary)
        setup.checkMembersAgree()
    }

    /// If the record of trimmed snapshots is lost, the PG merely checks them again.
    @Test func lostTrimRecordCausesAnotherTrim() {
        let setup = Setup()
        setup.write("one")
        let snap = setup.makeSnapshot()
        setup.write("two")
        setup.remove(snap)
        #expect(setup.script.primary.statistics.trimmed.contains(snap))
        setup.script.kill(0)
        setup.script.drain()
        // Another primary has no record of its own.
        #expect(setup.script.placement.primary == OSDID(1))
        setup.script.start(0)
        setup.script.drain()
        #expect(setup.script.isClean && setup.script.primary.statistics.trimmed.contains(snap))
        #expect(setup.read() == "two" && setup.versions() == [.head])
    }

    /// Removed snapshots pile up while a PG is not clean, and its OSD serves nothing while the PG processes them.
    @Test func manyRemovedSnapshotsAreRecordedInFewSteps() {
        let setup = Setup(), script = setup.script
        /// Publishes the removals to the primary, and returns the number of transactions that it starts at once.
        func publish() -> Int {
            script.cluster.newEpoch { $0.snapshots = setup.books }
            script.host(0).advance()
            return script.host(0).store.pending.count { $0.slot == script.primary.slot }
        }
        // A range of ids takes one step, however long it is.
        for _ in 0..<30_000 {
            if let snap = setup.books.create() { _ = setup.books.remove(snap) }
        }
        let ofOneRun = publish()
        #expect(ofOneRun == 1 && script.primary.statistics.trimmed == setup.books.trimming)
        script.drain()
        let count = MonitorLimits.trimmedRanges + 10
        setup.removeApart(count)
        let ofMany = publish()
        #expect(ofMany == 1 && script.primary.statistics.trimmed.runs.count == SnapLimits.rangesPerCheck)
        for _ in 0..<20 where !script.isClean { script.drain() }
        #expect(script.isClean, script.summary)
        // After a restart, the OSD knows all of them before it checks again.
        script.kill(0)
        script.drain()
        script.start(0)
        script.drain { script.member(0).isPrimary }
        #expect(script.member(0).statistics.trimmed.runs.count == MonitorLimits.trimmedRanges)
    }

    /// PGs report them until the slowest PG is done. The full lists of all PGs might not fit into a message.
    @Test func oldestTrimmedSnapshotsAreReportedFirst() {
        let setup = Setup()
        let count = MonitorLimits.trimmedRanges + 10
        setup.removeApart(count)
        setup.publish()
        for _ in 0..<20 where !setup.script.isClean { setup.script.drain() }
        let said = setup.script.primary.statistics
        #expect(said.state == .activeClean, setup.script.summary)
        #expect(said.trimmed == SnapIntervals((0..<MonitorLimits.trimmedRanges).map { SnapID(UInt64(2 * $0 + 1)) }))
        // The size for more PGs than an OSD is ever primary for.
        let size = 10_000 * Bytes.encoding { said.encode(into: &$0) }.count
        #expect(size < MessageLimits.payload)
        // All PGs have reported them.
        setup.books.trimmed(said.trimmed)
        setup.publish()
        let rest = setup.script.primary.statistics.trimmed
        #expect(rest == setup.books.trimming && rest.count == 10)
    }

    @Test func rollbackRestoresSnapshotContent() {
        let setup = Setup()
        setup.write("one")
        let first = setup.makeSnapshot()
        setup.write("two")
        let second = setup.makeSnapshot()
        #expect(setup.run([.rollback(to: first)])?.outcome == .done(errno: 0))
        #expect(setup.read() == "one" && setup.read(at: second) == "two" && setup.read(at: first) == "one")
        setup.write("three")
        #expect(setup.read(at: first) == "one")
        #expect(setup.run([.rollback(to: second)])?.outcome == .done(errno: 0))
        #expect(setup.read() == "two")
        // Roll back to a snapshot in which the object did not exist.
        let empty = setup.run([.rollback(to: first)], on: setup.script.objects[1])
        #expect(empty?.outcome == .done(errno: 0))
        #expect(setup.run([.rollback(to: first), .stat])?.outcome == .done(errno: 22))
        setup.checkMembersAgree()
    }

    /// A clone of a large omap would not fit into a record: the write is refused, and its resend as well.
    @Test func omapTooLargeForRecordIsNotCloned() {
        let setup = Setup()
        let value = Bytes(repeating: 7, count: 60_000)
        for part in 0..<SnapLimits.clonedOmap / 3_000_000 {
            let entries = (0..<50).map { KeyValue(Bytes("\(part)-\($0)"), value) }
            #expect(setup.run([.setOmap(entries: entries)])?.outcome == .done(errno: 0))
        }
        let snap = setup.makeSnapshot()
        setup.write("as large as may be")
        #expect(setup.versions() == [snap, .head])
        let entries = (0..<50).map { KeyValue(Bytes("more-\($0)"), value) }
        #expect(setup.run([.setOmap(entries: entries)])?.outcome == .done(errno: 0))
        _ = setup.makeSnapshot()
        #expect(setup.run([.writeFull(data: Bytes("larger"))])?.outcome == .done(errno: 27))
        #expect(setup.run([.rollback(to: snap)])?.outcome == .done(errno: 27))
        #expect(setup.read() == "as large as may be" && setup.versions() == [snap, .head])
        // Once the omap is smaller, the object can be cloned again.
        #expect(setup.run([.clearOmap], SnapContext.none)?.outcome == .done(errno: 0))
        setup.write("small")
        #expect(setup.versions().count == 3)
        setup.checkMembersAgree()
    }

    @Test func listSnapsReportsVersionsAndOverlaps() throws {
        let setup = Setup()
        #expect(setup.run([.write(offset: 0, data: Bytes(repeating: 1, count: 20000))])?.outcome == .done(errno: 0))
        let snap = setup.makeSnapshot()
        #expect(setup.run([.write(offset: 5000, data: Bytes("x"))])?.outcome == .done(errno: 0))
        let clone = ObjectSnapshots.Clone(id: snap, snaps: [snap], size: 20000, overlap: [0..<4096, 8192..<20000])
        #expect(try setup.listSnaps() == ObjectSnapshots(sequence: snap, clones: [clone], headSize: 20000))
    }

    /// An object's two blocks are 1 and 1 in the first remaining snapshot, 2 and 3 in the second, and 2 and 4 now. They
    /// were 2 and 1 in a snapshot in between, which was trimmed while osd.0 was down. osd.0 is primary again, and
    /// recovers only what clients wait for. Its copy of the second clone predates the trimming.
    private static func withClonesFromBeforeATrimming() -> (setup: Setup, first: SnapID, second: SnapID) {
        let setup = Setup(osds: 4), script = setup.script
        func write(_ value: UInt8, toBlock block: UInt64) {
            let data = Bytes(repeating: value, count: 4096)
            #expect(setup.run([.write(offset: block * 4096, data: data)])?.outcome == .done(errno: 0))
        }
        for block: UInt64 in [0, 1] { write(1, toBlock: block) }
        let first = setup.makeSnapshot()
        write(2, toBlock: 0)
        let between = setup.makeSnapshot()
        write(3, toBlock: 1)
        let second = setup.makeSnapshot()
        write(4, toBlock: 1)
        script.kill(0)
        script.place([1, 2, 3])
        script.drain()
        setup.remove(between)
        #expect(setup.versions(1) == [first, second, .head], script.summary)
        script.place([0, 1, 2])
        script.start(0)
        script.host(0).recoveries = 3
        script.drain()
        #expect(script.primary.phase == .active && script.placement.primary == OSDID(0), script.summary)
        #expect(script.primary.missing[script.objects[0].at(second)] != nil, script.summary)
        return (setup, first, second)
    }

    @Test func listSnapsWaitsForMissingClones() throws {
        let (setup, first, second) = Self.withClonesFromBeforeATrimming()
        let versions = try setup.listSnaps()
        #expect(versions.clones.map(\.id) == [first, second] && versions.clones.map(\.snaps) == [[first], [second]])
        #expect(versions.clones.map(\.overlap) == [[], [0..<4096]])
    }

    /// The rolled-back object shares nothing with the second clone, whatever the stale copy of that clone records.
    @Test func rollbackIgnoresOverlapOfMissingClone() throws {
        let (setup, first, second) = Self.withClonesFromBeforeATrimming(), script = setup.script
        #expect(setup.run([.rollback(to: first)])?.outcome == .done(errno: 0))
        #expect(script.primary.missing[script.objects[0].at(second)] != nil, script.summary)
        script.host(0).recoveries = 0
        script.drain()
        #expect(script.isClean, script.summary)
        #expect(try setup.listSnaps().clones.map(\.overlap) == [[], []])
        setup.checkMembersAgree()
    }

    /// A member that was down gets clones by log-based recovery and by backfill.
    @Test func clonesAreRecovered() {
        for wasAwayForLong in [false, true] {
            let setup = Setup()
            setup.write("one")
            setup.script.kill(2)
            setup.script.drain()
            let snap = setup.makeSnapshot()
            setup.write("two")
            if wasAwayForLong { setup.script.fillLog() }
            setup.script.start(2)
            setup.script.drain()
            #expect(setup.script.isClean, setup.script.summary)
            setup.checkMembersAgree()
            #expect(setup.versions(2) == [snap, .head] && setup.index(2) == 1)
            // With it as the primary, reads and trimming find what they need.
            setup.script.place([2, 0, 1])
            setup.script.drain()
            #expect(setup.read(at: snap) == "one" && setup.read() == "two")
            setup.remove(snap)
            #expect(setup.versions(2) == [.head] && setup.index(2) == 0)
            setup.checkMembersAgree()
        }
    }

    /// A rollback lists the objects of a snapshot. The list includes an object that was removed since, even if the
    /// primary has its head but not yet its clone.
    @Test func objectWithMissingCloneIsListedAtItsSnapshot() throws {
        let setup = Setup(), script = setup.script
        setup.write("one")
        let snap = setup.makeSnapshot()
        script.kill(0)
        script.drain()
        #expect(setup.run([.remove])?.outcome == .done(errno: 0))
        script.start(0)
        // Only objects that a client waits for are recovered.
        script.host(0).recoveries = 3
        script.drain()
        #expect(setup.read() == nil)
        let clone = script.objects[0].at(snap)
        #expect(script.primary.missing[clone] != nil && script.primary.missing[script.objects[0]] == nil)
        let listing = setup.run([.listObjects(after: nil, prefix: .empty, limit: 10)], at: snap)?.outputs.first
        var reader = ByteReader(try #require(listing))
        let names = try reader.readU32()
        #expect(names == 1)
        script.host(0).recoveries = 0
        script.drain()
        #expect(script.isClean && setup.read(at: snap) == "one", script.summary)
    }

    /// osd.3 lacks the object, so it gets the entries for a write and its clone only when osd.1 has committed both. The
    /// clone is not pushed earlier: it could be lost with the primary, and would then stay missing for ever.
    @Test(arguments: [false, true]) func cloneIsNotPushedBeforeMemberHasItsLogEntry(losesPrimary: Bool) {
        let setup = Setup(osds: 5), script = setup.script
        script.cluster.sendsParts = true
        setup.write("sent in several parts")
        let snap = setup.makeSnapshot(), clone = script.objects[0].at(snap)
        // Nothing is recovered before the write.
        script.host(0).recoveries = 3
        script.place([0, 1, 3])
        script.drain()
        #expect(script.primary.phase == .active && script.member(3).missing.count == 1, script.summary)
        script.held = [[0, 1]]
        var write = script.request([.writeFull(data: Bytes("written since"))])
        write.context = setup.context
        script.send(write)
        script.drain()
        script.host(0).recoveries = 0
        script.drain()
        #expect(script.read(0, clone) == "sent in several parts" && script.read(1, clone) == nil, script.summary)
        #expect(script.read(3, clone) == nil && script.member(3).missing[clone] == nil, script.summary)
        if losesPrimary {
            script.kill(0)
            script.place([3, 1, 4])
        }
        script.held = []
        script.drain()
        #expect(script.isClean, script.summary)
        // The client got no reply from the first primary.
        if losesPrimary { script.send(write) }
        script.drain()
        #expect(script.replies[write.id.number]?.outcome == .done(errno: 0))
        #expect(setup.read() == "written since" && setup.read(at: snap) == "sent in several parts")
        script.expectEqual(losesPrimary ? [3, 1, 4] : [0, 1, 3])
    }

    /// A clone that only a dead primary made is undone with the write that made it.
    @Test func divergentCloneIsUndone() {
        let setup = Setup()
        setup.write("one")
        let snap = setup.makeSnapshot()
        let script = setup.script
        script.held = [[0, 1], [0, 2]]
        var request = script.request([.writeFull(data: Bytes("lost"))])
        request.context = setup.context
        script.send(request)
        script.drain()
        #expect(setup.versions(0) == [snap, .head])
        script.held = []
        script.kill(0)
        script.drain()
        #expect(setup.read(at: snap) == "one" && setup.read() == "one")
        script.fillLog(count: 3)
        script.start(0)
        script.drain()
        #expect(script.isClean)
        #expect(setup.versions(0) == [.head] && setup.index(0) == 0)
        setup.checkMembersAgree()
    }

    static var seeds: [UInt64] {
        if let text = ProcessInfo.processInfo.environment["NACRE_SEED"], let seed = UInt64(text) { return [seed] }
        return Array(1...40)
    }

    @Test(.whenOptimised) func snapshotsSurviveCrashesAndMapChanges() {
        var branches: [RareBranch: Int] = [:]
        var (reads, rollbacks) = (0, 0)
        for seed in Self.seeds {
            let cluster = PGCluster(seed: seed, osds: seed % 2 == 0 ? 3 : 5)
            let history = SnapshotHistory(seed: seed)
            cluster.history = history
            if seed % 5 < 3 { (cluster.level, cluster.sendsBlocks) = (.newest, true) }
            for step in 0..<8000 {
                if step % 250 == 249 { history.change(in: cluster) }
                cluster.step(faults: step % 4 == 0)
            }
            cluster.heal()
            cluster.checkEnd(seed: seed)
            checkVersions(cluster, seed)
            // Removing all snapshots must leave no clones or whiteouts.
            for snap in history.snapshots.keys.sorted() {
                history.snapshots[snap] = nil
                _ = history.books.remove(snap)
            }
            cluster.newEpoch { $0.snapshots = history.books }
            cluster.heal()
            for step in 0..<40_000 where step % 100 != 0 || !isTrimmed(cluster, history) { cluster.step(faults: false) }
            cluster.heal()
            cluster.checkEnd(seed: seed)
            for host in cluster.hosts {
                let left = host.store.durable.objects.filter { object, content in
                    object.snap != .head || history.head[object] == nil
                }
                let isMember = cluster.pgs.contains {
                    cluster.epochs[cluster.epochs.count - 1].placement($0).acting.contains(host.osd)
                }
                #expect(!isMember || left.isEmpty, "seed \(seed): \(host.osd) has \(left.keys.sorted())")
            }
            branches.merge(cluster.branches) { $0 + $1 }
            reads += history.readsAtSnapshots
            rollbacks += history.rollbacks
        }
        guard Self.seeds.count > 1 else { return }
        let expected: [RareBranch] = [
            .cloned, .whiteout, .cloneTrimmed, .cloneRecovered, .rolledBack, .backfillFinished, .pushedOntoClone,
            .pushedOntoOutdated, .writeRefused,
        ]
        for branch in expected {
            #expect(branches[branch, default: 0] > 0, "\(branch) never happened")
        }
        #expect(reads > Self.seeds.count && rollbacks > Self.seeds.count)
    }

    private func checkVersions(_ cluster: PGCluster, _ seed: UInt64) {
        for pg in cluster.pgs {
            for osd in cluster.epochs[cluster.epochs.count - 1].placement(pg).acting {
                let host = cluster.hosts[Int(osd.rawValue)]
                let problems = Self.problems(in: host, pg, trimmed: SnapIntervals())
                #expect(problems.isEmpty, "seed \(seed), \(pg) on \(osd): \(problems)")
            }
        }
    }

    private func isTrimmed(_ cluster: PGCluster, _ history: SnapshotHistory) -> Bool {
        cluster.pgs.allSatisfy { pg in
            let primary = cluster.epochs[cluster.epochs.count - 1].placement(pg).primary
            return primary.map {
                cluster.hosts[Int($0.rawValue)].pgs[Int(pg.seed)].statistics.trimmed == history.books.trimming
            } ?? false
        }
    }
}
