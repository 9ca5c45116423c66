import NIOCore

/// The recent changes of an export's connections, and those that are delayed. Confined to the export's event loop.
///
/// A client that gives up a connection repeats its changes on a sibling, followed by newer ones. The network may still
/// deliver the first copies. So a change is delayed until its connection is known to have been in use after the last
/// overlapping change of a sibling. Changes are numbered from 1, and these numbers serve as the clock.
package final class RecentChanges {
    private struct Change {
        let range: Range<UInt64>
        let connection: ConnectionID
    }

    private struct Delay {
        let change: Change
        /// The number of the last change that it must not replace.
        var barrier: Int
        /// For how much longer overlapping changes of siblings wait for it.
        var precedence = Limits.siblingDelay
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
        let barrier = confirmed.map { lastOverlap(of: change, after: $0) } ?? newest
        guard barrier == nil, !follows(delays[...], change) else {
            delays.append(Delay(change: change, barrier: barrier ?? 0))
            return false
        }
        record(change)
        return true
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

    /// The client of a delayed change was asked to confirm. Siblings wait for the answer, so that they cannot starve it.
    func renewPrecedence(of connection: ConnectionID) {
        if let index = index(of: connection) { delays[index].precedence = Limits.siblingDelay }
    }

    func shortenPrecedence(of connection: ConnectionID, by time: TimeAmount) {
        if let index = index(of: connection) { delays[index].precedence -= time }
    }

    private func index(of connection: ConnectionID) -> Int? { delays.firstIndex { $0.change.connection == connection } }

    private func follows(_ earlier: ArraySlice<Delay>, _ change: Change) -> Bool {
        earlier.contains { $0.precedence > .zero && $0.change.range.overlaps(change.range) }
    }

    /// Forgotten changes count as overlapping.
    private func lastOverlap(of change: Change, after confirmed: Int) -> Int? {
        let forgotten = newest - changes.count
        for number in stride(from: newest, to: max(confirmed, forgotten), by: -1) {
            let other = changes[(number - 1) % Limits.rememberedChanges]
            if other.connection != change.connection, other.range.overlaps(change.range) { return number }
        }
        return confirmed < forgotten ? forgotten : nil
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
