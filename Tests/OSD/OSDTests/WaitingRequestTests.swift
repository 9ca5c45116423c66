import ClusterMap
import OSD
import Protocol
import Testing
import Wire

/// Requests that an OSD cannot serve yet.
@Suite struct WaitingRequestTests {
    private let pool = History.pool(1)
    private let other = LoneOSD.clients[1]

    /// The epochs until the OSD serves.
    private func begun() throws -> History {
        var history = try History(pools: [pool])
        history.start()
        return history
    }

    private func serving(_ history: History) throws -> LoneOSD {
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        return osd
    }

    @Test func clientWithNewerEpochWaitsForTheMap() throws {
        var history = try begun()
        let osd = try serving(history)
        osd.send(0, to: pool, under: history.newest.next, from: LoneOSD.clients[0])
        osd.send(1, to: pool, under: history.newest.next.next, from: other)
        osd.settle()
        #expect(osd.acknowledged == 0 && osd.unread == [LoneOSD.clients[0], other])
        history.next()
        osd.apply(history)
        #expect(osd.acknowledged == 1 && osd.unread == [other])
        history.next()
        osd.apply(history)
        #expect(osd.acknowledged == 2 && osd.unread.isEmpty && osd.ended.isEmpty)
    }

    @Test func waitForUnknownEpochTimesOut() throws {
        var history = try begun()
        let osd = try serving(history)
        osd.send(0, to: pool, under: Epoch(1_000_000), from: other)
        for second in 0..<70 {
            for _ in 0..<5 { osd.tick() }
            osd.settle()
            // Other epochs come meanwhile.
            if second % 10 == 0 {
                history.next()
                osd.apply(history)
            }
            #expect(osd.ended.isEmpty || second >= 59)
        }
        #expect(osd.ended == [other])
        osd.send(1, to: pool, under: history.newest, from: LoneOSD.clients[0])
        osd.settle()
        #expect(osd.acknowledged == 1, "others are served")
    }

    @Test func heldRequestsAreDroppedOnDisconnect() throws {
        var history = try begun()
        let osd = try serving(history)
        osd.send(0, to: pool, under: history.newest.next, from: other)
        osd.leave(other)
        history.next()
        osd.apply(history)
        #expect(osd.acknowledged == 0)
        #expect(try osd.objects(of: pool) == 0)
    }

    /// The PG needs two members and has one, so all requests wait.
    @Test func clientsOverMemoryLimitAreThrottled() throws {
        var pool = History.pool(1, size: 2)
        pool.minSize = 2
        var history = try History(osds: 2, pools: [pool])
        history.start()
        let osd = try serving(history)
        let (clients, newest) = (LoneOSD.clients, history.newest)
        let data = Bytes(repeating: 7, count: OSDLimits.maxWaitingRequestBytes / 16)
        for (count, client) in [(10, clients[0]), (6, clients[1])] {
            for number in 0..<count { osd.send(number, to: pool, under: newest, from: client, data: data) }
        }
        osd.tick()
        #expect(osd.unread.isEmpty)
        osd.send(0, to: pool, under: newest, from: clients[2])
        osd.tick()
        #expect(osd.unread == [clients[0], clients[1]], "the third has little that waits")
        history.next { $0.pools[pool.id] = nil }
        osd.apply(history)
        osd.tick()
        #expect(osd.unread.isEmpty)
    }
}
