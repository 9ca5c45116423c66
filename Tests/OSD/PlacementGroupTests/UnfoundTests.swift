import ClusterMap
import Conditions
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

extension Script {
    /// The disks of OSDs that are away are gone for good.
    func lose(_ osds: [Int32]) {
        strike(osds)
        cluster.newEpoch { _ in }
        drain()
    }

    /// Says so to those who run, who have forgotten it when they went through the maps again.
    func strike(_ osds: [Int32]) {
        for host in cluster.hosts where host.isRunning { for osd in osds { host.groups[0].forgetWitness(OSDID(osd)) } }
    }

    var unfound: [UnfoundObject] {
        (try? UnfoundListing(decoding: administer(.listUnfound(after: nil))))?.objects ?? []
    }

    func giveUp(_ decision: UnfoundDecision) -> UnfoundAnswer? {
        try? UnfoundAnswer(decoding: administer(.giveUpUnfound(decision)))
    }
}

/// Objects that nobody has any more, and what an administrator makes of them.
@Suite struct UnfoundTests {
    typealias Setup = SnapshotGroupTests.Setup

    /// A group of osd.2, 3 and 4. `changes` were made while osd.2 was away, which knows of them by its log; osd.0 and osd.1, which
    /// had them, are away now. Of the versions that were made osd.2 was sent those in `sent`.
    private static func withLosses(
        members: [Int32] = [2, 3, 4], sent: [SnapID] = [], before: (Setup) -> Void, changes: (Setup) -> Void
    ) -> Setup {
        let setup = Setup(osds: 5), script = setup.script
        before(setup)
        script.kill(2)
        script.drain()
        changes(setup)
        script.holdsReads = true
        script.start(2)
        script.drain()
        for snap in sent {
            guard let index = script.host(0).reads.firstIndex(where: { $0.0 == script.objects[0].at(snap) }) else {
                Issue.record("version \(snap) is not being sent: \(script.summary)")
                continue
            }
            script.host(0).completeRead(at: index)
            script.drain()
        }
        script.kill(0)
        script.kill(1)
        script.holdsReads = false
        script.place(members)
        script.drain()
        return setup
    }

    /// The same with the first object written before and after, and the others gone for good.
    private static func withLostWrite(members: [Int32] = [2, 3, 4]) -> Script {
        let setup = withLosses(members: members, before: { $0.write("old") }, changes: { $0.write("new") })
        setup.script.lose([0, 1])
        return setup.script
    }

    /// osd.2 leads the group and has the older version; the other two cannot read the newer one.
    private static func withUnreadableWrite() -> Setup {
        let setup = Setup(), script = setup.script
        setup.write("old")
        script.kill(2)
        script.drain()
        setup.write("new")
        for osd: Int32 in [0, 1] { script.host(osd).store.rot(script.objects[0], .data) }
        script.start(2)
        script.place([2, 0, 1])
        script.drain()
        return setup
    }

    /// Every member has the same, all of it fits together, and nothing is wrong with it.
    private func expectWhole(_ script: Script, on osds: [Int32] = [2, 3, 4]) {
        #expect(script.isClean && script.unfound.isEmpty, script.summary)
        script.expectEqual(osds)
        for osd in osds {
            let problems = SnapshotGroupTests.problems(in: script.host(osd), script.group, trimmed: SnapIntervals())
            #expect(problems.isEmpty, "osd.\(osd): \(problems)")
        }
        script.administer(.deepScrub)
        #expect(script.inconsistent.isEmpty, "\(script.inconsistent)")
    }

    // MARK: What becomes of objects

