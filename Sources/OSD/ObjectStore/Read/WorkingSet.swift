import KeyValueStore
import Storage
import Wire

/// The object records, unit records and old blocks that requests need in memory.
///
/// Records come from the pending key changes, or else from the metadata store. A method with a `Load` starts the
/// lookups and reads, and pins their results until the load is released. `loadObject`, `loadUnits` and `fillAndVerify`
/// block on the disk for anything that was not loaded. Changed objects stay in memory until `putChangedRecords`.
final class WorkingSet<Device: BlockDevice, Keys: KeyValueStore> {
    private unowned let device: Device
    private let keys: Keys
    private let geometry: StoreGeometry
    private let buffers: BufferPool
    private let cache: BlockCache?
    private let recent: RecentBlocks
    private let writeback: Writeback<Device>
    private let metadata: MetadataView<Keys>
    private let allocator: ExtentAllocator<Device, Keys>

    private var objects: ObjectCache
    /// The last value passed to `setCacheSize`.
    private var cacheSize: Int?
    private(set) var loads = Loads()
    private let decoder: FrameDecoder
    private var mergeReads: UInt64 = 0
    private var blockingReads: UInt64 = 0

    init(
        device: Device, keys: Keys, geometry: StoreGeometry, buffers: BufferPool, cache: BlockCache?,
        recent: RecentBlocks, writeback: Writeback<Device>, metadata: MetadataView<Keys>,
        allocator: ExtentAllocator<Device, Keys>, options: StoreOptions
    ) {
        self.device = device
        self.keys = keys
        (self.geometry, self.buffers, self.cache, self.recent) = (geometry, buffers, cache, recent)
        (self.writeback, self.metadata, self.allocator) = (writeback, metadata, allocator)
        decoder = FrameDecoder(geometry: geometry)
        objects = ObjectCache(objects: options.cachedObjects, units: options.cachedUnits)
    }

    func addCounters(to counters: inout StoreCounters) {
        counters.mergeReads += mergeReads
        counters.blockingReads += blockingReads
    }

    // MARK: - Records

    /// The object, if it is in memory.
    func find(_ id: ObjectID) -> CachedObject? { objects.find(id) }

    /// Evicts objects while the cache is over its limits.
    @inline(__always)
    func trimCache() { objects.trim() }

    /// Divides `bytes` among the record caches. They allocate the memory only as they fill.
    func setCacheSize(_ bytes: Int) {
        let bytes = max(bytes, StoreLimits.minRecordCacheBytes)
        guard bytes != cacheSize else { return }
        cacheSize = bytes
        let share = bytes / 7
        objects.setLimits(
            objects: share / StoreLimits.bytesPerCachedObject, units: 5 * share / MemoryLayout<UnitRecord>.stride)
        keys.setCacheSize(max(share, min(bytes / 2, StoreLimits.preferredKeyCacheBytes), StoreLimits.minKeyCacheBytes))
    }

    /// The object with its record.
    func loadObject(_ id: ObjectID) throws(StoreError) -> CachedObject {
        let object = objects.findOrAdd(id)
        if !object.isLoaded { try loadRecord(of: object, for: nil) }
        return object
    }

    /// The object with its record, and the units of a range.
    func loadObject(_ id: ObjectID, offset: UInt64, length: UInt64) throws(StoreError) -> CachedObject {
        let object = try loadObject(id)
        try loadUnits(CachedObject.unitIndices(offset: offset, length: length), of: object)
        return object
    }

    /// Loads the object's record. With a `load`, this may complete asynchronously.
    private func loadRecord(of object: CachedObject, for load: Load?) throws(StoreError) {
        guard metadata.changes.mayHaveChanged(object.id), let change = metadata.pendingChange(ofRecord: object.key)
        else {
            return try lookUp(.record, of: object, for: load)
        }
        try applyLookup(change.value.map { [(object.key, $0)] } ?? [], for: .record, of: object)
    }

