import ClusterMap
import Conditions
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

@Suite struct RepairTests {
    @Test(arguments: MemoryStore.Rot.allCases, [Int32(0), 2]) func repairHealsOneBadCopy(
        _ rot: MemoryStore.Rot, _ osd: Int32
    ) {
        let script = Script()
        script.fill()
        // Some objects are in the log, and some are older than it.
        script.fillLog(script.objects[5], count: 30)
        script.write("recent", on: script.objects[4])
        script.drain()
        for object in [script.objects[1], script.objects[4]] {
            let stray = ObjectID(pool: object.pool, hash: object.hash, name: ObjectName("stray-\(object.name)"))
            script.host(osd).store.rot(rot == .extra ? stray : object, rot)
        }
        script.administer(.deepScrub)
        #expect(script.inconsistent.count == 2, "\(script.inconsistent)")
        script.administer(.repair)
        #expect(script.inconsistent.isEmpty && script.isClean, script.summary)
        script.expectEqual()
        #expect(script.read(osd, script.objects[4]) == "recent")
        script.administer(.deepScrub)
        #expect(script.inconsistent.isEmpty)
        #expect(script.report?.scrub.repaired == 2)
    }

    @Test(arguments: [false, true]) func repairThatWaitsForSpaceEndsWhenObjectIsRemoved(isNewest: Bool) {
        let script = isNewest ? Script.newest() : Script()
        script.fill()
        let object = script.objects[1]
        script.host(2).store.rot(object, .missing)
        script.host(2).isFull = true
        script.administer(.repair)
        #expect(script.primary.statistics.state.contains([.repair, .recoveryTooFull]), script.summary)
        script.send(script.request([.remove], on: object))
        script.drain()
        script.tick()
        #expect(script.primary.statistics.state.text == "active+clean")
        #expect(script.inconsistent.isEmpty)
        script.expectEqual()
    }

    /// A write during the scrub heals a copy, and may have left the log when repair starts. The earlier finding then no
    /// longer applies to the object.
    @Test(.whenOptimised, arguments: 1...40, [false, true]) func repairUsesCurrentStateOfObjects(
        pausedAfter turns: Int, isRemoved: Bool
    ) {
        let script = Script()
        script.fill()
        let objects = script.objects.sorted()
        script.host(0).store.rot(objects[0], .data)
        script.send(script.request([.administer(.repair)]))
        var count = 0
        script.drain {
            count += 1
            return count == turns
        }
        script.holdsReads = true
        if isRemoved { script.send(script.request([.remove], on: objects[0])) }
        script.write("new", on: objects[0])
        script.fillLog(objects[objects.count - 1], count: 30)
        script.holdsReads = false
        script.drain()
        script.tick()
        #expect(script.isClean && script.inconsistent.isEmpty, script.summary)
        #expect(script.read(0, objects[0]) == "new")
        script.expectEqual()
    }