    @Test(arguments: [UnfoundDecision.revert, .delete]) func clientsThatWaitedGoOn(decision: UnfoundDecision) {
        let script = Self.withLostWrite()
        let object = script.objects[0]
        let read = script.send(script.request([.read(offset: 0, length: 8)]))
        let write = script.send(script.request([.write(offset: 1, data: Bytes("!"))]))
        let later = script.send(script.request([.read(offset: 0, length: 8)]))
        script.drain()
        #expect(script.answers[read] == nil && script.answers[write] == nil && !script.isClean)
        let found = script.unfound
        #expect(found.map(\.object) == [object] && found.first?.holders == [])
        #expect(found.first.map { $0.have != .zero && $0.have < $0.need } == true)
        let isReverted = decision == .revert
        #expect(script.giveUp(decision) == .done(isReverted ? .init(reverted: 1) : .init(removed: 1)))
        #expect(script.answers[read]?.outcome == .done(errno: isReverted ? 0 : 2))
        #expect(script.answers[read]?.outputs.first == (isReverted ? Bytes("old") : nil))
        #expect(script.answers[write]?.outcome == .done(errno: 0))
        #expect(script.answers[later]?.outputs.first == (isReverted ? Bytes("o!d") : Bytes([0, UInt8(ascii: "!")])))
        expectWhole(script)
        #expect(script.giveUp(decision) == .done(UnfoundCounts()), "there is nothing left to give up")
    }

    /// What was made and lost since was never there.
    @Test func whatHasNoOlderVersionIsRemovedByRevert() {
        let setup = Self.withLosses(before: { _ in }, changes: { $0.write("new") })
        setup.script.lose([0, 1])
        #expect(setup.script.unfound.first?.have == .zero)
        #expect(setup.script.giveUp(.revert) == .done(.init(removed: 1)))
        #expect(setup.read() == nil)
        expectWhole(setup.script)
    }

    /// The only older version is another member's: it is not thrown away for being there.
    @Test func anOlderVersionElsewhereIsKeptUntilItIsToBeDeleted() {
        let script = Self.withLostWrite(members: [4, 2, 3])
        #expect(script.placement.primary == OSDID(4) && script.unfound.first?.keeper == OSDID(2), script.summary)
        #expect(script.giveUp(.revert) == .done(.init(kept: 1)))
        #expect(script.read(2) == "old" && script.unfound.count == 1)
        #expect(script.giveUp(.delete) == .done(.init(removed: 1)))
        #expect(script.read(2) == nil)
        expectWhole(script)
    }

    /// A copy that every member has lost a part of is no older version: it goes only when it is to be deleted.
    @Test func damagedObjectsAreDeletedOnly() {
        let script = Script()
        script.fill()
        let object = script.objects[1]
        for osd: Int32 in [0, 1, 2] { script.kill(osd) }
        for osd: Int32 in [0, 1, 2] {
            script.host(osd).store.rot(object, .data)
            script.host(osd).damaged = [object]
            script.start(osd)
        }
        script.drain()
        script.tick()
        #expect(!script.isClean && script.unfound.map(\.object) == [object], script.summary)
        #expect(script.unfound.first.map { $0.have == $0.need } == true)
        #expect(script.giveUp(.revert) == .done(.init(kept: 1)))
        #expect(script.giveUp(.delete) == .done(.init(removed: 1)))
        #expect(script.inconsistent.isEmpty && script.read(0, object) == nil)
        expectWhole(script, on: [0, 1, 2])
    }

    /// Members that have the version and cannot read it do not count as having it: they get what the object becomes.
    @Test(arguments: [UnfoundDecision.revert, .delete]) func copiesThatCannotBeReadAreReplaced(
        decision: UnfoundDecision
    ) {
        let setup = Self.withUnreadableWrite(), script = setup.script
        #expect(script.placement.primary == OSDID(2) && script.unfound.count == 1, script.summary)
        #expect(script.member(0).missing.isEmpty && script.member(1).missing.isEmpty)
        let isReverted = decision == .revert
        #expect(script.giveUp(decision) == .done(isReverted ? .init(reverted: 1) : .init(removed: 1)))
        #expect(setup.read() == (isReverted ? "old" : nil))
        expectWhole(script, on: [0, 1, 2])
    }

