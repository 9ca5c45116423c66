import Protocol
import Storage
import Wire

/// The changes that have left the log of a PG since it was last clean, by object. With them, backfill sends a returning
/// member only the blocks that it has missed.
///
/// Each change states which versions it leads from and to, so it is true whatever happens to the PG later. Members need
/// not agree on the history, and it may have gaps: an object with a gap is sent whole. The writes of one epoch are
/// merged, so the size follows the number of objects.
package struct ChangeHistory {
    /// The changes of all versions of an object, oldest first, under its head.
    private var changes: [ObjectID: [ObjectChange]] = [:]

    private static let maxObjects = 16384
    private static let maxChangesPerObject = 16
    private static let bytesPerTransaction = 64 << 10

    /// The history has the last keys of a PG. An export leaves them out.
    package static var firstKey: Bytes { PGKeys.historyStart }

    var isEmpty: Bool { changes.isEmpty }

    subscript(head: ObjectID) -> [ObjectChange] { changes[head] ?? [] }

    /// Adds entries, oldest first. Returns the keys that have changed, in groups that fit into a transaction.
    mutating func add(_ entries: some Sequence<LogEntry>) -> [[KeyValue]] {
        var changed = Set<ObjectID>()
        for entry in entries where add(entry) { changed.insert(entry.object.head) }
        var (groups, bytes) = ([[KeyValue]](), Self.bytesPerTransaction)
        for entry in changed.sorted().map(encoded) {
            if bytes >= Self.bytesPerTransaction {
                groups.append([])
                bytes = 0
            }
            groups[groups.count - 1].append(entry)
            bytes += entry.key.count + entry.value.count
        }
        return groups
    }

    private mutating func add(_ entry: LogEntry) -> Bool {
        let head = entry.object.head
        guard entry.kind != .error, entry.version > changes[head]?.last?.version ?? .zero else { return false }
        guard changes[head] != nil || changes.count < Self.maxObjects && entry.leavesBlocksOfHead else { return false }
        var known = changes.removeValue(forKey: head) ?? []
        if entry.kind == .delete, entry.object.snap != .head {
            // Nobody needs this clone any more.
            for change in exchange(&known, with: []) where change.snap != entry.object.snap {
                Self.append(change, to: &known)
            }
        } else {
            Self.append(ObjectChange(entry), to: &known)
        }
        changes[head] = known
        return true
    }

    /// A member that returns has usually missed whole epochs, so these stay apart while there is room.
    private static func append(_ change: ObjectChange, to known: inout [ObjectChange]) {
        let isFull = known.count >= maxChangesPerObject
        if isFull || known.last?.version.epoch == change.version.epoch, known[known.count - 1].merge(change) { return }
        if !isFull { known.append(change) }
    }

    // MARK: Keys

    private func encoded(_ head: ObjectID) -> KeyValue {
        let key = Bytes.encoding(capacity: 64) { writer in
            writer.writeRaw(PGKeys.historyStart)
            head.encode(into: &writer)
        }
        return KeyValue(key, .encoding(capacity: 256) { $0.writeArray(self[head]) { $1.encode(into: &$0) } })
    }

    mutating func load(_ entry: KeyValue) throws(WireError) {
        var (key, value) = (ByteReader(entry.key[1..<entry.key.count]), ByteReader(entry.value))
        changes[try ObjectID(from: &key)] = try value.readArray(atMost: Self.maxChangesPerObject) {
            r throws(WireError) in try ObjectChange(from: &r)
        }
    }
}

extension LogEntry {
    /// True if some blocks of an earlier head are still of use after this entry.
    fileprivate var leavesBlocksOfHead: Bool {
        guard kind != .clone else { return true }
        return kind == .modify && object.snap == .head && prior != .zero
            && changed.map { $0.bytes.count < StorageLimits.objectSize } == true
    }
}
