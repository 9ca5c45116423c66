/// The numbers that a run of a gateway gives to contents.
///
/// They are reserved by the thousand. A thousand is given back once each of its contents has a row or is removed. So what a gateway has left
/// without a row is found among few numbers.
struct NameBlocks {
    static let size: UInt64 = 1000

    private struct Block {
        var start: UInt64
        var next: UInt64
        /// Contents that have no row yet and are not removed either.
        var open: Set<UInt64> = []
    }

    private var nextStart: UInt64 = 0
    /// The reserved ones, oldest first.
    private var blocks: [Block] = []

    /// A new number; nil if some must be reserved first.
    mutating func allocate() -> UInt64? {
        guard let index = blocks.firstIndex(where: { $0.next < $0.start + Self.size }) else { return nil }
        let number = blocks[index].next
        blocks[index].next += 1
        blocks[index].open.insert(number)
        return number
    }

    /// The first of a thousand numbers that must be reserved now.
    mutating func reserve() -> UInt64 {
        defer { nextStart += Self.size }
        return nextStart
    }

    /// A thousand numbers are reserved on disk.
    mutating func reserved(_ start: UInt64) { blocks.append(Block(start: start, next: start)) }

    /// A content has a row, or is removed. Returns the first of a thousand numbers that need not be reserved any more.
    mutating func settle(_ number: UInt64) -> UInt64? {
        guard let index = blocks.firstIndex(where: { $0.open.contains(number) }) else { return nil }
        blocks[index].open.remove(number)
        guard blocks[index].open.isEmpty, blocks[index].next == blocks[index].start + Self.size else { return nil }
        return blocks.remove(at: index).start
    }

    /// True when no content is open.
    var isSettled: Bool { blocks.allSatisfy { $0.open.isEmpty } }
}
