import ClientTestSupport
import Protocol
import RADOS
import Synchronization
import Testing
import Wire

import RBD

/// Renaming, trashing and restoring images, with a crash or another command before each request.
@Suite struct RenameTests {
    private func forEveryStop(
        _ interrupt: (ImageBench) async throws -> Void, then check: (ImageBench, ImageInfo, String) async throws -> Void
    ) async throws -> Int {
        var stop = 0
        while true {
            let bench = ImageBench()
            let info = try await bench.images.create("x", size: ByteCount(1 << 30))
            try await bench.putData(info, [0, 3])
            bench.pool.begin(stopsBefore: stop)
            let ended = (try? await interrupt(bench)) != nil
            bench.pool.begin()
            bench.expireWatches()
            try await check(bench, info, "stopped before request \(stop)")
            if ended { return stop }
            stop += 1
        }
    }

    /// The names that resolve to an image.
    private func names(_ bench: ImageBench, of id: String) async -> [Name] {
        var found: [Name] = []
        for name: Name in ["x", "y", "z"] where await (try? bench.images.info(name))?.id == id {
            found.append(name)
        }
        return found
    }

    @Test func interruptedRenameLeavesExactlyOneName() async throws {
        let seen = Mutex(Set<Name>())
        let stops = try await forEveryStop {
            try await $0.images.rename("x", to: "y")
        } then: { bench, info, comment in
            let names = await names(bench, of: info.id)
            let listed = try await bench.images.list()
            #expect(names.count == 1 && names == listed, "\(comment): \(names)")
            seen.withLock { _ = $0.insert(names[0]) }
            // A retry completes the rename, and another image can then take the old name.
            try? await bench.images.rename("x", to: "y")
            #expect(await self.names(bench, of: info.id) == ["y"], "\(comment)")
            #expect(bench.directory == ["id_\(info.id)", "name_y"], "\(comment)")
            #expect(!bench.objects.contains("rbd_id.x"), "\(comment)")
            let new = try await bench.images.create("x", size: ByteCount(5))
            #expect(new.id != info.id && bench.objects.filter { $0.contains("rbd_data.\(info.id)") }.count == 2)
        }
        #expect(stops >= 10 && seen.withLock { $0 } == ["x", "y"])
    }

    @Test func interruptedRenameAllowsOtherCommands() async throws {
        _ = try await forEveryStop {
            try await $0.images.rename("x", to: "y")
        } then: { bench, info, comment in
            let name = await names(bench, of: info.id)[0]
            // Creating an image under the other name leaves this image's header and data intact.
            let other: Name = name == "x" ? "y" : "x"
            let new = try await bench.images.create(other, size: ByteCount(5))
            #expect(try await bench.images.info(name) == info.named(name), "\(comment)")
            try await bench.images.remove(other)
            #expect(new.id != info.id)
            bench.expireWatches()
            try await bench.images.rename(name, to: "z")
            #expect(await names(bench, of: info.id) == ["z"], "\(comment)")
            try await bench.images.remove("z")
            for leftover in ["x", "y"] as [Name] { try? await bench.images.remove(leftover) }
            #expect(try await bench.images.list() == [] && bench.directory == [], "\(comment)")
            #expect(!bench.objects.contains { $0.hasPrefix("rbd_data") || $0.hasPrefix("rbd_header") }, "\(comment)")
        }
    }

    @Test func openImageCanBeRenamed() async throws {
        let bench = ImageBench()
        let info = try await bench.images.create("x", size: ByteCount(1 << 30))
        _ = try await bench.images.watch("x", cookie: 1000)
        try await bench.images.rename("x", to: "y")
        #expect(try await bench.images.info("y").id == info.id)
        #expect(try await bench.images.watchers(of: info).map(\.cookie) == [1000])
    }

    @Test func renameToExistingNameIsRejected() async throws {
        let bench = ImageBench()
        let info = try await bench.images.create("x", size: ByteCount(1 << 30))
        let other = try await bench.images.create("y", size: ByteCount(5))
        let error = await #expect(throws: RBDError.self) { try await bench.images.rename("x", to: "y") }
        #expect(error?.errno == 17)
        #expect(try await bench.images.info("x").id == info.id)
        #expect(try await bench.images.info("y").id == other.id)
        #expect(await #expect(throws: RBDError.self) { try await bench.images.rename("z", to: "a") }?.errno == 2)
        #expect(await #expect(throws: RBDError.self) { try await bench.images.rename("x", to: "x") }?.errno == 17)
    }

    /// Another command runs before each request. No data is lost, and no image has two names.
    @Test func commandsRacingRenameLoseNothing() async throws {
        for request in 0..<16 {
            for other in 0..<3 {
                let bench = ImageBench()
                let info = try await bench.images.create("x", size: ByteCount(1 << 30))
                try await bench.putData(info, [0, 3])
                let isRemoved = Mutex(false)
                bench.pool.interpose(before: request) {
                    await MemoryPool.$client.withValue(2) {
                        switch other {
                        case 0: try? await bench.images.rename("x", to: "z")
                        case 1: _ = try? await bench.images.create("y", size: ByteCount(5))
                        default:
                            let isDone = (try? await bench.images.remove("x")) != nil
                            isRemoved.withLock { $0 = isDone }
                        }
                    }
                }
                try? await bench.images.rename("x", to: "y")
                bench.pool.begin()
                let names = await names(bench, of: info.id)
                #expect(names.count == (isRemoved.withLock { $0 } ? 0 : 1), "\(other) before \(request): \(names)")
                let left = bench.objects.filter { $0.contains("rbd_data") }.count
                #expect(left == (isRemoved.withLock { $0 } ? 0 : 2), "\(other) before \(request)")
            }
        }
    }

