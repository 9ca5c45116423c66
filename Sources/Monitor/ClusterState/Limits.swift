import ClusterMap

/// Limits on the values that monitors accept from OSDs.
enum TrackerLimits {
    /// The largest capacity that is accepted from an OSD, in bytes, so that the sum of all OSDs does not overflow.
    static let capacity = UInt64.max / UInt64(MapLimits.osds)
}
