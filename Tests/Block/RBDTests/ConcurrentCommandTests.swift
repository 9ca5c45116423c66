import ClientTestSupport
import Protocol
import RADOS
import Storage
import Synchronization
import Testing
import Wire

import RBD

/// Commands that race with other commands, or with the restart of a client's gateway.
@Suite struct ConcurrentCommandTests {
    private let never = Timestamp(seconds: 0, nanoseconds: 0)

    private func errno(_ body: () async throws -> Void) async -> Int32 {
        do { try await body() } catch { return (error as? RBDError)?.errno ?? -1 }
        return 0
    }

    /// Records that the image's client lost its connection at this time.
    private func disconnect(_ info: ImageInfo, at time: UInt64, in pool: MemoryPool) async throws {
        var owner = ImageOwner(client: 700, name: "a client", seat: "host")
        owner.leftAt = time
        _ = try await pool.perform(
            [.setOmap(entries: [KeyValue(ImageNaming.owner, owner.encoded)])], on: ImageNaming.header(info.id))
    }

    /// Images whose clock stays at 1000 seconds. A client reconnects while a command waits.
    private func images(_ pool: MemoryPool, returning name: Name? = nil) -> Images {
        let (next, waited) = (Counter(), Counter())
        let plain = Images(pool: pool, drawID: { next.next() }, now: { Timestamp(seconds: 1000, nanoseconds: 0) })
        return Images(
            pool: pool, drawID: { next.next() }, now: { Timestamp(seconds: 1000, nanoseconds: 0) },
            pause: { _ in
                guard let name, waited.next() == 3 else { return }
                _ = try? await MemoryPool.$client.withValue(701) { try await plain.watch(name, cookie: 1000) }
            })
    }

    @Test func imageCountsAsInUseWhileGatewayRestarts() async throws {
        for command in 0..<3 {
            let pool = MemoryPool()
            let images = images(pool, returning: "x")
            let info = try await images.create("x", size: ByteCount(1 << 30))
            try await images.createSnapshot("one", of: "x")
            if command != 1 { try await disconnect(info, at: 995, in: pool) }
            if command == 1 { try await images.removeSnapshot("one", of: "x") }
            if command == 1 { try await disconnect(info, at: 995, in: pool) }
            let status = await errno {
                switch command {
                case 0: _ = try await images.rollBack("x", to: "one")
                case 1: try await images.remove("x")
                default: try await images.moveToTrash("x", keptUntil: never)
                }
            }
            #expect(status == 16, "command \(command)")
            #expect(try await images.info("x").id == info.id)
        }
    }

    @Test func groupRollbackFailsIfClientReconnects() async throws {
        for (used, other) in [("a", "b"), ("b", "a")] as [(Name, Name)] {
            let pool = MemoryPool()
            let images = images(pool, returning: used)
            let groups = ImageGroups(images, pool: PoolID(1))
            try await groups.create("g")
            for name in ["a", "b"] as [Name] {
                try await images.create(name, size: ByteCount(1 << 30))
                try await groups.add(name, to: "g")
            }
            try await groups.createSnapshot("one", of: "g")
            try await images.resize(other, to: ByteCount(1 << 31))
            try await disconnect(images.info(used), at: 995, in: pool)
            #expect(await errno { try await groups.rollBack("g", to: "one") } == 16)
            #expect(try await images.info(other).header.size == ByteCount(1 << 31))
        }
    }

    @Test func clientThatNeverReconnectsDoesNotBlockRemoval() async throws {
        let pool = MemoryPool()
        let images = images(pool)
        for time in [995, 400] as [UInt64] {
            let info = try await images.create("x", size: ByteCount(1 << 30))
            try await disconnect(info, at: time, in: pool)
            try await images.remove("x")
        }
    }

