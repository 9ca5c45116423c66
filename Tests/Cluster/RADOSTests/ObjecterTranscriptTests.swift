import ClientTestSupport
import ClusterMap
import Protocol
import RADOS
import Testing
import Wire

/// Feeds the objecter a sequence of events, and checks its output line by line.
@Suite struct ObjecterTranscriptTests {
    @Test func requestGoesToPrimaryAndCompletesByToken() {
        let story = Story()
        story.submit("a")
        story.reply(1, from: 1)
        #expect(story.lines == ["1 → osd.1 @1", "done 1: 0"])
    }

    @Test func requestWaitsWhilePGHasNoPrimary() {
        let story = Story()
        story.map { $0.acting[0] = [] }
        story.submit("a")
        story.submit("b")
        story.map { $0.acting[0] = [OSDID(2)] }
        #expect(story.lines == ["1 → osd.2 @3", "2 → osd.2 @3"])
    }

    /// Withdrawing a request frees its slot for another.
    @Test func withdrawnRequestsFreeCapacity() {
        let story = Story()
        let limit = ClientLimits.requestsInFlight
        story.map { $0.acting[0] = [] }
        for number in 0..<limit + 2 { story.submit("\(number)") }
        #expect(story.objecter.inFlight == limit)
        // Withdraws the oldest request, which a queued one replaces, and the newest, which is still queued.
        for number in [1, limit + 2] { story.objecter.withdraw(RequestToken(owner: 0, value: UInt64(number))) }
        #expect(story.objecter.inFlight == limit && !story.objecter.hasCapacity(in: story.slot))
        story.objecter.withdraw(RequestToken(owner: 0, value: 2))
        #expect(story.objecter.inFlight == limit - 1 && story.objecter.hasCapacity(in: story.slot))
        story.map { $0.acting[0] = [OSDID(2)] }
        #expect(story.lines.count == limit - 1 && story.lines.first == "3 → osd.2 @3")
    }

