import KeyValueStore
import ObjectStore
import Storage
import Wire

/// Damage that was found in a store.
package struct StoreFinding: Hashable, Sendable, Codable {
    /// What kind of damage it is.
    package enum Kind: String, Hashable, Sendable, Codable {
        /// A copy of the superblock cannot be read or does not verify; the other one is used.
        case superblock
        /// A key or value of the metadata store that cannot be decoded.
        case metadata
        /// A unit or omap key of an object that does not exist.
        case orphan
        /// A unit that is outside the data region, belongs to two objects, or is beyond its object's end.
        case space
        /// A block that does not match its checksum or cannot be read.
        case data
    }

    /// How the damage can be repaired.
    package enum Remedy: String, Hashable, Sendable, Codable {
        /// The OSD rewrites the damaged part at its next startup.
        case nextStart
        /// The object must come from another member of its PG.
        case fetchObject
        /// Only a new store, filled by its peers, repairs this.
        case recreate
        /// The leftover takes up space, but does no harm.
        case leaveIt
    }

    package let kind: Kind
    /// The object, if it is known.
    package let object: String?
    /// The object's PG, if the store has it.
    package let group: String?
    /// How the damage can be repaired.
    package let remedy: Remedy
    /// What is wrong, in one line.
    package let detail: String
}

/// The totals of a check.
package struct StoreContents: Hashable, Sendable, Codable {
    /// Objects, and PGs with keys of their own.
    package var objects = 0
    package var groups = 0
    /// Shards of erasure-coded pools. They need no PG in the store.
    package var shards = 0
    /// Objects that belong to no PG of the store, for example after an interrupted import.
    package var unclaimedObjects = 0
    /// Objects and shards that the store has not counted and indexed yet. Below level 12, these are all.
    package var uncounted = 0
    /// Units of 64 KiB in use, and all units.
    package var units = 0
    package var allUnits = 0
    /// Blocks of 4 KiB that hold data, and how many of them were read and verified.
    package var blocks = 0
    package var verifiedBlocks = 0
    /// Keys of objects' omaps.
    package var omapKeys = 0
    /// Journal records that had to be replayed.
    package var replayedRecords: UInt64 = 0
    /// The number of findings.
    package var findings = 0
}