    /// A disk that could not read for a moment does not say when it can again.
    @Test func whatCanBeReadAgainIsFound() {
        let setup = Self.withUnreadableWrite(), script = setup.script
        #expect(script.unfound.count == 1, script.summary)
        for osd: Int32 in [0, 1] { script.host(osd).store.recover(script.objects[0]) }
        // It is looked for more and more seldom.
        for _ in 0..<20 { script.tick() }
        #expect(setup.read() == "new")
        expectWhole(script, on: [0, 1, 2])
    }

    /// The first parts of the newer version can be read, but not the last. Both the primary and another member have an older one.
    @Test(arguments: [[2, 0, 1], [0, 2, 1]] as [[Int32]]) func anOlderVersionOutlivesATransferThatFails(order: [Int32])
    {
        let script = Script.withOlderCopy("older version", under: "newer version")
        script.kill(1)
        script.drain()
        script.host(0).store.rot(script.objects[0], .data)
        script.host(0).store.soundBytes = 9
        script.start(2)
        script.place(order)
        script.drain()
        script.tick()
        #expect(script.read(2) == "older version", script.summary)
        #expect(script.read(0) == "newer version", script.summary)
    }

    /// Long after it was looked for it may be readable.
    @Test func nothingIsGivenUpWithoutANewLook() {
        let setup = Self.withUnreadableWrite(), script = setup.script
        for osd: Int32 in [0, 1] { script.host(osd).store.recover(script.objects[0]) }
        script.cluster.now += PGLimits.lookBeforeGivingUp + 1000
        #expect(script.giveUp(.delete) == .done(.init(left: 1)))
        #expect(setup.read() == "new")
        expectWhole(script, on: [0, 1, 2])
    }

    /// osd.3 has an older copy of an object that the other two cannot read, and is filled. What the primary
    /// has for it after so many turns is lost with their sessions.
    private static func withUnreadableBesideFilling(resetAfter turns: Int = .max) -> Script {
        let script = Script(osds: 4)
        script.fill()
        script.place([0, 1, 3])
        script.drain()
        script.kill(3)
        script.drain()
        script.write("newer", on: script.objects[1])
        script.fillLog(script.objects[5])
        for osd: Int32 in [0, 1] { script.host(osd).store.rot(script.objects[1], .data) }
        script.start(3)
        var count = 0
        script.drain {
            count += 1
            return count == turns
        }
        if turns < .max {
            script.held = [[0, 3]]
            script.drain()
            script.reset(0, 3)
            script.held = []
        }
        script.drain()
        script.tick()
        return script
    }

    /// A member that has an older copy of what nobody can read is filled with all else, and lacks it.
    @Test func aFillingGoesOnWithoutWhatIsGivenUp() {
        let script = Self.withUnreadableBesideFilling()
        let object = script.objects[1]
        #expect(script.unfound.map(\.object) == [object] && script.read(3, object) != nil, script.summary)
        #expect(script.member(3).info.isComplete && script.member(3).missing[object] != nil, script.summary)
        #expect(script.giveUp(.revert) == .done(.init(kept: 1)))
        #expect(script.giveUp(.delete) == .done(.init(removed: 1)))
        #expect(script.read(3, object) == nil)
        expectWhole(script, on: [0, 1, 3])
    }

    /// Nothing that is lost on the way leaves it with an older copy that it takes for the newest.
    @Test(.whenOptimised, arguments: 1...60) func aFilledMemberAlwaysKnowsWhatItLacks(resetAfter turns: Int) {
        let script = Self.withUnreadableBesideFilling(resetAfter: turns)
        let object = script.objects[1]
        #expect(script.unfound.map(\.object) == [object], script.summary)
        #expect(script.member(3).info.isComplete && script.member(3).missing[object] != nil, script.summary)
    }

