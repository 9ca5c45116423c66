import Protocol
import Storage
import Wire

/// The state that the table object stores in addition to the list of leaves.
struct TableState {
    static let key = Bytes("state")

    /// The first log object that a new server must replay.
    var firstLog: UInt64 = 1
    var nextLeaf: UInt64 = 2
    /// The objects that the last checkpoint made obsolete. Some of them might still exist.
    var garbage: [String] = []

    init() {}

    init(decoding value: Bytes) throws(WireError) {
        var reader = ByteReader(value)
        (firstLog, nextLeaf, garbage) = try reader.versioned("file system", supported: 1) { r, _ throws(WireError) in
            (
                try r.readU64(), try r.readU64(),
                try r.readArray(atMost: .max) { r throws(WireError) in try r.readString(atMost: 64) }
            )
        }
    }

    var row: KeyValue {
        let value = Bytes.encoding { writer in
            writer.versioned(1) { w in
                w.writeU64(firstLog)
                w.writeU64(nextLeaf)
                w.writeArray(garbage) { $0.writeString($1) }
            }
        }
        return KeyValue(Self.key, value)
    }
}

extension Leaf {
    static let tableKeyPrefix = UInt8(ascii: "l")

    /// The row that represents this leaf in the table object.
    var tableRow: KeyValue {
        KeyValue(Bytes([Self.tableKeyPrefix] + lower.array), .encoding(capacity: 8) { $0.writeU64(id) })
    }
}

/// A checkpoint writes the changed rows to their leaves. Split or merged leaves go to new objects. One atomic update of
/// the table object then switches to these and trims the log. After a crash at any point, replaying the log over the
/// table's leaves restores all rows.
extension RowStore {
    private struct Plan {
        var writes: [(leaf: Leaf, steps: [ObjectOperation])] = []
        var (added, retired) = ([Leaf](), [Leaf]())
    }

    /// How many objects are written at a time.
    private static let concurrency = 16

    /// Starts a checkpoint. The caller must first send all in-memory changes to the log.
    func beginCheckpoint() {
        precondition(!isCheckpointing && log.pending.isEmpty, "a checkpoint overlaps another, or has unlogged rows")
        isCheckpointing = true
        let plan = rebuildLeaves()
        if log.offset > 0 { log.number += 1 }
        table.garbage =
            (table.firstLog..<log.number).map(logObject) + plan.retired.map { objectName(of: $0) }
        table.firstLog = log.number
        (log.offset, log.bytes, changedLeafBytes) = (0, 0, 0)
        log.awaited = log.sent
        whenDurable { [self] in
            runConcurrently(plan.writes, limit: Self.concurrency) { [self] write, done in
                environment.perform([.tryWhenFull] + write.steps, onMetadata: objectName(of: write.leaf)) {
                    errno, _ in done(errno)
                }
            } then: { [self] errno in
                if errno == 0 { finishCheckpoint(plan) } else { fail("write a leaf", errno) }
            }
        }
    }

    private func finishCheckpoint(_ plan: Plan) {
        var steps: [ObjectOperation] = [.tryWhenFull]
        if !plan.retired.isEmpty { steps.append(.removeOmap(keys: plan.retired.map(\.tableRow.key).sorted())) }
        steps.append(.setOmap(entries: (plan.added.map(\.tableRow) + [table.row]).sorted { $0.key < $1.key }))
        environment.perform(steps, onMetadata: tableObject) { [self] errno, _ in
            guard errno == 0 else { return fail("write \(tableObject)", errno) }
            for write in plan.writes { write.leaf.isWriting = false }
            removeGarbage()
        }
    }

