import Foundation
import KeyValueStore
import Testing
import Wire

@Suite struct ScanTests {
    /// Without range removals, both kinds of scan return the same keys. Scans may be nested.
    @Test func nestedScansHaveIndependentBounds() throws {
        let path = NSTemporaryDirectory() + "/nacre-scans-" + UUID().uuidString
        defer { try? FileManager.default.removeItem(atPath: path) }
        let store = try RocksDBStore(directory: path, create: true)
        var batch = KeyBatchWriter()
        for number in 100..<500 { batch.put(Bytes("k\(number)"), Bytes("\(number)")) }
        try store.write([batch.finish()], .durable)
        var removal = KeyBatchWriter()
        for number in 100..<500 where number % 3 != 0 { removal.remove(Bytes("k\(number)")) }
        try store.write([removal.finish()], .durable)
        func names(_ range: Range<Int>) -> [String] { range.filter { $0 % 3 == 0 }.map { "k\($0)" } }
        var outer: [String] = []
        try store.scanRemovedSingly(from: Bytes("k150"), to: Bytes("k450")) { key, _ in
            outer.append(String(key))
            var inner: [String] = []
            do {
                try store.scan(from: Bytes("k200"), to: Bytes("k210")) { key, value in
                    #expect(String(key) == "k" + String(value))
                    inner.append(String(key))
                    return true
                }
            } catch {
                Issue.record(error)
            }
            #expect(inner == names(200..<210))
            return true
        }
        #expect(outer == names(150..<450))
        try store.scanRemovedSingly(from: Bytes("k450"), to: Bytes("k150")) { _, _ in
            Issue.record("an empty range has keys")
            return false
        }
    }
}
