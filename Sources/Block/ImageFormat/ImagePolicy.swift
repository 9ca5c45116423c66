import Protocol
import Wire

/// Decides which actor may do what to an image in which state. Nacre's clients and the OSD's class `rbd` both use it.
///
/// An operation is allowed unless a row of the table refuses it. The first matching row gives the error. The policy
/// does no I/O, so a client must also guard its write against a header that has changed since it was read.
package enum ImagePolicy {
    /// A fact about an image, as the actor sees it. Several can hold at once.
    package enum State: CaseIterable, Sendable {
        /// Another actor has begun to create the image, and has not finished.
        case incomplete
        case removing
        /// A command is moving the image to the trash.
        case trashing
        case rollingBack
        /// librbd is importing the image from outside the cluster. Only librbd can find its data.
        case importing
        /// The source of a migration, before the switch to the target.
        case migrationSource
        /// The target of a migration, or its source after the switch.
        case migrationReplica
        case grouped
        /// Not mirrored, or one of the roles in `ImageMirror.Role`.
        case unmirrored, primary, demoted, secondary, takingOver, split
        /// A secondary whose header names the actor as its worker.
        case ownCopy
        /// Every writer must ask a witness.
        case witnessed
        /// A command holds the change lease, or has paused the writers.
        case leased
        /// Another client has the exclusive lock.
        case locked

        /// The state that an image's mirror record stands for.
        package init(_ mirror: ImageMirror?, for actor: ImageActor) {
            self =
                switch mirror?.role {
                case nil: .unmirrored
                case .primary: .primary
                case .demoted: .demoted
                case .secondary: mirror.map { .mirrorWorker($0.worker) } == actor ? .ownCopy : .secondary
                case .takingOver: .takingOver
                case .split: .split
                }
        }
    }

    package enum Operation: CaseIterable, Sendable {
        /// Find the image, and read its features.
        case lookUp
        case open, openSnapshot
        /// Write data, or do anything else that only the primary site may do.
        case write
        /// Take the change lease, or the exclusive lock of a Ceph client.
        case lock
        /// Change the header without the change lease.
        case changeHeader
        case clone, protectSnapshot, removeSnapshot
        /// Checked in addition to `removeSnapshot`, for a snapshot that the mirror has taken.
        case removeMirrorSnapshot
        case addToGroup, enableMirroring, migrate, moveToTrash
        case remove, resumeRemoval, removeIncomplete
    }

    package struct Refusal: Hashable, Sendable {
        /// The state that forbids the operation.
        package let state: State
        package let errno: Int32
    }

    /// Why the operation is not allowed; nil if it is.
    package static func refusal(of operation: Operation, by actor: ImageActor, in states: Set<State>) -> Refusal? {
        let kind = ActorKind(actor)
        for row in table where row.operations.contains(operation) && row.actors.contains(kind) {
            if let state = row.states.first(where: states.contains) { return Refusal(state: state, errno: row.errno) }
        }
        return nil
    }

    // MARK: The table

    private static let table: [Row] = [
        Row([.incomplete, .removing], refuses: [.lookUp], to: native, Errno.noEntry),
        Row([.grouped], refuses: removals + [.moveToTrash, .migrate], to: native, Errno.tooManyLinks),
        Row([.importing], refuses: structural + [.open, .openSnapshot], to: native, Errno.busy),
        Row([.rollingBack], refuses: [.open, .openSnapshot, .migrate], to: native, Errno.busy),
        Row(migrating, refuses: structural, to: [.user, .mirror, .worker], Errno.busy),

        Row(nonPrimary, refuses: changes, to: [.user, .migration], Errno.readOnly),
        Row([.unmirrored, .primary] + nonPrimary, refuses: changes, to: [.worker], Errno.busy),
        // A copy may contain half of a diff, so only its snapshots can be read.
        Row([.secondary, .takingOver], refuses: [.open], to: [.user, .migration], Errno.readOnly),
        Row([.secondary, .takingOver], refuses: [.open], to: [.worker], Errno.busy),
        Row(mirrored, refuses: [.removeMirrorSnapshot], to: [.user, .migration], Errno.busy),
        Row(mirrored, refuses: [.migrate], to: native, Errno.busy),
        // The switch copies the source's header to the target, so it would lose this change.
        Row([.migrationReplica], refuses: [.changeHeader], to: [.user, .mirror, .worker], Errno.busy),

        // Ceph's clients cannot tell a copy from a usable disk, ask a witness, or switch to a migration's target.
        Row(nonPrimary, refuses: access + [.lookUp, .write], to: [.ceph], Errno.readOnly),
        Row([.witnessed], refuses: access, to: [.ceph], Errno.notImplemented),
        // After ENOENT, Ceph's `rbd rm` would remove the header and leave the data.
        Row([.removing, .rollingBack] + migrating + [.trashing], refuses: access, to: [.ceph], Errno.busy),
        Row([.leased], refuses: [.lock, .changeHeader], to: [.ceph], Errno.busy),
        Row([.locked], refuses: [.changeHeader], to: [.ceph], Errno.busy),
        Row([.importing] + migrating, refuses: [.clone], to: [.ceph], Errno.busy),
    ]

    private static let migrating: [State] = [.migrationSource, .migrationReplica]
    private static let nonPrimary: [State] = [.demoted, .secondary, .takingOver, .split]
    private static let mirrored: [State] = [.primary, .ownCopy] + nonPrimary

    private static let access: [Operation] = [.open, .openSnapshot, .lock, .changeHeader]
    private static let changes: [Operation] = [.write, .lock, .changeHeader, .remove]
    private static let removals: [Operation] = [.remove, .resumeRemoval, .removeIncomplete]
    private static let structural: [Operation] = [
        .lock, .clone, .protectSnapshot, .removeSnapshot, .addToGroup, .enableMirroring, .moveToTrash, .remove,
        .resumeRemoval,
    ]

    private static let native: [ActorKind] = [.user, .migration, .mirror, .worker]

    private enum ActorKind {
        case user, migration, mirror, worker, ceph

        init(_ actor: ImageActor) {
            self =
                switch actor {
                case .user, .creator: .user
                case .migration: .migration
                case .mirror: .mirror
                case .mirrorWorker: .worker
                case .cephClient: .ceph
                }
        }
    }

    private struct Row {
        let states: [State]
        let operations: [Operation]
        let actors: [ActorKind]
        let errno: Int32

        init(_ states: [State], refuses operations: [Operation], to actors: [ActorKind], _ errno: Int32) {
            (self.states, self.operations, self.actors, self.errno) = (states, operations, actors, errno)
        }
    }
}
