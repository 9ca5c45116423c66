import Foundation
import KeyValueStore
import Testing
import Wire

@Suite struct RocksDBStoreTests {
    private func directory() -> String {
        NSTemporaryDirectory() + "/nacre-keys-" + UUID().uuidString
    }

    @Test func storeKeepsDurableCommitsAndKeyOrder() throws {
        let path = directory()
        defer { try? FileManager.default.removeItem(atPath: path) }
        do {
            let store = try RocksDBStore(directory: path, create: true)
            var writer = KeyBatchWriter()
            for n in 0..<100 { writer.put(Bytes("k\(100 + n)"), Bytes("v\(n)")) }
            writer.remove(Bytes("k150"))
            try store.write([writer.finish()], .durable)
            var second = KeyBatchWriter()
            second.put(Bytes("unlogged"), Bytes("1"))
            try store.write([second.finish()], .atFlush)
            var third = KeyBatchWriter()
            third.put(Bytes("with the flush"), Bytes("2"))
            let changes = third.finish()
            store.beginFlush(of: { [changes] })
            while store.pollFlush() == .running {}
        }
        let store = try RocksDBStore(directory: path, create: false)
        #expect(try store.value(Bytes("k101")) == Bytes("v1"))
        #expect(try store.value(Bytes("k150")) == nil)
        #expect(try store.value(Bytes("unlogged")) == Bytes("1"))
        #expect(try store.value(Bytes("with the flush")) == Bytes("2"))
        var seen: [String] = []
        try store.scan(from: Bytes("k148"), to: Bytes("k153")) { key, _ in
            seen.append(String(key))
            return true
        }
        #expect(seen == ["k148", "k149", "k151", "k152"])
    }

    /// A long scan switches to a new iterator on the way. No key is repeated or skipped at the switch, and the scan
    /// stops when the callback asks it to.
    @Test func longScanReturnsEveryKeyOnce() throws {
        let path = directory()
        defer { try? FileManager.default.removeItem(atPath: path) }
        let store = try RocksDBStore(directory: path, create: true)
        let names = (1000..<1400).map { "k\($0)" }
        var batch = KeyBatchWriter()
        for name in names { batch.put(Bytes(name), Bytes(name + "'")) }
        try store.write([batch.finish()], .durable)
        for count in [1, 127, 128, 129, 256, 257, 399, 400] {
            var seen: [String] = [], stopped: [String] = []
            try store.scan(from: Bytes("k1000"), to: Bytes("k\(1000 + count)")) { key, value in
                #expect(String(value) == String(key) + "'")
                seen.append(String(key))
                return true
            }
            #expect(seen == Array(names[..<count]))
            try store.scan(from: Bytes("a"), to: Bytes("z")) { key, _ in
                stopped.append(String(key))
                return stopped.count < count
            }
            #expect(stopped == Array(names[..<count]))
        }
    }

