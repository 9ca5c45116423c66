import NBDGateway
import Protocol
import RBD
import Testing
import Wire

/// A gateway's statistics for images that Ceph's clients use.
@Suite struct CephImagesTests {
    /// An OSD's report after the given number of seconds.
    private func use(
        _ osd: Int32, writes: UInt64, after seconds: UInt64, id: String = "a1", by client: UInt64 = 5
    ) throws -> NamedImageUse {
        var use = ImageUse(of: .init(pool: PoolID(1), namespace: "", id: id), by: client)
        use.statistics.writes.requests = writes
        use.statistics.writes.nanoseconds = writes * 2_000_000
        use.slowest = [SlowRequest(.write, 0, 512, total: UInt64(osd) * 1000)]
        return NamedImageUse(
            use, of: try ImageSpec(parsing: "rbd/disk"), at: OSDID(osd), time: 1_000_000 * (100 * UInt64(osd) + seconds)
        )
    }

    private func writes(_ images: CephImages) -> [UInt64] { images.statistics.map(\.statistics.writes.requests) }

    @Test func countsOfAllOSDsAreSummed() throws {
        var images = CephImages()
        images.update([try use(1, writes: 10, after: 0), try use(2, writes: 20, after: 0)])
        #expect(writes(images) == [30])
        #expect(images.loads.map(\.writes) == [0])
        images.update([try use(1, writes: 60, after: 5), try use(2, writes: 70, after: 5)])
        #expect(writes(images) == [130])
        let load = try #require(images.loads.first)
        #expect(load.image == "rbd/disk" && load.writes == 20 && load.writeTime == 2000 && load.slowest == 2000)
    }

    @Test func sumSurvivesOSDRestart() throws {
        var images = CephImages()
        images.update([try use(1, writes: 1000, after: 0), try use(2, writes: 1000, after: 0)])
        images.update([try use(2, writes: 1100, after: 5)])
        #expect(writes(images) == [2100])
        // OSD 1 was only unreachable, and did not restart.
        images.update([try use(1, writes: 1001, after: 10), try use(2, writes: 1100, after: 10)])
        #expect(writes(images) == [2101])
        images.update([try use(1, writes: 7, after: 1), try use(2, writes: 1100, after: 15)])
        #expect(writes(images) == [2108])
    }

    @Test func closedImageIsForgotten() throws {
        var images = CephImages()
        images.update([try use(1, writes: 10, after: 0)])
        images.update([])
        #expect(images.statistics.isEmpty && images.loads.isEmpty)
        images.update([try use(1, writes: 2, after: 9, by: 6)])
        #expect(writes(images) == [2])
    }
}
