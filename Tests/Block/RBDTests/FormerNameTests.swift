import ClientTestSupport
import Protocol
import RADOS
import Synchronization
import Testing
import Wire

import RBD

/// Images that are renamed while in use. Their clients may reconnect under the old name.
@Suite struct FormerNameTests {
    /// The images of a pool at a time that the test sets.
    private func images(_ pool: MemoryPool, _ time: Clock) -> Images {
        let next = Counter()
        return Images(
            pool: pool, drawID: { next.next() },
            now: { Timestamp(seconds: time.seconds.withLock { $0 }, nanoseconds: 0) }, pause: { _ in })
    }

    private func errno(_ body: () async throws -> Void) async -> Int32 {
        do { try await body() } catch { return (error as? RBDError)?.errno ?? -1 }
        return 0
    }

    @Test func formerNameIsReservedForOpenClients() async throws {
        let (pool, time) = (MemoryPool(), Clock())
        let images = images(pool, time)
        let info = try await images.create("x", size: ByteCount(1 << 30))
        _ = try await images.watch("x", cookie: 1000)
        try await images.rename("x", to: "y")
        #expect(await errno { _ = try await images.info("x") } == 2)
        #expect(try await images.image(formerlyCalled: "x")?.info.id == info.id)
        #expect(try await images.formerNames(of: info) == [1000: ["x"]])
        let error = await #expect(throws: RBDError.self) { try await images.create("x", size: ByteCount(5)) }
        #expect(error?.errno == 16 && error?.description.contains("rbd/y") == true, "\(error?.description ?? "")")
        #expect(error?.description.contains("test") == true, "who uses it is named")
        try await images.create("z", size: ByteCount(5))
        #expect(await errno { try await images.rename("z", to: "x") } == 16)
        // Repeat the rename, as after a crash, then rename it back.
        try await images.rename("x", to: "y")
        try await images.rename("y", to: "x")
        #expect(try await images.info("x").id == info.id)
        #expect(try await images.formerNames(of: info).isEmpty)
    }

    /// The client's gateway has disappeared without closing the image.
    @Test func formerNameIsReservedForTenMinutesAfterDisconnect() async throws {
        let (pool, time) = (MemoryPool(), Clock())
        let images = images(pool, time)
        let info = try await images.create("x", size: ByteCount(1 << 30))
        _ = try await images.watch("x", cookie: 1000)
        try await images.rename("x", to: "y")
        var objects = pool.objects
        for id in objects.objects.keys { objects.objects[id]?.watchers = [] }
        pool.objects = objects
        #expect(await errno { try await images.create("x", size: ByteCount(5)) } == 16)
        time.seconds.withLock { $0 += 599 }
        #expect(await errno { try await images.create("x", size: ByteCount(5)) } == 16)
        // The client reconnects under the old name, then closes the image.
        _ = try await images.watch("y", cookie: 2000)
        try await images.note(2000, asUserOf: "x")
        time.seconds.withLock { $0 += 600 }
        #expect(await errno { try await images.create("x", size: ByteCount(5)) } == 16)
        try await images.forget(2000, ofHeader: info.id, "y")
        try await images.create("x", size: ByteCount(5))
        #expect(try await images.info("y").id == info.id)
    }

    @Test func formerNameIsFreedWithItsImage() async throws {
        let (pool, time) = (MemoryPool(), Clock())
        let images = images(pool, time)
        for isTrashed in [false, true] {
            _ = try await images.create("x", size: ByteCount(1 << 30))
            _ = try await images.watch("x", cookie: 1000)
            try await images.rename("x", to: "y")
            var objects = pool.objects
            for id in objects.objects.keys { objects.objects[id]?.watchers = [] }
            pool.objects = objects
            if isTrashed {
                try await images.moveToTrash("y", keptUntil: Timestamp(seconds: 0, nanoseconds: 0))
            } else {
                try await images.remove("y")
                #expect(!pool.objects.names.contains { $0.hasPrefix("rbd_id") })
            }
            try await images.create("x", size: ByteCount(5))
            try await images.remove("x")
        }
    }

    /// The command crashes before each of its requests, and is retried.
    @Test func retriedRenameReservesFormerName() async throws {
        var (stop, isDone) = (0, false)
        while !isDone {
            let (pool, time) = (MemoryPool(), Clock())
            let images = images(pool, time)
            let info = try await images.create("x", size: ByteCount(1 << 30))
            _ = try await MemoryPool.$client.withValue(2) { try await images.watch("x", cookie: 1000) }
            pool.begin(stopsBefore: stop)
            isDone = await MemoryPool.$client.withValue(3) { (try? await images.rename("x", to: "y")) != nil }
            pool.begin()
            let comment: Comment = "stopped before request \(stop)"
            var objects = pool.objects
            for id in objects.objects.keys { objects.objects[id]?.watchers.removeAll { $0.client == 3 } }
            pool.objects = objects
            if !isDone { try? await images.rename("x", to: "y") }
            #expect(try await images.info("y").id == info.id, comment)
            #expect(try await images.formerNames(of: info) == [1000: ["x"]], comment)
            #expect(try await images.image(formerlyCalled: "x")?.info.id == info.id, comment)
            stop += 1
        }
        #expect(stop > 8)
    }

    /// The last client has closed the image. Its gateway fails before each of the requests that free the name.
    @Test func removalFreesNameAfterInterruptedRelease() async throws {
        var (stop, isDone) = (0, false)
        while !isDone {
            let pool = MemoryPool()
            let images = images(pool, Clock())
            let info = try await images.create("x", size: ByteCount(1 << 20))
            _ = try await images.watch("x", cookie: 1000)
            try await images.rename("x", to: "y")
            pool.begin(stopsBefore: stop)
            isDone = await MemoryPool.$client.withValue(3) {
                (try? await images.forget(1000, ofHeader: info.id, "y")) != nil
            }
            pool.begin()
            var objects = pool.objects
            for id in objects.objects.keys { objects.objects[id]?.watchers = [] }
            pool.objects = objects
            try await images.remove("y")
            #expect(!pool.objects.names.contains("rbd_id.x"), "stopped before request \(stop)")
            stop += 1
        }
        #expect(stop > 8)
    }

    /// An earlier release freed the name and gave it to another image, which has since been renamed.
    @Test func removalKeepsNameReservedForAnotherImage() async throws {
        let (pool, time) = (MemoryPool(), Clock())
        let images = images(pool, time)
        _ = try await images.create("x", size: ByteCount(1 << 30))
        _ = try await images.watch("x", cookie: 1000)
        try await images.rename("x", to: "first")
        var objects = pool.objects
        for id in objects.objects.keys {
            objects.objects[id]?.watchers = []
            if id.name == ObjectName("rbd_id.x") { objects.objects[id] = nil }
        }
        pool.objects = objects
        let second = try await images.create("x", size: ByteCount(1 << 30))
        _ = try await images.watch("x", cookie: 2000)
        try await images.rename("x", to: "second")
        try await images.remove("first")
        #expect(try await images.image(formerlyCalled: "x")?.info.id == second.id)
        #expect(await errno { try await images.create("x", size: ByteCount(5)) } == 16)
    }

    @Test func formerNameOfUnusedImageIsFreeAtOnce() async throws {
        let bench = ImageBench()
        try await bench.images.create("x", size: ByteCount(1 << 30))
        try await bench.images.rename("x", to: "y")
        #expect(!bench.objects.contains("rbd_id.x"))
        try await bench.images.create("x", size: ByteCount(5))
    }
}

private final class Clock: Sendable { let seconds = Mutex<UInt32>(1_000_000) }
