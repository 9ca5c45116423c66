import Protocol
import Storage

/// Writes of Ceph clients that were refused for now, and that the OSD will submit again. A later write or ordered read
/// of the same client to the same object may be on its way already. It is refused, too, so that it does not overtake.
struct PostponedWrites {
    private struct Key: Hashable {
        var object: ObjectID
        var client: UInt64
    }

    /// The first postponed write of a client to an object.
    private struct FirstPostponedWrite {
        var number: UInt64
        var errno: Int32
        var since: UInt64
    }

    private var firstWrites: [Key: FirstPostponedWrite] = [:]

    /// After this many milliseconds without a new attempt, the client is assumed to be gone.
    private static let lifetime: UInt64 = 30_000

    mutating func add(_ request: OperationRequest, errno: Int32, now: UInt64) {
        firstWrites[Key(object: request.object, client: request.id.client)] = FirstPostponedWrite(
            number: request.id.number, errno: errno, since: now)
    }

    /// The errno of an earlier write that this request must wait for. If there is none, a write is no longer postponed.
    mutating func blockingErrno(to request: OperationRequest) -> Int32? {
        guard !firstWrites.isEmpty, let dialect = request.dialect, request.watch == nil,
            request.isWrite || dialect.followsWrites
        else { return nil }
        let key = Key(object: request.object, client: request.id.client)
        if let first = firstWrites[key], first.number < request.id.number {
            // A write that does not wait for space may be the one that frees it.
            return first.errno == Errno.awaitsSpace && !dialect.waitsForSpace ? nil : first.errno
        }
        if request.isWrite { firstWrites[key] = nil }
        return nil
    }

    mutating func expire(now: UInt64) {
        if !firstWrites.isEmpty { firstWrites = firstWrites.filter { now - $0.value.since < Self.lifetime } }
    }
}
