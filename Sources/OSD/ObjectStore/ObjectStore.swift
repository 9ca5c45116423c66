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
/// The write path: `load` brings what it needs into memory. `submit` applies the transaction to the objects in memory,
/// and collects the changed keys and the blocks in a `Batch`. `endOfTurn` writes the batch durably as one journal
/// record (group commit). A batch is committed, and the owner is notified, when its record, its data and all earlier
/// batches are complete. The blocks stay in the journal (`kept`) until the ring is about to overwrite them; then they
/// are written back to their final location. The keys (`changes`) wait for a checkpoint. It gives them to the metadata
/// store without using that store's log, flushes device and metadata store, and then moves the start of replay in the
/// superblock.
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
    /// of the objects. They were found at this startup, or at an earlier one whose owner did not clear the list. Reads
    /// of these blocks fail until they are overwritten completely. Everything else is as it was committed.
    public internal(set) var damagedObjects: [DamagedObject] = []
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
    /// The shared buffer for the keys of submitted transactions. It saves an allocation for each transaction.
    var keyWriter = KeyBatchWriter(capacity: StoreLimits.keyBufferBytes)

    // Changes that the metadata store or the final locations do not have yet.
    struct JournalledBlock {
        var lsn: UInt64
        var content: BlockReference
    }
    /// Journalled blocks in memory: all uncommitted ones, and the latest committed ones. Also direct writes to parts of
    /// units, until they are committed.
    var journalled = BlockTable<JournalledBlock>()
    /// The committed blocks in `journalled`, oldest first.
    var latest = Queue<(block: UInt64, lsn: UInt64)>()
    /// The journal locations of committed blocks that have not been written back yet.
    var kept = KeptBlocks()
    /// The blocks that are being written to their final location.
    var writeBack: WriteBack?
    /// How many more rounds of writeback may start in this quiet second.
    var idleWritebacks = 0
    /// A directly written unit. `index` is the position of its first block in `buffer`.
    struct UncommittedUnit {
        var buffer: BlockBuffer
        var index: Int
        /// The mask of the unit's blocks that hold data.
        var blocks: UInt16
    }
    /// Units that are submitted but not committed. A block in `journalled` is newer than the same block here.
    var uncommittedUnits: [UInt32: UncommittedUnit] = [:]
    /// Changes of keys that the metadata store does not have yet.
    var changes = KeyGenerations()

    var space: Space
    var filling = HoleFilling()

    var objects: ObjectCache
    /// The last value passed to `setCacheSize`.
    var cacheSize: Int?
    var loads = Loads()
    /// The unit map pages that the current transaction has changed, and the shared extents that are in no page yet.
    var changedPages: [UInt32] = []
    var changedSharedExtents: [UnitExtent] = []
    var conversion = FormatConversion()
    var coalescing = Coalescing()
    var resharing = Resharing()
    /// Whether the current transaction overwrites whole units in place.
    var isOverwritingUnits = false
    /// Empty between transactions.
    var directWrite = DirectWrite()

    var checkpoint = CheckpointPhase.idle
    /// The last LSN that a checkpoint was asked to cover.
    var requestedCheckpointLSN: UInt64 = 0
    var isCheckpointWanted: Bool { requestedCheckpointLSN >= superblock.position.lsn }
    /// The newest epoch that the owner knows, until a batch includes it.
    var unloggedEpoch: (epoch: Epoch, checksum: UInt32, level: FormatLevel)?
    /// The superblock being written.
    var superblockBuffer: BlockBuffer?

    var reads: [UInt64: ReadOperation] = [:]
    let cache: BlockCache?
    var nextRead: UInt64 = 0
    /// Reads that are queued but not submitted to the device.
    var readsQueued = 0
    /// Calls of `secondPassed` since the last read began.
    var secondsSinceRead = 2
    var deviceTracker = DeviceTracker()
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
        cache = BlockCache(bytes: options.dataCacheBytes)
        objects = ObjectCache(objects: options.cachedObjects, units: options.cachedUnits)
    }

    // MARK: - The owner's turn

    /// Applies `transaction` and gathers it for the next journal write. Its completion carries `token`. What it changed
    /// is visible to every read from now on.
    ///
    /// The caller must have asked `hasSpace`. The store stops if a transaction finds no space, if no record can hold
    /// it, or if it changes a part of something that the device cannot read at the moment. Nothing of the transaction
    /// is logged or changed then. The owner leaves the cluster with that reason, and a restart finds everything that
    /// was committed.
    public func submit(_ transaction: Transaction, token: UInt64) {
        submit(token: token) { () throws(StoreError) in
            isOverwritingUnits = overwritesUnits(transaction)
            try checkSpace(for: transaction)
            try reserveRecordSpace(for: transaction)
            let batch = journal.openBatch(nextObject: nextObject)
            let isLogged = transaction.logEntry != nil
            for operation in transaction.operations { try apply(operation, isLogged: isLogged, to: batch, &keyWriter) }
            if let (group, entry) = transaction.logEntry { set(entry, of: group, &keyWriter) }
            return batch
        }
    }

    /// `body` applies the changes, and returns the batch that has them.
    @inline(__always)
    func submit(token: UInt64, _ body: () throws(StoreError) -> Batch) {
        guard stopReason == nil else { return }
        do throws(StoreError) {
            let batch = try body()
            if !directWrite.isEmpty { beginDirectWrite(batch) }
            putChangedRecords(into: batch, &keyWriter)
            add(keyWriter.take(), to: batch)
            if keyWriter.bytesTaken > StoreLimits.keyBufferBytes - StoreLimits.blockSize {
                keyWriter = KeyBatchWriter(capacity: StoreLimits.keyBufferBytes)
            }
            batch.tokens.append(token)
            batch.nextObject = nextObject
            let limit = StoreLimits.largestTransaction(journal: superblock.journalLength)
            precondition(
                batch.recordBytes <= limit + StoreLimits.batchTarget(journal: superblock.journalLength),
                "a transaction logs \(batch.recordBytes) bytes, the limit is \(limit)")
            closeBatchIfFull()
            if batch.recordBytes + batch.directBytes >= StoreLimits.earlyWriteBatchBytes { beginEarlyWrite(batch) }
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

    /// Collects the completions of the device and the metadata store, and starts the work that they unblock. Call this
    /// when the device's descriptor is readable, after draining the descriptor.
    public func poll() {
        collect()
        if stopReason == nil { pump() }
    }

    /// Collects the device's completions, but starts no new work. For an owner that notifies others first, and ends its
    /// turn soon.
    public func collect() {
        guard stopReason == nil else { return }
        deviceCompletions.removeAll(keepingCapacity: true)
        // Takes all completions: the descriptor becomes readable again only with the next one.
        device.poll(&deviceCompletions)
        for completion in deviceCompletions where stopReason == nil { complete(completion) }
        collectLookups()
    }

    /// Gives `body` every completion since the last call, in order. `body` may call the store.
    public func drainCompletions(_ body: (Completion) -> Void) {
        while !completions.isEmpty {
            swap(&completions, &drained)
            for completion in drained { body(completion) }
            drained.removeAll(keepingCapacity: true)
        }
        loads.releaseFinished()
    }

    /// True when everything submitted is committed and no read is in flight.
    public var isIdle: Bool { journal.isIdle && reads.isEmpty && loads.isIdle }

    /// Requests a checkpoint of everything submitted so far, so that a restart has none of it to replay.
    /// `isCheckpointing` tells when it is done.
    public func requestCheckpoint() { requestedCheckpointLSN = journal.lastLSN }

    /// Requests that the commit point on the device cover everything submitted so far. If a damaged record is not
    /// covered, it looks like one that a crash has cut off: replay would silently roll back to the state before it.
    /// Later records extend the commit point, so this request is for the last ones. `isMarked` tells when it is done.
    public func requestCommitPoint() { journal.requestCommitPoint() }

    /// True when the commit point on the device covers everything submitted.
    public var isMarked: Bool { journal.isCommitPointCurrent }

    /// The number of blocks whose content is in the journal, away from their neighbours, which slows long reads. If
    /// there are many, they are written back in quiet seconds (`secondPassed`).
    public var blocksInJournal: Int { kept.count }

    /// True while a checkpoint is requested or in progress.
    public var isCheckpointing: Bool { isCheckpointWanted || checkpoint != .idle }

    // MARK: - Internals

    func closeBatch() {
        guard let batch = journal.gathering else { return }
        logEpoch()
        journal.closeBatch()
        changes.noteClosed(batch)
        // However much waits to be written, the records of one generation must fit into the journal, so that it can be
        // checkpointed.
        if changes.activeRecordBytes >= superblock.journalLength / 2 { closeGeneration() }
    }

    @inline(__always)
    func closeBatchIfFull() {
        guard let batch = journal.gathering else { return }
        if batch.recordBytes >= StoreLimits.batchTarget(journal: superblock.journalLength) { closeBatch() }
    }

    /// Begins to write the current batch before the turn ends, if the device is not busy. The rest of the turn is
    /// computed in the meantime. This also keeps callers from falling into lockstep, with all replies and all new
    /// requests arriving together.
    private func beginEarlyWrite(_ batch: Batch) {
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

    /// Advances all pending work, and submits it to the device in one call.
    func pump() {
        convert()
        advanceCoalescing()
        advanceResharing()
        // A transaction that has failed half-way must not be written.
        guard stopReason == nil else { return }
        if journal.isBatchDue { closeBatch() }
        while stopReason == nil, let batch = journal.nextToWrite {
            guard seal(batch) else { break }
        }
        guard stopReason == nil else { return }
        // The order matters: if none of the blocks that were read is still needed, no completion would trigger another
        // call.
        continueWriteback()
        advanceCheckpoint()
        startWriteback()
        releaseFreed()
        punchHoles()
        growAhead()
        prepareJournal()
        objects.trim()
        guard stopReason == nil else { return }
        if loads.hasLookups { keys.submitLookups() }
        submitToDevice()
    }

    private func complete(_ completion: IOCompletion) {
        let tag = completion.tag
        let mayFail =
            switch tag.kind {
            // An unprepared part of the journal is only slower. If it cannot be written, the write of a record there
            // will fail.
            case .read, .load, .grow, .recall, .prepare, .punch, .fill: true
            default: false
            }
        if completion.result < 0, !mayFail {
            let operation = tag.kind == .flush || tag.kind == .fillFlush ? "flush" : "write"
            stop(StoreError(.failed, "a \(operation) failed: \(String(cString: strerror(-Int32(completion.result))))"))
            return
        }
        switch tag.kind {
        case .journal, .beside: completeBatchWrite(tag.number)
        case .home: completeWritebackWrite()
        case .read: completeRead(tag.number, result: completion.result)
        case .load: completeBlockRead(tag.number)
        case .flush: completeFlush()
        case .superblock: completeSuperblock()
        case .grow: completeGrowth(completion.result)
        case .punch: completePunch(of: UInt32(tag.number), completion.result)
        case .fill, .fillFlush: completeFill(tag, completion.result)
        case .prepare: journal.endPreparing()
        case .recall: completeWritebackRead(Int(tag.number), completion.result)
        }
    }

    /// Stops permanently: after a failed write or flush nothing can be trusted, and a restart replays what is
    /// committed.
    func stop(_ reason: StoreError) {
        guard stopReason == nil else { return }
        stopReason = reason
        completions.append(.failed(reason))
        let loading = loads.waiting.compactMap { if case .read(let read) = $0.purpose { read.token } else { nil } }
        for token in (reads.values.map(\.token) + Set(loading)).sorted() {
            completions.append(.read(token, .failure(reason)))
        }
        abandonedReads = Array(reads.values)
        reads = [:]
    }

    /// Reads in flight when the store stopped: the device may still write into their memory.
    var abandonedReads: [ReadOperation] = []
}

/// An object that has lost the newest content of some of its blocks.
public struct DamagedObject: Hashable, Sendable {
    public var object: ObjectID
    /// Numbers of the blocks of 4 KiB in it, in order.
    public var blocks: [UInt64]
}