    /// Loads these units of the object. With a `load`, this may complete asynchronously.
    ///
    /// A few units are looked up by their keys. The metadata store's Bloom filters then skip most of its files, while a
    /// scan reads from each of them. Otherwise all units are loaded.
    func loadUnits(_ indices: Range<Int> = CachedObject.allUnits, of object: CachedObject, for load: Load? = nil)
        throws(StoreError)
    {
        guard !object.hasLoaded(indices), let number = object.record?.number else { return }
        var indices = indices.clamped(to: 0..<object.storedUnitsEnd)
        let isFew = indices.count <= StoreLimits.maxPointLookups
        if !isFew { indices = 0..<object.storedUnitsEnd }
        let mayHaveChanged = metadata.changes.mayHaveChanged(object.id)
        var needsScan = false
        for index in indices where !object.hasLoaded(index) {
            let slot = object.record?.slot(ofUnit: index)
            let target: Loads.LookupTarget = slot.map { .shared($0) } ?? .units(index..<index + 1)
            if mayHaveChanged,
                case let key = slot.map({ StoreKeys.sharedRecord(object.key, $0) })
                    ?? StoreKeys.unit(number, UInt32(index)),
                let change = metadata.pendingChange(ofRecord: key)
            {
                try applyLookup(change.value.map { [(key, $0)] } ?? [], for: target, of: object)
            } else if isFew || slot != nil {
                try lookUp(target, of: object, for: load)
            } else {
                needsScan = true
            }
        }
        if needsScan { try lookUp(.units(indices), of: object, for: load) }
    }

    /// Loads scattered units. Returns true if they are loaded.
    @discardableResult
    func loadUnits(covering indices: [Int], of object: CachedObject, for load: Load? = nil) throws(StoreError) -> Bool {
        guard !indices.allSatisfy(object.hasLoaded) else { return true }
        if indices.count > StoreLimits.maxPointLookups {
            try loadUnits(of: object, for: load)
        } else {
            for index in indices { try loadUnits(index..<index + 1, of: object, for: load) }
        }
        return indices.allSatisfy(object.hasLoaded)
    }

    private func lookUp(_ wanted: Loads.LookupTarget, of object: CachedObject, for load: Load?) throws(StoreError) {
        let lookup: KeyLookup
        switch wanted {
        case .record:
            lookup = .key(object.key)
        case .units(let indices):
            // Units are removed as a range only together with their object, whose number is never used again.
            let first = StoreKeys.unit(object.number, UInt32(indices.lowerBound))
            lookup =
                indices.count == 1
                ? .key(first) : .range(first, StoreKeys.unit(object.number, UInt32(indices.upperBound)))
        case .shared(let slot):
            lookup = .key(StoreKeys.sharedRecord(object.key, slot))
        }
        let found: KeyLookup.Found?
        do throws(KeyValueError) {
            found = try load == nil ? keys.find(lookup) : keys.beginLookup(lookup, tag: loads.nextNumber)
        } catch {
            throw StoreError(.failed, error.description)
        }
        if load == nil { blockingReads += 1 }
        if let found {
            try applyLookup(found, for: wanted, of: object)
        } else if let load {
            loads.beginLookup(Loads.Lookup(wanted: wanted, object: object, load: load))
        }
    }

    /// Applies the result of a lookup. Anything loaded since the lookup began is kept, because it may be newer.
    func applyLookup(_ found: KeyLookup.Found, for wanted: Loads.LookupTarget, of object: CachedObject)
        throws(StoreError)
    {
        do throws(WireError) {
            switch wanted {
            case .record:
                guard !object.isLoaded else { return }
                object.setLoaded(try found.first.map { entry throws(WireError) in try ObjectRecord(entry.value) })
            case .units(let indices):
                for (key, value) in found.reversed() {
                    let index = try StoreKeys.unitIndex(key)
                    // The metadata store may still have the key that a shared record has replaced.
                    guard !object.hasLoaded(index), object.record?.slot(ofUnit: index) == nil else { continue }
                    object.setLoaded(index, try UnitRecord(value))
                }
                for index in indices where object.record?.slot(ofUnit: index) == nil { object.setLoaded(index, nil) }
                objects.updateUnitCount(of: object)
            case .shared(let slot):
                guard !object.hasLoaded(slot.index) else { return }
                object.setLoaded(slot.index, try UnitRecord(shared: found.first?.value, in: slot, for: object.number))
                objects.updateUnitCount(of: object)
            }
        } catch {
            let what = if case .record = wanted { "record" } else { "units" }
            throw StoreError(.failed, "metadata store: \(what) of object \(object.id): \(error)")
        }
    }

