import CSIVolumes
import CSIWire
import GRPC
import RBD
import Testing

@Suite struct JournalReplayTests {
    private let bench: ControllerBench
    private let source: String
    private let restored: String
    private var nodes: ClusterVolumes { ClusterVolumes(bench.cluster) }

    init() async throws {
        bench = try await ControllerBench()
        source = try await bench.createWithData()
        try await ClusterVolumes(bench.cluster).markUsed(VolumeID(existing: source), as: bench.attach(source))
        restored = try await bench.create("b", from: .snapshot(id: bench.snapshot(source)))
        try await bench.detach(source)
    }

    @discardableResult
    private func read(_ id: String, on node: String, isRaw: Bool = false) async throws -> (
        number: UInt64, volume: AttachedVolume
    ) {
        let capability = VolumeCapability(
            accessType: isRaw ? .block : .mount(MountOptions(fsType: "ext4")), accessMode: .multiNodeReaderOnly)
        let context = try await bench.controller.publishVolume(
            .init(volumeID: id, nodeID: node, capability: capability))
        let number = try #require(context[PublishContext.attachment].flatMap { UInt64($0) })
        return (number, try #require(try await nodes.attached(VolumeID(existing: id), as: number)))
    }

    @Test func otherReadersWaitForTheFirst() async throws {
        let first = try await read(restored, on: "a")
        #expect(first.volume.mustReplay && !first.volume.isReadOnly)
        #expect(await bench.code { try await read(restored, on: "b") } == .unavailable)
        #expect(await bench.code { try await bench.attach(restored) } == .failedPrecondition)
        #expect(try await read(restored, on: "a").number == first.number)
        try await nodes.markReplayed(VolumeID(existing: restored), as: first.number)
        for _ in 0..<2 {
            for node in ["a", "b"] {
                let volume = try await read(restored, on: node).volume
                #expect(volume.isReadOnly && !volume.mustReplay)
            }
            try await bench.detach(restored)
        }
    }

    @Test func nextReaderRepeatsTheReplayOfALostNode() async throws {
        let first = try await read(restored, on: "a")
        try await bench.detach(restored)
        #expect(try await read(restored, on: "b").volume.mustReplay)
        let late = await bench.code { try await nodes.markReplayed(VolumeID(existing: restored), as: first.number) }
        #expect(late == .failedPrecondition)
    }

    @Test func nobodyElseGetsToWrite() async throws {
        #expect(try await read(source, on: "a").volume.isReadOnly)
        #expect(try await read(restored, on: "a", isRaw: true).volume.isReadOnly)
        #expect(try await read(restored, on: "b").volume.isReadOnly)
    }

    @Test func interruptedAttachmentIsCompleted() async throws {
        let before = bench.pool.objects
        for step in 0... {
            bench.pool.objects = before
            let wasInterrupted = await bench.interrupt(before: step) {
                let capability = VolumeCapability(accessType: .mount(MountOptions()), accessMode: .multiNodeReaderOnly)
                _ = try await bench.controller.publishVolume(
                    .init(volumeID: restored, nodeID: "a", capability: capability))
            }
            #expect(try await read(restored, on: "a").volume.mustReplay)
            if !wasInterrupted { break }
        }
    }
}
