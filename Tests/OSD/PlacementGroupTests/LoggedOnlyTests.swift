import Conditions
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// Writes to objects that a member lacks. The member only logs them, so its acknowledgement never counts as a copy of
/// the data.
@Suite struct LoggedOnlyTests {
    /// A PG on `members`, in which the new members lack all objects. The first pushes have begun, and are stalled while
    /// `holdsReads` is set.
    private static func lacking(members: [Int32] = [0, 1, 3], minSize: UInt8? = nil) -> Script {
        let script = Script(osds: 5)
        script.cluster.minSize = minSize
        for object in script.objects { script.write("old", on: object) }
        script.drain()
        script.holdsReads = true
        script.place(members)
        script.drain()
        return script
    }

    /// An object that osd.3 lacks and that is not being pushed.
    private static func far(_ script: Script) -> ObjectID { script.objects.sorted()[script.objects.count - 1] }

    private func text(_ script: Script, _ object: ObjectID) -> Set<String?> {
        Set([Int32(0), 1, 3].map { script.read($0, object) })
    }

    @Test func writeIsAckedWhenEnoughMembersStoreItAndOthersLogIt() {
        let script = Self.lacking()
        let object = Self.far(script)
        #expect(script.primary.phase == .active && script.member(3).missing[object] != nil, script.summary)
        let write = script.write("new", on: object)
        script.drain()
        #expect(script.replies[write]?.outcome == .done(errno: 0), script.summary)
        #expect(script.read(0, object) == "new" && script.read(1, object) == "new" && script.read(3, object) == nil)
        #expect(script.member(3).missing[object]?.need == script.member(0).info.lastUpdate)
        #expect(script.member(3).info.lastUpdate == script.member(0).info.lastUpdate)
        // A write to an object that is being pushed waits.
        let waits = script.write("new", on: script.objects.sorted()[0])
        script.drain()
        #expect(script.replies[waits] == nil)
        script.holdsReads = false
        script.drain()
        #expect(script.isClean && script.replies[waits]?.outcome == .done(errno: 0), script.summary)
        #expect(text(script, object) == ["new"])
    }

