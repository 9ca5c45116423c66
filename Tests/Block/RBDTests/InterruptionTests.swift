import ClientTestSupport
import Protocol
import Storage
import RADOS
import Synchronization
import Testing
import Wire

import RBD

/// Commands that crash, or race with another command, before each of their requests.
@Suite struct InterruptionTests {
    /// Runs `interrupt` with the pool stopping before request 0, 1, 2 … until it completes. Returns the number of
    /// requests.
    private func forEveryStop(
        prepare: (ImageBench) async throws -> Void, interrupt: (ImageBench) async throws -> Void,
        then check: (ImageBench, String) async throws -> Void
    ) async throws -> Int {
        var stop = 0
        while true {
            let bench = ImageBench()
            try await prepare(bench)
            bench.pool.begin(stopsBefore: stop)
            let ended = (try? await interrupt(bench)) != nil
            bench.pool.begin()
            try await check(bench, "stopped before request \(stop)")
            if ended { return stop }
            stop += 1
        }
    }

    @Test func retryCompletesInterruptedCreate() async throws {
        let stops = try await forEveryStop(
            prepare: { _ in },
            interrupt: { try await $0.images.create("x", size: ByteCount(111)) },
            then: { bench, comment in
                let again = try? await bench.images.create("x", size: ByteCount(222))
                try await bench.expectOnly("x", size: again == nil ? 111 : 222, comment)
            })
        #expect(stops >= 4)
    }

    @Test func removeClearsAnInterruptedCreate() async throws {
        _ = try await forEveryStop(
            prepare: { _ in },
            interrupt: { try await $0.images.create("x", size: ByteCount(111)) },
            then: { bench, comment in
                try? await bench.images.remove("x")
                try await bench.expectNothing(comment)
            })
    }

    @Test func retryCompletesInterruptedRemoval() async throws {
        let stops = try await forEveryStop(
            prepare: { bench in
                let info = try await bench.images.create("x", size: ByteCount(1 << 30))
                try await bench.putData(info, [0, 1, 2, 3, 20, 40])
            },
            interrupt: { try await $0.images.remove("x") },
            then: { bench, comment in
                try? await bench.images.remove("x")
                try await bench.expectNothing(comment)
            })
        #expect(stops >= 12)
    }

    /// A rejected removal changes nothing, wherever it stops.
    @Test func interruptedRemovalLeavesOpenImageIntact() async throws {
        let stops = try await forEveryStop(
            prepare: { bench in
                _ = try await bench.images.create("x", size: ByteCount(1 << 30))
                _ = try await bench.images.watch("x", cookie: 3)
            },
            interrupt: { bench in
                do { try await bench.images.remove("x") } catch let error as RBDError where error.errno == 16 {}
            },
            then: { bench, comment in
                let info = try await bench.images.info("x")
                let header = bench.pool.objects.object("rbd_header.\(info.id)")
                #expect(header?.omap[ImageNaming.removing] == nil && header?.watchers.count == 1, "\(comment)")
            })
        #expect(stops >= 4)
    }

