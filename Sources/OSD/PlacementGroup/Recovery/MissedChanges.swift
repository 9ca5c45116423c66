import Protocol
import Storage
import Wire

/// The log's entries for the objects that members lack, by object. They tell which blocks of an outdated copy are
/// still valid.
struct MissedChanges {
    private struct Change {
        let kind: LogEntry.Kind
        let snap: SnapID
        let version: Version
        let prior: Version
        let blocks: BlockSpan?
    }

    /// The changes of all versions of an object, oldest first, under its head.
    private var changes: [ObjectID: [Change]] = [:]
    /// The log's tail when reading began, and the last entry that was read.
    private var tail = Version.zero
    private var through = Version.zero

    /// Indexes the log entries that were added since the last call. The index is rebuilt after the log is trimmed, so
    /// it never holds more entries than the log.
    mutating func indexNewEntries(_ log: PGLog, where isWanted: (ObjectID) -> Bool) {
        if log.tail != tail { (changes, tail, through) = ([:], log.tail, log.tail) }
        for entry in log.entries(after: through) where entry.kind != .error && isWanted(entry.object) {
            changes[entry.object.head, default: []].append(
                Change(
                    kind: entry.kind, snap: entry.object.snap, version: entry.version, prior: entry.prior,
                    blocks: entry.changed))
        }
        through = log.head
    }

    /// The ranges in which an object's version may differ from the base. The base is an earlier state of that object, or
    /// of the head that it was cloned from. Nil if the log does not know.
    ///
    /// - Parameter acrossClones: if false, the result is also nil when another clone was made in between. A pushed
    /// object should share its blocks with that clone.
    func changedRanges(of object: ObjectID, at version: Version, since base: PushBase, acrossClones: Bool = false)
        -> RangeSet<UInt64>?
    {
        let later = (changes[object.head] ?? []).filter { $0.version > base.version }
        // A clone's log entry does not record the head's version, so take it from the head's next entry.
        guard later.first(where: { $0.snap == base.snap })?.prior == base.version else { return nil }
        var (ranges, reached) = (RangeSet<UInt64>(), base)
        for change in later {
            if change.kind == .clone, reached.snap == .head {
                if change.snap == object.snap {
                    reached = PushBase(snap: change.snap, version: change.version)
                } else if !acrossClones {
                    return nil
                }
            } else if change.snap == reached.snap {
                guard change.kind == .modify, change.prior == reached.version, let blocks = change.blocks else {
                    return nil
                }
                ranges.insert(contentsOf: blocks.bytes)
                reached.version = change.version
            }
        }
        return reached == PushBase(snap: object.snap, version: version) ? ranges : nil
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
