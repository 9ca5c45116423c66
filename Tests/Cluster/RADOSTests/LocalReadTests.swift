import Protocol
import RADOS
import Testing
import Wire

/// Which reads go to the replica on the client's host. osd.1 is the primary, and osd.3 is local.
@Suite struct LocalReadTests {
    private let story = Story()
    private let read: [ObjectOperation] = [.read(offset: 0, length: 4096)]
    private let write: [ObjectOperation] = [.write(offset: 0, data: Bytes("x"))]

    init() { story.objecter.localOSDs = [OSDID(3), OSDID(7)] }

    @Test func onlySingleReadsGoToTheReplica() {
        story.submit("a", read)
        story.submit("b", read + [.stat])
        story.submit("c", write)
        story.objecter.submit(
            read, on: ObjectName("d"), in: story.slot, scope: SnapshotScope(snap: SnapID(4), context: .none),
            token: RequestToken(owner: 0, value: 4))
        story.reply(1, from: 3)
        #expect(
            story.lines == [
                "1 → osd.3 @1 replica", "2 → osd.1 @1", "3 → osd.1 @1", "4 → osd.3 @1 replica", "done 1: 0",
            ])
    }

    @Test func onlyTheCallForOwnBlocksCountsAsARead() {
        for _ in 0..<2 { story.submit("a", [BlockOwnership.get] + read) }
        #expect(story.lines == ["1 → osd.3 @1 replica", "2 → osd.3 @1 replica"])
        story.lines = []
        story.submit("a", [.call(ClassCall("other", "get", input: .empty, changes: false))] + read)
        #expect(story.lines == ["1 → osd.1 @1", "2 → osd.1 @1", "3 → osd.1 @1"])
    }

    @Test func replicaAnswersForAnAbsentObject() {
        story.submit("a", read)
        story.reply(1, from: 3, errno: Errno.noEntry)
        #expect(story.lines == ["1 → osd.3 @1 replica", "done 1: 2"])
    }

    @Test(
        arguments: [([], [3, 7], "osd.3 @1 replica"), ([], [1, 3], "osd.1 @1"), ([3], [1, 3], "osd.3 @1 replica")]
            as [([Int32], [Int32], String)])
    func readPrefersOwnHostThenOwnRoom(host: [Int32], room: [Int32], target: String) {
        (story.objecter.localOSDs, story.objecter.roomOSDs) = (host.map { OSDID($0) }, Set(room.map { OSDID($0) }))
        story.submit("a", read)
        #expect(story.lines == ["1 → \(target)"])
    }

    @Test func localPrimaryIsPreferred() {
        story.objecter.localOSDs = [OSDID(3), OSDID(1)]
        story.submit("a", read)
        #expect(story.lines == ["1 → osd.1 @1"])
    }

    @Test(arguments: [Errno.tryAgain, Errno.stale, Errno.inputOutput, Errno.blocklisted])
    func replicaErrorRedirectsReadToPrimary(errno: Int32) {
        story.submit("a", read)
        story.reply(1, from: 3, errno: errno)
        story.reply(1, from: 1)
        #expect(story.lines == ["1 → osd.3 @1 replica", "1 → osd.1 @1", "done 1: 0"])
    }

    @Test func replicaWithAnotherMapDoesNotDelayTheRead() {
        story.submit("a", read)
        story.misdirect(1, from: 3, epoch: 9)
        #expect(story.lines == ["1 → osd.3 @1 replica", "1 → osd.1 @1"])
    }

    @Test func readAfterAWriteInFlightGoesToThePrimary() {
        story.submit("a", write)
        story.submit("a", read)
        story.submit("b", read)
        #expect(story.lines == ["1 → osd.1 @1", "2 → osd.1 @1", "3 → osd.3 @1 replica"])
    }

    @Test func writeMovesEarlierReadsOfItsObjectToThePrimary() {
        for name in ["a", "b", "a"] { story.submit(name, read) }
        story.lines = []
        story.submit("a", write)
        // The replica's answer may show the write.
        story.reply(1, from: 3)
        #expect(story.lines == ["1 → osd.1 @1", "3 → osd.1 @1", "4 → osd.1 @1"])
    }

    @Test func writeRedirectsEvenLastReplicaReadToPrimary() {
        for number in 1...100 { story.submit("\(number)", read) }
        let last = story.lines.count { $0.hasSuffix("replica") }
        #expect((2..<100).contains(last))
        story.lines = []
        story.submit("\(last)", write)
        #expect(story.lines == ["\(last) → osd.1 @1", "101 → osd.1 @1"])
    }

    @Test func lostSessionOrNewIntervalSendsReadsToThePrimary() {
        story.submit("a", read)
        story.objecter.sessionReset(with: OSDID(3))
        story.submit("b", read)
        story.map { $0.acting[0] = [OSDID(2), OSDID(3)] }
        #expect(
            story.lines == [
                "1 → osd.3 @1 replica", "1 → osd.1 @1", "2 → osd.3 @1 replica", "1 → osd.2 @2", "2 → osd.2 @2",
            ])
    }
}
