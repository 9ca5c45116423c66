import Protocol
import Storage
import Wire

/// Objects and their snapshots. Clones are separate objects, next to their head in storage order. A write that changes
/// both is one transaction, with a log entry for each. An object without snapshots has none of this.
extension StepExecutor {
    /// Submits a write to an object that has snapshots, or with a snapshot context. First clones the object's present
    /// state, if a snapshot needs it.
    func finishWriteWithSnapshots(
        _ draft: ObjectDraft, prior: Version, _ request: OperationRequest, _ client: SessionID
    ) {
        let head = draft.object
        let before = draft.flags.contains(.hasSnapshots) ? store.snapSet(of: head) : SnapSet()
        var set = before
        let size = draft.isStored ? store.size(of: head) ?? 0 : 0
        // The clone that this write may create.
        let clone = head.at(request.context.sequence)
        guard request.context.sequence <= set.sequence || reader.loadOrRestart(.record(clone), for: request, client)
        else {
            return
        }
        var versions = VersionChanges()
        if let errno = cloneIfNeeded(head, size, exists: draft.isStored, for: request, in: &set, &versions) {
            return refuseForFailedClone(request, client, errno: errno, prior: prior)
        }
        let hasRemoved = Self.recordChanges(draft.clientOperations ?? draft.operations, size, in: &set)
        versions.operations += draft.operations
        let isKept = draft.exists || !set.clones.isEmpty
        if isKept {
            if !draft.exists {
                host.occurred(.whiteout)
                versions.operations.append(.touch(head))
            }
            if set != before || hasRemoved || !draft.isStored {
                versions.operations.append(.setAttribute(head, name: Name.snapshotsAttribute, value: set.encoded))
            }
            let flags: ObjectFlags = draft.exists ? [.hasSnapshots] : [.hasSnapshots, .isWhiteout]
            replicator.setInfo(of: head, flags, &versions, modified: request.dialect?.modified)
        }
        replicator.logAndReplicate(
            versions.operations, kind: isKept ? .modify : .delete, prior: prior, outputs: draft.outputs, errno: 0,
            for: request, from: client, after: versions.entries)
    }

    /// Creates the clone that a write requires. Returns an errno if that is impossible: EAGAIN while there are too many
    /// clones, since trimming will remove some; EFBIG when the object's omap is too large for one record.
    private func cloneIfNeeded(
        _ head: ObjectID, _ size: UInt64, exists: Bool, for request: OperationRequest, in set: inout SnapSet,
        _ changes: inout VersionChanges
    ) -> Int32? {
        let made = set.prepareWrite(request.context, exists: exists, size: size, isRemoved: isRemoved)
        guard let made else { return nil }
        guard set.clones.count <= SnapLimits.clones else { return Errno.tryAgain }
        let limit = SnapLimits.clonedOmap
        guard host.omapSize(of: head, limit: limit) <= limit else { return Errno.tooLarge }
        host.occurred(.cloned)
        let clone = head.at(made.id)
        changes.newClone = made
        changes.operations += [
            .clone(head, to: clone),
            .setAttribute(clone, name: Name.snapshotsAttribute, value: made.record.encoded),
            .removeAttribute(clone, name: Name.watchersAttribute),
            .setPGKeys(id, entries: made.record.snaps.map { KeyValue(PGKeys.snapIndexKey($0, clone), .empty) }),
        ]
        replicator.setInfo(of: clone, [.hasSnapshots], &changes, modified: store.objectInfo(of: head).modified)
        changes.entries.append(
            LogEntry(
                kind: .clone, object: clone, version: nextVersion(), prior: store.version(of: clone), request: .none))
        return nil
    }

    /// Refuses a change because its clone cannot be created. A refusal with EAGAIN is not logged.
    private func refuseForFailedClone(_ request: OperationRequest, _ client: SessionID, errno: Int32, prior: Version) {
        guard errno == Errno.tryAgain else {
            return replicator.logOutcome(of: request, client, errno: errno, prior: prior)
        }
        refuseUntilRetry(request, client, errno: errno)
    }

