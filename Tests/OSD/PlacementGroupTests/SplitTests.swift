import ClusterMap
import Conditions
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// What is on a member's disk when a PG is split.
@Suite struct SplitTests {
    /// The child is stored first, and the parent is cut last. If that step is lost, the next start splits again with
    /// the same result.
    @Test(arguments: 0...3) func splitInterruptedByCrashIsRepeated(stored: Int) throws {
        let script = Script()
        for object in script.objects { script.write("\(object)", on: object) }
        script.drain()
        let host = script.host(0)
        let whole = host.pgs[0]
        let before = Array(whole.log.entries)
        var pool = script.cluster.pool
        (pool.groupCount, pool.placementGroupCount) = (4, 4)
        let other = PGID(pool: pool.id, seed: 2)
        func load(_ id: PGID, _ pool: Pool) -> PlacementGroup<TestHost> {
            PlacementGroup(
                id: id, slot: PGSlot(index: 0), pool: pool, intervals: whole.intervals, host: host)
        }
        let epoch = whole.intervals.current.first.next
        #expect(whole.isCut(before: epoch))
        whole.split(into: [load(other, pool)], pool, at: epoch)
        let steps = host.store.pending.count
        try #require(steps == 3)
        host.store.crash(keeping: stored)
        let again = load(whole.id, script.cluster.pool)
        #expect(again.isCut(before: epoch) == (stored < steps))
        if again.isCut(before: epoch) {
            again.split(into: [load(other, pool)], pool, at: epoch)
            host.store.crash(keeping: steps)
        }
        for id in [whole.id, other] {
            let half = load(id, pool)
            let own = before.filter { pool.group(ofHash: $0.object.hash) == id }
            #expect(!own.isEmpty && half.log.entries.filter { $0.kind != .error } == own)
            #expect(half.log.entries.map(\.version) == before.map(\.version))
            #expect(half.info.cutAt == epoch && half.info.lastUpdate == whole.info.lastUpdate)
            #expect(host.store.durable.pgs[id]?[ObjectRange.groupKey] == ObjectRange(of: id, in: pool).encoded)
            // Each half forgets the requests of the other half.
            let foreign = before.filter { pool.group(ofHash: $0.object.hash) != id }
            #expect(foreign.allSatisfy { half.log.outcome(of: $0.request) == nil })
        }
    }

    /// Returns the pool with four PGs, a child of the script's PG, the epoch of the split, and a function that reloads
    /// a PG on osd.0.
    private func splitting(
        _ script: Script
    ) -> (pool: Pool, other: PGID, epoch: Epoch, load: (PGID, Pool) -> PlacementGroup<TestHost>) {
        let host = script.host(0), intervals = host.pgs[0].intervals
        var pool = script.cluster.pool
        (pool.groupCount, pool.placementGroupCount) = (4, 4)
        return (
            pool, PGID(pool: pool.id, seed: 2), intervals.current.first.next,
            { id, pool in
                PlacementGroup(id: id, slot: PGSlot(index: 0), pool: pool, intervals: intervals, host: host)
            }
        )
    }

    /// An import has restored the parent from before the split, without the child's objects.
    @Test func splitLeavesNewerChildAlone() throws {
        let script = Script(), host = script.host(0), whole = host.pgs[0]
        script.write("old")
        script.drain()
        let old = try #require(host.store.durable.pgs[whole.id])
        script.write("new")
        script.drain()
        let newest = whole.info.lastUpdate
        let (pool, other, epoch, load) = splitting(script)
        whole.split(into: [load(other, pool)], pool, at: epoch)
        host.store.submit(
            Transaction([
                .removeGroup(whole.id), .setPGKeys(whole.id, entries: old.map { KeyValue($0.key, $0.value) }),
            ]), for: PGSlot(index: 0))
        host.store.crash(keeping: host.store.pending.count)
        load(whole.id, script.cluster.pool).split(into: [load(other, pool)], pool, at: epoch)
        host.store.crash(keeping: host.store.pending.count)
        #expect(load(other, pool).info.lastUpdate == newest)
        #expect(load(whole.id, pool).info.lastUpdate < newest)
    }

    /// Copies from earlier releases store no range, and an import next to them asks for the OSD to be started first.
    @Test func copyStoresItsObjectRangeAtStartup() {
        let script = Script(), host = script.host(2)
        script.write("x")
        script.drain()
        host.store.submit(
            Transaction([.removePGKeys(script.pg, from: ObjectRange.groupKey, to: Bytes("f"))]),
            for: PGSlot(index: 0))
        // The primary cannot reach it, so it is not activated.
        script.held = [[0, 2]]
        script.kill(2)
        #expect(host.store.durable.pgs[script.pg]?[ObjectRange.groupKey] == nil)
        script.start(2)
        script.drain()
        let range = ObjectRange(of: script.pg, in: script.cluster.pool)
        #expect(host.store.durable.pgs[script.pg]?[ObjectRange.groupKey] == range.encoded)
    }

    /// An index of snapshots may be larger than what one transaction holds.
    @Test(.whenOptimised, arguments: [1, 2, 9]) func largeSnapshotIndexIsMovedInBatches(stored: Int) {
        let script = Script(), host = script.host(0), whole = host.pgs[0]
        script.write("x")
        script.drain()
        let clones = (0..<1000).map { number in
            ObjectID(pool: script.pg.pool, hash: UInt32(2 * number), name: ObjectName("clone \(number)"))
        }
        let keys = (1...UInt64(10)).flatMap { snap in
            clones.map { object in
                Bytes.encoding(capacity: 80) { writer in
                    writer.writeU8(UInt8(ascii: "s"))
                    writer.writeU64(snap.byteSwapped)
                    writer.writeU32(object.reversedHash.byteSwapped)
                    object.at(SnapID(snap)).encode(into: &writer)
                }
            }
        }
        host.store.submit(
            Transaction([.setPGKeys(whole.id, entries: keys.map { KeyValue($0, .empty) })]), for: PGSlot(index: 0)
        )
        host.store.crash(keeping: 1)
        let (pool, other, epoch, load) = splitting(script)
        load(whole.id, script.cluster.pool).split(into: [load(other, pool)], pool, at: epoch)
        for (transaction, _) in host.store.pending {
            let keys = transaction.operations.reduce(0) { count, operation in
                if case .setPGKeys(_, let entries) = operation { count + entries.count } else { count + 1 }
            }
            #expect(keys <= PGLimits.keysPerTransaction + 100)
        }
        host.store.crash(keeping: min(stored, host.store.pending.count))
        let again = load(whole.id, script.cluster.pool)
        if again.isCut(before: epoch) { again.split(into: [load(other, pool)], pool, at: epoch) }
        host.store.crash(keeping: host.store.pending.count)
        func index(_ id: PGID) -> Set<Bytes> {
            Set((host.store.durable.pgs[id] ?? [:]).keys.filter { $0 >= Bytes("s") && $0 < Bytes("t") })
        }
        let parts = [index(whole.id), index(other)]
        #expect(parts[0].isDisjoint(with: parts[1]) && parts[0].union(parts[1]) == Set(keys))
        #expect(parts.allSatisfy { !$0.isEmpty })
    }
}
