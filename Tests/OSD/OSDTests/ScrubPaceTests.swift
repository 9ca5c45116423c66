import ClusterMap
import Protocol
import Testing
import Wire

/// How fast an OSD compares what it has, alone and beside clients.
@Suite struct ScrubPaceTests {
    private static let objects = 320

    /// Milliseconds that a deep scrub of a pool takes, on a disk that reads an object in each. With clients, one writes to
    /// another pool fifty times a second.
    private func scrub(groups: UInt32, besideClients: Bool) throws -> UInt64 {
        let (scrubbed, written) = (History.pool(1, groups: groups), History.pool(2))
        var history = try History(pools: [scrubbed, written])
        history.start()
        let osd = try LoneOSD(Disk())
        osd.follow(history)
        try #require(osd.write(Self.objects, to: scrubbed))
        func pass() {
            if besideClients, osd.nowMilliseconds % 20 == 0 {
                osd.send(1, to: written, under: history.newest, from: LoneOSD.clients[0])
            }
            osd.millisecond()
        }
        // Until it knows whether clients are busy.
        for _ in 0..<2000 { pass() }
        let start = osd.nowMilliseconds
        for group in 0..<groups {
            osd.ask(.deepScrub, of: PGID(pool: scrubbed.id, seed: group), under: history.newest)
        }
        while osd.branches[.scrubbedClean, default: 0] < groups {
            try #require(osd.nowMilliseconds < start + 60_000, "the scrub does not end")
            pass()
        }
        return osd.nowMilliseconds - start
    }

    @Test func aloneAScrubIsAsFastAsTheDisk() throws {
        #expect(try scrub(groups: 1, besideClients: false) <= UInt64(Self.objects))
    }

    /// It gets a quarter of the time, in many small groups as in a large one.
    @Test(arguments: [UInt32(1), 32]) func besideClientsAScrubGetsAShareOfTheTime(_ groups: UInt32) throws {
        let ratio = Double(try scrub(groups: groups, besideClients: true)) / Double(Self.objects)
        #expect(ratio > 3 && ratio < 5)
    }
}
