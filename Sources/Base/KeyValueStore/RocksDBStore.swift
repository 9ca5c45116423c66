import CRocksDB
import Glibc
import Synchronization
import Wire

/// The ordered store on RocksDB, in a directory of its own.
///
/// It has one column family, so that a flush is atomic by itself: after a crash, the unlogged commits survive in order,
/// up to some point.
public final class RocksDBStore: KeyValueStore {
    public struct Options: Sendable {
        /// Bytes of unflushed changes held in memory before RocksDB flushes by itself.
        public var writeBuffer = 64 << 20
        /// The size of the block cache in bytes.
        public var blockCache = 32 << 20
        /// Skips all syncs. Only for tests that must lose data.
        public var unsafeNoFlush = false
        /// How many compactions run at once, and how many lookups wait for the disk at once.
        package private(set) var compactions = 1
        package private(set) var lookups = 8
        package private(set) var openFiles = 512

        public init() {}

        /// The options for the metadata of a disk. A table of 64 MiB describes at least 8 GiB of data, and keeps about
        /// 1.5 MiB in memory while it is open.
        package init(diskBytes: UInt64, on host: HostResources) {
            compactions = min(host.count(perCores: 8, in: 1...3), 1 + Int(diskBytes >> 41))
            lookups = host.count(perCores: 1, in: lookups...32)
            let tables = min(Int(diskBytes >> 33), host.openFiles / 16)
            openFiles = host.count(perBytes: 96 << 20, in: openFiles...max(openFiles, tables))
        }

        /// The most bytes that the compactions in progress write.
        var compactionBytes: Int { compactions * RocksDBStore.maxCompactionBytes }
    }

    private let options: Options
    private let ballast: Ballast
    private let handle: OpaquePointer
    private let settings: OpaquePointer
    private let reader: RocksDBReader
    private let lookups: WorkerThreads<(KeyLookup, tag: UInt64), (tag: UInt64, Result<KeyLookup.Found, KeyValueError>)>
    /// A duplicate of the owner's eventfd. Threads may outlive the original, and must not write to a file that has
    /// reused its descriptor number.
    private let wakeDescriptor: Int32?
    private let syncWriteOptions = rocksdb_writeoptions_create()
    private let noWALWriteOptions = rocksdb_writeoptions_create()
    private let flushOptions = rocksdb_flushoptions_create()
    private let batch = WriteBatch()
    private let cache: OpaquePointer?
    private let flusher: Flusher
    private let tables: TableWriter
    private let failed: WriteFailureGuard
    /// Bytes written since the last flush.
    private var unflushed = 0
    private var isCompactionWanted = false

    /// Opens the store in `directory`; with `create` it is created. `wakeDescriptor` is an eventfd that is written to
    /// when a lookup, or a flush of `beginFlush`, ends.
    public init(directory: String, create: Bool, options: Options = Options(), wakeDescriptor: Int32? = nil)
        throws(KeyValueError)
    {
        // RocksDB would create the directory, and files in it, before it reports that there is no store.
        if !create, access(directory + "/CURRENT", F_OK) != 0 {
            throw KeyValueError("cannot open the metadata store \(directory): \(String(cString: strerror(errno)))")
        }
        let cache = rocksdb_cache_create_lru(options.blockCache)
        let ballast = Ballast(directory: directory)
        let settings: OpaquePointer, opened: OpaquePointer
        do throws(KeyValueError) {
            settings = try Self.makeRocksDBOptions(options, create: create, cache: cache)
            do throws(KeyValueError) {
                try ballast.require(0)
                opened = try Self.open(directory, settings)
            } catch {
                rocksdb_options_destroy(settings)
                throw error
            }
        } catch {
            rocksdb_cache_destroy(cache)
            throw error
        }
        BackgroundThreads.addStore(compactions: options.compactions)
        self.options = options
        self.ballast = ballast
        self.settings = settings
        handle = opened
        self.cache = cache
        let wakeDescriptor = wakeDescriptor.map { fcntl($0, F_DUPFD_CLOEXEC, 0) }
        self.wakeDescriptor = wakeDescriptor
        let reader = RocksDBReader(opened)
        self.reader = reader
        lookups = WorkerThreads(limit: options.lookups, eventDescriptor: wakeDescriptor) { lookup, tag in
            (tag, Result { () throws(KeyValueError) in try reader.find(lookup) })
        }
        rocksdb_writeoptions_set_sync(syncWriteOptions, options.unsafeNoFlush ? 0 : 1)
        rocksdb_writeoptions_disable_WAL(noWALWriteOptions, 1)
        rocksdb_flushoptions_set_wait(flushOptions, 1)
        tables = TableWriter(handle: opened, options: settings, directory: directory)
        failed = WriteFailureGuard(handle: opened)
        flusher = Flusher(
            handle: opened, tables: tables, failed: failed, writeOptions: noWALWriteOptions, flushOptions: flushOptions,
            ballast: ballast, compactionBytes: options.compactionBytes, wakeDescriptor: wakeDescriptor)
        flusher.updateAutoCompaction()
    }

