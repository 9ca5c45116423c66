import ClientTestSupport
import Protocol
import RADOS
import Testing
import Wire

import RBD

/// In a full pool, commands that free space or that clients depend on still work.
@Suite struct FullPoolTests {
    /// Fills a pool with two images. One has a cloned snapshot and a protected one.
    private func fullBench() async throws -> ImageBench {
        let bench = ImageBench()
        let info = try await bench.images.create("x", size: ByteCount(1 << 30))
        try await bench.putData(info, [0, 5])
        try await bench.images.create("other", size: ByteCount(1 << 30))
        for name in ["one", "two"] as [Name] { try await bench.images.createSnapshot(name, of: "x") }
        try await bench.images.clone("one", of: "x", to: "clone", in: bench.images)
        try await bench.images.protectSnapshot("two", of: "x", true)
        bench.pool.objects.isFull = true
        return bench
    }

    @Test func imagesCanBeRemoved() async throws {
        let bench = try await fullBench()
        let images = bench.images
        // The snapshot is only hidden, because it has a clone.
        try await images.removeSnapshot("one", of: "x")
        try await images.protectSnapshot("two", of: "x", false)
        try await images.renameSnapshot("two", of: "x", to: "three")
        try await images.removeSnapshot("three", of: "x")
        try await images.resize("x", to: ByteCount(5 << 20), allowShrink: true)
        try await images.rename("clone", to: "renamed")
        try await images.remove("renamed")
        try await images.remove("x")
        try await images.moveToTrash("other", keptUntil: Timestamp(seconds: 0, nanoseconds: 0))
        let id = try #require(try await images.trash().first?.id)
        try await images.restore(id, as: "back")
        try await images.moveToTrash("back", keptUntil: Timestamp(seconds: 0, nanoseconds: 0))
        try await images.removeFromTrash(id)
        #expect(bench.objects == ["rbd_trash"])
    }

    @Test func locksMetadataAndGroupsStillWork() async throws {
        let bench = try await fullBench()
        let images = bench.images
        try await images.addLock("mine", sharing: "a", on: "x")
        try await MemoryPool.$client.withValue(2) { try await images.addLock("yours", sharing: "a", on: "x") }
        // This rewrites the remaining lock holders.
        try await images.removeLock("mine", of: 1, on: "x")
        #expect(try await images.locks(of: "x").map(\.id) == ["yours"])
        try await images.setMetadata("conf_rbd_qos_iops_limit", to: "5", of: "x")
        try await images.setPoolMetadata("conf_rbd_qos_iops_limit", to: "5")
        let groups = ImageGroups(images, pool: PoolID(1))
        try await groups.create("g")
        try await groups.add("x", to: "g")
        try await groups.remove("g")
    }

    /// A rejected command leaves nothing behind.
    @Test func commandsThatNeedSpaceAreRejected() async throws {
        let bench = try await fullBench()
        let (before, snapshots) = (bench.pool.objects.objects, bench.pool.snapshots.removed.count)
        for body in [
            { try await bench.images.create("new", size: ByteCount(1 << 30)) },
            { try await bench.images.createSnapshot("new", of: "x") },
            { try await bench.images.clone("two", of: "x", to: "new", in: bench.images) },
        ] as [() async throws -> Any] {
            let error = await #expect(throws: RBDError.self) { _ = try await body() }
            #expect(error?.errno == Errno.noSpace)
            #expect(bench.pool.objects.objects == before)
        }
        #expect(bench.pool.snapshots.removed.count == snapshots + 1, "the number of the snapshot is given back")
    }
}
