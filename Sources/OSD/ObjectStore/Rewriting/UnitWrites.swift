import Storage
import Wire

/// The data that a transaction writes to one object, by unit.
struct UnitWrites {
    let object: ObjectID
    /// The blocks of the mask follow each other in `plain`. Units with a partly written block are left out.
    let units: [Int: (blocks: UInt16, plain: Bytes)]

    /// Nil unless the writes ascend, and only discards of other ranges lie between them. Then all blocks of a unit may
    /// be stored with its first write.
    init?(_ operations: [Transaction.Operation]) {
        guard let first = operations.firstIndex(where: \.writesData),
            let last = operations.lastIndex(where: \.writesData), let object = operations[first].object
        else { return nil }
        let size = StoreLimits.unitSize
        var found: [Int: (blocks: UInt16, parts: [Bytes])] = [:]
        var end: UInt64 = 0
        for operation in operations[first...last] {
            switch operation {
            case .zero(object, let offset, let length) where offset >= end:
                end = offset + length
            case .write(object, let offset, let data) where offset >= end && !data.isEmpty:
                end = offset + UInt64(data.count)
                for index in CachedObject.unitIndices(offset: offset, length: UInt64(data.count)) {
                    let start = Int(offset) - index * size, from = max(0, start), to = min(size, start + data.count)
                    found[index, default: (0, [])].blocks |= BlockMask.covered(by: from, to)
                    found[index]?.parts.append(data[from - start..<to - start])
                }
            default: return nil
            }
        }
        self.object = object
        units = found.compactMapValues { blocks, parts in
            let plain = parts.count == 1 ? parts[0] : Bytes(joining: parts)
            return plain.count == blocks.nonzeroBitCount * StoreLimits.blockSize ? (blocks, plain) : nil
        }
    }
}

extension Transaction.Operation {
    fileprivate var writesData: Bool {
        switch self {
        case .write, .cloneRange: true
        default: false
        }
    }
}

extension Transaction {
    /// The indices of the units of which the transaction writes so few blocks that they are worth packing.
    var sparseUnits: Set<Int> {
        var written: [Int: UInt16] = [:]
        for case .write(_, let offset, let data) in operations {
            for index in CachedObject.unitIndices(offset: offset, length: UInt64(data.count)) {
                written[index, default: 0] |= BlockMask.touched(
                    by: Int(offset)..<Int(offset) + data.count, inUnit: index)
            }
        }
        return Set(written.filter { RewriteLimits.isSparse($1.nonzeroBitCount, in: StoreLimits.blocksPerUnit) }.keys)
    }
}