    /// Builds RocksDB's options for a store. The caller destroys them.
    private static func makeRocksDBOptions(_ options: Options, create: Bool, cache: OpaquePointer?)
        throws(KeyValueError)
        -> OpaquePointer
    {
        let base = rocksdb_options_create()
        defer { rocksdb_options_destroy(base) }
        rocksdb_options_set_create_if_missing(base, create ? 1 : 0)
        rocksdb_options_set_error_if_exists(base, create ? 1 : 0)
        rocksdb_options_set_write_buffer_size(base, options.writeBuffer)
        rocksdb_options_set_max_write_buffer_number(base, 3)
        rocksdb_options_set_max_background_jobs(base, Int32(1 + options.compactions))
        rocksdb_options_set_max_open_files(base, Int32(options.openFiles))
        // The data is names and checksums: compressing them costs more time than it saves.
        rocksdb_options_set_compression(base, Int32(rocksdb_no_compression))
        // Each checkpoint adds a table, and a compaction rewrites all keys. So compactions are less frequent, and a
        // read looks into a few more Bloom filters.
        rocksdb_options_set_level0_file_num_compaction_trigger(base, 8)
        // RocksDB would write its info log at any time, even to a full file system, which would end the process. At
        // this level it logs only the options, when the store is opened. Errors are still returned by the calls.
        rocksdb_options_set_info_log_level(base, 4)
        rocksdb_options_set_keep_log_file_num(base, 1)
        rocksdb_options_set_bytes_per_sync(base, 1 << 20)
        rocksdb_options_set_level_compaction_dynamic_level_bytes(base, 1)
        rocksdb_options_set_max_compaction_bytes(base, UInt64(maxCompactionBytes))
        // Automatic compaction is enabled later, once there is known to be space for it.
        rocksdb_options_set_disable_auto_compactions(base, 1)
        rocksdb_options_set_manifest_preallocation_size(base, 64 << 10)
        rocksdb_options_set_use_fsync(base, 0)
        let table = rocksdb_block_based_options_create()
        defer { rocksdb_block_based_options_destroy(table) }
        rocksdb_block_based_options_set_block_cache(table, cache)
        // The newest format that all releases in use can read: a disk may move to a host with an older one.
        rocksdb_block_based_options_set_format_version(table, 5)
        rocksdb_block_based_options_set_filter_policy(table, rocksdb_filterpolicy_create_bloom(10))
        rocksdb_options_set_block_based_table_factory(base, table)
        guard let all = rocksdb_options_create() else { throw KeyValueError("metadata store: no memory") }
        // Do not preallocate: other writes may need the space. Do not flush on close either: a crash could lose the
        // same data.
        var message: UnsafeMutablePointer<CChar>?
        rocksdb_get_options_from_string(base, "allow_fallocate=false;avoid_flush_during_shutdown=true", all, &message)
        if let message {
            rocksdb_options_destroy(all)
            throw error("metadata store: options", message)
        }
        return all
    }

