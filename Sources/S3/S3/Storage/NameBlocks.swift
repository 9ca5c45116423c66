/// Allocates the content numbers of a gateway instance.
///
/// Numbers are reserved in blocks of 1000. A block is released once all of its content has a row or is removed. So only
/// a few numbers must be searched for the orphans that a gateway leaves.
struct NameBlocks {
    static let size: UInt64 = 1000

    private struct Block {
        var start: UInt64
        var next: UInt64
        /// Numbers whose content has no row yet and is not removed.
        var open: Set<UInt64> = []
    }

    private var nextStart: UInt64 = 0
    /// The reserved blocks, oldest first.
    private var blocks: [Block] = []

    /// A new number; nil if some must be reserved first.
    mutating func allocate() -> UInt64? {
        guard let index = blocks.firstIndex(where: { $0.next < $0.start + Self.size }) else { return nil }
        let number = blocks[index].next
        blocks[index].next += 1
        blocks[index].open.insert(number)
        return number
    }

    /// Returns the start of the next block, which the caller must reserve on disk.
    mutating func reserve() -> UInt64 {
        defer { nextStart += Self.size }
        return nextStart
    }

    /// Adds a block that is now reserved on disk.
    mutating func reserved(_ start: UInt64) { blocks.append(Block(start: start, next: start)) }

    /// Records that content has a row or is removed. Returns the start of its block if that can be released.
    mutating func settle(_ number: UInt64) -> UInt64? {
        guard let index = blocks.firstIndex(where: { $0.open.contains(number) }) else { return nil }
        blocks[index].open.remove(number)
        guard blocks[index].open.isEmpty, blocks[index].next == blocks[index].start + Self.size else { return nil }
        return blocks.remove(at: index).start
    }

    /// True if no number is open.
    var isSettled: Bool { blocks.allSatisfy { $0.open.isEmpty } }
}