    /// Records which parts of the head no longer match its newest clone. True if one of the operations removes the
    /// head.
    private static func recordChanges(_ operations: [Transaction.Operation], _ size: UInt64, in set: inout SnapSet)
        -> Bool
    {
        var size = size
        var isRemoved = false
        for operation in operations {
            switch operation {
            case .write(_, let offset, let data):
                if offset > size { _ = set.changed(from: size) }
                _ = set.changed(offset: offset, length: UInt64(data.count))
                size = max(size, offset + UInt64(data.count))
            case .zero(_, let offset, let length):
                _ = set.changed(offset: offset, length: length)
            case .truncate(_, let newSize):
                _ = set.changed(from: min(size, newSize))
                size = newSize
            case .remove:
                _ = set.changed(from: 0)
                size = 0
                isRemoved = true
            default: break
            }
        }
        return isRemoved
    }

    /// Restores the object to its state at a snapshot, as one write. Its present state is kept first, if a newer
    /// snapshot needs it.
    func rollBack(to snap: SnapID, _ request: OperationRequest, _ client: SessionID) {
        let head = request.object
        let info = store.objectInfo(of: head)
        let (prior, flags) = (info.version, info.flags)
        func nothing(errno: Int32) {
            replicator.logOutcome(of: request, client, errno: errno, prior: prior, outputs: [.empty])
        }
        guard request.steps.count == 1 else { return nothing(errno: Errno.invalid) }
        guard !isRemoved(snap) else { return nothing(errno: Errno.stale) }
        let exists = prior != .zero && !flags.contains(.isWhiteout)
        var set = flags.contains(.hasSnapshots) ? store.snapSet(of: head) : SnapSet()
        let records = { [self] (clone: SnapID) in store.cloneRecord(of: head.at(clone)) }
        switch set.version(at: snap, headExists: exists, records: records) {
        case .head:
            nothing(errno: 0)
        case .none:
            guard exists else { return nothing(errno: 0) }
            var draft = ObjectDraft(head, exists: true, flags: flags)
            draft.outputs = [.empty]
            draft.append(.remove(head))
            submitDraft(&draft, before: info, request, client)
        case .clone(let id):
            let clone = head.at(id)
            var changes = VersionChanges()
            let size = store.size(of: head) ?? 0
            if let errno = cloneIfNeeded(head, size, exists: exists, for: request, in: &set, &changes) {
                return refuseForFailedClone(request, client, errno: errno, prior: prior)
            }
            host.occurred(.rolledBack)
            let made = changes.newClone
            set.rolledBack(to: id, size: store.size(of: clone) ?? 0) { version in
                if version == made?.id { return made?.record }
                // Ignore the local record of a missing clone. It may predate the trimming of the next older clone, and
                // claim too much overlap.
                return missing[head.at(version)] == nil ? records(version) : nil
            }
            changes.operations.append(.clone(clone, to: head))
            changes.operations.append(
                .setAttribute(head, name: Name.snapshotsAttribute, value: set.encoded))
            if let watchers = host.attribute(Name.watchersAttribute, of: head), exists {
                changes.operations.append(.setAttribute(head, name: Name.watchersAttribute, value: watchers))
            }
            replicator.setInfo(of: head, [.hasSnapshots], &changes)
            replicator.logAndReplicate(
                changes.operations, kind: .modify, prior: prior, outputs: [.empty], errno: 0, for: request,
                from: client, after: changes.entries)
        }
    }
}

/// Changes to the versions of an object in one transaction, and the log entries before the last one.
struct VersionChanges {
    var operations: [Transaction.Operation] = []
    var entries: [LogEntry] = []
    /// The clone that is created.
    var newClone: SnapSet.NewClone?
}
