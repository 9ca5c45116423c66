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
        try estimator.growth(ofWriting: ranges, to: id)
    }

    /// Whether enough units are free for the transaction, if it is submitted next. It may use all reserves, except the
    /// rewriter's. A discard leaves only one unit of that.
    public func hasSpace(for transaction: Transaction) -> Bool {
        allocator.space.units.free >= StoreLimits.safeFreeUnits || fits(transaction, leaving: rewriter.reservedUnits)
    }

    /// Whether a primary may order the transaction. Its overwrites of compressed data end before the last reserve, so
    /// that replicas which are as full can still follow.
    public func admits(_ transaction: Transaction) -> Bool {
        hasSpace(for: transaction)
            && (!rewriter.hasCompression || throttle.takesOverwrites
                || !estimator.growsPackedUnits(transaction.operations))
    }

    private func fits(_ transaction: Transaction, leaving units: Int) -> Bool {
        let (bytes, pieces) = transaction.spaceNeeded
        let reserve = UInt64((bytes > 0 ? units : min(units, pieces, 1)) * StoreLimits.unitSize)
        let needed = UInt64(bytes + pieces * 2 * StoreLimits.unitSize) + reserve
        if allocator.space.freeBytes >= needed || growUntilFree(needed) { return true }
        let inPlace = shouldOverwriteUnitsInPlace(transaction)
        let least = estimator.minBytesNeeded(of: transaction.operations, inPlace: inPlace)
        return least == 0 || allocator.space.freeBytes >= least + reserve
    }

    @inline(__always)
    public func hasSpace(for change: Overwrite) -> Bool {
        // An overwrite touches two units at most.
        allocator.space.units.free >= 2 + rewriter.reservedUnits || hasSpace(for: change.transaction)
    }

    /// Whether the transaction overwrites whole units in place, through the journal. Whole units usually go to new
    /// space, but when the store is full, new space is reserved for other writes. False if this is too much for one
    /// record.
    func shouldOverwriteUnitsInPlace(_ transaction: Transaction) -> Bool {
        guard allocator.space.isFull else { return false }
        let bytes = transaction.operations.reduce(0) { sum, operation in
            if case .write(_, _, let data) = operation { sum + data.count } else { sum }
        }
        return bytes <= StoreLimits.largestTransaction(journal: superblock.journalLength) / 2
    }

    /// Rejects a transaction that could run out of units, before any of it is applied or logged.
    func requireSpace(for transaction: Transaction) throws(StoreError) {
        guard allocator.space.units.free < StoreLimits.safeFreeUnits, !fits(transaction, leaving: 0) else { return }
        throw StoreError(
            .noSpace,
            "no space left: \(transaction.spaceNeeded.bytes) bytes were to be stored and \(allocator.space.freeBytes) are free; "
                + "nothing of it was logged. Add OSDs or free space on the file system, and start this one again")
    }

    /// Waits for growth until `needed` bytes are free; false when others have taken the space.
    private func growUntilFree(_ needed: UInt64) -> Bool {
        allocator.addPreallocatedUnits()
        while allocator.space.freeBytes < needed, stopReason == nil, fillHolesNow() {}
        while allocator.space.freeBytes < needed, allocator.growNow() {}
        return allocator.space.freeBytes >= needed
    }
}