    /// A client opens the image before each request of its removal. Exactly one of them succeeds.
    @Test func openAndRemovalExcludeEachOther() async throws {
        var outcomes: Set<Bool> = []
        for request in 0..<8 {
            let bench = ImageBench()
            _ = try await bench.images.create("x", size: ByteCount(1 << 30))
            let isOpen = Mutex(false)
            bench.pool.interpose(before: request) {
                let opened = (try? await bench.images.watch("x", cookie: 3)) != nil
                isOpen.withLock { $0 = opened }
            }
            let isRemoved = (try? await bench.images.remove("x")) != nil
            bench.pool.begin()
            #expect(isRemoved != isOpen.withLock { $0 }, "before request \(request)")
            if !isRemoved { #expect((try? await bench.images.info("x")) != nil, "before request \(request)") }
            outcomes.insert(isRemoved)
        }
        #expect(outcomes == [true, false])
    }

    /// A client opens the image before each request of a rollback, which then crashes. An open image must never have
    /// the rollback mark, because its clients would stop.
    @Test func openImageNeverGetsRollbackMark() async throws {
        var outcomes: Set<Bool> = []
        for request in 0..<11 {
            let bench = ImageBench()
            let info = try await bench.images.create("x", size: ByteCount(1 << 30))
            try await bench.images.createSnapshot("one", of: "x")
            let isOpen = Mutex(false)
            bench.pool.interpose(before: request) {
                // This cookie differs from the one that the command draws for its own watch.
                let opened = (try? await bench.images.watch("x", cookie: 1000)) != nil
                isOpen.withLock { $0 = opened }
                bench.pool.begin(stopsBefore: 1)
            }
            _ = try? await bench.images.rollBack("x", to: "one")
            let header = bench.pool.objects.object("rbd_header.\(info.id)")
            let isMarked = header?.omap[ImageNaming.rollingBack] != nil
            #expect(isMarked != isOpen.withLock { $0 }, "before request \(request)")
            outcomes.insert(isMarked)
        }
        #expect(outcomes == [true, false])
    }

    /// Opening is made to fail before each of its requests. It must leave no watch that delays others, and no opener
    /// record that would make a rollback blocklist the client.
    @Test func failedOpenLeavesNoWatch() async throws {
        var failures = 0
        for request in 0..<8 {
            let bench = ImageBench()
            let info = try await bench.images.create("x", size: ByteCount(1 << 30))
            bench.pool.interpose(before: request) {
                _ = try? await bench.pool.perform([.remove], on: ImageNaming.idObject("x"))
            }
            let isOpen = (try? await bench.images.watch("x", cookie: 3)) != nil
            bench.pool.begin()
            if !isOpen { failures += 1 }
            let header = try #require(bench.pool.objects.object("rbd_header.\(info.id)"))
            #expect(header.watchers.isEmpty == !isOpen, "before request \(request)")
            #expect((header.omap[ImageNaming.openHandleKey(3)] == nil) == !isOpen, "before request \(request)")
        }
        #expect(failures >= 4)
    }

    @Test func createAfterAnInterruptedRemovalNeverShowsOldData() async throws {
        _ = try await forEveryStop(
            prepare: { bench in
                let info = try await bench.images.create("x", size: ByteCount(1 << 30))
                try await bench.putData(info, [0, 1, 2])
            },
            interrupt: { try await $0.images.remove("x") },
            then: { bench, comment in
                if (try? await bench.images.create("x", size: ByteCount(5))) == nil {
                    try? await bench.images.remove("x")
                    try await bench.images.create("x", size: ByteCount(5))
                }
                try await bench.expectOnly("x", size: 5, comment)
            })
    }

    @Test func retriedShrinkLeavesNothingBeyondEnd() async throws {
        _ = try await forEveryStop(
            prepare: { bench in
                let info = try await bench.images.create("x", size: ByteCount(1 << 30))
                try await bench.putData(info, [0, 5, 9, 30])
            },
            interrupt: { try await $0.images.resize("x", to: ByteCount(5 << 22), allowShrink: true) },
            then: { bench, comment in
                bench.expireWatches()
                try await bench.images.resize("x", to: ByteCount(5 << 22), allowShrink: true)
                #expect(bench.objects.filter { $0.contains("rbd_data") }.count == 1, "\(comment)")
                #expect(try await bench.images.info("x").header.size == ByteCount(5 << 22), "\(comment)")
            })
    }

    @Test func growingAfterAnInterruptedShrinkShowsZeros() async throws {
        _ = try await forEveryStop(
            prepare: { bench in
                let info = try await bench.images.create("x", size: ByteCount(1 << 30))
                try await bench.putData(info, [0, 5, 9, 30])
            },
            interrupt: { try await $0.images.resize("x", to: ByteCount(5 << 22), allowShrink: true) },
            then: { bench, comment in
                bench.expireWatches()
                guard try await bench.images.info("x").header.size == ByteCount(5 << 22) else { return }
                try await bench.images.resize("x", to: ByteCount(1 << 30))
                #expect(bench.objects.filter { $0.contains("rbd_data") }.count == 1, "\(comment)")
            })
    }

    /// A client answers late, or only after the command has crashed. Until then, all its data must remain.
    @Test func shrinkTrimsOnlyAfterAllWritersAcknowledge() async throws {
        let isAware = Mutex(false)
        let left = Mutex(Set<Int>())
        let stops = try await forEveryStop(
            prepare: { bench in
                let info = try await bench.images.create("x", size: ByteCount(1 << 30))
                try await bench.putData(info, [0, 5, 9, 30])
                _ = try await bench.images.watch("x", cookie: 1000)
                isAware.withLock { $0 = false }
                let rounds = Mutex(0)
                bench.pool.objects.answer = { _, notice in
                    let answers = rounds.withLock { round in
                        round += 1
                        return round > 3
                    }
                    guard answers else { return nil }
                    isAware.withLock { $0 = true }
                    return notice
                }
            },
            interrupt: { try await $0.images.resize("x", to: ByteCount(5 << 22), allowShrink: true) },
            then: { bench, comment in
                let data = bench.objects.filter { $0.contains("rbd_data") }.count
                #expect(data == 4 || isAware.withLock { $0 }, "\(comment)")
                left.withLock { _ = $0.insert(data) }
            })
        #expect(stops > 14 && left.withLock { $0.isSuperset(of: [4, 1]) })
    }

    /// A live client does not answer. The image keeps its old size and all its data.
    @Test func unacknowledgedResizeIsUndone() async throws {
        let bench = ImageBench()
        let info = try await bench.images.create("x", size: ByteCount(1 << 30))
        try await bench.putData(info, [0, 5, 9, 30])
        _ = try await bench.images.watch("x", cookie: 1000)
        let before = bench.pool.objects.objects
        bench.pool.objects.answer = { _, _ in nil }
        for size in [ByteCount(5 << 22), ByteCount(1 << 31)] {
            let error = await #expect(throws: RBDError.self) {
                try await bench.images.resize("x", to: size, allowShrink: true)
            }
            #expect(error?.errno == 110)
            #expect(error?.description.hasPrefix("image 'rbd/x' was not resized: test has the image open") == true)
            #expect(bench.pool.objects.objects == before)
        }
    }

