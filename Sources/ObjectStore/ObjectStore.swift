import Glibc
import KeyValueStore
import Storage
import Wire

/// The object store of one OSD: atomic durable transactions over objects, on a block device and an ordered metadata
/// store.
///
/// A core: confined to its owner's event loop, with no system calls except through `Device` and `Keys`. During a turn,
/// the owner calls `submit` and `read` as it likes, and `endOfTurn` once at the end. When the device has completions,
/// it calls `poll` (or `collect`, if an `endOfTurn` follows soon). After each of these calls it takes the results with
/// `drainCompletions`.
///
/// How a write travels: `submit` applies the transaction to the objects in memory, and collects the changed keys and
/// the blocks in a `Batch`. `endOfTurn` writes the batch durably as one journal record (group commit). A batch is
/// committed, and the owner is notified, when its record, its data and all earlier batches are complete. The blocks
/// stay in the journal (`kept`) until the ring is about to overwrite them; then they are written to their final
/// location. The keys (`changes`) wait for a checkpoint. It gives them to the metadata store without using that store's
/// log, flushes device and metadata store, and then moves the start of replay in the superblock.
///
/// Invariants:
/// - `uncommittedUnits` contains exactly what is submitted but not committed, and `kept` exactly what is committed but
///   not at its final location. A generation of keys is given to the metadata store only when all of it is committed.
/// - A block is written to its final location, and a freed unit is used again, only when the commit point on the device
///   has reached its LSN (see `RecordHeader`).
/// - No record overwrites a block that is not at its final location yet, or one that the metadata store lists as being
///   in the journal.
/// - At most one write to the same final location is in flight, and a unit with such a write is not used again.
/// - Nothing is reported as committed that a restart would not replay.
public final class ObjectStore<Device: BlockDevice, Keys: KeyValueStore> {
    /// The cluster, OSD and store id.
    public var identity: StoreIdentity { superblock.identity }
    /// Why the store has stopped; nil while it works.
    public internal(set) var stopReason: StoreError?

    /// Blocks that could not be restored because the journal was damaged or the block file was truncated, in the order
    /// of the objects. This start found them, or an earlier one after which `forgetUnvouched` was not called. Reads of
    /// these blocks fail until they are overwritten completely. Everything else is as it was committed.
    public internal(set) var unvouched: [UnvouchedObject] = []
    /// The keys that record these losses in the metadata store.
    var lossKeys: [Bytes] = []

    let device: Device
    let keys: Keys
    let options: StoreOptions
    var superblock: Superblock

    var journal: Journal
    /// The number that the next new object gets.
    var nextObject: UInt64
    let buffers = BufferPool()
    /// The buffer that takes the next journalled block.
    var chunk: BlockBuffer
    var chunkUsed = 0

    // Changes that the metadata store or the final locations do not have yet.
    struct JournalledBlock {
        var lsn: UInt64
        var content: BlockReference
    }
    /// Journalled blocks in memory: all uncommitted ones, and the latest committed ones. Also blocks that were written
    /// next to records into parts of units, until they are committed.
    var journalled = BlockTable<JournalledBlock>()
    /// The committed blocks in `journalled`, oldest first.
    var latest = Queue<(block: UInt64, lsn: UInt64)>()
    /// Where the committed blocks are that are not at their final location yet.
    var kept = KeptBlocks()
    /// The blocks that are being written to their final location.
    var writeBack: WriteBack?
    /// How many more times blocks may be written back in this second because there are few writes.
    var quietReturns = 0
    /// A unit that was written next to a record. `index` is the place of its first block in `buffer`.
    struct UncommittedUnit {
        var buffer: BlockBuffer
        var index: Int
        /// Which of its blocks hold data.
        var blocks: UInt16
    }
    /// Units that are submitted but not committed. A block in `journalled` is newer than the same block here.
    var uncommittedUnits: [UInt32: UncommittedUnit] = [:]
    /// Changes of keys that the metadata store does not have yet.
    var changes = KeyGenerations()

    var space: Space

    var objects: ObjectCache
    /// Places whose reference count the current transaction has changed.
    var changedShares: [UnitPlace] = []
    /// Whether the current transaction overwrites whole units in place.
    var isOverwritingUnits = false

    var checkpoint = CheckpointPhase.idle
    /// The last LSN that a checkpoint was asked to cover.
    var checkpointWanted: UInt64 = 0
    var isCheckpointWanted: Bool { checkpointWanted >= superblock.position.lsn }
    /// The newest epoch that the owner knows, until a batch includes it.
    var unloggedEpoch: (epoch: Epoch, checksum: UInt32)?
    /// The superblock being written.
    var superblockBuffer: BlockBuffer?

    var reads: [UInt64: ReadOperation] = [:]
    let cache: BlockCache?
    var nextRead: UInt64 = 0
    /// Reads that are queued but not submitted to the device.
    var readsQueued = 0
    var deviceWatch = DeviceWatch()
    var refusals = ReadRefusals()

