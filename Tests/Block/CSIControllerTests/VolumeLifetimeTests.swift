import CSIWire
import ClientTestSupport
import GRPC
import Protocol
import RADOS
import RBD
import Storage
import Testing
import Wire

import CSIController

/// What keeps a deleted volume, and what calls cost.
@Suite struct VolumeLifetimeTests {
    private let bench: ControllerBench
    private let volume: String
    private var images: Images { bench.images }

    init() async throws {
        bench = try await ControllerBench()
        volume = try await bench.createWithData()
    }

    @Test(arguments: [false, true]) func scheduledSnapshotsDoNotKeepAVolume(hasSnapshot: Bool) async throws {
        let scheduled = try await images.createSnapshot(ImageSnapshot.name(for: 60), of: "a")
        let mark = KeyValue(ImageNaming.scheduledKey(scheduled.id), ImageNaming.number(60))
        try await images.store.changeHeader(of: images.info("a"), [.setOmap(entries: [mark])])
        let snapshot = hasSnapshot ? try await bench.snapshot(volume) : nil
        try await bench.delete(volume)
        #expect(bench.contents.isEmpty == !hasSnapshot)
        #expect(!bench.contents.joined().contains(String(ImageNaming.scheduledPrefix)))
        if let snapshot { try await bench.deleteSnapshot(snapshot) }
        #expect(bench.contents.isEmpty)
    }

    @Test func volumeThatAUserHasPutInTheTrashStays() async throws {
        let snapshot = try await bench.snapshot(volume)
        try await bench.delete(volume)
        try await images.restore(try await images.trash()[0].id)
        try await images.moveToTrash("a", keptUntil: images.store.now())
        try await bench.deleteSnapshot(snapshot)
        await bench.controller.maintenance.sweep()
        #expect(try await images.trash().count == 1)
    }

    @Test func sweepFreesWhatADeletedVolumeGainedAfterItsSnapshot() async throws {
        let snapshot = try await bench.snapshot(volume)
        let info = try await images.resize("a", to: ByteCount(2 << 22))
        _ = try await bench.pool.perform(
            [.write(offset: 0, data: Bytes("more"))], on: info.object(at: 1 << 22),
            in: SnapshotScope(context: info.header.context))
        try await bench.delete(volume)
        await bench.controller.maintenance.sweep()
        #expect(!bench.pool.objects.names.contains { $0.hasPrefix(ImageNaming.dataMark) })
        let saved = SnapshotScope(snap: info.header.snapshots[0].id)
        let read = try await bench.pool.perform([.read(offset: 0, length: 4)], on: info.object(at: 0), in: saved)
        #expect(read == [Bytes("data")])
        try await bench.deleteSnapshot(snapshot)
        #expect(bench.contents.isEmpty)
    }

    @Test func restoresCannotOutrunTheBackgroundWork() async throws {
        let depth = VolumeLimits.immediateFlattenDepth
        _ = try await bench.restore(volume, times: depth)
        try await expectFlat(Name("\(depth)"))
    }

    @Test func restartedControllerFindsDeepClones() async throws {
        let depth = VolumeLimits.backgroundFlattenDepth
        _ = try await bench.restore(volume, times: depth)
        #expect(try await images.trash().count == depth)
        let next = try await VolumeController(cluster: bench.cluster, place: .standard) { Issue.record("\($0)") }
        await next.maintenance.sweep()
        await next.maintenance.flattenQueued()
        try await expectFlat(Name("\(depth)"))
    }

    @Test func sourceOfDeepClonesIsFlattenedToo() async throws {
        let source = try await bench.restore(volume, times: VolumeLimits.backgroundFlattenDepth - 1)
        for name in ["flat", "thin"] {
            try await bench.create(name, from: .volume(id: source))
            await bench.controller.maintenance.flattenQueued()
        }
        #expect(try await images.info("thin").header.parent != nil)
    }

    private func expectFlat(_ name: Name) async throws {
        let object = try await images.info(name).object(at: 0)
        #expect(try await bench.pool.perform([.read(offset: 0, length: 4)], on: object) == [Bytes("data")])
        #expect(try await images.trash().isEmpty)
    }

    @Test func requestsDoNotGrowWithThePool() async throws {
        var counts: Set<Int> = []
        for round in 0..<2 {
            for number in 0..<30 { try await bench.create("other-\(round)-\(number)") }
            bench.pool.begin()
            let id = try await bench.restore(bench.create("b"), times: 1)
            try await bench.attach(id)
            try await bench.detach(id)
            try await bench.delete(id)
            counts.insert(bench.pool.requests)
        }
        #expect(counts.count == 1)
    }

    /// Without an index, a listing would grow with the pool.
    @Test(arguments: [11, 12] as [UInt8]) func deletionQueriesEachObjectOnlyWithoutAnIndex(level: UInt8) async throws {
        let bench = try await ControllerBench(MemoryVolumeCluster(level: FormatLevel(rawValue: level)))
        let volume = try await bench.createWithData()
        let info = try await bench.images.resize("a", to: ByteCount(300 << 22))
        for number in UInt64(270)..<300 {
            try await bench.pool.perform([.write(offset: 0, data: Bytes("x"))], on: info.object(at: number << 22))
        }
        bench.pool.begin()
        try await bench.delete(volume)
        #expect((bench.pool.requests > 300) == (level == 11) && bench.contents.isEmpty)
    }

    @Test func secondCallForABusyVolumeIsAborted() async throws {
        try await confirmation { confirm in
            bench.pool.interpose(before: 1) {
                if await bench.code({ try await bench.delete(volume) }) == .aborted { confirm() }
            }
            try await bench.attach(volume)
        }
    }

    @Test func halfDetachedVolumeIsAbnormalAndGetsANewAttachment() async throws {
        try await bench.attach(volume)
        let request = ControllerGetVolumeRequest(volumeID: volume)
        var step = 0
        while try await bench.controller.getVolume(request).condition?.isAbnormal == false {
            let wasInterrupted = await bench.interrupt(before: step) { try await bench.detach(volume) }
            try #require(wasInterrupted)
            step += 1
        }
        #expect(try await bench.attach(volume) == 2)
    }

    @Test func volumesNeedTheLevelOfAttachments() async throws {
        let old = try await ControllerBench(MemoryVolumeCluster(level: FormatLevel(rawValue: 10)))
        #expect(await old.code { try await old.create("a") } == .failedPrecondition)
        #expect(old.contents.isEmpty)
    }
}
