import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

extension Script {
    /// Switches compression on and fills osd.3, which has only shards.
    fileprivate func runFull(hasReserve: Bool = true) {
        for host in cluster.hosts { host.hasCompression = true }
        (host(3).isFull, host(3).hasReserve) = (true, hasReserve)
        beat()
    }

    fileprivate func expectNoSpace(_ write: UInt64) {
        drain()
        tick(seconds: 7)
        #expect(replies[write]?.outcome == .done(errno: Errno.noSpace))
    }
}

/// Overwrites in a full erasure-coded PG with compression.
@Suite struct StripeOverwriteTests {
    @Test(arguments: [0..<4096, 100..<200, 8000..<20000, 16384..<32768, 30000..<40000, 36864..<40960, 0..<40960])
    func overwriteKeepsTheOtherBytesAndTheParity(range: Range<Int>) {
        let script = Script.erasureCoded(with: "abcdefgh", isNewest: true)
        script.store("x", at: 2)
        script.store("y", at: 8)
        script.store("z", at: 9)
        script.runFull()
        var expected = Bytes(blocks: "abxdefghyz").array
        expected.replaceSubrange(range, with: range.map { UInt8($0 % 251) })
        let data = Bytes(Array(expected[range]))
        let write = script.send(script.request([.write(offset: UInt64(range.lowerBound), data: data)]))
        script.drain { script.replies[write] != nil }
        #expect(script.replies[write]?.outcome == .done(errno: 0))
        #expect(script.layout()?.overlayBlocks == (range.lowerBound < 16384 ? 2 : 3))
        script.drain()
        script.expectShardsInPlace()
        #expect(script.answer([.read(offset: 0, length: 1 << 20)])?.outputs == [Bytes(expected)])
        script.host(3).isFull = false
        script.destroy([0, 1])
        #expect(script.answer([.read(offset: 0, length: 1 << 20)])?.outputs == [Bytes(expected)])
    }

    @Test func slowReadOfAnotherBlockDoesNotUseItsFreedSlot() throws {
        let script = Script.erasureCoded(with: "abcd", isNewest: true)
        script.store("x", at: 2)
        script.runFull()
        script.holdsReads = true
        let read = script.send(script.request([.read(offset: 2 * 4096, length: 4096)]))
        script.drain { !script.host(0).reads.isEmpty }
        let slow = try #require(script.host(0).reads.first)
        script.host(0).reads = []
        script.holdsReads = false
        script.store("y")
        script.host(0).reads.append(slow)
        script.drain()
        #expect(script.replies[read]?.outputs == [Bytes(blocks: "x")])
    }

    @Test func holesStayAndTakeNoData() {
        let script = Script.erasureCoded(with: "abcd", isNewest: true)
        #expect(script.errno([.zero(offset: 2 * 4096, length: 4096)]) == 0)
        script.runFull()
        script.store("x")
        for block: UInt64 in [2, 4] { script.expectNoSpace(script.beginStoring("y", at: block)) }
        script.administer(.deepScrub)
        #expect(script.letters() == "xb.d" && script.inconsistent.isEmpty)
    }

    @Test(arguments: [false, true]) func refusedOverwritesWaitInOrderForAWhile(getsSpace: Bool) {
        let script = Script.erasureCoded(with: "abcd", isNewest: true)
        script.runFull(hasReserve: false)
        let writes = [script.beginStoring("xx"), script.beginStoring("y")]
        for _ in 0..<3 { script.tick() }
        #expect(writes.allSatisfy { script.replies[$0] == nil })
        script.host(3).hasReserve = getsSpace
        for _ in 0..<6 { script.tick() }
        #expect(writes.allSatisfy { script.replies[$0]?.outcome == .done(errno: getsSpace ? 0 : Errno.noSpace) })
        #expect(script.letters() == (getsSpace ? "yxcd" : "abcd"))
        script.expectShardsInPlace()
        script.host(3).hasReserve = true
        script.store("z")
    }

    @Test func overwriteEndsAsItBeganIfSpaceReturns() {
        let script = Script.erasureCoded(with: "abcd", isNewest: true)
        script.runFull()
        script.slowDisks = [3]
        let write = script.beginStoring("x", at: 1)
        script.drain()
        script.host(3).isFull = false
        script.beat()
        script.slowDisks = []
        script.drain()
        #expect(script.replies[write]?.outcome == .done(errno: 0))
        #expect(script.letters() == "axcd" && script.layout()?.overlayBlocks == 0)
    }

    @Test func dataOfASnapshotIsNotOverwritten() throws {
        let script = Script.erasureCoded(with: "abcdefgh", isNewest: true)
        let context = try #require(SnapContext(sequence: SnapID(1), snaps: [SnapID(1)]))
        // The write that makes the clone does not count its stripes as the head's own.
        for _ in 0..<2 { script.store("wxyz", context) }
        script.runFull()
        script.store("a", context)
        script.expectNoSpace(script.beginStoring("a", at: 4, context))
        #expect(script.letters() == "axyzefgh" && script.letters(at: SnapID(1)) == "abcdefgh")
    }
}