    /// The others are new, and the log does not reach back to where they began: they are filled without what nobody has, or the
    /// group would never have members enough to serve.
    @Test(arguments: [UnfoundDecision.revert, .delete]) func aLoneSurvivorFillsOthers(decision: UnfoundDecision) {
        let setup = Self.withLosses { setup in
            setup.script.fillLog(setup.script.objects[5])
            setup.write("old")
        } changes: { setup in
            setup.write("new")
        }
        let script = setup.script
        script.lose([0, 1])
        #expect(script.primary.phase == .active && script.unfound.count == 1, script.summary)
        #expect([2, 3, 4].allSatisfy { script.member($0).info.isComplete }, script.summary)
        let isReverted = decision == .revert
        #expect(script.giveUp(decision) == .done(isReverted ? .init(reverted: 1) : .init(removed: 1)))
        #expect(setup.read() == (isReverted ? "old" : nil))
        expectWhole(script)
    }

    /// A copy that lacks an object is compared with one that is new: neither disk has it, or both have the same older version.
    /// That does not make it whole, and whoever leads the group afterwards waits for those who have the object.
    @Test(arguments: [[Int32(2), 3, 4], [3, 2, 4]], [false, true]) func whatNeitherCopyHasIsLackedByBoth(
        members: [Int32], isOlderThere: Bool
    ) {
        let setup = Self.withLosses(members: members) { setup in
            setup.script.fillLog(setup.script.objects[5])
            if isOlderThere { setup.write("old") }
        } changes: { setup in
            setup.write("new")
        }
        let script = setup.script, object = script.objects[0]
        #expect(script.primary.phase == .peered && script.unfound.map(\.object) == [object], script.summary)
        #expect(script.unfound.first?.holders == [OSDID(0), OSDID(1)])
        script.place([3, 4, 2])
        script.drain()
        #expect(script.primary.phase == .peered && script.unfound.map(\.object) == [object], script.summary)
        script.start(1)
        script.drain()
        #expect(script.primary.phase == .active && setup.read() == "new", script.summary)
        expectWhole(script)
    }

    /// The answer says what is on every disk; whoever asks meanwhile is to ask again.
    @Test func theAnswerWaitsForEveryMember() {
        let script = Self.withLosses { _ in
        } changes: { setup in
            let first = setup.script.objects[0]
            for number in 0..<5 {
                let object = ObjectID(pool: first.pool, hash: first.hash, name: ObjectName("n\(number)"))
                setup.script.write("x", on: object)
            }
            setup.script.drain()
        }.script
        script.lose([0, 1])
        #expect(script.unfound.count == 5)
        script.slowDisks = [3]
        let first = script.send(script.request([.administer(.giveUpUnfound(.delete))]))
        script.drain()
        #expect(script.answers[first] == nil, "a member has not stored it")
        let second = script.send(script.request([.administer(.giveUpUnfound(.delete))], client: 2))
        script.drain()
        func answer(_ number: UInt64) -> UnfoundAnswer? {
            script.answers[number]?.outputs.first.flatMap { try? UnfoundAnswer(decoding: $0) }
        }
        #expect(answer(second) == .done(.init(left: 5)))
        script.slowDisks = []
        script.drain()
        #expect(answer(first) == .done(.init(removed: 5)))
        expectWhole(script)
    }

    // MARK: Who may still come

    @Test func nothingIsGivenUpWhileTheGroupDoesNotServe() {
        let script = Self.withLosses(before: { $0.write("old") }, changes: { $0.write("new") }).script
        #expect(script.primary.phase == .peered, script.summary)
        guard case .idle(let state, let osds) = script.giveUp(.delete) else {
            Issue.record("given up: \(script.summary)")
            return
        }
        #expect(state.contains(.peered) && osds == [OSDID(0), OSDID(1)])
        #expect(script.unfound.first?.holders == [OSDID(0), OSDID(1)])
        #expect(script.read(2) == "old")
    }

