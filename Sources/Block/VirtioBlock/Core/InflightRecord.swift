import Glibc
import Synchronization

/// The requests that the queues of a disk have taken but not completed. The record is in memory that the front end
/// keeps, so that the next back end can continue after this process has ended. The format is that of the vhost-user
/// protocol ("Inflight I/O tracking").
package final class InflightMemory: Sendable {
    private nonisolated(unsafe) let start: UnsafeMutableRawPointer
    private let count: UInt64
    private let entries: UInt16

    /// Maps the record in `file`; nil when the file is too short for it.
    package init?(_ file: CInt, queues: Int, entries: UInt16) {
        let count = Self.bytes(queues: queues, entries: entries)
        guard queues > 0, entries > 0, let start = GuestMemory.map(file, count) else { return nil }
        (self.start, self.count, self.entries) = (start, count, entries)
    }

    deinit { munmap(start, Int(count)) }

    /// The size of this memory.
    package static func bytes(queues: Int, entries: UInt16) -> UInt64 { UInt64(queues * bytesPerQueue(entries)) }

    private static func bytesPerQueue(_ entries: UInt16) -> Int { (16 + 16 * Int(entries) + 63) & ~63 }

    /// The record of a queue with `count` entries; nil when there is none for it.
    package func record(of queue: Int, count: UInt16) -> InflightRecord? {
        let offset = queue * Self.bytesPerQueue(entries)
        guard count <= entries, offset < Int(self.count) else { return nil }
        return InflightRecord(memory: self, start: start + offset, count: count)
    }
}

/// The inflight record of one queue. Its header has the version, the number of entries, the last completed entry, and
/// the used index. Each entry has 16 bytes: whether it is in flight, the entry completed before it, and a counter that
/// increases with each request taken.
package struct InflightRecord {
    fileprivate let memory: InflightMemory
    fileprivate let start: UnsafeMutableRawPointer
    fileprivate let count: UInt16

    private func entry(_ head: UInt16) -> UnsafeMutableRawPointer { start + 16 + 16 * Int(head) }
    private func inflightFlag(_ head: UInt16) -> UnsafeMutablePointer<Atomic<UInt8>> {
        entry(head).assumingMemoryBound(to: Atomic<UInt8>.self)
    }

    /// Each of the following methods leaves a valid record if the process ends after any of its steps.
    func recordTaken(_ head: UInt16, number: UInt64) {
        entry(head).storeBytes(of: number, toByteOffset: 8, as: UInt64.self)
        inflightFlag(head).pointee.store(1, ordering: .releasing)
    }

    /// Records that this entry will be completed next.
    func willComplete(_ head: UInt16) {
        entry(head).storeBytes(
            of: atomicUInt16(start + 12).pointee.load(ordering: .relaxed), toByteOffset: 6, as: UInt16.self)
        atomicUInt16(start + 12).pointee.store(head, ordering: .releasing)
    }

    /// Records that the driver can see the entry's completion, and the new used index.
    func didComplete(_ head: UInt16, total: UInt16) {
        inflightFlag(head).pointee.store(0, ordering: .releasing)
        atomicUInt16(start + 14).pointee.store(total, ordering: .releasing)
    }

    /// The entries that were taken but not completed, oldest first. `usedCount` is the used index that the driver has
    /// seen.
    func recoverInflightRequests(usedCount: UInt16) -> [UInt16] {
        if atomicUInt16(start + 8).pointee.load(ordering: .relaxed) == 0 {
            atomicUInt16(start + 10).pointee.store(count, ordering: .relaxed)
            atomicUInt16(start + 8).pointee.store(1, ordering: .relaxed)
        } else {
            // The previous process exited after it published completions to the driver, but before it recorded them
            // here.
            var (left, head) = (
                usedCount &- atomicUInt16(start + 14).pointee.load(ordering: .relaxed),
                atomicUInt16(start + 12).pointee.load(ordering: .relaxed)
            )
            while left > 0, left <= count, head < count {
                inflightFlag(head).pointee.store(0, ordering: .relaxed)
                head = entry(head).load(fromByteOffset: 6, as: UInt16.self)
                left -= 1
            }
        }
        atomicUInt16(start + 14).pointee.store(usedCount, ordering: .releasing)
        let taken = (0..<count).filter { inflightFlag($0).pointee.load(ordering: .relaxed) != 0 }
        return taken.map { ($0, entry($0).load(fromByteOffset: 8, as: UInt64.self)) }.sorted { $0.1 < $1.1 }.map(\.0)
    }
}
