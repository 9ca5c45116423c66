import ClientTestSupport
import Conditions
import Protocol
import Storage
import RADOS
import Synchronization
import Testing
import Wire

import RBD

/// Images that are moved while a client writes to them, and commands that crash midway.
@Suite struct MigrationTests {
    /// An image `old` with a snapshot, a client that has it open, and what it has written.
    private final class World: @unchecked Sendable {
        let bench: CloneBench
        private(set) var images: Images!
        private(set) var mover: ImageMover!
        private(set) var model: [UInt8]
        private var handle: OpenClone!
        private var pending: [OpenClone.Answer] = []
        /// True if the client has been notified of a header change.
        let wasNotified = Mutex(false)
        /// Writes that waited for the new image.
        var waited = 0

        init(seed: UInt64) async throws {
            let bench = CloneBench(seed: seed)
            self.bench = bench
            model = (0..<20_000).map { _ in UInt8(1 + bench.random(255)) }
            let draw = Counter()
            images = Images(
                pool: bench.bench.pool, drawID: { draw.next() + 1000 }, now: { Timestamp(seconds: 1, nanoseconds: 2) },
                pause: { [weak self] _ in
                    self?.rereadHeader()
                    try? await self?.bench.follow()
                })
            let images = images!
            mover = ImageMover(images) { old, new, _, to async throws(RBDError) in
                do {
                    let data = try await bench.content(old.info.name, at: to.name) ?? []
                    let target = try await bench.open(new.info.name)
                    let write = bench.use { target.write(0, data) }
                    target.close()
                    guard write.outcome == .done else { throw RBDError(errno: 5, "\(write.outcome as Any)") }
                    try await images.createSnapshot(to.name, of: new.info.name)
                } catch { throw error as? RBDError ?? RBDError(errno: 5, "\(error)") }
                return 1
            }
            try await images.create("old", size: ByteCount(20_000), options: ImageOptions(order: 13))
            try await images.setMetadata("conf_rbd_qos_iops_limit", to: "500", of: "old")
            handle = try await bench.open("old")
            bench.use { _ = handle.write(0, model) }
            first = model
            try await images.createSnapshot("first", of: "old")
            bench.refreshHeaders()
            var objects = bench.bench.pool.objects
            objects.answer = { [weak self] _, payload in
                self?.wasNotified.withLock { $0 = true }
                return payload
            }
            bench.bench.pool.objects = objects
        }
        private(set) var first: [UInt8] = []

        /// Makes the client write. A notified client rereads the header before it acknowledges.
        func write() {
            rereadHeader()
            let start = bench.random(19_000)
            let data = (0..<900).map { UInt8(1 + ($0 + start) % 255) }
            pending.append(bench.use { handle.write(start, data) })
            model.replaceSubrange(start..<start + 900, with: data)
            if pending.last?.outcome == nil { waited += 1 }
        }

        private func rereadHeader() {
            if wasNotified.withLock({ told in
                defer { told = false }
                return told
            }) {
                bench.use { handle.image.renew() }
            }
        }

        /// Releases the hold of a crashed move, so that waiting requests continue.
        func takeBack() async throws {
            bench.bench.expireLeases()
            for id in ["old", "new"] as [Name] {
                guard let info = try? await images.info(id) else { continue }
                _ = try await bench.bench.pool.perform(
                    [.assertExists, .removeOmap(keys: [ImageNaming.hold])], on: info.headerObject)
            }
            bench.refreshHeaders()
            try await bench.follow()
        }

        /// Checks that the image that the name resolves to has all acknowledged writes.
        func check(_ name: Name, _ comment: Comment) async throws {
            #expect(pending.allSatisfy { $0.outcome == .done }, comment)
            let isSeen = handle.content == model
            #expect(isSeen, comment)
            let info = try await images.leading(to: name).info
            let isThere = try await bench.content(info.name) == model
            #expect(isThere, comment)
            let isKept = try await bench.content(info.name, at: "first") == first
            #expect(isKept, comment)
        }

        /// The client reads the beginning.
        func read() -> OpenClone.Answer { bench.use { handle.read(0, 100) } }

        /// The ranges that the client sees as changed since a snapshot.
        func changes(since snap: SnapID) -> ImageOutcome? {
            let answer = OpenClone.Answer(0)
            bench.use {
                handle.image.ask(.hasChanged(since: snap), offset: 0, length: 20_000, isOne: false, reply: answer)
            }
            return answer.outcome
        }

