import Storage
import Wire

/// What a version counts. Both the first count and every change use these functions.
extension CachedObject {
    /// The data of these units, which must be loaded. With a layout, it is all of the object's data instead.
    func dataCount(ofUnits indices: some Sequence<Int>) -> SpaceCount {
        guard let record else { return SpaceCount() }
        if let count = record.layoutCount(of: id) { return count }
        var count = SpaceCount()
        let inherited = record.inheritedBlocks(of: id)
        for index in indices {
            count.data += inherited.ownBytes(of: unit(index)?.present ?? 0, inUnit: index, size: record.size)
        }
        return count
    }

    /// The data, and the records of the units that are not shared. All units must be loaded.
    var contentCount: SpaceCount {
        var count = dataCount(ofUnits: 0..<unitCount)
        for index in 0..<unitCount where record?.slot(ofUnit: index) == nil {
            count.metadata += Int64(unit(index)?.storedBytes ?? 0)
        }
        return count
    }

    /// The units that count differently after an attribute gets this value; nil if the attribute has no such effect.
    func unitsRecounted(bySetting name: Name, to value: Bytes?) -> [Int]? {
        guard let record else { return nil }
        if name == VersionAttributes.snapshots {
            guard !record.hasLayout else { return [] }
            return record.inheritedBlocks(of: id).units(differingFrom: InheritedBlocks(value, isHead: id.snap == .head))
        }
        guard name == VersionAttributes.layout else { return name == VersionAttributes.layoutContinuation ? [] : nil }
        return record.hasLayout == (value != nil) ? [] : Array(Self.unitIndices(offset: 0, length: record.size))
    }

    /// The unit in which an object of this size ends within a block, if it does.
    static func unitOfPartialBlock(size: UInt64) -> Int? {
        size % UInt64(StoreLimits.blockSize) == 0 ? nil : Int(size / UInt64(StoreLimits.unitSize))
    }
}

extension ObjectRecord {
    package func inheritedBlocks(of id: ObjectID) -> InheritedBlocks {
        InheritedBlocks(attribute(VersionAttributes.snapshots), isHead: id.snap == .head)
    }

    /// The data according to the layout; nil if the object has none, so that its units count.
    package func layoutCount(of id: ObjectID) -> SpaceCount? {
        attribute(VersionAttributes.layout).map {
            SpaceCount(
                layout: $0, continuation: attribute(VersionAttributes.layoutContinuation),
                inherited: inheritedBlocks(of: id))
        }
    }
}
