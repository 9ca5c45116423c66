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
            version: options.hasNewestFormat ? Superblock.layeredVersion : Superblock.previousVersion,
            identity: identity,
            journalLength: journal, deferredLength: options.deferredLength,
            prepared: journal * options.preparedJournalLengths,
            capacity: (options.capacity?.rawValue ?? 0) / unitSize * unitSize, salt: options.salt)
        try superblock.initialize(device, growth: options.growth / unitSize * unitSize)
    }

    /// Opens a store: replays the journal, and finds which units are in use.
    public static func open(_ device: Device, _ keys: Keys, options: StoreOptions = StoreOptions()) throws(StoreError)
        -> ObjectStore
    {
        StoreLimits.checkConsistency()
        var replay = Replay(
            device: device, keys: keys, superblock: try Superblock.read(from: device),
            keyBytesPerSort: options.replaySortBytes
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