    /// Two files of one level; the second begins with a corrupt block. A scan that crosses into it must not treat its
    /// keys as absent.
    @Test func scanFailsIfNextFileIsCorrupt() throws {
        let path = directory()
        defer { try? FileManager.default.removeItem(atPath: path) }
        do {
            let store = try RocksDBStore(directory: path, create: true)
            for name in ["a", "b"] {
                // Each batch is large and sorted, so it becomes a table directly.
                var batch = KeyBatchWriter()
                for n in 100..<400 { batch.put(Bytes("\(name)\(n)"), Bytes(repeating: 7, count: 1000)) }
                try store.write([batch.finish()], .atFlush)
            }
        }
        let files = try FileManager.default.contentsOfDirectory(atPath: path).filter { $0.hasSuffix(".sst") }.sorted()
        try #require(files.count == 2)
        let file = try #require(FileHandle(forUpdatingAtPath: path + "/" + files[1]))
        try file.seek(toOffset: 100)
        try file.write(contentsOf: Data([1]))
        try file.close()
        let store = try RocksDBStore(directory: path, create: false)
        for first in ["a100", "a390"] {
            #expect(throws: KeyValueError.self) {
                try store.scan(from: Bytes(first), to: Bytes("c")) { _, _ in true }
            }
        }
        // The keys before the corrupt block are readable.
        var count = 0
        try store.scan(from: Bytes("a100"), to: Bytes("a399")) { _, _ in
            count += 1
            return true
        }
        #expect(count == 299)
    }

    /// The owner closes its descriptor during a flush, and another file reuses the number. Nothing is written to that
    /// file.
    @Test func flushDoesNotWriteToReusedDescriptor() throws {
        let path = directory()
        defer { try? FileManager.default.removeItem(atPath: path) }
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        var ends: [Int32] = [0, 0]
        try #require(pipe(&ends) == 0)
        let events = ends[1]
        defer { close(ends[0]) }
        let other = open(path + "/other", O_RDWR | O_CREAT, 0o600)
        defer { close(other) }
        do {
            let store = try RocksDBStore(directory: path + "/keys", create: true, wakeDescriptor: events)
            let gate = DispatchSemaphore(value: 0)
            store.beginFlush(of: {
                gate.wait()
                return []
            })
            #expect(dup2(other, events) == events)
            gate.signal()
        }
        #expect(lseek(other, 0, SEEK_END) == 0)
        close(events)
    }

    /// After a failed flush the store attempts no more writes, which could make RocksDB lose its list of files. A
    /// restart recovers everything that was durable.
    @Test(arguments: [false, true]) func storeWritesNothingAfterFailedFlush(onThread: Bool) throws {
        let path = directory(), away = path + ".away"
        defer { try? FileManager.default.removeItem(atPath: path) }
        func batch(_ key: String) -> KeyBatch {
            var writer = KeyBatchWriter()
            writer.put(Bytes(key), Bytes("value"))
            return writer.finish()
        }
        do {
            let store = try RocksDBStore(directory: path, create: true)
            try store.write([batch("durable")], .durable)
            // Without the directory, no file can be created.
            #expect(rename(path, away) == 0)
            var failure: KeyValueError?
            if onThread {
                let changes = batch("lost")
                store.beginFlush(of: { [changes] })
                var state = store.pollFlush()
                while state == .running { state = store.pollFlush() }
                if case .failed(let error) = state { failure = error }
            } else {
                failure = #expect(throws: KeyValueError.self) { try store.flush() }
            }
            #expect(rename(away, path) == 0)
            let reason = try #require(failure)
            #expect(throws: reason) { try store.flush() }
            #expect(throws: reason) { try store.write([batch("later")], .durable) }
            #expect(try store.value(Bytes("durable")) == Bytes("value"))
        }
        let store = try RocksDBStore(directory: path, create: false)
        #expect(try store.value(Bytes("durable")) == Bytes("value"))
        #expect(try store.value(Bytes("later")) == nil)
        try store.write([batch("later")], .durable)
        try store.flush()
    }

    /// A hung disk blocks one thread of each kind.
    @Test func eachStoreAddsBackgroundThreads() throws {
        let path = directory()
        defer { try? FileManager.default.removeItem(atPath: path) }
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        let stores = try (0..<4).map { try RocksDBStore(directory: "\(path)/\($0)", create: true) }
        withExtendedLifetime(stores) { #expect(BackgroundThreads.minThreadCount >= stores.count) }
    }

    @Test func threadsAndOpenFilesFollowTheHostAndTheDisk() throws {
        func sizes(terabytes: UInt64, cores: Int, gibibytes: UInt64, files: Int = 1 << 20) -> [Int] {
            let host = HostResources(cores: cores, memoryBytes: gibibytes << 30, openFiles: files)
            let options = RocksDBStore.Options(diskBytes: terabytes << 40, on: host)
            return [options.compactions, options.lookups, options.openFiles]
        }
        #expect(sizes(terabytes: 15, cores: 2, gibibytes: 8) == [1, 8, 512])
        #expect(sizes(terabytes: 1, cores: 64, gibibytes: 384) == [1, 32, 512])
        #expect(sizes(terabytes: 15, cores: 64, gibibytes: 384) == [3, 32, 1920])
        #expect(sizes(terabytes: 15, cores: 16, gibibytes: 96) == [2, 16, 1024])
        #expect(sizes(terabytes: 15, cores: 64, gibibytes: 384, files: 1024) == [3, 32, 512])
    }

    @Test func openingMissingStoreFailsAndCreatesNothing() {
        let path = directory()
        #expect(throws: KeyValueError("cannot open the metadata store \(path): No such file or directory")) {
            try RocksDBStore(directory: path, create: false)
        }
        #expect(!FileManager.default.fileExists(atPath: path))
    }
}
