/// The writes of an export that failed for lack of space. They are retried until they succeed. This type does no I/O.
///
/// Overlapping writes keep their order, also if a later one was in flight when an earlier one failed. One write at a time probes for space, so that a full cluster is not flooded.
/// Each success starts two more retries.
package struct SpaceWait<Change> {
    package struct Entry {
        /// Counts the changes in the order of their arrival.
        package let number: UInt64
        package let range: Range<UInt64>
        package let change: Change
    }

    /// In the order of their numbers, including those that are being tried again.
    private var waiting: [Entry] = []
    private var running: Set<UInt64> = []
    private var lastNumber: UInt64 = 0
    private var lastProbe: UInt64 = 0

    package init() {}

    package var isEmpty: Bool { waiting.isEmpty }
    var changes: [Change] { waiting.map(\.change) }

    /// Registers a new change. Returns it if it may start; otherwise it waits behind an earlier one.
    package mutating func begin(_ change: Change, on range: Range<UInt64>) -> Entry? {
        lastNumber += 1
        let entry = Entry(number: lastNumber, range: range, change: change)
        guard isBlocked(entry) else { return entry }
        waiting.append(entry)
        return nil
    }

    package mutating func queueForRetry(_ entry: Entry) {
        guard running.remove(entry.number) == nil else { return }
        waiting.insert(entry, at: waiting.firstIndex { $0.number > entry.number } ?? waiting.count)
    }

    /// Records that a change has ended with any result other than lack of space. Returns the changes to start next.
    package mutating func ended(_ entry: Entry) -> [Entry] {
        guard !running.isEmpty, running.remove(entry.number) != nil else { return [] }
        waiting.removeAll { $0.number == entry.number }
        return [startNextRetry(), startNextRetry()].compactMap(\.self)
    }

    /// Returns the next change to retry as a probe for space; nil while a retry is running. The changes take turns,
    /// because perhaps only some PGs are full.
    package mutating func probe() -> Entry? { running.isEmpty ? startNextRetry() : nil }

    /// Removes and returns the changes that are not running and match.
    package mutating func take(where matches: (Change) -> Bool) -> [Change] {
        let taken = waiting.filter { !running.contains($0.number) && matches($0.change) }
        let numbers = Set(taken.map(\.number))
        waiting.removeAll { numbers.contains($0.number) }
        return taken.map(\.change)
    }

    private mutating func startNextRetry() -> Entry? {
        func isReady(_ entry: Entry) -> Bool { !running.contains(entry.number) && !isBlocked(entry) }
        guard
            let entry = waiting.first(where: { $0.number > lastProbe && isReady($0) }) ?? waiting.first(where: isReady)
        else { return nil }
        running.insert(entry.number)
        lastProbe = entry.number
        return entry
    }

    /// True if an earlier, overlapping change waits. If this one has succeeded, it must be repeated after that one.
    package func isBlocked(_ entry: Entry) -> Bool {
        waiting.contains { $0.number < entry.number && $0.range.overlaps(entry.range) }
    }
}
