/// An in-memory cache of recently read data blocks, by their address in the file.
///
/// It must contain only current content: code that changes a block must call `invalidate`. Otherwise lookups would
/// often find stale blocks, and eventually one would match the checksum of the new content.
final class BlockCache {
    /// The number of slots in which a block may be cached.
    private static let ways = 4
    /// Only one in this many new blocks evicts another. Most blocks are read once, and are not worth a copy.
    private static let missesPerEviction: UInt = 4

    private let sets: Int
    private var memory: BlockBuffer?
    /// The block number in each slot; 0 for an empty slot, since block 0 is a superblock.
    private var blocks: [UInt64]
    /// The clock state of each set: the low bits mark the slots with a recent hit, and the high bits are the clock
    /// hand.
    private var marks: [UInt8]
    /// For each set, how many invalidations it has had, including those of blocks that were not cached.
    private var changes: [UInt32]
    private var missesInFullSets: UInt = 0

    /// A cache of at most `bytes`, rounded down to a power of two; nil if that is less than one set.
    init?(bytes: Int) {
        let sets = bytes / StoreLimits.blockSize / Self.ways
        guard sets > 0 else { return nil }
        self.sets = 1 << (Int.bitWidth - 1 - sets.leadingZeroBitCount)
        blocks = []
        marks = []
        changes = Array(repeating: 0, count: self.sets)
    }

    private func setIndex(of block: UInt64) -> Int {
        Int(truncatingIfNeeded: (block &* 0x9e37_79b9_7f4a_7c15) >> 20) & (sets - 1)
    }

    /// The cached bytes of a block, valid until the next call.
    func find(_ block: UInt64) -> UnsafeRawBufferPointer? {
        guard let memory else { return nil }
        let set = setIndex(of: block)
        for way in 0..<Self.ways where blocks[set * Self.ways + way] == block {
            marks[set] |= 1 << UInt8(way)
            return UnsafeRawBufferPointer(memory.block(set * Self.ways + way))
        }
        return nil
    }

    /// Drops a block that is overwritten or freed.
    func invalidate(_ block: UInt64) {
        let set = setIndex(of: block)
        changes[set] &+= 1
        guard memory != nil, let way = wayHolding(block, in: set) else { return }
        blocks[set * Self.ways + way] = 0
    }

    /// A counter that changes when the block is invalidated.
    func invalidationCount(of block: UInt64) -> UInt32 { changes[setIndex(of: block)] }

    /// Offers a block to the cache, unless it may have changed since its read began. `state` is the value of
    /// `invalidationCount(of:)` at that time.
    func insert(_ block: UInt64, _ bytes: UnsafeRawBufferPointer, readIn state: UInt32) {
        guard state == self.invalidationCount(of: block) else { return }
        if memory == nil {
            // A store that is never read needs no memory for the cache. Pages are allocated as blocks are added.
            memory = BlockBuffer(count: sets * Self.ways * StoreLimits.blockSize)
            blocks = Array(repeating: 0, count: sets * Self.ways)
            marks = Array(repeating: 0, count: sets)
        }
        let set = setIndex(of: block)
        guard let way = wayHolding(block, in: set) ?? wayHolding(0, in: set) ?? wayToEvict(in: set) else { return }
        blocks[set * Self.ways + way] = block
        memory?.block(set * Self.ways + way).copyMemory(from: bytes)
    }

    private func wayHolding(_ block: UInt64, in set: Int) -> Int? {
        (0..<Self.ways).first { blocks[set * Self.ways + $0] == block }
    }

    /// The next slot that has had no hit since it was last considered; nil if the set stays as it is.
    private func wayToEvict(in set: Int) -> Int? {
        missesInFullSets &+= 1
        guard missesInFullSets.isMultiple(of: Self.missesPerEviction) else { return nil }
        var way = Int(marks[set] >> 4)
        while marks[set] & (1 << UInt8(way)) != 0 {
            marks[set] &= ~(1 << UInt8(way))
            way = (way + 1) % Self.ways
        }
        marks[set] = marks[set] & 0xf | UInt8((way + 1) % Self.ways) << 4
        return way
    }
}
