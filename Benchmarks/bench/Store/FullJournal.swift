import KeyValueStore
import ObjectStore
import Protocol
import Storage
import Wire

/// Creates a store whose journal is completely full, so that a start has to replay as much as possible.
enum FullJournal {
    enum Content {
        /// Blocks at random offsets.
        case blocks
        /// Small omap keys, of which many fit into the journal.
        case keys
    }

    /// A device that never reports the end of a flush, so that no checkpoint completes. Written data is on the disk.
    private final class Flushless: BlockDevice {
        let device: FileDevice
        init(_ device: FileDevice) { self.device = device }

        var size: UInt64 { device.size }
        var growable: UInt64 { device.growable }
        func write(_ parts: [UnsafeRawBufferPointer], at offset: UInt64, durable: Bool, tag: IOTag) {
            device.write(parts, at: offset, durable: durable, tag: tag)
        }
        func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64, tag: IOTag) {
            device.read(into: buffer, at: offset, tag: tag)
        }
        func flush(tag: IOTag) {}
        func grow(to size: UInt64, tag: IOTag) { device.grow(to: size, tag: tag) }
        func compute(_ work: @escaping @Sendable () -> Void, tag: IOTag) { device.compute(work, tag: tag) }
        func submit() throws(DeviceError) { try device.submit() }
        func poll(_ completions: inout [IOCompletion]) { device.poll(&completions) }
        func readNow(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(DeviceError) {
            try device.readNow(into: buffer, at: offset)
        }
        func writeNow(_ buffer: UnsafeRawBufferPointer, at offset: UInt64) throws(DeviceError) {
            try device.writeNow(buffer, at: offset)
        }
        func flushNow() throws(DeviceError) { try device.flushNow() }
        func growNow(to size: UInt64) throws(DeviceError) { try device.growNow(to: size) }
        func punch(at offset: UInt64, count: Int, tag: IOTag) { device.punch(at: offset, count: count, tag: tag) }
        func fill(at offset: UInt64, count: Int, tag: IOTag) { device.fill(at: offset, count: count, tag: tag) }
        func punchNow(at offset: UInt64, count: Int) throws(DeviceError) {
            try device.punchNow(at: offset, count: count)
        }
        func fillNow(at offset: UInt64, count: Int) throws(DeviceError) { try device.fillNow(at: offset, count: count) }
    }

    static func make(_ path: String, objects: Int, of content: Content) throws {
        let directory = try StoreDirectory(path)
        let device = try FileDevice(path: path + "/block")
        let keys = try RocksDBStore(directory: path + "/meta", create: false)
        let store = try ObjectStore.open(Flushless(device), keys)
        let owner = StoreOwner(store, eventDescriptor: device.eventDescriptor, directory: directory)
        var random = BenchGenerator()
        let data = Bytes(repeating: 0x5a, count: StoreBench.blockSize)
        let blocks = StoreBench.objectSize / StoreBench.blockSize
        let target = store.counters.journalFull
        // Stops when a record has found no space; operations that wait for space stay in flight.
        var isFull: Bool { store.counters.journalFull > target }
        var token: UInt64 = 0
        while !isFull {
            token += 1
            let object = StoreBench.object(random.number(below: objects))
            switch content {
            case .blocks:
                let offset = UInt64(random.number(below: blocks) * StoreBench.blockSize)
                store.submit(Transaction([.write(object, offset: offset, data: data)]), token: token)
            case .keys:
                let entries = (0..<100).map { _ in
                    KeyValue(Bytes(String(random.next(), radix: 36)), Bytes(repeating: 1, count: 1))
                }
                store.submit(Transaction([.setOmap(object, entries: entries)]), token: token)
            }
            if token % 16 == 0 || content == .keys {
                store.endOfTurn()
                if !isFull { try owner.wait(atMost: 1) }
            }
        }
        // All writes so far have to complete.
        while try owner.wait(atMost: 0.5) {}
        Bench.report("journal_mib", Double(store.counters.journalBytes) / 1_048_576)
    }
}
