import Storage

/// Finds the blocks that versions of an object share. Only the locations of blocks are compared, never their checksums.
extension ObjectStore {
    /// How the object differs from the candidate with which it shares the most blocks; nil if it shares none. The first
    /// candidate wins a tie.
    public func delta(of id: ObjectID, fromClosestOf candidates: [ObjectID]) throws(StoreError) -> ObjectDelta? {
        guard !candidates.isEmpty, let size = try stat(id) else { return nil }
        let own = try loadAllUnits(of: id)
        return try ObjectDelta(of: own, size: size, fromClosestOf: candidates, unitsOf: loadAllUnits)
    }

    /// The units and parts of units that these objects use together. What they share counts once.
    package func extentCount(of ids: [ObjectID]) throws(StoreError) -> Int { try usedExtents(of: ids).count }

    /// The bytes of those units and parts.
    package func allocatedBytes(of ids: [ObjectID]) throws(StoreError) -> Int {
        try usedExtents(of: ids).reduce(0) { $0 + Int($1.count) * StoreLimits.blockSize }
    }

    private func usedExtents(of ids: [ObjectID]) throws(StoreError) -> Set<UnitExtent> {
        var extents: Set<UnitExtent> = []
        for id in ids {
            for unit in try loadAllUnits(of: id) { unit?.forEachExtent { extents.insert($0) } }
        }
        return extents
    }

    private func loadAllUnits(of id: ObjectID) throws(StoreError) -> [UnitRecord?] {
        let object = try workingSet.loadObject(id, offset: 0, length: StorageLimits.objectSize)
        return (0..<object.unitCount).map(object.unit)
    }
}

extension ObjectDelta {
    fileprivate init?(
        of own: [UnitRecord?], size: UInt64, fromClosestOf candidates: [ObjectID],
        unitsOf: (ObjectID) throws(StoreError) -> [UnitRecord?]
    ) throws(StoreError) {
        var best: (id: ObjectID, units: [UnitRecord?], shared: Int)?
        for candidate in candidates {
            let baseUnits = try unitsOf(candidate)
            var shared = 0
            for index in 0..<min(own.count, baseUnits.count) {
                if let unit = own[index], let other = baseUnits[index] {
                    shared += unit.blockMask(sharedWith: other).nonzeroBitCount
                }
            }
            if shared > best?.shared ?? 0 { best = (candidate, baseUnits, shared) }
        }
        guard let best else { return nil }
        self.init(base: best.id, differences: Self.differingRanges(own, best.units, upTo: size))
    }

    private static func differingRanges(_ own: [UnitRecord?], _ baseUnits: [UnitRecord?], upTo size: UInt64) -> [Range<
        UInt64
    >] {
        var ranges: [Range<UInt64>] = []
        for index in 0..<max(own.count, baseUnits.count) {
            let (unit, other) = (index < own.count ? own[index] : nil, index < baseUnits.count ? baseUnits[index] : nil)
            var blocks = (unit?.present ?? 0) | (other?.present ?? 0)
            if let unit, let other { blocks &= ~unit.blockMask(sharedWith: other) }
            while blocks != 0 {
                let start = UInt64(index * StoreLimits.unitSize + blocks.trailingZeroBitCount * StoreLimits.blockSize)
                guard start < size else { return ranges }
                let first = ranges.last?.upperBound == start ? ranges.removeLast().lowerBound : start
                ranges.append(first..<min(size, start + UInt64(StoreLimits.blockSize)))
                blocks &= blocks - 1
            }
        }
        return ranges
    }
}