        func expectMigrated(_ comment: Comment) async throws {
            #expect(try await images.list() == ["new"], comment)
            let info = try await images.info("new")
            #expect(info.header.move == nil && info.header.layout.stripeCount == 3, comment)
            #expect(info.header.snapshots.map(\.name) == ["first"], comment)
            #expect(try await images.metadata(of: "new").map(\.value) == ["500"], comment)
            #expect(bench.bench.objects.filter { $0.contains("rbd_header") }.count == 1, comment)
            // The old name may be reserved for clients that still use it.
            #expect(bench.bench.objects.allSatisfy { $0.contains(info.id) || $0.hasPrefix("rbd_id.") }, comment)
            // Clients can find the image by its original id.
            let first = info.header.origin?.split(separator: ".").last ?? ""
            let place = bench.bench.pool.objects.object("rbd_directory")?.omap[Bytes("nacre_moved_\(first)")]
            #expect(place?.array.suffix(info.id.utf8.count) == Array(info.id.utf8)[...], comment)
        }

        func prepare() async throws {
            let layout = try ImageLayout(order: 14, stripeUnit: 4096, stripeCount: 3)
            try await mover.prepare("old", to: "new", in: images, options: ImageOptions(layout: layout))
        }
    }

    @Test(.whenOptimised) func clientKeepsWritingThroughoutMigration() async throws {
        var (request, isDone, waited) = (0, false, 0)
        while !isDone {
            let world = try await World(seed: UInt64(request + 1))
            world.bench.bench.pool.interpose(before: request) { world.write() }
            try await world.prepare()
            try await world.mover.execute("new")
            try await world.mover.commit("new")
            isDone = world.bench.bench.pool.requests <= request
            world.bench.bench.pool.begin()
            world.write()
            try await world.check("new", "before request \(request)")
            try await world.expectMigrated("before request \(request)")
            waited += world.waited
            request += 2
        }
        #expect(request > 100 && waited > 5)
    }

    /// The command crashes before each of its requests. Each name that still exists leads to all written data, and
    /// retrying the commands completes the migration.
    @Test(.whenOptimised) func interruptedMigrationLeavesOneConsistentImage() async throws {
        var (request, isDone) = (0, false)
        while !isDone {
            let world = try await World(seed: UInt64(request + 1))
            let comment: Comment = "stopped before request \(request)"
            world.bench.bench.pool.begin(stopsBefore: request)
            isDone = (try? await move(world)) != nil
            world.bench.bench.pool.begin()
            world.write()
            try await world.takeBack()
            world.write()
            let names = try await world.images.list()
            for name in names where (try? await world.images.info(name)) != nil { try await world.check(name, comment) }
            for _ in 0..<2 where (try? await world.images.info("old")) != nil || names == ["old", "new"] {
                try? await move(world)
            }
            try? await world.mover.commit("new")
            world.write()
            try await world.check("new", comment)
            try await world.expectMigrated(comment)
            request += 2
        }
        #expect(request > 100)
    }

    @Test func migratedImageCanGetFormerNameBack() async throws {
        let world = try await World(seed: 3)
        try await move(world)
        #expect(try await world.images.image(formerlyCalled: "old") != nil, "its client may come back by it")
        try await world.images.rename("new", to: "old")
        world.write()
        try await world.check("old", "given its name back")
        #expect(try await world.images.list() == ["old"])
        let info = try await world.images.info("old")
        #expect(try await world.images.formerNames(of: info).values.allSatisfy { !$0.contains("old") })
    }

    private func move(_ world: World) async throws {
        // Steps that an earlier attempt completed are rejected; ignore those errors.
        try await ignoring([2, 16]) { try await world.prepare() }
        try await ignoring([22]) { try await world.mover.execute("new") }
        try await world.mover.commit("new")
    }

    private func ignoring(_ errnos: [Int32], _ body: () async throws -> Void) async throws {
        do { try await body() } catch {
            guard let failure = error as? RBDError, errnos.contains(failure.errno) else { throw error }
        }
    }

    @Test func abortedMigrationLeavesImageUnchanged() async throws {
        var (request, isDone) = (0, false)
        while !isDone {
            let world = try await World(seed: UInt64(request + 1))
            let before = world.bench.bench.objects
            try await world.prepare()
            try await world.mover.execute("old")
            world.bench.bench.pool.begin(stopsBefore: request)
            isDone = (try? await world.mover.abort("new")) != nil
            world.bench.bench.pool.begin()
            if !isDone { try await world.mover.abort("old") }
            world.write()
            let comment: Comment = "stopped before request \(request)"
            try await world.check("old", comment)
            #expect(world.bench.bench.objects == before, comment)
            let info = try await world.images.info("old")
            #expect(info.header.move == nil && info.header.features == 32, comment)
            #expect(info.header.snapshots.map(\.name) == ["first"], comment)
            request += 1
        }
        #expect(request > 10)
    }