/// Checks a store that no process has open: every key decodes and belongs to something, no unit belongs to two objects
/// or is outside the device, the map of units, the counts of space and the index of images agree with the records, and every
/// block of data matches its checksum.
///
/// The journal is replayed first, as at every startup: until then, the keys do not show what the store contains.
/// Nothing else is written. Needs memory for every object, and eight bytes for every unit.
package struct StoreCheck<Device: BlockDevice, Keys: KeyValueStore> {
    private struct Owner {
        var id: ObjectID
        var size: UInt64
        var mayHaveOmap: Bool
    }

    private let device: Device
    private let keys: Keys
    private let report: (StoreFinding) -> Void
    package private(set) var contents = StoreContents()
    private var superblock: Superblock
    private var owners: [UInt64: Owner] = [:]
    /// The number of the object that each unit belongs to; 0 for none. No object has the number 0.
    private var holders: [UInt64] = []
    /// The number of the object that each block of a subdivided unit belongs to, by unit and block.
    private var blockHolders = NumberTable<UInt64>()
    /// The value in `holders` for a unit that small objects share.
    private static var sharedUnitMark: UInt64 { .max }
    private var ownership = PGOwnership([])
    /// The stored object range of each PG that has one. Shards need this instead of `ownership`, because their PG may
    /// have no replica in this store.
    private var ranges: [PGID: ObjectRange] = [:]
    /// Reference counts of shared units, as the store has counted them and as seen here.
    private var counted: [UnitExtent: UInt32] = [:]
    private var seen: [UnitExtent: UInt32] = [:]
    /// Which extents the unit map covers, and the extents in the map that no unit record has referenced yet.
    private var conversion = FormatConversion()
    private var unseenUnits: [Bool] = []
    private var unseenParts: Set<UnitExtent> = []
    /// Ranges of units that are holes in the file.
    private var holes: Set<UInt32> = []
    /// Blocks that are in the journal.
    private var deferred = DeferredBlocks()
    private let buffer = BlockBuffer(count: StoreLimits.unitSize)
    private let geometry: StoreGeometry
    private let decoder: FrameDecoder
    /// The totals according to the records.
    private var totals = CompressedTotals()
    private var counts = CountCheck()
    private var index = IndexCheck()

    /// Finds the superblock; throws when there is none.
    package init(device: Device, keys: Keys, report: @escaping (StoreFinding) -> Void) throws(StoreError) {
        self.device = device
        self.keys = keys
        self.report = report
        superblock = try Superblock.read(from: device)
        geometry = StoreGeometry(superblock)
        decoder = FrameDecoder(geometry: geometry)
    }

    /// Runs the check; `progress` receives the completed fraction. Throws when the journal is damaged or the metadata
    /// store fails.
    package mutating func run(readingData: Bool, progress: (Double) -> Void) throws(StoreError) {
        checkSuperblocks()
        var replay = Replay(device: device, keys: keys, superblock: superblock)
        superblock = try replay.run()
        contents.replayedRecords = replay.counters.replayedRecords
        (deferred, conversion) = (replay.deferred, replay.conversion)
        contents.allUnits = Int((device.size - superblock.dataStart) / UInt64(StoreLimits.unitSize))
        holders = [UInt64](repeating: 0, count: contents.allUnits)
        try checkKeyTags()
        try checkPGs()
        for tag in [StoreKeys.countedTag, StoreKeys.countTag] {
            try forEach(tag) { check, key, value throws(WireError) in try check.counts.load(key: key, value: value) }
        }
        try checkObjects()
        try checkIndex()
        try checkOmaps()
        try readReferences()
        try readAllocationMap()
        try readHoles()
        try checkUnits(readingData: readingData, progress)
        checkReferences()
        checkAllocationMap()
        try checkCompressedTotals()
        try checkCounts()
    }

    private mutating func reportFinding(
        _ kind: StoreFinding.Kind, _ object: ObjectID?, _ detail: String, repairedBy remedy: StoreFinding.Remedy? = nil
    ) {
        contents.findings += 1
        let usual: StoreFinding.Remedy =
            switch kind {
            case .superblock: .nextStart
            case .metadata: .recreate
            case .orphan: .leaveIt
            case .space: .recreate
            case .data: .fetchObject
            }
        let shard = object.flatMap(ShardID.init(stored:))
        let group =
            if let shard { ranges.first { $0.value.contains(shard.object) }?.key } else {
                object.flatMap(ownership.group)
            }
        report(
            StoreFinding(
                kind: kind, object: shard?.description ?? object?.description, group: group?.description,
                remedy: remedy ?? usual, detail: detail))
    }

    private mutating func checkSuperblocks() {
        for offset in StoreLimits.superblockOffsets {
            do {
                try device.readNow(
                    into: UnsafeMutableRawBufferPointer(rebasing: buffer.bytes[..<StoreLimits.blockSize]), at: offset)
                let copy = try Superblock(UnsafeRawBufferPointer(rebasing: buffer.bytes[..<StoreLimits.blockSize]))
                // The second copy is written with the first change after the format.
                guard copy == nil, superblock.generation > 1 else { continue }
                reportFinding(.superblock, nil, "the copy at \(offset) has a bad checksum; the other copy is used")
            } catch {
                reportFinding(.superblock, nil, "the copy at \(offset) cannot be read: \(error)")
            }
        }
    }

    // MARK: - Keys

    private mutating func forEach(_ tag: UInt8, _ body: (inout Self, Bytes, Bytes) throws(WireError) -> Void)
        throws(StoreError)
    {
        let first = Bytes([tag])
        try forEach(from: first, to: StoreKeys.end(ofPrefix: first), body)
    }

    private mutating func forEach(
        from lower: Bytes, to upper: Bytes, _ body: (inout Self, Bytes, Bytes) throws(WireError) -> Void
    ) throws(StoreError) {
        do throws(KeyValueError) {
            try keys.scan(from: lower, to: upper) { key, value in
                do throws(WireError) {
                    try body(&self, key, value)
                } catch {
                    reportFinding(.metadata, nil, "key \(Self.hexText(key)): \(error)")
                }
                return true
            }
        } catch {
            throw StoreError(.failed, error.description)
        }
    }

    private static func hexText(_ key: Bytes) -> String {
        key[0..<min(key.count, 64)].array.map { byte in
            let digits = String(byte, radix: 16)
            return byte < 16 ? "0" + digits : digits
        }.joined() + (key.count > 64 ? "…" : "")
    }

    /// Reports keys of a kind that this version does not write.
    private mutating func checkKeyTags() throws(StoreError) {
        let kinds = StoreKeys.tags.sorted()
        var lower = Bytes.empty
        for kind in kinds {
            try forEach(from: lower, to: Bytes([kind])) { _, _, _ throws(WireError) in
                throw WireError("of no known kind")
            }
            lower = Bytes([kind + 1])
        }
        try forEach(from: lower, to: Bytes(repeating: 255, count: 16)) { _, _, _ throws(WireError) in
            throw WireError("of no known kind")
        }
    }

    private mutating func checkObjects() throws(StoreError) {
        try forEach(StoreKeys.objectTag) { check, key, value throws(WireError) in
            let id = try StoreKeys.objectID(key)
            let record = try ObjectRecord(value)
            if ShardID(stored: id) != nil {
                check.contents.shards += 1
            } else {
                check.contents.objects += 1
                if check.ownership.group(of: id) == nil { check.contents.unclaimedObjects += 1 }
            }
            if !check.counts.covers(id) { check.contents.uncounted += 1 }
            if record.number >= check.superblock.nextObject {
                check.reportFinding(.metadata, id, "its number \(record.number) is one that a new object would get")
            }
            if record.size > StorageLimits.objectSize {
                check.reportFinding(
                    .metadata, id, "its size \(record.size) is over the limit of \(StorageLimits.objectSize) bytes")
            }
            if let other = check.owners[record.number] {
                check.reportFinding(.metadata, id, "it has the number \(record.number) of object \(other.id)")
            }
            if check.counts.covers(id), !check.index.addObject(id, key: key, record, in: check.keys) {
                check.reportFinding(.metadata, id, "the index of images does not list it correctly")
            }
            check.counts.addObject(id, record, bytes: key.count + value.count)
            check.owners[record.number] = Owner(id: id, size: record.size, mayHaveOmap: record.mayHaveOmap)
        }
    }

    private mutating func checkIndex() throws(StoreError) {
        for tag in [StoreKeys.indexTag, StoreKeys.changeTag] {
            try forEach(tag) { check, _, _ in check.index.addStoredKey() }
        }
        guard index.strayKeys > 0 else { return }
        reportFinding(.orphan, nil, "the index of images has \(index.strayKeys) keys that match no object")
    }

    private mutating func checkOmaps() throws(StoreError) {
        try forEach(StoreKeys.omapTag) { check, key, value throws(WireError) in
            var reader = ByteReader(key)
            _ = try reader.readU8()
            let number = try reader.readU64().byteSwapped
            check.contents.omapKeys += 1
            guard let owner = check.owners[number] else {
                return check.reportFinding(.orphan, nil, "an omap key of object number \(number), which does not exist")
            }
            check.counts.add(key.count + value.count, to: \.omap, of: owner.id)
            if !owner.mayHaveOmap {
                check.reportFinding(.orphan, owner.id, "it has an omap key, and its record says that there is none")
            }
        }
    }

    private mutating func checkPGs() throws(StoreError) {
        var groups: [PGID] = []
        try forEach(StoreKeys.pgTag) { check, key, value throws(WireError) in
            let group = try StoreKeys.pgID(key)
            if key == StoreKeys.group(group, ObjectRange.groupKey) {
                check.ranges[group] = try? ObjectRange(of: group, decoding: value)
            }
            if group != groups.last { groups.append(group) }
        }
        contents.groups = groups.count
        ownership = PGOwnership(groups)
    }

    // MARK: - Units

    private mutating func readReferences() throws(StoreError) {
        try forEach(StoreKeys.referencesTag) { check, key, value throws(WireError) in
            var reader = ByteReader(value)
            let extent = try StoreKeys.referencedExtent(key), count = try reader.readU32()
            guard !check.conversion.isMapped(extent) else { return }
            if count < 2 { check.reportFinding(.space, nil, "unit at \(extent) is shared by \(count)") }
            check.counted[extent] = count
        }
    }

    private mutating func readAllocationMap() throws(StoreError) {
        unseenUnits = [Bool](repeating: false, count: contents.allUnits)
        var isStale = false
        try forEach(StoreKeys.staleMapTag) { _, _, _ in isStale = true }
        guard !isStale else { return try rebuildAllocationMap() }
        for tag in [StoreKeys.pageTag, StoreKeys.looseTag] {
            try forEach(tag) { check, key, value throws(WireError) in
                try MapPage.forEachExtent(key: key, value: value) { extent, count throws(WireError) in
                    try check.addToMap(extent, references: count)
                }
            }
        }
    }

    /// Takes the map from the records, as the next start will.
    private mutating func rebuildAllocationMap() throws(StoreError) {
        try forEachUnit { check, unit, _, _, _ throws(WireError) in
            try unit.forEachExtent { extent throws(WireError) in try check.addToMap(extent, references: 1) }
        }
    }

    /// Passes every unit of every object to `body`, with the object's number and the unit's index.
    private mutating func forEachUnit(
        _ body: (inout Self, UnitRecord, UInt64, Int, _ isShared: Bool) throws(WireError) -> Void
    ) throws(StoreError) {
        try forEach(StoreKeys.unitTag) { check, key, value throws(WireError) in
            try body(&check, UnitRecord(value), StoreKeys.objectNumber(key), StoreKeys.unitIndex(key), false)
        }
        try forEach(StoreKeys.objectTag) { check, key, value throws(WireError) in
            // `checkObjects` has reported the records that cannot be decoded.
            guard let record = try? ObjectRecord(value) else { return }
            for slot in record.usedSlots {
                let shared = try? check.keys.value(StoreKeys.sharedRecord(key, slot))
                try body(
                    &check, UnitRecord(shared: shared, in: slot, for: record.number), record.number, slot.index, true)
            }
        }
    }

    private mutating func checkCounts() throws(StoreError) {
        try forEach(StoreKeys.sharedRecordTag) { check, key, value throws(WireError) in
            check.counts.add(key.count + value.count, to: \.metadata, of: try StoreKeys.decodeSharedRecord(key).head)
        }
        for line in counts.differences { reportFinding(.space, nil, line) }
    }

    private mutating func addToMap(_ extent: UnitExtent, references: UInt32) throws(WireError) {
        guard conversion.isMapped(extent), Int(extent.unit) < contents.allUnits else {
            throw WireError("the map of units cannot have \(extent)")
        }
        let isListed = extent.isPart ? !unseenParts.insert(extent).inserted : unseenUnits[Int(extent.unit)]
        if !extent.isPart { unseenUnits[Int(extent.unit)] = true }
        let count = references &+ (isListed ? counted[extent] ?? 1 : 0)
        if count > 1 { counted[extent] = count }
    }

    private mutating func checkCompressedTotals() throws(StoreError) {
        var stored = CompressedTotals()
        try forEach(StoreKeys.totalsTag) { _, key, value throws(WireError) in try stored.load(key: key, value: value) }
        for pool in Set(stored.byPool.keys).union(totals.byPool.keys).sorted()
        where stored.byPool[pool] != totals.byPool[pool] {
            reportFinding(.space, nil, "the compressed bytes of pool \(pool) are counted wrongly", repairedBy: .leaveIt)
        }
    }

    /// Reports extents that the map lists, but no object has.
    private mutating func checkAllocationMap() {
        let units = unseenUnits.indices.filter { unseenUnits[$0] }.map { UnitExtent(unit: UInt32($0)) }
        for extent in units + unseenParts.sorted(by: { ($0.unit, $0.first) < ($1.unit, $1.first) }) {
            reportFinding(.orphan, nil, "the map of units lists \(extent), which no object has")
        }
    }

    private mutating func readHoles() throws(StoreError) {
        try forEach(StoreKeys.holeTag) { check, key, _ throws(WireError) in
            let hole = try StoreKeys.decodeNumber32(key)
            check.holes.insert(hole)
            guard (Int(hole) + 1) * StoreLimits.unitsPerHole <= check.contents.allUnits else {
                return check.reportFinding(.space, nil, "a hole at \(hole) MiB is past the end of the device")
            }
        }
    }

    private mutating func checkReferences() {
        for (unit, count) in counted.sorted(by: { ($0.key.unit, $0.key.first) < ($1.key.unit, $1.key.first) }) {
            let seen = seen[unit, default: 0]
            if seen != count {
                reportFinding(.space, nil, "the unit at \(unit) has \(seen) references, but \(count) were counted")
            }
        }
    }

    private mutating func checkUnits(readingData: Bool, _ progress: (Double) -> Void) throws(StoreError) {
        let total = max(1, contents.allUnits)
        try forEachUnit { check, unit, number, index, isShared in
            if let owner = check.owners[number] {
                check.counts.addBlocks(unit.present, ofUnit: index, in: owner.id, number: number, size: owner.size)
                check.counts.add(isShared ? 0 : unit.storedBytes, to: \.metadata, of: owner.id)
            }
            check.contents.blocks += unit.present.nonzeroBitCount
            guard check.hasValidExtent(unit, number, index) else { return }
            if readingData { check.verify(unit, number, index) }
            if check.contents.units % 1024 == 0 { progress(min(1, Double(check.contents.units) / Double(total))) }
        }
        progress(1)
    }

    /// True if the unit's extents are valid, so that its data can be checked.
    private mutating func hasValidExtent(_ unit: UnitRecord, _ number: UInt64, _ index: Int) -> Bool {
        let owner = owners[number]
        for layer in unit.layers where seen[layer.piece.firstExtent] == nil { totals.add(layer.piece) }
        if let id = owner?.id {
            totals.addCorrection(unit.plainCorrection(at: index), of: id)
        } else {
            reportFinding(.orphan, nil, "unit \(index) of object number \(number), which does not exist")
        }
        var isReadable = true
        unit.forEachExtent { isReadable = checkExtent($0, number, index) && isReadable }
        guard isReadable else { return false }
        guard let owner else { return true }
        guard unit.present != 0 else {
            reportFinding(.space, owner.id, "unit \(index) holds nothing")
            return true
        }
        let last = UInt64(15 - unit.present.leadingZeroBitCount) + UInt64(index * StoreLimits.blocksPerUnit)
        if last * UInt64(StoreLimits.blockSize) >= owner.size {
            reportFinding(.space, owner.id, "block \(last) is past its end at \(owner.size) bytes")
        }
        return true
    }

    /// Checks one extent of a unit. False if it cannot be read.
    private mutating func checkExtent(_ extent: UnitExtent, _ number: UInt64, _ index: Int) -> Bool {
        let owner = owners[number]?.id
        // A unit that several objects share is counted once.
        if holder(of: extent.unit) == 0 { contents.units += 1 }
        guard Int(extent.unit) < contents.allUnits else {
            reportFinding(.space, owner, "unit \(index) is at \(extent), the store has \(contents.allUnits)")
            return false
        }
        if holes.contains(extent.unit / UInt32(StoreLimits.unitsPerHole)) {
            reportFinding(.space, owner, "unit \(index) is at \(extent), where the file has a hole")
            return false
        }
        let isShared = counted[extent] != nil
        if isShared { seen[extent, default: 0] += 1 }
        let isListed = extent.isPart ? unseenParts.remove(extent) != nil : unseenUnits[Int(extent.unit)]
        if !extent.isPart { unseenUnits[Int(extent.unit)] = false }
        guard let holder = claimExtent(extent, number) else {
            if let owner { counts.add(Int(extent.count) * StoreLimits.blockSize, to: \.allocated, of: owner) }
            if conversion.isMapped(extent), !isListed {
                reportFinding(.space, owner, "unit \(index) is at \(extent), which the map of units lists as free")
            }
            return true
        }
        if !isShared {
            let other =
                owners[holder]?.id.description ?? (holder == Self.sharedUnitMark ? "others" : "number \(holder)")
            reportFinding(.space, owner, "unit \(index) is at \(extent), which belongs to object \(other) too")
        }
        return true
    }

    private func holder(of unit: UInt32) -> UInt64 { Int(unit) < holders.count ? holders[Int(unit)] : 0 }

    /// Records that the object uses the extent. Returns another object that already uses some of it.
    private mutating func claimExtent(_ extent: UnitExtent, _ number: UInt64) -> UInt64? {
        let holder = holders[Int(extent.unit)]
        guard extent.isPart else {
            holders[Int(extent.unit)] = number
            return holder == 0 ? nil : holder
        }
        holders[Int(extent.unit)] = Self.sharedUnitMark
        var other = holder == 0 || holder == Self.sharedUnitMark ? nil : holder
        for block in UInt64(extent.first)..<UInt64(extent.first + extent.count) {
            let key = UInt64(extent.unit) * UInt64(StoreLimits.blocksPerUnit) + block
            other = other ?? blockHolders[key]
            blockHolders[key] = number
        }
        return other
    }

    private func offset(of extent: UnitExtent) -> UInt64 {
        superblock.dataStart
            + UInt64(Int(extent.unit) * StoreLimits.unitSize + Int(extent.first) * StoreLimits.blockSize)
    }

    private mutating func verify(_ unit: UnitRecord, _ number: UInt64, _ index: Int) {
        let blockSize = StoreLimits.blockSize
        let target = UnsafeMutableRawBufferPointer(rebasing: buffer.bytes[..<(Int(unit.extent.count) * blockSize)])
        let isRead = !unit.isPacked && (try? device.readNow(into: target, at: offset(of: unit.extent))) != nil
        for block in 0..<StoreLimits.blocksPerUnit where unit.has(block) {
            let at = UInt64(index * StoreLimits.blocksPerUnit + block)
            do throws(DeviceError) {
                let checksum = try content(of: block, in: unit, isExtentRead: isRead).map { Checksum.crc32c($0) }
                contents.verifiedBlocks += 1
                if checksum != unit.checksums[block] ^ UnitRecord.seed(object: number, block: at) {
                    reportFinding(.data, owners[number]?.id, "block \(at) does not match its checksum")
                }
            } catch {
                reportFinding(.data, owners[number]?.id, "block \(at): \(error)")
            }
        }
    }

    /// The plain bytes of a block; nil if its frame is damaged. With `isExtentRead`, `buffer` has the own extent.
    private func content(of block: Int, in unit: UnitRecord, isExtentRead: Bool) throws(DeviceError)
        -> UnsafeRawBufferPointer?
    {
        let blockSize = UInt64(StoreLimits.blockSize)
        if let piece = unit.compressedPiece(of: block) {
            return try decoder.decode(block, of: piece) { stored, target throws(DeviceError) in
                try device.readNow(into: target, at: stored * blockSize)
                return true
            }
        }
        let finalBlock = geometry.finalBlock(of: block, in: unit)
        let inJournal = deferred.journalIndex(of: finalBlock).map(superblock.block(ofJournal:))
        if !isExtentRead || inJournal != nil || unit.piece(of: block) != .extent(unit.extent) {
            // One bad block must not make the others unreadable.
            try device.readNow(into: buffer.block(block), at: (inJournal ?? finalBlock) * blockSize)
        }
        return UnsafeRawBufferPointer(buffer.block(block))
    }
}
