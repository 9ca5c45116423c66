import Protocol
import Wire

/// Measures the latency of client requests, from arrival to reply. The clock is read once in each turn of the loop.
/// Requests share a fixed table: if two map to the same slot, the first is not counted.
package struct RequestClock {
    private struct Slot {
        var session: SessionID
        var number: UInt64
        /// Microseconds; 0 for an empty slot.
        var since: UInt64
        var isWrite: Bool
        /// Why the request waited. `waited` is the time until it started.
        var cause = RequestTimes.Cause.nothing
        var waited: UInt32 = 0
    }

    package private(set) var reads = OperationTimes()
    package private(set) var writes = OperationTimes()
    private var slots = ContiguousArray(
        repeating: Slot(session: SessionID(0), number: 0, since: 0, isWrite: false), count: Self.slotCount)
    /// The time of this turn, once it has been read.
    private var now: UInt64 = 0

    /// More than the number of requests in progress on a busy OSD.
    private static let slotCount = 4096
    /// Requests that take at least this many microseconds are reported with their stages.
    private static let slowThresholdMicroseconds: UInt64 = 1000

    package init() {}

    private func index(_ session: SessionID, _ number: UInt64) -> Int {
        // One client's numbers are consecutive; those of other clients begin elsewhere.
        Int(truncatingIfNeeded: number &+ session.rawValue &* 0x9e37_79b9) & (Self.slotCount - 1)
    }

    private mutating func cachedTime(_ clock: () -> UInt64) -> UInt64 {
        if now == 0 { now = max(1, clock()) }
        return now
    }

    package mutating func endOfTurn() { now = 0 }

    package mutating func recordStart(
        _ number: UInt64, on session: SessionID, isWrite: Bool, _ clock: @autoclosure () -> UInt64
    ) {
        slots[index(session, number)] = Slot(
            session: session, number: number, since: cachedTime(clock), isWrite: isWrite)
    }

    /// The slot of a request that is being measured.
    private func slotIndex(_ number: UInt64, on session: SessionID) -> Int? {
        let index = index(session, number)
        guard slots[index].since != 0, slots[index].number == number, slots[index].session == session else {
            return nil
        }
        return index
    }

    /// Records that a request waits. Only the first cause is kept.
    package mutating func waits(_ number: UInt64, on session: SessionID, for cause: RequestTimes.Cause) {
        guard let index = slotIndex(number, on: session), slots[index].cause == .nothing else { return }
        slots[index].cause = cause
    }

    /// Records that a request's wait ends now.
    package mutating func begins(_ number: UInt64, on session: SessionID, _ clock: @autoclosure () -> UInt64) {
        guard let index = slotIndex(number, on: session) else { return }
        let now = cachedTime(clock)
        slots[index].waited = UInt32(clamping: now - min(now, slots[index].since))
    }

    /// Records that a request arrived `microseconds` ago, and has waited for a map since.
    package mutating func recordArrival(_ microseconds: UInt64, ago number: UInt64, on session: SessionID) {
        guard let index = slotIndex(number, on: session) else { return }
        slots[index].since -= min(microseconds, slots[index].since - 1)
        (slots[index].cause, slots[index].waited) = (.map, UInt32(clamping: microseconds))
    }

    /// Returns the stage times of a slow request. `osd` is this OSD, which serves reads. For a write, the reply names
    /// the OSD that committed last.
    package mutating func ended(
        _ reply: OperationReply, to session: SessionID, at osd: OSDID, _ clock: @autoclosure () -> UInt64
    ) -> RequestTimes? {
        guard let index = slotIndex(reply.number, on: session) else { return nil }
        let now = cachedTime(clock), time = now - min(now, slots[index].since)
        defer { slots[index].since = 0 }
        if slots[index].isWrite { writes.add(time) } else { reads.add(time) }
        guard time >= Self.slowThresholdMicroseconds else { return nil }
        var times = RequestTimes()
        (times.waited, times.cause) = (slots[index].waited, slots[index].cause)
        times.disks = UInt32(clamping: time) - min(UInt32(clamping: time), times.waited)
        times.last = slots[index].isWrite ? reply.times.last : osd
        return times
    }
}
