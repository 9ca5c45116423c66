/// The sizes and limits of the object store, in one place, with the relations between them.
public enum StoreLimits {
    /// Bytes of a block: the unit of checksums, of merging, and of device writes.
    public static let blockSize = 4096
    /// Bytes of a unit: what the allocator hands out and one metadata key describes.
    public static let unitSize = 64 << 10
    /// Blocks of a unit. The presence bits and checksums of a unit's record have this many entries.
    public static let blocksPerUnit = 16

    /// An object of at most this many bytes shares a unit with others.
    package static let maxSmallObjectBytes = unitSize - blockSize
    /// A compressed piece or a run of loose blocks is split into at most this many parts, so that it can fill gaps.
    static let maxPartsPerPiece = 3

    /// Where the journal begins in the file; before it are the copies of the superblock.
    package static let journalStart: UInt64 = 64 << 10
    /// Where the copies of the superblock are.
    package static let superblockOffsets: [UInt64] = [0, 4096]

    /// The smallest journal that format accepts.
    public static let smallestJournal: UInt64 = 256 << 10
    /// The largest journal that format accepts. Three times as much is zeroed, which must fit into the startup timeout.
    public static let largestJournal: UInt64 = 256 << 20
    /// The journal's size when none is given.
    public static let defaultJournal: UInt64 = 128 << 20
    /// If the file system has little space, a larger journal is made smaller, but not smaller than this: an OSD's
    /// largest transaction fits into a quarter of it.
    static let minReducedJournal: UInt64 = 64 << 20

    /// The sizes that an administrator may choose for the whole ring of the journal. The largest is the default.
    public static let ringSizes = minReducedJournal...(8 * defaultJournal)

    /// The journal size, given `wanted` and `available` bytes. Together with the metadata reserve and the deferred
    /// part, the journal takes a third of the available space.
    static func journalLength(of wanted: UInt64, within available: UInt64) -> UInt64 {
        min(wanted, max(minReducedJournal, available / 8))
    }

    /// The largest size of the deferred part: the part of the journal before the start of replay, where overwritten
    /// blocks stay.
    static let maxDeferredJournalBytes: UInt64 = 4 << 30

    /// The size of the deferred part: `wanted` bytes, but at most a sixteenth of `available`.
    static func deferredLength(of wanted: UInt64, within available: UInt64) -> UInt64 { min(wanted, available / 16) }

    /// Bytes of one buffer that gathers blocks for the journal.
    static let chunkSize = 128 << 10
    /// Bytes that a batch collects before the next one begins.
    static let batchTarget = 4 << 20
    /// The maximum bytes of one direct write; more data becomes several writes.
    static let largestDirectWrite = 4 << 20

    /// A batch of this many bytes is written before its turn ends, if the device is not busy.
    static let earlyWriteBatchBytes = 64 << 10
    /// The size of the key buffer that consecutive transactions share.
    static let keyBufferBytes = 64 << 10
    /// A batch with this many bytes of direct writes counts as large.
    static let largeBatchBytes = 512 << 10
    /// A direct write of this many bytes is submitted at once.
    static let eagerDirectWriteBytes = 256 << 10

    /// The largest buffer whose memory is kept for reuse, the most bytes that are kept, and for how long.
    static let maxPooledBufferBytes = 4 << 20
    static let maxBufferPoolBytes = 80 << 20
    static let bufferPoolSeconds = 30

    /// The maximum writeback writes in flight, and the maximum blocks in each.
    static let writebackWritesInFlight = 64
    static let blocksPerWritebackWrite = 16

    /// Blocks per journal segment (see `DeferredBlocks`), and blocks per round of writeback.
    static let blocksPerSegment = 64
    static let blocksPerWriteback = 256
    /// A second in which fewer bytes than this are written is quiet. Such a second allows this many rounds of
    /// writeback.
    static let idleBytesPerSecond: UInt64 = 1 << 20
    static let writebacksPerIdleSecond = 16

    /// Bytes of the journal that are prepared at a time after format, and how many such pieces per quiet second.
    static let preparationPieceBytes: UInt64 = 1 << 20
    static let preparationsPerIdleSecond = 128

    /// The least memory for the caches of records, and for the metadata store's own cache.
    static let minRecordCacheBytes = 64 << 10
    static let minKeyCacheBytes = 8 << 20
    /// Omaps have no other cache, so the metadata store gets more than its share up to this size.
    static let preferredKeyCacheBytes = 32 << 20
    /// The approximate bytes that an object takes in memory, without its units.
    static let bytesPerCachedObject = 576

    /// The longest write that is widened to whole blocks.
    static let maxWidenedWriteBytes = 16 << 10

    /// Coalescing steps per turn, and the number of removed versions whose keys are read at a time.
    static let coalescingStepsPerTurn = 8
    static let coalescingJobsPerScan = 64
    /// A coalescing step stops adding units once it changes this many records, or moves this many blocks.
    static let recordsPerCoalescingStep = 256
    static func blocksPerCoalescingStep(journal: UInt64) -> Int {
        min(32, largestTransaction(journal: journal) / blockSize - (blocksPerUnit - 1))
    }

    /// Deduplication steps per turn, the units that one step reads, and the most versions that wait to be compared.
    static let deduplicationStepsPerTurn = 8
    static let unitsPerDeduplicationStep = 8
    static let maxDeduplicationJobs = 16384