    /// The group serves without the one that has them, and is to wait for it all the same.
    @Test func nothingIsGivenUpThatSomebodyMayStillHave() {
        let script = Script(osds: 6)
        script.cluster.minSize = 1
        for object in script.objects { script.write("old", on: object) }
        script.drain()
        script.kill(1)
        script.kill(2)
        script.holdsReads = true
        script.place([0, 3])
        script.drain()
        script.kill(0)
        script.holdsReads = false
        script.place([3])
        script.drain()
        #expect(script.primary.phase == .active && script.unfound.count == script.objects.count, script.summary)
        #expect(script.giveUp(.delete) == .awaits([OSDID(0), OSDID(1), OSDID(2)]))
        script.lose([1, 2])
        #expect(script.giveUp(.revert) == .awaits([OSDID(0)]))
        #expect(script.unfound.count == script.objects.count)
        script.lose([0])
        // One alone gives them up as well.
        #expect(script.giveUp(.delete) == .done(.init(removed: UInt32(script.objects.count))))
        script.place([3, 4, 5])
        script.drain()
        expectWhole(script, on: [3, 4, 5])
    }

    /// A copy outside the sets was asked in vain, and has gone since: what it has may be read by then.
    @Test func aStrayThatHasGoneIsAwaited() {
        let script = Self.withLosses(before: { $0.write("old") }, changes: { $0.write("new") }).script
        script.host(1).damaged = [script.objects[0]]
        script.start(1)
        script.drain()
        script.lose([0])
        #expect(script.primary.phase == .active && script.unfound.first?.holders == [], script.summary)
        script.kill(1)
        script.drain()
        #expect(script.unfound.first?.holders == [OSDID(1)])
        #expect(script.giveUp(.revert) == .awaits([OSDID(1)]))
        script.lose([1])
        #expect(script.giveUp(.revert) == .done(.init(reverted: 1)))
        expectWhole(script)
    }

    /// One that was being filled took no writes alone, and has objects all the same.
    @Test func anOSDThatWasBeingFilledIsAwaited() {
        let script = Script(osds: 6)
        script.cluster.minSize = 1
        let object = script.objects.sorted()[0]
        // The log begins later than a newcomer's, so that it is filled.
        script.fillLog(script.objects.sorted()[5])
        script.write("old", on: object)
        script.drain()
        script.kill(2)
        script.drain()
        script.write("new", on: object)
        script.place([0, 1, 3])
        script.drain { script.read(3, object) == "new" }
        script.kill(3)
        script.drain()
        script.holdsReads = true
        script.start(2)
        script.drain()
        for osd: Int32 in [0, 1] { script.kill(osd) }
        script.holdsReads = false
        script.place([2])
        script.drain()
        script.lose([0, 1])
        #expect(script.unfound.first?.holders == [OSDID(3)], script.summary)
        #expect(script.giveUp(.delete) == .awaits([OSDID(3)]))
        script.start(3)
        script.drain()
        #expect(script.unfound.isEmpty && script.read(2, object) == "new", script.summary)
    }

    /// osd.3 has seen the first of two lost writes: what it has is newer than what the primary has.
    private static func withTwoLostWrites(before: (Setup) -> Void) -> Setup {
        let setup = withLosses(before: before) { setup in
            setup.script.place([0, 1, 3])
            setup.script.drain()
            setup.write("two")
            setup.script.kill(3)
            setup.script.drain()
            setup.write("three")
        }
        setup.script.strike([0, 1])
        return setup
    }

    /// Reverting takes the primary's copy; while another member has a newer one, that is not thrown away for it.
    @Test func aNewerVersionOfAnotherMemberIsKept() {
        let setup = Self.withTwoLostWrites { $0.write("one") }, script = setup.script
        script.cluster.newEpoch { _ in }
        script.drain()
        #expect(script.giveUp(.revert) == .awaits([OSDID(3)]))
        script.start(3)
        script.strike([0, 1])
        script.drain()
        #expect(script.read(3) == "two" && script.unfound.first?.keeper == OSDID(3), script.summary)
        #expect(script.giveUp(.revert) == .done(.init(kept: 1)))
        // It leads the group, and has it as it is.
        script.place([3, 2, 4])
        script.drain()
        #expect(script.giveUp(.revert) == .done(.init(reverted: 1)))
        #expect(script.read(2) == "two")
        expectWhole(script)
    }

