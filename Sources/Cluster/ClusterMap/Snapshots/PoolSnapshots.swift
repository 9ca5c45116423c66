import Wire

/// A pool's self-managed snapshots: which IDs were allocated, and which of them were removed. The clients that
/// requested the IDs keep track of which snapshots belong together, and of their names.
public struct PoolSnapshots: Hashable, Sendable, WireRecord {
    /// The newest ID that was allocated.
    public private(set) var sequence = SnapID.none
    /// All removed snapshots.
    public private(set) var removed = SnapIntervals()
    /// The removed snapshots that some PG might still have to trim.
    public private(set) var trimming = SnapIntervals()
    /// How many IDs were skipped. Few of them, if any, are snapshots.
    var skipped: UInt64 = 0

    /// A pool without snapshots.
    public init() {}

    /// How many snapshots exist.
    public var living: UInt64 {
        // Some of the skipped IDs may have been removed since.
        sequence.rawValue - min(sequence.rawValue, removed.count + skipped)
    }

    /// Allocates the next ID; nil when there are too many snapshots, or no IDs left.
    public mutating func create() -> SnapID? {
        // Whichever snapshots are removed later, in whatever order, the runs of both sets must stay within their limit.
        guard living + UInt64(trimming.runs.count) < UInt64(MapLimits.snapshots), sequence < .last else { return nil }
        sequence = SnapID(sequence.rawValue + 1)
        return sequence
    }

    /// Skips this many IDs. They may belong to existing snapshots that these monitors do not know of.
    public mutating func skip(_ count: UInt64) {
        let count = min(count, SnapID.last.rawValue - sequence.rawValue)
        sequence = SnapID(sequence.rawValue + count)
        skipped += count
    }

    /// Removes a snapshot: its clones are trimmed from now on. False when the ID was never allocated. Removing a
    /// snapshot again is no error.
    public mutating func remove(_ snap: SnapID) -> Bool {
        guard snap > .none, snap <= sequence else { return false }
        guard !removed.contains(snap) else { return true }
        removed.insert(snap)
        trimming.insert(snap)
        return true
    }

    /// Records that all PGs have trimmed these snapshots.
    public mutating func trimmed(_ snaps: SnapIntervals) { trimming = trimming.subtracting(snaps) }

    /// Leaves out these removed snapshots, unless they are still being trimmed.
    mutating func omitRemovals(_ earlier: SnapIntervals) {
        removed = removed.subtracting(earlier.subtracting(trimming))
    }

    /// Reverses `omitRemovals`.
    mutating func restoreRemovals(_ earlier: SnapIntervals) {
        let recent = exchange(&removed, with: earlier)
        removed.formUnion(recent)
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        sequence = try fields.next(\.sequence)
        removed = try fields.next(\.removed)
        trimming = try fields.next(\.trimming)
        try fields.require(
            sequence <= .last && (removed.runs.last?.upperBound ?? 0) <= sequence.rawValue
                && trimming.subtracting(removed).isEmpty,
            "snapshots up to \(sequence), removed \(removed), trimming \(trimming)")
    }
}
