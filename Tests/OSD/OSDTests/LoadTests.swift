import ClusterMap
import ObjectStore
import Protocol
import Storage
import Testing
import Wire

/// Reads, writes and discards never make the OSD's event loop wait for its disk, however little it has in memory.
@Suite struct LoadTests {
    private static let data = Bytes(repeating: 7, count: 4096)

    @Test(arguments: [false, true]) func imageRequestsPreloadInsteadOfBlocking(isNewest: Bool) throws {
        let pool = History.pool(1)
        var history = try History(pools: [pool])
        history.next { $0.flags.level = isNewest ? .newest : FormatLevel(rawValue: 3) }
        history.start()
        let disk = try Disk()
        (disk.options.cachedObjects, disk.options.dataCacheBytes, disk.options.blocksInMemory) = (4, 0, 0)
        disk.keys.isCold = true
        let osd = try LoneOSD(disk)
        osd.store.allowConversion(isNewest)
        osd.apply(history)
        let name = ObjectName("rbd_data.1.0"), object = ObjectID(pool: pool.id, hash: pool.hash(of: name), name: name)
        var number: UInt64 = 0
        func ask(_ steps: ObjectOperation..., snapshots: UInt64, at snap: SnapID = .head) throws {
            number += 1
            var request = OperationRequest(
                id: RequestID(client: 5, number: number), epoch: history.newest, group: pool.group(ofHash: object.hash),
                object: object, steps: steps, snap: snap)
            if request.isWrite, snapshots > 0 {
                let snaps = (1...snapshots).reversed().map { SnapID($0) }
                request.context = try #require(SnapContext(sequence: SnapID(snapshots), snaps: snaps))
            }
            // Other objects fill the cache.
            for other in 0..<16 as Range<UInt32> {
                _ = try osd.store.stat(ObjectID(pool: pool.id, hash: other, name: ObjectName("other")))
                osd.settle()
            }
            let before = osd.store.counters.blockingReads
            osd.receive(request, from: LoneOSD.clients[0])
            for _ in 0..<1000 where osd.acknowledged < number { osd.turn() }
            try #require(osd.acknowledged == number, "\(steps)")
            #expect(osd.store.counters.blockingReads == before, "\(steps)")
            osd.store.requestCheckpoint()
            osd.settle()
        }
        try ask(.write(offset: 0, data: Self.data), snapshots: 0)
        try ask(.write(offset: 4096, data: Bytes(repeating: 1, count: 400_000)), snapshots: 0)
        try ask(.write(offset: 0, data: Self.data), snapshots: 0)
        try ask(.write(offset: 20_000, data: Bytes(repeating: 1, count: 512)), snapshots: 0)
        #expect(osd.branches[.flatWrite, default: 0] == (isNewest ? 2 : 0))
        // The data that it compares is too long for the store's cache.
        let long = Bytes(repeating: 1, count: 128 << 10)
        for snapshots in 0...1 as ClosedRange<UInt64> {
            try ask(.compareExtent(offset: 4608, data: long), .write(offset: 4608, data: long), snapshots: snapshots)
        }
        let steps: [ObjectOperation] = [
            .write(offset: 70_000, data: Bytes("text")), .write(offset: 131_072, data: Self.data),
            .zero(offset: 5000, length: 200_000), .truncate(size: 300_001), .remove,
        ]
        for (index, step) in steps.enumerated() {
            let snapshots = UInt64(index + 2)
            try ask(.read(offset: 250_000, length: 4096), snapshots: snapshots)
            try ask(.sparseRead(offset: 0, length: 1 << 20), snapshots: snapshots)
            try ask(step, snapshots: snapshots)
            try ask(.read(offset: 250_000, length: 4096), snapshots: snapshots, at: SnapID(snapshots))
            try ask(.sparseRead(offset: 0, length: 1 << 20), snapshots: snapshots, at: SnapID(snapshots))
        }
        #expect(osd.branches[.waitedForLoad, default: 0] > 20)
        #expect((osd.store.counters.layers > 0) == isNewest)
    }
}
