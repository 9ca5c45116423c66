import KeyValueStore
import Storage
import Wire

/// An object in memory. The loaded parts have their newest state, committed or not. The record is loaded first, and
/// units on demand.
final class CachedObject {
    /// The position of a unit that was neither loaded nor set.
    private static let absent = UInt16.max

    let id: ObjectID
    let key: Bytes
    /// False until the record has been looked up.
    private(set) var isLoaded = false
    /// Nil when the object does not exist.
    var record: ObjectRecord?
    /// The units that were loaded or set, in that order; nil for a hole. So a single unit takes little memory, whatever
    /// its index.
    private var units: [UnitRecord?] = []
    /// Maps a unit's index in the object to its position in `units`. Ends at the highest loaded index.
    private var positions: [UInt16] = []
    /// The metadata store has no unit from this index on.
    private(set) var storedUnitsEnd = 0
    /// How many units before `storedUnitsEnd` are not loaded.
    private var unloaded = 0
    /// The sum of `UnitRecord.packedWeight`.
    private var packedWeight = 0

    // What the transaction being applied has changed.
    var recordChanged = false
    var changedUnits: [Int] = []
    var touched = false
    private var correctionChange = 0
    /// Except for the object's record and its extents.
    var countChange = SpaceCount()
    /// True if a changed unit may be worth packing.
    var hasSparseChange = false
    /// The size of the record and its key before the transaction; 0 if there was none.
    private var storedRecordBytes = 0

    /// True once the transaction may have changed the object's `IndexEntry`.
    private(set) var mayChangeIndex = false
    /// The sequence before that; nil if the object did not exist.
    private var formerSequence: SnapID?

    // The state of `ObjectCache`.
    /// The `weight` that is counted towards the limit of the cache.
    var countedWeight = 0
    var wasUsed = false
    /// The number of loads that pin the object, and the last load pass that asked for it.
    var pins = 0
    var lastPass: UInt64 = 0

    init(id: ObjectID) { (self.id, key) = (id, StoreKeys.object(id)) }

    /// A comparison with nil would copy the record.
    var exists: Bool { if case .some = record { true } else { false } }

    /// The object number. The object must exist.
    var number: UInt64 {
        guard let number = record?.number else { preconditionFailure("object \(id) does not exist") }
        return number
    }

    /// Sets the record as read from the metadata store; nil if there is none.
    func setLoaded(_ stored: ObjectRecord?) {
        (record, isLoaded) = (stored, true)
        storedRecordBytes = recordBytes
        // No unit is beyond the object's end.
        storedUnitsEnd = Self.unitIndices(offset: 0, length: stored?.size ?? 0).upperBound
        unloaded = storedUnitsEnd
    }

    /// Replaces the record and drops all units, when the object is removed or created empty.
    func replace(with new: ObjectRecord?) {
        rememberSequence()
        countChange.add(contentCount, times: -1)
        if packedWeight > 0 { for index in 0..<unitCount { recordCorrection(of: nil, at: index) } }
        (record, units, positions, storedUnitsEnd, unloaded, packedWeight) = (new, [], [], 0, 0, 0)
    }

    /// Call this before the record's `snapSequence` changes.
    func rememberSequence() {
        if !mayChangeIndex { (formerSequence, mayChangeIndex) = (record?.snapSequence, true) }
    }

    /// The sequence before the transaction, if `mayChangeIndex`. Call this when it ends.
    func takeFormerSequence() -> SnapID? {
        mayChangeIndex = false
        return formerSequence
    }

    // MARK: Units

    /// The indices that the units of any object can have.
    static let allUnits = unitIndices(offset: 0, length: StorageLimits.objectSize)

    /// The indices of the units that a range of bytes touches.
    static func unitIndices(offset: UInt64, length: UInt64) -> Range<Int> {
        let size = UInt64(StoreLimits.unitSize), start = min(offset, StorageLimits.objectSize)
        let end = start + min(length, StorageLimits.objectSize - start)
        return Int(start / size)..<Int(end > start ? (end + size - 1) / size : start / size)
    }

    /// No loaded unit has this index or a higher one.
    var unitCount: Int { positions.count }

    /// The memory of `units` and `positions`, in multiples of a unit record's size.
    var weight: Int { units.count + packedWeight + positions.count * 2 / MemoryLayout<UnitRecord>.stride }

    func hasLoaded(_ index: Int) -> Bool { index >= storedUnitsEnd || position(of: index) != nil }

    private func position(of index: Int) -> Int? {
        index < positions.count && positions[index] != Self.absent ? Int(positions[index]) : nil
    }

    func hasLoaded(_ indices: Range<Int>) -> Bool {
        unloaded == 0 || indices.clamped(to: 0..<storedUnitsEnd).allSatisfy(hasLoaded)
    }

    /// A unit that is loaded; nil for a hole.
    func unit(_ index: Int) -> UnitRecord? {
        precondition(unloaded == 0 || hasLoaded(index), "unit \(index) of \(id) is not loaded")
        guard let position = position(of: index) else { return nil }
        return units[position]
    }

    /// The seed of a block's checksum.
    func seed(of block: Int, inUnit index: Int) -> UInt32 {
        UnitRecord.seed(object: number, block: UnitRecord.blockNumber(index, block))
    }

