import ClusterMap
import Protocol
import Storage
import Wire

/// Reads the objects in this OSD's store as clients see them: with their versions, snapshots and lost blocks.
///
/// It knows nothing of the PG's state, and never changes the store. In an erasure-coded pool, the stored size and
/// offsets are those of the overlay, so the view translates them with the object's layout.
struct StoreView<Host: PGHost> {
    unowned(unsafe) let host: Host
    /// Zero in a replicated pool.
    private let dataShards: Int
    var isErasureCoded: Bool { dataShards != 0 }

    init(host: Host, erasure: ErasureScheme?) {
        self.host = host
        dataShards = erasure?.dataShards ?? 0
    }

    /// An object's info in this copy; `.none` when it is not there.
    func objectInfo(of object: ObjectID) -> ObjectInfo {
        host.attribute(ObjectInfo.attribute, of: object).map(ObjectInfo.decodeOrStop) ?? .none
    }

    /// The version of an object in this copy; zero when the object does not exist here.
    func version(of object: ObjectID) -> Version { objectInfo(of: object).version }

    @inline(__always)
    func size(of object: ObjectID) -> UInt64? { layoutSummary(of: object)?.size ?? host.size(of: object) }

    /// The parts of a range that are not holes. Lost blocks are among them, so that clients do not mistake them for
    /// zeros.
    func extents(of object: ObjectID, offset: UInt64, length: UInt64) -> [Range<UInt64>] {
        let range = offset..<offset + length
        let stored =
            layout(of: object)?.extents(in: range, dataShards: dataShards)
            ?? host.extents(of: object, offset: offset, length: length)
        guard let lost = lostBlocks(of: object) else { return stored }
        let within = RangeSet(range.clamped(to: 0..<(size(of: object) ?? 0)))
        return Array(lost.intersection(within).union(RangeSet(stored)).ranges)
    }

    /// The version that clients see. A fold does not change it.
    func clientVersion(of object: ObjectID) -> Version {
        let version = version(of: object)
        guard let summary = layoutSummary(of: object), summary.foldVersion == version else { return version }
        return summary.clientVersion
    }

    /// True for attributes that clients may access. The others are internal to the PG.
    func isClientAttribute(_ name: Name) -> Bool {
        name != ObjectInfo.attribute && name != Name.watchersAttribute && name != Name.snapshotsAttribute
            && name != Name.lostBlocksAttribute && !isLayoutAttribute(name)
    }

    // MARK: Snapshots

    /// The head's record of its clones. If it cannot be read, the store is broken and the OSD stops.
    func snapSet(of head: ObjectID) -> SnapSet {
        host.attribute(Name.snapshotsAttribute, of: head).map { Self.snapSet($0, of: head) } ?? SnapSet()
    }

    static func snapSet(_ value: Bytes, of head: ObjectID) -> SnapSet {
        do {
            return try SnapSet(decoding: value)
        } catch {
            preconditionFailure("the snap set of \(head) cannot be read: \(error)")
        }
    }

    /// The record that is kept with a clone; nil when the clone does not exist.
    func cloneRecord(of clone: ObjectID) -> CloneRecord? {
        host.attribute(Name.snapshotsAttribute, of: clone).map { Self.cloneRecord($0, of: clone) }
    }

    private static func cloneRecord(_ value: Bytes, of clone: ObjectID) -> CloneRecord {
        do {
            return try CloneRecord(decoding: value)
        } catch {
            preconditionFailure("the record of clone \(clone) cannot be read: \(error)")
        }
    }

    /// The version of the object that a request refers to.
    func makeDraft(of request: OperationRequest) -> ObjectDraft {
        let head = request.object
        let size = host.size(of: head)
        let headExists = size.map { $0 > 0 || !objectInfo(of: head).flags.contains(.isWhiteout) } ?? false
        guard request.snap != .head else { return ObjectDraft(head, exists: headExists) }
        let version = snapSet(of: head).version(
            at: request.snap, headExists: headExists, records: { cloneRecord(of: head.at($0)) })
        return switch version {
        case .head: ObjectDraft(head, exists: true)
        case .clone(let clone): ObjectDraft(head.at(clone), exists: true)
        case .none: ObjectDraft(head, exists: false)
        }
    }

