@preconcurrency import Glibc
import KeyValueStore
import ObjectStore
import Storage
import Wire

/// Measures how costs grow with the size of an object store alone: RocksDB is on the disk, and data is discarded.
final class StoreGrowth {
    /// The measurements for `bench growth`. Each begins with an empty store, and gets a size from 1 to 16.
    static var parts: [String: (StoreGrowth, Int) throws -> Double] {
        [
            "removal": { store, size in try store.removal(among: 1000 * size) },
            "listing": { store, size in try store.listing(beside: 2000 * size) },
            "small-object": { store, size in try store.space(ofSmall: 2000 * size) },
        ]
    }

    private static let objectSize = 4 << 20

    private let directory: String
    private let device = IdleDevice()
    private var keys: RocksDBStore!
    private var store: ObjectStore<IdleDevice, RocksDBStore>!
    private var token: UInt64 = 0

    init() throws {
        let parent = getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
        var template = Array((parent + "/nacre-growth-XXXXXX").utf8CString)
        guard mkdtemp(&template) != nil else { throw StoreError(.failed, "cannot make a directory in \(parent)") }
        directory = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
        let identity = StoreIdentity(
            cluster: UniqueID(high: 1, low: 2), osd: OSDID(3), store: UniqueID(high: 5, low: 7))
        try ObjectStore<IdleDevice, RocksDBStore>.format(device, identity: identity)
        keys = try RocksDBStore(directory: directory + "/meta", create: true)
        store = try ObjectStore.open(device, keys)
    }

    /// Removes the store's files.
    func end() throws {
        store = nil
        keys = nil
        try RocksDBStore.destroy(directory: directory + "/meta")
        rmdir(directory + "/meta")
        rmdir(directory)
    }

    private func commit(_ operations: [Transaction.Operation]) throws {
        token += 1
        store.submit(Transaction(operations), token: token)
        try turn()
    }

    private func turn() throws {
        store.endOfTurn()
        store.poll()
        store.drainCompletions { _ in }
        if let reason = store.stopReason { throw reason }
    }

    private func checkpoint() throws {
        store.requestCheckpoint()
        while store.isCheckpointing {
            try turn()
            usleep(100)
        }
    }

    /// Opens the store again, so that nothing is cached.
    private func reopen() throws {
        try checkpoint()
        store = try ObjectStore.open(device, keys)
    }

    /// The processor time to remove an object of an image, in microseconds, after half of the objects are gone.
    private func removal(among count: Int) throws -> Double {
        let block = Bytes(repeating: 0x5a, count: StoreLimits.blockSize)
        // A guest writes its image in random order.
        var random = BenchGenerator()
        for number in (0..<count).shuffled(using: &random) {
            let id = StoreBench.object(number)
            try commit(
                stride(from: 0, to: Self.objectSize, by: Self.objectSize / 16).map {
                    .write(id, offset: UInt64($0), data: block)
                })
        }
        try reopen()
        for number in 0..<count / 2 { try commit([.remove(StoreBench.object(number))]) }
        try checkpoint()
        return try GrowthBench.seconds {
            for number in count / 2..<count { try commit([.remove(StoreBench.object(number))]) }
        } * 1e6 / Double(count - count / 2)
    }

    /// The processor time to list ten objects, in microseconds, while there are many changes of other objects since the
    /// last checkpoint.
    private func listing(beside changes: Int) throws -> Double {
        func small(_ number: Int) -> ObjectID {
            ObjectID(pool: PoolID(2), hash: UInt32(number) << 20, name: ObjectName("o\(number)"), snap: .head)
        }
        for number in 0..<10 { try commit([.touch(small(number))]) }
        for number in 0..<changes { try commit([.touch(StoreBench.object(number))]) }
        let range = ObjectRange(pool: PoolID(2), seed: 0, bits: 0)
        _ = try store.list(range, limit: 100)
        let times = 500
        var seconds = 0.0
        for number in 0..<times {
            try commit([.touch(StoreBench.object(changes + number))])
            seconds += try GrowthBench.seconds {
                guard try store.list(range, limit: 100).count == 10 else { Bench.fail("a listing lacks objects") }
            }
        }
        return seconds * 1e6 / Double(times)
    }

    /// KiB that the store allocates for an object of 3 KiB.
    private func space(ofSmall count: Int) throws -> Double {
        let before = store.usage.used
        let data = Bytes(repeating: 0x5a, count: 3000)
        for number in 0..<count { try commit([.write(StoreBench.object(number), offset: 0, data: data)]) }
        return Double(store.usage.used - before) / 1024 / Double(count)
    }
}
