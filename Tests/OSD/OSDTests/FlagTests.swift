import ClusterMap
import OSD
import Protocol
import Testing
import Wire

/// How an OSD obeys the map's flags and quotas.
@Suite struct FlagTests {
    private let pool = History.pool(1)

    private func serving() throws -> (osd: LoneOSD, history: History) {
        var history = try History(pools: [pool])
        history.start()
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        #expect(osd.write(1, to: pool))
        return (osd, history)
    }

    /// The pause may last longer than a client is allowed to wait for an epoch.
    @Test func sessionsAreNotReadDuringPause() throws {
        var (osd, history) = try serving()
        history.next { $0.flags = .pause }
        osd.apply(history)
        let client = LoneOSD.clients[0]
        osd.send(2, to: pool, under: history.newest, from: client)
        #expect(!osd.passes { osd.acknowledged == 2 } && osd.unread == [client])
        for _ in 0..<10 { osd.tick() }
        #expect(osd.ended.isEmpty)
        history.next { $0.flags = [] }
        osd.apply(history)
        #expect(osd.acknowledged == 2 && osd.unread.isEmpty)
    }

    @Test func poolAtQuotaAcceptsRequestsThatNeedNoSpace() throws {
        var (osd, history) = try serving()
        history.next { map in
            var quota = PoolQuota()
            quota.isReached = true
            map.pools[pool.id]?.quota = quota
        }
        osd.apply(history)
        osd.send(2, to: pool, under: history.newest, from: LoneOSD.clients[0])
        osd.settle()
        #expect(osd.acknowledged == 1 && osd.failures == [Errno.quota])
        osd.ask([.remove], of: 0, in: pool, under: history.newest, from: LoneOSD.clients[0])
        osd.settle()
        #expect(osd.acknowledged == 2)
        history.next { $0.pools[pool.id]?.quota = nil }
        osd.apply(history)
        osd.send(2, to: pool, under: history.newest, from: LoneOSD.clients[0])
        osd.settle()
        #expect(osd.acknowledged == 3)
    }
}