    private static func open(_ directory: String, _ settings: OpaquePointer) throws(KeyValueError) -> OpaquePointer {
        var message: UnsafeMutablePointer<CChar>?
        let opened = rocksdb_open(settings, directory, &message)
        if let message { throw error("cannot open the metadata store \(directory)", message) }
        guard let opened else { throw KeyValueError("cannot open the metadata store \(directory)") }
        return opened
    }

    deinit {
        flusher.join()
        lookups.end()
        if let wakeDescriptor { close(wakeDescriptor) }
        BackgroundThreads.removeStore(compactions: options.compactions)
        rocksdb_writeoptions_destroy(syncWriteOptions)
        rocksdb_writeoptions_destroy(noWALWriteOptions)
        rocksdb_close(handle)
        rocksdb_options_destroy(settings)
        rocksdb_flushoptions_destroy(flushOptions)
        if let cache { rocksdb_cache_destroy(cache) }
    }

    /// Removes the store in `directory`, if there is one.
    public static func destroy(directory: String) throws(KeyValueError) {
        unlink(directory + "/ballast")
        unlink(directory + "/" + TableWriter.file)
        let settings = rocksdb_options_create()
        defer { rocksdb_options_destroy(settings) }
        var message: UnsafeMutablePointer<CChar>?
        rocksdb_destroy_db(settings, directory, &message)
        if let message { throw error("cannot remove the metadata store \(directory)", message) }
    }

    static func error(_ context: String, _ message: UnsafeMutablePointer<CChar>) -> KeyValueError {
        defer { rocksdb_free(message) }
        return KeyValueError("\(context): \(String(cString: message))")
    }

    /// The value that `key` would have if the store in `directory` were opened. No process may have it open. This call
    /// leaves the store unchanged, whereas opening it truncates its log at the first unreadable record, as after a
    /// crash.
    public static func value(_ key: Bytes, inClosed directory: String) throws(KeyValueError) -> Bytes? {
        let settings = try Self.makeRocksDBOptions(Options(), create: false, cache: nil)
        defer { rocksdb_options_destroy(settings) }
        var message: UnsafeMutablePointer<CChar>?
        let opened = rocksdb_open_for_read_only(settings, directory, 0, &message)
        if let message { throw error("cannot read the metadata store \(directory)", message) }
        guard let opened else { throw KeyValueError("cannot read the metadata store \(directory)") }
        defer { rocksdb_close(opened) }
        return try RocksDBReader(opened).value(key)
    }

    /// Looks the key up; may read from the disk.
    public func value(_ key: Bytes) throws(KeyValueError) -> Bytes? { try reader.value(key) }

    /// Walks an iterator over the range.
    public func scan(from lower: Bytes, to upper: Bytes, _ body: (Bytes, Bytes) -> Bool) throws(KeyValueError) {
        try reader.scan(from: lower, to: upper, body)
    }

    /// Iterates over the range with an iterator that ignores range deletions.
    public func scanRemovedSingly(
        from lower: Bytes, to upper: Bytes, _ body: (Bytes, Bytes) -> Bool
    ) throws(KeyValueError) { try reader.scanRemovedSingly(from: lower, to: upper, body) }

    /// Answers from the block cache, or leaves the lookup to another thread.
    public func beginLookup(_ lookup: KeyLookup, tag: UInt64) -> KeyLookup.Found? {
        if let found = reader.findInMemory(lookup) { return found }
        lookups.queue((lookup, tag))
        return nil
    }

    /// Wakes the lookup threads.
    public func submitLookups() { lookups.submit() }

    /// Collects the results of the lookup threads.
    public func pollLookups(_ body: (UInt64, Result<KeyLookup.Found, KeyValueError>) -> Void) {
        lookups.reap { body($0.tag, $0.1) }
    }

    /// Resizes the block cache.
    public func setCacheSize(_ bytes: Int) { rocksdb_cache_set_capacity(cache, bytes) }

