import ClusterMap
import Glibc
import Wire

/// `osd pool selfmanaged-snap …`: the IDs of self-managed snapshots, which images use. A change is committed before its
/// reply is sent.
package enum SnapshotCommands {
    /// Allocates a snapshot ID. A resent command gets the same ID while its reply is cached. An ID that no client has
    /// received costs nothing.
    static func create(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        var pool = try arguments.pool(in: draft.map)
        var snapshots = pool.snapshots ?? PoolSnapshots()
        guard let snap = snapshots.create() else {
            throw CommandFailure(
                ENOSPC,
                "pool '\(pool.name)' has \(snapshots.living) snapshots, and the limit, with those that are being "
                    + "trimmed, is \(MapLimits.snapshots): remove some")
        }
        pool.snapshots = snapshots
        draft.set(pool)
        draft.setNamespace(snap, of: pool.id, in: arguments.optional("namespace").map { Name($0) })
        var result = CommandResult("snapshot \(snap) of pool '\(pool.name)' is made")
        result.output = Bytes("\(snap)")
        return result
    }

    /// Removes a snapshot. One that was removed before is not an error, because the sender may have missed the first
    /// reply.
    static func remove(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        var pool = try arguments.pool(in: draft.map)
        guard let id = try arguments.number("snapid", in: 1...SnapID.last.rawValue) else {
            _ = try arguments.required("snapid")
            throw CommandFailure(EINVAL, "give the number of the snapshot as 'snapid'")
        }
        let before = pool
        guard pool.snapshots?.remove(SnapID(id)) == true else {
            throw noSuchSnapshot(id, in: pool)
        }
        if pool != before {
            draft.set(pool)
            draft.setNamespace(SnapID(id), of: pool.id, in: nil)
        }
        return CommandResult("snapshot \(id) of pool '\(pool.name)' is removed")
    }

    package static func noSuchSnapshot(_ id: UInt64, in pool: Pool) -> CommandFailure {
        CommandFailure(
            ENOENT,
            "pool '\(pool.name)' never had a snapshot \(id): the newest is \(pool.snapshots?.sequence ?? .none)")
    }
}
