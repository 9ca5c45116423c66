import KeyValueStore

/// A key of the stored map of units.
enum MapKey: Hashable, Comparable {
    case page(UInt32)
    case looseBlocks(unit: UInt32)
}

/// The changed keys of the map that did not fit into their transaction's record. They follow in later records.
///
/// This happens in format 7, when a transaction removes or clones many scattered pieces. Meanwhile the key `Y` exists,
/// and a start ignores the map and reads the records of all units.
struct MapBacklog {
    private var keys: [MapKey] = []
    private var members: Set<MapKey> = []
    /// The LSN of the last record that has stored some of the keys.
    var lastLSN: UInt64 = 0

    @inline(__always)
    var isEmpty: Bool { keys.isEmpty }

    /// Adds a key while `Y` exists.
    mutating func add(_ key: MapKey) { if members.insert(key).inserted { keys.append(key) } }

    mutating func postpone(_ key: MapKey, _ writer: inout KeyBatchWriter) {
        if isEmpty { writer.put(StoreKeys.staleMap, .empty) }
        add(key)
    }

    /// The caller must put the returned key into the same record.
    mutating func takeNext(_ writer: inout KeyBatchWriter) -> MapKey? {
        guard let key = keys.popLast() else { return nil }
        members.remove(key)
        if isEmpty { writer.remove(StoreKeys.staleMap) }
        return key
    }
}