    // MARK: - Changes

    /// Records that the current transaction changes the object.
    @inline(__always)
    func recordChange(of object: CachedObject) { objects.recordChange(of: object) }

    /// Records that the current transaction changes the object's own record.
    @inline(__always)
    func markChanged(_ object: CachedObject) {
        object.recordChanged = true
        objects.recordChange(of: object)
    }

    /// The objects that the current transaction changes.
    var changedObjects: [CachedObject] { objects.changed }

    /// Writes the keys of all object and unit records that the transaction has changed.
    func putChangedRecords(_ writer: inout KeyBatchWriter) {
        for object in objects.changed {
            metadata.markChanged(object.id)
            object.putChanges(&writer)
        }
        objects.endChanges()
    }

    /// Drops the loaded content of a block that is overwritten or freed.
    @inline(__always)
    func invalidate(_ finalBlock: UInt64) { loads.invalidate(finalBlock) }

    // MARK: - Loads

    func beginPass(of load: Load) { loads.beginPass(of: load) }
    func endLookup(_ number: UInt64) -> Loads.Lookup? { loads.endLookup(number) }

    /// Handles a completed block read. Returns the loads that can continue.
    func endRead(_ number: UInt64) -> [Load] { loads.endRead(number) }

    /// Unpins the load's objects and blocks.
    func release(_ load: Load) { loads.release(load) }

    /// Keeps the load's objects and blocks pinned until `releaseFinished`.
    func deferRelease(_ load: Load) { loads.deferRelease(load) }

    @inline(__always)
    func releaseFinished() { loads.releaseFinished() }

    // MARK: - Prefetching

    /// Requests the missing records and blocks for the load. Without a load, it only checks. True if none is missing.
    func prefetchIfMissing(_ need: StoreNeed, _ load: Load?) throws(StoreError) -> Bool {
        switch need {
        case .record(let id):
            return try prefetchIfMissing(id, offset: 0, length: 0, withHead: load)
        case .extents(let id, let offset, let length):
            return try prefetchIfMissing(id, offset: offset, length: length, withHead: load)
        case .write(let id, let offset, let length):
            guard let object = try prefetchIfMissing(id, offset: offset, length: length, load) else { return false }
            let change = RangeChange(offset: offset, length: length, isWrite: true, isCloned: false)
            return try prefetchEdgeUnits(of: change, in: object, load)
        case .operations(let operations), .recovery(let operations):
            return try prefetchIfMissing(operations, load)
        }
    }

    private func prefetchIfMissing(_ id: ObjectID, offset: UInt64, length: UInt64, withHead load: Load?)
        throws(StoreError) -> Bool
    {
        let hasHead = id.snap == .head ? true : try prefetchIfMissing(id.head, units: 0..<0, load) != nil
        return try prefetchIfMissing(id, offset: offset, length: length, load) != nil ? hasHead : false
    }

