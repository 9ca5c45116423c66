import Conditions
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// Full members that need recovery. Nothing stops, and they get their objects when there is space.
@Suite struct FullMemberTests {
    /// A PG on osd.0, 1 and 2. One of them returns full after every object was rewritten without it. One object is
    /// pushed in several parts.
    private static func returned(_ osd: Int32, hasReserve: Bool = false) -> Script {
        let script = Script()
        script.cluster.sendsParts = true
        for object in script.objects { script.write("old", on: object) }
        script.drain()
        script.kill(osd)
        script.drain()
        for object in script.objects { script.write("new", on: object) }
        script.write(long, on: script.objects[0])
        script.drain()
        (script.host(osd).isFull, script.host(osd).hasReserve) = (true, hasReserve)
        script.start(osd)
        script.drain()
        return script
    }

    private static let long = String(repeating: "parts ", count: 8)

    private func texts(_ script: Script, _ osd: Int32) -> [String?] { script.objects.map { script.read(osd, $0) } }
    private func expected(_ script: Script) -> [String?] {
        script.objects.map { $0 == script.objects[0] ? Self.long : "new" }
    }

    @Test func fullMemberRecoversWhenSpaceIsFreed() {
        let script = Self.returned(2)
        #expect(script.primary.phase == .active && !script.isClean, script.summary)
        #expect(script.primary.statistics.state.contains([.recoveryTooFull, .recovering]), script.summary)
        #expect(script.member(2).missing.count == script.objects.count, script.summary)
        #expect(texts(script, 2) == script.objects.map { _ in "old" })
        let read = script.send(script.request([.read(offset: 0, length: 3)], on: script.objects[1]))
        script.drain()
        #expect(script.replies[read]?.outputs.first == Bytes("new"))
        // Recovery is retried periodically, without success.
        script.drain()
        #expect(!script.isClean && script.primary.statistics.state.contains(.recoveryTooFull))
        script.host(2).isFull = false
        script.drain()
        #expect(script.isClean && !script.primary.statistics.state.contains(.recoveryTooFull), script.summary)
        #expect(texts(script, 2) == expected(script))
    }

    /// While a member is full, clients may still free space, and may first set a little metadata.
    @Test func fullMemberAcceptsSmallMetadataAndRemovals() {
        let script = Script()
        script.hasHeartbeats = false
        script.write("old")
        script.host(2).isFull = true
        // The member reports that it is full in its next reply.
        #expect(script.errno([.truncate(size: 1)]) == 0)
        let marker = ObjectOperation.setOmap(entries: [KeyValue(Bytes("removing"), Bytes("1"))])
        #expect(script.errno([marker]) == 28)
        #expect(script.errno([.tryWhenFull, .assertExists, marker]) == 0)
        #expect(script.errno([.tryWhenFull, .setAttribute(name: "a", value: Bytes("b"))]) == 0)
        let much = Bytes(repeating: 1, count: OperationLimits.sizeWhenFull)
        #expect(script.errno([.tryWhenFull, .setOmap(entries: [KeyValue(Bytes("k"), much)])]) == 28)
        #expect(script.errno([.tryWhenFull, .write(offset: 0, data: Bytes("more"))]) == 28)
        // As a clone does with an object that is discarded.
        #expect(script.errno([.create(exclusive: false), .truncate(size: 0)]) == 0)
        #expect(script.errno([.remove]) == 0)
        #expect(script.errno([.tryWhenFull, marker]) == 28, "an object that does not exist would be made")
    }

    /// Allocated space can be overwritten, unless a snapshot shares it.
    @Test func fullMembersAcceptOverwrites() {
        let script = Script()
        script.write("old")
        for osd: Int32 in 0..<3 { script.host(osd).isFull = true }
        #expect(script.errno([.write(offset: 1, data: Bytes("N"))]) == 0)
        #expect(script.errno([.write(offset: 1, data: Bytes("EWER"))]) == 28, "a part of it is behind the end")
        #expect(script.errno([.truncate(size: 0), .write(offset: 0, data: Bytes("new"))]) == 28)
        #expect(script.read(2, script.objects[0]) == "oNd")
        script.host(0).takesOverwrites = false
        #expect(script.errno([.write(offset: 1, data: Bytes("N"))]) == 28)
    }

