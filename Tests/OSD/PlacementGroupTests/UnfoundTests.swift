import ClusterMap
import Conditions
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

extension Script {
    /// Declares these OSDs, which are down, lost.
    func lose(_ osds: [Int32]) {
        strike(osds)
        cluster.newEpoch { _ in }
        drain()
    }

    /// Marks these OSDs lost on every running OSD. An OSD forgets the mark when it replays the maps.
    func strike(_ osds: [Int32]) {
        for host in cluster.hosts where host.isRunning { for osd in osds { host.pgs[0].forgetWitness(OSDID(osd)) } }
    }

    var unfound: [UnfoundObject] {
        (try? UnfoundListing(decoding: administer(.listUnfound(after: nil))))?.objects ?? []
    }

    func giveUp(_ decision: UnfoundDecision) -> UnfoundReply? {
        try? UnfoundReply(decoding: administer(.giveUpUnfound(decision)))
    }
}

/// Unfound objects, and the administrator's commands for them.
@Suite struct UnfoundTests {
    typealias Setup = PGSnapshotTests.Setup

    /// A PG on osd.2, 3 and 4. `changes` ran while osd.2 was down, and osd.2 has their log entries. osd.0 and osd.1 had
    /// the data, and are down now. Of the new versions, only those in `sent` were pushed to osd.2.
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

    /// Like `withLosses`, with the first object written before and after, and with osd.0 and osd.1 lost.
    private static func withLostWrite(members: [Int32] = [2, 3, 4]) -> Script {
        let setup = withLosses(members: members, before: { $0.write("old") }, changes: { $0.write("new") })
        setup.script.lose([0, 1])
        return setup.script
    }

    /// osd.2 is primary and has the older version. The other two cannot read the newer one.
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

    /// Checks that all copies are equal, consistent and undamaged.
    private func expectConsistent(_ script: Script, on osds: [Int32] = [2, 3, 4]) {
        #expect(script.isClean && script.unfound.isEmpty, script.summary)
        script.expectEqual(osds)
        for osd in osds {
            let problems = PGSnapshotTests.problems(in: script.host(osd), script.pg, trimmed: SnapIntervals())
            #expect(problems.isEmpty, "osd.\(osd): \(problems)")
        }
        script.administer(.deepScrub)
        #expect(script.inconsistent.isEmpty, "\(script.inconsistent)")
    }

    // MARK: Reverting and deleting

    @Test(arguments: [UnfoundDecision.revert, .delete]) func waitingClientsResumeAfterMarkUnfoundLost(
        decision: UnfoundDecision
    ) {
        let script = Self.withLostWrite()
        let object = script.objects[0]
        let read = script.send(script.request([.read(offset: 0, length: 8)]))
        let write = script.send(script.request([.write(offset: 1, data: Bytes("!"))]))
        let later = script.send(script.request([.read(offset: 0, length: 8)]))
        script.drain()
        #expect(script.replies[read] == nil && script.replies[write] == nil && !script.isClean)
        let found = script.unfound
        #expect(found.map(\.object) == [object] && found.first?.holders == [])
        #expect(found.first.map { $0.have != .zero && $0.have < $0.need } == true)
        let isReverted = decision == .revert
        #expect(script.giveUp(decision) == .done(isReverted ? .init(reverted: 1) : .init(removed: 1)))
        #expect(script.replies[read]?.outcome == .done(errno: isReverted ? 0 : 2))
        #expect(script.replies[read]?.outputs.first == (isReverted ? Bytes("old") : nil))
        #expect(script.replies[write]?.outcome == .done(errno: 0))
        #expect(script.replies[later]?.outputs.first == (isReverted ? Bytes("o!d") : Bytes([0, UInt8(ascii: "!")])))
        expectConsistent(script)
        #expect(script.giveUp(decision) == .done(UnfoundCounts()), "there is nothing left to give up")
    }

