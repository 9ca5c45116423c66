import ClientTestSupport
import Protocol
import RADOS
import Storage
import Testing
import Wire

import RBD

/// Takeovers and lock removal, request by request.
@Suite struct TakeoverTests {
    private let bench = ImageBench()

    /// Opens the image as a separate client instance, and takes it over.
    private func take(
        _ instance: UInt64, seat: String, at now: UInt64 = 1000, hasEnded: Bool = false, isUnreported: Bool = false,
        attachment: UInt64? = nil, connection: DeviceConnection? = nil
    ) async throws -> Takeover.End {
        try await MemoryPool.$client.withValue(instance) {
            let handleRecord = OpenHandleRecord(client: instance, mayHaveWritten: false, peers: ["peer"])
            let (info, _) = try await bench.images.watch("x", cookie: instance, as: handleRecord.encoded)
            let claimant = Claimant(
                ImageOwner(client: instance, name: "run \(instance)", seat: seat), attachment: attachment,
                connection: connection, now: now, hasEnded: { _ in hasEnded }, isUnreported: { _ in isUnreported })
            let takeover = Takeover(claimant, cookie: instance, peers: ["peer"])
            return await TakeoverShell(bench.images.store).takeOver(info.id, takeover) { false }
        }
    }

    private func isBlocklisted(_ instance: UInt64) async -> Bool {
        await MemoryPool.$client.withValue(instance) { (try? await bench.images.info("x")) == nil }
    }

    @Test func liveOwnerIsNotifiedAndSilentOwnerBlocklisted() async throws {
        try await bench.images.create("x", size: ByteCount(1 << 20))
        #expect(try await take(11, seat: "A") == .taken)
        #expect(try await take(12, seat: "B") == .taken)
        #expect(await !isBlocklisted(11))
        bench.expireWatches()
        #expect(try await take(13, seat: "C") == .taken)
        #expect(await isBlocklisted(12))
        #expect(try await bench.images.info("x").header.owner?.name == "run 13")
    }

