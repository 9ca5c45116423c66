import ClusterMap
import Protocol
import Testing
import Wire

/// The speed of scrubs, with and without client load.
@Suite struct ScrubPaceTests {
    private static let objects = 320

    /// The duration of a pool's deep scrub in milliseconds, on a disk that reads one object per millisecond. With an
    /// `interval`, a client writes to another pool so many milliseconds after its last write has ended.
    private func scrub(pgs: UInt32, interval: UInt64?) throws -> UInt64 {
        let (scrubbed, written) = (History.pool(1, pgs: pgs), History.pool(2))
        var history = try History(pools: [scrubbed, written])
        history.start()
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        try #require(osd.write(Self.objects, to: scrubbed))
        var (due, awaited): (UInt64, UInt64) = (0, 0)
        func pass() {
            if let interval, osd.acknowledged < awaited { due = osd.nowMilliseconds + interval }
            if interval != nil, osd.acknowledged >= awaited, osd.nowMilliseconds >= due {
                osd.send(1, to: written, under: history.newest, from: LoneOSD.clients[0])
                awaited = osd.acknowledged + 1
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
        #expect(try scrub(pgs: 1, interval: nil) <= UInt64(Self.objects))
    }

    /// This disk serves requests in random order, so a client's write waits for most of a window. That costs a scrub of
    /// many small PGs more.
    @Test(arguments: [(UInt32(1), 0.5), (32, 0.4)]) func scrubUsesTheTimeThatFewClientsLeave(pgs: UInt32, share: Double)
        throws
    {
        let (busy, idle) = (try scrub(pgs: pgs, interval: 20), try scrub(pgs: pgs, interval: nil))
        #expect(Double(idle) / Double(busy) >= share)
    }

    @Test(arguments: [UInt32(1), 32]) func scrubGetsAQuarterOfTheTimeIfClientsLeaveNone(_ pgs: UInt32) throws {
        let ratio = Double(try scrub(pgs: pgs, interval: 0)) / Double(Self.objects)
        #expect(ratio > 3 && ratio < 8)
    }
}