    /// An object that was created and then lost reverts to not existing.
    @Test func revertRemovesObjectWithoutOlderVersion() {
        let setup = Self.withLosses(before: { _ in }, changes: { $0.write("new") })
        setup.script.lose([0, 1])
        #expect(setup.script.unfound.first?.have == .zero)
        #expect(setup.script.giveUp(.revert) == .done(.init(removed: 1)))
        #expect(setup.read() == nil)
        expectConsistent(setup.script)
    }

    /// Only another member has an older version. A revert must not discard it.
    @Test func olderVersionOnOtherMemberIsKeptUntilDelete() {
        let script = Self.withLostWrite(members: [4, 2, 3])
        #expect(script.placement.primary == OSDID(4) && script.unfound.first?.holder == OSDID(2), script.summary)
        #expect(script.giveUp(.revert) == .done(.init(kept: 1)))
        #expect(script.read(2) == "old" && script.unfound.count == 1)
        #expect(script.giveUp(.delete) == .done(.init(removed: 1)))
        #expect(script.read(2) == nil)
        expectConsistent(script)
    }

    /// A copy that is damaged on every member is not an older version. Only `delete` removes it.
    @Test func objectDamagedEverywhereCanBeDeletedButNotReverted() {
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
        expectConsistent(script, on: [0, 1, 2])
    }

    /// Members that cannot read their copy do not count as holders. They get the object's new state.
    @Test(arguments: [UnfoundDecision.revert, .delete]) func copiesThatCannotBeReadAreReplaced(
        decision: UnfoundDecision
    ) {
        let setup = Self.withUnreadableWrite(), script = setup.script
        #expect(script.placement.primary == OSDID(2) && script.unfound.count == 1, script.summary)
        #expect(script.member(0).missing.isEmpty && script.member(1).missing.isEmpty)
        let isReverted = decision == .revert
        #expect(script.giveUp(decision) == .done(isReverted ? .init(reverted: 1) : .init(removed: 1)))
        #expect(setup.read() == (isReverted ? "old" : nil))
        expectConsistent(script, on: [0, 1, 2])
    }

    /// A disk does not report that a read error has cleared.
    @Test func objectIsFoundWhenReadableAgain() {
        let setup = Self.withUnreadableWrite(), script = setup.script
        #expect(script.unfound.count == 1, script.summary)
        for osd: Int32 in [0, 1] { script.host(osd).store.recover(script.objects[0]) }
        // The retries back off.
        for _ in 0..<20 { script.tick() }
        #expect(setup.read() == "new")
        expectConsistent(script, on: [0, 1, 2])
    }

