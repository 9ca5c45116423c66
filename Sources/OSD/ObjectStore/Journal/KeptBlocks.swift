import DequeModule
import KeyValueStore
import Wire

/// Tracks blocks whose newest content is in the journal and not yet at their final location (`home`).
///
/// A journal index is the number of a block in the journal. These numbers keep growing around the ring, so an index
/// permanently names one record's block. For each stretch of the journal, the metadata store has a list of the blocks
/// in it whose content was needed at the last checkpoint. A replay finds later blocks in the records.
package struct KeptBlocks {
    /// Blocks of the journal that share a list.
    private struct Stretch {
        /// By journal index, the block's final location (its number in the file), or 0 if nothing is needed there:
        /// block 0 is a superblock.
        var homes = [UInt64](repeating: 0, count: StoreLimits.blocksPerStretch)
        /// The number of blocks that are needed.
        var needed = 0
        /// The metadata store has a different list, or none.
        var isChanged = false
        /// The metadata store may have a list.
        var isStored = false
    }

    private var journalIndices = BlockTable<UInt64>()
    /// The first stretch always contains a block that is needed.
    private var stretches = Deque<Stretch>()
    /// The number of the first stretch.
    private var first: UInt64 = 0
    /// Stretches that are no longer here, but whose list is still in the metadata store.
    private var ended: [UInt64] = []

    private static var length: UInt64 { UInt64(StoreLimits.blocksPerStretch) }

    package init() {}

    /// How many blocks there are.
    var count: Int { journalIndices.count }

    /// The journal index of the block whose final location is `home`; nil when its content is there.
    package func journalIndex(of home: UInt64) -> UInt64? { journalIndices[home] }

    /// False when none of the blocks with these final locations is in the journal.
    func mayHave(anyOf homes: Range<UInt64>) -> Bool { journalIndices.mayHave(anyOf: homes) }

    /// The oldest journal index that is needed.
    var oldest: UInt64? {
        stretches.first?.homes.firstIndex { $0 != 0 }.map { first * Self.length + UInt64($0) }
    }

    /// Whether no block before a journal index is needed.
    func isEmpty(before journalIndex: UInt64) -> Bool { oldest.map { $0 >= journalIndex } ?? true }

    /// The blocks in a range of journal indices: their final locations, and where they are.
    func blocks(in range: Range<UInt64>) -> [(home: UInt64, journalIndex: UInt64)] {
        var found: [(home: UInt64, journalIndex: UInt64)] = []
        for journalIndex in range.clamped(to: first * Self.length..<(first + UInt64(stretches.count)) * Self.length) {
            let home = stretches[Int(journalIndex / Self.length - first)].homes[Int(journalIndex % Self.length)]
            if home != 0 { found.append((home, journalIndex)) }
        }
        return found
    }

    /// All blocks.
    var all: [(home: UInt64, journalIndex: UInt64)] { blocks(in: 0 ..< .max) }

    /// The newest content of the block is at `journalIndex` from now on.
    mutating func put(_ home: UInt64, at journalIndex: UInt64) {
        remove(home)
        let index = index(of: journalIndex / Self.length), slot = Int(journalIndex % Self.length)
        // Only a damaged metadata store lists another block there.
        let before = stretches[index].homes[slot]
        if before != 0 { journalIndices.removeValue(for: before) }
        stretches[index].homes[slot] = home
        stretches[index].needed += before == 0 ? 1 : 0
        stretches[index].isChanged = true
        journalIndices[home] = journalIndex
    }

    /// The block is at its final location, or is no longer needed.
    mutating func remove(_ home: UInt64) {
        guard !journalIndices.isEmpty, let journalIndex = journalIndices.removeValue(for: home) else { return }
        let index = Int(journalIndex / Self.length - first)
        stretches[index].homes[Int(journalIndex % Self.length)] = 0
        stretches[index].needed -= 1
        stretches[index].isChanged = true
        while let stretch = stretches.first, stretch.needed == 0 {
            if stretch.isStored { ended.append(first) }
            stretches.removeFirst()
            first += 1
        }
        // After a busy time the table is large.
        if journalIndices.isEmpty { journalIndices = BlockTable() }
    }

    /// The index of the stretch with that number, which is created if necessary.
    private mutating func index(of stretch: UInt64) -> Int {
        if stretches.isEmpty { first = stretch }
        while stretch < first {
            stretches.prepend(Stretch())
            first -= 1
        }
        while stretch >= first + UInt64(stretches.count) { stretches.append(Stretch()) }
        return Int(stretch - first)
    }

    /// Writes the lists that have changed, as keys.
    mutating func writeChanges(into writer: inout KeyBatchWriter) {
        for stretch in ended { writer.remove(StoreKeys.stretch(stretch)) }
        ended = []
        for index in stretches.indices where stretches[index].isChanged {
            let key = StoreKeys.stretch(first + UInt64(index))
            if stretches[index].needed == 0 {
                writer.remove(key)
            } else {
                writer.put(
                    key,
                    Bytes.encoding(capacity: 8 * StoreLimits.blocksPerStretch) { writer in
                        for home in stretches[index].homes { writer.writeU64(home) }
                    })
            }
            stretches[index].isChanged = false
            stretches[index].isStored = stretches[index].needed > 0
        }
    }

    /// The lists that `writeChanges` wrote last. All journal indices must be in `range`, and all final locations at
    /// `first` or after it.
    static func stored(in keys: some KeyValueStore, within range: Range<UInt64>, homesFrom first: UInt64)
        throws(StoreError)
        -> KeptBlocks
    {
        var result = KeptBlocks()
        var failure: String?
        let homes = first..<first + UInt64(UInt32.max) * UInt64(StoreLimits.blocksPerUnit)
        let tag = Bytes([StoreKeys.stretchTag])
        do throws(KeyValueError) {
            try keys.scan(from: tag, to: StoreKeys.end(ofPrefix: tag)) { key, value in
                do throws(WireError) {
                    try result.add(key: key, value: value, within: range, homes)
                } catch {
                    failure = "\(error)"
                }
                return failure == nil
            }
        } catch {
            failure = error.description
        }
        if let failure { throw StoreError(.failed, "metadata store: \(failure); recreate this OSD from its peers") }
        for index in result.stretches.indices where result.stretches[index].needed > 0 {
            result.stretches[index].isChanged = false
            result.stretches[index].isStored = true
        }
        return result
    }

    private mutating func add(key: Bytes, value: Bytes, within range: Range<UInt64>, _ homes: Range<UInt64>)
        throws(WireError)
    {
        let stretch = try StoreKeys.number(key)
        var reader = ByteReader(value)
        guard stretch < .max / Self.length, reader.remaining == 8 * StoreLimits.blocksPerStretch else {
            throw WireError("a list of \(reader.remaining) bytes of blocks in the journal")
        }
        for slot in 0..<Self.length {
            let home = try reader.readU64(), journalIndex = stretch * Self.length + slot
            guard home != 0 else { continue }
            guard range.contains(journalIndex), homes.contains(home), journalIndices[home] == nil else {
                throw WireError("block \(home) cannot be at \(journalIndex) in the journal, which has \(range)")
            }
            put(home, at: journalIndex)
        }
    }
}
