import Protocol
import RADOS
import Wire

/// Says for how long removals are kept. It is asked only when something is removed.
package protocol UndoTermSource: Sendable {
    /// Nil if nothing is kept.
    func term() async throws(RBDError) -> UndoTerm?
}

/// How long something that is removed now stays available to `nacre undo`.
///
/// Only the methods of `Images` and `ImageGroups` ask for the term, and only commands of a person set its `source`.
/// So schedules, backups, the mirror and other programs keep nothing.
package struct UndoTerm: UndoTermSource {
    @TaskLocal package static var source: (any UndoTermSource)?

    package let seconds: UInt64
    /// When it ends by the clocks of the cluster, in seconds since 1970.
    package let end: UInt64

    package init(seconds: UInt64, from now: UInt64) { (self.seconds, end) = (seconds, now + seconds) }

    package func term() -> UndoTerm? { self }

    static func current(for store: ImageStore) async throws(RBDError) -> UndoTerm? {
        guard let source, store.actor == .user, await store.pool.level.supports(.undo) else { return nil }
        return try await source.term()
    }
}

extension Images {
    /// For how many seconds the removal of an image or of its snapshot, a rollback or a shrink could be undone; nil if
    /// it would be final.
    package func undoPeriod(of info: ImageInfo? = nil, at snapshot: ImageSnapshot? = nil) async throws(RBDError)
        -> UInt64?
    {
        guard let term = try await UndoTerm.current(for: store) else { return nil }
        if let snapshot { return snapshot.isWorthKeeping ? term.seconds : nil }
        guard let info else { return term.seconds }
        let entry = try await ImageTrash(store).findEntry(info.id)
        return info.header.isBeingRemoved || entry?.isWorthKeeping == false ? nil : term.seconds
    }
}

extension ImageSnapshot {
    /// False for the snapshots of services and commands, and for those that were removed before.
    var isWorthKeeping: Bool { !isHidden && !isBeingRemoved && !isTemporary }
}

extension TrashEntry {
    var isWorthKeeping: Bool { state == .normal && !isBeingRemoved && !isKeptForDependents }

    /// True if a client of Ceph has removed the image with the trash settings that `undo_period` gives it.
    var hasUndoMark: Bool {
        isWorthKeeping && keptUntil.seconds &- deleted.seconds == DaemonOption.undoMarkSeconds
    }
}