    /// A gateway was suspended until its watch expired. A shrink blocklists it, so that its writes in flight cannot
    /// arrive after the trim. Growing does not blocklist it.
    @Test func shrinkBlocklistsSuspendedClient() async throws {
        for size in [ByteCount(5 << 22), ByteCount(1 << 31)] {
            let bench = ImageBench()
            let info = try await bench.images.create("x", size: ByteCount(1 << 30))
            _ = try await bench.images.watch("x", cookie: 1000)
            bench.expireWatches()
            try await MemoryPool.$client.withValue(2) {
                _ = try await bench.images.resize("x", to: size, allowShrink: true)
            }
            let isBlocklisted = (try? await bench.putData(info, [30])) == nil
            #expect(isBlocklisted == (size < info.header.size))
        }
    }

    /// A shrink crashes, and the next command grows the image again. A client that was suspended throughout would miss
    /// the trim and carry on.
    @Test func resizeAfterInterruptedShrinkBlocklistsSuspendedClient() async throws {
        let stops = try await forEveryStop(
            prepare: { bench in
                try await bench.images.create("x", size: ByteCount(1 << 30))
                _ = try await bench.images.watch("x", cookie: 1000)
                bench.expireWatches()
            },
            interrupt: { bench in
                try await MemoryPool.$client.withValue(2) {
                    _ = try await bench.images.resize("x", to: ByteCount(5 << 22), allowShrink: true)
                }
            },
            then: { bench, comment in
                bench.expireWatches()
                let grown = try await MemoryPool.$client.withValue(3) { () async throws -> ImageInfo? in
                    guard try await bench.images.info("x").header.size == ByteCount(5 << 22) else { return nil }
                    return try await bench.images.resize("x", to: ByteCount(1 << 30))
                }
                guard let grown else { return }
                let isBlocklisted = (try? await bench.putData(grown, [30])) == nil
                #expect(isBlocklisted, "\(comment)")
                let header = bench.pool.objects.object("rbd_header.\(grown.id)")
                #expect(header?.omap[ImageNaming.shrinking] == nil, "\(comment)")
            })
        #expect(stops > 10)
    }