    /// Writes one RocksDB write batch. `.atFlush` skips the write-ahead log; if such a batch is large and sorted, with
    /// its range deletions first, it is ingested as an SST file. Once a write or flush has failed, all later ones fail
    /// with the same reason.
    public func write(_ batches: [KeyBatch], _ durability: Durability) throws(KeyValueError) {
        try failed.throwIfFailed()
        let bytes = batches.reduce(0) { $0 + $1.bytes.count }
        if durability == .atFlush {
            if unflushed == 0, batches.count == 1, bytes >= TableWriter.minBatchBytes {
                flusher.join()
                flusher.updateAutoCompaction()
                try ballast.require(Flusher.maxTableSize(for: bytes))
                if try failed.runRecordingFailure({ () throws(KeyValueError) in try tables.ingestIfSorted(batches[0]) })
                {
                    return flusher.reclaimSpace()
                }
            }
        } else {
            flusher.reclaimSpaceIfIdle()
        }
        unflushed += bytes
        try ballast.require(Flusher.maxTableSize(for: durability == .durable ? bytes : unflushed))
        try failed.runRecordingFailure { () throws(KeyValueError) in
            try batch.write(batches, to: handle, durability == .durable ? syncWriteOptions : noWALWriteOptions)
        }
    }

    /// Writes and flushes on a separate thread.
    public func beginFlush(of changes: @escaping @Sendable () -> [KeyBatch]) {
        flusher.begin(changes, unflushed: unflushed, compacts: isCompactionWanted)
        (unflushed, isCompactionWanted) = (0, false)
    }

    /// The size of the tables.
    public var storedBytes: Int { flusher.size }

    /// Only a small store is compacted at once.
    public func compactAtNextFlush() { isCompactionWanted = true }

    /// Returns the state of the flush thread.
    public func pollFlush() -> FlushState { flusher.poll() }

    /// The maximum number of bytes in one compaction.
    static let maxCompactionBytes = 256 << 20

    /// Sets the size of the ballast file.
    public func holdReserve(_ bytes: Int) -> Int {
        ballast.hold(bytes) + min(flusher.size, options.compactionBytes) + 4 * Ballast.marginBytes
    }

    /// Flushes and waits, also for a flush in progress.
    public func flush() throws(KeyValueError) {
        flusher.join()
        try failed.throwIfFailed()
        flusher.updateAutoCompaction()
        try ballast.require(Flusher.maxTableSize(for: unflushed))
        try failed.runRecordingFailure { () throws(KeyValueError) in try Self.flush(handle, flushOptions) }
        unflushed = 0
        flusher.reclaimSpace()
    }
}

extension RocksDBStore {
    /// Makes RocksDB flush its memtables, and waits for that.
    fileprivate static func flush(_ handle: OpaquePointer, _ options: OpaquePointer?) throws(KeyValueError) {
        var message: UnsafeMutablePointer<CChar>?
        rocksdb_flush(handle, options, &message)
        if let message { throw error("metadata store: flush failed", message) }
    }
}

/// RocksDB's write batch, reused by one thread.
private final class WriteBatch {
    private let batch = rocksdb_writebatch_create()

    deinit { rocksdb_writebatch_destroy(batch) }

    func write(_ batches: [KeyBatch], to handle: OpaquePointer, _ options: OpaquePointer?) throws(KeyValueError) {
        rocksdb_writebatch_clear(batch)
        for each in batches {
            each.forEach { key, value in
                if let value {
                    rocksdb_writebatch_put(batch, key.chars, key.count, value.chars, value.count)
                } else {
                    rocksdb_writebatch_delete(batch, key.chars, key.count)
                }
            } removingRange: { lower, upper in
                rocksdb_writebatch_delete_range(batch, lower.chars, lower.count, upper.chars, upper.count)
            }
        }
        var message: UnsafeMutablePointer<CChar>?
        rocksdb_write(handle, options, batch, &message)
        if let message { throw RocksDBStore.error("metadata store: write failed", message) }
    }
}

