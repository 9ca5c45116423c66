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
    var lastSendTime: UInt64 = 0

    static func objectName(_ number: UInt64) -> String { "log.0.\(String(number, radix: 16))" }

    mutating func add(_ key: Bytes, _ value: Bytes?) {
        pending.updateValue(value, forKey: key)
        pendingBytes += key.count + (value?.count ?? 0) + 9
    }

    /// A batch is a checksum, a length, and rows. A row is a key, and an optional value.
    mutating func takeBatch() -> Bytes {
        let rows = Bytes.encoding(capacity: pendingBytes + 4) { w in
            w.writeArray(pending) { w, row in
                w.writeBytes(row.key)
                w.writeOptional(row.value) { $0.writeBytes($1) }
            }
        }
        (pending, pendingBytes) = ([:], 0)
        return .encoding(capacity: rows.count + 8) { w in
            w.writeU32(Checksum.crc32c(rows))
            w.writeBytes(rows)
        }
    }

    /// Adds the rows of all batches in an object to `rows`.
    static func read(_ object: Bytes, into rows: inout [Bytes: Bytes?]) throws(WireError) {
        var reader = ByteReader(object)
        while reader.remaining > 0 {
            let checksum = try reader.readU32(), batch = try reader.readBytes(atMost: .max)
            guard checksum == Checksum.crc32c(batch) else { throw WireError("a batch has a wrong checksum") }
            var r = ByteReader(batch)
            for _ in 0..<(try r.readU32()) {
                let key = try r.readBytes(atMost: .max).compacted()
                rows.updateValue(
                    try r.readOptional { r throws(WireError) in try r.readBytes(atMost: .max).compacted() }, forKey: key
                )
            }
        }
    }
}

/// A server that has been replaced must not keep the caches of clients alive. OSDs refuse such a server, so each answer
/// of an OSD shows that the server was still active when it sent the request.
package struct Lease {
    /// How long such an answer is valid, and the time between two requests for one.
    package static let milliseconds: UInt64 = 5000
    static let interval: UInt64 = 1000

    /// When the newest request that was answered had been sent.
    var confirmed: UInt64?
    var isRenewing = false
}

extension RowStore {
    /// The log is written to the leaves after so long without a change.
    private static let idleMilliseconds: UInt64 = 5000

    /// Writes the next batch if the last one is durable, and runs the actions that are due. Call it after each event.
    package func commit() {
        // A transaction that was undone leaves its actions without a batch.
        while hasLease, let first = held.first,
            first.batch <= log.durable || log.sent == log.durable && log.pending.isEmpty
        {
            held.removeFirst().action()
        }
        if log.sent == log.durable, !log.pending.isEmpty { writeBatch() }
        let isIdle = log.bytes > 0 && environment.nowMilliseconds - log.lastSendTime >= Self.idleMilliseconds
        let isDue = isIdle || log.bytes >= limits.logBytes || changedLeafBytes >= limits.changedLeafBytes
        if isDue, !isCheckpointing, log.pending.isEmpty { beginCheckpoint() }
        trimCache()
    }

    private func writeBatch() {
        let (batch, now) = (log.takeBatch(), environment.nowMilliseconds)
        let steps: [ObjectOperation] = [.tryWhenFull, .write(offset: UInt64(log.offset), data: batch)]
        (log.offset, log.bytes) = (log.offset + batch.count, log.bytes + batch.count)
        (log.sent, log.lastSendTime) = (log.sent + 1, now)
        environment.perform(steps, onMetadata: LogState.objectName(log.number)) { [self] errno, _ in
            guard errno == 0 else { return fail("write its log", errno) }
            log.durable += 1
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

    /// False while the server may have been replaced. It then sends nothing.
    package var hasLease: Bool {
        lease.confirmed.map { environment.nowMilliseconds - $0 < Lease.milliseconds } ?? false
    }

    func confirmLease(asOf time: UInt64) { lease.confirmed = max(lease.confirmed ?? 0, time) }

    /// Call it several times a second.
    package func renewLease() {
        let now = environment.nowMilliseconds
        guard !lease.isRenewing, now - (lease.confirmed ?? 0) >= Lease.interval else { return }
        lease.isRenewing = true
        environment.perform([.stat], onMetadata: TableState.objectName) { [self] errno, _ in
            guard errno == 0 else { return fail("read \(TableState.objectName)", errno) }
            lease.isRenewing = false
            confirmLease(asOf: now)
        }
    }
}
