import ClientTestSupport
import ImageMirroring
import Protocol
import RADOS
import Sites
import Testing
import Wire

import RBD

/// An object that is given up changes snapshots without a write. Diffs must show it all the same.
@Suite struct LostRangeTests {
    private let sites = TwoSites(seed: 1)

    private func run(_ story: @escaping @Sendable () async throws -> Void) {
        nonisolated(unsafe) var isDone = false
        for world in sites.worlds { world.level = .newest }
        sites.time.begin {
            do { try await story() } catch { Issue.record(error) }
            isDone = true
        }
        _ = sites.time.run(atMost: 3_600_000) { isDone }
        #expect(isDone)
    }

    /// Runs the services of both sites during `body`, and for another minute.
    private func serve(during body: () async throws -> Void = {}) async throws {
        let processes = (0..<2).map { sites.process("service", at: $0) }
        for process in processes {
            let worker = PoolWorker(process, name: "service") { _ in }
            process.task = sites.time.begin { await worker.run() }
        }
        try await body()
        await sites.time.pause(60_000)
        for process in processes { process.kill() }
    }

    /// The second object of the image, which has 4 KiB.
    private func object(of name: Name = "disk", in store: ImageStore) async throws -> ObjectName {
        ImageNaming.dataObject(prefix: Array(try await store.info(name).header.objectPrefix.utf8), number: 1)
    }

    /// Like a revert, a write without snapshots changes all versions of the object.
    private func replace(with text: String, in store: ImageStore) async throws {
        try await store.perform([.write(offset: 0, data: Bytes(text))], on: try await object(in: store), "disk")
    }

    private func lose(in store: ImageStore) async throws {
        #expect(try await ImageLosses.record(objects: [1], ofID: try await store.info("disk").id, in: store))
        try await replace(with: "old", in: store)
    }

    private func createDisk(in store: ImageStore) async throws {
        try await Images(store).create("disk", size: ByteCount(1 << 20), options: ImageOptions(order: 12))
        try await replace(with: "new", in: store)
    }

    /// Both sites have the disk, and its snapshot `gold`.
    private func mirrorDisk() async throws -> [PoolMirror] {
        let mirrors = (0..<2).map { PoolMirror(sites.process("operator", at: $0)) }
        for site in 0..<2 { try await mirrors[site].enable(.image, siteName: TwoSites.token(site).name) }
        try await mirrors[1].pair(with: TwoSites.token(0), as: TwoSites.token(1))
        try await createDisk(in: mirrors[0].store)
        try await Images(mirrors[0].store).createSnapshot("gold", of: "disk")
        try await mirrors[0].enable("disk")
        try await serve()
        return mirrors
    }

    private func content(of name: Name = "disk", in store: ImageStore) async throws -> [Bytes] {
        try await store.pool.perform([.read(offset: 0, length: 3)], on: try await object(of: name, in: store))
    }

    @Test(arguments: [(0, "old"), (1, "new")]) func nextRoundMakesTheCopyEqualAgain(site: Int, expected: String) {
        run {
            let mirrors = try await mirrorDisk()
            try await lose(in: mirrors[site].store)
            _ = try await mirrors[0].snapshot("disk")
            try await serve()
            #expect(try await content(in: mirrors[1].store) == [Bytes(expected)])
        }
    }

    @Test func copyThatLosesAnObjectDuringARoundIsRepairedByTheNext() {
        run {
            let mirrors = try await mirrorDisk(), writer = sites.process("writer", at: 0).local()
            // With this limit, the round takes four seconds.
            try await Images(mirrors[1].store).setForPool(ImageSetting.mirrorRate.name, to: "1024")
            try await writer.withImage("disk", at: nil, as: .user) { image, _ throws(RBDError) in
                _ = await image.begin(.write(offset: 0, data: Bytes(repeating: 1, count: 4096))).outcome
            }
            _ = try await mirrors[0].snapshot("disk")
            try await serve {
                while case .equal? = try await mirrors[1].store.info("disk").header.mirror?.content {
                    await sites.time.pause(100)
                }
                try await lose(in: mirrors[1].store)
            }
            #expect(try await content(in: mirrors[1].store) == [Bytes("old")])
            _ = try await mirrors[0].snapshot("disk")
            try await serve()
            #expect(try await content(in: mirrors[1].store) == [Bytes("new")])
        }
    }

    @Test(arguments: [(0, "old"), (1, "new")]) func cloneOfADamagedSnapshotIsCopiedInFull(site: Int, expected: String) {
        run {
            let mirrors = try await mirrorDisk(), images = Images(mirrors[0].store)
            try await lose(in: mirrors[site].store)
            try await images.clone("gold", of: "disk", to: "clone", in: images)
            try await mirrors[0].enable("clone")
            try await serve()
            #expect(try await content(of: "clone", in: mirrors[1].store) == [Bytes(expected)])
        }
    }

    @Test func onlyDiffsFromEarlierSnapshotsShowTheLossAlsoInClones() {
        run {
            let site = sites.process("operator", at: 0).local(), images = Images(site.store)
            try await createDisk(in: site.store)
            try await images.createSnapshot("before", of: "disk")
            try await images.clone("before", of: "disk", to: "clone", in: images)
            try await images.createSnapshot("before", of: "clone")
            try await lose(in: site.store)
            for name in ["disk", "clone"] as [Name] {
                try await images.createSnapshot("after", of: name)
                let info = try await images.info(name)
                for (base, expected) in zip(info.header.snapshots, [[4096..<8192], []] as [[Range<UInt64>]]) {
                    let ranges = try await images.changed(info, since: base, until: nil)
                    let found = try await site.withImage(name, at: "after", as: .user) { image, _ throws(RBDError) in
                        let scan = ExtentScan(of: image, .hasChanged(since: base.id), in: ranges)
                        var found: [Range<UInt64>] = []
                        while let more = try await scan.next() { found += more }
                        return found
                    }
                    #expect(found == expected, "\(name)@\(base.name)")
                }
            }
        }
    }

    @Test func manyRangesAreJoinedAndEarlierLossesEndWithTheirSnapshots() throws {
        let many = RangeSet((0..<1000 as Range<UInt64>).map { $0 * $0 * 8..<$0 * $0 * 8 + 1 })
        var lost = LostRanges()
        lost.add(many, snapshots: [SnapID(3)])
        #expect(try LostRanges(decoding: lost.encoded).changed(since: SnapID(3)).isSuperset(of: many))
        lost.add(RangeSet(1..<2), snapshots: [SnapID(4)])
        #expect(lost.encoded.hexadecimal == "01011c00000004000000000000000100000001000000000000000200000000000000")
    }
}