/// Runs one flush at a time on a separate thread: RocksDB's flush waits for the disk, and the owner's loop must not.
///
/// Sendable: the handles are used only in RocksDB's thread-safe calls, a mutex protects the state, and `changes` is set
/// before the thread begins and taken by it.
private final class Flusher: @unchecked Sendable {
    private let handle: OpaquePointer
    private let writeOptions: OpaquePointer?
    private let flushOptions: OpaquePointer?
    private let ballast: Ballast
    private let compactionBytes: Int
    private let wakeDescriptor: Int32?
    private let state = Mutex<FlushState>(.idle)
    private var thread = pthread_t()
    private var joinable = false

    private var changes: (@Sendable () -> [KeyBatch])?
    /// Bytes written before the current flush, which also covers them.
    private var unflushed = 0
    /// Whether the current flush ends with `compactAndCompress`.
    private var compacts = false
    /// Whether automatic compaction is on. It is off while space is low, and until the free space has been checked.
    private var autoCompacts = false
    private let measured = Atomic<Int>(0)

    /// The number of level-0 files that triggers a manual compaction while automatic compaction is off.
    private static let level0CompactionTrigger = 8

    private let tables: TableWriter
    private let failed: WriteFailureGuard

    init(
        handle: OpaquePointer, tables: TableWriter, failed: WriteFailureGuard, writeOptions: OpaquePointer?,
        flushOptions: OpaquePointer?,
        ballast: Ballast, compactionBytes: Int, wakeDescriptor: Int32?
    ) {
        self.tables = tables
        self.failed = failed
        self.ballast = ballast
        self.compactionBytes = compactionBytes
        self.handle = handle
        self.writeOptions = writeOptions
        self.flushOptions = flushOptions
        self.wakeDescriptor = wakeDescriptor
    }

    /// The maximum size of a table with this many bytes of changes, compressed or not, including its index and filter.
    static func maxTableSize(for bytes: Int) -> Int { bytes + bytes / 4 }

    func begin(_ changes: @escaping @Sendable () -> [KeyBatch], unflushed: Int, compacts: Bool) {
        let before = state.withLock { $0 }
        precondition(before == .idle, "a flush begins while the last is \(before)")
        join()
        self.changes = changes
        (self.unflushed, self.compacts) = (unflushed, compacts)
        state.withLock { $0 = .running }
        let argument = Unmanaged.passRetained(self).toOpaque()
        let result = pthread_create(
            &thread, nil,
            { raw in
                guard let raw else { return nil }
                Unmanaged<Flusher>.fromOpaque(raw).takeRetainedValue().run()
                return nil
            }, argument)
        if result == 0 {
            joinable = true
        } else {
            Unmanaged<Flusher>.fromOpaque(argument).release()
            finish(
                .failed(KeyValueError("metadata store: no thread for a flush: \(String(cString: strerror(result)))")))
        }
    }

    private func run() {
        do throws(KeyValueError) {
            try failed.throwIfFailed()
            let batches = changes?() ?? []
            changes = nil
            let bytes = batches.reduce(unflushed) { $0 + $1.bytes.count }
            updateAutoCompaction()
            try ballast.require(Self.maxTableSize(for: bytes))
            try failed.runRecordingFailure { () throws(KeyValueError) in
                if unflushed == 0, batches.count == 1, bytes >= TableWriter.minBatchBytes,
                    try tables.ingestIfSorted(batches[0])
                {
                    return
                }
                try WriteBatch().write(batches, to: handle, writeOptions)
                try RocksDBStore.flush(handle, flushOptions)
            }
            if compacts { compactAndCompress() }
            reclaimSpace()
            finish(.done)
        } catch {
            finish(.failed(error))
        }
    }

    private func integerProperty(_ property: String) -> Int {
        var value: UInt64 = 0
        return rocksdb_property_int(handle, "rocksdb." + property, &value) == 0 ? Int(clamping: value) : 0
    }