    /// The parts of a range that hold data, in order. Its units must be loaded.
    func dataRanges(offset: UInt64, length: UInt64) -> [Range<UInt64>] {
        guard let size = record?.size, offset < size, length > 0 else { return [] }
        let end = length < size - offset ? offset + length : size
        let unitSize = UInt64(StoreLimits.unitSize), blockSize = UInt64(StoreLimits.blockSize)
        var result: [Range<UInt64>] = []
        let first = Int(offset / unitSize)
        for index in first..<max(first, min(unitCount, Int((end + unitSize - 1) / unitSize))) {
            guard let unit = self.unit(index) else { continue }
            for block in 0..<StoreLimits.blocksPerUnit where unit.has(block) {
                let start = UInt64(index) * unitSize + UInt64(block) * blockSize
                guard start < end, start + blockSize > offset else { continue }
                let part = max(start, offset)..<min(start + blockSize, end)
                if let before = result.last, before.upperBound == part.lowerBound {
                    result[result.count - 1] = before.lowerBound..<part.upperBound
                } else {
                    result.append(part)
                }
            }
        }
        return result
    }

    /// Adds a unit read from the metadata store; nil for a hole. An already loaded unit is kept, because it may be
    /// newer.
    func setLoaded(_ index: Int, _ unit: UnitRecord?) {
        guard !hasLoaded(index) else { return }
        put(unit, at: index)
        unloaded -= 1
    }

    /// Changes a unit that is loaded.
    func setUnit(_ index: Int, _ unit: __owned UnitRecord?) {
        precondition(unloaded == 0 || hasLoaded(index), "unit \(index) of \(id) is not loaded")
        let (position, new) = (position(of: index), UnitCount(unit))
        if position == nil, case .none = unit { return }
        if packedWeight > 0 || unit?.isPacked == true { recordCorrection(of: unit, at: index) }
        let old = position.map { position in units.withUnsafeBufferPointer { UnitCount($0[position]) } }
        countChange(from: old ?? UnitCount(nil), to: new, at: index)
        if unit?.isDense == false { hasSparseChange = true }
        put(unit, at: index)
        if changedUnits.last != index { changedUnits.append(index) }
    }

    /// What counts of a unit. Unlike its record, this is copied without counting references.
    private struct UnitCount {
        let present: UInt16
        let storedBytes: Int64

        @inline(__always)
        init(_ unit: UnitRecord?) { (present, storedBytes) = (unit?.present ?? 0, Int64(unit?.storedBytes ?? 0)) }
    }

    /// A changed unit no longer uses a shared record.
    @inline(__always)
    private func countChange(from old: UnitCount, to new: UnitCount, at index: Int) {
        if record?.hasSlots == true, let slot = record?.slot(ofUnit: index) {
            record?.leave(slot)
            recordChanged = true
        } else {
            countChange.metadata -= old.storedBytes
        }
        countChange.metadata += new.storedBytes
        guard old.present != new.present, let size = record?.size, record?.hasLayout == false else { return }
        let inherited = record?.hasSnapshots == true ? record?.inheritedBlocks(of: id).mask(ofUnit: index) ?? 0 : 0
        countChange.data +=
            InheritedBlocks.bytes(of: new.present & ~inherited, inUnit: index, size: size)
            - InheritedBlocks.bytes(of: old.present & ~inherited, inUnit: index, size: size)
    }

    /// What the transaction has changed in the count, except for extents. Call this when it ends.
    func takeCountChange() -> SpaceCount {
        var change = exchange(&countChange, with: SpaceCount())
        let bytes = recordBytes
        change.objects += Int64(bytes.signum() - storedRecordBytes.signum())
        change.metadata += Int64(bytes - storedRecordBytes)
        storedRecordBytes = bytes
        return change
    }

    /// The size of the record and its key; 0 if there is none.
    var recordBytes: Int { record.map { key.count + $0.encodedBytes } ?? 0 }

    /// How the sum of `UnitRecord.plainCorrection` has changed since the last call.
    func takeCorrectionChange() -> Int { exchange(&correctionChange, with: 0) }

    private func recordCorrection(of new: UnitRecord?, at index: Int) {
        let old = unit(index)
        guard old?.layers != new?.layers else { return }
        correctionChange += (new?.plainCorrection(at: index) ?? 0) - (old?.plainCorrection(at: index) ?? 0)
    }

    @inline(__always)
    private func put(_ unit: __owned UnitRecord?, at index: Int) {
        packedWeight += unit?.packedWeight ?? 0
        if let position = position(of: index) {
            if packedWeight > 0 { packedWeight -= units[position]?.packedWeight ?? 0 }
            return units[position] = unit
        }
        if index >= positions.count { positions += repeatElement(Self.absent, count: index + 1 - positions.count) }
        positions[index] = UInt16(units.count)
        units.append(unit)
    }

    /// Adds the keys that the transaction has changed. The records are encoded in place, because a copy is slow.
    func putChanges(_ writer: inout KeyBatchWriter) {
        guard let number = record?.number else { return }
        units.withUnsafeBufferPointer { units in
            for index in changedUnits {
                guard let position = position(of: index), case .some = units[position] else {
                    writer.remove(StoreKeys.unit(number, UInt32(index)))
                    continue
                }
                writer.put {
                    StoreKeys.writeUnit(number, UInt32(index), into: &$0)
                } value: {
                    units[position]?.encode(into: &$0)
                }
            }
        }
        if recordChanged { writer.put(key: { $0.writeRaw(key) }, value: { record?.encode(into: &$0) }) }
    }
}
