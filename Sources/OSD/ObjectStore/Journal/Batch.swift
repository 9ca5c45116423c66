import KeyValueStore
import Wire

/// Where one block's bytes are in memory.
struct BlockReference {
    var buffer: BlockBuffer
    var index: Int

    var bytes: UnsafeMutableRawBufferPointer { buffer.block(index) }
}

/// The transactions that become one journal record, from the first submission until the record is committed.
final class Batch {
    struct Block {
        var entry: BlockEntry
        var content: BlockReference
    }

    let lsn: UInt64
    var tokens: [UInt64] = []
    var keyBatches: [KeyBatch] = []
    var keyBytes = 0
    var blocks: [Block] = []
    /// Blocks written directly to new units.
    var direct: [BlockEntry] = []
    /// The units of the direct writes, if each belongs to one object.
    var directUnits: [UInt32] = []
    /// The extents of the direct writes that `RecentBlocks` indexes by block, such as parts of units.
    var directParts: [UnitExtent] = []
    /// The buffers of the direct writes, kept until the writes complete.
    var directBuffers: [BlockBuffer] = []
    /// Bytes of the direct writes.
    var directBytes = 0
    /// Extents that this batch frees.
    var freed: [UnitExtent] = []
    /// Ranges of units to punch once this batch is committed and the commit point covers it.
    var holes: [UInt32] = []
    /// Outstanding device operations. The record's own writes are included once the batch is sealed.
    var outstanding = 0
    var isSealed = false
    /// The record's header, keys and tables.
    var meta: BlockBuffer?
    var commitPoint: UInt64 = 0
    var nextObject: UInt64 = 0
    /// Where the next record begins.
    var end = JournalPosition(lsn: 0, offset: 0, previous: 0)

    init(lsn: UInt64) {
        self.lsn = lsn
        // Under load, when allocations matter, a batch has several transactions.
        tokens.reserveCapacity(8)
        keyBatches.reserveCapacity(8)
        blocks.reserveCapacity(8)
    }

    /// Bytes of keys and tables.
    var bodyBytes: Int { keyBytes + 12 * (blocks.count + direct.count) }

    /// Bytes of the record.
    var recordBytes: Int { RecordHeader.metaBytes(body: bodyBytes) + blocks.count * StoreLimits.blockSize }
}

/// A first-in first-out queue that reuses its storage.
struct Queue<Element> {
    private var items: [Element?] = []
    private var head = 0

    var isEmpty: Bool { head == items.count }
    var count: Int { items.count - head }
    var first: Element? { head < items.count ? items[head] : nil }

    func first(where matches: (Element) -> Bool) -> Element? {
        for case let item? in items[head...] where matches(item) { return item }
        return nil
    }

    mutating func append(_ element: Element) { items.append(element) }

    @discardableResult
    mutating func popFirst() -> Element? {
        guard head < items.count else { return nil }
        let element = items[head]
        items[head] = nil
        head += 1
        if head == items.count {
            items.removeAll(keepingCapacity: items.capacity <= 65536)
            head = 0
        } else if head > 1024 && head > items.count / 2 {
            items.removeFirst(head)
            head = 0
        }
        return element
    }
}

/// A device tag has the kind in its highest byte, and a number in the others.
enum TagKind: UInt8 {
    case journal = 1, direct, writeback, read, flush, superblock, grow, writebackRead, prepare, load, punch, fill,
        fillFlush, probe, rewrite, recovery
}

extension IOTag {
    init(_ kind: TagKind, _ number: UInt64) {
        precondition(number >> 56 == 0, "tag number \(number)")
        self = UInt64(kind.rawValue) << 56 | number
    }

    var kind: TagKind {
        guard let kind = TagKind(rawValue: UInt8(self >> 56)) else { preconditionFailure("unknown tag \(self)") }
        return kind
    }

    var number: UInt64 { self & (1 << 56 - 1) }
}
