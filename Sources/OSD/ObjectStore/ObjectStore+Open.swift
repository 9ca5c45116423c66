import KeyValueStore
import Storage
import Wire

extension ObjectStore {
    /// Writes an empty store to the device. The metadata store must have no keys. The superblock is written last, so an
    /// interrupted format leaves no store.
    public static func format(_ device: Device, identity: StoreIdentity, options: StoreOptions = StoreOptions())
        throws(StoreError)
    {
        StoreLimits.checkConsistency()
        let unitSize = UInt64(StoreLimits.unitSize)
        let journal = options.journalLength
        precondition(
            journal >= StoreLimits.smallestJournal && journal <= StoreLimits.largestJournal,
            "a journal of \(journal) bytes")
        precondition(
            options.deferredLength <= StoreLimits.maxDeferredJournalBytes,
            "\(options.deferredLength) bytes behind the journal")
        if let capacity = options.capacity, capacity.rawValue < unitSize {
            throw StoreError(
                .noSpace, "a store of \(capacity.rawValue) bytes is too small: give it at least \(unitSize)")
        }
        let superblock = Superblock(
            version: options.hasNewestFormat ? Superblock.newestVersion : Superblock.previousVersion,
            identity: identity,
            journalLength: journal, deferredLength: options.deferredLength,
            prepared: journal * options.preparedJournalLengths,
            capacity: (options.capacity?.rawValue ?? 0) / unitSize * unitSize, salt: options.salt)
        do throws(DeviceError) {
            // Writes real zeros: for a write into a hole, the file system waits for its own journal, and it can fail
            // for lack of space.
            let zeros = BlockBuffer(count: 1 << 20)
            _ = zeros.bytes.initializeMemory(as: UInt8.self, repeating: 0)
            func zero(_ start: UInt64, _ end: UInt64) throws(DeviceError) {
                var at = start
                while at < end {
                    let count = Int(min(UInt64(zeros.count), end - at))
                    try device.writeNow(
                        UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(zeros.bytes)[0..<count]), at: at)
                    at += UInt64(count)
                }
            }
            try zero(0, StoreLimits.journalStart)
            try zero(StoreLimits.journalStart, StoreLimits.journalStart + superblock.prepared)
            let growth = options.growth / unitSize * unitSize
            let data = superblock.capacity == 0 ? growth : min(growth, superblock.capacity)
            try device.growNow(to: superblock.dataStart + data)
            try device.flushNow()
            let block = BlockBuffer(count: StoreLimits.blockSize)
            superblock.encode(into: block.bytes)
            try device.writeNow(UnsafeRawBufferPointer(block.bytes), at: superblock.offset)
            try device.flushNow()
        } catch {
            throw StoreError(error.isNoSpace ? .noSpace : .failed, "cannot format the store: \(error)")
        }
    }

    /// Reads the superblock. Throws when there is none.
    package static func readSuperblock(_ device: Device) throws(StoreError) -> Superblock {
        let block = BlockBuffer(count: StoreLimits.blockSize)
        var best: Superblock?
        var failure: DeviceError?
        for offset in StoreLimits.superblockOffsets where offset + UInt64(StoreLimits.blockSize) <= device.size {
            do throws(DeviceError) {
                try device.readNow(into: block.bytes, at: offset)
            } catch {
                // The other superblock copy may be enough. If it is stale, the journal reveals that.
                failure = error
                continue
            }
            if let found = try Superblock(UnsafeRawBufferPointer(block.bytes)), found.generation > best?.generation ?? 0
            {
                best = found
            }
        }
        if best == nil, let failure { throw StoreError(.failed, "\(failure)") }
        guard let best else {
            throw StoreError(.foreign, "there is no store in the block file, or its format never finished")
        }
        guard device.size >= best.dataStart else {
            throw StoreError(
                .foreign, "the block file has \(device.size) bytes, less than its journal needs: truncated?")
        }
        return best
    }

    /// Opens a store: replays the journal, and finds which units are in use.
    public static func open(_ device: Device, _ keys: Keys, options: StoreOptions = StoreOptions()) throws(StoreError)
        -> ObjectStore
    {
        StoreLimits.checkConsistency()
        var replay = Replay(
            device: device, keys: keys, superblock: try readSuperblock(device), keyBytesPerSort: options.replaySortBytes
        )
        let superblock = try replay.run()
        let store = ObjectStore(device: device, keys: keys, options: options, superblock: superblock, replay: replay)
        try store.loadSpaceAndDamage()
        return store
    }
}

extension KeyValueStore {
    /// Records durably that the block file was truncated to `size` bytes. Once the file is extended again, nothing else
    /// shows this.
    func recordTruncation(at size: UInt64) throws(StoreError) {
        var writer = KeyBatchWriter(capacity: 32)
        writer.put(StoreKeys.truncation(size / UInt64(StoreLimits.blockSize)), .empty)
        let batch = writer.finish()
        do throws(KeyValueError) {
            try write([batch], .atFlush)
            try flush()
        } catch {
            throw StoreError(.failed, error.description)
        }
    }
}

extension DeviceError {
    /// The disk is full.
    var isNoSpace: Bool { code == 28 }
}
