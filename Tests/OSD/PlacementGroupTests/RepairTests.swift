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

    /// What is written while the group is compared heals a copy, and may have left the log when the list is gone through: what was
    /// found before says nothing of the object any more.
    @Test(.whenOptimised, arguments: 1...40, [false, true]) func repairTakesObjectsAsTheyAreByThen(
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

    /// Another read has found the copy bad, and a part of the new one is there when this one ends.
    @Test func whoReadsWhatIsBeingReplacedIsToldOfNothingInBetween() {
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
            script.host(0).store.current.objects[object].map { $0.data.count < 10 } ?? false
        }
        script.host(0).completeRead(at: 0)
        for _ in 0..<100 where !isHalfReplaced() {
            script.drain(until: isHalfReplaced)
            for host in script.cluster.hosts where !isHalfReplaced() {
                // All but the second client's.
                let kept = host.osd == OSDID(0) ? 1 : 0
                if host.reads.count > kept { host.completeRead(at: kept) }
            }
        }
        #expect(isHalfReplaced())
        script.host(0).completeRead(at: 0)
        script.holdsReads = false
        script.drain()
        for number in numbers { #expect(script.answers[number]?.outputs.first == Bytes("sound data")) }
        #expect(script.isClean && script.inconsistent.isEmpty, script.summary)
    }

    /// A copy outside the sets still has what was removed after it was found bad, and the log says nothing of it now.
    @Test func whatWasRemovedIsNotRepairedFromACopyThatWasLeftBehind() {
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

    /// A client's read finds out that the copy which is being sent to a member is bad: it is fetched, and sent on from there.
    @Test(arguments: 1...30) func aCopyThatIsFoundBadWhileItIsSentIsReplacedFirst(afterTurns turns: Int) {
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
        #expect(script.answers[read]?.outputs == [Bytes("long")])
        script.administer(.repair)
        script.expectEqual()
    }

    /// A read at a snapshot waits for a clone that turns out to be bad everywhere: it is answered, and so is who comes after it.
    @Test func whoeverWaitsForACloneThatNobodyCanSendIsAnswered() {
        let setup = SnapshotGroupTests.Setup(), script = setup.script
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
        #expect(script.answers[read.id.number] == nil)
        script.holdsReads = false
        script.drain()
        #expect(script.answers[read.id.number]?.outcome == .done(errno: 5), script.summary)
        setup.write("three")
        #expect(setup.read() == "three")
    }

    /// Omission 14: two copies that are bad in the same way are no better for being two.
    @Test func omission14TheOneCopyThatVerifiesWinsOverTwoThatAgree() {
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

    /// Omission 14: where no copy verifies nothing is made up, and nobody is given what may be wrong.
    @Test func omission14WhereNoCopyVerifiesTheObjectStaysListedAndReadsFail() {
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
            #expect(script.answers[read]?.outcome == .done(errno: 5))
            script.tick()
        }
        for osd: Int32 in [0, 1, 2] { #expect(script.content(osd) == before) }
        #expect(script.primary.statistics.state.contains(.inconsistent))
        #expect(script.cluster.branches[.nothingToRepairFrom, default: 0] > 0)
        // A client that writes it anew has healed it.
        script.write("new", on: object)
        script.drain()
        let read = script.send(script.request([.read(offset: 0, length: 3)], on: object))
        script.administer(.deepScrub)
        #expect(script.answers[read]?.outputs == [Bytes("new")] && script.inconsistent.isEmpty && script.isClean)
    }

    /// Copies that differ though each vouches for itself: nothing says which is right.
    @Test func copiesThatVouchForThemselvesAndDifferAreListedOnly() {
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

    /// Not only plain reads: whatever needs the data of a bad copy waits until there is a good one.
    @Test(
        arguments: [
            [.sparseRead(offset: 0, length: 4)], [.assertExists, .compareExtent(offset: 0, data: Bytes("data"))],
            [.compareExtent(offset: 0, data: Bytes("data")), .write(offset: 1, data: Bytes("u"))],
        ] as [[ObjectOperation]])
    func whateverReadsABadCopyIsDoneWithAGoodOne(_ steps: [ObjectOperation]) {
        let script = Script()
        script.fill()
        let object = script.objects[0]
        script.host(0).store.rot(object, .data)
        let number = script.send(script.request(steps, on: object))
        script.drain()
        #expect(script.answers[number]?.outcome == .done(errno: 0))
        #expect(script.isClean && script.inconsistent.isEmpty && script.host(0).store.rotten.isEmpty)
        script.expectEqual()
    }

    @Test func aBadCloneIsReplacedWhenTheSnapshotIsRead() throws {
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
        #expect(script.answers[read.id.number]?.outputs == [Bytes("data")])
        #expect(script.isClean && script.inconsistent.isEmpty && script.host(0).store.rotten.isEmpty)
        script.expectEqual()
    }

    @Test func aReadOfABadCopyIsAnsweredFromAGoodOneAndTheBadOneReplaced() {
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
        #expect(script.answers[read]?.outputs == [Bytes("data")])
        #expect(script.answers[write]?.outcome == .done(errno: 0))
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
        for read in reads { #expect(script.answers[read]?.outputs == [Bytes("data")]) }
        script.expectEqual()
    }

    @Test func aReadThatFailsOnceIsDoneAgain() {
        let script = Script()
        script.fill()
        script.host(0).failingReads = 1
        let read = script.send(script.request([.read(offset: 0, length: 4)]))
        script.drain()
        #expect(script.answers[read]?.outputs == [Bytes("data")])
        #expect(script.inconsistent.isEmpty && script.report?.scrub.repaired == 0)
    }

    @Test func aReadRepairGoesOnOverACrashOfThePrimary() {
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

    /// A copy that is bad in its metadata must not become the one that others are filled from.
    @Test func badMetadataIsNotMultiplied() {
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

    // MARK: What a store says it has lost

    /// A store that cannot vouch for an object says so when it starts: nobody has to read it before it is fetched.
    @Test(arguments: [Int32(0), 2]) func whatAStoreLostIsFetchedFromAPeer(_ osd: Int32) {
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

    /// No copy can be read, and this one is as it was: that is said before somebody reads it.
    @Test func whatNobodyCanReplaceIsListed() {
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

    /// Reads of what no copy has change the record of scrubs each time. It gives way to what another primary finds later.
    @Test func whatWasFoundLaterIsKept() {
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

    /// A primary comes back and gets a good copy of what was bad on it, before it has heard what the others have found since.
    @Test func whatOthersFoundMeanwhileIsKept() {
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

    /// What a store has lost is known before its copy is filled, which compares only versions: that of a bad object is right.
    @Test func whatAStoreLostIsReplacedWhereItsCopyIsFilled() {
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

    /// An object is damaged that was sent to a member being filled, which does not vouch for it yet.
    @Test(arguments: 0..<3) func whatAStoreLostBeyondItsBackfillIsReplaced(place: Int) {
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

    /// A copy that is known to have a bad object is being removed, and then filled from what is left of it.
    @Test func whatAStoreLostIsNotKeptFromARemovalThatIsCutShort() {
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

    /// The only copy has lost a part of an object, and there is nobody to fetch it from: clients may write it anew.
    @Test func whatALoneStoreLostIsWrittenTo() {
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
        #expect(script.answers[write]?.outcome == .done(errno: 0), script.summary)
        #expect(script.read(0, object) == "new")
    }

    /// What every store has lost a part of is still there: what can be read of it can be read.
    @Test func whatAllStoresLostStaysWhatItIs() {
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
        #expect(script.answers[read]?.outputs == [Bytes("data")])
        #expect(script.content(0) == wanted)
    }
}
