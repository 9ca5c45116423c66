import Storage

/// Writes that wait briefly in a full erasure-coded PG. Overlays take more space than shards, so folds often end the
/// shortage, and a client should not get an I/O error meanwhile.
struct SpaceWait {
    /// Milliseconds without any space after which writes fail.
    private static let limit: UInt64 = 5000

    /// When the PG became full.
    private var since: UInt64?
    private var objects: Set<ObjectID> = []

    /// True if a write to the object must wait.
    mutating func delays(_ object: ObjectID, isFull: Bool, now: @autoclosure () -> UInt64) -> Bool {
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