    /// Before each request of a resize, another client grows the image and writes to the new space. The data stays,
    /// unless it lies beyond the final size.
    @Test func concurrentResizesLoseNoData() async throws {
        let (small, large, object) = (ByteCount(5 << 22), ByteCount(30 << 22), 20 as UInt64)
        for target in [large, small] {
            for request in 0..<24 {
                let bench = ImageBench()
                let isWritten = Mutex(false)
                let start = target == large ? small : ByteCount(40 << 22)
                let info = try await bench.images.create("x", size: start)
                bench.pool.interpose(before: request) {
                    guard (try? await bench.images.resize("x", to: large)) != nil else { return }
                    try? await bench.putData(info, [object])
                    isWritten.withLock { $0 = true }
                }
                _ = try? await bench.images.resize("x", to: target, allowShrink: true)
                bench.pool.begin()
                let size = try await bench.images.info("x").header.size
                guard isWritten.withLock({ $0 }), size > small else { continue }
                #expect(bench.objects.filter { $0.contains("rbd_data") }.count == 1, "\(target), before \(request)")
            }
        }
    }

    /// A resize excludes other commands until its watch expires.
    @Test func resizeIsRejectedWhileAnotherHoldsLease() async throws {
        let bench = ImageBench()
        let info = try await bench.images.create("x", size: ByteCount(30 << 22))
        try await bench.putData(info, [1, 20])
        bench.pool.begin(stopsBefore: 9)
        await #expect(throws: RBDError.self) {
            try await bench.images.resize("x", to: ByteCount(5 << 22), allowShrink: true)
        }
        bench.pool.begin()
        do {
            try await bench.images.resize("x", to: ByteCount(40 << 22))
            Issue.record("a second resize was let in")
        } catch {
            #expect(
                error.errno == 16
                    && error.description.hasPrefix("another command is changing image 'rbd/x', test: wait"))
        }
        bench.expireWatches()
        try await bench.images.resize("x", to: ByteCount(40 << 22))
        #expect(bench.objects == ["rbd_data.\(info.id).0000000000000001", "rbd_header.\(info.id)", "rbd_id.x"])
        #expect(bench.pool.objects.object("rbd_header.\(info.id)")?.watchers == [])
        #expect(bench.pool.objects.object("rbd_header.\(info.id)")?.omap[ImageNaming.changing] == nil)
    }

    /// A command on this host was killed. The next one blocklists it instead of waiting for its watch to expire. If it
    /// answers, it is alive, for example in another container.
    @Test(arguments: [false, true]) func killedCommandIsNotWaitedFor(answers: Bool) async throws {
        for next in ["resize", "rm", "rollback", "trash"] {
            let bench = ImageBench()
            let info = try await bench.images.create("x", size: ByteCount(30 << 22))
            try await bench.images.createSnapshot("s", of: "x")
            if next == "rm" { try await bench.images.removeSnapshot("s", of: "x") }
            bench.pool.begin(stopsBefore: 9)
            await #expect(throws: RBDError.self) {
                try await bench.images.resize("x", to: ByteCount(5 << 22), allowShrink: true)
            }
            bench.pool.begin()
            #expect(bench.pool.objects.object("rbd_header.\(info.id)")?.watchers.count == 1)
            bench.pool.objects.answer = { _, payload in answers ? payload : nil }
            let images = Images(pool: bench.pool, drawID: { 99 }, pause: { _ in }, hasEnded: { $0 == "test" })
            let result = await MemoryPool.$client.withValue(2) { () async -> Result<Void, RBDError> in
                do throws(RBDError) {
                    switch next {
                    case "resize": try await images.resize("x", to: ByteCount(40 << 22))
                    case "rm": try await images.remove("x")
                    case "rollback": _ = try await images.rollBack("x", to: "s")
                    default: try await images.moveToTrash("x", keptUntil: Timestamp(seconds: 1, nanoseconds: 0))
                    }
                    return .success(())
                } catch { return .failure(error) }
            }
            let isBlocklisted = (try? await bench.images.info("x")) == nil
            if answers {
                #expect(throws: RBDError.self, "\(next)") { try result.get() }
            } else {
                #expect(throws: Never.self, "\(next)") { try result.get() }
            }
            #expect(isBlocklisted != answers, "\(next)")
        }
    }

    /// The previous release identifies a lease holder only by its watch cookie. The lease is valid while the watch is,
    /// and no client is blocklisted when it expires.
    @Test func leaseOfPreviousReleaseIsHonoured() async throws {
        let bench = ImageBench()
        let info = try await bench.images.create("x", size: ByteCount(5 << 22))
        let steps: [ObjectOperation] = [
            .setOmap(entries: [KeyValue(ImageNaming.changing, ImageNaming.number(2))]),
            .watch(cookie: 2, timeoutMilliseconds: 30_000),
        ]
        _ = try await bench.pool.perform(steps, on: ImageNaming.header(info.id))
        let error = await #expect(throws: RBDError.self) {
            try await bench.images.resize("x", to: ByteCount(40 << 22))
        }
        #expect(error?.errno == 16)
        bench.expireWatches()
        try await bench.images.resize("x", to: ByteCount(40 << 22))
        let isBlocklisted = await MemoryPool.$client.withValue(2) { (try? await bench.images.info("x")) == nil }
        #expect(!isBlocklisted)
    }

    /// A resize is suspended until its watch expires, and another command takes its lease. Each worker finishes at most
    /// the request that it had started.
    @Test(arguments: [2, 6]) func resizeThatLostItsLeaseStopsTrimming(moment: Int) async throws {
        let bench = ImageBench()
        let info = try await bench.images.create("x", size: ByteCount(1 << 30))
        try await bench.putData(info, Array(0..<40))
        let (pool, header) = (bench.pool, ImageNaming.header(info.id))
        let polls = Mutex(0)
        // Each worker reads the clock before each change, so suspend it there.
        let images = Images(
            pool: pool, drawID: { 99 },
            now: {
                polls.withLock { polls in
                    polls += 1
                    if polls == moment {
                        var objects = pool.objects
                        objects.objects[pool.id(of: header)]?.omap[ImageNaming.changing] = ImageNaming.number(7)
                        objects.objects[pool.id(of: header)]?.watchers = []
                        pool.objects = objects
                    }
                    return Timestamp(seconds: polls < moment ? 1 : 41, nanoseconds: 0)
                }
            })
        let error = await #expect(throws: RBDError.self) {
            try await images.resize("x", to: ByteCount(1 << 22 + 100), allowShrink: true)
        }
        #expect(error?.errno == 16)
        let left = bench.objects.filter { $0.contains("rbd_data") }.count
        if moment == 2 {
            let first = pool.objects.object("rbd_data.\(info.id).0000000000000001")
            #expect(left == 40 && first?.data.allSatisfy { $0 == 7 } == true)
        } else {
            #expect(left >= 40 - 2 * moment, "\(left) of 40 are left")
        }
    }

    /// Each request takes a whole renewal period. The resize must still progress between renewals.
    @Test func resizeProgressesWhenRenewalsAreSlow() async throws {
        let bench = ImageBench(groups: 1)
        let info = try await bench.images.create("x", size: ByteCount(1 << 30))
        try await bench.putData(info, [0, 5, 9])
        let pool = bench.pool
        let period = ImageLimits.renewalMilliseconds / 1000
        let images = Images(
            pool: pool, drawID: { 99 }, now: { Timestamp(seconds: UInt32(pool.requests * period), nanoseconds: 0) })
        pool.begin(stopsBefore: 1000)
        try await images.resize("x", to: ByteCount(1 << 22), allowShrink: true)
        #expect(bench.objects.filter { $0.contains("rbd_data") }.count == 1)
    }

    /// The watch of a resize expires before each request after it has the lease. Another client then grows the image
    /// and writes. All remaining requests of the first resize have no effect.
    @Test func requestsOfExpiredResizeAreRejected() async throws {
        let large = ByteCount(1 << 30)
        for request in 4..<12 {
            let bench = ImageBench(groups: 1)
            let info = try await bench.images.create("x", size: large)
            try await bench.putData(info, Array(0..<40))
            bench.pool.interpose(before: request) {
                bench.expireWatches()
                await MemoryPool.$client.withValue(2) {
                    _ = try? await bench.images.resize("x", to: large)
                    try? await bench.putData(info, Array(0..<40))
                }
            }
            let error = await #expect(throws: RBDError.self) {
                try await bench.images.resize("x", to: ByteCount(1 << 22), allowShrink: true)
            }
            #expect(error?.errno == 108, "before request \(request)")
            #expect(bench.objects.filter { $0.contains("rbd_data") }.count == 40, "before request \(request)")
        }
    }

    /// Cancelling a command's task stops its workers and releases the lease.
    @Test func cancelledResizeRemovesNothing() async throws {
        let bench = ImageBench()
        let info = try await bench.images.create("x", size: ByteCount(1 << 30))
        try await bench.putData(info, [1, 2, 3])
        let error = await #expect(throws: RBDError.self) {
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                tasks.cancelAll()
                tasks.addTask { try await bench.images.resize("x", to: ByteCount(1 << 22), allowShrink: true) }
                try await tasks.next()
            }
        }
        #expect(error?.errno == 125)
        #expect(bench.objects.filter { $0.contains("rbd_data") }.count == 3)
        #expect(bench.pool.objects.object("rbd_header.\(info.id)")?.omap[ImageNaming.changing] == nil)
    }

    /// A second create runs before each request of the first. One succeeds and the other fails.
    @Test func onlyOneOfTwoConcurrentCreatesSucceeds() async throws {
        for request in 0..<6 {
            let bench = ImageBench()
            let second = Mutex(false)
            bench.pool.interpose(before: request) {
                let isMade = (try? await bench.images.create("x", size: ByteCount(222))) != nil
                second.withLock { $0 = isMade }
            }
            let first = (try? await bench.images.create("x", size: ByteCount(111))) != nil
            #expect(first != second.withLock { $0 }, "before request \(request)")
            try await bench.expectOnly("x", size: first ? 111 : 222, "before request \(request)")
        }
    }

    /// A removal runs before each request of a create, and vice versa. The image is either complete or removable.
    @Test func concurrentCreateAndRemoveLeaveConsistentState() async throws {
        for request in 0..<12 {
            for createsFirst in [true, false] {
                let bench = ImageBench()
                let comment = "\(createsFirst ? "removal in a creation" : "creation in a removal") at \(request)"
                if !createsFirst {
                    let info = try await bench.images.create("x", size: ByteCount(1 << 30))
                    try await bench.putData(info, [1, 2])
                }
                bench.pool.interpose(before: request) {
                    if createsFirst {
                        try? await bench.images.remove("x")
                    } else {
                        _ = try? await bench.images.create("x", size: ByteCount(5))
                    }
                }
                if createsFirst {
                    _ = try? await bench.images.create("x", size: ByteCount(5))
                } else {
                    try? await bench.images.remove("x")
                }
                bench.pool.begin()
                if (try? await bench.images.info("x")) != nil {
                    try await bench.expectOnly("x", size: 5, comment)
                } else {
                    // The image does not exist. A create must succeed, after at most one removal.
                    try? await bench.images.remove("x")
                    try await bench.images.create("x", size: ByteCount(9))
                    try await bench.expectOnly("x", size: 9, comment)
                }
            }
        }
    }
}
