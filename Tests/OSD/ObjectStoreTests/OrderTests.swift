import KeyValueStore
import ObjectStore
import Protocol
import Simulation
import Storage
import Testing
import Wire

/// Targeted tests for rules of the format and of write ordering that random workloads rarely exercise.
@Suite struct OrderTests {
    private let journalStart: UInt64 = 64 << 10
    private let unit = 64 << 10

    private func powerOff(_ harness: inout Harness) {
        harness.device.crash(using: &harness.chooser)
        harness.keys.crash(using: &harness.chooser)
    }

    private func open(_ harness: Harness) throws -> SimulatedStore {
        try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
    }

    /// The block's offset on the device.
    private func diskOffset(_ block: Bytes, in harness: Harness) throws -> UInt64 {
        let start = harness.options.dataStart
        return try #require(
            stride(from: start, to: harness.device.size, by: 4096).first {
                harness.device.bytes(at: $0, count: 4096) == block.array
            })
    }

    private func records(in harness: Harness) -> [UInt64] {
        stride(from: journalStart, to: harness.options.dataStart, by: 4096).filter {
            harness.device.bytes(at: $0, count: 8) == Array("NACREJRN".utf8)
        }
    }

    @Test func adjacentUnitsOfOneTransactionAreOneDeviceWrite() throws {
        var harness = try Harness(seed: baseSeed, journal: 1 << 20)
        let id = harness.workload.objects[0], data = harness.workload.bytes(3 * unit)
        func operations(_ transaction: Transaction) throws -> Int {
            try harness.settle()
            let before = harness.device.pendingOperations
            try harness.submit(transaction)
            return harness.device.pendingOperations - before
        }
        _ = try operations(Transaction([.write(id, offset: 0, data: data)]))
        let chunks = Transaction(
            (0..<3).map { .write(id, offset: UInt64($0 * unit), data: data[(2 - $0) * unit..<(3 - $0) * unit]) })
        // The other write is the record.
        #expect(try operations(chunks) == 2)
    }

    /// A record that an earlier start found incomplete is never replayed, even if its missing data appears later. That
    /// happens when the write is resent, and its data reaches the disk but its new record does not.
    @Test func recordDiscardedByEarlierReplayIsNeverReplayed() throws {
        var harness = try Harness(seed: baseSeed, journal: 1 << 20)
        let id = harness.workload.objects[0]
        let data = harness.workload.bytes(unit)
        try harness.submit(Transaction([.setAttribute(id, name: "a", value: Bytes("before"))]))
        try harness.settle()
        try harness.submit(Transaction([.write(id, offset: 0, data: data)]))
        try harness.settle()
        try harness.device.flushNow()
        let dataOffset = try diskOffset(data[0..<4096], in: harness)
        powerOff(&harness)
        // The data is lost in the power cut, and reappears after the next start.
        harness.device.flipBit(at: dataOffset, bit: 0)
        harness.store = try open(harness)
        #expect(try harness.store.stat(id) == 0)
        harness.device.flipBit(at: dataOffset, bit: 0)
        powerOff(&harness)
        harness.store = try open(harness)
        #expect(try harness.store.stat(id) == 0 && harness.store.attribute(id, "a") == Bytes("before"))
    }

    /// If a record is replaced by another valid one, the following record reveals this.
    @Test func replacedRecordBreaksChecksumChain() throws {
        var harness = try Harness(seed: baseSeed, journal: 1 << 20)
        let id = harness.workload.objects[0]
        for n in 0..<6 {
            try harness.submit(Transaction([.setAttribute(id, name: "a", value: Bytes("value \(n)"))]))
            try harness.settle()
        }
        try #require(harness.store.counters.checkpoints == 0)
        try harness.device.flushNow()
        let record = records(in: harness)[2]
        // Changes the next object number, at byte 48, and updates the header checksum.
        var header = harness.device.bytes(at: record, count: 80)
        header[48] ^= 0x10
        let checksum = header[0..<76].withUnsafeBytes { Checksum.crc32c($0) }
        withUnsafeBytes(of: checksum.littleEndian) { header.replaceSubrange(76..<80, with: $0) }
        let before = harness.device.bytes(at: record, count: 80)
        for (n, (old, new)) in zip(before, header).enumerated() {
            for bit in 0..<8 where (old ^ new) & (1 << UInt8(bit)) != 0 {
                harness.device.flipBit(at: record + UInt64(n), bit: bit)
            }
        }
        powerOff(&harness)
        #expect { try open(harness) } throws: {
            ($0 as? StoreError)?.description.contains("journal is damaged at record") == true
        }
    }

    /// A block's checksum depends on its object and offset. So swapped unit records cause an error, not wrong data.
    @Test(arguments: [true, false])
    func swappedUnitRecordsFailChecksums(isOtherObject: Bool) throws {
        var harness = try Harness(seed: baseSeed, journal: 1 << 20)
        let ids = harness.workload.objects
        let (one, other) = (harness.workload.bytes(4096), harness.workload.bytes(4096))
        let last: (ObjectID, UInt64) = isOtherObject ? (ids[1], 0) : (ids[0], 1 << 20)
        try harness.submit(
            Transaction([.write(ids[0], offset: 0, data: one), .write(last.0, offset: last.1, data: other)]))
        try harness.settle()
        harness.store.requestCheckpoint()
        try harness.settle()
        #expect(try harness.read(last.0, offset: last.1, length: 4096) == other)
        powerOff(&harness)
        let units = try keys("U", of: harness)
        try #require(units.count == 2)
        harness.store = try swapped(units, in: &harness)
        #expect(throws: StoreError.self) { try harness.read(ids[0], offset: 0, length: 4096) }
        #expect(throws: StoreError.self) { try harness.read(last.0, offset: last.1, length: 4096) }
    }

    private func keys(_ tag: String, of harness: Harness) throws -> [KeyValue] {
        var result: [KeyValue] = []
        try harness.keys.scan(from: Bytes(tag), to: Bytes([tag.utf8.first! + 1])) { key, value in
            result.append(KeyValue(key, value))
            return true
        }
        return result
    }

    /// Swaps the values of two keys, and opens the store.
    private func swapped(_ pairs: [KeyValue], in harness: inout Harness) throws -> SimulatedStore {
        var writer = KeyBatchWriter()
        writer.put(pairs[0].key, pairs[1].value)
        writer.put(pairs[1].key, pairs[0].value)
        try harness.keys.write([writer.finish()], .durable)
        return try open(harness)
    }

    /// Runs just until everything is committed.
    private func commit(_ harness: inout Harness) throws {
        while harness.committed < harness.submitted {
            harness.store.endOfTurn()
            harness.device.step(using: &harness.chooser)
            harness.store.poll()
            try harness.drain()
        }
    }

    /// Writeback stops at the commit point. Beyond it is a directly written block, which a restart must find unchanged.
    @Test(arguments: 0..<4)
    func blocksAboveCommitPointStayInJournal(n: Int) throws {
        var harness = try Harness(seed: baseSeed &+ UInt64(n), journal: 2 << 20, deferred: 0, objects: 2)
        harness.store = try open(harness)
        let ids = (0..<70).map { n in
            ObjectID(pool: PoolID(1), hash: UInt32(n) &* 0x9e37_79b9, name: ObjectName("o\(n)"), snap: .head)
        }
        // More blocks than are written back at a time, each at the end of its own unit.
        for id in ids {
            try harness.submit(Transaction([.write(id, offset: 15 * 4096, data: harness.workload.bytes(4096))]))
        }
        try commit(&harness)
        try #require(harness.store.counters.writebackWrites == 0)
        // The device holds back all writes but the last.
        let dataStart = harness.options.dataStart
        harness.device.heldBack = dataStart..<dataStart + UInt64((ids.count - 1) * unit)
        harness.store.requestCheckpoint()
        for _ in 0..<2000 {
            harness.store.poll()
            if !harness.device.step(using: &harness.chooser) { break }
        }
        harness.store.poll()
        try #require(harness.store.checkpointStep == .writeback && harness.store.counters.writebackWrites == 64)
        // Writes a whole unit directly, adjacent to the block that still waits, and then journals its first block
        // again.
        let data = harness.workload.bytes(unit)
        try harness.submit(
            Transaction([
                .write(harness.workload.objects[0], offset: 0, data: data),
                .write(harness.workload.objects[0], offset: 0, data: harness.workload.bytes(4096)),
            ]))
        try commit(&harness)
        let next = try diskOffset(data[4096..<8192], in: harness) - 4096
        try #require(next == dataStart + UInt64(ids.count * unit))
        // Writeback completes, but the superblock is held back.
        harness.device.heldBack = 0..<8192
        for _ in 0..<2000 {
            harness.store.poll()
            if !harness.device.step(using: &harness.chooser) { break }
            harness.keys.step()
        }
        #expect(harness.device.bytes(at: next, count: 4096) == data[0..<4096].array)
        harness.device.heldBack = 0..<0
        try harness.device.flushNow()
        try harness.crash()
        #expect(try harness.store.stat(harness.workload.objects[0]) == UInt64(unit))
    }
}
