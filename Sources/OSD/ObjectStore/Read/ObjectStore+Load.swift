import KeyValueStore
import Storage
import Wire

/// Loads what a request needs before it begins, so that the event loop never waits for the disk.
///
/// A load works in passes. Each pass asks for everything that it finds missing. The next one may find more: the keys of
/// units follow from the record, and the addresses of blocks from the units. A pass without a `Load` only checks.
///
/// Loads are only an optimization. Anything still missing when a transaction is applied is read then, which blocks the
/// loop.
extension ObjectStore {
    /// True if the store has what is needed in memory. Otherwise it loads this, and reports `.loaded` with the token.
    /// The data stays in memory while the owner handles that completion, unless the objects have changed in the
    /// meantime.
    public func load(_ need: StoreNeed, token: UInt64) -> Bool {
        guard stopReason == nil else { return true }
        do throws(StoreError) {
            return try gather(need, nil) ? true : try begin(Load(.owner(need, token: token)))
        } catch {
            stop(error)
            return true
        }
    }

    /// Runs the first pass. Returns true if it found everything without disk I/O, which completes the load.
    func begin(_ load: Load) throws(StoreError) -> Bool {
        guard try pass(load) else { return false }
        loads.release(load)
        return true
    }

    private func pass(_ load: Load) throws(StoreError) -> Bool {
        loads.beginPass(of: load)
        switch load.purpose {
        case .owner(let need, _):
            _ = try gather(need, load)
        case .read(let read):
            _ = try gather(read.object, offset: read.offset, length: UInt64(read.length), load)
        case .coalescing:
            try coalesce(with: load)
        case .resharing:
            try reshare(with: load)
        }
        return load.outstanding == 0
    }

    /// Continues a load whose lookups and reads have ended.
    private func resume(_ load: Load) {
        do throws(StoreError) {
            guard stopReason == nil, try pass(load) else { return }
        } catch {
            return fail(load, error)
        }
        switch load.purpose {
        case .owner(_, let token):
            completions.append(.loaded(token))
            loads.finish(load)
        case .read(let read):
            begin(read)
            loads.release(load)
        case .coalescing, .resharing:
            loads.release(load)
        }
    }

    /// The metadata store has failed, so nothing can be trusted.
    private func fail(_ load: Load, _ error: StoreError) {
        stop(error)
        if case .read(let read) = load.purpose, load.outstanding == 0 {
            completions.append(.read(read.token, .failure(error)))
        }
    }

    /// Takes the lookups that have ended.
    func collectLookups() {
        guard loads.hasLookups else { return }
        keys.pollLookups { number, result in
            guard stopReason == nil, let lookup = loads.endLookup(number) else { return }
            do throws(StoreError) {
                let found = try result.mapError { StoreError(.failed, $0.description) }.get()
                try take(found, for: lookup.wanted, of: lookup.object)
            } catch {
                return fail(lookup.load, error)
            }
            if lookup.load.outstanding == 0 { resume(lookup.load) }
        }
    }

    /// Handles a completed block read. If it failed, the blocks fail their checksums, and are read again when needed.
    func completeBlockRead(_ number: UInt64) {
        for load in loads.endRead(number) { resume(load) }
    }

    // MARK: - What is needed

    /// True if nothing is missing.
    private func gather(_ need: StoreNeed, _ load: Load?) throws(StoreError) -> Bool {
        switch need {
        case .record(let id):
            return try gather(id, offset: 0, length: 0, withHead: load)
        case .extents(let id, let offset, let length):
            return try gather(id, offset: offset, length: length, withHead: load)
        case .write(let id, let offset, let length):
            guard let object = try gather(id, offset: offset, length: length, load) else { return false }
            let change = RangeChange(offset: offset, length: length, isWrite: true, isCloned: false)
            return gatherEdges(of: change, in: object, load)
        case .operations(let operations):
            return try gather(operations, load)
        }
    }

    private func gather(_ id: ObjectID, offset: UInt64, length: UInt64, withHead load: Load?) throws(StoreError) -> Bool
    {
        let hasHead = id.snap == .head ? true : try gather(id.head, units: 0..<0, load) != nil
        return try gather(id, offset: offset, length: length, load) != nil ? hasHead : false
    }