    /// The image is renamed before each request of a command that removes it by its old name. It must survive.
    @Test func renamedImageSurvivesRacingRemoval() async throws {
        for request in 0..<12 {
            for isTrashed in [false, true] {
                let bench = ImageBench()
                let info = try await bench.images.create("x", size: ByteCount(1 << 30))
                try await bench.putData(info, [0, 3])
                let isRenamed = Mutex(false)
                bench.pool.interpose(before: request) {
                    await MemoryPool.$client.withValue(2) {
                        let isDone = (try? await bench.images.rename("x", to: "y")) != nil
                        isRenamed.withLock { $0 = isDone }
                    }
                }
                if isTrashed {
                    try? await bench.images.moveToTrash("x", keptUntil: Timestamp(seconds: 0, nanoseconds: 0))
                } else {
                    try? await bench.images.remove("x")
                }
                bench.pool.begin()
                let comment = "before request \(request), into the trash: \(isTrashed)"
                guard isRenamed.withLock({ $0 }) else { continue }
                #expect(await names(bench, of: info.id) == ["y"], "\(comment)")
                #expect(bench.directory == ["id_\(info.id)", "name_y"], "\(comment)")
                #expect(bench.objects.filter { $0.contains("rbd_data") }.count == 2, "\(comment)")
                _ = try await bench.images.watch("y", cookie: 1000)
            }
        }
    }

    // MARK: The trash

    @Test func interruptedTrashMoveIsAtomic() async throws {
        let stops = try await forEveryStop {
            try await $0.images.moveToTrash("x", keptUntil: Timestamp(seconds: 9, nanoseconds: 0))
        } then: { bench, info, comment in
            if await names(bench, of: info.id) == ["x"] {
                try await bench.images.moveToTrash("x", keptUntil: Timestamp(seconds: 9, nanoseconds: 0))
            }
            #expect(await names(bench, of: info.id) == [], "\(comment)")
            #expect(try await bench.images.list() == [], "\(comment)")
            let entries = try await bench.images.trash()
            #expect(entries.map(\.id) == [info.id] && entries.map(\.entry.name) == ["x"], "\(comment)")
            let kept = await #expect(throws: RBDError.self) { try await bench.images.removeFromTrash(info.id) }
            #expect(kept?.errno == 1, "\(comment)")
            try await bench.images.create("x", size: ByteCount(5))
            #expect(bench.objects.filter { $0.contains("rbd_data") }.count == 2, "\(comment)")
        }
        #expect(stops >= 7)
    }

    @Test func retryCompletesInterruptedRestore() async throws {
        for name: Name in ["x", "y"] {
            var stop = 0
            while true {
                let bench = ImageBench()
                let info = try await bench.images.create("x", size: ByteCount(1 << 30))
                try await bench.images.moveToTrash("x", keptUntil: Timestamp(seconds: 0, nanoseconds: 0))
                bench.pool.begin(stopsBefore: stop)
                let ended = (try? await bench.images.restore(info.id, as: "x")) != nil
                bench.pool.begin()
                bench.expireWatches()
                if !ended {
                    // After the retry, the image has only the requested name and is not in the trash.
                    try await bench.images.restore(info.id, as: name)
                    #expect(await names(bench, of: info.id) == [name], "\(name), stopped before \(stop)")
                    #expect(try await bench.images.trash().isEmpty, "\(name), stopped before \(stop)")
                    _ = try await bench.images.watch(name, cookie: 1000)
                }
                if ended { break }
                stop += 1
            }
            #expect(stop >= 9)
        }
    }

    @Test func openImageCannotBeTrashed() async throws {
        let bench = ImageBench()
        let info = try await bench.images.create("x", size: ByteCount(1 << 30))
        _ = try await bench.images.watch("x", cookie: 1000)
        let error = await #expect(throws: RBDError.self) {
            try await bench.images.moveToTrash("x", keptUntil: Timestamp(seconds: 9, nanoseconds: 0))
        }
        #expect(error?.errno == 16 && error?.description.contains("in use by test") == true)
        #expect(await names(bench, of: info.id) == ["x"])
    }

    @Test func retryCompletesInterruptedTrashRemoval() async throws {
        var stop = 0
        while true {
            let bench = ImageBench()
            let info = try await bench.images.create("x", size: ByteCount(1 << 30))
            try await bench.putData(info, [0, 3])
            try await bench.images.moveToTrash("x", keptUntil: Timestamp(seconds: 9, nanoseconds: 0))
            bench.pool.begin(stopsBefore: stop)
            let ended = (try? await bench.images.removeFromTrash(info.id, isForced: true)) != nil
            bench.pool.begin()
            if !ended { try await bench.images.removeFromTrash(info.id, isForced: true) }
            #expect(bench.objects == ["rbd_trash"] && bench.directory == [], "stopped before \(stop)")
            #expect(try await bench.images.trash().isEmpty)
            if ended { break }
            stop += 1
        }
        #expect(stop >= 8)
    }
}