    /// The log has the object from its creation on, and one who is away has a version between that and the last.
    @Test func whatOnlySomebodyAwayHasIsNotRemovedByRevert() {
        let setup = Self.withTwoLostWrites { _ in }
        setup.script.cluster.newEpoch { _ in }
        setup.script.drain()
        #expect(setup.script.unfound.first?.have == .zero)
        #expect(setup.script.giveUp(.revert) == .awaits([OSDID(3)]))
    }

    /// While they are looked for again, objects are as unfound as before.
    @Test func whatIsLookedForAgainIsUnfound() {
        let setup = Self.withUnreadableWrite(), script = setup.script
        #expect(script.unfound.count == 1, script.summary)
        script.holdsReads = true
        script.cluster.newEpoch { _ in }
        script.drain()
        #expect(script.unfound.count == 1, script.summary)
        #expect(script.giveUp(.delete) == .done(.init(left: 1)))
        for osd: Int32 in [0, 1] {
            while !script.host(osd).reads.isEmpty { script.host(osd).completeRead(at: 0) }
        }
        script.holdsReads = false
        script.drain()
        #expect(script.giveUp(.delete) == .done(.init(removed: 1)))
        expectWhole(script, on: [0, 1, 2])
    }

    // MARK: Snapshots

    /// The head is lost, and what a snapshot has of the object is there.
    @Test(arguments: [UnfoundDecision.revert, .delete]) func clonesOutliveTheirHead(decision: UnfoundDecision) {
        var snaps: [SnapID] = []
        let setup = Self.withLosses { setup in
            setup.write("one")
            snaps.append(setup.makeSnapshot())
            setup.write("two")
        } changes: { setup in
            setup.write("three")
        }
        setup.script.lose([0, 1])
        #expect(setup.script.unfound.map(\.object.snap) == [.head], setup.script.summary)
        let isReverted = decision == .revert
        #expect(setup.script.giveUp(decision) == .done(isReverted ? .init(reverted: 1) : .init(removed: 1)))
        #expect(setup.read() == (isReverted ? "two" : nil) && setup.read(at: snaps[0]) == "one")
        expectWhole(setup.script)
        // It goes on as any object.
        snaps.append(setup.makeSnapshot())
        setup.write("four")
        #expect(setup.read(at: snaps[1]) == (isReverted ? "two" : nil) && setup.read(at: snaps[0]) == "one")
        expectWhole(setup.script)
        for snap in snaps { setup.remove(snap) }
        #expect(setup.read() == "four" && setup.versions(2) == [.head] && setup.index(2) == 0)
    }

