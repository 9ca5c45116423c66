import Storage

/// The objects whose new stripes a shard holder has refused. Their writes try again every second, because the holder
/// may free space by compressing and by dropping old bases.
struct RefusedOverwrites {
    /// Writes fail after this many refusals in a row.
    private static let maxRefusals = 10
    /// A refusal is forgotten after this time.
    private static let expirySeconds = 10

    private var objects: [ObjectID: (refusals: Int, seconds: Int)] = [:]

    mutating func record(isStored: Bool, _ object: ObjectID) {
        objects[object] = isStored ? nil : ((objects[object]?.refusals ?? 0) + 1, 0)
    }

    func mustWait(_ object: ObjectID) -> Bool { wasJustRefused(object) && !mustFail(object) }

    func mustFail(_ object: ObjectID) -> Bool {
        wasJustRefused(object) && objects[object]?.refusals ?? 0 >= Self.maxRefusals
    }

    private func wasJustRefused(_ object: ObjectID) -> Bool { !objects.isEmpty && objects[object]?.seconds == 0 }

    /// Call this every second. Returns the objects whose writes try again.
    mutating func tick() -> [ObjectID] {
        let waiting = objects.keys.filter(mustWait).sorted()
        objects = objects.compactMapValues { $0.seconds < Self.expirySeconds ? ($0.refusals, $0.seconds + 1) : nil }
        return waiting
    }
}