    @Test func newIntervalResendsOldestFirstWithSameRequestIDs() {
        let story = Story()
        story.submit("a")
        story.submit("b")
        story.map { $0.acting[0] = [OSDID(2), OSDID(1)] }
        // The old primary's answer no longer counts, the new one's does.
        story.reply(1, from: 1)
        story.reply(1, from: 2)
        #expect(
            story.lines == ["1 → osd.1 @1", "2 → osd.1 @1", "1 → osd.2 @2", "2 → osd.2 @2", "done 1: 0"])
    }

    @Test func mapWithoutPGChangeResendsNothing() {
        let story = Story()
        story.submit("a")
        story.map { $0.pools[PoolID(2)] = nil }
        #expect(story.lines == ["1 → osd.1 @1"])
    }

    @Test func watchersRenewWhenTheirPrimaryMayHaveForgottenThem() {
        let story = Story()
        for cookie in [8, 7] as [UInt64] { story.objecter.follow(cookie: cookie, on: ObjectName("a"), in: story.slot) }
        story.map { $0.pools[PoolID(2)] = nil }
        #expect(story.lines.isEmpty, "a map that leaves the object where it was is no reason")
        story.objecter.sessionReset(with: OSDID(2))
        #expect(story.lines.isEmpty, "nor is a member that is not the primary")
        story.map { $0.acting[0] = [OSDID(2), OSDID(1)] }
        story.objecter.unfollow(cookie: 8)
        story.objecter.sessionReset(with: OSDID(2))
        story.map(epochs: 2) { _ in }
        story.map { $0.pools = [:] }
        #expect(story.lines == ["renew 7", "renew 8", "renew 7", "renew 7", "renew 7"])
    }

    @Test func watchersRenewWhenPGCountChanges() {
        let story = Story()
        story.objecter.follow(cookie: 7, on: ObjectName("a"), in: story.slot)
        for groups: UInt32 in [2, 1] {
            story.map { map in
                map.pools[PoolID(1)] = MemoryMap.pool(groups: groups)
                map.acting[1] = [OSDID(1), OSDID(2), OSDID(3)]
            }
        }
        #expect(story.lines == ["renew 7", "renew 7"], "the same OSDs serve, and know no watcher any more")
    }

    @Test func replicaRestartStartsNewInterval() {
        let story = Story()
        story.submit("a")
        story.map { $0.upFrom[OSDID(2)] = $0.epoch }
        #expect(story.lines == ["1 → osd.1 @1", "1 → osd.1 @2"])
    }

    @Test func gapInMapsResendsEverything() {
        let story = Story()
        story.submit("a")
        story.map(epochs: 3) { _ in }
        #expect(story.lines == ["1 → osd.1 @1", "1 → osd.1 @4"])
    }

    /// A blocklisted client fails all requests, however it learns of the entry, and even after the entry expires.
    @Test(arguments: [false, true]) func fencedClientFailsAllRequestsPermanently(isFencedByMap: Bool) {
        let story = Story()
        for name in ["a", "b"] { story.submit(name) }
        if isFencedByMap {
            story.map { $0.blocklist = [1] }
        } else {
            story.reply(2, from: 1, errno: 108)
        }
        story.submit("c")
        // A request in flight may still get a reply, which is ignored.
        story.reply(1, from: 1)
        story.map { $0.blocklist = [] }
        story.submit("d")
        #expect(story.objecter.isFenced && story.objecter.inFlight == 0)
        #expect(
            story.lines == [
                "1 → osd.1 @1", "2 → osd.1 @1", "done 1: 108", "done 2: 108", "done 3: 108", "done 4: 108",
            ])
    }

    /// One of several client instances on a connection is fenced, by map or by reply. The others continue, even on the
    /// same object.
    @Test(arguments: [false, true]) func fencingAffectsOnlyOneInstance(isFencedByMap: Bool) {
        let story = Story()
        story.submit("a", as: 7)
        story.submit("a", as: 8)
        story.submit("a")
        if isFencedByMap { story.map { $0.blocklist = [7] } } else { story.reply(1, from: 1, errno: 108) }
        story.submit("b", as: 7)
        story.submit("b", as: 8)
        for number: UInt64 in [2, 3, 4] { story.reply(number, from: 1) }
        #expect(!story.objecter.isFenced)
        #expect(story.instances == [7, 8, 1, 8])
        #expect(
            story.lines.filter { $0.hasPrefix("done") } == [
                "done 1: 108", "done 4: 108", "done 2: 0", "done 3: 0", "done 5: 0",
            ])
    }

    @Test func otherClientsBlocklistEntryIsIgnored() {
        let story = Story()
        story.submit("a")
        story.map { $0.blocklist = [2] }
        story.reply(1, from: 1)
        #expect(story.lines == ["1 → osd.1 @1", "done 1: 0"])
    }

    @Test func sessionResetResendsInOrder() {
        let story = Story()
        story.submit("a")
        story.submit("b")
        story.objecter.sessionReset(with: OSDID(2))
        story.objecter.sessionReset(with: OSDID(1))
        #expect(story.lines == ["1 → osd.1 @1", "2 → osd.1 @1", "1 → osd.1 @1", "2 → osd.1 @1"])
    }

    @Test func misdirectedRequestWaitsForMapAndBlocksLaterOnes() {
        let story = Story()
        story.submit("a")
        story.misdirect(1, from: 1, epoch: 3)
        story.submit("a")
        story.map { _ in }
        story.map { $0.acting[0] = [OSDID(3)] }
        #expect(story.lines == ["1 → osd.1 @1", "want map 3", "1 → osd.3 @3", "2 → osd.3 @3"])
    }

    @Test func misdirectedRequestIsResentIfMapHasArrived() {
        let story = Story()
        story.submit("a")
        story.map { _ in }
        story.misdirect(1, from: 1, epoch: 2)
        // The reply to the first copy arrives after the second was sent, and is ignored.
        story.misdirect(1, from: 1, epoch: 2)
        #expect(story.lines == ["1 → osd.1 @1", "1 → osd.1 @2"])
    }

    @Test func requestsToBusyOSDAreRetriedInOrder() {
        let story = Story()
        story.submit("a")
        story.submit("a")
        story.reply(1, from: 1, errno: Errno.tryAgain)
        story.submit("a")
        story.objecter.retry()
        story.reply(1, from: 1)
        #expect(
            story.lines == [
                "1 → osd.1 @1", "2 → osd.1 @1", "want retry", "1 → osd.1 @1", "2 → osd.1 @1", "3 → osd.1 @1",
                "done 1: 0",
            ])
    }

    /// A write may be refused for as long as the cluster is degraded. Requests to other objects complete meanwhile.
    @Test func refusedRequestBlocksOnlyItsObject() {
        let story = Story()
        for name in ["a", "b", "a"] { story.submit(name) }
        for _ in 0..<3 {
            story.lines = []
            story.reply(1, from: 1, errno: Errno.tryAgain)
            story.objecter.retry()
            #expect(story.lines == ["want retry", "1 → osd.1 @1", "3 → osd.1 @1"])
        }
        story.reply(1, from: 1, errno: Errno.tryAgain)
        story.lines = []
        story.reply(2, from: 1)
        story.submit("b")
        story.submit("a")
        #expect(story.lines == ["done 2: 0", "4 → osd.1 @1"])
        // A new interval resends all requests, in order.
        story.map { $0.acting[0] = [OSDID(2)] }
        #expect(Array(story.lines.suffix(4)) == [1, 3, 4, 5].map { "\($0) → osd.2 @2" })
        story.objecter.retry()
        #expect(story.lines.count == 6)
    }

    @Test func requestsToRemovedPoolFailPermanently() {
        let story = Story()
        story.submit("a")
        story.map { $0.pools[PoolID(1)] = nil }
        story.submit("b")
        story.reply(1, from: 1)
        #expect(story.lines == ["1 → osd.1 @1", "done 1: 2", "done 2: 2"])
        #expect(story.objecter.open(PoolID(1)) == nil)
    }

    @Test func splitRedistributesRequestsInOrder() {
        let story = Story()
        for name in ["a", "b", "c", "d", "e"] { story.submit(name) }
        story.map { map in
            map.pools[PoolID(1)] = MemoryMap.pool(groups: 2)
            map.acting = [0: [OSDID(1)], 1: [OSDID(2)]]
        }
        let again = story.lines.dropFirst(5)
        #expect(again.count == 5)
        for osd in ["osd.1", "osd.2"] {
            let numbers = again.filter { $0.contains(osd) }.map { $0.prefix(1) }
            #expect(!numbers.isEmpty && numbers == numbers.sorted())
        }
    }

    @Test func pgOperationsTargetTheirPG() {
        let story = Story()
        story.objecter.submit(
            .listObjects(after: nil, prefix: .empty, limit: 1), onGroup: 0, in: story.slot,
            token: RequestToken(owner: 0, value: 1))
        story.objecter.submit(
            .listObjects(after: nil, prefix: .empty, limit: 1), onGroup: 9, in: story.slot,
            token: RequestToken(owner: 0, value: 2))
        #expect(story.lines == ["1 → osd.1 @1", "done 2: 2"])
    }

    /// When replies are lost, all requests in flight are resent. A PG would execute again those that it no longer
    /// remembers.
    @Test func requestsInFlightFitInPGLog() {
        let story = Story()
        for _ in 0..<PGLimits.logEntriesKept { story.submit("a") }
        #expect(story.lines.count < PGLimits.logEntriesKept)
    }

    /// However many requests wait for a stalled pool, other pools get slots, and share those that become free.
    @Test func stalledPoolDoesNotBlockOthers() {
        let story = Story()
        let window = ClientLimits.requestsInFlight
        story.map { map in
            var other = MemoryMap.pool(groups: 1)
            other.id = PoolID(2)
            map.pools[other.id] = other
        }
        for _ in 0..<2 * window { story.submit("a") }
        #expect(story.objecter.inFlight == window)
        story.slot = story.objecter.open(PoolID(2))
        for _ in 0..<window { story.submit("b") }
        let sent = window + window / 2
        #expect(story.objecter.inFlight == sent)
        story.lines = []
        story.reply(UInt64(sent), from: 1)
        #expect(story.lines.last == "\(sent + 1) → osd.1 @2")
        story.reply(1, from: 1)
        story.reply(2, from: 1)
        story.reply(UInt64(sent + 1), from: 1)
        #expect(story.lines.last == "\(sent + 3) → osd.1 @2")
    }

    @Test func cancellingKeepsOnlyChangesThatWereSent() {
        let story = Story()
        let window = ClientLimits.requestsInFlight, name = ObjectName("a")
        func submit(_ step: ObjectOperation, _ value: Int) {
            story.objecter.submit([step], on: name, in: story.slot, token: RequestToken(owner: 0, value: UInt64(value)))
        }
        submit(.remove, 1)
        for value in 2...window { submit(.read(offset: 0, length: 1), value) }
        submit(.remove, window + 1)
        story.lines = []
        story.objecter.cancel { _ in true }
        #expect(story.objecter.inFlight == 1 && story.objecter.hasCapacity(in: story.slot))
        #expect(story.lines == (2...window + 1).map { "done \($0): \(Errno.interrupted)" })
    }

    /// Urgent requests bypass a full window, but have their own limit.
    @Test func urgentRequestsBypassQueue() {
        let story = Story()
        let window = ClientLimits.requestsInFlight
        for _ in 0..<window + 1 { story.submit("a") }
        story.lines = []
        story.submit("b", isUrgent: true)
        #expect(story.lines == ["\(window + 1) → osd.1 @1"])
        for _ in 0..<PGLimits.logEntriesKept { story.submit("b", isUrgent: true) }
        #expect(story.objecter.inFlight < PGLimits.logEntriesKept)
        #expect(story.lines.last == "done \(story.count): \(Errno.tryAgain)")
    }

    @Test func requestsInFlightAreBoundedAndOrdered() {
        let story = Story()
        for _ in 0..<ClientLimits.requestsInFlight + 2 { story.submit("a") }
        #expect(story.objecter.inFlight == ClientLimits.requestsInFlight)
        #expect(!story.objecter.hasCapacity(in: story.slot))
        story.lines = []
        let last = ClientLimits.requestsInFlight
        story.reply(1, from: 1)
        story.reply(2, from: 1)
        #expect(
            story.lines == ["done 1: 0", "\(last + 1) → osd.1 @1", "done 2: 0", "\(last + 2) → osd.1 @1"])
    }

    @Test func requestOverByteLimitWaitsForReply() {
        let story = Story()
        let big = Bytes(repeating: 1, count: 32 << 20)
        for _ in 0..<9 { story.submit("a", [.writeFull(data: big)]) }
        #expect(story.lines.count == 7)
        story.reply(1, from: 1)
        #expect(story.lines.suffix(2) == ["done 1: 0", "8 → osd.1 @1"])
    }
}
