import KeyValueStore
import ObjectStore
import Storage
import Wire

/// Compares the index of images with the records of objects.
struct IndexCheck {
    /// The keys that the index has, and how many of them belong to objects.
    private var (stored, matched) = (0, 0)

    /// Takes an object that the index must cover. False if its keys are missing or wrong.
    mutating func addObject(_ id: ObjectID, key: Bytes, _ record: ObjectRecord, in keys: some KeyValueStore) -> Bool {
        var isRight = true
        for entry in IndexEntry(id, key: key, sequence: record.snapSequence)?.keys ?? [] {
            let value = try? keys.value(entry.key)
            if value != nil { matched += 1 }
            isRight = isRight && value == entry.value
        }
        return isRight
    }

    mutating func addStoredKey() { stored += 1 }

    /// How many keys belong to no object.
    var strayKeys: Int { stored - matched }
}
