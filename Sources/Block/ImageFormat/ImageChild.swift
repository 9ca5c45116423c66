import Wire

/// A clone, as recorded in its parent's header.
public struct ImageChild: Hashable, Sendable, WireRecord {
    /// The clone's pool and namespace.
    public var pool: PoolID
    public var namespace: Name
    public var id: String
    /// The parent snapshot that the clone was made from.
    public var snap: SnapID

    package init(pool: PoolID, namespace: Name, id: String, snap: SnapID) {
        (self.pool, self.namespace, self.id, self.snap) = (pool, namespace, id, snap)
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("child of an image")
        pool = try fields.next(\.pool)
        namespace = try fields.next(\.namespace, atMost: FormatLimits.namespaceBytes)
        id = try fields.next(\.id, atMost: 64)
        snap = try fields.next(\.snap)
    }
}