    var completions: [Completion] = []
    private var drained: [Completion] = []
    private var deviceCompletions: [IOCompletion] = []
    /// Counters of rare paths and of bytes, for tests and measurement.
    public internal(set) var counters = StoreCounters()

    /// For `open`, after it has replayed the journal.
    init(device: Device, keys: Keys, options: StoreOptions, superblock: Superblock) {
        self.device = device
        self.keys = keys
        self.options = options
        self.superblock = superblock
        journal = Journal(superblock, batchesInFlight: options.batchesInFlight)
        space = Space(superblock, growth: options.growth)
        nextObject = superblock.nextObject
        chunk = BlockBuffer(count: StoreLimits.chunkSize, from: buffers)
        cache = BlockCache(bytes: options.cachedData)
        objects = ObjectCache(objects: options.cachedObjects, units: options.cachedUnits)
    }

    // MARK: - The owner's turn

    /// Applies `transaction` and gathers it for the next journal write. Its completion carries `token`. What it changed
    /// is visible to every read from now on.
    ///
    /// The caller must have asked `canAccept`. The store stops if a transaction finds no space, if no record can hold
    /// it, or if it changes a part of something that the device cannot read at the moment. Nothing of the transaction
    /// is logged or changed then. The owner leaves the cluster with that reason, and a restart finds everything that
    /// was committed.
    public func submit(_ transaction: Transaction, token: UInt64) {
        guard stopReason == nil else { return }
        do throws(StoreError) {
            isOverwritingUnits = overwritesUnits(transaction)
            if space.units.free < StoreLimits.plentyOfUnits { try checkSpace(for: transaction) }
            try makeRoomInRecord(for: transaction)
            let batch = journal.openBatch(nextObject: nextObject)
            var writer = KeyBatchWriter(capacity: 512)
            for operation in transaction.operations { try apply(operation, to: batch, &writer) }
            if let (group, entry) = transaction.logEntry { set(entry, of: group, &writer) }
            putTouched(into: batch, &writer)
            add(writer.finish(), to: batch)
            batch.tokens.append(token)
            batch.nextObject = nextObject
            let limit = StoreLimits.largestTransaction(journal: superblock.journalLength)
            precondition(
                batch.recordBytes <= limit + StoreLimits.batchTarget(journal: superblock.journalLength),
                "a transaction logs \(batch.recordBytes) bytes, the limit is \(limit)")
            if batch.recordBytes >= StoreLimits.batchTarget(journal: superblock.journalLength) { closeBatch() }
            if batch.recordBytes + batch.besideBytes >= StoreLimits.eagerBatch { beginEarly(batch) }
        } catch {
            stop(error)
        }
    }

    /// Ends a turn of the owner's loop. Everything submitted since the last turn is written as one journal record, if
    /// the journal has space and not too many writes are in flight.
    public func endOfTurn() {
        guard stopReason == nil else { return }
        pump()
    }

    /// Takes what the device and the metadata store have finished, and continues with what that makes possible. Call
    /// this when the device's descriptor is readable, after reading the descriptor until it is empty.
    public func poll() {
        collect()
        if stopReason == nil { pump() }
    }

    /// Takes what the device has finished, but starts nothing. For an owner whose turn ends soon, and that notifies
    /// others first.
    public func collect() {
        guard stopReason == nil else { return }
        deviceCompletions.removeAll(keepingCapacity: true)
        // Takes all completions: the descriptor becomes readable again only with the next one.
        device.poll(&deviceCompletions)
        for completion in deviceCompletions where stopReason == nil { complete(completion) }
    }

    /// Gives `body` every completion since the last call, in order. `body` may call the store.
    public func drainCompletions(_ body: (Completion) -> Void) {
        while !completions.isEmpty {
            swap(&completions, &drained)
            for completion in drained { body(completion) }
            drained.removeAll(keepingCapacity: true)
        }
    }

    /// True when everything submitted is committed and no read is in flight.
    public var isIdle: Bool { journal.isIdle && reads.isEmpty }

    /// Requests a checkpoint of everything submitted so far, so that a restart has none of it to replay.
    /// `isCheckpointing` tells when it is done.
    public func requestCheckpoint() { checkpointWanted = journal.lastLSN }

    /// Requests that the commit point on the device cover everything submitted so far. If a damaged record is not
    /// covered, it looks like one that a crash has cut off: a start would silently go back to the state before it.
    /// Later records extend the commit point, so this request is for the last ones. `isMarked` tells when it is done.
    public func requestMark() { journal.requestMark() }

    /// True when the commit point on the device covers everything submitted.
    public var isMarked: Bool { journal.isMarked }

    /// Blocks whose content is in the journal, and not next to its neighbours, where a long read would find it. If
    /// there are many, they are written to their final location in seconds with few writes (`secondPassed`).
    public var blocksInJournal: Int { kept.count }

