import Dispatch
import KeyValueStore
import NIOCore
import Synchronization
import Wire

/// Writes a monitor's changes on a separate thread, so that its loop never waits for the disk. Changes that arrive
/// during a write become one commit.
///
/// Sendable: only the queue writes to the store. The loop reads it, which RocksDB allows at the same time.
final class MonitorDisk: @unchecked Sendable {
    private let store: RocksDBStore
    private let newest: NewestEpochFile
    private let queue = DispatchQueue(label: "monitor's disk")
    private let waiting = Mutex<[MonitorWrite]>([])
    private let loop: any EventLoop
    /// Called on the event loop with the number of writes that have become durable, oldest first, or with the error
    /// that has stopped all writes.
    private let ended: @Sendable (Result<Int, MonitorError>) -> Void

    init(
        _ store: RocksDBStore, _ newest: NewestEpochFile, _ loop: any EventLoop,
        ended: @escaping @Sendable (Result<Int, MonitorError>) -> Void
    ) {
        self.store = store
        self.newest = newest
        self.loop = loop
        self.ended = ended
    }

    func write(_ write: MonitorWrite) {
        let isFirst = waiting.withLock { waiting in
            waiting.append(write)
            return waiting.count == 1
        }
        if isFirst { queue.async { [self] in writeAll() } }
    }

    /// Runs a task on the disk's queue after the writes so far.
    func afterPendingWrites(_ body: @escaping @Sendable () -> Void) { queue.async(execute: body) }

    private func writeAll() {
        let writes = waiting.withLock { waiting in
            defer { waiting = [] }
            return waiting
        }
        let result: Result<Int, MonitorError>
        do {
            try store.write(writes.map(\.batch), .durable)
            if let epoch = writes.compactMap(\.newest).max() { try newest.writeEpoch(epoch) }
            result = .success(writes.count)
        } catch {
            result = .failure(MonitorError(errno: 5, "the monitor's changes cannot be stored: \(error)"))
        }
        loop.execute { [ended] in ended(result) }
        // If there is no space for this, the records stay in the store's log for longer.
        if writes.contains(where: \.isFlushed) { try? store.flush() }
    }

    /// Completes when nothing is being written any more.
    func waitForPendingWrites() -> EventLoopFuture<Void> {
        let promise = loop.makePromise(of: Void.self)
        queue.async { promise.succeed(()) }
        return promise.futureResult
    }
}