    /// The info that osd.3 has stored.
    private func storedInfo(_ script: Script) throws -> PGInfo {
        var reader = ByteReader(try #require(script.host(3).store.durable.pgs[script.pg]?[Bytes("i")]))
        return try PGInfo(from: &reader)
    }

    /// A snapshot trim is such a write: it removes a clone, and changes the head.
    @Test func writeThatReplacesOneMissingObjectWithAnotherStoresTheCount() throws {
        let script = Self.lacking()
        let (removed, member) = (Self.far(script), script.member(3))
        let (count, last) = (member.missing.count, member.info.lastUpdate.counter)
        let request = RequestID(client: 9, number: 1)
        func entry(_ kind: LogEntry.Kind, _ object: ObjectID, _ number: UInt64) -> LogEntry {
            let version = Version(epoch: member.intervals.current.first, counter: last + number)
            return LogEntry(kind: kind, object: object, version: version, prior: .zero, request: request)
        }
        let entries = [entry(.delete, removed, 1), entry(.modify, removed.at(SnapID(1)), 2)]
        let body = PGMessage.Body.replicateTogether(entries: entries, operations: Transaction([]), trimTo: .zero)
        script.host(3).receive(
            PGMessage(group: script.pg, interval: member.intervals.current.first, body: body), from: OSDID(0))
        script.kill(3)
        #expect(member.missing[removed] == nil && member.missing.count == count, script.summary)
        #expect(try storedInfo(script).missingCount == UInt32(count))
    }

    /// Release 0.10 could store a count that was too low.
    @Test func copyWithAWrongCountOfMissingObjectsStartsAndRecovers() throws {
        let script = Self.lacking()
        var info = try storedInfo(script)
        info.missingCount -= 1
        let entry = KeyValue(Bytes("i"), .encoding { info.encode(into: &$0) })
        script.host(3).store.submit(Transaction([.setPGKeys(script.pg, entries: [entry])]), for: script.member(3).slot)
        script.kill(3)
        #expect(try storedInfo(script).missingCount == info.missingCount)
        script.holdsReads = false
        script.start(3)
        script.drain()
        #expect(script.isClean && text(script, Self.far(script)) == ["old"], script.summary)
    }

    /// With `min_size` 1, the acknowledgement would depend on the primary's disk alone. So the write waits for
    /// recovery.
    @Test func writeToSingleCopyWaitsEvenWithMinSizeOne() {
        let script = Self.lacking(members: [0, 3, 4], minSize: 1)
        #expect(script.primary.intervals.current.minSize == 1)
        let object = Self.far(script)
        #expect(script.primary.phase == .active, script.summary)
        #expect(script.member(3).missing[object] != nil && script.member(4).missing[object] != nil, script.summary)
        let write = script.write("new", on: object)
        script.drain()
        #expect(script.replies[write] == nil && script.read(0, object) == "old")
        script.holdsReads = false
        script.drain()
        #expect(script.isClean && script.replies[write]?.outcome == .done(errno: 0), script.summary)
        for osd in [Int32(0), 3, 4] { #expect(script.read(osd, object) == "new") }
    }

    /// No member may get the bare entry before all holders have the data, because its log would be the newest.
    @Test(arguments: [false, true]) func logOnlyEntryIsWithheldUntilDataIsDurable(losesPrimary: Bool) {
        let script = Self.lacking()
        let object = Self.far(script)
        script.slowDisks = [0, 1]
        let write = script.write("new", on: object)
        script.drain()
        #expect(script.replies[write] == nil)
        script.kill(0, keeping: 0)
        if !losesPrimary { script.kill(1, keeping: 0) }
        script.slowDisks = []
        script.holdsReads = false
        script.drain()
        if !losesPrimary {
            script.start(0)
            script.start(1)
        }
        script.place(losesPrimary ? [1, 3, 4] : [0, 1, 3])
        script.drain()
        #expect(script.isClean, script.summary)
        #expect(script.replies[write] == nil)
        // Either value is correct, because the write was never acknowledged. But the object must exist.
        let found = Set((losesPrimary ? [Int32(1), 3, 4] : [0, 1, 3]).map { script.read($0, object) })
        #expect(found == ["old"] || found == ["new"], "\(found)")
    }

    /// osd.3 is backfilled up to the object at index `last`. It lacks one of these objects, because it was briefly
    /// full.
    private static func backfillingFullTarget(beyond last: Int) -> (script: Script, object: ObjectID) {
        let script = Script(osds: 4)
        let objects = script.objects.sorted()
        for object in objects { script.write("old", on: object) }
        script.fillLog()
        script.place([0, 1, 3])
        script.drain { script.member(3).info.lastBackfill == .upTo(objects[last]) }
        script.kill(3)
        script.drain()
        script.write("new", on: objects[1])
        script.drain()
        script.host(3).isFull = true
        script.start(3)
        script.drain {
            let state = script.primary.statistics.state
            return script.primary.phase == .active && state.contains([.backfillWait, .recoveryTooFull])
        }
        script.host(3).isFull = false
        script.beat()
        #expect(script.member(3).missing[objects[1]] != nil && !script.member(3).info.isComplete, script.summary)
        return (script, objects[1])
    }

    /// A member is not complete until the writes that it has only logged are durable on others.
    @Test(arguments: [false, true]) func backfillDoesNotEndBeforeDataIsDurable(crashes: Bool) {
        let (script, object) = Self.backfillingFullTarget(beyond: 2)
        script.slowDisks = [0, 1, 2]
        script.write("newest", on: object)
        script.drain()
        #expect(script.member(3).info.lastUpdate == script.member(0).info.lastUpdate, script.summary)
        #expect(script.read(3, script.objects.sorted()[5]) != nil && !script.member(3).info.isComplete, script.summary)
        if crashes { for osd: Int32 in [0, 1, 2] { script.kill(osd, keeping: 0) } }
        script.slowDisks = []
        if crashes { for osd: Int32 in [0, 1, 2] { script.start(osd) } }
        script.drain()
        #expect(script.isClean && text(script, object) == [crashes ? "new" : "newest"], script.summary)
    }

    /// While a member stores that it is complete, it gets no entries whose data is not durable yet.
    @Test func writeWaitsForEndOfBackfill() {
        let (script, object) = Self.backfillingFullTarget(beyond: 5)
        script.monitorsReply = false
        script.drain { script.member(3).info.isComplete }
        #expect(script.member(3).missing[object] != nil, script.summary)
        script.slowDisks = [0, 1, 2]
        script.write("newest", on: object)
        script.drain()
        #expect(script.member(3).info.lastUpdate < script.member(0).info.lastUpdate, script.summary)
        (script.slowDisks, script.monitorsReply) = ([], true)
        script.drain()
        #expect(script.isClean && text(script, object) == ["newest"], script.summary)
    }

    /// An acknowledged write survives the loss of any holder but one, including the primary.
    @Test(arguments: [Int32(0), 1]) func acknowledgedWriteSurvivesLossOfHolder(lost: Int32) {
        let script = Self.lacking()
        let object = Self.far(script)
        let write = script.write("new", on: object)
        script.drain { script.replies[write] != nil }
        script.kill(lost, keeping: 0)
        script.holdsReads = false
        script.place(lost == 0 ? [3, 1, 4] : [0, 3, 4])
        script.drain()
        #expect(script.isClean, script.summary)
        for osd in lost == 0 ? [Int32(1), 3, 4] : [0, 3, 4] { #expect(script.read(osd, object) == "new") }
    }

    /// While the holders are down, neither the log entry nor an older version is served as the object.
    @Test func objectIsUnfoundUntilHolderReturns() {
        let script = Self.lacking()
        let object = Self.far(script)
        let write = script.write("new", on: object)
        script.drain { script.replies[write] != nil }
        script.kill(0)
        script.kill(1)
        script.holdsReads = false
        script.place([3, 4])
        script.drain()
        let read = script.send(script.request([.read(offset: 0, length: 8)], on: object))
        let late = script.write("late", on: object)
        script.drain()
        #expect(script.replies[read] == nil && script.replies[late] == nil, script.summary)
        #expect(script.read(3, object) == nil && script.read(4, object) == nil)
        script.start(1)
        script.drain()
        script.place([3, 4, 1])
        script.drain()
        #expect(script.isClean, script.summary)
        for osd in [Int32(1), 3, 4] { #expect(script.read(osd, object) == "late", script.summary) }
    }

    /// The holders have unacknowledged newer versions. The PG must not start a new history while they are down: their
    /// logs would become divergent, and the only copies would be discarded.
    @Test(arguments: [[Int32(1)], [0, 1]]) func pgDoesNotActivateWithoutHolder(back: [Int32]) {
        let (script, object) = Self.withoutHolders()
        script.holdsReads = false
        script.place([3, 4])
        script.drain()
        #expect(script.primary.phase == .peered, script.summary)
        #expect(script.primary.statistics.waitingFor == [OSDID(0), OSDID(1)])
        for osd in back { script.start(osd) }
        script.drain()
        #expect(script.primary.phase == .active, script.summary)
        expectNewest(of: object, on: [3, 4, 1], script)
    }

    /// If the holders' disks are lost, there is nothing to wait for. The PG serves what it has.
    @Test func lostHoldersAreNotAwaited() {
        let script = Self.lacking()
        let object = Self.far(script)
        script.write("acknowledged", on: object)
        script.drain()
        script.kill(0)
        script.kill(1)
        script.holdsReads = false
        script.place([3, 4])
        script.drain()
        #expect(script.primary.phase == .peered, script.summary)
        for osd in [OSDID(0), OSDID(1)] {
            for host in script.cluster.hosts where host.isRunning { host.pgs[0].forgetWitness(osd) }
        }
        script.cluster.newEpoch { _ in }
        let other = ObjectID(pool: object.pool, hash: object.hash, name: ObjectName("fresh"))
        let write = script.write("new", on: other), waits = script.write("new", on: object)
        script.drain()
        #expect(script.primary.phase == .active && script.replies[write] != nil, script.summary)
        #expect(script.replies[waits] == nil)
    }

    /// One holder's disk is lost. The other holder may still have a newer write.
    @Test func absentHolderIsAwaitedWhenOtherHolderIsLost() {
        let (script, object) = Self.withoutHolders()
        script.holdsReads = false
        script.place([3, 4])
        script.drain()
        for host in script.cluster.hosts where host.isRunning { host.pgs[0].forgetWitness(OSDID(0)) }
        script.cluster.newEpoch { _ in }
        script.drain()
        #expect(script.primary.phase == .peered && script.primary.statistics.waitingFor == [OSDID(1)], script.summary)
        script.start(1)
        script.drain()
        expectNewest(of: object, on: [3, 4, 1], script)
    }

    /// A bad copy does not replace a holder that is down, and is not accepted while that holder may return.
    @Test func holderIsAwaitedWhenTheOtherCopyIsBad() {
        let (script, object) = Self.withoutHolders(newestOn: [0])
        script.holdsReads = false
        script.host(1).damaged = [object]
        script.start(1)
        script.place([1, 3])
        script.drain()
        script.cluster.newEpoch { _ in }
        script.drain()
        #expect(script.primary.phase == .peered && script.primary.statistics.waitingFor == [OSDID(0)], script.summary)
        script.start(0)
        script.drain()
        expectNewest(of: object, on: [1, 3, 0], script)
    }

    /// The returning OSD is in neither the up nor the acting set. Its copy turns out to be bad only when it is pulled.
    @Test func strayWithBadCopyIsNoHolder() {
        let (script, object) = Self.withoutHolders(newestOn: [0])
        script.holdsReads = false
        script.place([3, 4, 2])
        script.drain()
        #expect(script.primary.phase == .peered, script.summary)
        script.host(1).damaged = [object]
        script.start(1)
        script.drain()
        #expect(script.primary.phase == .peered && script.primary.statistics.waitingFor == [OSDID(0)], script.summary)
        script.start(0)
        script.drain()
        expectNewest(of: object, on: [3, 4, 2], script)
    }

    /// No epoch follows the one that marks the holder up, so the PG must notice it by itself.
    @Test func holderThatReturnsDuringPeeringIsQueried() {
        let (script, object) = Self.withoutHolders()
        script.monitorsReply = false
        script.place([3, 4, 2])
        script.drain()
        #expect(script.primary.phase == .waitingUpThru, script.summary)
        script.start(1)
        script.drain()
        script.monitorsReply = true
        script.drain { script.primary.intervals.current.mayHaveServed }
        script.monitorsReply = false
        script.drain()
        #expect(script.primary.phase == .peered && script.primary.statistics.waitingFor == [OSDID(0)], script.summary)
        (script.holdsReads, script.monitorsReply) = (false, true)
        script.drain()
        #expect(script.primary.phase == .active, script.summary)
        expectNewest(of: object, on: [3, 4, 2], script)
    }

    /// An object with a single holder is never written. So the others serve without that holder, and only its objects
    /// wait.
    @Test func pgServesWithoutSoleHolderOfObject() {
        let script = Script(osds: 4)
        script.cluster.minSize = 1
        for object in script.objects { script.write("old", on: object) }
        script.drain()
        script.kill(1)
        script.kill(2)
        script.holdsReads = true
        script.place([0, 3])
        script.drain()
        let object = Self.far(script)
        #expect(script.primary.phase == .active && script.member(3).missing[object] != nil, script.summary)
        script.kill(0)
        script.holdsReads = false
        script.place([3])
        script.drain()
        #expect(script.primary.phase == .active, script.summary)
        let fresh = ObjectID(pool: object.pool, hash: object.hash, name: ObjectName("fresh"))
        let write = script.write("new", on: fresh), waits = script.write("new", on: object)
        script.drain()
        #expect(script.replies[write] != nil && script.replies[waits] == nil, script.summary)
    }

    /// The PG after a crash of osd.0 and osd.1. They have an acknowledged write that osd.3 has only logged. The disks
    /// of `newest` also have a later write that osd.3 never received.
    private static func withoutHolders(newestOn newest: Set<Int32> = [0, 1]) -> (Script, ObjectID) {
        let script = lacking()
        let object = far(script)
        let write = script.write("acknowledged", on: object)
        script.drain { script.replies[write] != nil }
        script.held = [[0, 3], [3, 0]]
        script.slowDisks = Set([0, 1]).subtracting(newest)
        script.write("on top", on: object)
        script.drain()
        for osd in [Int32(0), 1] {
            #expect(script.read(osd, object) == (newest.contains(osd) ? "on top" : "acknowledged"))
        }
        #expect(script.member(3).info.lastUpdate < script.member(1).info.lastUpdate)
        for osd in [Int32(0), 1] { script.kill(osd, keeping: 0) }
        (script.held, script.slowDisks) = ([], [])
        return (script, object)
    }

    /// Makes these OSDs the members, and checks that nothing is lost.
    private func expectNewest(of object: ObjectID, on osds: [Int32], _ script: Script) {
        script.place(osds)
        script.drain()
        #expect(script.isClean, script.summary)
        for osd in osds { #expect(script.read(osd, object) == "on top", script.summary) }
    }

    /// If fewer than `min_size` members have the object, a write waits until enough have it.
    @Test func writeWithTooFewHoldersWaits() {
        let script = Self.lacking()
        let object = Self.far(script)
        script.kill(2)
        script.kill(1)
        script.drain()
        #expect(script.placement.acting == [OSDID(0), OSDID(3)] && script.primary.phase == .active, script.summary)
        let write = script.write("new", on: object)
        script.drain()
        #expect(script.replies[write] == nil && script.read(0, object) == "old")
        script.holdsReads = false
        script.drain()
        #expect(script.replies[write]?.outcome == .done(errno: 0) && script.read(3, object) == "new", script.summary)
    }

    /// The removal of the member's last missing object is still withheld when there is nothing left to push.
    @Test func withheldRemovalDelaysEndOfRecovery() {
        let script = Self.lacking()
        let object = Self.far(script)
        script.slowDisks = [1]
        let removal = script.send(script.request([.remove], on: object))
        script.drain()
        script.holdsReads = false
        script.drain()
        #expect(script.replies[removal] == nil && !script.isClean, script.summary)
        script.slowDisks = []
        script.drain()
        #expect(script.replies[removal]?.outcome == .done(errno: 0) && script.isClean, script.summary)
        #expect(text(script, object) == [nil])
    }

    /// A member with an older copy of an unreadable object is backfilled without it. A session reset loses both the
    /// notice that the object is missing and its removal. The member must not keep its old copy as current.
    @Test func removalDeletesStaleCopyBeyondBackfillPosition() {
        let script = Script(osds: 4)
        script.fill()
        script.place([0, 1, 3])
        script.drain()
        script.kill(3)
        script.drain()
        let object = script.objects[1]
        script.write("newer", on: object)
        script.fillLog()
        for osd: Int32 in [0, 1] { script.host(osd).store.rot(object, .data) }
        script.start(3)
        script.drain { script.primary.statistics.state.contains(.recoveryUnfound) }
        script.held = [[0, 3]]
        _ = script.giveUp(.delete)
        #expect(script.member(3).missing.isEmpty && script.read(3, object) != nil, script.summary)
        #expect(script.read(0, object) == nil, script.summary)
        script.reset(0, 3)
        script.held = []
        script.drain()
        script.tick()
        #expect(script.isClean && script.read(3, object) == nil, script.summary)
        script.expectEqual([0, 1, 3])
    }

    // MARK: Objects being pushed

    /// Like `missing`, with an object of several parts that is being pushed to osd.3. Its first part is being read.
    private static func sending() -> (script: Script, big: ObjectID) {
        let script = Script(osds: 5)
        let big = script.objects.sorted()[0]
        for object in script.objects { script.write("old", on: object) }
        let data = Bytes((0..<Int(2.5 * Double(PGLimits.partSize))).map { UInt8($0 % 251) })
        script.send(script.request([.writeFull(data: data), .setAttribute(name: "a", value: Bytes("1"))], on: big))
        script.drain()
        script.holdsReads = true
        script.place([0, 1, 3])
        script.drain()
        return (script, big)
    }

    /// Completes up to `count` reads.
    private func read(_ count: Int, _ script: Script) {
        for _ in 0..<count {
            guard !script.host(0).reads.isEmpty else { return }
            script.host(0).completeRead(at: 0)
            script.drain()
        }
    }

    private func allCopiesMatch(_ script: Script, _ object: ObjectID) -> Bool {
        let first = script.host(0).store.durable.objects[object]
        return [Int32(1), 3].allSatisfy { script.host($0).store.durable.objects[object] == first }
    }

    @Test func objectIsWritableDuringPush() {
        let (script, big) = Self.sending()
        let part = UInt64(PGLimits.partSize)
        // Write inside the range being read, across its end and beyond it. Zero a range too, because pushes omit zeros.
        let writes = [0, part - 2, part + 7, 2 * part + 9].map { offset in
            script.send(script.request([.write(offset: offset, data: Bytes("new"))], on: big))
        }
        script.drain()
        for number in writes { #expect(script.replies[number]?.outcome == .done(errno: 0), script.summary) }
        read(script.host(0).reads.count, script)
        let later = [
            script.send(script.request([.write(offset: 100, data: Bytes("newer"))], on: big)),
            script.send(script.request([.zero(offset: 4096, length: 8192)], on: big)),
            script.send(script.request([.write(offset: 3 * part, data: Bytes("longer"))], on: big)),
        ]
        script.drain()
        for number in later { #expect(script.replies[number]?.outcome == .done(errno: 0), script.summary) }
        script.holdsReads = false
        script.drain()
        #expect(script.isClean && allCopiesMatch(script, big), script.summary)
        #expect(script.host(3).store.durable.objects[big]?.data.count == Int(3 * part) + 6)
        #expect(script.cluster.branches[.writtenWhileSent, default: 0] > 0)
    }

    /// A write that changes more than data waits until the member has the object.
    @Test(
        .whenOptimised,
        arguments: [
            ObjectOperation.remove, .truncate(size: 5), .setAttribute(name: "a", value: Bytes("2")),
            .setOmap(entries: [KeyValue(Bytes("k"), Bytes("v"))]), .writeFull(data: Bytes("x")),
        ])
    func metadataChangeWaitsForPush(step: ObjectOperation) {
        let (script, big) = Self.sending()
        read(script.host(0).reads.count, script)
        script.send(script.request([.write(offset: 1, data: Bytes("new"))], on: big))
        let write = script.send(script.request([step], on: big))
        script.drain()
        #expect(script.replies[write] == nil, script.summary)
        script.holdsReads = false
        script.drain()
        #expect(script.replies[write]?.outcome == .done(errno: 0), script.summary)
        #expect(script.isClean && allCopiesMatch(script, big), script.summary)
    }

    /// Too many changed extents are merged and resent as one.
    @Test func manyChangedExtentsAreResent() {
        let (script, big) = Self.sending()
        read(script.host(0).reads.count, script)
        for place in 0..<100 {
            script.send(
                script.request([.write(offset: UInt64(place * 5000 + 8000), data: Bytes("n\(place)"))], on: big))
        }
        script.drain()
        script.holdsReads = false
        script.drain()
        #expect(script.isClean && allCopiesMatch(script, big), script.summary)
    }

    @Test(.whenOptimised, arguments: 0..<5) func pushRestartsAfterSessionReset(reads: Int) {
        let (script, big) = Self.sending()
        for turn in 0..<reads {
            script.send(script.request([.write(offset: UInt64(turn * 3000), data: Bytes("new"))], on: big))
            read(script.host(0).reads.count, script)
        }
        script.reset(0, 3)
        script.send(script.request([.write(offset: 77, data: Bytes("newest"))], on: big))
        script.drain()
        script.holdsReads = false
        script.drain()
        #expect(script.isClean && allCopiesMatch(script, big), script.summary)
    }

    /// An acknowledgement of a push from before the session reset does not apply to the restarted push. A partial
    /// object left by the restarted push is known to be partial.
    @Test(arguments: [false, true]) func staleAcknowledgementDoesNotCompleteNewPush(crashes: Bool) {
        let (script, big) = Self.sending()
        script.holdsReads = false
        script.drain { !script.primary.hasPushesInProgress(of: big) }
        script.slowDisks = [3]
        script.drain()
        script.holdsReads = true
        script.reset(0, 3)
        script.drain()
        script.slowDisks = []
        script.drain()
        read(script.host(0).reads.count, script)
        let write = script.send(script.request([.write(offset: 5, data: Bytes("after"))], on: big))
        script.drain()
        if crashes {
            script.kill(3)
            script.drain()
            script.start(3)
        }
        script.holdsReads = false
        script.drain()
        // With a new interval the client has to send it again.
        #expect(crashes || script.replies[write]?.outcome == .done(errno: 0), script.summary)
        #expect(script.isClean && allCopiesMatch(script, big), script.summary)
    }

    /// Entries after a withheld entry are withheld too, even across a session reset.
    @Test(arguments: [false, true]) func withheldEntriesKeepTheirOrder(resets: Bool) {
        let script = Self.lacking()
        let far = Self.far(script)
        let fresh = ObjectID(pool: far.pool, hash: far.hash, name: ObjectName("fresh"))
        script.slowDisks = [1]
        let first = script.write("new", on: far)
        let second = script.write("made", on: fresh)
        script.drain()
        let before = script.member(3).info.lastUpdate
        if resets {
            script.reset(0, 3)
            script.drain()
        }
        #expect(script.member(3).info.lastUpdate == before && before < script.member(0).info.lastUpdate)
        script.slowDisks = []
        script.drain()
        #expect(script.replies[first] != nil && script.replies[second] != nil, script.summary)
        #expect(script.read(3, far) == nil && script.read(3, fresh) == "made")
        #expect(script.member(3).info.lastUpdate == script.member(0).info.lastUpdate)
        script.holdsReads = false
        script.drain()
        #expect(script.isClean && text(script, far) == ["new"] && text(script, fresh) == ["made"], script.summary)
    }

    /// A member that lacks an object still takes part in its removal and recreation.
    @Test func missingObjectIsRemovedAndRecreated() {
        let script = Self.lacking()
        let far = Self.far(script)
        script.write("new", on: far)
        script.send(script.request([.setOmap(entries: [KeyValue(Bytes("k"), Bytes("v"))])], on: far))
        script.drain()
        let removal = script.send(script.request([.remove], on: far))
        script.drain()
        #expect(script.replies[removal]?.outcome == .done(errno: 0) && script.member(3).missing[far] == nil)
        script.write("again", on: far)
        script.drain()
        #expect(text(script, far) == ["again"], script.summary)
        script.holdsReads = false
        script.drain()
        #expect(script.isClean && allCopiesMatch(script, far), script.summary)
    }
}
