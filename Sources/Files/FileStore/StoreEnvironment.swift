import Protocol
import Wire

/// What a `RowStore` needs from the world. All calls and callbacks happen on one thread.
package protocol StoreEnvironment: AnyObject {
    /// Executes steps on an object of the metadata pool. Calls back later, with an errno and the outputs.
    func perform(_ steps: [ObjectOperation], onMetadata object: String, then: @escaping (Int32, [Bytes]) -> Void)
    /// A monotonic clock.
    var nowMilliseconds: UInt64 { get }
    /// The server cannot go on, and must start anew.
    func fail(_ reason: String)
}

/// The sizes that govern a `RowStore`. They are no part of the format.
package struct StoreLimits: Sendable {
    /// A leaf is divided when it exceeds one of these.
    package var (leafRows, leafBytes) = (512, 256 << 10)
    /// The log is written to the leaves when it has this size, or has changed so many bytes of leaves.
    package var (logBytes, changedLeafBytes) = (8 << 20, 32 << 20)
    package var cacheBytes = 256 << 20
    /// The cache keeps so many leaves in any case, so that an operation finds all its rows when it runs again.
    package var fewestLeaves = 64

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