    /// The first parts of the newer version can be read, but not the last. Both the primary and another member have an
    /// older one.
    @Test(arguments: [[2, 0, 1], [0, 2, 1]] as [[Int32]]) func olderVersionSurvivesFailedTransfer(order: [Int32]) {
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

    /// The object may have become readable since the last search.
    @Test func nothingIsGivenUpWithoutRecentSearch() {
        let setup = Self.withUnreadableWrite(), script = setup.script
        for osd: Int32 in [0, 1] { script.host(osd).store.recover(script.objects[0]) }
        script.cluster.now += PGLimits.maxSearchAge + 1000
        #expect(script.giveUp(.delete) == .done(.init(left: 1)))
        #expect(setup.read() == "new")
        expectConsistent(script, on: [0, 1, 2])
    }

    /// osd.3 is being backfilled, and has an older copy of an object that the other two cannot read. After `turns`
    /// turns, a session reset drops the primary's messages to it.
    private static func withUnreadableDuringBackfill(resetAfter turns: Int = .max) -> Script {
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

    /// A target with an older copy of an unreadable object gets all other objects, and records that one as missing.
    @Test func backfillCompletesWithoutUnfoundObject() {
        let script = Self.withUnreadableDuringBackfill()
        let object = script.objects[1]
        #expect(script.unfound.map(\.object) == [object] && script.read(3, object) != nil, script.summary)
        #expect(script.member(3).info.isComplete && script.member(3).missing[object] != nil, script.summary)
        #expect(script.giveUp(.revert) == .done(.init(kept: 1)))
        #expect(script.giveUp(.delete) == .done(.init(removed: 1)))
        #expect(script.read(3, object) == nil)
        expectConsistent(script, on: [0, 1, 3])
    }

    /// No lost message may leave the target treating its older copy as current.
    @Test(.whenOptimised, arguments: 1...60) func backfilledMemberKnowsItsMissingObjects(resetAfter turns: Int) {
        let script = Self.withUnreadableDuringBackfill(resetAfter: turns)
        let object = script.objects[1]
        #expect(script.unfound.map(\.object) == [object], script.summary)
        #expect(script.member(3).info.isComplete && script.member(3).missing[object] != nil, script.summary)
    }

    /// The other members are new, and the log is too short to recover them. They are backfilled without the unfound
    /// object, or the PG would never have enough members to serve.
    @Test(arguments: [UnfoundDecision.revert, .delete]) func loneSurvivorBackfillsOthers(decision: UnfoundDecision) {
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
        expectConsistent(script)
    }

    /// Backfill compares a copy that lacks an object with a new copy. Neither disk has the object, or both have the
    /// same older version. It is still missing, and any later primary waits for its holders.
    @Test(arguments: [[Int32(2), 3, 4], [3, 2, 4]], [false, true]) func objectOnNeitherCopyIsMissingOnBoth(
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
        expectConsistent(script)
    }

    /// The reply reports what is durable on every member. A concurrent command must be retried.
    @Test func markUnfoundLostRepliesAfterAllMembersCommit() {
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
        #expect(script.replies[first] == nil, "a member has not stored it")
        let second = script.send(script.request([.administer(.giveUpUnfound(.delete))], client: 2))
        script.drain()
        func answer(_ number: UInt64) -> UnfoundReply? {
            script.replies[number]?.outputs.first.flatMap { try? UnfoundReply(decoding: $0) }
        }
        #expect(answer(second) == .done(.init(left: 5)))
        script.slowDisks = []
        script.drain()
        #expect(answer(first) == .done(.init(removed: 5)))
        expectConsistent(script)
    }

    // MARK: Holders that may return

    @Test func nothingIsGivenUpWhilePGIsInactive() {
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

    /// The PG serves without the OSD that has the objects, but must still wait for it.
    @Test func nothingIsGivenUpWhileHolderMayReturn() {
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
        // A single member can give them up too.
        #expect(script.giveUp(.delete) == .done(.init(removed: UInt32(script.objects.count))))
        script.place([3, 4, 5])
        script.drain()
        expectConsistent(script, on: [3, 4, 5])
    }

    /// A stray could not supply the object, and is now down. Its copy may be readable when it returns.
    @Test func downStrayIsAwaited() {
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
        expectConsistent(script)
    }

    /// A backfill target never accepted writes alone, but it still has objects.
    @Test func formerBackfillTargetIsAwaited() {
        let script = Script(osds: 6)
        script.cluster.minSize = 1
        let object = script.objects.sorted()[0]
        // Trim the log, so that a new member needs backfill.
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

    /// A revert uses the primary's copy. It must not discard a newer copy on another member.
    @Test func newerVersionOnOtherMemberIsKept() {
        let setup = Self.withTwoLostWrites { $0.write("one") }, script = setup.script
        script.cluster.newEpoch { _ in }
        script.drain()
        #expect(script.giveUp(.revert) == .awaits([OSDID(3)]))
        script.start(3)
        script.strike([0, 1])
        script.drain()
        #expect(script.read(3) == "two" && script.unfound.first?.holder == OSDID(3), script.summary)
        #expect(script.giveUp(.revert) == .done(.init(kept: 1)))
        // Make that member primary, so that the revert uses its copy.
        script.place([3, 2, 4])
        script.drain()
        #expect(script.giveUp(.revert) == .done(.init(reverted: 1)))
        #expect(script.read(2) == "two")
        expectConsistent(script)
    }

    /// The log covers the object since its creation. An OSD that is down has an intermediate version.
    @Test func revertKeepsObjectThatOnlyDownOSDHas() {
        let setup = Self.withTwoLostWrites { _ in }
        setup.script.cluster.newEpoch { _ in }
        setup.script.drain()
        #expect(setup.script.unfound.first?.have == .zero)
        #expect(setup.script.giveUp(.revert) == .awaits([OSDID(3)]))
    }

    /// Objects stay unfound during a new search.
    @Test func objectStaysUnfoundDuringNewSearch() {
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
        expectConsistent(script, on: [0, 1, 2])
    }

    // MARK: Snapshots

    /// The head is lost, but its clone survives.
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
        expectConsistent(setup.script)
        // The object then behaves normally.
        snaps.append(setup.makeSnapshot())
        setup.write("four")
        #expect(setup.read(at: snaps[1]) == (isReverted ? "two" : nil) && setup.read(at: snaps[0]) == "one")
        expectConsistent(setup.script)
        for snap in snaps { setup.remove(snap) }
        #expect(setup.read() == "four" && setup.versions(2) == [.head] && setup.index(2) == 0)
    }

    /// The write that made the clone is lost with it: the head is as it was for the snapshot.
    @Test(arguments: [UnfoundDecision.revert, .delete]) func cloneIsLostWithItsHead(decision: UnfoundDecision) {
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
        expectConsistent(setup.script)
        setup.write("three")
        #expect(setup.read() == "three" && setup.read(at: snap) == (isReverted ? "one" : nil))
        expectConsistent(setup.script)
        setup.remove(snap)
        #expect(setup.versions(2) == [.head] && setup.index(2) == 0)
    }

    /// Only a clone is lost. The head must no longer list it, and the next clone must drop its overlap with it.
    @Test(arguments: [UnfoundDecision.revert, .delete]) func lostCloneIsRemovedFromSnapSet(decision: UnfoundDecision)
        throws
    {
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
        #expect(script.replies[read.id.number] == nil)
        #expect(script.giveUp(decision) == .done(.init(removed: 1)))
        #expect(script.replies[read.id.number]?.outcome == .done(errno: 2))
        expectConsistent(script)
        let output = try #require(setup.run([.listSnaps])?.outputs.first)
        var reader = ByteReader(output)
        let versions = try ObjectSnapshots(from: &reader)
        #expect(versions.clones.map(\.id) == [snaps[0], snaps[2]])
        #expect(versions.clones.first?.overlap.isEmpty == true && versions.clones.last?.overlap.isEmpty == false)
        for snap in snaps { setup.remove(snap) }
        #expect(setup.versions(2) == [.head] && setup.index(2) == 0)
    }

    // MARK: Crashes

    /// The members have recorded a new version as missing, but the primary has not yet committed its copy as that
    /// version.
    @Test func crashDuringRevertLosesNothing() {
        let script = Self.withLostWrite()
        let before = script.unfound.first?.need ?? .zero
        script.slowDisks = [2]
        let command = script.send(script.request([.administer(.giveUpUnfound(.revert))]))
        script.drain()
        for _ in 0..<script.host(2).store.pending.count {
            let slot = script.host(2).store.completeOldest()
            script.host(2).pgs[Int(slot.index)].committed()
        }
        script.drain()
        #expect(script.replies[command] == nil && script.member(2).missing.isEmpty, script.summary)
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
        expectConsistent(script)
    }

    /// A member crashes at any point, and keeps any prefix of its last steps. Repeating the command gives the same
    /// result.
    @Test(.whenOptimised, arguments: [UnfoundDecision.revert, .delete], [Int32(2), 3])
    func markUnfoundLostCanBeRetriedAfterCrash(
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
                expectConsistent(script)
            }
        }
    }
}
