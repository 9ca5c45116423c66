import ClusterMap
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// The bases of direct writes that wait for their object.
@Suite struct BaseChainTests {
    private static let old = "aaaabbbbccccdddd"

    /// Three writes of one stripe each. The last replaces the first.
    private func beginWrites(_ script: Script) -> [UInt64] {
        [script.beginStoring("wwww"), script.beginStoring("xxxx", at: 4), script.beginStoring("yyyy")]
    }

    @Test func basesAreStoredTogetherAndNamedInOrder() {
        let script = Script.erasureCoded(with: Self.old), before = script.primary.info.lastUpdate
        script.held = [[3, 0]]
        let writes = beginWrites(script)
        script.drain()
        #expect(script.shards(on: 3).count == 4 && script.primary.info.lastUpdate == before)
        script.held = []
        script.drain()
        #expect(writes.map { script.replies[$0]?.version.counter } == (1...3).map { before.counter + $0 })
        #expect(script.count(.baseStoredAhead) == 2)
        script.expectShardsInPlace()
        script.destroy([0, 1])
        #expect(script.letters() == "yyyyxxxxccccdddd")
    }

    @Test func snapshotBetweenTwoWritesHasOnlyTheFirst() throws {
        let script = Script.erasureCoded(with: Self.old), snap = SnapID(1)
        script.beginStoring("wwww")
        script.store("xxxx", at: 4, try #require(SnapContext(sequence: snap, snaps: [snap])))
        #expect(script.count(.baseStoredAhead) == 1)
        #expect(script.letters(at: snap) == "wwwwbbbbccccdddd" && script.letters() == "wwwwxxxxccccdddd")
        script.expectShardsInPlace()
    }

    /// The later bases descend from a base that is never named.
    @Test func laterWritesDoNotBuildOnARefusedBase() {
        let script = Script.erasureCoded(with: Self.old)
        (script.hasHeartbeats, script.host(3).isFull) = (false, true)
        let writes = beginWrites(script)
        script.drain()
        (script.hasHeartbeats, script.host(3).isFull) = (true, false)
        script.beat()
        script.tick()
        #expect(script.count(.baseStoredAhead) == 0 && script.count(.shardRebuilt) == 0)
        #expect(script.replies[writes[1]]?.outcome == .done(errno: 0) && script.letters() == "yyyyxxxxccccdddd")
        script.expectShardsInPlace()
    }

    /// The first write is a resend, so it changes nothing. A later base that built on its base would restore its old
    /// data.
    @Test func laterWritesDoNotBuildOnTheBaseOfAResend() {
        let script = Script.erasureCoded(with: Self.old)
        let repeated = script.request([.write(offset: 0, data: Bytes(blocks: "eeee"))])
        _ = script.send(repeated)
        script.drain()
        script.beginStoring("wwww")
        _ = script.send(repeated)
        script.store("xxxx", at: 4)
        #expect(script.letters() == "wwwwxxxxccccdddd")
        script.expectShardsInPlace()
    }

    @Test func baseThatNoWriteUsesIsDropped() {
        let script = Script.erasureCoded(with: Self.old)
        let repeated = script.request([.write(offset: 0, data: Bytes(blocks: "eeee"))])
        _ = script.send(repeated)
        script.drain()
        script.beginStoring("wwww")
        _ = script.send(repeated)
        script.drain()
        #expect(script.letters() == "wwwwbbbbccccdddd")
        script.expectShardsInPlace()
    }

    /// Each write replaces all data, so its base has no source.
    @Test func storingAheadStopsAfterAnUnusedBase() throws {
        let script = Script.erasureCoded(with: "aaaa"), before = try #require(script.base)
        for letters in ["bbbb", "cccc", "dddd", "eeee", "ffff"] { script.beginStoring(letters) }
        script.drain()
        // Five bases were used, and four were not.
        let last = (0..<9).reduce(Optional(before)) { base, _ in base?.next(in: script.host(0).epoch) }
        #expect(script.letters() == "ffff" && script.base == last)
        script.expectShardsInPlace()
    }

    @Test(arguments: 0..<3) func powerCutLeavesNoLaterWriteWithoutTheEarlierOnes(submitted: Int) {
        let script = Script.erasureCoded(with: Self.old), before = script.primary.info.lastUpdate.counter
        _ = beginWrites(script)
        script.drain { script.primary.info.lastUpdate.counter > before + UInt64(submitted) }
        script.cutPower([0, 1, 2, 3])
        script.drain()
        let states = [Self.old, "wwwwbbbbccccdddd", "wwwwxxxxccccdddd", "yyyyxxxxccccdddd"]
        #expect(script.letters() == states[Int(script.primary.info.lastUpdate.counter - before)])
        script.expectShardsInPlace()
    }
}
