import Storage
import Wire

/// Reads the records and blocks that a request needs, and pins them in memory until the request has been applied.
final class Load {
    enum Purpose {
        /// The owner is notified with this token.
        case owner(StoreNeed, token: UInt64)
        case read(ReadOperation)
        case coalescing
        case deduplication
        case rewriting
        case counting
    }

    let purpose: Purpose
    /// Lookups and reads that have not ended.
    var outstanding = 0
    /// The number of the current pass, which is unique among all loads.
    var pass: UInt64 = 0
    fileprivate var objects: [CachedObject] = []
    fileprivate var reads: [BlockRead] = []

    init(_ purpose: Purpose) { self.purpose = purpose }

    /// Keeps the object in memory. False if this pass has done so already.
    func pin(_ object: CachedObject) -> Bool {
        guard object.lastPass != pass else { return false }
        object.lastPass = pass
        object.pins += 1
        objects.append(object)
        return true
    }
}

/// A read of adjacent blocks that are about to be merged with new data, or copied.
final class BlockRead {
    /// The final locations of the blocks.
    let finalBlocks: Range<UInt64>
    let buffer: BlockBuffer
    /// The loads that wait for this read; nil once it has completed.
    fileprivate var waiting: [Load]? = []
    fileprivate var users = 0

    init(finalBlocks: Range<UInt64>, buffer: BlockBuffer) { (self.finalBlocks, self.buffer) = (finalBlocks, buffer) }
}

/// The loads in progress, with their lookups and reads.
struct Loads {
    /// What a lookup in the metadata store is for.
    enum LookupTarget {
        case record
        case units(Range<Int>)
        case shared(RecordSlot)
    }

    struct Lookup {
        let wanted: LookupTarget
        let object: CachedObject
        let load: Load
    }

    /// The number that the next lookup, read or pass gets.
    private(set) var nextNumber: UInt64 = 1
    private var lookups = NumberTable<Lookup>()
    private var reads: [UInt64: BlockRead] = [:]
    /// The block reads, by final location. A block's entry is removed when the block changes.
    private var blocks = BlockTable<BlockRead>()
    /// Loads whose owner has not taken the completion yet.
    private var finished: [Load] = []

    var isIdle: Bool { lookups.isEmpty && reads.isEmpty }
    var hasLookups: Bool { !lookups.isEmpty }

    /// All loads that wait; some may be listed several times.
    var waiting: [Load] { lookups.values.map(\.load) + reads.values.flatMap { $0.waiting ?? [] } }

    /// The oldest read in flight.
    var oldestRead: DeviceWork? { reads.keys.min().map { DeviceWork(kind: .load, number: $0) } }

    private mutating func takeNumber() -> UInt64 {
        nextNumber += 1
        return nextNumber - 1
    }

    mutating func beginPass(of load: Load) { load.pass = takeNumber() }

    // MARK: Lookups

    /// The lookup with `nextNumber` has begun.
    mutating func beginLookup(_ lookup: Lookup) {
        lookup.load.outstanding += 1
        lookups[takeNumber()] = lookup
    }

    mutating func endLookup(_ number: UInt64) -> Lookup? {
        let lookup = lookups.removeValue(for: number)
        lookup?.load.outstanding -= 1
        return lookup
    }

    // MARK: Blocks

    /// The bytes read for the block. The caller must verify them.
    func content(of finalBlock: UInt64) -> UnsafeRawBufferPointer? {
        guard !blocks.isEmpty, let read = blocks[finalBlock], read.waiting == nil else { return nil }
        return UnsafeRawBufferPointer(read.buffer.block(Int(finalBlock - read.finalBlocks.lowerBound)))
    }

    /// Lets the load use an earlier read of the block, and wait for it if necessary. False if there is none.
    func join(readOf finalBlock: UInt64, _ load: Load) -> Bool {
        guard let read = blocks[finalBlock] else { return false }
        if load.reads.last !== read { Self.recordUse(read, by: load) }
        return true
    }

    /// Registers a block read for the load, and returns the read's number.
    mutating func beginRead(_ read: BlockRead, for load: Load) -> UInt64 {
        let number = takeNumber()
        reads[number] = read
        for finalBlock in read.finalBlocks { blocks[finalBlock] = read }
        Self.recordUse(read, by: load)
        return number
    }

    private static func recordUse(_ read: BlockRead, by load: Load) {
        read.users += 1
        load.reads.append(read)
        guard read.waiting != nil else { return }
        read.waiting?.append(load)
        load.outstanding += 1
    }

    /// A read has ended. Returns the loads that have no more I/O pending.
    mutating func endRead(_ number: UInt64) -> [Load] {
        guard let read = reads.removeValue(forKey: number), let waiting = read.waiting else {
            preconditionFailure("read \(number) of a load completes and is not in flight")
        }
        read.waiting = nil
        return waiting.filter { load in
            load.outstanding -= 1
            return load.outstanding == 0
        }
    }

    /// The block is overwritten or freed.
    mutating func invalidate(_ finalBlock: UInt64) { if !blocks.isEmpty { blocks.removeValue(for: finalBlock) } }

    // MARK: Completion

    /// Unpins what the load has brought into memory.
    mutating func release(_ load: Load) {
        for object in load.objects { object.pins -= 1 }
        for read in load.reads {
            read.users -= 1
            guard read.users == 0 else { continue }
            for finalBlock in read.finalBlocks where blocks[finalBlock] === read { blocks.removeValue(for: finalBlock) }
        }
        (load.objects, load.reads) = ([], [])
    }

    /// The load is released when its owner has taken the completion.
    mutating func deferRelease(_ load: Load) { finished.append(load) }

    /// The owner has taken all completions.
    @inline(__always)
    mutating func releaseFinished() {
        while let load = finished.popLast() { release(load) }
    }
}
