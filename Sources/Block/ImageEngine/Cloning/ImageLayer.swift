import Wire

/// An image that shows through a clone, at a snapshot: what is needed to read it.
public struct ImageLayer: Hashable, Sendable {
    /// Where its objects are.
    public var pool: PoolID
    public var namespace: Name
    /// What their names begin with.
    package var prefix: [UInt8]
    /// Which of them holds which bytes.
    package var layout: ImageLayout
    package var snap: SnapID
    /// Bytes of the next layer that show through this one; 0 for the last.
    package var overlap: UInt64
    /// Its image has `deep-flatten`: the snapshot may get all its data, and the next layer may then be removed.
    package var flattensDeeply = false
}