    /// Space was freed elsewhere, with no write to this PG since. The next write must not be refused.
    @Test(arguments: [Int32(0), 2]) func freedSpaceIsKnownBeforeNextWrite(full: Int32) {
        let script = Script()
        script.write("old")
        script.host(full).isFull = true
        script.drain()
        let refused = script.write("refused")
        script.drain()
        #expect(script.replies[refused]?.outcome == .done(errno: 28), script.summary)
        script.host(full).isFull = false
        script.drain()
        let taken = script.write("new")
        script.drain()
        #expect(script.replies[taken]?.outcome == .done(errno: 0) && script.read(full) == "new", script.summary)
    }

    /// Two members are full. The one that gets space does not wait for the other.
    @Test(arguments: [Int32(3), 4]) func fullMemberDoesNotBlockRecoveryOfAnother(freed: Int32) {
        let script = Script(osds: 5)
        for object in script.objects { script.write("old", on: object) }
        script.drain()
        for osd: Int32 in [3, 4] { script.host(osd).isFull = true }
        script.place([0, 3, 4])
        script.drain()
        #expect(script.primary.statistics.state.contains(.recoveryTooFull), script.summary)
        for osd: Int32 in [3, 4] { #expect(script.member(osd).missing.count == script.objects.count) }
        script.host(freed).isFull = false
        script.drain()
        #expect(texts(script, freed) == script.objects.map { _ in "old" }, script.summary)
        #expect(script.member(freed).missing.isEmpty && !script.isClean)
        for osd: Int32 in [3, 4] { script.host(osd).isFull = false }
        script.drain()
        #expect(script.isClean, script.summary)
    }

    /// The PG cannot serve until one of two targets is backfilled. The first is full, at once or after some objects.
    /// The second does not wait for it.
    @Test(arguments: [0, 1, 4]) func fullBackfillTargetDoesNotBlockAnother(after count: Int) {
        let script = Script(osds: 5)
        for object in script.objects { script.write("old", on: object) }
        script.fillLog()
        for osd: Int32 in [1, 2] { script.kill(osd) }
        script.place([0, 3, 4])
        script.drain { texts(script, 3).count { $0 != nil } == count }
        script.host(3).isFull = true
        script.drain()
        #expect(script.primary.phase == .active && script.placement.acting == [OSDID(0), OSDID(4)], script.summary)
        #expect(texts(script, 4) == texts(script, 0))
        #expect(script.primary.statistics.state.contains(.backfillTooFull), script.summary)
        script.host(3).isFull = false
        script.drain()
        #expect(script.isClean && !script.primary.statistics.state.contains(.backfillTooFull), script.summary)
        #expect(texts(script, 3) == texts(script, 0))
    }

    /// What clients have removed during its absence may be why the target has no space.
    @Test func fullBackfillTargetRemovesOutdatedObjects() {
        let script = Script(osds: 4)
        for object in script.objects { script.write("old", on: object) }
        script.drain()
        script.kill(2)
        script.drain()
        #expect(script.errno([.remove]) == 0)
        script.fillLog(script.objects[1])
        script.host(2).takesCopies = false
        script.start(2)
        script.drain()
        #expect(script.primary.statistics.state.contains(.backfillTooFull), script.summary)
        #expect(texts(script, 2).compactMap { $0 } == script.objects.dropFirst(2).map { _ in "old" })
        script.host(2).takesCopies = true
        script.tick()
        #expect(script.isClean && texts(script, 2) == texts(script, 0), script.summary)
    }

    /// osd.3 is being backfilled, and becomes full after the first `count` objects in storage order. The others serve.
    private func fillUntilFull(_ script: Script, after count: Int, serving: [Int32] = [0, 1, 2]) {
        for object in script.objects { script.write("old", on: object) }
        script.fillLog()
        script.cluster.minSize = 1
        for osd: Int32 in [1, 2] where !serving.contains(osd) { script.kill(osd) }
        script.place([0, 1, 3])
        script.drain { texts(script, 3).count { $0 != nil } == count }
        script.host(3).isFull = true
        script.drain()
        #expect(script.placement.acting == serving.map { OSDID($0) }, script.summary)
    }

    /// The target is full, at once or after some objects. The serving members have space, even if only one serves.
    /// Objects that are rewritten become missing on the target.
    @Test(arguments: [0, 2], [[Int32(0), 1, 2], [0]])
    func fullBackfillTargetDoesNotBlockWrites(after count: Int, serving: [Int32]) {
        let script = Script(osds: 4)
        fillUntilFull(script, after: count, serving: serving)
        for text in ["new", "newer"] {
            let writes = script.objects.map { script.write(text, on: $0) }
            script.drain()
            for write in writes { #expect(script.replies[write]?.outcome == .done(errno: 0), script.summary) }
        }
        #expect(!texts(script, 3).contains("new") && !texts(script, 3).contains("newer"), script.summary)
        script.host(3).isFull = false
        script.drain()
        #expect(script.placement.acting.contains(OSDID(3)) && script.member(3).missing.isEmpty, script.summary)
        #expect(texts(script, 3) == script.objects.map { _ in "newer" })
    }

    /// The target lacks the rollback's source clone, but does not need it: it gets only the log entry.
    @Test func fullBackfillTargetDoesNotBlockRollback() {
        let setup = PGSnapshotTests.Setup(osds: 4), script = setup.script
        fillUntilFull(script, after: 2)
        let object = script.objects.sorted()[0], snap = setup.makeSnapshot()
        setup.run([.writeFull(data: Bytes("new"))], on: object)
        #expect(script.read(0, object) == "new" && script.member(3).missing[object.at(snap)] != nil, script.summary)
        #expect(setup.run([.rollback(to: snap)], on: object)?.outcome == .done(errno: 0), script.summary)
        #expect(script.read(0, object) == "old")
        script.host(3).isFull = false
        script.drain()
        #expect(script.placement.acting.contains(OSDID(3)) && script.member(3).missing.isEmpty, script.summary)
        #expect(script.read(3, object) == "old" && script.read(3, object.at(snap)) == "old")
    }

    /// The target has the heads but no space for their clones. The primary learns this while a rollback already waits
    /// for a clone, which is not the object that is retried.
    @Test func rollbackStopsWaitingWhenTargetIsFull() {
        let setup = PGSnapshotTests.Setup(osds: 4), script = setup.script
        fillUntilFull(script, after: 3)
        let objects = script.objects.sorted()
        script.write("new", on: objects[0])
        let snap = setup.makeSnapshot()
        for object in objects[1...2] { setup.run([.writeFull(data: Bytes("new"))], on: object) }
        script.holdsReads = true
        script.host(3).isFull = false
        script.drain()
        while let index = script.host(0).reads.firstIndex(where: { $0.0.snap == .head }) {
            script.host(0).completeRead(at: index)
            script.drain()
        }
        #expect(Set(script.member(3).missing.keys) == Set(objects[1...2].map { $0.at(snap) }), script.summary)
        script.host(3).isFull = true
        var rollback = script.request([.rollback(to: snap)], on: objects[2])
        rollback.context = setup.context
        script.send(rollback)
        script.holdsReads = false
        script.drain()
        #expect(script.replies[rollback.id.number]?.outcome == .done(errno: 0), script.summary)
        #expect(script.read(0, objects[2]) == "old" && script.read(3, objects[2]) == "new")
    }

    /// Clients create and remove more objects than a missing set can hold. The member lacks only those that still
    /// exist.
    @Test(.whenOptimised) func removedObjectsLeaveMissingSet() {
        let script = Script(osds: 4)
        fillUntilFull(script, after: 2, serving: [0])
        // This object sorts first, so it is the one that is retried.
        let first = script.objects.sorted()[0]
        script.write("new", on: first)
        for start in stride(from: 0, to: PGLimits.missingObjects, by: 128) {
            let brief = (start + 1...start + 128).map { number in
                ObjectID(pool: first.pool, hash: (first.reversedHash + UInt32(number)).bitReversed, name: first.name)
            }
            for object in brief { script.write("brief", on: object) }
            script.drain()
            for object in brief { script.send(script.request([.remove], on: object)) }
            script.drain()
        }
        #expect(script.member(3).missing.count == 1, script.summary)
        let write = script.write("newer", on: first)
        script.drain()
        #expect(script.replies[write]?.outcome == .done(errno: 0), script.summary)
    }

    /// Backfill leaves space for clients. Objects that the target already has are still written.
    @Test func backfillStopsAtSpaceReservedForClients() {
        let script = Script(osds: 4)
        let first = script.objects.sorted()[0]
        for object in script.objects { script.write("old", on: object) }
        script.fillLog()
        script.place([0, 1, 3])
        script.drain { texts(script, 3).count { $0 != nil } == 2 }
        script.host(3).takesCopies = false
        script.drain()
        #expect(script.primary.statistics.state.contains(.backfillTooFull), script.summary)
        #expect(texts(script, 3).contains { $0 == nil }, script.summary)
        let write = script.write("new", on: first)
        script.drain()
        #expect(script.replies[write]?.outcome == .done(errno: 0) && script.read(3, first) == "new", script.summary)
        script.host(3).takesCopies = true
        script.drain()
        #expect(script.isClean && texts(script, 3) == texts(script, 0), script.summary)
    }

    /// The target is below the limit for backfill, but one object does not fit.
    @Test func backfillIsPostponedWhenAnObjectDoesNotFit() {
        let script = Script(osds: 4)
        let large = script.objects.sorted()[1]
        for object in script.objects { script.write("old", on: object) }
        script.fillLog()
        var refusals = 0
        script.host(3).lacksSpace = { object in
            if object == large { refusals += 1 }
            return object == large
        }
        script.place([0, 1, 3])
        script.drain { refusals == 1 }
        script.drain { refusals == 2 || script.primary.statistics.state.contains(.backfillTooFull) }
        #expect(refusals == 1, script.summary)
        script.drain { refusals == 2 }
        #expect(refusals == 2, script.summary)
        script.host(3).lacksSpace = { _ in false }
        script.drain()
        #expect(script.isClean && texts(script, 3) == texts(script, 0), script.summary)
    }

    /// A PG that has lost two of three copies and gets replacements. osd.3 has space only for clients.
    private static func withOneCopy(backfilling osds: [Int32]) -> Script {
        let script = Script(osds: 3 + osds.count)
        for object in script.objects { script.write("old", on: object) }
        script.fillLog()
        script.host(3).takesCopies = false
        for osd: Int32 in [1, 2] { script.kill(osd) }
        script.place([0] + osds)
        script.drain()
        return script
    }

    /// Space reserved for clients may be used for a copy without which they cannot be served.
    @Test func pgBelowMinSizeBackfillsIntoClientSpace() {
        let script = Self.withOneCopy(backfilling: [3])
        #expect(script.primary.phase == .active && script.placement.acting == [OSDID(0), OSDID(3)], script.summary)
        #expect(texts(script, 3) == texts(script, 0))
    }

    /// Another target has space that clients do not need.
    @Test func pgBelowMinSizePrefersTargetWithSpace() {
        let script = Self.withOneCopy(backfilling: [3, 4])
        #expect(script.primary.phase == .active && script.placement.acting == [OSDID(0), OSDID(4)], script.summary)
        #expect(texts(script, 3).allSatisfy { $0 == nil })
    }

    /// Zeroing a few bytes that a snapshot shares allocates a new unit for the rest. That could use up the reserve.
    @Test func partialZeroNeedsSpaceAfterSnapshot() throws {
        let script = Script()
        script.write(String(repeating: "x", count: 9000))
        script.drain()
        script.host(2).isFull = true
        script.drain()
        let context = try #require(SnapContext(sequence: SnapID(1), snaps: [SnapID(1)]))
        func errno(_ step: ObjectOperation, _ context: SnapContext = .none) -> Int32? {
            var request = script.request([step])
            request.context = context
            script.send(request)
            script.drain()
            guard case .done(let errno)? = script.replies[request.id.number]?.outcome else { return nil }
            return errno
        }
        #expect(errno(.zero(offset: 512, length: 512)) == 0)
        #expect(errno(.zero(offset: 512, length: 512), context) == 28)
        #expect(errno(.truncate(size: 5000), context) == 28)
        #expect(errno(.zero(offset: 0, length: 4096), context) == 0)
        #expect(errno(.truncate(size: 4096), context) == 0)
    }

    /// Clients have truncated all objects but one, so these need no space.
    @Test func truncatedObjectsRecoverToFullMember() {
        let script = Self.returned(2)
        for object in script.objects.dropFirst() { script.send(script.request([.truncate(size: 0)], on: object)) }
        for _ in 0..<2 { script.drain() }
        #expect(texts(script, 2).dropFirst().allSatisfy { $0 == "" }, script.summary)
        #expect(script.read(2) == "old")
    }

    /// The PG serves meanwhile, and the full target comes last. The other target must serve as soon as it is
    /// backfilled.
    @Test func backfilledMemberServesWhileAnotherIsFull() {
        let script = Script(osds: 5)
        for object in script.objects { script.write("old", on: object) }
        script.fillLog()
        script.host(4).isFull = true
        script.kill(1)
        script.place([0, 3, 4])
        script.drain()
        #expect(script.primary.phase == .active && script.placement.acting.contains(OSDID(3)), script.summary)
        #expect(texts(script, 3) == texts(script, 0))
        script.host(4).isFull = false
        script.drain()
        #expect(script.isClean && script.placement.acting == [OSDID(0), OSDID(3), OSDID(4)], script.summary)
    }

    /// A PG whose target is full releases its reservation for the OSD's other PGs.
    @Test func fullBackfillTargetDoesNotBlockOtherPGs() {
        let script = Script(osds: 5)
        let cluster = script.cluster, other = cluster.pgs[1]
        script.fillLog()
        guard let object = cluster.objects.first(where: { cluster.pool.group(ofHash: $0.hash) == other }) else {
            Issue.record("\(other) has no objects")
            return
        }
        for index in 0..<30 {
            var request = script.request([.writeFull(data: Bytes("\(index)"))], on: object)
            request.group = other
            script.send(request)
            script.drain()
        }
        script.host(3).isFull = true
        for osd: Int32 in [1, 2] { script.kill(osd) }
        script.place([0, 3])
        script.drain()
        #expect(script.primary.phase == .peered, script.summary)
        cluster.newEpoch { $0.raw[other] = [OSDID(0), OSDID(4)] }
        script.drain()
        #expect(cluster.phase(of: other) == .active && script.read(4, object) == "29")
    }

    /// A full member lacks an object according to its log. Another member needs backfill, which includes that object.
    @Test(arguments: [Int32(0), 2]) func fullMemberWithMissingObjectDoesNotBlockBackfill(full: Int32) {
        let script = Script(osds: 4)
        for object in script.objects { script.write("old", on: object) }
        script.fillLog()
        script.kill(full)
        script.drain()
        script.write("new")
        script.drain()
        script.host(full).isFull = true
        script.start(full)
        script.place([0, 2, 3])
        script.drain()
        #expect(script.member(full).missing.count == 1 && script.read(full) == "old", script.summary)
        #expect(script.placement.acting == [OSDID(0), OSDID(2), OSDID(3)], script.summary)
        script.host(full).isFull = false
        script.drain()
        #expect(script.isClean, script.summary)
        for osd: Int32 in [0, 2, 3] { #expect(script.read(osd) == "new") }
    }

    /// osd.2 has space briefly. It then refuses objects that were being pushed only to it when the backfill of osd.3
    /// reached them. osd.3 must still get them.
    @Test func intermittentSpaceDoesNotBlockBackfill() {
        let script = Script(osds: 4)
        script.cluster.sendsParts = true
        let objects = script.objects.sorted()
        script.fillLog()
        for object in objects { script.write("old", on: object) }
        script.drain()
        script.kill(2)
        script.drain()
        for object in objects { script.write("new", on: object) }
        script.drain()
        script.host(2).isFull = true
        script.start(2)
        script.place([0, 2, 3])
        // The first window is done. The scan of the second window from osd.3 has not arrived yet.
        script.drain { script.member(3).info.lastBackfill == .upTo(objects[1]) }
        script.held = [[3, 0]]
        script.drain()
        script.host(2).isFull = false
        script.drain { script.read(2, objects[0]) == "new" }
        script.holdsReads = true
        script.drain()
        script.held = []
        script.drain()
        #expect(script.host(0).reads.contains { $0.0 == objects[2] } && script.read(3, objects[2]) == nil)
        script.host(2).isFull = true
        script.holdsReads = false
        script.drain()
        #expect(script.member(3).info.isComplete && texts(script, 3) == texts(script, 0), script.summary)
        #expect(script.read(2, objects[2]) == "old" && !script.isClean, script.summary)
        script.host(2).isFull = false
        script.drain()
        #expect(script.isClean && texts(script, 2) == texts(script, 0), script.summary)
    }

    /// There is no space for client writes, but recovery may use the reserve, even if the full OSD is the primary.
    @Test(arguments: [Int32(0), 2]) func fullMemberRecoversIntoItsReserve(full: Int32) {
        let script = Self.returned(full, hasReserve: true)
        let read = script.send(script.request([.read(offset: 0, length: 3)], on: script.objects[1]))
        let write = script.write("more")
        script.drain()
        #expect(script.replies[read]?.outputs.first == Bytes("new"), script.summary)
        #expect(script.replies[write]?.outcome == .done(errno: 28), script.summary)
        #expect(script.isClean && texts(script, full) == expected(script), script.summary)
    }

    /// With two serving members, writes wait for an object that one of them lacks. An image's header has no data, so a
    /// full member accepts it. That does not imply space for other objects.
    @Test func objectWithoutDataRecoversToFullMember() {
        let script = Self.returned(2)
        let header = script.objects[1]
        #expect(script.errno([.truncate(size: 0)], on: header) == 0, script.summary)
        script.kill(1)
        script.drain()
        #expect(script.placement.acting == [OSDID(0), OSDID(2)] && script.primary.phase == .active, script.summary)
        #expect(script.errno([.watch(cookie: 1, timeoutMilliseconds: 30_000)], on: header) == 0, script.summary)
        let marker = ObjectOperation.setOmap(entries: [KeyValue(Bytes("removing"), Bytes("1"))])
        #expect(script.errno([.tryWhenFull, .assertExists, marker], on: header) == 0, script.summary)
        #expect(script.member(2).missing.count == script.objects.count - 1, script.summary)
    }

    /// A request that waits for an object must not make a full primary retry the pull endlessly.
    @Test func fullPrimaryPullsWhenSpaceIsFreed() {
        let script = Self.returned(0)
        guard script.placement.primary == OSDID(0) else {
            Issue.record("osd.0 does not lead: \(script.placement)")
            return
        }
        #expect(script.primary.statistics.state.contains(.recoveryTooFull), script.summary)
        let read = script.send(script.request([.read(offset: 0, length: 3)], on: script.objects[1]))
        script.drain()
        #expect(script.replies[read] == nil && texts(script, 0) == script.objects.map { _ in "old" }, script.summary)
        script.host(0).isFull = false
        script.drain()
        #expect(script.isClean && script.replies[read]?.outputs.first == Bytes("new"), script.summary)
        #expect(texts(script, 0) == expected(script))
    }

    /// The primary has no space for an object that only its backfill target has. The object must not be marked missing
    /// on that target.
    @Test func objectOnlyOnBackfillTargetIsPulledWhenSpaceIsFreed() {
        let script = Script()
        for object in script.objects { script.write("old", on: object) }
        script.drain()
        script.kill(0)
        script.drain()
        script.write("new")
        script.drain()
        script.host(0).isFull = true
        script.start(0)
        script.drain()
        script.kill(2)
        script.drain()
        // The writes fail for lack of space, but are still logged.
        script.fillLog()
        script.kill(1)
        script.drain()
        script.lose([1])
        script.start(2)
        script.drain()
        #expect(script.placement.primary == OSDID(0) && script.read(0) == "old", script.summary)
        #expect(script.member(2).info.isComplete && script.member(2).missing.isEmpty, script.summary)
        script.host(0).isFull = false
        script.drain()
        #expect(script.unfound.isEmpty && script.read(0) == "new" && script.read(2) == "new", script.summary)
    }

    /// A push is restarted when the member is full. Its parts must not be added to those of the first attempt.
    @Test func restartedPushDoesNotContinueEarlierAttempt() {
        let script = Script.withOlderCopy("old", under: Self.long)
        script.start(2)
        script.drain { script.read(2) != "old" && script.member(2).missing[script.objects[0]]?.have == .zero }
        #expect(script.read(2) != Self.long && !script.isClean, script.summary)
        script.host(2).isFull = true
        script.reset(0, 2)
        script.drain()
        #expect(!script.isClean && script.member(2).missing[script.objects[0]] != nil, script.summary)
        script.host(2).isFull = false
        script.drain()
        #expect(script.isClean && script.read(2) == Self.long, script.summary)
    }
}
