import Protocol
import Storage
import Wire

/// The log's entries for the objects that members lack, by object. Together with the `ChangeHistory`, they tell which
/// blocks of an outdated copy are still valid.
struct MissedChanges {
    /// The changes of all versions of an object, oldest first, under its head.
    private var changes: [ObjectID: [ObjectChange]] = [:]
    /// The log's tail when reading began, and the last entry that was read.
    private var tail = Version.zero
    private var through = Version.zero

    /// Indexes the log entries that were added since the last call. The index is rebuilt after the log is trimmed, so
    /// it never holds more entries than the log.
    mutating func indexNewEntries(_ log: PGLog, where isWanted: (ObjectID) -> Bool) {
        if log.tail != tail { (changes, tail, through) = ([:], log.tail, log.tail) }
        for entry in log.entries(after: through) where entry.kind != .error && isWanted(entry.object) {
            changes[entry.object.head, default: []].append(ObjectChange(entry))
        }
        through = log.head
    }

    /// The ranges in which an object's version may differ from the base. The base is an earlier state of that object, or
    /// of the head that it was cloned from. Nil if the changes in between are not all known.
    ///
    /// - Parameter mayPass: whether the result may lead past another clone that was made in between. A pushed object
    /// should share its blocks with that clone instead, if it still exists.
    func changedRanges(
        of object: ObjectID, at version: Version, since base: PushBase, after history: ChangeHistory,
        mayPass: (SnapID) -> Bool
    ) -> RangeSet<UInt64>? {
        let earlier = history[object.head], known = max(base.version, earlier.last?.version ?? .zero)
        let later =
            earlier.filter { $0.version > base.version } + (changes[object.head] ?? []).filter { $0.version > known }
        var (blocks, reached) = (BitSet(), base)
        for (index, change) in later.enumerated() {
            if change.kind == .clone, reached.snap == .head {
                guard change.snap == object.snap else {
                    if mayPass(change.snap) { continue } else { return nil }
                }
                // A clone's log entry does not record the head's version, so take it from the head's next entry.
                guard later[index...].first(where: { $0.snap == .head })?.prior == reached.version else { return nil }
                reached = PushBase(snap: change.snap, version: change.version)
            } else if change.snap == reached.snap {
                guard change.kind == .modify, change.follows(reached.version), let changed = change.blocks else {
                    return nil
                }
                blocks.formUnion(changed)
                reached.version = change.version
            }
        }
        // A copy that has the right version, and is to be replaced, cannot be trusted.
        guard reached != base, reached == PushBase(snap: object.snap, version: version) else { return nil }
        let size = PGLimits.blockSize
        return RangeSet(blocks.ranges.map { UInt64($0.lowerBound) * size..<UInt64($0.upperBound) * size })
    }
}

extension BlockSpan {
    /// The blocks of an object that these operations may change; nil if they replace the object or leave it out.
    init?(of object: ObjectID, changedBy operations: [Transaction.Operation]) {
        var (start, end, isNamed) = (StorageLimits.objectSize, UInt64(0), false)
        for operation in operations where operation.object == object {
            isNamed = true
            switch operation {
            case .write(_, let offset, let data):
                (start, end) = (min(start, offset), max(end, offset + UInt64(data.count)))
            case .zero(_, let offset, let length): (start, end) = (min(start, offset), max(end, offset + length))
            case .truncate(_, let size): (start, end) = (min(start, size), StorageLimits.objectSize)
            case .remove, .clone, .cloneRange: return nil
            case .touch, .setAttribute, .removeAttribute, .setOmap, .removeOmap, .removeOmapRange, .clearOmap,
                .setPGKeys, .removePGKeys, .removeGroup:
                break
            }
        }
        guard isNamed else { return nil }
        self.init(touching: min(start, end)..<end)
    }
}
