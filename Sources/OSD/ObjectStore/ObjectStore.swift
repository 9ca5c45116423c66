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
/// batches are complete. The blocks stay in the journal (`Writeback`) until the ring is about to overwrite them; then
/// they are written back to their final location. The keys (`MetadataView`) wait for a checkpoint. It gives them to the
/// metadata store without using that store's log, flushes device and metadata store, and then moves the start of replay
/// in the superblock.
///
/// Invariants:
/// - `recent` contains all data that is submitted but not committed, and `writeback` exactly what is committed but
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
    public private(set) var stopReason: StoreError?

    /// Blocks that could not be restored because the journal was damaged or the block file was truncated, in the order
    /// of the objects. They were found at this startup, or at an earlier one whose owner did not clear the list. Reads
    /// of these blocks fail until they are overwritten completely. Everything else is as it was committed.
    public var damagedObjects: [DamagedObject] { damage.objects }

    /// The components refer to the device as `unowned`. So it is closed first, which ends its I/O before any buffer is
    /// freed.
    let device: Device
    let keys: Keys
    let options: StoreOptions
    let geometry: StoreGeometry
    let buffers = BufferPool()

    // The components. Each uses only those listed before it, and none calls the store.
    let metadata: MetadataView<Keys>
    let recent: RecentBlocks
    let writeback: Writeback<Device>
    let allocator: ExtentAllocator<Device, Keys>
    let workingSet: WorkingSet<Device, Keys>
    let ledger = SpaceLedger()
    let counter: SpaceCounter<Device, Keys>
    let index: ImageIndex<Keys>
    let keyEditor: KeyEditor<Device, Keys>
    let bounds: RecordBounds<Device, Keys>
    let reader: DataReader<Device>
    let coalescing: CoalescingPlanner<Device, Keys>
    let deduplicator: SnapshotDeduplicator<Device, Keys>
    let estimator: SpaceEstimator<Device, Keys>
    let rewriter: Rewriter<Device, Keys>
    let throttle: WriteThrottle<Device, Keys>
    let recoveryCompressor: RecoveryCompressor<Device>
    var journal: Journal
    var deviceTracker = DeviceTracker()
    var readProbe = ReadProbe()
    private var damage = DamageReport()

    /// The number that the next new object gets.
    var nextObject: UInt64
    /// The shared buffer for the keys of submitted transactions. It saves an allocation for each transaction.
    var keyWriter = KeyBatchWriter(capacity: StoreLimits.keyBufferBytes)
    /// Whether the current transaction overwrites whole units in place.
    var isOverwritingUnits = false
    /// The indices of the units whose blocks the current transaction packs at once.
    var looseUnits: Set<Int> = []
    /// Empty between transactions.
    var directWrite = DirectWrite()

    var superblock: Superblock
    /// The superblock being written.
    var superblockBuffer: BlockBuffer?
    var checkpoint = CheckpointPhase.idle
    /// The last LSN that a checkpoint was asked to cover.
    var requestedCheckpointLSN: UInt64 = 0
    var isCheckpointWanted: Bool { requestedCheckpointLSN >= superblock.position.lsn }
    /// The newest epoch that the owner knows, until a batch includes it.
    var unloggedEpoch: (epoch: Epoch, checksum: UInt32, level: FormatLevel)?
    /// Calls of `secondPassed` since the last read began.
    var secondsSinceRead = 2

    var completions: [Completion] = []
    private var drained: [Completion] = []
    private var deviceCompletions: [IOCompletion] = []
    /// The counters that belong to no component.
    var ownCounters: StoreCounters

    /// Builds the store from the result of a completed replay.
    init(device: Device, keys: Keys, options: StoreOptions, superblock: Superblock, replay: Replay<Device, Keys>) {
        self.device = device
        self.keys = keys
        self.options = options
        self.superblock = superblock
        geometry = StoreGeometry(superblock)
        journal = Journal(superblock, batchesInFlight: options.batchesInFlight)
        nextObject = superblock.nextObject
        ownCounters = replay.counters

        let cache = BlockCache(bytes: options.dataCacheBytes)
        metadata = MetadataView(keys: keys)
        recent = RecentBlocks(geometry: geometry, buffers: buffers, committedLimit: options.blocksInMemory)
        writeback = Writeback(device: device, geometry: geometry, buffers: buffers, deferred: replay.deferred)
        allocator = ExtentAllocator(
            device: device, keys: keys, geometry: geometry, metadata: metadata,
            space: Space(superblock, growth: options.growth), conversion: replay.conversion)
        workingSet = WorkingSet(
            device: device, keys: keys, geometry: geometry, buffers: buffers, cache: cache, recent: recent,
            writeback: writeback, metadata: metadata, allocator: allocator, options: options)
        counter = SpaceCounter(
            ledger: ledger, metadata: metadata, allocator: allocator, workingSet: workingSet, options: options)
        index = ImageIndex(metadata: metadata, ledger: ledger)
        keyEditor = KeyEditor(geometry: geometry, metadata: metadata, workingSet: workingSet, ledger: ledger)
        bounds = RecordBounds(geometry: geometry, metadata: metadata, workingSet: workingSet)
        reader = DataReader(
            device: device, geometry: geometry, buffers: buffers, cache: cache, recent: recent, writeback: writeback)
        coalescing = CoalescingPlanner(
            geometry: geometry, metadata: metadata, allocator: allocator, workingSet: workingSet)
        deduplicator = SnapshotDeduplicator(geometry: geometry, buffers: buffers, workingSet: workingSet)
        estimator = SpaceEstimator(allocator: allocator, workingSet: workingSet)
        rewriter = Rewriter(
            device: device, geometry: geometry, metadata: metadata, allocator: allocator, workingSet: workingSet,
            ledger: ledger, options: options)
        throttle = WriteThrottle(allocator: allocator, estimator: estimator, rewriter: rewriter)
        recoveryCompressor = RecoveryCompressor(device: device)
    }

    /// Completes `open`: finds the units in use, the holes and the damaged objects.
    func loadSpaceAndDamage() throws(StoreError) {
        try allocator.loadExtents()
        // The journal may still hold blocks of extents that replay has freed.
        writeback.discard { !allocator.isInUse(block: $0) }
        try allocator.loadHoles()
        try counter.loadLedger()
        try rewriter.loadPools()
        damage = try DamageReport(device: device, geometry: geometry, metadata: metadata) { writeback.location(of: $0) }
    }

    /// Clears the list of damaged objects, after the owner has submitted transactions that record it. Until then, every
    /// open reports the list, because the first one may have been only a store check, or may have ended early.
    public func clearDamagedObjects() {
        guard !damage.lossKeys.isEmpty else { return }
        logKeyChanges { _, writer in
            for key in damage.lossKeys { writer.remove(key) }
        }
        damage = DamageReport()
    }

    /// Counters of rare paths and of bytes, for tests and measurement.
    public var counters: StoreCounters {
        var all = ownCounters
        metadata.addCounters(to: &all)
        writeback.addCounters(to: &all)
        allocator.addCounters(to: &all)
        workingSet.addCounters(to: &all)
        reader.addCounters(to: &all)
        rewriter.addCounters(to: &all)
        all.delayedWrites = throttle.delayedWrites
        return all
    }

    // MARK: - Event loop interface

    /// Applies `transaction` and gathers it for the next journal write. Its completion carries `token`. What it changed
    /// is visible to every read from now on.
    ///
    /// The caller must have asked `hasSpace`. The store stops if a transaction finds no space, if no record can hold
    /// it, or if it changes a part of something that the device cannot read at the moment. Nothing of the transaction
    /// is logged or changed then. The owner leaves the cluster with that reason, and a restart finds everything that
    /// was committed.
    public func submit(_ transaction: Transaction, token: UInt64) {
        submit(token: token) { () throws(StoreError) in
            isOverwritingUnits = shouldOverwriteUnitsInPlace(transaction)
            try requireSpace(for: transaction)
            // A large transaction gets a record of its own.
            let bytes = try bounds.loggedBytes(of: transaction, overwritingUnits: isOverwritingUnits)
            let limit = StoreLimits.largestTransaction(journal: superblock.journalLength)
            if let batch = journal.currentBatch, batch.recordBytes + bytes > limit { closeBatch() }
            let batch = journal.currentOrNewBatch(nextObject: nextObject)
            let isLogged = transaction.logEntry != nil
            recoveryCompressor.selectUnits(of: transaction.operations)
            if transaction.isCold, allocator.hasFormat8 { looseUnits = transaction.sparseUnits }
            for operation in transaction.operations {
                try apply(operation, isLogged: isLogged, to: batch, &keyWriter)
                counter.chargeExtents(to: operation.object)
            }
            looseUnits = []
            if let (pg, entry) = transaction.logEntry { keyEditor.setPGKey(entry, of: pg, &keyWriter) }
            return batch
        }
    }

    /// `body` applies the changes, and returns the batch that has them.
    @inline(__always)
    func submit(token: UInt64, _ body: () throws(StoreError) -> Batch) {
        guard stopReason == nil else { return }
        do throws(StoreError) {
            let batch = try body()
            throttle.recordSubmission()
            putChangedRecords(&keyWriter)
            metadata.append(keyWriter.take(), to: batch)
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
        advancePendingWork()
    }

    /// Collects the completions of the device and the metadata store, and starts the work that they unblock. Call this
    /// when the device's descriptor is readable, after draining the descriptor.
    public func poll() {
        collect()
        if stopReason == nil { advancePendingWork() }
    }

    /// Collects the device's completions, but starts no new work. For an owner that notifies others first, and ends its
    /// turn soon.
    public func collect() {
        guard stopReason == nil else { return }
        deviceCompletions.removeAll(keepingCapacity: true)
        // Takes all completions: the descriptor becomes readable again only with the next one.
        device.poll(&deviceCompletions)
        for completion in deviceCompletions where stopReason == nil { handleDeviceCompletion(completion) }
        collectLookups()
    }

    /// Gives `body` every completion since the last call, in order. `body` may call the store.
    public func drainCompletions(_ body: (Completion) -> Void) {
        while !completions.isEmpty {
            swap(&completions, &drained)
            for completion in drained { body(completion) }
            drained.removeAll(keepingCapacity: true)
        }
        workingSet.releaseFinished()
    }

    /// True when everything submitted is committed and no read, load or compression is in progress.
    public var isIdle: Bool {
        journal.isIdle && reader.isIdle && workingSet.loads.isIdle && !rewriter.isCompressing && throttle.isIdle
            && recoveryCompressor.isIdle
    }

    /// Requests a checkpoint of everything submitted so far, so that a restart has none of it to replay.
    /// `isCheckpointing` tells when it is done.
    public func requestCheckpoint() { requestedCheckpointLSN = journal.lastLSN }

    /// Requests that the commit point on the device cover everything submitted so far. If a damaged record is not
    /// covered, it looks like a torn write: replay would silently roll back to the state before it.
    /// Later records extend the commit point, so this request is for the last ones. `isMarked` tells when it is done.
    public func requestCommitPoint() { journal.requestCommitPoint() }

    /// True when the commit point on the device covers everything submitted.
    public var isMarked: Bool { journal.isCommitPointCurrent }

    /// The number of blocks whose content is in the journal, away from their neighbours, which slows long reads. If
    /// there are many, they are written back in quiet seconds (`secondPassed`).
    public var blocksInJournal: Int { writeback.deferred.count }

    /// True while a checkpoint is requested or in progress.
    public var isCheckpointing: Bool { isCheckpointWanted || checkpoint != .idle }

    /// To be called about once a second. Refreshes the file system's free space, because a full store gets no writes
    /// that would do so. In a second with few writes, it also advances the commit point, starts checkpoints,
    /// writeback and journal preparation, and returns free space to the file system.
    public func secondPassed() {
        let isQuiet = journal.secondPassed(directBytes: ownCounters.directBytes, superblock)
        secondsSinceRead += 1
        rewriter.secondPassed()
        throttle.secondPassed()
        buffers.secondPassed()
        recoveryCompressor.secondPassed()
        logEpoch()
        if isQuiet {
            requestCommitPoint()
            if rewriter.takeFinishedWork() { compactKeys() }
            checkpointWhenIdle()
        }
        writeback.secondPassed(isQuiet: isQuiet)
        allocator.refreshGrowthLimit()
        allocator.retryFailedGrowth()
        if isQuiet || allocator.space.isMetadataShort { returnFreeSpace() }
    }

    // MARK: - Internals

    /// Changes keys in an internal transaction.
    func logKeyChanges<Failure: Error>(_ body: (Batch, inout KeyBatchWriter) throws(Failure) -> Void) throws(Failure) {
        let batch = journal.currentOrNewBatch(nextObject: nextObject)
        var writer = KeyBatchWriter(capacity: 256)
        try body(batch, &writer)
        metadata.append(writer.finish(), to: batch)
        batch.nextObject = nextObject
    }

    func closeBatch() {
        guard let batch = journal.currentBatch else { return }
        logEpoch()
        journal.closeBatch()
        metadata.recordClosedBatch(batch)
        // Limit the generation's size: all of its records must fit into the journal before it can be checkpointed.
        if metadata.changes.activeRecordBytes >= superblock.journalLength / 2 { closeGeneration() }
    }

    @inline(__always)
    func closeBatchIfFull() {
        guard let batch = journal.currentBatch else { return }
        if batch.recordBytes >= StoreLimits.batchTarget(journal: superblock.journalLength) { closeBatch() }
    }

    /// Begins to write the current batch before the turn ends, if the device is not busy. The rest of the turn is
    /// computed in the meantime. This also keeps callers from falling into lockstep, with all replies and all new
    /// requests arriving together.
    private func beginEarlyWrite(_ batch: Batch) {
        guard journal.mayBeginEarly(batch) else { return }
        closeBatch()
        guard trySealAndWrite(batch) else { return }
        submitToDevice()
    }

    func submitToDevice() {
        reader.resetQueuedReadCount()
        do throws(DeviceError) {
            try device.submit()
        } catch {
            stop(StoreError(.failed, "the device failed: \(error)"))
        }
    }

    /// Advances all pending work, and submits it to the device in one call.
    func advancePendingWork() {
        advanceConversion()
        advanceCoalescing()
        advanceDeduplication()
        if counter.isCounting { advanceCounting() }
        if rewriter.isActive { advanceRewriting() }
        // A transaction that has failed half-way must not be written.
        guard stopReason == nil else { return }
        if journal.isBatchDue { closeBatch() }
        while stopReason == nil, let batch = journal.nextToWrite {
            guard trySealAndWrite(batch) else { break }
        }
        guard stopReason == nil else { return }
        // Continue the writeback first: its round may end without any write, and then no completion would start the
        // checkpoint or the next round.
        writeback.continueRound(head: journal.head.offset, secondsSinceRead: secondsSinceRead)
        advanceCheckpoint()
        writeback.startRound(before: writebackLimit, head: journal.head.offset)
        releaseFreed()
        if !throttle.isIdle { throttle.release(committedLSN: journal.committedLSN, into: &completions) }
        punchHoles()
        allocator.preallocateIfDue()
        zeroNextJournalPiece()
        workingSet.trimCache()
        guard stopReason == nil else { return }
        if workingSet.loads.hasLookups { keys.submitLookups() }
        submitToDevice()
    }

    private func handleDeviceCompletion(_ completion: IOCompletion) {
        let tag = completion.tag
        let mayFail =
            switch tag.kind {
            // An unprepared part of the journal is only slower. If it cannot be written, the write of a record there
            // will fail.
            case .read, .load, .grow, .writebackRead, .prepare, .punch, .fill, .probe: true
            default: false
            }
        if completion.result < 0, !mayFail {
            let operation = tag.kind == .flush || tag.kind == .fillFlush ? "flush" : "write"
            stop(StoreError(.failed, "a \(operation) failed: \(String(cString: strerror(-Int32(completion.result))))"))
            return
        }
        switch tag.kind {
        case .journal, .direct: completeBatchWrite(tag.number)
        case .writeback: writeback.completeWrite()
        case .read: completeRead(tag.number, result: completion.result)
        case .load: completeBlockRead(tag.number)
        case .flush: completeFlush()
        case .superblock: completeSuperblockWrite()
        case .grow: allocator.completeGrowth(completion.result)
        case .punch: allocator.completePunch(of: UInt32(tag.number), completion.result)
        case .fill, .fillFlush: removeKeys(ofHoles: allocator.completeFill(tag, completion.result))
        case .prepare: journal.endZeroFill()
        case .probe: readProbe.complete()
        case .rewrite: rewriter.completeCompression()
        case .recovery: completions.append(.loaded(recoveryCompressor.complete(tag.number)))
        case .writebackRead:
            do throws(StoreError) {
                try writeback.completeRead(Int(tag.number), completion.result)
            } catch {
                stop(error)
            }
        }
    }

    /// Stops permanently: after a failed write or flush nothing can be trusted, and a restart replays what is
    /// committed.
    func stop(_ reason: StoreError) {
        guard stopReason == nil else { return }
        stopReason = reason
        completions.append(.failed(reason))
        let loading = workingSet.loads.waiting.compactMap {
            if case .read(let read) = $0.purpose { read.token } else { nil }
        }
        for token in (reader.abandonAll() + Set(loading)).sorted() {
            completions.append(.read(token, .failure(reason)))
        }
    }
}
