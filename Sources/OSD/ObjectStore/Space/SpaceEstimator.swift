import KeyValueStore
import Storage

/// Computes the new space that changes need, from the records of the units that they touch.
final class SpaceEstimator<Device: BlockDevice, Keys: KeyValueStore> {
    private let allocator: ExtentAllocator<Device, Keys>
    private let workingSet: WorkingSet<Device, Keys>

    init(allocator: ExtentAllocator<Device, Keys>, workingSet: WorkingSet<Device, Keys>) {
        (self.allocator, self.workingSet) = (allocator, workingSet)
    }

    /// The lasting growth from writing these ranges. Packed blocks that nothing shares are freed by the next rewrite.
    func growth(ofWriting ranges: [Range<UInt64>], to id: ObjectID) throws(StoreError) -> Int {
        var units = 0
        for range in ranges {
            let object = try workingSet.loadObject(id, offset: range.lowerBound, length: UInt64(range.count))
            units += unitsNeeded(object, from: Int(range.lowerBound), to: Int(range.upperBound), inPlace: true)
            units -= countPackedUnits(of: object, in: range) { unit, blocks in
                blocks & ~unit.present == 0 && !allocator.isShared(blocks: blocks, of: unit)
                    && !allocator.hasSpace(in: unit, for: blocks)
            }
        }
        return units * StoreLimits.unitSize
    }

    /// True if a write needs new blocks for a packed unit.
    func growsPackedUnits(_ operations: [Transaction.Operation]) -> Bool {
        operations.contains { operation in
            guard case .write(let id, let offset, let data) = operation,
                let object = try? workingSet.loadObject(id, offset: offset, length: UInt64(data.count))
            else { return false }
            let range = offset..<offset + UInt64(data.count)
            return countPackedUnits(of: object, in: range) { !allocator.hasSpace(in: $0, for: $1) } > 0
        }
    }

    /// `matches` gets each packed unit with its blocks in the range.
    private func countPackedUnits(
        of object: CachedObject, in range: Range<UInt64>, where matches: (UnitRecord, UInt16) -> Bool
    ) -> Int {
        CachedObject.unitIndices(offset: range.lowerBound, length: UInt64(range.count)).count { index in
            guard let unit = object.unit(index), unit.isPacked else { return false }
            return matches(unit, BlockMask.touched(by: Int(range.lowerBound)..<Int(range.upperBound), inUnit: index))
        }
    }

    func minBytesNeeded(toWrite range: Range<UInt64>, of id: ObjectID) -> UInt64 {
        let object = try? workingSet.loadObject(id, offset: range.lowerBound, length: UInt64(range.count))
        let units = unitsNeeded(object, from: Int(range.lowerBound), to: Int(range.upperBound), inPlace: true)
        return UInt64(units * StoreLimits.unitSize)
    }

    /// Bytes of the units that a transaction needs if it overwrites parts of unshared units in place.
    /// With `inPlace`, it also overwrites whole units there.
    func minBytesNeeded(of operations: [Transaction.Operation], inPlace: Bool) -> UInt64 {
        var units = 0
        // Objects whose units the transaction itself has shared, or may have freed. Freed units come back only later.
        var (cloned, emptied): ([ObjectID], [ObjectID]) = ([], [])
        for operation in operations {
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
                if size < (try? workingSet.loadObject(id).record?.size) ?? 0 { emptied.append(id) }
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
            let isOwn = allocator.hasSpace(
                in: object?.unit(index), for: BlockMask.touched(by: start..<end, inUnit: index))
            if !isOwn || (isWhole && !inPlace) { count += 1 }
        }
        return count
    }

    /// How many of these offsets are within a block that cannot be written in place.
    private func countSharedEdges(_ id: ObjectID, _ edges: [Int], isCloned: Bool) -> Int {
        edges.count { edge in
            guard edge % StoreLimits.blockSize != 0 else { return false }
            guard !isCloned, let object = try? workingSet.loadObject(id, offset: UInt64(edge), length: 1) else {
                return isCloned
            }
            guard let unit = object.unit(edge / StoreLimits.unitSize) else { return false }
            guard unit.isPacked else { return allocator.space.units.isShared(unit.extent) }
            let block = BlockMask.touched(by: edge..<edge + 1, inUnit: edge / StoreLimits.unitSize)
            return !allocator.hasSpace(in: unit, for: block & unit.present)
        }
    }
}
