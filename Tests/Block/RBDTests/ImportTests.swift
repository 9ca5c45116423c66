import ClientTestSupport
import RADOS
import Testing
import Wire

import RBD

/// Copies and imports: an image exists with all its content, or not at all.
@Suite struct ImportTests {
    /// Makes an image with data and a snapshot.
    private func fill(_ bench: ImageBench) async throws {
        try await bench.images.create("x", size: ByteCount(1 << 30)) { () async throws(RBDError) in
            do {
                try await bench.putData(try await bench.images.info("x"), [0, 3, 9])
                try await bench.images.createSnapshot("s", of: "x")
                try await bench.putData(try await bench.images.info("x"), [1])
            } catch {
                throw error as? RBDError ?? RBDError(errno: 5, "\(error)")
            }
        }
    }

    private func dataObjects(_ bench: ImageBench) -> Int { bench.objects.count { $0.hasPrefix("rbd_data") } }

    @Test func interruptedImportIsAtomic() async throws {
        for isCreatedAgain in [false, true] {
            var (stop, isComplete) = (0, false)
            while !isComplete {
                let bench = ImageBench()
                bench.pool.begin(stopsBefore: stop)
                isComplete = (try? await fill(bench)) != nil
                bench.pool.begin()
                // Expire the watch of the crashed client.
                bench.expireWatches()
                let comment = "stopped before request \(stop)"
                if isComplete {
                    #expect(try await bench.images.info("x").header.snapshots.map(\.name) == ["s"], "\(comment)")
                    #expect(dataObjects(bench) == 4, "\(comment)")
                } else {
                    let missing = await #expect(throws: RBDError.self) { _ = try await bench.images.info("x") }
                    #expect(missing?.errno == 2, "\(comment)")
                    if isCreatedAgain {
                        try await bench.images.create("x", size: ByteCount(222))
                        try await bench.expectOnly("x", size: 222, comment)
                    } else {
                        try? await bench.images.remove("x")
                        try await bench.expectNothing(comment)
                    }
                }
                stop += 1
            }
            #expect(stop > 12)
        }
    }

    @Test func failedImportLeavesNothing() async throws {
        let bench = ImageBench()
        let failure = await #expect(throws: RBDError.self) {
            try await bench.images.create("x", size: ByteCount(1 << 30)) { () async throws(RBDError) in
                let info = try await bench.images.info("x")
                try? await bench.putData(info, [0, 3])
                throw RBDError(errno: 5, "no more")
            }
        }
        #expect(failure?.description == "no more")
        try await bench.expectNothing("after a failure")
    }

    @Test func incompleteImageRejectsOtherCommands() async throws {
        let images = ImageBench().images
        var refusals: [Int32] = []
        try await images.create("x", size: ByteCount(1 << 30)) { () async throws(RBDError) in
            _ = try await images.watch("x", at: nil, cookie: 3)
            refusals = await Task.detached { await Self.refusals(images) }.value
        }
        #expect(refusals == [16, 16, 2])
        #expect(try await images.info("x").header.size == ByteCount(1 << 30))
    }

    /// The errors that other clients get when they create, remove or open the image.
    private static func refusals(_ images: Images) async -> [Int32] {
        var refusals: [Int32] = []
        do throws(RBDError) { try await images.create("x", size: ByteCount(1)) } catch { refusals.append(error.errno) }
        do throws(RBDError) { try await images.remove("x") } catch { refusals.append(error.errno) }
        do throws(RBDError) { _ = try await images.info("x") } catch { refusals.append(error.errno) }
        return refusals
    }
}