    @Test func formerNameIsReservedDuringGatewayRestart() async throws {
        let pool = MemoryPool()
        let images = images(pool)
        let info = try await images.create("x", size: ByteCount(1 << 30))
        try await disconnect(info, at: 995, in: pool)
        try await images.rename("x", to: "y")
        #expect(try await images.image(formerlyCalled: "x")?.info.id == info.id)
        #expect(await errno { try await images.create("x", size: ByteCount(5)) } == 16)
        // The gateway is back, and the client reconnects under the old name.
        _ = try await images.watch("y", cookie: 2000)
        try await images.note(2000, asUserOf: "x")
        #expect(try await images.formerNames(of: info) == [2000: ["x"]])
    }

    /// A restore runs before each request of the command that moves the image to the trash.
    @Test func restoreRacingTrashMoveLeavesConsistentState() async throws {
        var (before, isDone) = (0, false)
        while !isDone {
            let pool = MemoryPool(groups: 1)
            let images = images(pool)
            let info = try await images.create("x", size: ByteCount(1 << 30))
            let hasMet = Mutex(false)
            pool.interpose(before: before) {
                hasMet.withLock { $0 = true }
                // Make the command appear dead.
                var objects = pool.objects
                for id in objects.objects.keys { objects.objects[id]?.watchers = [] }
                pool.objects = objects
                try? await MemoryPool.$client.withValue(9) { try await images.restore(info.id) }
            }
            try? await images.moveToTrash("x", keptUntil: never)
            isDone = !hasMet.withLock { $0 }
            pool.begin()
            let comment: Comment = "before request \(before)"
            try await MemoryPool.$client.withValue(10) {
                if try await images.trash().isEmpty {
                    #expect(try await images.list() == ["x"], comment)
                    try await images.rename("x", to: "y")
                    try await images.remove("y")
                } else {
                    try await images.restore(info.id)
                    #expect(try await images.list() == ["x"], comment)
                }
            }
            before += 1
        }
        #expect(before > 8)
    }

    /// A group is removed before any request of the command that adds an image to it.
    @Test func addRacingGroupRemovalLeavesNoMembership() async throws {
        var (before, isDone) = (0, false)
        while !isDone {
            let pool = MemoryPool(groups: 1)
            let images = images(pool)
            let groups = ImageGroups(images, pool: PoolID(1))
            try await images.create("x", size: ByteCount(1 << 30))
            try await groups.create("g")
            let hasMet = Mutex(false)
            pool.interpose(before: before) {
                hasMet.withLock { $0 = true }
                try? await groups.remove("g")
            }
            try? await groups.add("x", to: "g")
            isDone = !hasMet.withLock { $0 }
            if !isDone {
                try await groups.create("h")
                try await groups.add("x", to: "h")
                try await groups.remove("x", from: "h")
                try await images.remove("x")
            }
            before += 1
        }
        #expect(before > 5)
    }

    /// Two commands create the same group snapshot. If one reports success, the snapshot exists.
    @Test func concurrentGroupSnapshotsSucceedAtMostOnce() async throws {
        var (before, isDone) = (0, false)
        while !isDone {
            let pool = MemoryPool(groups: 1)
            let images = images(pool)
            let groups = ImageGroups(images, pool: PoolID(1))
            try await groups.create("g")
            for name in ["a", "b"] as [Name] {
                try await images.create(name, size: ByteCount(1 << 30))
                try await groups.add(name, to: "g")
            }
            let hasMet = Mutex(false)
            let isMadeByOther = Mutex(false)
            pool.interpose(before: before) {
                hasMet.withLock { $0 = true }
                let made = (try? await groups.createSnapshot("s", of: "g")) != nil
                isMadeByOther.withLock { $0 = made }
            }
            let isMade = (try? await groups.createSnapshot("s", of: "g")) != nil
            isDone = !hasMet.withLock { $0 }
            pool.begin()
            let comment: Comment = "before request \(before)"
            let isOthers = isMadeByOther.withLock { $0 }
            #expect(!(isMade && isOthers), comment)
            if isMade || isOthers {
                #expect(try await groups.snapshots(of: "g").map(\.isComplete) == [true], comment)
                for name in ["a", "b"] as [Name] {
                    #expect(try await images.info(name).header.snapshots.count == 1, comment)
                }
            }
            before += 1
        }
        #expect(before > 15)
    }
}
