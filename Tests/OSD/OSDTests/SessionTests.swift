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
        osd.follow(history)
        let (used, mistaken, newer) = (
            SessionID(2000), SessionID(2001), SessionID(2002)
        )
        let question = PGMessage(
            group: PGID(pool: pool.id, seed: 0), interval: history.newest, body: .queryInfo)
        osd.open(used, from: primary)
        osd.receive(question, on: used)
        osd.open(mistaken, from: primary)
        osd.receive(question, on: used)
        #expect(osd.sentOn == [used, used])
        osd.open(newer, from: primary)
        osd.receive(question, on: newer)
        #expect(osd.sentOn == [used, used, newer])
    }
}
