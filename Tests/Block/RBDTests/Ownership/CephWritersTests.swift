import ClientTestSupport
import Protocol
import RADOS
import RBD
import Storage
import Testing
import Wire

@Suite struct CephWritersTests {
    private let bench = ImageBench()

    /// A dead client delays a job, but does not prevent it. A reader delays nothing.
    @Test(arguments: [false, true]) func waitForASilentWriterEnds(_ isShared: Bool) async throws {
        var options = ImageOptions()
        options.isShared = isShared
        let (images, record) = (
            bench.images, OpenHandleRecord(client: 7, mayHaveWritten: true, peers: ["client.7 host"])
        )
        let info = try await images.create("disk", size: ByteCount(1 << 20), options: options)
        _ = try await MemoryPool.$client.withValue(7) { try await images.watch("disk", cookie: 7, as: record.encoded) }
        bench.expireWatches()
        var messages: [String] = []
        try await CephWriters(images.store).awaitAnswers(for: [info]) { messages.append($0) }
        #expect(messages.count == (isShared ? 1 : 0))
    }
}