    /// Otherwise, writes of a client whose watch expired could arrive after the copy, and be acknowledged but lost.
    @Test func silentClientIsBlocklistedBeforeCopy() async throws {
        let world = try await World(seed: 1)
        try await world.prepare()
        let pool = world.bench.bench.pool
        var objects = pool.objects
        for id in objects.objects.keys { objects.objects[id]?.watchers = [] }
        pool.objects = objects
        let images = world.images!
        let wereBlocklisted = Mutex<[Bool]>([])
        let mover = ImageMover(images) { old, new, _, to async throws(RBDError) in
            let answer = await MemoryPool.$client.withValue(7) {
                try? await pool.perform([.assertExists], on: old.info.headerObject)
            }
            wereBlocklisted.withLock { $0.append(answer == nil) }
            try await images.createSnapshot(to.name, of: new.info.name)
            return 1
        }
        try await mover.execute("old")
        #expect(wereBlocklisted.withLock { !$0.isEmpty && $0.allSatisfy { $0 } })
    }

    /// Another client may write to the new image before this client learns of it.
    @Test func readsWaitWhileMigrationHoldsImage() async throws {
        let world = try await World(seed: 1)
        try await world.prepare()
        let header = try await world.images.info("old").headerObject
        let hold = KeyValue(ImageNaming.hold, Bytes("me"))
        _ = try await world.bench.bench.pool.perform([.setOmap(entries: [hold])], on: header)
        world.bench.refreshHeaders()
        let read = world.read()
        #expect(read.outcome == nil)
        try await world.takeBack()
        #expect(read.bytes == Array(world.model[..<100]))
    }

    /// Snapshots get new ids in the new image. There, an old id may refer to another snapshot, so a diff since it could
    /// miss changes.
    @Test func diffSinceOldSnapshotIDReportsEverything() async throws {
        let world = try await World(seed: 1)
        let first = try #require(try await world.images.info("old").header.snapshots.first)
        try await world.prepare()
        try await world.mover.execute("new")
        try await world.mover.commit("new")
        let moved = try #require(try await world.images.info("new").header.snapshots.first)
        #expect(moved.id != first.id)
        #expect(world.changes(since: first.id) == .extents([ImageExtent(length: 20_000, isSo: true)]))
    }

    /// An image can change its layout without a new name.
    @Test(.whenOptimised) func migrationCanKeepImageName() async throws {
        var (request, isDone) = (0, false)
        while !isDone {
            let world = try await World(seed: UInt64(request + 1))
            let options = ImageOptions(layout: try ImageLayout(order: 15, stripeUnit: 8192, stripeCount: 2))
            try await world.mover.prepare("old", in: world.images, options: options)
            try await world.mover.execute("old")
            world.bench.bench.pool.begin(stopsBefore: request)
            isDone = (try? await world.mover.commit("old")) != nil
            world.bench.bench.pool.begin()
            try await world.takeBack()
            if !isDone { do { try await world.mover.commit("old") } catch { #expect(error.errno == 22, "\(error)") } }
            world.write()
            let comment: Comment = "stopped before request \(request)"
            try await world.check("old", comment)
            #expect(try await world.images.list() == ["old"], comment)
            #expect(try await world.images.info("old").header.layout == options.layout, comment)
            request += 1
        }
        #expect(request > 50)
    }

    /// Commands cannot change an image while it is moved, and errors name what blocks a migration.
    @Test func conflictsWithMigrationAreReported() async throws {
        let world = try await World(seed: 1)
        let images = world.images!
        func refusal(_ body: () async throws -> Void) async -> String {
            do { try await body() } catch let error as RBDError { return "\(error.errno) \(error.description)" } catch {
            }
            return "none"
        }
        #expect(await refusal { try await world.mover.execute("old") }.hasPrefix("22 "))
        try await images.clone("first", of: "old", to: "clone", in: images)
        #expect(await refusal { try await world.prepare() }.contains("rbd/clone"))
        try await images.remove("clone")
        let groups = ImageGroups(images, pool: PoolID(1))
        try await groups.create("g")
        try await groups.add("old", to: "g")
        #expect(await refusal { try await world.prepare() }.hasPrefix("31 "))
        try await groups.remove("g")

        try await world.prepare()
        #expect(await refusal { try await world.mover.commit("old") }.contains("migration execute"))
        for name in ["old", "new"] as [Name] {
            for refusal in [
                await refusal { try await images.resize(name, to: ByteCount(1 << 20)) },
                await refusal { try await images.createSnapshot("s", of: name) },
                await refusal { try await images.rename(name, to: "x") },
                await refusal { try await images.remove(name) },
                await refusal { try await images.moveToTrash(name, keptUntil: Timestamp(seconds: 0, nanoseconds: 0)) },
                await refusal { try await world.prepare() },
            ] { #expect(refusal.hasPrefix("16 "), "\(name): \(refusal)") }
        }
        #expect(await refusal { try await images.removeSnapshot("first", of: "old") }.contains("migration"))
        #expect(await refusal { try await images.clone("first", of: "old", to: "c", in: images) }.hasPrefix("16 "))
        try await world.mover.abort("old")
        #expect(try await images.list() == ["old"])
    }
}
