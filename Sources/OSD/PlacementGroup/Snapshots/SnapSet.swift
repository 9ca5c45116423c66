import Protocol
import Wire

/// What an object's head records about its older versions. If the object was removed but some versions are still
/// needed, its whiteout keeps this record.
///
/// An older version is a *clone*: the object as it was before the first write that knew of a newer snapshot. Its ID is
/// the sequence of that write's snapshot context. The snapshots that it serves are recorded with the clone itself
/// (`CloneRecord`).
package struct SnapSet: Hashable, Sendable {
    /// The newest snapshot in the context of any write to the object. At an older snapshot that has no clone, the
    /// object did not exist.
    package private(set) var sequence: SnapID
    /// The clones, oldest first.
    package private(set) var clones: [SnapID]
    /// The blocks in which the head is known to equal the newest clone.
    package private(set) var overlap: BlockOverlap

    /// The set of an object without snapshots.
    package init() {
        sequence = .none
        clones = []
        overlap = .nothing
    }

    /// Rebuilds the set from an object's clones when the head's record is lost. Which blocks are equal is no longer
    /// known.
    package init(sequence: SnapID, clones: [SnapID]) {
        self.sequence = sequence
        self.clones = clones
        overlap = .nothing
    }

    /// Which version of an object serves a read.
    package enum Version: Hashable, Sendable {
        case head
        case clone(SnapID)
        /// The object did not exist at the snapshot.
        case none
    }

    /// The version that serves a read at `snap`; `records` returns a clone's record.
    package func version(
        at snap: SnapID, headExists: Bool, records: (SnapID) -> CloneRecord?
    ) -> Version {
        guard let candidate = candidateClone(for: snap) else { return headExists && snap > sequence ? .head : .none }
        return records(candidate)?.snaps.contains(snap) == true ? .clone(candidate) : .none
    }

    /// The only clone that may serve the snapshot; nil when none can.
    package func candidateClone(for snap: SnapID) -> SnapID? {
        snap > sequence ? nil : clones.first { $0 >= snap }
    }

    /// A clone that a write has to make before it changes anything.
    package struct NewClone: Hashable, Sendable {
        package var id: SnapID
        package var record: CloneRecord
    }

    /// Records a write under `context`, before it happens. Returns the clone that the write must create, or nil. `size`
    /// is the object's size. A context older than `sequence` has no effect.
    ///
    /// - Parameter isRemoved: identifies deleted snapshots, for which no clone is created.
    package mutating func prepareWrite(
        _ context: SnapContext, exists: Bool, size: UInt64, isRemoved: (SnapID) -> Bool
    ) -> NewClone? {
        guard context.sequence > sequence else { return nil }
        let known = sequence
        sequence = context.sequence
        guard exists else { return nil }
        let snaps = context.snaps.prefix { $0 > known }.filter { !isRemoved($0) }
        guard !snaps.isEmpty else { return nil }
        let record = CloneRecord(snaps: snaps, overlap: overlap)
        clones.append(context.sequence)
        overlap = BlockOverlap(wholeOf: size)
        return NewClone(id: context.sequence, record: record)
    }

    /// Records a change to a range of the head. True if the range overlapped with the newest clone.
    package mutating func changed(offset: UInt64, length: UInt64) -> Bool {
        overlap.remove(offset: offset, length: length)
    }

    /// Records a change to the head from `offset` on. True if that overlapped with the newest clone.
    package mutating func changed(from offset: UInt64) -> Bool { overlap.remove(from: offset) }

    /// Records a rollback of the head to `clone`, which has `size` bytes.
    package mutating func rolledBack(to clone: SnapID, size: UInt64, records: (SnapID) -> CloneRecord?) {
        overlap = BlockOverlap(wholeOf: size)
        for newer in clones where newer > clone {
            overlap = overlap.intersection(records(newer)?.overlap ?? .nothing)
        }
    }

    /// The effect of trimming on a clone.
    package enum Trim: Hashable, Sendable {
        /// The clone still serves some snapshots.
        case keep(CloneRecord)
        /// The clone serves no snapshot and is removed. The next newer clone, if any, now follows the next older one.
        case remove(newer: SnapID?, CloneRecord?)
    }

    /// Removes deleted snapshots from a clone's record.
    ///
    /// - Parameter records: returns a clone's record; called for the next newer clone.
    package mutating func trim(
        _ clone: SnapID, _ record: CloneRecord, isRemoved: (SnapID) -> Bool, records: (SnapID) -> CloneRecord?
    ) -> Trim {
        let left = record.snaps.filter { !isRemoved($0) }
        guard left.isEmpty else { return .keep(CloneRecord(snaps: left, overlap: record.overlap)) }
        guard let index = clones.firstIndex(of: clone) else { return .remove(newer: nil, nil) }
        clones.remove(at: index)
        let between = index == 0 ? BlockOverlap.nothing : record.overlap
        guard index < clones.count else {
            overlap = overlap.intersection(between)
            return .remove(newer: nil, nil)
        }
        guard var next = records(clones[index]) else { return .remove(newer: nil, nil) }
        next.overlap = next.overlap.intersection(between)
        return .remove(newer: clones[index], next)
    }

    /// Forgets lost clones, whatever snapshots they served. True if the set contained any of them.
    package mutating func forget(_ lost: Set<SnapID>) -> Bool {
        let before = clones
        clones.removeAll { lost.contains($0) }
        if clones.last != before.last { overlap = .nothing }
        return clones.count < before.count
    }

    /// Decodes the result of `encoded`.
    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("snap set", supported: 1) { r, _ throws(WireError) in
            var set = SnapSet()
            set.sequence = SnapID(try r.readU64())
            set.overlap = try BlockOverlap(from: &r)
            set.clones = try r.readArray(atMost: SnapLimits.clones) { r throws(WireError) in SnapID(try r.readU64()) }
            return set
        }
        for (older, newer) in zip(clones, clones.dropFirst()) where older >= newer {
            throw WireError("clone \(newer) after \(older)")
        }
    }

    /// The set as it is kept with the head.
    package var encoded: Bytes {
        .encoding(capacity: 64 + 8 * clones.count) { writer in
            writer.versioned(1) { w in
                w.writeU64(sequence.rawValue)
                overlap.encode(into: &w)
                w.writeArray(clones) { $0.writeU64($1.rawValue) }
            }
        }
    }
}

/// The record that is kept with a clone.
package struct CloneRecord: Hashable, Sendable {
    /// The snapshots that the clone serves, newest first.
    package var snaps: [SnapID]
    /// The blocks in which the clone is known to equal the next older clone.
    package var overlap: BlockOverlap

    package init(snaps: [SnapID], overlap: BlockOverlap) {
        self.snaps = snaps
        self.overlap = overlap
    }

    /// Decodes the result of `encoded`.
    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("clone record", supported: 1) { r, _ throws(WireError) in
            let snaps = try r.readArray(atMost: SnapLimits.contextSnaps) { r throws(WireError) in
                SnapID(try r.readU64())
            }
            return CloneRecord(snaps: snaps, overlap: try BlockOverlap(from: &r))
        }
    }

    /// The record as it is kept with the clone.
    package var encoded: Bytes {
        .encoding(capacity: 64 + 8 * snaps.count) { writer in
            writer.versioned(1) { w in
                w.writeArray(snaps) { $0.writeU64($1.rawValue) }
                overlap.encode(into: &w)
            }
        }
    }
}
