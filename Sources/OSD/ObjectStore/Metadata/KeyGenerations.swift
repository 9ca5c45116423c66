import KeyValueStore
import Storage
import Wire

/// The key changes that the metadata store does not have yet, grouped in generations. Each checkpoint writes one.
struct KeyGenerations {
    /// Changes, submitted or committed, that no checkpoint has begun to write.
    private var active = KeyGeneration()
    /// Earlier changes, the oldest first. A checkpoint writes the first generation.
    private var ended: [KeyGeneration] = []
    /// A generation that was written. The thread that writes the next one frees its memory, because freeing tens of
    /// thousands of keys would delay a turn.
    private var written: KeyGeneration?

    /// Bytes of the changes that no checkpoint has begun to write.
    var activeBytes: Int { active.bytes }
    /// Bytes that the records of these changes take in the journal.
    var activeRecordBytes: UInt64 { active.recordBytes }
    /// Bytes of all changes.
    var bytes: Int { ended.reduce(active.bytes) { $0 + $1.bytes } }
    /// True when a generation waits for a checkpoint.
    var hasEnded: Bool { !ended.isEmpty }
    /// The last record of the first generation that has ended.
    var firstLSN: UInt64? { ended.first?.lastLSN }
    /// Where the last record of the oldest ended generation ends, once it is committed.
    var firstEnd: JournalPosition? { ended.first?.end }

    // MARK: Changes

    /// Appends the next changes. From now on, reads find them.
    mutating func append(_ keys: KeyBatch) { active.append(keys) }

    /// A batch of changes is closed.
    mutating func recordClosedBatch(_ batch: Batch) { active.recordClosedBatch(batch) }

    /// Records that keys of the object are among the changes.
    mutating func markChanged(_ object: ObjectID) { active.markChanged(object) }

    /// False when the metadata store has the current record and units of the object.
    func mayHaveChanged(_ object: ObjectID) -> Bool {
        active.mayHaveChanged(object) || ended.contains { $0.mayHaveChanged(object) }
    }

    /// The newest change of a key; nil when the metadata store has its current state.
    mutating func newestChange(of key: Bytes) -> KeyChange? {
        if let change = active.table(of: key[0]).change(of: key) { return change }
        for index in ended.indices.reversed() {
            if let change = ended[index].table(of: key[0]).change(of: key) { return change }
        }
        return nil
    }

    /// The newest change of an object or unit record. Much faster than `newestChange(of:)`.
    mutating func newestChange(ofRecord key: Bytes) -> KeyChange? {
        if let change = active.newestChange(ofRecord: key) { return change }
        for index in ended.indices.reversed() {
            if let change = ended[index].newestChange(ofRecord: key) { return change }
        }
        return nil
    }

    /// The changes of a kind of keys, the newest last.
    mutating func tables(of kind: UInt8) -> [KeyTable] {
        ended.indices.map { ended[$0].table(of: kind) } + [active.table(of: kind)]
    }

    // MARK: Generations

    /// Ends the active generation, unless it is empty. Its last batch must be closed.
    mutating func sealActiveGeneration(committed: JournalPosition) {
        guard let last = active.lastLSN else { return }
        if committed.lsn == last + 1 { active.end = committed }
        ended.append(active)
        active = KeyGeneration()
    }

    /// A record is committed.
    mutating func recordCommit(_ lsn: UInt64, end: JournalPosition) {
        for index in ended.indices where ended[index].lastLSN == lsn { ended[index].end = end }
    }

    /// Adds the checkpoint's own keys to the first generation, which it writes.
    mutating func addToOldestGeneration(_ keys: KeyBatch) { ended[0].append(keys) }

    /// Returns the oldest generation's changes, for a checkpoint to write. `before` is the previously written
    /// generation, which the writing thread must free.
    mutating func beginWriting() -> (changes: LoggedKeys, before: KeyGeneration?) {
        defer { written = nil }
        return (ended[0].logged, written)
    }

    /// Drops the first generation, once the metadata store has it.
    mutating func endWriting() { written = ended.removeFirst() }
}
