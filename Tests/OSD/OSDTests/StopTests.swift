import ClusterMap
import Protocol
import Testing
import Wire

/// An OSD that cannot read its metadata. Its PGs see "not found", and nothing that they conclude may be sent or stored.
@Suite struct StopTests {
    private let pool = History.pool(1, size: 2)
    private let member = OSDID(1)

    /// Makes a metadata read fail during `event`, and checks that nothing is sent or written from then on.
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

    /// A primary with a few objects that is about to backfill an empty member. The member answers every message until
    /// one matches `isLast`.
    private func backfilling(
        until isLast: (PGMessage.Body) -> Bool
    ) throws -> (osd: LoneOSD, query: PGMessage, epoch: Epoch) {
        var history = try History(osds: 2, pools: [pool])
        history.start()
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        #expect(osd.write(5, to: pool))
        history.next { map in
            let epoch = map.epoch
            map.osds[member]?.markUp(in: epoch, incarnation: 1, endpoint: LoneOSD.endpoint)
            map.exceptions.temporary[PGID(pool: pool.id, seed: 0)] = [OSDID(0)]
        }
        osd.apply(history)
        var answered = 0
        while answered < osd.toPeers.count {
            let message = osd.toPeers[answered]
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
        throw WireError("the member was not asked: \(osd.toPeers)")
    }

    /// The info of a copy that must be backfilled from the start.
    private func nothing(_ query: PGMessage) -> PGInfo {
        var info = PGInfo(group: query.group, cutAt: query.interval)
        info.isComplete = false
        return info
    }

    /// Otherwise the member would be marked complete, and other copies could be made to match it.
    @Test func failedListingDoesNotCompleteBackfill() throws {
        let (osd, query, _) = try backfilling { if case .scan = $0 { true } else { false } }
        expectSilence(of: osd) { osd.receive(.scanned([], more: false), answering: query, from: member) }
    }

    /// Otherwise the client would read it as a hole.
    @Test func failedLookupIsNotReportedAsMissingObject() throws {
        let (osd, _, epoch) = try backfilling { if case .scan = $0 { true } else { false } }
        expectSilence(of: osd) {
            osd.ask([.read(offset: 0, length: 100)], of: 99, in: pool, under: epoch, from: LoneOSD.clients[0])
        }
    }

    /// Otherwise members would apply a transaction for a new object to one that has snapshots.
    @Test func failedLookupIsNotTreatedAsNewObject() throws {
        let (osd, _, epoch) = try backfilling { if case .scan = $0 { true } else { false } }
        expectSilence(of: osd) { osd.send(99, to: pool, under: epoch, from: LoneOSD.clients[0]) }
    }

    /// The store applies only part of a transaction if it cannot read the metadata. Here that happens to the primary's
    /// activation, which the member's activation would follow.
    @Test func osdSendsNothingAfterPartlyAppliedTransaction() throws {
        let (osd, query, _) = try backfilling { if case .queryInfo = $0 { true } else { false } }
        expectSilence(of: osd) {
            osd.receive(.info(nothing(query), leases: []), answering: query, from: member)
        }
    }

    private let alone = History.pool(1)

    /// An OSD without maps, on a disk to which `runs` earlier incarnations wrote before they crashed.
    private func restarted(after runs: UInt64) throws -> (osd: LoneOSD, history: History) {
        var history = try History(pools: [alone])
        let disk = try Disk()
        for run in 1...runs {
            history.start(incarnation: run)
            let osd = try LoneOSD(disk, incarnation: run)
            osd.apply(history)
            #expect(osd.write(5, to: alone))
            disk.crash()
            history.end()
        }
        history.start(incarnation: runs + 1)
        return (try LoneOSD(disk, incarnation: runs + 1), history)
    }

    /// The PG's info contradicts a log that cannot be read. That must not crash the other daemons in the process.
    @Test(arguments: 0..<7) func damagedLogStopsOSDCleanly(reads: Int) throws {
        let (osd, history) = try restarted(after: 2)
        osd.failRead(after: reads)
        osd.apply(history)
        for _ in 0..<5 { osd.tick() }
        #expect(osd.stops.count == 1)
    }

    /// The object's record was read, but its block map was not. That does not mean that its data is damaged.
    @Test func failedBlockLookupIsNotReportedAsDamage() throws {
        let (osd, history) = try restarted(after: 1)
        osd.apply(history)
        expectSilence(of: osd, failingAfter: 1) {
            osd.ask([.read(offset: 0, length: 100)], of: 3, in: alone, under: history.newest, from: LoneOSD.clients[0])
        }
    }
}
