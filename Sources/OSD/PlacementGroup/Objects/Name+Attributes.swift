import Protocol
import Storage
import Wire

/// Attributes that the PG keeps for itself, and hides from clients.
extension Name {
    /// Holds a head's `SnapSet`, or a clone's `CloneRecord`.
    static var snapshotsAttribute: Name { FlatWrite.snapshotsAttribute }

    /// Holds an object's watchers, so that they outlive the primary.
    static var watchersAttribute: Name { "watchers" }

    /// Holds the lost blocks, as a sequence of `BlockSpan`s. It is empty once all of them are overwritten.
    static var lostBlocksAttribute: Name { "_lost_blocks" }
}
