import ObjectStore
import Protocol
import Storage
import Testing
import Wire

/// What a store does in seconds in which nobody writes.
@Suite struct QuietTests {
    /// Changes of keys wait for a checkpoint, and everybody who lists objects looks through them: an OSD that is left alone writes
    /// them. Few are not worth it.
    @Test func whatWaitsIsWrittenWhenNobodyWrites() throws {
        var harness = try Harness(seed: baseSeed, journal: 1 << 20)
        let id = harness.workload.objects[0]
        func addEntries(_ bytes: Int) throws {
            try harness.submit(
                Transaction([.setOmap(id, entries: [KeyValue(Bytes("key"), harness.workload.bytes(bytes))])]))
            try harness.settle()
        }
        /// Checkpoints until it is quiet and nothing more happens.
        func checkpoints() throws -> UInt64 {
            for _ in 0..<3 {
                harness.store.secondPassed()
                try harness.settle()
            }
            return harness.store.counters.checkpoints
        }
        try addEntries(100)
        #expect(try checkpoints() == 0)
        try addEntries(10_000)
        #expect(harness.store.counters.checkpoints == 0)
        #expect(try checkpoints() == 1)
        try addEntries(100)
        #expect(try checkpoints() == 1)
        #expect(harness.store.counters.quietCheckpoints == 1)
        try harness.crash()
        #expect(harness.store.counters.replayedRecords <= 2)
    }
}
