/// What the store has done since it was opened.
public struct StoreCounters: Hashable, Sendable {
    /// Journal records written, and their bytes.
    public var records: UInt64 = 0
    /// Bytes of journal records written.
    public var journalBytes: UInt64 = 0
    /// Writes of blocks to their final locations.
    public var writebackWrites: UInt64 = 0
    /// Bytes written to final locations.
    public var writebackBytes: UInt64 = 0
    /// Bytes of direct (unjournalled) writes to new units.
    public var directBytes: UInt64 = 0
    /// Checkpoints completed.
    public var checkpoints: UInt64 = 0
    /// Checkpoints started in quiet seconds.
    public var idleCheckpoints: UInt64 = 0
    /// Times a batch had to wait for space in the journal, or for that space to be prepared.
    public var journalFull: UInt64 = 0
    /// Blocks read to merge a smaller write with them.
    public var mergeReads: UInt64 = 0
    /// Times the event loop blocked on reading an object record, a unit record or a block that was not loaded.
    public var blockingReads: UInt64 = 0
    /// Blocks that failed their checksums.
    public var corruptBlocks: UInt64 = 0
    /// Records replayed at open.
    public var replayedRecords: UInt64 = 0
    /// Pieces of the journal's space that were prepared ahead of its records.
    public var preparations: UInt64 = 0
    /// Times a record wrapped around the end of the ring.
    public var wraps: UInt64 = 0

    /// References to units that were given to clones.
    public var sharedUnits: UInt64 = 0
    /// Units that were copied because they were shared, cloned in part, or too small.
    public var copiedUnits: UInt64 = 0
    /// Shared units that became layers, and extents that coalescing has freed.
    public var layers: UInt64 = 0
    public var coalescedUnits: UInt64 = 0
    /// Units that were replaced by equal ones of an older version.
    public var resharedUnits: UInt64 = 0
    /// Parts of units given to small objects.
    public var smallExtents: UInt64 = 0
    /// Compressed pieces and loose blocks that were allocated.
    public var compressedPieces: UInt64 = 0
    public var looseBlocks: UInt64 = 0
    /// Whole units that were overwritten in place because the store was full.
    public var overwrittenUnits: UInt64 = 0

    /// Bytes that reads and verifications have asked of the device.
    public var readBytes: UInt64 = 0
    /// Records of units that clones have replaced by shared ones.
    public var sharedRecords: UInt64 = 0
    /// Blocks that a read found in the cache.
    public var cachedBlocks: UInt64 = 0
    /// Keys that scans have visited: those of objects and of their index, and those of omaps.
    public var scannedObjectKeys: UInt64 = 0
    public var scannedOmapKeys: UInt64 = 0

    /// Units that the rewriter has moved, and those of them that left a sparse unit.
    public var rewrittenUnits: UInt64 = 0
    public var emptiedUnits: UInt64 = 0
    /// Units that did not shrink enough, and units that changed while they were being compressed.
    public var rejectedUnits: UInt64 = 0
    public var abandonedRewrites: UInt64 = 0
    /// Times the rewriter skipped a unit because a block did not verify.
    public var damagedUnits: UInt64 = 0
    /// Units that recovery wrote in compressed form.
    public var precompressedUnits: UInt64 = 0
    /// Times a write waited for the rewriter.
    public var delayedWrites: UInt64 = 0
    /// Pieces of 1 MiB that were returned to the file system.
    public var holes: UInt64 = 0
    /// Pieces of 1 MiB that the file system failed to punch.
    public var failedPunches: UInt64 = 0

    public init() {}
}
