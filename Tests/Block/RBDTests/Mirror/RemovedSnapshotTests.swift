import ClientTestSupport
import ImageMirroring
import RBD
import Sites
import Testing
import Wire

/// A user removes a snapshot while the other site copies from it, or up to it.
@Suite struct RemovedSnapshotTests {
    private static let (name, size, block): (Name, Int, Int) = ("disk", 64 * 4096, 4096)
    private let sites = TwoSites(seed: 1)

    /// Changes blocks of the source. The byte 0 discards them.
    private func write(_ byte: UInt8, to blocks: [Int], in process: SiteProcess) async throws {
        let disk = try await WorldDisk.open(Self.name, in: process.here, for: "writer")
        let writer = ImageWriter(WorldAccess(disk: disk))
        for index in blocks {
            try await writer.write(
                offset: UInt64(index * Self.block), Bytes(repeating: byte, count: Self.block),
                withoutZerosOf: Self.block,
                isNew: false)
        }
        try await writer.finish()
        await disk.close()
    }

    private func content(at snapshot: Name, in process: SiteProcess) async throws -> [UInt8]? {
        let disk = try await WorldDisk.open(Self.name, at: snapshot, in: process.here, for: "reader", asks: false)
        let content = await disk.content()
        await disk.close()
        return content
    }

    /// Returns how many seconds the copy has taken. One block travels each second.
    private func story(removing removed: [Name], after seconds: Int) async throws -> Int {
        for world in sites.worlds { world.level = .newest }
        let operators = (0..<2).map { sites.process("operator", at: $0) }, mirrors = operators.map { PoolMirror($0) }
        let images = Images(mirrors[0].store)
        for site in 0..<2 { try await mirrors[site].enable(.image, siteName: TwoSites.token(site).name) }
        try await mirrors[1].pair(with: TwoSites.token(0), as: TwoSites.token(1))
        try await images.create(
            Self.name, size: ByteCount(UInt64(Self.size)),
            options: ImageOptions(layout: try ImageLayout(order: 12, stripeUnit: 4096, stripeCount: 1)))
        try await images.setMetadata(
            [Metadata(key: "conf_rbd_mirror_bps_limit", value: "\(Self.block)")], of: Self.name)
        try await write(1, to: Array(0..<60), in: operators[0])
        try await images.createSnapshot("first", of: Self.name)
        try await write(2, to: [3, 50] + Array(20..<30), in: operators[0])
        try await write(0, to: [5, 55], in: operators[0])
        try await images.createSnapshot("second", of: Self.name)
        try await write(3, to: [4, 21, 62], in: operators[0])
        try await write(0, to: [6], in: operators[0])
        try await mirrors[0].enable(Self.name)
        let services = (0..<2).map { sites.process("service", at: $0) }
        for process in services {
            let worker = PoolWorker(process, name: "service") { _ in }
            process.task = sites.time.begin { await worker.run() }
        }
        await sites.time.pause(seconds * 1000)
        for snapshot in removed { try await images.removeSnapshot(snapshot, of: Self.name) }
        var elapsed = seconds
        while (try? await MirroredImage(Self.name, in: mirrors[1].store))?.mirror.base == nil {
            await sites.time.pause(1000)
            elapsed += 1
        }
        await sites.time.pause(5000)
        for process in services { process.kill() }
        let snapshots = try await images.info(Self.name).header.snapshots.map(\.name)
        #expect(try await Images(mirrors[1].store).info(Self.name).header.snapshots.map(\.name) == snapshots)
        for snapshot in snapshots {
            let expected = try #require(try await content(at: snapshot, in: operators[0]))
            #expect(try await content(at: snapshot, in: operators[1]) == expected, "\(snapshot)")
        }
        return elapsed
    }

    @Test(arguments: [["first"], ["second"], ["first", "second"]] as [[Name]], [25, 50, 65, 70, 75])
    func copiedDataDoesNotTravelAgain(removed: [Name], seconds: Int) {
        nonisolated(unsafe) var elapsed: Int?
        sites.time.begin {
            do { elapsed = try await story(removing: removed, after: seconds) } catch { Issue.record(error) }
        }
        _ = sites.time.run(atMost: 600_000) { elapsed != nil }
        // Without a removal, 75 blocks travel.
        #expect((60..<95).contains(elapsed ?? 0))
    }
}
