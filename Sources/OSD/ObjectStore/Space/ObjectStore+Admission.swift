import Storage

/// Whether a change fits into the store.
extension ObjectStore {
    /// Whether a transaction that writes `bytes` of data in `writes` pieces may be submitted. False means ENOSPC for
    /// the caller. Counts a whole unit for each end of a piece. Pieces are the ranges written, zeroed, truncated and
    /// cloned: any of them may need a new unit if it shared one.
    ///
    /// A transaction that needs no space is refused only when space for metadata is short.
    ///
    /// True is a guarantee for the next transaction: the space is physically allocated. This costs no system call,
    /// unless preallocation has not kept up; then it waits for that.
    public func canAccept(_ bytes: Int, writes: Int = 1, as space: SpaceClass = .client) -> Bool {
        let needed = UInt64(bytes + writes * 2 * StoreLimits.unitSize)
        return allocator.space.isWithinLimit(needed, as: space)
            && (allocator.space.freeBytes >= needed || growUntilFree(needed))
    }

    /// Whether the transaction may be submitted. False means ENOSPC for the caller.
    public func canAccept(_ transaction: Transaction, as space: SpaceClass = .client) -> Bool {
        let (bytes, pieces) = transaction.spaceNeeded
        return canAccept(bytes, writes: pieces, as: space)
    }

    /// Whether `bytes` more would stay within the limit of a class. This reserves and allocates nothing.
    public func isWithinLimit(_ bytes: Int, as space: SpaceClass) -> Bool {
        allocator.space.isWithinLimit(UInt64(bytes), as: space)
    }

    /// The new space that writing these ranges needs: one unit for each touched unit that is missing or shared.
    public func spaceNeeded(toWrite ranges: [Range<UInt64>], of id: ObjectID) throws(StoreError) -> Int {
        var units = 0
        for range in ranges {
            let object = try workingSet.loadObject(id, offset: range.lowerBound, length: UInt64(range.count))
            units += unitsNeeded(object, from: Int(range.lowerBound), to: Int(range.upperBound), inPlace: true)
        }
        return units * StoreLimits.unitSize
    }

    /// Whether enough units are free for the transaction, if it is submitted next. It may use all reserves.
    public func hasSpace(for transaction: Transaction) -> Bool {
        guard allocator.space.units.free < StoreLimits.safeFreeUnits else { return true }
        let (bytes, pieces) = transaction.spaceNeeded
        let needed = UInt64(bytes + pieces * 2 * StoreLimits.unitSize)
        return allocator.space.freeBytes >= needed || growUntilFree(needed)
            || allocator.space.freeBytes >= minBytesNeeded(of: transaction)
    }

    @inline(__always)
    public func hasSpace(for change: Overwrite) -> Bool {
        // An overwrite touches two units at most.
        allocator.space.units.free >= 2 || hasSpace(for: change.transaction)
    }

    /// Rejects a transaction that could run out of units, before any of it is applied or logged.
    func requireSpace(for transaction: Transaction) throws(StoreError) {
        guard !hasSpace(for: transaction) else { return }
        throw StoreError(
            .noSpace,
            "no space left: \(transaction.spaceNeeded.bytes) bytes were to be stored and \(allocator.space.freeBytes) are free; "
                + "nothing of it was logged. Add OSDs or free space on the file system, and start this one again")
    }

    /// Bytes of the units that a transaction needs if it overwrites parts of unshared units in place.
    private func minBytesNeeded(of transaction: Transaction) -> UInt64 {
        let inPlace = shouldOverwriteUnitsInPlace(transaction)
        var units = 0
        // Objects whose units the transaction itself has shared, or may have freed. Freed units come back only later.
        var (cloned, emptied): ([ObjectID], [ObjectID]) = ([], [])
        for operation in transaction.operations {
            switch operation {
            case .clone(let id, let target):
                cloned += [id, target]
            case .remove(let id):
                emptied.append(id)
            case .write(let id, let offset, let data):
                let isOwn = !cloned.contains(id) && !emptied.contains(id)
                let own = isOwn ? try? workingSet.loadObject(id, offset: offset, length: UInt64(data.count)) : nil
                units += unitsNeeded(own, from: Int(offset), to: Int(offset) + data.count, inPlace: inPlace)
            case .zero(let id, let offset, let length):
                let edges = [Int(offset), Int(offset + length)]
                units += countSharedEdges(id, edges, isCloned: cloned.contains(id))
                emptied.append(id)
            case .truncate(let id, let size):
                units += countSharedEdges(id, [Int(size)], isCloned: cloned.contains(id))
                if size < (try? stat(id)) ?? 0 { emptied.append(id) }
            case .cloneRange(_, _, _, let length, _):
                units += Int(length) / StoreLimits.unitSize + 2
            default: break
            }
        }
        return UInt64(units * StoreLimits.unitSize)
    }

    private func unitsNeeded(_ object: CachedObject?, from start: Int, to end: Int, inPlace: Bool) -> Int {
        let unitSize = StoreLimits.unitSize
        guard start < end else { return 0 }
        var count = 0
        for index in start / unitSize...(end - 1) / unitSize {
            let isWhole = start <= index * unitSize && end >= (index + 1) * unitSize
            let blocks = (min(end - index * unitSize, unitSize) + StoreLimits.blockSize - 1) / StoreLimits.blockSize
            let isOwn = object.map { allocator.hasOwnExtent($0, index, for: blocks) } ?? false
            if !isOwn || (isWhole && !inPlace) { count += 1 }
        }
        return count
    }

    /// How many of these offsets are within a block of a shared unit.
    private func countSharedEdges(_ id: ObjectID, _ edges: [Int], isCloned: Bool) -> Int {
        edges.count { edge in
            guard edge % StoreLimits.blockSize != 0 else { return false }
            guard !isCloned, let object = try? workingSet.loadObject(id, offset: UInt64(edge), length: 1) else {
                return isCloned
            }
            return object.unit(edge / StoreLimits.unitSize).map { allocator.space.units.isShared($0.extent) } ?? false
        }
    }

    /// Waits for growth until `needed` bytes are free; false when others have taken the space.
    private func growUntilFree(_ needed: UInt64) -> Bool {
        allocator.addPreallocatedUnits()
        while allocator.space.freeBytes < needed, stopReason == nil, fillHolesNow() {}
        while allocator.space.freeBytes < needed, allocator.growNow() {}
        return allocator.space.freeBytes >= needed
    }
}
