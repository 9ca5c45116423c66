import Wire

/// What a primary reports about the counts of its PG. `OSDStatistics` encodes this, so that earlier monitors can skip it.
package struct CountDetails: Hashable, Sendable, WireRecord {
    /// The number of low hash bits that the counted objects share.
    package var bits: UInt8
    /// True while the counts cover only a part of the PG.
    package var isPartial = false
    /// True if the counts are those of a store in format 8. Otherwise they are sizes of objects, and the last three are 0.
    package var isMeasured = false
    /// The objects that the primary has yet to recover.
    package var missing: UInt64 = 0
    /// The space of the primary's copy, with its share of gaps. Shards are not included.
    package var allocatedBytes: UInt64 = 0
    package var metadataBytes: UInt64 = 0
    package var omapBytes: UInt64 = 0

    package init(bits: UInt8) { self.bits = bits }

    package init(fields: inout Fields<Self>) throws(WireError) {
        bits = try fields.next(\.bits)
        isPartial = try fields.next(\.isPartial)
        isMeasured = try fields.next(\.isMeasured)
        missing = try fields.next(\.missing)
        allocatedBytes = try fields.next(\.allocatedBytes)
        metadataBytes = try fields.next(\.metadataBytes)
        omapBytes = try fields.next(\.omapBytes)
    }
}

/// The space that a pool takes on one or more OSDs, with its share of gaps.
package struct PoolSpace: Hashable, Sendable, WireRecord {
    package var copyBytes: UInt64 = 0
    package var shardBytes: UInt64 = 0
    package var omapBytes: UInt64 = 0

    package init() {}

    /// The space of the data.
    package var usedBytes: UInt64 { copyBytes &+ shardBytes }

    /// The sums wrap, because the numbers may come from a peer.
    package mutating func add(_ other: PoolSpace) {
        copyBytes &+= other.copyBytes
        shardBytes &+= other.shardBytes
        omapBytes &+= other.omapBytes
    }

    package init(fields: inout Fields<Self>) throws(WireError) {
        copyBytes = try fields.next(\.copyBytes)
        shardBytes = try fields.next(\.shardBytes)
        omapBytes = try fields.next(\.omapBytes)
    }
}

/// What an OSD reports about the space of its store.
package struct StoreSpace: Hashable, Sendable, WireRecord {
    /// False until the store has counted all its data. `pools` is empty meanwhile.
    package var isCounted = false
    package var pools: [PoolID: PoolSpace] = [:]
    /// The size of the metadata store, including omaps.
    package var metadataBytes: UInt64 = 0
    /// The errno with which the store keeps failing to grow; 0 if it can grow.
    package var growthError: Int32 = 0

    package init() {}

    package var omapBytes: UInt64 { pools.values.reduce(0) { $0 &+ $1.omapBytes } }

    package init(fields: inout Fields<Self>) throws(WireError) {
        isCounted = try fields.next(\.isCounted)
        pools = try fields.next(\.pools, atMost: MonitorLimits.pools)
        metadataBytes = try fields.next(\.metadataBytes)
        growthError = try fields.next(\.growthError)
    }
}