    /// The number of level-0 files. RocksDB returns this property as text.
    private var level0FileCount: Int {
        guard let text = rocksdb_property_value(handle, "rocksdb.num-files-at-level0") else { return 0 }
        defer { rocksdb_free(text) }
        return Int(String(cString: text)) ?? 0
    }

    /// Bytes of the store's files when they were last measured.
    var size: Int { measured.load(ordering: .relaxed) }

    /// Enables automatic compaction while there is plenty of space, and disables it otherwise, since RocksDB does not
    /// check for space. Call this before RocksDB gets a new file, which may start a compaction. Call it only on the
    /// flush thread, or while that thread is not running.
    @discardableResult
    func updateAutoCompaction() -> Bool {
        let size = integerProperty("total-sst-files-size")
        measured.store(size, ordering: .relaxed)
        // A compaction writes as much as it reads, at most, before it removes the old files.
        let isPlenty =
            ballast.available.map { $0 > 2 * min(size, compactionBytes) + 4 * Ballast.marginBytes }
            ?? true
        // Change the option only if there is space, because RocksDB then rewrites its options file.
        guard isPlenty != autoCompacts, (try? ballast.require(0)) != nil else { return isPlenty }
        if setOption("disable_auto_compactions", to: isPlenty ? "false" : "true") { autoCompacts = isPlenty }
        return isPlenty
    }

    /// From now on, compactions into the last level compress: the records of an object's versions have most checksums in
    /// common. The tables of checkpoints stay plain. In a large store, automatic compaction leaves few outdated keys.
    private func compactAndCompress() {
        guard updateAutoCompaction() else { return }
        _ = setOption("bottommost_compression", to: "kLZ4Compression")
        if size <= RocksDBStore.maxCompactionBytes / 4 { rocksdb_compact_range(handle, nil, 0, nil, 0) }
    }

    private func setOption(_ name: String, to value: String) -> Bool {
        var message: UnsafeMutablePointer<CChar>?
        name.withCString { name in
            value.withCString { value in
                var names: [UnsafePointer<CChar>?] = [name]
                var values: [UnsafePointer<CChar>?] = [value]
                rocksdb_set_options(handle, 1, &names, &values, &message)
            }
        }
        defer { rocksdb_free(message) }
        return message == nil
    }

    /// Restores the ballast. While automatic compaction is off, also compacts manually if there are many files, or if
    /// that may free the space that the ballast lacks. Call this only on the flush thread, or while that thread is not
    /// running.
    func reclaimSpace() {
        let isPlenty = updateAutoCompaction()
        ballast.written()
        guard !isPlenty else { return }
        defer { ballast.written() }
        let files = level0FileCount
        guard files >= Self.level0CompactionTrigger || (files > 1 && ballast.missing > 0),
            (try? ballast.require(size)) != nil
        else {
            return
        }
        let before = (space: ballast.available ?? 0, size: size)
        rocksdb_compact_range(handle, nil, 0, nil, 0)
        updateAutoCompaction()
        ballast.waitForFreeSpace(for: before.space + before.size - size)
    }

    /// Calls `reclaimSpace` while automatic compaction is off and no flush is running, for a store that does not flush.
    func reclaimSpaceIfIdle() {
        guard !autoCompacts, state.withLock({ $0 != .running }) else { return }
        join()
        reclaimSpace()
    }

    private func finish(_ result: FlushState) {
        state.withLock { $0 = result }
        if let wakeDescriptor {
            var one: UInt64 = 1
            _ = Glibc.write(wakeDescriptor, &one, 8)
        }
    }

    func poll() -> FlushState {
        state.withLock { state in
            let now = state
            if now != .running { state = .idle }
            return now
        }
    }

    /// Waits for the thread of the last flush to end.
    func join() {
        if joinable { pthread_join(thread, nil) }
        joinable = false
    }
}

extension UnsafeRawBufferPointer {
    /// The bytes in the type that the C interface requires.
    var chars: UnsafePointer<CChar>? { baseAddress?.assumingMemoryBound(to: CChar.self) }
}
