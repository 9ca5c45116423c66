import ClusterMap
import Testing
import Wire

@Suite struct SnapshotTests {
    @Test(arguments: [11, 12] as [UInt8]) func incrementLeavesOutEarlierRemovalsFromLevel12(level: UInt8) throws {
        var map = OSDMap(cluster: UniqueID(high: 1, low: 2), crush: .newCluster(failureDomain: .osd))
        var pool = Pool(id: PoolID(1), name: "rbd", size: 3, minSize: 2, groupCount: 8, rule: 0, created: Epoch(1))
        var books = PoolSnapshots()
        for number in 1...2000 as ClosedRange<UInt64> {
            _ = books.create()
            if number % 2 == 0 { _ = books.remove(SnapID(number)) }
        }
        books.trimmed(books.removed)
        pool.snapshots = books
        (map.pools[pool.id], map.flags.level) = (pool, FormatLevel(rawValue: level))
        let changes: [(inout PoolSnapshots) -> Void] = [
            { _ = $0.create() }, { _ = $0.remove(SnapID(7)) }, { _ = $0.remove(SnapID(2001)) },
            { $0.trimmed($0.trimming) },
        ]
        for change in changes {
            change(&pool.snapshots!)
            var increment = OSDMap.Increment(epoch: map.epoch.next)
            increment.pools = [pool]
            var next = map.changed(by: increment)
            increment.resultChecksum = next.checksum()
            let bytes = increment.omittingRemovals(of: map).encoded
            #expect(level == 12 ? bytes.count < 300 : bytes == increment.encoded)
            map = try map.applying(OSDMap.Increment(decoding: bytes))
            #expect(map.pools[pool.id] == pool)
        }
    }

    /// Compares the intervals with a plain set of numbers.
    @Test func snapIntervalsBehaveLikeSetOfIDs() throws {
        for seed: UInt64 in 1...100 {
            var state = seed
            func next(_ bound: UInt64) -> UInt64 {
                state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
                return (state >> 33) % bound
            }
            var (one, other) = (SnapIntervals(), SnapIntervals())
            var (a, b) = (Set<UInt64>(), Set<UInt64>())
            for _ in 0..<60 {
                let value = next(40) + 1
                switch next(4) {
                case 0, 1:
                    one.insert(SnapID(value))
                    a.insert(value)
                case 2:
                    one.remove(SnapID(value))
                    a.remove(value)
                default:
                    other.insert(value...value + 2)
                    b.formUnion(value...value + 2)
                }
                let runs = one.runs.flatMap { Array($0) }
                #expect(runs == a.sorted(), "seed \(seed)")
                for (left, right) in zip(one.runs, one.runs.dropFirst()) {
                    #expect(left.upperBound + 1 < right.lowerBound, "seed \(seed): \(one)")
                }
                #expect(one.subtracting(other).runs.flatMap { Array($0) } == a.subtracting(b).sorted(), "seed \(seed)")
                #expect(one.intersection(other).runs.flatMap { Array($0) } == a.intersection(b).sorted())
                #expect((1...44).allSatisfy { one.contains(SnapID($0)) == a.contains($0) })
                #expect(one.count == UInt64(a.count))
            }
            var reader = ByteReader(.encoding { one.encode(into: &$0) })
            #expect(try SnapIntervals(from: &reader) == one)
        }
    }

    @Test func adjacentOrOverlappingSnapIntervalsAreRejected() {
        func decode(_ runs: [(UInt64, UInt64)]) throws -> SnapIntervals {
            var reader = ByteReader(
                .encoding { writer in
                    writer.writeArray(runs) {
                        $0.writeU64($1.0)
                        $0.writeU64($1.1)
                    }
                })
            return try SnapIntervals(from: &reader)
        }
        #expect(throws: WireError.self) { try decode([(1, 2), (3, 4)]) }
        #expect(throws: WireError.self) { try decode([(0, 2)]) }
        #expect(throws: WireError.self) { try decode([(5, 4)]) }
        #expect(throws: WireError.self) { try decode([(5, .max)]) }
        #expect(throws: WireError.self) { try decode([(5, 6), (1, 2)]) }
        #expect((try? decode([(1, 2), (4, 4)]))?.description == "1-2,4")
    }

    @Test func hugeRunBeyondTheSequenceIsRejected() {
        let bytes = Bytes.encoding { writer in
            writer.writeU64(1)
            writer.writeU32(1)
            writer.writeU64(1)
            writer.writeU64(SnapID.last.rawValue)
            writer.writeU32(0)
        }
        #expect(throws: WireError("snapshots up to 1, removed 1-\(SnapID.last), trimming ")) {
            try PoolSnapshots(decoding: bytes)
        }
    }

    @Test func snapshotIDsAreNotReusedOrTrimmedTwice() throws {
        var snapshots = PoolSnapshots()
        let made = [snapshots.create(), snapshots.create()]
        #expect(made == [SnapID(1), SnapID(2)])
        let removed = [SnapID(3), .none, SnapID(2)].map { snapshots.remove($0) }
        #expect(removed == [false, false, true])
        let third = snapshots.create()
        #expect(third == SnapID(3))
        #expect(snapshots.trimming.contains(SnapID(2)))
        snapshots.trimmed(snapshots.trimming)
        // The snapshot stays removed, and a second removal does not trim it again.
        let again = snapshots.remove(SnapID(2))
        #expect(again && snapshots.trimming.isEmpty && snapshots.removed.contains(SnapID(2)))

        var pool = Pool(
            id: PoolID(1), name: "p", size: 3, minSize: 2, groupCount: 4, rule: 0, created: Epoch(1))
        pool.snapshots = snapshots
        var reader = ByteReader(.encoding { pool.encode(into: &$0) })
        #expect(try Pool(from: &reader) == pool)
    }

    /// The pool can be decoded however many snapshots are created, and whichever are removed.
    @Test func snapshotLimitKeepsPoolDecodable() throws {
        var snapshots = PoolSnapshots()
        var made = 0
        while made < 70_000, snapshots.create() != nil { made += 1 }
        #expect(made == MapLimits.snapshots)
        for snap in stride(from: 1, through: UInt64(made), by: 2) { _ = snapshots.remove(SnapID(snap)) }
        var pool = Pool(
            id: PoolID(1), name: "p", size: 3, minSize: 2, groupCount: 4, rule: 0, created: Epoch(1))
        pool.snapshots = snapshots
        var reader = ByteReader(.encoding { pool.encode(into: &$0) })
        #expect(try Pool(from: &reader) == pool)
        // New snapshots are possible only after the removed ones are trimmed.
        let early = snapshots.create()
        snapshots.trimmed(snapshots.trimming)
        let late = snapshots.create()
        #expect(early == nil && late == SnapID(UInt64(made) + 1))
    }
}