    /// The write that made the clone is lost with it: the head is as it was for the snapshot.
    @Test(arguments: [UnfoundDecision.revert, .delete]) func aCloneIsLostWithItsHead(decision: UnfoundDecision) {
        var snap = SnapID.none
        let setup = Self.withLosses { setup in
            setup.write("one")
            snap = setup.makeSnapshot()
        } changes: { setup in
            setup.write("two")
        }
        setup.script.lose([0, 1])
        #expect(setup.script.unfound.map(\.object.snap) == [snap, .head])
        let isReverted = decision == .revert
        #expect(
            setup.script.giveUp(decision) == .done(isReverted ? .init(removed: 1, reverted: 1) : .init(removed: 2)))
        #expect(setup.read() == (isReverted ? "one" : nil) && setup.read(at: snap) == (isReverted ? "one" : nil))
        expectWhole(setup.script)
        setup.write("three")
        #expect(setup.read() == "three" && setup.read(at: snap) == (isReverted ? "one" : nil))
        expectWhole(setup.script)
        setup.remove(snap)
        #expect(setup.versions(2) == [.head] && setup.index(2) == 0)
    }

    /// Only a clone is lost: its head must not name it any more, and the next clone says nothing of where it was the same.
    @Test(arguments: [UnfoundDecision.revert, .delete]) func aLostCloneLeavesItsHead(decision: UnfoundDecision) throws {
        var snaps: [SnapID] = []
        func change(_ setup: Setup, at offset: UInt64) {
            #expect(setup.run([.write(offset: offset, data: Bytes("x"))])?.outcome == .done(errno: 0))
        }
        // The snapshots' numbers are known before they are made.
        let setup = Self.withLosses(sent: [SnapID(3), .head]) { setup in
            #expect(setup.run([.write(offset: 0, data: Bytes(repeating: 1, count: 20000))])?.outcome == .done(errno: 0))
            snaps.append(setup.makeSnapshot())
            change(setup, at: 0)
            snaps.append(setup.makeSnapshot())
        } changes: { setup in
            change(setup, at: 5000)
            snaps.append(setup.makeSnapshot())
            change(setup, at: 9000)
        }
        let script = setup.script
        script.lose([0, 1])
        #expect(script.unfound.map(\.object.snap) == [snaps[1]], script.summary)
        var read = script.request([.read(offset: 0, length: 1)])
        read.snap = snaps[1]
        script.send(read)
        script.drain()
        #expect(script.answers[read.id.number] == nil)
        #expect(script.giveUp(decision) == .done(.init(removed: 1)))
        #expect(script.answers[read.id.number]?.outcome == .done(errno: 2))
        expectWhole(script)
        let output = try #require(setup.run([.listSnaps])?.outputs.first)
        var reader = ByteReader(output)
        let versions = try ObjectSnapshots(from: &reader)
        #expect(versions.clones.map(\.id) == [snaps[0], snaps[2]])
        #expect(versions.clones.first?.overlap.isEmpty == true && versions.clones.last?.overlap.isEmpty == false)
        for snap in snaps { setup.remove(snap) }
        #expect(setup.versions(2) == [.head] && setup.index(2) == 0)
    }

    // MARK: Crashes

    /// The members have stored that they lack the object in a new version, and the primary has not made its copy that.
    @Test func aCrashBetweenTheStepsOfARevertLosesNothing() {
        let script = Self.withLostWrite()
        let before = script.unfound.first?.need ?? .zero
        script.slowDisks = [2]
        let command = script.send(script.request([.administer(.giveUpUnfound(.revert))]))
        script.drain()
        for _ in 0..<script.host(2).store.pending.count {
            let slot = script.host(2).store.completeOldest()
            script.host(2).groups[Int(slot.index)].committed()
        }
        script.drain()
        #expect(script.answers[command] == nil && script.member(2).missing.isEmpty, script.summary)
        script.kill(2, keeping: 0)
        script.slowDisks = []
        script.drain()
        script.start(2)
        script.strike([0, 1])
        script.drain()
        #expect(script.primary.phase == .active && script.unfound.count == 1, script.summary)
        #expect(script.unfound.first.map { $0.need > before && $0.have != .zero } == true)
        #expect(script.giveUp(.revert) == .done(.init(reverted: 1)))
        #expect(script.read(2) == "old")
        expectWhole(script)
    }

    /// Whenever a member dies, whatever of its last steps is on its disk: the command can be given again, and comes to the same.
    @Test(.whenOptimised, arguments: [UnfoundDecision.revert, .delete], [Int32(2), 3]) func crashesChangeNothing(
        decision: UnfoundDecision, victim: Int32
    ) {
        for turns in 0..<14 {
            for keeping in 0..<3 {
                var snap = SnapID.none
                let setup = Self.withLosses { setup in
                    setup.write("one")
                    snap = setup.makeSnapshot()
                    setup.write("two")
                } changes: { setup in
                    setup.write("three")
                }
                let script = setup.script
                script.lose([0, 1])
                script.slowDisks = turns % 2 == 0 ? [] : [victim]
                script.send(script.request([.administer(.giveUpUnfound(decision))]))
                var count = 0
                script.drain {
                    count += 1
                    return count > turns
                }
                script.kill(victim, keeping: keeping)
                script.slowDisks = []
                script.drain()
                script.start(victim)
                script.strike([0, 1])
                script.drain()
                #expect(script.primary.phase == .active, script.summary)
                _ = script.giveUp(decision)
                #expect(setup.read() == (decision == .revert ? "two" : nil) && setup.read(at: snap) == "one")
                expectWhole(script)
            }
        }
    }
}
