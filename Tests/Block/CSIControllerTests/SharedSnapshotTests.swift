import CSIWire
import ClientTestSupport
import Protocol
import RADOS
import RBD
import Storage
import Testing
import Wire

/// Clones of an unchanged volume share one hidden snapshot, and cost the same however many they are.
@Suite struct SharedSnapshotTests {
    private let bench: ControllerBench
    private let volume: String

    init() async throws {
        bench = try await ControllerBench()
        volume = try await bench.createWithData()
    }

    @discardableResult
    private func clone(_ number: Int) async throws -> String {
        try await bench.create("clone\(number)", from: .volume(id: volume))
    }

    private func parentSnapshot(of number: Int) async throws -> SnapID? {
        try await bench.images.info(Name("clone\(number)")).header.parent?.snap
    }

    private func change() async throws {
        let info = try await bench.images.info("a")
        _ = try await bench.pool.perform(
            [.write(offset: 0, data: Bytes("more"))], on: info.object(at: 0),
            in: SnapshotScope(context: info.header.context))
    }

    @Test func writeToTheSourceEndsTheSharing() async throws {
        var clones = [try await clone(0), try await clone(1)]
        try await change()
        clones += [try await clone(2), try await clone(3)]
        let snapshots = try await bench.images.info("a").header.snapshots
        #expect(snapshots.map(\.isHidden) == [true, true])
        for number in 0..<4 { #expect(try await parentSnapshot(of: number) == snapshots[number / 2].id) }
        for id in [volume] + clones { try await bench.delete(id) }
        #expect(bench.contents.isEmpty)
    }

    @Test func snapshotIsNotSharedWithoutTheIndex() async throws {
        let old = try await ControllerBench(MemoryVolumeCluster(level: FormatLevel(rawValue: 11)))
        let source = try await old.createWithData()
        for name in ["b", "c"] { try await old.create(name, from: .volume(id: source)) }
        #expect(try await old.images.info("a").header.snapshots.count == 2)
    }

    @Test(arguments: [false, true], [false, true])
    func deletingACloneCostsTheSameWithMoreSiblings(isSourceChanging: Bool, isSourceDeleted: Bool) async throws {
        var clones: [String] = []
        for number in 0..<300 {
            if isSourceChanging { try await change() }
            clones.append(try await clone(number))
        }
        if isSourceDeleted { try await bench.delete(volume) }
        var requests: [Int] = []
        for id in clones {
            bench.pool.begin()
            try await bench.delete(id)
            requests.append(bench.pool.requests)
        }
        #expect(requests[0] * 2 <= requests[280] * 3 && requests.max()! < 400, "\(requests)")
    }
}