    /// The first session of device 1 has not written yet: its first write may be the late one.
    @Test func deviceOnSharedImageFencesOnlyItsEarlierConnections() async throws {
        try await bench.images.create("x", size: ByteCount(1 << 20))
        let connections: [UInt64: (UInt64, UInt64)] = [11: (1, 5), 12: (2, 5), 13: (1, 7), 14: (1, 6)]
        for (instance, (device, number)) in connections {
            let record = OpenHandleRecord(
                client: instance, mayHaveWritten: false, peers: [], sharedDevice: .init(device: device, number: number))
            _ = try await MemoryPool.$client.withValue(instance) {
                try await bench.images.watch("x", cookie: instance, as: record.encoded)
            }
        }
        var claimant = Claimant(.shared, now: 1000, hasEnded: { _ in false })
        claimant.sharedDevice = DeviceConnection(device: 1, number: 6)
        let (id, takeover) = (try await bench.images.info("x").id, Takeover(claimant, cookie: 14, peers: []))
        #expect(
            await MemoryPool.$client.withValue(14) {
                await TakeoverShell(bench.images.store).takeOver(id, takeover) { false }
            } == .taken)
        #expect(await [isBlocklisted(11), isBlocklisted(12), isBlocklisted(13)] == [true, false, false])
    }

    /// The owner's watch is still valid but its process has exited, so the takeover skips the 30 s wait.
    @Test func exitedOwnerIsNotWaitedFor() async throws {
        try await bench.images.create("x", size: ByteCount(1 << 20))
        #expect(try await take(11, seat: "A") == .taken)
        bench.pool.objects.answer = { _, _ in nil }
        #expect(try await take(12, seat: "A", hasEnded: true) == .taken)
        #expect(await isBlocklisted(11))
        // The next owner does not blocklist it again.
        let info = try await bench.images.info("x")
        let header = bench.pool.objects.object("rbd_header.\(info.id)")
        #expect(
            header?.omap[ImageNaming.openHandleKey(11)] == nil && header?.omap[ImageNaming.openHandleKey(12)] != nil)
    }

    /// An owner that answers is alive, whatever this host knows about its process.
    @Test func ownerThatRepliesIsNotBlocklisted() async throws {
        try await bench.images.create("x", size: ByteCount(1 << 20))
        #expect(try await take(11, seat: "A") == .taken)
        #expect(try await take(12, seat: "B", hasEnded: true) == .taken)
        #expect(await !isBlocklisted(11))
    }

    /// The owner's client lost its connection, either before or after another client took the image.
    @Test func displacedClientIsForgottenAfterTenMinutes() async throws {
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

    /// The client may have moved to the new owner while the write was waiting.
    @Test func delayedWriteDoesNotDisplaceNewerOwner() async throws {
        try await bench.images.create("x", size: ByteCount(1 << 20))
        #expect(try await take(11, seat: "A", isUnreported: true) == .taken)
        let owner = ImageOwner(client: 11, name: "run 11", seat: "A")
        #expect(try await take(12, seat: "B", isUnreported: true) == .refused(by: owner))
        #expect(try await take(13, seat: "B") == .taken)
    }

    /// A Ceph client took the image, and has released it only for the duration of a command.
    @Test func displacedClientIsRejectedWhileOwnerIsPaused() async throws {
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

    private func take(_ instance: UInt64, device: UInt64, _ number: UInt64, isUnreported: Bool = false) async throws
        -> Takeover.End
    {
        try await take(
            instance, seat: Seat.device(device), isUnreported: isUnreported,
            connection: DeviceConnection(device: device, number: number))
    }

    /// The image is free, as after a clean close.
    private func release() async throws {
        let header = ImageNaming.header(try await bench.images.info("x").id)
        _ = try await bench.pool.perform([.removeOmap(keys: [ImageNaming.owner])], on: header)
    }

    @Test func olderConnectionOfDeviceIsSuperseded() async throws {
        try await bench.images.create("x", size: ByteCount(1 << 20))
        #expect(try await take(11, device: 7, 2) == .taken)
        #expect(try await take(12, device: 7, 1) == .superseded)
        // The device's own earlier connection is no reason to refuse it.
        #expect(try await take(13, device: 7, 3, isUnreported: true) == .taken)
        try await release()
        #expect(try await take(14, device: 7, 2) == .superseded)
    }

    @Test func displacedDeviceCannotTakeUnownedImage() async throws {
        try await bench.images.create("x", size: ByteCount(1 << 20))
        #expect(try await take(11, device: 7, 1) == .taken)
        #expect(try await take(12, seat: "B") == .taken)
        try await release()
        #expect(try await take(13, device: 7, 2) == .barred(nil))
        #expect(try await take(14, device: 8, 1) == .taken)
    }

    @Test func rollbackDisplacesDeviceThatIsAway() async throws {
        try await bench.images.create("x", size: ByteCount(1 << 20))
        try await bench.images.createSnapshot("s", of: "x")
        #expect(try await take(11, device: 7, 1) == .taken)
        let owner = try await bench.images.info("x").header.owner
        bench.expireWatches()
        try await bench.images.rollBack("x", to: "s")
        #expect(try await take(12, device: 7, 2) == .barred(owner))
    }

    @Test func onlyTheLatestDevicesAreRemembered() throws {
        var history = DeviceHistory()
        for device in 0...UInt64(OwnershipLimits.maxDevices) { history.add(device) }
        let stored = try DeviceHistory(decoding: history.encoded)
        #expect(!stored.contains(0) && stored.contains(1) && stored.contains(UInt64(OwnershipLimits.maxDevices)))
    }

    /// The gateway of A was killed, so nobody has recorded when its client left.
    @Test func displacementExpiresAfterImageHadNoOwner() async throws {
        try await bench.images.create("x", size: ByteCount(1 << 20))
        #expect(try await take(11, seat: "A") == .taken)
        #expect(try await take(12, seat: "B") == .taken)
        try await release()
        #expect(try await take(13, seat: "B", at: 5000) == .taken)
        let owner = ImageOwner(client: 13, name: "run 13", seat: "B")
        #expect(try await take(14, seat: "A", at: 5599) == .refused(by: owner))
        #expect(try await take(15, seat: "A", at: 5600) == .taken)
    }

    @Test func onlyListedAttachmentTakesImageOver() async throws {
        try await bench.images.create("x", size: ByteCount(1 << 20))
        let reader = try await bench.images.addAttachment(for: "reader", isReadOnly: true, to: "x").number
        let writer = try await bench.images.addAttachment(for: "writer", to: "x").number
        for attachment in [nil, reader, writer + 1] {
            #expect(try await take(11, seat: "A", attachment: attachment) == .barred(nil))
        }
        #expect(try await take(12, seat: Seat.attachment(writer), attachment: writer) == .taken)
        bench.expireWatches()
        try await bench.images.removeAttachment(writer, of: "x")
        #expect(await isBlocklisted(12))
        #expect(try await take(13, seat: Seat.attachment(writer), attachment: writer) == .barred(nil))
    }

    @Test func lockRemovalLetsDisplacedClientReturn() async throws {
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