    /// Another read has found the copy bad. Its replacement is partly written when this read completes.
    @Test func readDuringReplacementSeesNoPartialObject() {
        let script = Script()
        script.fill()
        let object = script.objects[1]
        script.write("sound data", on: object)
        script.drain()
        script.cluster.sendsParts = true
        script.host(0).store.rot(object, .data)
        script.holdsReads = true
        let steps: [ObjectOperation] = [.read(offset: 0, length: 10), .stat]
        let numbers = (0..<2).map { _ in script.send(script.request(steps, on: object)) }
        func isHalfReplaced() -> Bool {
            script.host(0).store.current.objects[object].map { $0.attributes["_"] == nil } ?? false
        }
        script.host(0).completeRead(at: 0)
        for _ in 0..<100 where !isHalfReplaced() {
            script.drain(until: isHalfReplaced)
            for host in script.cluster.hosts where !isHalfReplaced() {
                // Complete all reads except the second client's.
                let kept = host.osd == OSDID(0) ? 1 : 0
                if host.reads.count > kept { host.completeRead(at: kept) }
            }
        }
        #expect(isHalfReplaced())
        script.host(0).completeRead(at: 0)
        script.holdsReads = false
        script.drain()
        for number in numbers { #expect(script.replies[number]?.outputs.first == Bytes("sound data")) }
        #expect(script.isClean && script.inconsistent.isEmpty, script.summary)
    }

    /// An object was found bad and then removed, and the removal has left the log. A stray still has the object.
    @Test func removedObjectIsNotRepairedFromStray() {
        let script = Script()
        script.fill()
        script.kill(2)
        script.drain()
        script.fillLog()
        script.place([0, 1])
        script.start(2)
        script.drain()
        let objects = script.objects.sorted()
        script.host(0).store.rot(objects[0], .data)
        script.send(script.request([.administer(.repair)]))
        script.drain { script.member(0).statistics.state.contains(.inconsistent) }
        // The next objects are compared meanwhile.
        script.holdsReads = true
        script.send(script.request([.remove], on: objects[0]))
        script.fillLog(objects[1], count: 30)
        #expect(script.read(0, objects[0]) == nil && script.read(2, objects[0]) != nil, script.summary)
        #expect(!script.member(0).log.entries.contains { $0.object == objects[0] })
        script.holdsReads = false
        script.drain()
        script.tick()
        #expect(script.read(0, objects[0]) == nil && script.read(1, objects[0]) == nil)
        #expect(script.inconsistent.isEmpty, script.summary)
    }

    /// A client's read finds that the copy being pushed is bad. The primary pulls a good copy, and then pushes that.
    @Test(arguments: 1...30) func copyFoundBadDuringPushIsReplacedFirst(afterTurns turns: Int) {
        let script = Script()
        script.cluster.sendsParts = true
        script.write("short")
        script.kill(2)
        script.drain()
        script.write("long enough for many parts")
        script.drain()
        script.start(2)
        var count = 0
        script.drain {
            count += 1
            return count == turns
        }
        script.held = [[2, 0]]
        script.host(0).store.rot(script.objects[0], .data)
        let read = script.send(script.request([.read(offset: 0, length: 4)]))
        script.drain()
        script.held = []
        script.drain()
        script.tick()
        #expect(script.isClean, script.summary)
        #expect(script.replies[read]?.outputs == [Bytes("long")])
        script.administer(.repair)
        script.expectEqual()
    }

    /// A snapshot read waits for a clone that turns out to be bad everywhere. It is answered, and so are later
    /// requests.
    @Test func readOfUnrecoverableCloneIsAnswered() {
        let setup = PGSnapshotTests.Setup(), script = setup.script
        setup.write("one")
        let snap = setup.makeSnapshot()
        setup.write("two")
        let clone = script.objects[0].at(snap)
        for osd: Int32 in [0, 1, 2] { script.host(osd).store.rot(clone, .data) }
        script.kill(0)
        script.drain()
        script.host(0).damaged = [clone]
        script.holdsReads = true
        script.start(0)
        script.drain()
        var read = script.request([.read(offset: 0, length: 3)])
        read.snap = snap
        script.send(read)
        script.drain()
        #expect(script.replies[read.id.number] == nil)
        script.holdsReads = false
        script.drain()
        #expect(script.replies[read.id.number]?.outcome == .done(errno: 5), script.summary)
        setup.write("three")
        #expect(setup.read() == "three")
    }

    /// Omission 14: two copies with the same damage do not outvote a good one.
    @Test func omission14OneValidCopyWinsOverTwoMatchingBadCopies() {
        for rot in [MemoryStore.Rot.omap, .attribute, .data, .info, .missing] {
            for good: Int32 in [0, 1, 2] {
                let script = Script()
                script.fill()
                let object = script.objects[0]
                let wanted = script.content(good)[object]
                for osd: Int32 in [0, 1, 2] where osd != good { script.host(osd).store.rot(object, rot) }
                script.administer(.repair)
                #expect(script.isClean && script.inconsistent.isEmpty, script.summary)
                script.expectEqual()
                #expect(script.content(0)[object] == wanted, "\(rot), good on osd.\(good)")
            }
        }
    }

    /// Omission 14: if no copy verifies, no data is invented, and no client gets data that may be wrong.
    @Test func omission14ObjectWithoutValidCopyStaysInconsistentAndReadsFail() {
        let script = Script()
        script.fill()
        let object = script.objects[0]
        let before = script.content(0)
        for osd: Int32 in [0, 1, 2] { script.host(osd).store.rot(object, .data) }
        script.administer(.repair)
        for _ in 0..<2 {
            let found = script.inconsistent
            #expect(found.map(\.object) == [object] && found.first?.good == nil)
            let read = script.send(script.request([.read(offset: 0, length: 4)], on: object))
            script.drain()
            #expect(script.replies[read]?.outcome == .done(errno: 5))
            script.tick()
        }
        for osd: Int32 in [0, 1, 2] { #expect(script.content(osd) == before) }
        #expect(script.primary.statistics.state.contains(.inconsistent))
        #expect(script.cluster.branches[.nothingToRepairFrom, default: 0] > 0)
        // Rewriting the object heals it.
        script.write("new", on: object)
        script.drain()
        let read = script.send(script.request([.read(offset: 0, length: 3)], on: object))
        script.administer(.deepScrub)
        #expect(script.replies[read]?.outputs == [Bytes("new")] && script.inconsistent.isEmpty && script.isClean)
    }

    /// The copies differ, but each matches its own checksums. There is no way to choose between them.
    @Test func validCopiesThatDifferAreOnlyListed() {
        let script = Script()
        script.fill()
        let object = script.objects[0]
        script.host(1).store.replaceData(of: object, with: Array("other".utf8))
        let before = (0..<3).map { script.content($0) }
        script.administer(.repair)
        let found = script.inconsistent.first
        #expect(found?.errors.words == ["size_mismatch", "data_digest_mismatch"] && found?.good == nil)
        #expect((0..<3).map { script.content($0) } == before)
    }

    // MARK: Reads

    /// Every operation that needs the data of a bad copy waits for a good one, not only plain reads.
    @Test(
        arguments: [
            [.sparseRead(offset: 0, length: 4)], [.assertExists, .compareExtent(offset: 0, data: Bytes("data"))],
            [.compareExtent(offset: 0, data: Bytes("data")), .write(offset: 1, data: Bytes("u"))],
        ] as [[ObjectOperation]])
    func everyKindOfReadUsesAGoodCopy(_ steps: [ObjectOperation]) {
        let script = Script()
        script.fill()
        let object = script.objects[0]
        script.host(0).store.rot(object, .data)
        let number = script.send(script.request(steps, on: object))
        script.drain()
        #expect(script.replies[number]?.outcome == .done(errno: 0))
        #expect(script.isClean && script.inconsistent.isEmpty && script.host(0).store.rotten.isEmpty)
        script.expectEqual()
    }

    @Test func badCloneIsReplacedWhenSnapshotIsRead() throws {
        let script = Script()
        script.fill()
        let object = script.objects[0]
        script.cluster.newEpoch {
            $0.snapshots = PoolSnapshots()
            _ = $0.snapshots?.create()
        }
        script.drain()
        var write = script.request([.writeFull(data: Bytes("new"))], on: object)
        write.context = try #require(SnapContext(sequence: SnapID(1), snaps: [SnapID(1)]))
        script.send(write)
        script.drain()
        script.host(0).store.rot(object.at(SnapID(1)), .data)
        var read = script.request([.read(offset: 0, length: 4)], on: object)
        read.snap = SnapID(1)
        script.send(read)
        script.drain()
        #expect(script.replies[read.id.number]?.outputs == [Bytes("data")])
        #expect(script.isClean && script.inconsistent.isEmpty && script.host(0).store.rotten.isEmpty)
        script.expectEqual()
    }

    @Test func readOfBadCopyRepairsItAndSucceeds() {
        let script = Script()
        script.fill()
        let object = script.objects[0]
        script.host(0).store.rot(object, .data)
        let read = script.send(script.request([.read(offset: 0, length: 4)], on: object))
        let write = script.write("written while it is looked into", on: object)
        var states: Set<Bool> = []
        script.drain {
            states.insert(script.member(0).statistics.state.contains(.inconsistent))
            return false
        }
        #expect(script.replies[read]?.outputs == [Bytes("data")])
        #expect(script.replies[write]?.outcome == .done(errno: 0))
        #expect(states == [true, false], "it is listed until it is healed")
        #expect(script.isClean && script.inconsistent.isEmpty && script.report?.scrub.repaired == 1)
        #expect(script.cluster.branches[.readRepaired] == 1)
        script.expectEqual()
    }

    @Test func manyReadsOfManyBadObjectsAreAllAnswered() {
        let script = Script()
        script.fill()
        for object in script.objects { script.host(0).store.rot(object, .data) }
        var reads: [UInt64] = []
        for _ in 0..<3 {
            for object in script.objects {
                reads.append(script.send(script.request([.read(offset: 0, length: 4)], on: object)))
            }
        }
        script.drain()
        for read in reads { #expect(script.replies[read]?.outputs == [Bytes("data")]) }
        script.expectEqual()
    }

    @Test func readThatFailsOnceIsRetried() {
        let script = Script()
        script.fill()
        script.host(0).failingReads = 1
        let read = script.send(script.request([.read(offset: 0, length: 4)]))
        script.drain()
        #expect(script.replies[read]?.outputs == [Bytes("data")])
        #expect(script.inconsistent.isEmpty && script.report?.scrub.repaired == 0)
    }

    @Test func readRepairSurvivesCrashOfPrimary() {
        let script = Script()
        script.fill()
        let object = script.objects[0]
        script.host(0).store.rot(object, .data)
        script.send(script.request([.read(offset: 0, length: 4)], on: object))
        script.held = [[1, 0], [2, 0]]
        script.drain()
        script.held = []
        script.drain { script.member(0).missing[object] != nil && script.host(0).store.pending.isEmpty }
        #expect(script.member(0).missing[object] != nil)
        script.kill(0)
        script.drain()
        script.write("newer", on: script.objects[1])
        script.drain()
        script.start(0)
        script.drain()
        #expect(script.isClean && script.inconsistent.isEmpty, script.summary)
        script.expectEqual()
    }

    /// A copy with bad metadata must not be the source of a backfill.
    @Test func badMetadataIsNotPropagated() {
        let script = Script(osds: 4)
        script.fill()
        let wanted = script.content(1)
        script.host(0).store.rot(script.objects[0], .omap)
        script.host(0).store.rot(script.objects[1], .attribute)
        script.fillLog(script.objects[5])
        script.place([0, 1, 3])
        script.drain()
        #expect(script.isClean, script.summary)
        for object in [script.objects[0], script.objects[1]] {
            for osd: Int32 in [0, 1, 3] { #expect(script.content(osd)[object] == wanted[object], "osd.\(osd)") }
        }
    }

    // MARK: Damage reported by the store

    /// A store reports damaged objects when it starts. They are recovered without waiting for a read.
    @Test(arguments: [Int32(0), 2]) func damagedObjectsAreRecoveredFromPeer(_ osd: Int32) {
        let script = Script()
        script.fill()
        script.fillLog(script.objects[5], count: 30)
        script.write("recent", on: script.objects[4])
        script.drain()
        script.kill(osd)
        script.drain()
        // One that is older than the log, one in it, one that is written meanwhile, and one that is gone.
        let lost = [script.objects[1], script.objects[4], script.objects[5]]
        for object in lost { script.host(osd).store.rot(object, .data) }
        script.write("meanwhile", on: script.objects[5])
        script.drain()
        let unknown = ObjectID(pool: lost[0].pool, hash: lost[0].hash, name: ObjectName("unknown"))
        script.host(osd).damaged = lost + [unknown]
        script.start(osd)
        var most = 0
        script.drain {
            most = max(most, script.member(osd).missing.count)
            return false
        }
        #expect(most == 3)
        #expect(script.isClean && script.inconsistent.isEmpty, script.summary)
        script.expectEqual()
        #expect(script.read(osd, script.objects[4]) == "recent" && script.read(osd, script.objects[5]) == "meanwhile")
        #expect(script.cluster.branches[.readRepaired] == nil)
    }

    /// No copy is readable, and this one is unchanged. The object is listed before a client reads it.
    @Test func unrepairableObjectIsListedAsInconsistent() {
        let script = Script()
        script.fill()
        let object = script.objects[1], primary = script.placement.primary?.rawValue ?? 0
        script.kill(primary)
        script.drain()
        for osd: Int32 in 0..<3 { script.host(osd).store.rot(object, .data) }
        script.host(primary).damaged = [object]
        script.start(primary)
        script.drain()
        #expect(script.inconsistent.map(\.object) == [object], script.summary)
    }

    /// Each read of an unreadable object updates the scrub record. Later findings of another primary still win.
    @Test func laterFindingsOfAnotherPrimaryAreKept() {
        let script = Script()
        script.fill()
        let objects = script.objects.sorted(), primary = script.placement.primary?.rawValue ?? 0
        for osd: Int32 in 0..<3 { script.host(osd).store.rot(objects[0], .data) }
        for _ in 0..<20 {
            _ = script.answer([.read(offset: 0, length: 1)], on: objects[0])
            script.tick()
        }
        script.kill(primary)
        script.drain()
        script.host((primary + 1) % 3).store.rot(objects[1], .data)
        script.administer(.deepScrub)
        #expect(script.inconsistent.map(\.object) == [objects[0], objects[1]])
        script.start(primary)
        script.drain()
        #expect(script.inconsistent.map(\.object) == [objects[0], objects[1]], script.summary)
    }

    /// A primary returns and recovers its bad copy before it learns what the others have found since.
    @Test func findingsOfOtherPrimariesAreKept() {
        let script = Script()
        script.fill()
        let objects = script.objects.sorted(), primary = script.placement.primary?.rawValue ?? 0
        script.host(primary).store.rot(objects[0], .data)
        script.administer(.deepScrub)
        #expect(script.inconsistent.map(\.object) == [objects[0]])
        script.kill(primary)
        script.drain()
        script.write("new", on: objects[0])
        script.drain()
        script.host((primary + 1) % 3).store.rot(objects[1], .data)
        script.administer(.deepScrub)
        #expect(script.inconsistent.map(\.object).contains(objects[1]))
        script.start(primary)
        script.drain()
        #expect(script.inconsistent.map(\.object) == [objects[1]], script.summary)
    }

    /// The damage must be known before backfill, which compares only versions. A damaged object has the right version.
    @Test func damagedObjectIsReplacedDuringBackfill() {
        let script = Script()
        script.fill()
        let object = script.objects[1]
        script.kill(2)
        script.drain()
        script.host(2).store.rot(object, .data)
        script.host(2).damaged = [object]
        script.fillLog(script.objects[5])
        script.start(2)
        script.drain()
        #expect(script.isClean && script.cluster.branches[.backfillFinished, default: 0] > 0, script.summary)
        script.expectEqual()
    }

    /// The damaged object was pushed to a backfill target, but lies beyond the target's stored position.
    @Test(arguments: 0..<3) func damagedObjectBeyondBackfillPositionIsReplaced(place: Int) {
        let script = Script()
        script.fill()
        let object = script.objects.dropLast().sorted()[place]
        script.kill(2)
        script.drain()
        for object in script.objects { script.write("new", on: object) }
        script.fillLog()
        script.start(2)
        script.drain { script.read(2, object) == "new" }
        #expect(!script.member(2).info.lastBackfill.covers(object), script.summary)
        script.kill(2)
        script.drain()
        script.host(2).store.rot(object, .data)
        script.host(2).damaged = [object]
        script.start(2)
        script.drain()
        #expect(script.isClean, script.summary)
        script.expectEqual()
    }

    /// A copy with a known bad object is partly removed, and then backfilled on top of what remains.
    @Test func damagedObjectDoesNotSurviveInterruptedRemoval() {
        let script = Script(osds: 4)
        script.fill()
        let object = script.objects[1]
        script.kill(2)
        script.place([0, 1, 3])
        script.drain()
        script.host(2).store.rot(object, .data)
        script.host(2).damaged = [object]
        script.start(2)
        script.drain { script.member(2).missing[object] != nil && script.host(2).store.pending.isEmpty }
        script.slowDisks = [2]
        script.drain()
        #expect(script.member(2).missing.isEmpty && !script.host(2).store.pending.isEmpty, script.summary)
        script.kill(2)
        script.slowDisks = []
        script.place([0, 1, 2])
        script.start(2)
        script.drain()
        script.tick()
        #expect(script.isClean, script.summary)
        script.expectEqual()
    }

    /// The only copy of an object is damaged, so it cannot be recovered. Clients may rewrite it.
    @Test func damagedOnlyCopyIsWritable() {
        let script = Script()
        script.cluster.minSize = 1
        script.fill()
        let object = script.objects[1]
        for osd: Int32 in [1, 2] { script.kill(osd) }
        script.drain()
        script.kill(0)
        script.host(0).damaged = [object]
        script.start(0)
        script.strike([1, 2])
        script.drain()
        #expect(script.primary.phase == .active && script.unfound.isEmpty, script.summary)
        let write = script.write("new", on: object)
        script.drain()
        #expect(script.replies[write]?.outcome == .done(errno: 0), script.summary)
        #expect(script.read(0, object) == "new")
    }

    /// An object that is damaged in every store still exists, and its intact parts are readable.
    @Test func objectDamagedEverywhereIsKept() {
        let script = Script()
        script.fill()
        let wanted = script.content(0)
        for osd: Int32 in [0, 1, 2] { script.kill(osd) }
        for osd: Int32 in [0, 1, 2] {
            script.host(osd).damaged = [script.objects[1]]
            script.start(osd)
        }
        script.drain()
        let read = script.send(script.request([.read(offset: 0, length: 4)], on: script.objects[1]))
        script.drain()
        #expect(script.replies[read]?.outputs == [Bytes("data")])
        #expect(script.content(0) == wanted)
    }
}
