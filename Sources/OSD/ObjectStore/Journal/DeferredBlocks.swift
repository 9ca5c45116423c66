import DequeModule
import KeyValueStore
import Wire

/// Tracks blocks whose newest content is in the journal and not yet at their final location (`finalBlock`).
///
/// A journal index is the number of a block in the journal. These numbers keep growing around the ring, so an index
/// permanently names one record's block. For each segment of the journal, the metadata store has a list of the blocks
/// in it whose content was needed at the last checkpoint. Replay finds later blocks in the records.
package struct DeferredBlocks {
    /// A range of journal blocks that is stored as one list.
    private struct Segment {
        /// By journal index, the block's final location (its number in the file), or 0 if nothing is needed there:
        /// block 0 is a superblock.
        var finalBlocks = [UInt64](repeating: 0, count: StoreLimits.blocksPerSegment)
        /// The number of blocks that are needed.
        var needed = 0
        /// True if the stored list is outdated or missing.
        var isChanged = false
        /// True if the metadata store may have a list for this segment.
        var isStored = false
    }

    private var journalIndices = BlockTable<UInt64>()
    /// The first segment always contains a block that is needed.
    private var segments = Deque<Segment>()
    /// The number of the first segment.
    private var first: UInt64 = 0
    /// Dropped segments whose lists are still in the metadata store.
    private var ended: [UInt64] = []

    private static var length: UInt64 { UInt64(StoreLimits.blocksPerSegment) }

    package init() {}

    /// How many blocks there are.
    var count: Int { journalIndices.count }

    /// The journal index of the block whose final location is `finalBlock`; nil if the block has been written back.
    package func journalIndex(of finalBlock: UInt64) -> UInt64? { journalIndices[finalBlock] }

    /// False when none of the blocks with these final locations is in the journal.
    func mayHave(anyOf finalBlocks: Range<UInt64>) -> Bool { journalIndices.mayHave(anyOf: finalBlocks) }

    /// The oldest journal index that is needed.
    var oldest: UInt64? {
        segments.first?.finalBlocks.firstIndex { $0 != 0 }.map { first * Self.length + UInt64($0) }
    }

    /// Whether no block before a journal index is needed.
    func isEmpty(before journalIndex: UInt64) -> Bool { oldest.map { $0 >= journalIndex } ?? true }

    /// The blocks in a range of journal indices, each with its final location and journal index.
    func blocks(in range: Range<UInt64>) -> [(finalBlock: UInt64, journalIndex: UInt64)] {
        var found: [(finalBlock: UInt64, journalIndex: UInt64)] = []
        for journalIndex in range.clamped(to: first * Self.length..<(first + UInt64(segments.count)) * Self.length) {
            let finalBlock = segments[Int(journalIndex / Self.length - first)].finalBlocks[
                Int(journalIndex % Self.length)]
            if finalBlock != 0 { found.append((finalBlock, journalIndex)) }
        }
        return found
    }

    /// All blocks.
    var all: [(finalBlock: UInt64, journalIndex: UInt64)] { blocks(in: 0 ..< .max) }

    /// The newest content of the block is at `journalIndex` from now on.
    mutating func put(_ finalBlock: UInt64, at journalIndex: UInt64) {
        remove(finalBlock)
        let index = findOrAddSegment(of: journalIndex / Self.length), slot = Int(journalIndex % Self.length)
        // Another block can be listed at this journal index only if the metadata store is damaged.
        let before = segments[index].finalBlocks[slot]
        if before != 0 { journalIndices.removeValue(for: before) }
        segments[index].finalBlocks[slot] = finalBlock
        segments[index].needed += before == 0 ? 1 : 0
        segments[index].isChanged = true
        journalIndices[finalBlock] = journalIndex
    }

    /// Stops tracking a block that has been written back or is no longer needed.
    mutating func remove(_ finalBlock: UInt64) {
        guard !journalIndices.isEmpty, let journalIndex = journalIndices.removeValue(for: finalBlock) else { return }
        let index = Int(journalIndex / Self.length - first)
        segments[index].finalBlocks[Int(journalIndex % Self.length)] = 0
        segments[index].needed -= 1
        segments[index].isChanged = true
        while let segment = segments.first, segment.needed == 0 {
            if segment.isStored { ended.append(first) }
            segments.removeFirst()
            first += 1
        }
        // Free the table's memory, which grows large under load.
        if journalIndices.isEmpty { journalIndices = BlockTable() }
    }

    /// The index in `segments` of a segment, which is created if necessary.
    private mutating func findOrAddSegment(of segment: UInt64) -> Int {
        if segments.isEmpty { first = segment }
        while segment < first {
            segments.prepend(Segment())
            first -= 1
        }
        while segment >= first + UInt64(segments.count) { segments.append(Segment()) }
        return Int(segment - first)
    }

    /// Writes the lists that have changed, as keys.
    mutating func writeChanges(into writer: inout KeyBatchWriter) {
        for segment in ended { writer.remove(StoreKeys.segment(segment)) }
        ended = []
        for index in segments.indices where segments[index].isChanged {
            let key = StoreKeys.segment(first + UInt64(index))
            if segments[index].needed == 0 {
                writer.remove(key)
            } else {
                writer.put(
                    key,
                    Bytes.encoding(capacity: 8 * StoreLimits.blocksPerSegment) { writer in
                        for finalBlock in segments[index].finalBlocks { writer.writeU64(finalBlock) }
                    })
            }
            segments[index].isChanged = false
            segments[index].isStored = segments[index].needed > 0
        }
    }

    /// Loads the lists that `writeChanges` wrote last. All journal indices must be in `range`, and all final locations
    /// at `first` or after it.
    static func load(in keys: some KeyValueStore, within range: Range<UInt64>, firstDataBlock first: UInt64)
        throws(StoreError)
        -> DeferredBlocks
    {
        var result = DeferredBlocks()
        var failure: String?
        let finalBlocks = first..<first + UInt64(UInt32.max) * UInt64(StoreLimits.blocksPerUnit)
        let tag = Bytes([StoreKeys.segmentTag])
        do throws(KeyValueError) {
            try keys.scan(from: tag, to: StoreKeys.end(ofPrefix: tag)) { key, value in
                do throws(WireError) {
                    try result.addStoredSegment(key: key, value: value, within: range, finalBlocks)
                } catch {
                    failure = "\(error)"
                }
                return failure == nil
            }
        } catch {
            failure = error.description
        }
        if let failure { throw StoreError(.failed, "metadata store: \(failure); recreate this OSD from its peers") }
        for index in result.segments.indices where result.segments[index].needed > 0 {
            result.segments[index].isChanged = false
            result.segments[index].isStored = true
        }
        return result
    }

    private mutating func addStoredSegment(
        key: Bytes, value: Bytes, within range: Range<UInt64>, _ finalBlocks: Range<UInt64>
    )
        throws(WireError)
    {
        let segment = try StoreKeys.decodeNumber64(key)
        var reader = ByteReader(value)
        guard segment < .max / Self.length, reader.remaining == 8 * StoreLimits.blocksPerSegment else {
            throw WireError("a list of \(reader.remaining) bytes of blocks in the journal")
        }
        for slot in 0..<Self.length {
            let finalBlock = try reader.readU64(), journalIndex = segment * Self.length + slot
            guard finalBlock != 0 else { continue }
            guard range.contains(journalIndex), finalBlocks.contains(finalBlock), journalIndices[finalBlock] == nil
            else {
                throw WireError("block \(finalBlock) cannot be at \(journalIndex) in the journal, which has \(range)")
            }
            put(finalBlock, at: journalIndex)
        }
    }
}
