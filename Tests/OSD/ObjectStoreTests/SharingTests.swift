import ObjectStore
import Simulation
import Storage
import Testing
import Wire

/// Block sharing between object versions: deltas, the space that writes need, and deduplication of copies.
@Suite struct SharingTests {
    private let head = ObjectID(pool: PoolID(1), hash: 5, name: ObjectName("disk"))
    private let unit = UInt64(StoreLimits.unitSize)
    private let all = [0..<StorageLimits.objectSize]

    private func clone(_ snap: UInt64) -> ObjectID { head.at(SnapID(snap)) }

    private func run(_ operations: [Transaction.Operation], _ harness: inout Harness) throws {
        try harness.submit(Transaction(operations))
        try harness.settle()
    }

    private func reshare(_ version: ObjectID, _ older: ObjectID, in ranges: [Range<UInt64>], _ harness: inout Harness)
        throws
    {
        harness.store.shareEqualUnits(of: version, with: older, in: ranges)
        repeat { try harness.settle() } while harness.store.isDeduplicating
    }

    @Test func deltaListsBlocksNotSharedWithClosestVersion() throws {
        var harness = try Harness(seed: baseSeed, journal: 1 << 20, isNewest: true)
        let data = harness.workload.bytes(2 * Int(unit))
        try run([.write(head, offset: 0, data: data), .clone(head, to: clone(1))], &harness)
        try run([.write(head, offset: 0, data: harness.workload.bytes(8192)), .clone(head, to: clone(2))], &harness)
        try run(
            [
                // Equal bytes at another location count as a difference.
                .write(head, offset: unit, data: data[Int(unit)..<Int(unit) + 4096]),
                .zero(head, offset: unit + 4096, length: 4096), .write(head, offset: 3 * unit, data: Bytes("end")),
            ], &harness)
        #expect(
            try harness.store.delta(of: head, fromClosestOf: [clone(1), clone(2), clone(3)])
                == ObjectDelta(base: clone(2), differences: [unit..<unit + 8192, 3 * unit..<3 * unit + 3]))
        try run([.write(clone(3), offset: 0, data: data)], &harness)
        #expect(try harness.store.delta(of: clone(1), fromClosestOf: [clone(3)]) == nil)
        #expect(try harness.store.spaceNeeded(toWrite: [0..<3 * unit], of: head) == 2 * Int(unit))
    }

    @Test func equalUnitsAreSharedAgain() throws {
        var harness = try Harness(seed: baseSeed, journal: 1 << 20, isNewest: true)
        harness.keys.isCold = true
        let data = harness.workload.bytes(20 * Int(unit) + 100)
        for version in [clone(1), clone(2), head] { try run([.write(version, offset: 0, data: data)], &harness) }
        try run([.write(head, offset: 5000, data: Bytes("changed"))], &harness)
        try reshare(clone(2), clone(1), in: all, &harness)
        // The second unit is only partly in the range.
        try reshare(head, clone(2), in: [0..<unit + 4096, 2 * unit..<StorageLimits.objectSize], &harness)
        #expect(harness.store.counters.resharedUnits == 21 + 19)
        try run([.write(head, offset: 3 * unit, data: Bytes("later"))], &harness)
        try harness.compareRunning()
        #expect(try harness.findings() == [])
        #expect(harness.store.usage.used == (21 + 2 + 1) * unit)
    }

    @Test func differentUnitsWithEqualChecksumsAreNotShared() throws {
        var harness = try Harness(seed: baseSeed, journal: 1 << 20, isNewest: true)
        let data = harness.workload.bytes(Int(unit))
        // Adding the polynomial to a block keeps its CRC.
        var twin = data.array
        for (index, byte) in [0xf1, 0x76, 0xec, 0x05, 0x01].enumerated() { twin[100 + index] ^= UInt8(byte) }
        try #require(Checksum.crc32c(Bytes(twin)[0..<4096]) == Checksum.crc32c(data[0..<4096]))
        try run([.write(clone(1), offset: 0, data: data), .write(head, offset: 0, data: Bytes(twin))], &harness)
        try reshare(head, clone(1), in: all, &harness)
        #expect(harness.store.counters.resharedUnits == 0)
        try harness.compareRunning()
    }

    /// The units that a transaction frees are not free before it is committed.
    @Test func rewriteOfAnEmptiedObjectNeedsNewSpace() throws {
        var harness = try Harness(seed: baseSeed, journal: 1 << 20, capacity: 4 << 20, isNewest: true)
        var offset: UInt64 = 0
        while harness.store.hasSpace(for: Transaction([.write(head, offset: offset, data: Bytes("x"))])) {
            try run([.truncate(head, size: 64 << 20), .write(head, offset: offset, data: Bytes("x"))], &harness)
            offset += unit
        }
        let write = Transaction.Operation.write(head, offset: unit, data: Bytes("y"))
        #expect(harness.store.hasSpace(for: Transaction([write])))
        for emptying in [.truncate(head, size: 0), .remove(head), .zero(head, offset: unit, length: unit)]
            as [Transaction.Operation]
        {
            #expect(harness.store.hasSpace(for: Transaction([emptying])))
            #expect(!harness.store.hasSpace(for: Transaction([emptying, write])))
        }
    }
}
