import ObjectStore
import Storage
import Wire

/// Counts the space of a store from its keys, and compares that with the stored counts.
struct CountCheck {
    private let stored = SpaceLedger()
    private var found: [SpaceLedger.Bucket: SpaceCount] = [:]
    /// The inherited blocks of the objects whose data is in their units, by object number.
    private var inherited: [UInt64: InheritedBlocks] = [:]

    /// Takes the stored keys. Call this before the others.
    func load(key: Bytes, value: Bytes) throws(WireError) { try stored.load(key: key, value: value) }

    /// Whether the store has counted and indexed the object.
    func covers(_ id: ObjectID) -> Bool { stored.covers(id) }

    private mutating func count(for id: ObjectID, _ change: (inout SpaceCount) -> Void) {
        if stored.covers(id) { change(&found[SpaceLedger.Bucket(of: id), default: SpaceCount()]) }
    }

    mutating func addObject(_ id: ObjectID, _ record: ObjectRecord, bytes: Int) {
        let layout = record.layoutCount(of: id)
        if layout == nil {
            // The copy lets go of the other attributes.
            let attribute = record.attribute(VersionAttributes.snapshots)?.compacted()
            inherited[record.number] = InheritedBlocks(attribute, isHead: id.snap == .head)
        }
        count(for: id) { count in
            count.add(layout ?? SpaceCount())
            count.objects += 1
            count.metadata += Int64(bytes)
        }
    }

    mutating func addBlocks(_ blocks: UInt16, ofUnit index: Int, in id: ObjectID, number: UInt64, size: UInt64) {
        let bytes = inherited[number]?.ownBytes(of: blocks, inUnit: index, size: size) ?? 0
        count(for: id) { $0.data += bytes }
    }

    mutating func add(_ bytes: Int, to field: WritableKeyPath<SpaceCount, Int64>, of id: ObjectID) {
        count(for: id) { $0[keyPath: field] += Int64(bytes) }
    }

    /// A line for each pool with a wrong count, about the first one.
    var differences: [String] {
        var lines: [PoolID: String] = [:]
        for bucket in Set(found.keys).union(stored.buckets.keys).sorted() where lines[bucket.pool] == nil {
            let (real, counted) = (found[bucket] ?? SpaceCount(), stored.buckets[bucket] ?? SpaceCount())
            guard real != counted else { continue }
            let pool = bucket.pool.poolOfShards ?? bucket.pool
            lines[bucket.pool] = "some objects of pool \(pool) are counted as \(counted), but have \(real)"
        }
        return lines.sorted { $0.key < $1.key }.map(\.value)
    }
}
