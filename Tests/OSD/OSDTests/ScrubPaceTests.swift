import ClusterMap
import Protocol
import Testing
import Wire

/// The speed of scrubs, with and without client load.
@Suite struct ScrubPaceTests {
    private static let objects = 320

    /// The duration of a pool's deep scrub in milliseconds, on a disk that reads one object per millisecond. With
    /// `withClients`, a client writes to another pool fifty times a second.
    private func scrub(pgs: UInt32, withClients: Bool) throws -> UInt64 {
        let (scrubbed, written) = (History.pool(1, pgs: pgs), History.pool(2))
        var history = try History(pools: [scrubbed, written])
        history.start()
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        try #require(osd.write(Self.objects, to: scrubbed))
        func pass() {
            if withClients, osd.nowMilliseconds % 20 == 0 {
                osd.send(1, to: written, under: history.newest, from: LoneOSD.clients[0])
            }
            osd.millisecond()
        }
        // Wait until the OSD knows whether clients are busy.
        for _ in 0..<2000 { pass() }
        let start = osd.nowMilliseconds
        for pg in 0..<pgs {
            osd.ask(.deepScrub, of: PGID(pool: scrubbed.id, seed: pg), under: history.newest)
        }
        while osd.branches[.scrubbedClean, default: 0] < pgs {
            try #require(osd.nowMilliseconds < start + 60_000, "the scrub does not end")
            pass()
        }
        return osd.nowMilliseconds - start
    }

    @Test func scrubWithoutClientsRunsAtDiskSpeed() throws {
        #expect(try scrub(pgs: 1, withClients: false) <= UInt64(Self.objects))
    }

    /// The scrub gets a quarter of the time, with many small PGs as with one large PG.
    @Test(arguments: [UInt32(1), 32]) func scrubSharesTimeWithClients(_ pgs: UInt32) throws {
        let ratio = Double(try scrub(pgs: pgs, withClients: true)) / Double(Self.objects)
        #expect(ratio > 3 && ratio < 5)
    }
}