    private func gather(_ operations: [Transaction.Operation], _ load: Load?) throws(StoreError) -> Bool {
        var isReady = true
        // The objects that earlier operations of the transaction clone or empty.
        var cloned: ObjectID?, emptied: ObjectID?
        func gatherChange(of id: ObjectID, offset: UInt64, length: UInt64, isWrite: Bool) throws(StoreError) -> Bool {
            guard let object = try gather(id, offset: offset, length: length, load) else { return false }
            guard emptied != id else { return true }
            let change = RangeChange(offset: offset, length: length, isWrite: isWrite, isCloned: cloned == id)
            return gatherEdges(of: change, in: object, load)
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
                hasAll = try gather(id, units: CachedObject.allUnits, load) != nil
                emptied = id
            case .clone(let id, let target), .cloneRange(let id, let target, _, _, _):
                let hasSource = try gather(id, units: CachedObject.allUnits, load) != nil
                hasAll = try gather(target, units: CachedObject.allUnits, load) != nil && hasSource
                cloned = id
            default:
                guard let id = operation.object else { continue }
                hasAll = try gather(id, units: 0..<0, load) != nil
            }
            isReady = isReady && hasAll
        }
        return isReady
    }

    /// The object, if its record and the units of a range are loaded.
    func gather(_ id: ObjectID, offset: UInt64, length: UInt64, _ load: Load?) throws(StoreError) -> CachedObject? {
        try gather(id, units: CachedObject.units(offset: offset, length: length), load)
    }

    /// The object, if its record and these units are loaded.
    func gather(_ id: ObjectID, units: Range<Int>, _ load: Load?) throws(StoreError) -> CachedObject? {
        guard let object = load == nil ? objects.find(id) : objects.entry(id) else { return nil }
        if let load {
            if load.pin(object), !object.isLoaded { try loadRecord(of: object, for: load) }
            try loadUnits(units, of: object, for: load)
        }
        return object.isLoaded && object.hasLoaded(units) ? object : nil
    }

    /// A range of an object that is written or zeroed.
    private struct RangeChange {
        var offset: UInt64
        var length: UInt64
        var isWrite: Bool
        /// True if the object is cloned before this change, so all its units are shared.
        var isCloned: Bool
    }

    /// Only the first and last unit of a change can keep old data.
    private func gatherEdges(of change: RangeChange, in object: CachedObject, _ load: Load?) -> Bool {
        let indices = CachedObject.units(offset: change.offset, length: change.length)
        guard let first = indices.first, let last = indices.last else { return true }
        let hasFirst = gather(change, unit: first, of: object, load)
        return (last == first || gather(change, unit: last, of: object, load)) && hasFirst
    }

    private func gather(_ change: RangeChange, unit index: Int, of object: CachedObject, _ load: Load?) -> Bool {
        guard let unit = object.unit(index) else { return true }
        let base = index * StoreLimits.unitSize
        let start = max(0, Int(change.offset) - base)
        let end = min(StoreLimits.unitSize, Int(change.offset + change.length) - base)
        let whole = Self.blocks(wholeIn: start, end), touched = Self.blocks(touching: start, end)
        var blocks = touched & ~whole & unit.present
        if change.isWrite || blocks != 0 {
            let needed = change.isWrite ? StoreLimits.blocksPerUnit - touched.leadingZeroBitCount : 0
            if mustCopy(unit, capacity: needed, isCloned: change.isCloned) { blocks = unit.present & ~whole }
        }
        return blocks == 0 || gather(blocks: blocks, of: unit, load)
    }

    /// True if these blocks of a unit are in memory.
    func gather(blocks: UInt16, of unit: UnitRecord, _ load: Load?) -> Bool {
        var isReady = true
        var run: Range<UInt64>?
        for block in 0..<StoreLimits.blocksPerUnit where blocks & (1 << UInt16(block)) != 0 {
            let finalBlock = finalBlock(of: block, in: unit)
            guard newest(finalBlock) == nil, cache?.find(finalBlock) == nil else { continue }
            isReady = isReady && loads.content(of: finalBlock) != nil
            guard let load, !loads.join(readOf: finalBlock, load) else { continue }
            if let found = run, found.upperBound == finalBlock,
                location(of: finalBlock) == location(of: found.lowerBound) + UInt64(found.count)
            {
                run = found.lowerBound..<finalBlock + 1
            } else {
                if let run { read(run, for: load) }
                run = finalBlock..<finalBlock + 1
            }
        }
        if let run, let load { read(run, for: load) }
        return isReady
    }

    private func read(_ homes: Range<UInt64>, for load: Load) {
        let buffer = BlockBuffer(count: homes.count * StoreLimits.blockSize, from: buffers)
        let number = loads.begin(BlockRead(finalBlocks: homes, buffer: buffer), for: load)
        counters.mergeReads += 1
        let offset = location(of: homes.lowerBound) * UInt64(StoreLimits.blockSize)
        device.read(into: buffer.bytes, at: offset, tag: IOTag(.load, number))
    }
}
