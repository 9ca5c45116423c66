import Glibc
import Protocol
import Wire

/// The state of the log's writer.
struct LogState {
    /// The number of the object that batches are appended to, and its size.
    var number: UInt64 = 0
    var offset = 0
    /// The bytes written since the last checkpoint began.
    var bytes = 0
    /// The changes for the next batch. Nil removes a row.
    private(set) var pending: [Bytes: Bytes?] = [:]
    private(set) var pendingBytes = 0
    /// How many batches were sent, and how many are durable. They differ by at most one.
    var sent: UInt64 = 0
    var durable: UInt64 = 0
    /// The newest batch that `whenDurable` must wait for. This batch might still be unsent.
    var awaited: UInt64 = 0
    var lastSendTime: UInt64 = 0
    /// When the first of `bytes` was sent.
    var firstSendTime: UInt64 = 0

    mutating func add(_ key: Bytes, _ value: Bytes?) {
        pending.updateValue(value, forKey: key)
        pendingBytes += key.count + (value?.count ?? 0) + 9
    }

    mutating func takeBatch() -> Bytes {
        defer { (pending, pendingBytes) = ([:], 0) }
        return Batch.encode(pending, capacity: pendingBytes)
    }
}

/// Stops a replaced server from renewing the sessions of clients. OSDs reject a replaced server, so each reply from an
/// OSD proves that the server was still active when it sent the request.
package struct Lease {
    /// The duration of the lease, and the interval between renewals.
    package static let milliseconds: UInt64 = 5000
    static let interval: UInt64 = 1000

    /// The send time of the newest request that an OSD has replied to.
    var confirmed: UInt64?
    var isRenewing = false
}

extension RowStore {
    /// A checkpoint starts when the log has been idle for this long.
    private static let idleMilliseconds: UInt64 = 5000
    /// A checkpoint also starts when the log is this old. Under a light, steady load, the log is neither idle nor full
    /// for hours, and all changed keys would stay in memory.
    private static let maxLogAgeMilliseconds: UInt64 = 300_000
    /// Lazy changes are written when the log has been idle for this long.
    private static let lazyCommitMilliseconds: UInt64 = 100

    /// Writes the next batch if the last one is durable, and runs the actions that are due. Call it after each event.
    package func commit() {
        // Wait for no batch beyond `log.awaited`. An action from a rolled-back transaction can refer to a batch that is
        // never written.
        while hasLease, let first = held.first, min(first.batch, log.awaited) <= log.durable {
            held.removeFirst().action()
        }
        let pause = environment.nowMilliseconds - log.lastSendTime
        let age = environment.nowMilliseconds - log.firstSendTime
        let isStale = log.bytes > 0 && (pause >= Self.idleMilliseconds || age >= Self.maxLogAgeMilliseconds)
        let isDue = isStale || log.bytes >= limits.logBytes || changedLeafBytes >= limits.changedLeafBytes
        if log.sent == log.durable, !log.pending.isEmpty,
            log.awaited > log.sent || pause >= Self.lazyCommitMilliseconds || isDue || isBackedUp
        {
            writeBatch()
        }
        if isDue, !isCheckpointing, log.pending.isEmpty { beginCheckpoint() }
        trimCache()
    }

    private func writeBatch() {
        precondition(log.sent == log.durable, "batch \(log.sent) is still in flight")
        let (batch, now) = (log.takeBatch(), environment.nowMilliseconds)
        let steps: [ObjectOperation] = [.tryWhenFull, .write(offset: UInt64(log.offset), data: batch)]
        if log.bytes == 0 { log.firstSendTime = now }
        (log.offset, log.bytes) = (log.offset + batch.count, log.bytes + batch.count)
        (log.sent, log.lastSendTime) = (log.sent + 1, now)
        environment.perform(steps, onMetadata: logObject(log.number)) { [self] errno, _ in
            guard errno == 0 else { return fail("write its log", errno) }
            log.durable += 1
            precondition(log.durable == log.sent, "\(log.durable) of \(log.sent) batches are durable")
            confirmLease(asOf: now)
        }
    }

    /// For how long the current batch has waited for the OSDs.
    package var stallMilliseconds: UInt64 {
        log.sent > log.durable ? environment.nowMilliseconds - log.lastSendTime : 0
    }

    func fail(_ action: String, _ errno: Int32) {
        environment.fail(
            "it cannot \(action): \(errno == Errno.blocklisted ? "it has been replaced" : String(cString: strerror(errno)))"
        )
    }

    // MARK: The lease

    /// False if the lease has expired, so another server might have taken over. This server sends nothing to clients
    /// without a lease.
    package var hasLease: Bool {
        lease.confirmed.map { environment.nowMilliseconds - $0 < Lease.milliseconds } ?? false
    }

    func confirmLease(asOf time: UInt64) { lease.confirmed = max(lease.confirmed ?? 0, time) }

    /// Renews the lease if that is due. Call this several times a second.
    package func renewLease() {
        let now = environment.nowMilliseconds
        guard !lease.isRenewing, now - (lease.confirmed ?? 0) >= Lease.interval else { return }
        lease.isRenewing = true
        environment.perform([.stat], onMetadata: tableObject) { [self] errno, _ in
            guard errno == 0 else { return fail("read \(tableObject)", errno) }
            lease.isRenewing = false
            confirmLease(asOf: now)
        }
    }
}
