import ClientTestSupport
import ClusterMap
import Protocol
import RADOS
import Testing
import Wire

import RBD

/// Computing the usage of all images in a pool from one listing.
@Suite struct PoolUsageTests {
    private func used(_ bench: ImageBench, _ info: ImageInfo, _ census: ObjectCensus?) async throws -> [UInt64] {
        let pointsInTime = info.header.snapshots + [nil]
        return try await bench.images.usage(of: info, at: pointsInTime, census: census).map(\.used)
    }

    @Test func usageOfManyImagesNeedsFewRequests() async throws {
        let bench = ImageBench()
        for number in 0..<6 { try await bench.images.create(Name("e\(number)"), size: ByteCount(8 << 30)) }
        let info = try await bench.images.create("x", size: ByteCount(8 << 30))
        try await bench.putData(info, [0, 7, 2000])
        try await bench.images.createSnapshot("s", of: "x")
        let seen = try await bench.images.info("x")
        // One object exists only in the snapshot.
        let object = ImageNaming.dataObject(prefix: Array(info.header.objectPrefix.utf8), number: 7)
        _ = try await bench.pool.perform([.remove], on: object, in: SnapshotScope(context: seen.header.context))
        let infos = await bench.images.infos(try await bench.images.list()).compactMap { try? $0.get() }
        bench.pool.begin()
        let census = try await bench.images.census(of: infos)
        var sums: [Name: [UInt64]] = [:]
        for info in infos { sums[info.name] = try await used(bench, info, census) }
        #expect(bench.pool.requests < 40, "\(bench.pool.requests) requests for seven images")
        #expect(sums["e0"] == [0] && sums["x"] == [3 * 8192, 0])
        #expect(try await used(bench, seen, nil) == [3 * 8192, 0])
    }
}
