import Protocol
import Wire

/// The I/O and the clock of a `RowStore`. All calls and callbacks happen on one thread.
package protocol StoreEnvironment: AnyObject {
    /// Executes steps on an object of the metadata pool. Calls back later, with an errno and the outputs.
    func perform(_ steps: [ObjectOperation], onMetadata object: String, then: @escaping (Int32, [Bytes]) -> Void)
    /// A monotonic clock.
    var nowMilliseconds: UInt64 { get }
    /// Reports a fatal error. The server must restart.
    func fail(_ reason: String)
}

/// The tunable sizes of a `RowStore`. They do not affect the stored format.
package struct RowStoreLimits: Sendable {
    /// A leaf is split when it exceeds either limit.
    package var (leafRows, leafBytes) = (512, 256 << 10)
    /// A checkpoint starts when the log or the dirty leaves reach these sizes.
    package var (logBytes, changedLeafBytes) = (8 << 20, 32 << 20)
    package var cacheBytes = 256 << 20
    /// The cache keeps at least this many leaves, so that a restarted operation finds all its rows.
    package var minimumLeaves = 64

    package init() {}
}

/// Runs `body` for all items, at most `limit` at a time. Then it calls `done` with the first errno, or with 0. No item
/// starts after a failure. `body` must call back later, not at once.
package func runConcurrently<Items: Collection>(
    _ items: Items, limit: Int, _ body: @escaping (Items.Element, @escaping (Int32) -> Void) -> Void,
    then done: @escaping (Int32) -> Void
) {
    var (next, running, failure) = (items.startIndex, 0, Int32(0))
    func advance() {
        while failure == 0, running < limit, next != items.endIndex {
            let item = items[next]
            (next, running) = (items.index(after: next), running + 1)
            body(item) { errno in
                (running, failure) = (running - 1, failure == 0 ? errno : failure)
                advance()
            }
        }
        if running == 0 { done(failure) }
    }
    advance()
}
