/// Orders the events of a run. Each call gives a later moment.
package final class Moments {
    private var last = 0

    package init() {}

    package func next() -> Int {
        last += 1
        return last
    }
}

/// A write, or a command that replaces blocks.
package final class Change {
    package let began: Int
    /// Changes with the same stream take effect in the order in which they began.
    let stream: Int?
    /// When it was acknowledged, or its client gave up. From then on, it must not replace a later change.
    private(set) var closed = Int.max
    private(set) var acknowledged = Int.max
    /// It must never be seen.
    package var isRefused = false

    package init(at moment: Int, stream: Int? = nil) { (began, self.stream) = (moment, stream) }

    package func acknowledge(at moment: Int) { (closed, acknowledged) = (min(closed, moment), moment) }

    /// It may or may not have taken effect.
    package func abandon(at moment: Int) { closed = min(closed, max(moment, began)) }
}

/// What each block of a disk may contain. A block's content is a stamp, which is 0 for zeros.
package final class BlockHistory {
    /// The stamps that blocks may have. Missing blocks have zeros.
    package typealias Content = [Int: [UInt64]]

    private struct Entry {
        let change: Change
        var stamps: [UInt64]
        /// When a read that has returned it ended.
        var seen = Int.max
        /// When that read began.
        var seenFrom = 0

        var certainSince: Int { min(seen, change.acknowledged) }

        /// Whether it has ruled out an earlier change of its stream by that moment. While both are in flight, a gateway may
        /// repeat the earlier one, and then this one.
        func supersedes(_ other: Change, at moment: Int) -> Bool {
            guard change.stream != nil, change.stream == other.stream, other.began < change.began else { return false }
            return change.acknowledged < moment || seen < moment && other.closed < seenFrom
        }
    }

    private var blocks: [Int: [Entry]] = [:]
    /// The changes of whole ranges, for blocks that have no entries yet.
    private var replacements: [(change: Change, first: Int, content: Content)] = []
    private var openReads: Set<Int> = []
    /// False once the disk may contain anything.
    package var isKnown = true

    /// Nil is an unknown content.
    package init(_ content: Content? = [:]) {
        let origin = Change(at: 0)
        origin.acknowledge(at: 0)
        replace(from: 0, with: content, by: origin)
    }

    /// The blocks that may have other content than zeros.
    package var usedBlocks: [Int] { Set(blocks.keys).union(replacements.flatMap(\.content.keys)).sorted() }

    private func entries(of block: Int) -> [Entry] {
        blocks[block]
            ?? replacements.filter { $0.first <= block }.map {
                Entry(change: $0.change, stamps: $0.content[block] ?? [0])
            }
    }

    package func write(_ stamp: UInt64, to range: Range<Int>, by change: Change) {
        let horizon = openReads.min() ?? change.began
        for block in range {
            blocks[block] = Self.visible(entries(of: block), since: horizon) + [Entry(change: change, stamps: [stamp])]
        }
    }

    /// Replaces all blocks from `first` on.
    package func replace(from first: Int, with content: Content?, by change: Change) {
        guard let content else { return isKnown = false }
        replacements.append((change, first, content))
        for block in blocks.keys where block >= first {
            blocks[block]?.append(Entry(change: change, stamps: content[block] ?? [0]))
        }
    }

    /// The entries that no change had certainly replaced at that moment.
    private static func visible(_ entries: [Entry], since moment: Int) -> [Entry] {
        guard let newest = entries.last(where: { $0.certainSince < moment })?.change else { return entries }
        return entries.filter { entry in
            !entry.change.isRefused && entry.change.closed >= newest.began
                && !entries.contains { $0.supersedes(entry.change, at: moment) }
        }
    }

    // MARK: Reading

    package func beginRead(at moment: Int) { openReads.insert(moment) }

    package func endRead(thatBegan moment: Int) { openReads.remove(moment) }

    /// Nil if an open read may return this stamp. Otherwise, the stamps that it may return.
    package func check(_ stamp: UInt64, in block: Int, readFrom began: Int, to ended: Int) -> [UInt64]? {
        guard isKnown else { return nil }
        var entries = entries(of: block)
        let visible = Self.visible(entries, since: began), matches = visible.filter { $0.stamps.contains(stamp) }
        guard let match = matches.first else { return visible.flatMap(\.stamps) }
        if matches.count == 1, match.seen == .max, match.stamps.count > 1 || match.certainSince == .max,
            let index = entries.firstIndex(where: { $0.change === match.change })
        {
            (entries[index].stamps, entries[index].seen, entries[index].seenFrom) = ([stamp], ended, began)
            blocks[block] = entries
        }
        return nil
    }

    /// What a copy may contain, if its read is still open. Nil if that is unknown.
    package func content(since moment: Int) -> Content? {
        guard isKnown else { return nil }
        return Dictionary(
            uniqueKeysWithValues: usedBlocks.map {
                ($0, Self.visible(entries(of: $0), since: moment).flatMap(\.stamps))
            })
    }
}
