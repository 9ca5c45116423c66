import Conditions
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// Omaps that are too large for one message or one turn of the event loop.
@Suite(.whenOptimised) struct LargeMapTests {
    private static let value = Bytes(repeating: 7, count: StorageLimits.omapValue)
    private static let entries = (0..<6).map { KeyValue(Bytes("k\($0)"), Self.value) }

    /// A PG with an object that has these entries.
    private func script() -> Script {
        let script = Script()
        for part in [Self.entries.prefix(3), Self.entries.suffix(3)] {
            #expect(script.errno([.setOmap(entries: Array(part))]) == 0)
        }
        return script
    }

    private func listing(_ output: Bytes?) throws -> (entries: [KeyValue], more: Bool) {
        var reader = ByteReader(try #require(output))
        let entries = try reader.readArray(atMost: 512) { r throws(WireError) in try KeyValue(from: &r) }
        return (entries, try reader.readBool())
    }

    @Test func listingOfLargeValuesIsPaged() throws {
        let script = script()
        var listed: [KeyValue] = []
        var hasMore = true
        while hasMore {
            let step = ObjectOperation.listOmap(after: listed.last?.key ?? .empty, prefix: .empty, limit: 512)
            let part = try listing(script.answer([step])?.outputs.first)
            #expect(part.entries.count <= 3)
            try #require(!part.entries.isEmpty || !part.more)
            listed += part.entries
            hasMore = part.more
        }
        #expect(listed == Self.entries)
    }

    @Test func pendingKeysDoNotHideStoredKeysInListing() throws {
        let script = script()
        let last = KeyValue(Bytes("z"), Bytes("new"))
        let reply = script.answer([
            .setOmap(entries: [last]), .removeOmap(keys: [Self.entries[0].key]),
            .listOmap(after: .empty, prefix: .empty, limit: 512),
            .listOmap(after: Self.entries[3].key, prefix: .empty, limit: 512),
        ])
        let outputs = try #require(reply?.outputs)
        try #require(outputs.count == 4)
        let (first, second) = (try listing(outputs[2]), try listing(outputs[3]))
        #expect(first.entries == Array(Self.entries[1...3]) && first.more)
        #expect(second.entries == Array(Self.entries[4...]) + [last] && !second.more)
    }

    @Test func valuesTooLargeForReplyAreRefused() {
        let script = script()
        func keys(_ count: Int) -> [Bytes] { [Bytes](repeating: Self.entries[0].key, count: count) }
        #expect(script.errno([.getOmap(keys: keys(15))]) == 0)
        #expect(script.errno([.getOmap(keys: keys(17))]) == 27)
        #expect(script.errno([.getOmap(keys: keys(9)), .getOmap(keys: keys(9))]) == 27)
    }

    @Test func largeOmapIsRecoveredScrubbedAndRemoved() {
        let script = Script()
        script.kill(2)
        script.drain()
        for part in [Self.entries.prefix(3), Self.entries.suffix(3)] {
            #expect(script.errno([.setOmap(entries: Array(part))]) == 0)
        }
        script.start(2)
        script.drain()
        script.tick()
        #expect(script.isClean, script.summary)
        script.expectEqual()
        script.administer(.scrub)
        #expect(script.inconsistent.isEmpty)
        #expect(script.errno([.removeOmapRange(from: Bytes("k1"), to: Bytes("k5"))]) == 0)
        script.administer(.scrub)
        #expect(script.inconsistent.isEmpty)
        #expect(script.content(2)[script.objects[0]]?.omap.count == 2)
    }
}
