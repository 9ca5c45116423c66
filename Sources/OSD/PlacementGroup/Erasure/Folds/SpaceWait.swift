import Storage

/// Delays writes briefly while an erasure-coded PG is full, so that clients do not get an I/O error at once. Overlays
/// take more space than shards, so folds often free enough space.
struct SpaceWait {
    /// Writes fail once the PG has been full for this many milliseconds.
    private static let limit: UInt64 = 5000

    /// When the first write found the PG full.
    private var since: UInt64?
    private var objects: Set<ObjectID> = []

    /// True while the writes to the object wait for the next tick.
    mutating func isDelaying(_ object: ObjectID, isFull: @autoclosure () -> Bool) -> Bool {
        if since != nil, !isFull() { since = nil }
        return since != nil && objects.contains(object)
    }

    /// True if a write that has found no space must wait.
    mutating func delayIfNeeded(_ object: ObjectID, isFull: Bool, now: @autoclosure () -> UInt64) -> Bool {
        since = isFull ? since ?? now() : nil
        guard let since, now() - since < Self.limit else { return false }
        objects.insert(object)
        return true
    }

    /// Call this every second. Returns the objects whose writes try again.
    mutating func tick(isFull: Bool) -> [ObjectID] {
        if !isFull { since = nil }
        defer { objects.removeAll() }
        return objects.sorted()
    }
}
