import Wire

/// An ancestor of a clone at a snapshot, with everything needed to read it.
public struct ImageLayer: Hashable, Sendable {
    /// The pool and namespace of its data objects.
    public var pool: PoolID
    public var namespace: Name
    /// The name prefix of its data objects.
    package var prefix: [UInt8]
    package var layout: ImageLayout
    package var snap: SnapID
    /// Bytes of the next layer that show through this one; 0 for the last.
    package var overlap: UInt64
    /// Its image has `deep-flatten`: the snapshot may get all its data, and the next layer may then be removed.
    package var flattensDeeply = false
}
