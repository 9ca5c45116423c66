import ClientTestSupport
import Protocol
import RADOS
import RBD
import Storage
import Testing
import Wire

/// Late writes to a snapshot: the cache waits until none is possible, and `clone` ends them.
@Suite struct ParentStabilityTests {
    private static let writer = OpenHandleRecord(client: 7, mayHaveWritten: true, peers: [])
    private static let cephClient = OpenHandleRecord(client: 7, mayHaveWritten: true, peers: ["client.7 host"])
    private let bench = ImageBench()
    private var images: Images { bench.images }

    /// Creates `p@s`, while a client has `p` open.
    private func snapshot(beside record: OpenHandleRecord, isSilent: Bool, isShared: Bool = false) async throws
        -> ImageParent
    {
        var options = ImageOptions()
        options.isShared = isShared
        let info = try await images.create("p", size: ByteCount(1 << 20), options: options)
        _ = try await MemoryPool.$client.withValue(7) { try await images.watch("p", cookie: 7, as: record.encoded) }
        if isSilent { bench.expireWatches() }
        let snapshot = try await images.createSnapshot("s", of: "p")
        return ImageParent(pool: bench.pool.id, namespace: "", id: info.id, snap: snapshot.id, overlap: snapshot.size)
    }

    private func isStable(_ parent: ImageParent) async -> Bool { await ParentStability(images.store).isStable(parent) }

    private func set(_ key: Bytes, to value: Bytes, in parent: ImageParent) async throws {
        try await bench.pool.perform([.setOmap(entries: [KeyValue(key, value)])], on: ImageNaming.header(parent.id))
    }

    @Test func cloneEndsTheLateWritesOfASilentWriter() async throws {
        let parent = try await snapshot(beside: Self.writer, isSilent: true)
        let info = try await images.info("p")
        func writeLate() async throws {
            try await MemoryPool.$client.withValue(7) { try await bench.putData(info, [0]) }
        }
        #expect(await !isStable(parent))
        try await writeLate()
        let changed = try await bench.pool.perform(
            [.read(offset: 0, length: 1)], on: info.object(at: 0), in: SnapshotScope(snap: parent.snap))
        #expect(changed == [Bytes([7])])

        try await images.clone("s", of: "p", to: "c", in: images)
        let refusal = await #expect(throws: RADOSError.self) { try await writeLate() }
        #expect(refusal?.errno == Errno.blocklisted)
        #expect(try await SessionRegistry(images.store).reopeningRecord(of: 7, in: info) != nil)
        #expect(await isStable(parent))
    }

    @Test func cloneNeedsNoLeaseAndLeavesALiveWriterAlone() async throws {
        let parent = try await snapshot(beside: Self.writer, isSilent: false)
        try await images.store.withLease(on: images.info("p")) { _ throws(RBDError) in
            _ = try await images.clone("s", of: "p", to: "c", in: images)
        }
        #expect(await !isStable(parent))
    }

    @Test func cloneFailsWhileALiveWriterDoesNotAnswer() async throws {
        _ = try await snapshot(beside: Self.writer, isSilent: false)
        bench.pool.objects.answer = { _, _ in nil }
        let failure = await #expect(throws: RBDError.self) { try await images.clone("s", of: "p", to: "c", in: images) }
        #expect(failure?.errno == Errno.timedOut)
        #expect(try await images.list() == ["p"])
    }

    @Test(arguments: [false, true]) func silentCephClientCountsOnlyWithoutTheLock(_ isShared: Bool) async throws {
        let parent = try await snapshot(beside: Self.cephClient, isSilent: true, isShared: isShared)
        try await images.clone("s", of: "p", to: "c", in: images)
        #expect(await isStable(parent) == !isShared)
    }

    @Test func ownerCountsUntilItHasLeft() async throws {
        let parent = try await snapshot(beside: Self.cephClient, isSilent: true)
        var owner = ImageOwner(client: 7, name: "", seat: "")
        for leftAt in [0, 1] as [UInt64] {
            owner.leftAt = leftAt
            try await set(ImageNaming.owner, to: owner.encoded, in: parent)
            #expect(await isStable(parent) == (leftAt != 0))
        }
    }

    @Test func deadOwnerDoesNotCountOnceItsRecordIsRemoved() async throws {
        let parent = try await snapshot(beside: Self.writer, isSilent: true)
        try await set(ImageNaming.owner, to: ImageOwner(client: 7, name: "", seat: "").encoded, in: parent)
        let removal = ObjectOperation.removeOmap(keys: [ImageNaming.openHandleKey(7)])
        try await bench.pool.perform([removal], on: ImageNaming.header(parent.id))
        #expect(await isStable(parent))
    }

    @Test func readerDoesNotCountButErrorsAndImportsDo() async throws {
        let reader = OpenHandleRecord(client: 7, mayHaveWritten: false, peers: [])
        let parent = try await snapshot(beside: reader, isSilent: false)
        for request in 0...2 {
            bench.pool.begin(stopsBefore: request)
            #expect(await isStable(parent) == (request == 2))
        }
        bench.pool.begin()
        let features = try await images.info("p").header.features | ImageFeature.importing
        try await set(ImageNaming.features, to: ImageNaming.number(features), in: parent)
        #expect(await !isStable(parent))
    }
}
