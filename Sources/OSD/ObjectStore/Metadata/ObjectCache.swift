import DequeModule
import Storage

/// The object cache.
///
/// While it is over its limits, objects are evicted with the clock algorithm. Eviction runs between turns, so what a
/// request has loaded stays until it is applied.
struct ObjectCache {
    private var maxCachedObjects: Int
    private var maxCachedUnits: Int
    private var byID: [ObjectID: CachedObject] = [:]
    /// The cached objects in the order of the eviction clock.
    private var clock = Deque<CachedObject>()
    private var units = 0
    /// The object that was looked up last: the operations of a transaction are mostly on one object.
    private var latest: CachedObject?
    /// The objects that the transaction being applied has changed. They stay in memory until it has ended.
    private(set) var changed: [CachedObject] = []

    /// How many objects a turn may load beyond the limits, and how many are considered for eviction at its end.
    private static let objectsPerTurn = 1024

    init(objects: Int, units: Int) { (maxCachedObjects, maxCachedUnits) = (objects, units) }

    mutating func setLimits(objects: Int, units: Int) { (maxCachedObjects, maxCachedUnits) = (objects, units) }

    /// The object, if it is in memory.
    mutating func find(_ id: ObjectID) -> CachedObject? {
        if let latest, latest.id == id { return latest }
        guard let found = byID[id] else { return nil }
        found.wasUsed = true
        latest = found
        return found
    }

    /// Finds the object, or adds an entry that is not loaded yet.
    mutating func findOrAdd(_ id: ObjectID) -> CachedObject {
        if let found = find(id) { return found }
        // Evict here too, because a scan may load many objects within one turn.
        if clock.count >= maxCachedObjects + Self.objectsPerTurn { trim() }
        let object = CachedObject(id: id)
        byID[id] = object
        clock.append(object)
        latest = object
        return object
    }

    /// Evicts objects while the cache is over its limits.
    mutating func trim() {
        var left = min(2 * clock.count, Self.objectsPerTurn)
        while clock.count > maxCachedObjects || units > maxCachedUnits, left > 0, let object = clock.popFirst() {
            left -= 1
            if object.wasUsed || object.touched || object.pins > 0 {
                object.wasUsed = false
                clock.append(object)
            } else {
                byID[object.id] = nil
                units -= object.countedWeight
                if latest === object { latest = nil }
            }
        }
    }

    /// Updates the cache's total with the units that the object has gained or lost.
    mutating func updateUnitCount(of object: CachedObject) {
        units += object.weight - object.countedWeight
        object.countedWeight = object.weight
    }

    /// The transaction being applied changes the object.
    mutating func recordChange(of object: CachedObject) {
        guard !object.touched else { return }
        object.touched = true
        changed.append(object)
    }

    /// The transaction is applied, and its changes are logged.
    mutating func endChanges() {
        for object in changed {
            if object.weight != object.countedWeight { updateUnitCount(of: object) }
            object.changedUnits.removeAll(keepingCapacity: true)
            (object.recordChanged, object.hasSparseChange) = (false, false)
            object.touched = false
        }
        changed.removeAll(keepingCapacity: true)
    }
}
