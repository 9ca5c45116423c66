import NIOCore

/// The recent changes of an export's connections, and those that are delayed. Confined to the export's event loop.
///
/// A client that gives up a connection repeats its changes on a sibling, followed by newer ones. The network may still
/// deliver the first copies. So a change is delayed until its connection is known to have been in use after the last
/// overlapping change of a sibling. Changes are numbered from 1, and these numbers serve as the clock.
package final class RecentChanges {
    private struct Change {
        var range: Range<UInt64>
        let connection: ConnectionID
    }

    /// A change that is delayed, or the rest of a split write. Overlapping changes of siblings wait for it, so that they
    /// cannot starve it, until its client has been silent for `Limits.siblingDelay`.
    private struct Delay {
        enum Precedence: Equatable {
            /// It waits for its client, and has done so since this time.
            case awaitsClient(since: NIODeadline?)
            /// One of its pieces is at the export.
            case isRunning
            case expired
        }

        var change: Change
        /// The number of the last change that it must not replace.
        var barrier: Int
        var precedence = Precedence.awaitsClient(since: nil)
    }

    /// A ring, in which change 1 has the index 0.
    private var changes: ContiguousArray<Change> = []
    /// Oldest first. Each connection has at most one.
    private var delays: [Delay] = []
    private var connections = 0
    /// The number of the newest change. Changes of a sole connection get none.
    private(set) var newest = 0

    package init() {}

    var isUnused: Bool { connections == 0 }
    var hasSiblings: Bool { connections > 1 }

    func join() { connections += 1 }

    func leave() { connections -= 1 }

    /// Records a change, and returns true, if it may begin. Otherwise it is delayed. `confirmed` is the newest change
    /// after which the connection was in use; nil if nothing is known.
    func admit(_ range: Range<UInt64>, of connection: ConnectionID, confirmed: Int?) -> Bool {
        let change = Change(range: range, connection: connection)
        guard lastOverlap(of: change, after: confirmed) == nil, !follows(delays[...], change) else {
            delay(range, of: connection, confirmed: confirmed)
            return false
        }
        record(change)
        return true
    }

    /// Delays a change in any case. A split write stays delayed until its end, so that no overlap with it is forgotten.
    func delay(_ range: Range<UInt64>, of connection: ConnectionID, confirmed: Int?) {
        let change = Change(range: range, connection: connection)
        delays.append(Delay(change: change, barrier: lastOverlap(of: change, after: confirmed) ?? 0))
    }

    /// The first `length` bytes of the connection's delayed change begin.
    func beginPiece(of connection: ConnectionID, length: UInt64) {
        guard let index = index(of: connection) else { return }
        let rest = delays[index].change.range
        (delays[index].change.range, delays[index].precedence) = (
            rest.lowerBound + length..<rest.upperBound, .isRunning
        )
        record(Change(range: rest.lowerBound..<rest.lowerBound + length, connection: connection))
    }

    /// The change after which the connection must confirm its use; nil while its delayed change waits for a sibling's.
    func barrier(of connection: ConnectionID) -> Int? {
        guard let index = index(of: connection), !follows(delays[..<index], delays[index].change) else { return nil }
        return delays[index].barrier
    }

    /// The delayed change of the connection begins, or is dropped.
    func endDelay(of connection: ConnectionID, begins: Bool) {
        guard let index = index(of: connection) else { return }
        let change = delays.remove(at: index).change
        if begins { record(change) }
    }

    /// The client of a delayed change was asked to confirm it, or must send its next piece.
    func renewPrecedence(of connection: ConnectionID) {
        if let index = index(of: connection) { delays[index].precedence = .awaitsClient(since: nil) }
    }

    /// Ends the precedence of silent clients. The time in which a change waits for a sibling's does not count.
    package func tick(at now: NIODeadline) {
        for (index, delay) in delays.enumerated() {
            guard case .awaitsClient(let since) = delay.precedence else { continue }
            let start = follows(delays[..<index], delay.change) ? now : since ?? now
            delays[index].precedence = now - start < Limits.siblingDelay ? .awaitsClient(since: start) : .expired
        }
    }

    private func index(of connection: ConnectionID) -> Int? { delays.firstIndex { $0.change.connection == connection } }

    private func follows(_ earlier: ArraySlice<Delay>, _ change: Change) -> Bool {
        earlier.contains { $0.precedence != .expired && $0.change.range.overlaps(change.range) }
    }

    /// Forgotten changes count as overlapping.
    private func lastOverlap(of change: Change, after confirmed: Int?) -> Int? {
        guard let confirmed else { return newest }
        let forgotten = newest - changes.count
        let (start, end, oldest) = (change.range.lowerBound, change.range.upperBound, max(confirmed, forgotten))
        // This loop is most of what several connections cost.
        let found = changes.withUnsafeBufferPointer { [newest] ring -> Int? in
            var number = newest
            while number > oldest {
                let other = ring[Int(UInt(truncatingIfNeeded: number &- 1) % UInt(Limits.rememberedChanges))]
                if other.range.lowerBound < end, start < other.range.upperBound, other.connection != change.connection {
                    return number
                }
                number &-= 1
            }
            return nil
        }
        return found ?? (confirmed < forgotten ? forgotten : nil)
    }

    private func record(_ change: Change) {
        guard hasSiblings else { return }
        if changes.count < Limits.rememberedChanges {
            changes.append(change)
        } else {
            changes[newest % Limits.rememberedChanges] = change
        }
        newest += 1
        for index in delays.indices where delays[index].change.range.overlaps(change.range) {
            delays[index].barrier = newest
        }
    }
}
