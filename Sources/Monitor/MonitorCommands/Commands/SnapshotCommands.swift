import ClusterMap
import Glibc
import Wire

/// `osd pool selfmanaged-snap …`: the IDs of self-managed snapshots, which images use. A change is committed before its
/// reply is sent.
package enum SnapshotCommands {
    /// Allocates a snapshot ID. A resent command gets the same ID while its reply is cached. An ID that no client has
    /// received costs nothing.
    struct Create: ChangeHandler {
        var namespace: Name?
        var target = PoolReference()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            var pool = try target.existing(in: draft.map)
            var snapshots = pool.snapshots ?? PoolSnapshots()
            guard let snap = snapshots.create() else {
                throw CommandFailure(
                    ENOSPC,
                    "pool '\(pool.name)' has \(snapshots.living) snapshots, and the limit, with those that are being "
                        + "trimmed, is \(MapLimits.snapshots): remove some")
            }
            pool.snapshots = snapshots
            draft.set(pool)
            draft.setNamespace(snap, of: pool.id, in: namespace)
            return CommandResult("snapshot \(snap) of pool '\(pool.name)' is made", output: Bytes("\(snap)"))
        }
    }

    /// Removes a snapshot. One that was removed before is not an error, because the sender may have missed the first
    /// reply.
    struct Remove: ChangeHandler {
        var snapid: NumberArgument<UInt64>?
        var target = PoolReference()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            var pool = try target.existing(in: draft.map)
            guard let id = try snapid?.value(in: 1...SnapID.last.rawValue) else { throw .missing("snapid") }
            let before = pool
            guard pool.snapshots?.remove(SnapID(id)) == true else {
                throw noSuchSnapshot(id, in: pool)
            }
            if pool != before {
                draft.set(pool)
                draft.setNamespace(SnapID(id), of: pool.id, in: nil)
            }
            return "snapshot \(id) of pool '\(pool.name)' is removed"
        }
    }

    /// The arguments of both commands that decide who may send them.
    package struct Subject: CommandArguments {
        package var target: PoolReference
        package var namespace: Name?
        var snapid: NumberArgument<UInt64>?

        /// Nil if there is no valid ID.
        package var id: UInt64? { try? snapid?.value(in: 1...SnapID.last.rawValue) }
    }

    package static func noSuchSnapshot(_ id: UInt64, in pool: Pool) -> CommandFailure {
        CommandFailure(
            ENOENT,
            "pool '\(pool.name)' never had a snapshot \(id): the newest is \(pool.snapshots?.sequence ?? .none)")
    }
}
