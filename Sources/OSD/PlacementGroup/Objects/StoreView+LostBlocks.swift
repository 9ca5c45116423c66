import ClusterMap
import Protocol
import Storage
import Wire

/// The blocks of an object that an administrator has given up. They are holes in the store, and an attribute lists
/// them. Reading one fails with EIO until it is overwritten or discarded as a whole.
extension StoreView {
    /// The version's lost ranges; nil if it has none.
    @inline(__always)
    func lostBlocks(of version: ObjectID) -> RangeSet<UInt64>? {
        host.attribute(Name.lostBlocksAttribute, of: version).flatMap(RangeSet.init(lostBlocks:))
    }

    func operationToSet(lostBlocks ranges: RangeSet<UInt64>, of version: ObjectID) -> Transaction.Operation {
        let value = Bytes.encoding { writer in
            for range in ranges.ranges { BlockSpan(touching: range).encode(into: &writer) }
        }
        return .setAttribute(version, name: Name.lostBlocksAttribute, value: value)
    }

    @inline(__always)
    func overlapsLostBlocks(offset: UInt64, length: UInt64, of version: ObjectID) -> Bool {
        lostBlocks(of: version)?.isDisjoint(RangeSet(offset..<offset + length)) == false
    }

    /// Takes the blocks that a write replaces off the list. False if it changes only a part of a lost block.
    func replaceLostBlocks(in draft: inout ObjectDraft) -> Bool {
        guard draft.isStored, !draft.isRemoved, draft.clientOperations == nil,
            let before = attribute(Name.lostBlocksAttribute, in: draft).flatMap(RangeSet.init(lostBlocks:))
        else { return true }
        let (block, all) = (PGLimits.blockSize, StorageLimits.objectSize)
        var (lost, size) = (before, size(of: draft.object) ?? 0)
        for operation in draft.operations {
            let changed: Range<UInt64>
            switch operation {
            case .write(_, let offset, let data):
                changed = offset..<offset + UInt64(data.count)
                size = max(size, changed.upperBound)
            case .zero(_, let offset, let length): changed = offset..<offset + length
            case .truncate(_, let newSize):
                changed = min(all, (newSize + block - 1) / block * block)..<all
                size = newSize
            default: continue
            }
            // The last block has nothing after the end of the object.
            let (start, end) = (changed.lowerBound, changed.upperBound >= size ? all : changed.upperBound)
            let (first, last) = ((start + block - 1) / block * block, end / block * block)
            if first < last { lost.remove(contentsOf: first..<last) }
            guard lost.isDisjoint(RangeSet(changed)) else { return false }
        }
        if lost != before { draft.append(operationToSet(lostBlocks: lost, of: draft.object)) }
        return true
    }
}

extension RangeSet<UInt64> {
    /// Decodes the attribute; nil if it lists nothing.
    fileprivate init?(lostBlocks value: Bytes) {
        self.init()
        var reader = ByteReader(value)
        while let span = try? BlockSpan(from: &reader) { insert(contentsOf: span.bytes) }
        if isEmpty { return nil }
    }
}
