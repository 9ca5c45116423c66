/// Allocates the content IDs of a gateway instance.
///
/// IDs are reserved in blocks of 1000. A block is released once all of its content is indexed or removed. So the search
/// for a crashed gateway's orphans covers only a few IDs.
struct ContentIDBlocks {
    static let size: UInt64 = 1000

    private struct Block {
        var start: UInt64
        var next: UInt64
        /// The IDs whose content is neither indexed nor removed yet.
        var open: Set<UInt64> = []
    }

    private var nextStart: UInt64 = 0
    /// The reserved blocks, oldest first.
    private var blocks: [Block] = []

    /// Allocates an ID; nil if a new block must be reserved first.
    mutating func allocate() -> UInt64? {
        guard let index = blocks.firstIndex(where: { $0.next < $0.start + Self.size }) else { return nil }
        let number = blocks[index].next
        blocks[index].next += 1
        blocks[index].open.insert(number)
        return number
    }

    /// Returns the start of the next block, which the caller must reserve on disk.
    mutating func takeNextBlockStart() -> UInt64 {
        defer { nextStart += Self.size }
        return nextStart
    }

    /// Adds a block that is now reserved on disk.
    mutating func addReservedBlock(_ start: UInt64) { blocks.append(Block(start: start, next: start)) }

    /// Records that content is indexed or removed. Returns the start of its block if the block can be released.
    mutating func markIndexedOrRemoved(_ number: UInt64) -> UInt64? {
        guard let index = blocks.firstIndex(where: { $0.open.contains(number) }) else { return nil }
        blocks[index].open.remove(number)
        guard blocks[index].open.isEmpty, blocks[index].next == blocks[index].start + Self.size else { return nil }
        return blocks.remove(at: index).start
    }

    /// True if all allocated content is indexed or removed.
    var isSettled: Bool { blocks.allSatisfy { $0.open.isEmpty } }
}