    private func prefetchIfMissing(_ operations: [Transaction.Operation], _ load: Load?) throws(StoreError) -> Bool {
        var isReady = true
        // The objects that earlier operations of the transaction clone or empty.
        var cloned: ObjectID?, emptied: ObjectID?
        func gatherChange(of id: ObjectID, offset: UInt64, length: UInt64, isWrite: Bool) throws(StoreError) -> Bool {
            guard let object = try prefetchIfMissing(id, offset: offset, length: length, load) else { return false }
            guard emptied != id else { return true }
            let change = RangeChange(offset: offset, length: length, isWrite: isWrite, isCloned: cloned == id)
            return try prefetchEdgeUnits(of: change, in: object, load)
        }
        for operation in operations {
            let hasAll: Bool
            switch operation {
            case .write(let id, let offset, let data):
                hasAll = try gatherChange(of: id, offset: offset, length: UInt64(data.count), isWrite: true)
            case .zero(let id, let offset, let length):
                hasAll = try gatherChange(of: id, offset: offset, length: length, isWrite: false)
            case .truncate(let id, let size):
                hasAll = try gatherChange(of: id, offset: size, length: StorageLimits.objectSize - size, isWrite: false)
                if size == 0 { emptied = id }
            case .remove(let id):
                hasAll = try prefetchIfMissing(id, units: CachedObject.allUnits, load) != nil
                emptied = id
            case .clone(let id, let target), .cloneRange(let id, let target, _, _, _):
                let hasSource = try prefetchIfMissing(id, units: CachedObject.allUnits, load) != nil
                hasAll = try prefetchIfMissing(target, units: CachedObject.allUnits, load) != nil && hasSource
                cloned = id
            case .setAttribute(let id, let name, let value):
                let object = try prefetchIfMissing(id, units: 0..<0, load)
                hasAll =
                    try object.map { object throws(StoreError) in
                        try prefetchIfMissing(
                            counted: object.unitsRecounted(bySetting: name, to: value), of: object, load)
                    } ?? false
            default:
                guard let id = operation.object else { continue }
                hasAll = try prefetchIfMissing(id, units: 0..<0, load) != nil
            }
            isReady = isReady && hasAll
        }
        return isReady
    }

    /// The object, if its record and the units of a range are loaded.
    func prefetchIfMissing(_ id: ObjectID, offset: UInt64, length: UInt64, _ load: Load?) throws(StoreError)
        -> CachedObject?
    {
        try prefetchIfMissing(id, units: CachedObject.unitIndices(offset: offset, length: length), load)
    }

    /// The object, if its record and these units are loaded.
    func prefetchIfMissing(_ id: ObjectID, units: Range<Int>, _ load: Load?) throws(StoreError) -> CachedObject? {
        guard let object = load == nil ? objects.find(id) : objects.findOrAdd(id) else { return nil }
        if let load {
            if load.pin(object), !object.isLoaded { try loadRecord(of: object, for: load) }
            try loadUnits(units, of: object, for: load)
        }
        return object.isLoaded && object.hasLoaded(units) ? object : nil
    }

    /// The object of a read, if all records that it needs are loaded.
    func prefetchIfMissing(_ read: ReadOperation, _ load: Load?) throws(StoreError) -> CachedObject? {
        let (offset, length) = (read.offset, UInt64(read.length))
        let object = try prefetchIfMissing(read.object, offset: offset, length: length, load)
        guard let verified = read.verifiedVersion else { return object }
        return try prefetchIfMissing(verified, offset: offset, length: length, load) == nil ? nil : object
    }

    /// Prefetches units that a change does not write, but counts again.
    private func prefetchIfMissing(counted indices: [Int]?, of object: CachedObject, _ load: Load?) throws(StoreError)
        -> Bool
    {
        guard let indices, allocator.hasFormat8 else { return true }
        return load == nil
            ? indices.allSatisfy(object.hasLoaded) : try loadUnits(covering: indices, of: object, for: load)
    }

    /// A range of an object that is written or zeroed.
    private struct RangeChange {
        var offset: UInt64
        var length: UInt64
        var isWrite: Bool
        /// True if the object is cloned before this change, so all its units are shared.
        var isCloned: Bool
    }

    /// Prefetches old blocks for the first and last unit of a change. Only those two units can keep old data.
    private func prefetchEdgeUnits(of change: RangeChange, in object: CachedObject, _ load: Load?) throws(StoreError)
        -> Bool
    {
        if let size = object.record?.size, change.offset > size, let last = CachedObject.unitOfPartialBlock(size: size),
            try !prefetchIfMissing(counted: [last], of: object, load)
        {
            return false
        }
        let indices = CachedObject.unitIndices(offset: change.offset, length: change.length)
        guard let first = indices.first, let last = indices.last else { return true }
        let hasFirst = prefetchIfMissing(change, unit: first, of: object, load)
        return (last == first || prefetchIfMissing(change, unit: last, of: object, load)) && hasFirst
    }