    /// Deletes the obsolete objects. The next checkpoint must wait for the deletion, because it overwrites the list of
    /// these objects.
    func removeGarbage() {
        isCheckpointing = true
        runConcurrently(table.garbage, limit: Self.concurrency) { [self] object, done in
            environment.perform([.remove], onMetadata: object) { errno, _ in done(errno == Errno.noEntry ? 0 : errno) }
        } then: { [self] errno in
            if errno == 0 { isCheckpointing = false } else { fail("remove an old object", errno) }
        }
    }

    /// Splits the changed leaves that are too large, merges small ones, and drops empty ones.
    private func rebuildLeaves() -> Plan {
        var (plan, rebuilt, index) = (Plan(), [Leaf](), 0)
        while index < leaves.count {
            let leaf = leaves[index]
            index += 1
            guard !leaf.changed.isEmpty else {
                rebuilt.append(leaf)
                continue
            }
            guard !leaf.rows.isEmpty || rebuilt.isEmpty else {
                plan.retired.append(leaf)
                continue
            }
            var (group, rows, size) = ([leaf], leaf.rows.count, leaf.size)
            while index < leaves.count, leaves[index].isLoaded, rows + leaves[index].rows.count <= limits.leafRows / 2,
                size + leaves[index].size <= limits.leafBytes / 2
            {
                (rows, size) = (rows + leaves[index].rows.count, size + leaves[index].size)
                group.append(leaves[index])
                index += 1
            }
            if group.count > 1 || rows > 1 && (rows > limits.leafRows || size > limits.leafBytes) {
                let parts = split(group.flatMap(\.rows), from: leaf.lower)
                (plan.retired, plan.added) = (plan.retired + group, plan.added + parts)
                plan.writes += parts.map { ($0, Self.steps(toCreate: $0)) }
                rebuilt += parts
            } else {
                let steps = Self.steps(toUpdate: leaf)
                if !steps.isEmpty { plan.writes.append((leaf, steps)) }
                leaf.changed = [:]
                leaf.rows.compact()
                rebuilt.append(leaf)
            }
        }
        for write in plan.writes { write.leaf.isWriting = true }
        precondition(rebuilt.first?.lower.isEmpty == true, "no leaf covers the first key")
        assert(zip(rebuilt, rebuilt.dropFirst()).allSatisfy { $0.lower < $1.lower }, "the leaves are not sorted")
        leaves = rebuilt
        return plan
    }

    /// Distributes the rows over new leaves. Each leaf is at most three quarters full.
    private func split(_ rows: [KeyValue], from lower: Bytes) -> [Leaf] {
        var (parts, size) = ([[KeyValue]()], 0)
        for row in rows {
            if parts[parts.count - 1].count >= limits.leafRows / 4 * 3 || size >= limits.leafBytes / 4 * 3 {
                parts.append([])
                size = 0
            }
            parts[parts.count - 1].append(row)
            size += PackedRows.size(of: row)
        }
        return parts.enumerated().map { index, part in
            let leaf = Leaf(id: table.nextLeaf, lower: index == 0 ? lower : part[0].key.compacted())
            table.nextLeaf += 1
            leaf.fill(part)
            markUsed(leaf)
            return leaf
        }
    }

    /// The steps that write a new leaf. They must replace any object that an interrupted checkpoint has left under the
    /// same id.
    private static func steps(toCreate leaf: Leaf) -> [ObjectOperation] {
        [.create(exclusive: false), .clearOmap] + (leaf.rows.isEmpty ? [] : [.setOmap(entries: Array(leaf.rows))])
    }

    private static func steps(toUpdate leaf: Leaf) -> [ObjectOperation] {
        var (rows, removed) = ([KeyValue](), [Bytes]())
        for (key, existed) in leaf.changed.sorted(by: { $0.key < $1.key }) {
            if let value = leaf.rows.value(of: key) {
                rows.append(KeyValue(key, value))
            } else if existed {
                removed.append(key)
            }
        }
        return (removed.isEmpty ? [] : [.removeOmap(keys: removed)]) + (rows.isEmpty ? [] : [.setOmap(entries: rows)])
    }
}
