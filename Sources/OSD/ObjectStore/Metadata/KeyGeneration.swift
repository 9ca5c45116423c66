import KeyValueStore
import Storage
import Wire

/// The key changes of consecutive journal records, which one checkpoint writes to the metadata store.
///
/// Changes are here as soon as they are submitted, so that reads find them. A generation ends between two batches. So
/// no change has to move when it is committed: the metadata store gets whole generations, each after its last record is
/// committed.
///
/// Changes are kept as they were logged, which costs a write almost nothing. Only a reader that looks up a key pays for
/// sorting the keys of its kind. The records of objects and units are looked up much more often, and only singly, so
/// they are found by their hashes instead.
struct KeyGeneration {
    /// All changes.
    private(set) var logged = LoggedKeys()
    /// The newest change of each key of one kind, from the batches sorted so far.
    private struct SortedChanges {
        var newest = KeyTable()
        var batches = 0
    }
    /// By the first byte of the keys.
    private var kinds: [UInt8: SortedChanges] = [:]
    /// The newest change of each record of an object or unit, from the first `hashedBatches`.
    private var records = NewestChanges()
    private var hashedBatches = 0
    /// A bit for each object whose record or units have changed, selected by its hash.
    private var changedObjects = [UInt64](repeating: 0, count: KeyGeneration.objectBits / 64)
    private static let objectBits = 1 << 18
    /// Bytes that its closed batches take in the journal.
    private(set) var recordBytes: UInt64 = 0
    /// The LSN of the generation's last closed batch; nil if there is none.
    private(set) var lastLSN: UInt64?
    /// Where its last record ends, once the generation has ended and that record is committed.
    var end: JournalPosition?

    /// The size of the changes in bytes. Sorting them can double the memory used.
    var bytes: Int { logged.bytes }

    /// The newest change of each key that begins with `kind`.
    mutating func table(of kind: UInt8) -> KeyTable {
        var ordered = kinds.removeValue(forKey: kind) ?? SortedChanges()
        for batch in logged.batches[ordered.batches...] { ordered.newest.apply(batch, to: kind) }
        ordered.batches = logged.batches.count
        kinds[kind] = ordered
        return ordered.newest
    }

    /// The newest change of an object's or a unit's record. It ignores removals of ranges, which concern only the units
    /// of objects that no longer exist.
    mutating func newestChange(ofRecord key: Bytes) -> KeyChange? {
        for batch in logged.batches[hashedBatches...] {
            batch.forEach { key, value in
                switch key.first {
                case StoreKeys.objectTag, StoreKeys.unitTag, StoreKeys.sharedRecordTag: records.put(key, value)
                default: break
                }
            } removingRange: { _, _ in
            }
        }
        hashedBatches = logged.batches.count
        guard let change = key.withUnsafeBytes({ records.change(of: $0) }) else { return nil }
        return KeyChange(key: key, value: change.value.map { Bytes(copying: $0) })
    }

    /// Records that keys of the object are among the changes.
    mutating func markChanged(_ object: ObjectID) {
        let bit = Int(object.reversedHash) & (Self.objectBits - 1)
        changedObjects[bit >> 6] |= 1 << UInt64(bit & 63)
    }

    /// False when no key of the object is among the changes.
    func mayHaveChanged(_ object: ObjectID) -> Bool {
        let bit = Int(object.reversedHash) & (Self.objectBits - 1)
        return changedObjects[bit >> 6] & (1 << UInt64(bit & 63)) != 0
    }

    /// Appends the next changes.
    mutating func append(_ keys: KeyBatch) { logged.append(keys) }

    /// Records that a batch of this generation was closed.
    mutating func recordClosedBatch(_ batch: Batch) {
        recordBytes += UInt64(batch.recordBytes)
        lastLSN = batch.lsn
    }
}