    /// True while a checkpoint is requested or in progress.
    public var isCheckpointing: Bool { isCheckpointWanted || checkpoint != .idle }

    // MARK: - Within

    func closeBatch() {
        guard let batch = journal.gathering else { return }
        logEpoch()
        journal.closeBatch()
        changes.noteClosed(batch)
        // However much waits to be written, the records of one generation must fit into the journal, so that it can be
        // checkpointed.
        if changes.youngRecordBytes >= superblock.journalLength / 2 { closeGeneration() }
    }

    /// Begins to write the current batch before the turn ends, if the device is not busy. The rest of the turn is
    /// computed in the meantime. It also avoids that all waiting callers get their answers at once, and then send their
    /// next requests at once.
    private func beginEarly(_ batch: Batch) {
        guard journal.mayBeginEarly(batch) else { return }
        closeBatch()
        guard seal(batch) else { return }
        submitToDevice()
    }

    func submitToDevice() {
        readsQueued = 0
        do throws(DeviceError) {
            try device.submit()
        } catch {
            stop(StoreError(.failed, "the device failed: \(error)"))
        }
    }

    /// Does whatever has become possible and submits it to the device once.
    func pump() {
        if journal.isBatchDue { closeBatch() }
        while stopReason == nil, let batch = journal.nextToWrite {
            guard seal(batch) else { break }
        }
        guard stopReason == nil else { return }
        // The order matters: if nothing that was read is needed any more, no completion would call this again.
        writeHome()
        advanceCheckpoint()
        bringHome()
        releaseFreed()
        punchHoles()
        growAhead()
        prepareJournal()
        guard stopReason == nil else { return }
        submitToDevice()
    }

    private func complete(_ completion: IOCompletion) {
        let tag = completion.tag
        let mayFail =
            switch tag.kind {
            // An unprepared part of the journal is only slower. If it cannot be written, the write of a record there
            // will fail.
            case .read, .grow, .recall, .prepare: true
            default: false
            }
        if completion.result < 0, !mayFail {
            let operation = tag.kind == .flush ? "flush" : "write"
            stop(StoreError(.failed, "a \(operation) failed: \(String(cString: strerror(-Int32(completion.result))))"))
            return
        }
        switch tag.kind {
        case .journal, .beside: completeBatchWrite(tag.number)
        case .home: completeHomeWrite()
        case .read: completeRead(tag.number, result: completion.result)
        case .flush: completeFlush()
        case .superblock: completeSuperblock()
        case .grow: completeGrowth(completion.result)
        case .prepare: journal.endPreparing()
        case .recall: completeRecall(Int(tag.number), completion.result)
        }
    }

    /// Stops permanently: after a failed write or flush nothing can be trusted, and a restart replays what is
    /// committed.
    func stop(_ reason: StoreError) {
        guard stopReason == nil else { return }
        stopReason = reason
        completions.append(.failed(reason))
        for read in reads.values.sorted(by: { $0.token < $1.token }) {
            completions.append(.read(read.token, .failure(reason)))
        }
        abandonedReads = Array(reads.values)
        reads = [:]
    }

    /// Reads in flight when the store stopped: the device may still write into their memory.
    var abandonedReads: [ReadOperation] = []
}

/// An object that has lost the newest content of some of its blocks.
public struct UnvouchedObject: Hashable, Sendable {
    /// The object.
    public var object: ObjectID
    /// Numbers of the blocks of 4 KiB in it, in order.
    public var blocks: [UInt64]
}

/// What the store has done since it was opened.
public struct StoreCounters: Hashable, Sendable {
    /// Journal records written, and their bytes.
    public var records: UInt64 = 0
    /// Bytes of those records.
    public var journalBytes: UInt64 = 0
    /// Writes of blocks to their final locations.
    public var homeWrites: UInt64 = 0
    /// Bytes of those writes.
    public var homeBytes: UInt64 = 0
    /// Bytes written directly to new units.
    public var besideBytes: UInt64 = 0
    /// Checkpoints completed.
    public var checkpoints: UInt64 = 0
    /// Checkpoints that were begun because there were few writes.
    public var quietCheckpoints: UInt64 = 0
    /// Times a batch had to wait for space in the journal, or for that space to be prepared.
    public var journalFull: UInt64 = 0
    /// Blocks read to merge a smaller write with them.
    public var mergeReads: UInt64 = 0
    /// Blocks that did not verify.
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
    /// Parts of units given to small objects.
    public var smallPlaces: UInt64 = 0
    /// Whole units that were overwritten in place because the store was full.
    public var overwrittenUnits: UInt64 = 0

    /// Blocks that a read found in the cache.
    public var cachedBlocks: UInt64 = 0

    /// Pieces of 1 MiB that were returned to the file system.
    public var holes: UInt64 = 0
    /// Pieces that the file system did not take back.
    public var holesRefused: UInt64 = 0

    /// All zero.
    public init() {}
}
