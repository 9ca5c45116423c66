import Wire

/// What some objects of a store hold and take, or a change of that. Each version counts as an object. The other fields
/// are bytes.
public struct SpaceCount: Hashable, Sendable, WireRecord {
    public var objects: Int64 = 0
    /// The plain blocks that hold data. A version counts only those that it has not inherited from the next older one,
    /// and its last block only up to its end. So all copies of a PG have the same number.
    public var data: Int64 = 0
    /// The part of `data` that is in the shards of an erasure-coded pool.
    public var coded: Int64 = 0
    /// The units and parts of units that are in use. What versions share counts once.
    public var allocated: Int64 = 0
    /// The keys and values of the records of objects and units, and those of omaps.
    public var metadata: Int64 = 0
    public var omap: Int64 = 0

    public init() {}

    @inlinable
    public var isZero: Bool { objects | data | coded | allocated | metadata | omap == 0 }

    /// The sums wrap, because the numbers may come from a damaged disk.
    @inlinable
    public mutating func add(_ other: SpaceCount, times: Int64 = 1) {
        objects &+= other.objects &* times
        data &+= other.data &* times
        coded &+= other.coded &* times
        allocated &+= other.allocated &* times
        metadata &+= other.metadata &* times
        omap &+= other.omap &* times
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        objects = try fields.next(\.objects)
        data = try fields.next(\.data)
        coded = try fields.next(\.coded)
        allocated = try fields.next(\.allocated)
        metadata = try fields.next(\.metadata)
        omap = try fields.next(\.omap)
    }
}
