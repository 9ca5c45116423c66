import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// Which requests on one object wait for each other.
@Suite struct SpanTests {
    private let block = Bytes(repeating: 1, count: 4096)

    /// A PG with an object of four blocks. Writes do not complete while osd.2 is slow.
    private func script() -> Script {
        let script = Script()
        script.send(script.request([.write(offset: 0, data: Bytes(repeating: 0, count: 16384))]))
        script.drain()
        script.slowDisks = [2]
        return script
    }

    private func read(_ offset: UInt64, _ script: Script) -> UInt64 {
        script.send(script.request([.read(offset: offset, length: 4096)]))
    }

    @Test func readWaitsOnlyForOverlappingWrites() {
        let script = script()
        script.send(script.request([.write(offset: 4096, data: block)]))
        let reads = [4096, 0, 8192, 8191].map { read($0, script) }
        script.drain()
        #expect(reads.map { script.replies[$0] != nil } == [false, true, true, false])
        script.slowDisks = []
        script.drain()
        #expect(script.replies[reads[0]]?.outputs == [block])
    }

    @Test func readBeyondEndWaitsForExtendingWrite() {
        let script = script()
        script.send(script.request([.write(offset: 40960, data: block)]))
        let reads = [12288, 16384].map { read($0, script) }
        script.drain()
        #expect(reads.map { script.replies[$0] != nil } == [true, false])
    }

    @Test func readDoesNotSeeLaterExtendingWrite() {
        let script = script()
        script.holdsReads = true
        let read = read(16384, script)
        script.send(script.request([.write(offset: 40960, data: block)]))
        script.holdsReads = false
        script.drain()
        #expect(script.replies[read]?.outputs == [.empty])
    }

    @Test func readWaitsForCreatingWrite() {
        let script = script()
        script.send(script.request([.write(offset: 8192, data: block)], on: script.objects[1]))
        let read = script.send(script.request([.read(offset: 0, length: 1)], on: script.objects[1]))
        script.drain()
        #expect(script.replies[read] == nil)
    }

    @Test func wholeObjectRequestIsNotOvertaken() {
        let script = script()
        script.send(script.request([.write(offset: 4096, data: block)]))
        script.send(script.request([.stat]))
        let read = read(0, script)
        script.drain()
        #expect(script.replies[read] == nil)
    }

    @Test func writesKeepTheirOrder() throws {
        let script = script()
        (script.slowDisks, script.holdsReads) = ([], true)
        _ = read(0, script)
        let writes = [0, 8192].map { script.send(script.request([.write(offset: $0, data: block)])) }
        script.drain()
        #expect(writes.allSatisfy { script.replies[$0] == nil })
        script.holdsReads = false
        script.drain()
        #expect(try #require(script.replies[writes[0]]).version < #require(script.replies[writes[1]]).version)
    }

    @Test func loadingRequestBlocksOnlyItsObject() {
        let script = Script()
        let first = script.objects[0]
        script.host(0).mustLoad = { if case .record(first) = $0 { true } else { false } }
        let writes = [script.write("a"), script.write("b"), script.write("c", on: script.objects[1])]
        script.drain()
        #expect(writes.map { script.replies[$0] != nil } == [false, false, true])
        script.host(0).mustLoad = { _ in false }
        script.host(0).completeLoad()
        script.drain()
        #expect(script.read(2) == "b")
    }

    @Test func replicaKeepsWriteOrderDuringLoad() {
        let script = Script()
        script.host(1).mustLoad = { _ in true }
        let first = script.write("a")
        script.drain()
        script.host(1).mustLoad = { _ in false }
        script.write("b")
        script.drain()
        #expect(script.replies[first] == nil && script.read(1) == nil)
        script.host(1).completeLoad()
        script.drain()
        #expect(script.replies[first] != nil && script.read(1) == "b")
    }
}
