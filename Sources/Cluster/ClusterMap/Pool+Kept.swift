import Wire

/// A deleted pool that is kept for `nacre undo` stays in the map, so that OSDs keep and repair its data. It has a name
/// that nobody can give, and clients treat it as deleted.
extension Pool {
    package var isKept: Bool { name.utf8.first == UInt8(ascii: "@") }

    /// The name that the pool has while it is kept.
    package var keptName: Name { Name("@\(id.rawValue)") }
}

extension OSDMap {
    /// The pools that are not deleted, sorted by ID.
    package var namedPools: [Pool] { poolsInOrder.filter { !$0.isKept } }
}
