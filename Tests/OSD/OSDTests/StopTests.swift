import ClusterMap
import Protocol
import Testing
import Wire

/// An OSD that cannot read its metadata: what its groups make of "nothing there" must not get out, whatever they do.
@Suite struct StopTests {
    private let pool = History.pool(1, size: 2)
    private let member = OSDID(1)

    /// Has a read of metadata fail in an event, and sees that nothing is said or written in it and after it.
    private func expectSilence(of osd: LoneOSD, failingAfter reads: Int = 0, _ event: () -> Void) {
        let (messages, records) = (osd.messages, osd.store.counters.records)
        osd.failRead(after: reads)
        event()
        for _ in 0..<10 {
            osd.settle()
            osd.tick()
        }
        #expect(osd.stops.count == 1)
        #expect(osd.messages == messages)
        #expect(osd.store.counters.records == records)
    }

    /// An OSD that leads a group with a few objects, and is about to fill another that has nothing. That one has
    /// answered everything until it is asked what `isLast` names.
    private func filling(
        until isLast: (PGMessage.Body) -> Bool
    ) throws -> (osd: LoneOSD, question: PGMessage, epoch: Epoch) {
        var history = try History(osds: 2, pools: [pool])
        history.start()
        let osd = try LoneOSD(Disk())
        osd.follow(history)
        #expect(osd.write(5, to: pool))
        history.next { map in
            let epoch = map.epoch
            map.osds[member]?.markUp(in: epoch, incarnation: 1, endpoint: LoneOSD.endpoint)
            map.exceptions.temporary[PGID(pool: pool.id, seed: 0)] = [OSDID(0)]
        }
        osd.follow(history)
        var answered = 0
        while answered < osd.said.count {
            let message = osd.said[answered]
            answered += 1
            if isLast(message.body) { return (osd, message, history.newest) }
            switch message.body {
            case .queryInfo: osd.receive(.info(nothing(message), leases: []), answering: message, from: member)
            case .activate: osd.receive(.activated(isFull: false), answering: message, from: member)
            case .reserve: osd.receive(.reserved(true), answering: message, from: member)
            default: break
            }
            osd.settle()
        }
        throw WireError("the member was not asked: \(osd.said)")
    }

    /// What a member says of a copy that is to be filled from the beginning.
    private func nothing(_ question: PGMessage) -> PGInfo {
        var info = PGInfo(group: question.group, cutAt: question.interval)
        info.isComplete = false
        return info
    }

    /// It would be told that it has all there is, and be the complete copy that others are brought in line with.
    @Test func aMemberIsNotCompleteBecauseThePrimaryCannotListItsObjects() throws {
        let (osd, question, _) = try filling { if case .scan = $0 { true } else { false } }
        expectSilence(of: osd) { osd.receive(.scanned([], more: false), answering: question, from: member) }
    }

    /// Its client would take it for a hole.
    @Test func anObjectIsNotMissingBecauseItCannotBeLookedUp() throws {
        let (osd, _, epoch) = try filling { if case .scan = $0 { true } else { false } }
        expectSilence(of: osd) {
            osd.ask([.read(offset: 0, length: 100)], of: 99, in: pool, under: epoch, from: LoneOSD.clients[0])
        }
    }

    /// The members would be told to write what was made for a new object over one that has snapshots.
    @Test func anObjectIsNotNewBecauseItCannotBeLookedUp() throws {
        let (osd, _, epoch) = try filling { if case .scan = $0 { true } else { false } }
        expectSilence(of: osd) { osd.send(99, to: pool, under: epoch, from: LoneOSD.clients[0]) }
    }

    /// The store reads metadata for a transaction, and does a part of it when it cannot: here of the primary's activation,
    /// after which it would have the member activate.
    @Test func nothingFollowsATransactionThatWasDoneInPart() throws {
        let (osd, question, _) = try filling { if case .queryInfo = $0 { true } else { false } }
        expectSilence(of: osd) {
            osd.receive(.info(nothing(question), leases: []), answering: question, from: member)
        }
    }

    private let alone = History.pool(1)

    /// An OSD that has been told nothing yet, on a disk on which so many runs before it have written and been killed.
    private func restarted(after runs: UInt64) throws -> (osd: LoneOSD, history: History) {
        var history = try History(pools: [alone])
        let disk = try Disk()
        for run in 1...runs {
            history.start(incarnation: run)
            let osd = try LoneOSD(disk, incarnation: run)
            osd.follow(history)
            #expect(osd.write(5, to: alone))
            disk.crash()
            history.end()
        }
        history.start(incarnation: runs + 1)
        return (try LoneOSD(disk, incarnation: runs + 1), history)
    }

    /// What a group knows of itself contradicts a log that cannot be read. That is no reason to take down all that runs in the process.
    @Test(arguments: 0..<7) func aDamagedLogEndsTheOSDInOrder(reads: Int) throws {
        let (osd, history) = try restarted(after: 2)
        osd.failRead(after: reads)
        osd.follow(history)
        for _ in 0..<5 { osd.tick() }
        #expect(osd.stops.count == 1)
    }

    /// The object is known by then, and not where its data is: that is no damaged data.
    @Test func anObjectIsNotDamagedBecauseItsBlocksCannotBeLookedUp() throws {
        let (osd, history) = try restarted(after: 1)
        osd.follow(history)
        expectSilence(of: osd, failingAfter: 1) {
            osd.ask([.read(offset: 0, length: 100)], of: 3, in: alone, under: history.newest, from: LoneOSD.clients[0])
        }
    }
}