    /// The encoded list of an object's versions; nil if it has none.
    func encodedVersionList(of head: ObjectID) -> Bytes? {
        let info = objectInfo(of: head)
        let flags = info.flags
        guard info.version != .zero else { return nil }
        let set = flags.contains(.hasSnapshots) ? snapSet(of: head) : SnapSet()
        let overlaps = set.clones.dropFirst().map { cloneRecord(of: head.at($0))?.overlap ?? .nothing } + [set.overlap]
        let clones = zip(set.clones, overlaps).map { id, overlap in
            let size = self.size(of: head.at(id)) ?? 0
            return ObjectSnapshots.Clone(
                id: id, snaps: cloneRecord(of: head.at(id))?.snaps ?? [], size: size,
                overlap: overlap.ranges(upTo: size))
        }
        let size = flags.contains(.isWhiteout) ? nil : self.size(of: head)
        let result = ObjectSnapshots(sequence: set.sequence, clones: clones, headSize: size)
        return .encoding { result.encode(into: &$0) }
    }

    /// The head, and the clones that it lists.
    func listedVersions(of head: ObjectID) -> [ObjectID] { [head] + snapSet(of: head).clones.reversed().map(head.at) }

    // MARK: Layouts

    /// The object's layout; nil if it has none. If the layout cannot be decoded, the store is broken and the OSD stops.
    @inline(__always)
    func layout(of object: ObjectID) -> ObjectLayout? { isErasureCoded ? storedLayout(of: object) : nil }

    private func storedLayout(of object: ObjectID) -> ObjectLayout? {
        do {
            return try ObjectLayout { host.attribute($0, of: object) }
        } catch {
            preconditionFailure("the layout of \(object) cannot be read: \(error)")
        }
    }

    @inline(__always)
    func layoutSummary(of object: ObjectID) -> ObjectLayout.Summary? {
        isErasureCoded ? storedLayoutSummary(of: object) : nil
    }

    private func storedLayoutSummary(of object: ObjectID) -> ObjectLayout.Summary? {
        guard let value = host.attribute(ObjectLayout.attribute, of: object) else { return nil }
        do {
            return try ObjectLayout.Summary(decoding: value)
        } catch {
            preconditionFailure("the layout of \(object) cannot be read: \(error)")
        }
    }

    func isLayoutAttribute(_ name: Name) -> Bool {
        isErasureCoded && (name == ObjectLayout.attribute || name == ObjectLayout.continuation)
    }

    // MARK: Space

    /// The size of a version; nil when it does not exist.
    func versionBytes(of object: ObjectID) -> VersionBytes? {
        guard var bytes = ownBytes(of: object) else { return nil }
        let coded = layout(of: object)?.coded
        bytes.coded = UInt64(coded?.count ?? 0) * PGLimits.blockSize
        guard host.attribute(Name.snapshotsAttribute, of: object) != nil else { return bytes }
        let shared = object.snap == .head ? snapSet(of: object).overlap : cloneRecord(of: object)?.overlap ?? .nothing
        bytes.shared = shared.bytes(upTo: bytes.whole)
        if let coded {
            let blocks = shared.ranges(upTo: bytes.whole).reduce(0) {
                $0 + coded.count(in: ObjectLayout.blocks(of: $1))
            }
            bytes.coded -= min(bytes.coded, UInt64(blocks) * PGLimits.blockSize)
        }
        return bytes
    }

    /// The size of a version, without regard to the others.
    @inline(__always)
    private func ownBytes(of object: ObjectID) -> VersionBytes? {
        guard let summary = layoutSummary(of: object) else {
            return host.size(of: object).map { VersionBytes(whole: $0, replicated: isErasureCoded ? $0 : 0) }
        }
        return VersionBytes(whole: summary.size, replicated: UInt64(summary.overlayBlocks) * PGLimits.blockSize)
    }

    /// The size of a version, for comparison before and after these operations. Omits the shared bytes if they do not
    /// change.
    func versionBytes(of object: ObjectID, changedBy operations: [Transaction.Operation]) -> VersionBytes? {
        let changesVersions = operations.contains { operation in
            if case .setAttribute(_, Name.snapshotsAttribute, _) = operation { true } else { false }
        }
        return changesVersions || isErasureCoded ? versionBytes(of: object) : ownBytes(of: object)
    }

    /// The prefix of `objects` that fits into one deep scrub window. The window is limited because it blocks writes.
    func deepScrubBatch(_ objects: [ObjectID]) -> [ObjectID] {
        var bytes: UInt64 = 0
        let fitting = objects.prefix { object in
            bytes += host.size(of: object) ?? 0
            return bytes <= ScrubLimits.bytes
        }
        return Array(objects.prefix(max(1, fitting.count)))
    }
}
