import ClusterMap
import OSD
import Protocol
import Testing
import Wire

/// On which sessions an OSD answers.
@Suite struct SessionTests {
    private let pool = History.pool(1, size: 2)
    private let primary = OSDID(1)

    /// The primary has tried to reach another OSD at this OSD's address. It abandons that session and keeps the one
    /// that it uses.
    @Test func unusedSessionGetsNoReplies() throws {
        var history = try History(osds: 2, pools: [pool])
        history.next { $0.osds[OSDID(0)]?.primaryAffinity = 0 }
        history.start(primary)
        history.start()
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        let (used, mistaken, newer) = (
            SessionID(2000), SessionID(2001), SessionID(2002)
        )
        let query = PGMessage(
            group: PGID(pool: pool.id, seed: 0), interval: history.newest, body: .queryInfo)
        osd.open(used, from: primary)
        osd.receive(query, on: used)
        osd.open(mistaken, from: primary)
        osd.receive(query, on: used)
        #expect(osd.sentOn == [used, used])
        osd.open(newer, from: primary)
        osd.receive(query, on: newer)
        #expect(osd.sentOn == [used, used, newer])
    }

    @Test func strayReportsToRestartedPrimaryOnItsOwnSession() throws {
        let pool = History.pool(1)
        var history = try History(osds: 2, pools: [pool])
        history.next { $0.osds[primary]?.reweight = 0 }
        history.start()
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        #expect(osd.write(1, to: pool))
        history.next { map in
            map.osds[primary]?.reweight = 0x10000
            map.osds[OSDID(0)]?.reweight = 0
        }
        history.start(primary)
        osd.apply(history)
        let old = SessionID(2000)
        osd.open(old, from: primary)
        osd.receive(PGMessage(group: PGID(pool: pool.id, seed: 0), interval: history.newest, body: .queryInfo), on: old)
        osd.settle()
        #expect(osd.sentOn.last == old)
        history.end(primary)
        history.start(primary, incarnation: 2)
        osd.apply(history)
        let before = osd.sentOn.count
        #expect(osd.passes { osd.sentOn.count > before })
        #expect(!osd.sentOn[before...].contains(old))
    }
}