    /// Up to this many units of an object are looked up by their keys, more by a scan.
    static let maxPointLookups = 2
    /// Up to this many keys of a range are removed one by one; more are removed as a range.
    static let keysRemovedSingly = 64
    /// Bytes of pending key changes that trigger a checkpoint. A write adds about 400.
    static let checkpointKeyBytes = 24 << 20
    /// Bytes of pending key changes that trigger a checkpoint in a quiet second: about 2,600 writes with the default
    /// journal.
    static func idleKeyThreshold(journal: UInt64) -> Int { Int(journal / 128) }
    /// Above this many bytes of pending key changes, no batch is written until a checkpoint has stored some.
    static let maxPendingKeyBytes = 3 * checkpointKeyBytes

    /// Reads of at most this many blocks use the cache. For a longer read, the disk is cheap per byte.
    static let maxCachedReadBlocks = 16

    /// A long read may span this many blocks whose content is elsewhere: reading them in vain costs less than another
    /// read.
    static let maxSkippedBlocksPerRead = 8

    /// This many reads are submitted before the turn ends, so that the device works on them while the rest of the turn
    /// is computed.
    static let readsPerEarlySubmit = 16

    /// Seconds without progress after which the disk counts as hanging; more for a flush, which may have much to write.
    /// A slow and busy disk needs a few. A disk that is looking for a bad sector may need half a minute, and it is
    /// better if the cluster does not wait for that.
    package static let operationTimeoutSeconds = 15
    package static let flushTimeoutSeconds = 60

    /// The maximum number of remembered reads that hung and then failed.
    static let maxRememberedHungReads = 256

    /// Attempts at a read before a checksum mismatch counts as corruption: its extent may have been given to another
    /// object since the read was issued.
    static let readAttempts = 3

    /// The fill ratio above which the store is nearfull.
    public static let nearfullRatio = 0.85
    /// The fill ratio above which the store accepts no backfill.
    public static let backfillfullRatio = 0.90
    /// Share of the store that clients may fill.
    public static let fullRatio = 0.95
    /// Share of the store that recovery may fill.
    public static let recoveryRatio = 0.97

    /// Clients must leave free the store's size divided by `clientReserveDivisor`, up to `largestClientReserve`. That
    /// much data may be in flight to an OSD before its primaries learn that it is full. Recovery must leave half as
    /// much.
    static let clientReserveDivisor: UInt64 = 16
    static let largestClientReserve: UInt64 = 256 << 20
    /// With more free units than this, no transaction can run out of space, because no request carries that much data.
    static let safeFreeUnits = 4096

    /// The fill ratio above which a checkpoint is started just to reclaim freed units.
    static let earlyReclaimRatio = 0.90

    /// The space that data leaves to the metadata store: the file system's size divided by the first value, but at most
    /// the second.
    static let metadataReserveDivisor: UInt64 = 32
    static let maxMetadataReserveBytes: UInt64 = 512 << 20

    /// Units of a hole; holes chosen after one checkpoint, punched in one turn of the loop, and filled at once.
    package static let unitsPerHole = 16
    static let holesPerCheckpoint = 256
    static let holesPunchedAtOnce = 4
    static let holesFilledAtOnce = 16
    /// A store keeps an eighth of its size free instead of returning it, but at most this much.
    static let maxSpareBytes: UInt64 = 1 << 30
    /// An idle store keeps more than its owner asks to have ready. Otherwise it would punch and fill holes each second.
    static let minIdleSpareBytes: UInt64 = 16 << 20
    /// Bytes of a hole.
    static var holeSize: Int { unitsPerHole * unitSize }

    /// Stops the process if the limits are inconsistent. Called at open and at format.
    static func checkConsistency() {
        precondition(unitSize == blockSize * blocksPerUnit, "a unit is \(blocksPerUnit) blocks")
        precondition(UInt64(superblockOffsets.count * blockSize) <= journalStart, "superblocks before the journal")
        precondition(smallestJournal <= defaultJournal && defaultJournal <= largestJournal, "journal sizes")
        precondition(nearfullRatio < backfillfullRatio && backfillfullRatio < fullRatio, "ratios")
        precondition(earlyReclaimRatio < fullRatio && fullRatio < recoveryRatio && recoveryRatio < 1, "ratios")
        precondition(
            maxPooledBufferBytes & (maxPooledBufferBytes - 1) == 0 && maxPooledBufferBytes <= maxBufferPoolBytes,
            "pooled buffers")
        precondition(64 % unitsPerHole == 0, "a hole is a part of a word of the map of units")
        precondition(chunkSize % blockSize == 0 && largestDirectWrite % unitSize == 0, "whole blocks")
        // A batch just below its target and then the largest transaction fit into half the journal.
        let largest = largestTransaction(journal: smallestJournal) + batchTarget(journal: smallestJournal)
        precondition(UInt64(largest) <= smallestJournal / 2, "two batches fit the journal")
    }

    /// Upper bounds on bytes in a record: for a key, in addition to the key and its value; for a unit with its key,
    /// checksums and reference count; and for a directly written unit.
    static let keyOverhead = 24
    static let maxUnitRecordBytes = 128
    static let maxDirectUnitRecordBytes = maxUnitRecordBytes + 12 * blocksPerUnit

    /// Bytes one transaction may log in a journal of this size.
    public static func largestTransaction(journal: UInt64) -> Int { Int(journal / 4) }

    /// Bytes that the metadata store reserves on its file system, in case others fill it. Replay writes to it the keys
    /// of a whole journal, as tables with an index and a filter.
    static func replayReserveBytes(journal: UInt64) -> UInt64 { journal + journal / 4 }

    /// In format 7, a transaction logs about this many bytes of the map of units at most; see `MapBacklog`.
    static func mapBytesPerTransaction(journal: UInt64) -> Int { batchTarget(journal: journal) / 8 }

    /// Bytes a batch gathers in a journal of this size before the next is begun.
    static func batchTarget(journal: UInt64) -> Int { min(batchTarget, Int(journal / 8)) }
}
