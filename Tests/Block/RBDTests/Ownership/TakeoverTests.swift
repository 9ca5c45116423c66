import ClientTestSupport
import Protocol
import RADOS
import Storage
import Testing
import Wire

import RBD

/// Taking images over and away, request by request.
@Suite struct TakeoverTests {
    private let bench = ImageBench()

    /// Somebody opens the image and changes it, as a run of a client of its own.
    private func take(
        _ run: UInt64, seat: String, at now: UInt64 = 1000, hasEnded: Bool = false, isNews: Bool = false
    ) async throws -> Takeover.End {
        try await MemoryPool.$client.withValue(run) {
            let opener = OpenerRecord(client: run, mayHaveWritten: false, peers: ["peer"])
            let (info, _) = try await bench.images.watch("x", cookie: run, as: opener.encoded)
            let takeover = Takeover(
                ImageOwner(client: run, name: "run \(run)", seat: seat), cookie: run, peers: ["peer"], client: run,
                now: now,
                hasEnded: { _ in hasEnded }, isNews: { _ in isNews })
            return await bench.images.takeOver(info.id, takeover) { false }
        }
    }

    private func isShutOut(_ run: UInt64) async -> Bool {
        await MemoryPool.$client.withValue(run) { (try? await bench.images.info("x")) == nil }
    }

    @Test func aLiveOwnerIsToldAndASilentOneShutOut() async throws {
        try await bench.images.create("x", size: ByteCount(1 << 20))
        #expect(try await take(11, seat: "A") == .taken)
        #expect(try await take(12, seat: "B") == .taken)
        #expect(await !isShutOut(11))
        bench.forgetWatchers()
        #expect(try await take(13, seat: "C") == .taken)
        #expect(await isShutOut(12))
        #expect(try await bench.images.info("x").header.owner?.name == "run 13")
    }

    /// One whose watch still counts, and whose process is gone: nobody waits for half a minute.
    @Test func whoseProcessHasEndedIsNotWaitedFor() async throws {
        try await bench.images.create("x", size: ByteCount(1 << 20))
        #expect(try await take(11, seat: "A") == .taken)
        bench.pool.objects.answer = { _, _ in nil }
        #expect(try await take(12, seat: "A", hasEnded: true) == .taken)
        #expect(await isShutOut(11))
        // Nor shut out again by the next.
        let info = try await bench.images.info("x")
        let header = bench.pool.objects.object("rbd_header.\(info.id)")
        #expect(header?.omap[ImageNaming.openerKey(11)] == nil && header?.omap[ImageNaming.openerKey(12)] != nil)
    }

    /// But one that answers lives, whatever this host knows of its process.
    @Test func whoAnswersHasNotEnded() async throws {
        try await bench.images.create("x", size: ByteCount(1 << 20))
        #expect(try await take(11, seat: "A") == .taken)
        #expect(try await take(12, seat: "B", hasEnded: true) == .taken)
        #expect(await !isShutOut(11))
    }

    /// The connection of its client was lost, with or without an owner that had taken the image before.
    @Test func whoDoesNotComeBackIsNotWaitedForForEver() async throws {
        try await bench.images.create("x", size: ByteCount(1 << 20))
        #expect(try await take(11, seat: "A") == .taken)
        let info = try await bench.images.info("x")
        var left = try #require(info.header.owner)
        left.leftAt = 1000
        _ = try await bench.pool.perform(
            [.setOmap(entries: [KeyValue(ImageNaming.owner, left.encoded)])], on: ImageNaming.header(info.id))
        #expect(try await take(12, seat: "B") == .taken)
        let owner = ImageOwner(client: 12, name: "run 12", seat: "B")
        #expect(try await take(13, seat: "A", at: 1599) == .refused(by: owner))
        #expect(try await take(14, seat: "A", at: 1600) == .taken)
    }

    /// Its client may have gone on there while the change waited.
    @Test func aChangeThatWaitedTakesNothingFromWhoCameMeanwhile() async throws {
        try await bench.images.create("x", size: ByteCount(1 << 20))
        #expect(try await take(11, seat: "A", isNews: true) == .taken)
        let owner = ImageOwner(client: 11, name: "run 11", seat: "A")
        #expect(try await take(12, seat: "B", isNews: true) == .refused(by: owner))
        #expect(try await take(13, seat: "B") == .taken)
    }

    /// One of Ceph's clients took the image from it, and has given it up only until a command has ended.
    @Test func whoWasDisplacedDoesNotComeBackBesideACommand() async throws {
        try await bench.images.create("x", size: ByteCount(1 << 20))
        #expect(try await take(11, seat: "A") == .taken)
        let header = ImageNaming.header(try await bench.images.info("x").id)
        let other = ImageOwner(client: 50, name: "client.4123 10.0.0.5:0/3041", seat: "")
        try await MemoryPool.$client.withValue(other.client) {
            try await MemoryPool.$clientName.withValue(other.name) {
                _ = try await bench.pool.perform(
                    [
                        .removeOmap(keys: [ImageNaming.owner]), .watch(cookie: 5, timeoutMilliseconds: 30_000),
                        .setOmap(entries: [
                            KeyValue(ImageNaming.displacedKey("A"), ImageNaming.number(0)),
                            KeyValue(ImageNaming.pausedOwner, other.encoded),
                        ]),
                    ], on: header)
            }
        }
        #expect(try await take(12, seat: "A") == .refused(by: other))
        #expect(try await take(13, seat: "B") == .taken)
    }

    @Test func whoLostItGetsItBackByACommand() async throws {
        try await bench.images.create("x", size: ByteCount(1 << 20))
        #expect(try await take(11, seat: "A") == .taken)
        #expect(try await take(12, seat: "B") == .taken)
        let owner = ImageOwner(client: 12, name: "run 12", seat: "B")
        #expect(try await take(13, seat: "A") == .refused(by: owner))
        try await bench.images.removeLock("auto 12", of: 12, on: "x")
        #expect(try await bench.images.info("x").header.owner == nil)
        #expect(try await take(14, seat: "A") == .taken)
    }
}
