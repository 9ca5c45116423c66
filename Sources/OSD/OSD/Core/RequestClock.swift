import Protocol
import Wire

/// How long requests of clients take, from when they come to their answer. The clock is read once in a turn of the loop, and a request
/// has no memory of its own: where two fall on one place, the first is not counted.
package struct RequestClock {
    private struct Place {
        var session: SessionID
        var number: UInt64
        /// Microseconds; 0 for an empty place.
        var since: UInt64
        var isWrite: Bool
        /// What it waited for, and for how long until it was begun.
        var cause = RequestTimes.Cause.nothing
        var waited: UInt32 = 0
    }

    package private(set) var reads = OperationTimes()
    package private(set) var writes = OperationTimes()
    private var places = ContiguousArray(
        repeating: Place(session: SessionID(0), number: 0, since: 0, isWrite: false), count: Self.size)
    /// The time of this turn, once it has been read.
    private var now: UInt64 = 0

    /// More than the number of requests in progress on a busy OSD.
    private static let size = 4096
    /// Microseconds from which on a request is long enough to be told of.
    private static let long: UInt64 = 1000

    package init() {}

    private func index(_ session: SessionID, _ number: UInt64) -> Int {
        // One client's numbers are consecutive; those of other clients begin elsewhere.
        Int(truncatingIfNeeded: number &+ session.rawValue &* 0x9e37_79b9) & (Self.size - 1)
    }

    private mutating func time(_ clock: () -> UInt64) -> UInt64 {
        if now == 0 { now = max(1, clock()) }
        return now
    }

    package mutating func endOfTurn() { now = 0 }

    package mutating func began(
        _ number: UInt64, on session: SessionID, isWrite: Bool, _ clock: @autoclosure () -> UInt64
    ) {
        places[index(session, number)] = Place(
            session: session, number: number, since: time(clock), isWrite: isWrite)
    }

    /// Where a request is that is measured.
    private func place(_ number: UInt64, on session: SessionID) -> Int? {
        let index = index(session, number)
        guard places[index].since != 0, places[index].number == number, places[index].session == session else {
            return nil
        }
        return index
    }

    /// It waits. Of several causes the first is told.
    package mutating func waits(_ number: UInt64, on session: SessionID, for cause: RequestTimes.Cause) {
        guard let index = place(number, on: session), places[index].cause == .nothing else { return }
        places[index].cause = cause
    }

    /// It has waited until now.
    package mutating func begins(_ number: UInt64, on session: SessionID, _ clock: @autoclosure () -> UInt64) {
        guard let index = place(number, on: session) else { return }
        let now = time(clock)
        places[index].waited = UInt32(clamping: now - min(now, places[index].since))
    }

    /// It came so many microseconds ago, and waited elsewhere.
    package mutating func came(_ microseconds: UInt64, ago number: UInt64, on session: SessionID) {
        guard let index = place(number, on: session) else { return }
        places[index].since -= min(microseconds, places[index].since - 1)
        (places[index].cause, places[index].waited) = (.map, UInt32(clamping: microseconds))
    }

    /// Returns where the time of a request went, if it took long. `osd` is this one, where reads are done; of a write the reply says whose
    /// disk was the last.
    package mutating func ended(
        _ reply: OperationReply, to session: SessionID, at osd: OSDID, _ clock: @autoclosure () -> UInt64
    ) -> RequestTimes? {
        guard let index = place(reply.number, on: session) else { return nil }
        let now = time(clock), time = now - min(now, places[index].since)
        defer { places[index].since = 0 }
        if places[index].isWrite { writes.add(time) } else { reads.add(time) }
        guard time >= Self.long else { return nil }
        var times = RequestTimes()
        (times.waited, times.cause) = (places[index].waited, places[index].cause)
        times.disks = UInt32(clamping: time) - min(UInt32(clamping: time), times.waited)
        times.last = places[index].isWrite ? reply.times.last : osd
        return times
    }
}