    private func prefetchIfMissing(_ change: RangeChange, unit index: Int, of object: CachedObject, _ load: Load?)
        -> Bool
    {
        guard let unit = object.unit(index) else { return true }
        let base = index * StoreLimits.unitSize
        let start = max(0, Int(change.offset) - base)
        let end = min(StoreLimits.unitSize, Int(change.offset + change.length) - base)
        let whole = BlockMask.covered(by: start, end), touched = BlockMask.touched(by: start, end)
        var blocks = touched & ~whole & unit.present
        if change.isWrite || blocks != 0 {
            let needed = change.isWrite ? StoreLimits.blocksPerUnit - touched.leadingZeroBitCount : 0
            if allocator.mustCopy(unit, capacity: needed, isCloned: change.isCloned) { blocks = unit.present & ~whole }
        }
        return blocks == 0 || prefetchIfMissing(blocks: blocks, of: unit, load)
    }

    /// True if these blocks of a unit are in memory.
    func prefetchIfMissing(blocks: UInt16, of unit: UnitRecord, _ load: Load?) -> Bool {
        var isReady = true
        var run: Range<UInt64>?
        func require(_ finalBlock: UInt64) {
            guard recent.newestContent(finalBlock) == nil else { return }
            isReady = isReady && loads.content(of: finalBlock) != nil
            guard let load, !loads.join(readOf: finalBlock, load) else { return }
            if let found = run, found.upperBound == finalBlock,
                writeback.location(of: finalBlock) == writeback.location(of: found.lowerBound) + UInt64(found.count)
            {
                run = found.lowerBound..<finalBlock + 1
            } else {
                if let run { startBlockRead(run, for: load) }
                run = finalBlock..<finalBlock + 1
            }
        }
        var compressed: UInt16 = 0
        for block in BlockMask.indices(blocks) {
            let finalBlock = geometry.finalBlock(of: block, in: unit)
            guard cache?.find(finalBlock) == nil else { continue }
            if unit.compressedPiece(of: block) == nil { require(finalBlock) } else { compressed |= 1 << UInt16(block) }
        }
        for layer in unit.layers where layer.blocks & compressed != 0 {
            guard let piece = layer.piece.compressed else { continue }
            for number in BlockMask.indices(piece.layout.storedMask(for: layer.blocks & compressed)) {
                require(geometry.storedBlock(number, of: piece))
            }
        }
        if let run, let load { startBlockRead(run, for: load) }
        return isReady
    }

    private func startBlockRead(_ finalBlocks: Range<UInt64>, for load: Load) {
        let buffer = BlockBuffer(count: finalBlocks.count * StoreLimits.blockSize, from: buffers)
        let number = loads.beginRead(BlockRead(finalBlocks: finalBlocks, buffer: buffer), for: load)
        mergeReads += 1
        let offset = writeback.location(of: finalBlocks.lowerBound) * UInt64(StoreLimits.blockSize)
        device.read(into: buffer.bytes, at: offset, tag: IOTag(.load, number))
    }

    // MARK: - Old content

    /// Copies a present block of a unit from memory. False if it is not there, or does not verify with this seed.
    func copyFromMemory(_ block: Int, of unit: UnitRecord, seed: UInt32, into target: UnsafeMutableRawBufferPointer)
        -> Bool
    {
        let finalBlock = geometry.finalBlock(of: block, in: unit)
        let loaded =
            if let piece = unit.compressedPiece(of: block) {
                decoder.decode(block, of: piece) { stored, target in
                    guard let content = loadedContent(of: stored) else { return false }
                    target.copyMemory(from: content)
                    return true
                }
            } else {
                loadedContent(of: finalBlock)
            }
        guard let content = loaded ?? cache?.find(finalBlock) else { return false }
        target.copyMemory(from: content)
        return Checksum.crc32c(content) == unit.checksums[block] ^ seed
    }

    private func loadedContent(of finalBlock: UInt64) -> UnsafeRawBufferPointer? {
        recent.newestContent(finalBlock).map { UnsafeRawBufferPointer($0.bytes) } ?? loads.content(of: finalBlock)
    }

    /// Fills `target` with the content of a block of the unit, whose checksum has this seed. False when it does not
    /// verify. Waits for the device unless the block was loaded.
    ///
    /// A bad sector becomes zeros, which do not verify. Throws if the device cannot read anything: otherwise the bytes
    /// around a written part would be lost.
    func fillAndVerify(_ target: UnsafeMutableRawBufferPointer, with block: Int, of unit: UnitRecord, seed: UInt32)
        throws(StoreError) -> Bool
    {
        guard unit.has(block) else {
            _ = target.initializeMemory(as: UInt8.self, repeating: 0)
            return true
        }
        if copyFromMemory(block, of: unit, seed: seed, into: target) { return true }
        if let piece = unit.compressedPiece(of: block) {
            let content = try decoder.decode(block, of: piece) { stored, target throws(StoreError) in
                try readNow(stored, into: target)
                return true
            }
            guard let content else {
                _ = target.initializeMemory(as: UInt8.self, repeating: 0)
                return false
            }
            target.copyMemory(from: content)
        } else {
            try readNow(geometry.finalBlock(of: block, in: unit), into: target)
        }
        return Checksum.crc32c(UnsafeRawBufferPointer(target)) == unit.checksums[block] ^ seed
    }

    /// Copies the newest content of a block, from the device unless it was just written.
    private func readNow(_ finalBlock: UInt64, into target: UnsafeMutableRawBufferPointer) throws(StoreError) {
        if let content = recent.newestContent(finalBlock) {
            return target.copyMemory(from: UnsafeRawBufferPointer(content.bytes))
        }
        mergeReads += 1
        blockingReads += 1
        do throws(DeviceError) {
            try device.readZeroingBadBlocks(
                into: target, at: writeback.location(of: finalBlock) * UInt64(StoreLimits.blockSize))
        } catch {
            throw StoreError(.failed, "the existing data around a partial write cannot be read: \(error)")
        }
    }

    /// Copies the unit's `blocks` to their offsets in `buffer`, and returns those that do not verify.
    func copy(
        _ blocks: UInt16, of unit: UnitRecord, owner: UInt64, _ index: Int, into buffer: BlockBuffer
    ) throws(StoreError) -> UInt16 {
        var damaged: UInt16 = 0
        for block in 0..<StoreLimits.blocksPerUnit where blocks & (1 << UInt16(block)) != 0 {
            let seed = UnitRecord.seed(object: owner, block: UnitRecord.blockNumber(index, block))
            if try !fillAndVerify(buffer.block(block), with: block, of: unit, seed: seed) {
                damaged |= 1 << UInt16(block)
            }
        }
        return damaged
    }

    /// Pads a short write to block boundaries with loaded data; nil if that is unnecessary or impossible.
    func paddedToBlocks(_ id: ObjectID, offset: UInt64, data: Bytes) -> (offset: UInt64, data: Bytes)? {
        let blockSize = StoreLimits.blockSize
        let first = Int(offset) / blockSize, end = (Int(offset) + data.count + blockSize - 1) / blockSize
        guard !data.isEmpty, data.count <= StoreLimits.maxWidenedWriteBytes, (end - first) * blockSize != data.count,
            let object = try? prefetchIfMissing(id, offset: offset, length: UInt64(data.count), nil),
            let record = object.record,
            end * blockSize <= record.size
        else { return nil }
        let skipped = Int(offset) - first * blockSize
        var isComplete = true
        let whole = Bytes(count: (end - first) * blockSize) { target in
            func copy(_ block: Int) -> Bool {
                let within = block % StoreLimits.blocksPerUnit, start = (block - first) * blockSize
                guard let unit = object.unit(block / StoreLimits.blocksPerUnit), unit.has(within) else { return false }
                let seed = UnitRecord.seed(object: record.number, block: UInt64(block))
                let part = UnsafeMutableRawBufferPointer(rebasing: target[start..<start + blockSize])
                return copyFromMemory(within, of: unit, seed: seed, into: part)
            }
            if skipped > 0 { isComplete = copy(first) }
            if skipped + data.count < target.count, skipped == 0 || end - first > 1 {
                isComplete = isComplete && copy(end - 1)
            }
            data.withUnsafeBytes { UnsafeMutableRawBufferPointer(rebasing: target[skipped...]).copyMemory(from: $0) }
        }
        return isComplete ? (UInt64(first * blockSize), whole) : nil
    }
}
