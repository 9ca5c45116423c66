import Protocol
import RADOS
import Storage
import Wire

/// The contents of an image's header.
public struct ImageHeader: Hashable, Sendable {
    /// The image's size.
    public var size: ByteCount
    /// The mapping of image offsets to objects.
    public private(set) var layout: ImageLayout
    /// The name prefix of the data objects.
    public var objectPrefix: String
    /// The data pool, if it differs from the image's pool.
    public package(set) var dataPool: PoolID?
    /// RBD's feature bits.
    public var features: UInt64
    /// The id of the latest snapshot; 0 if there has never been one.
    public var snapshotSequence: UInt64
    /// The creation time; nil if the header does not record it.
    public var created: Timestamp?
    /// A removal has started.
    package var isBeingRemoved = false
    /// The image was made smaller, and clients that were suspended may still use the old size.
    package var isShrinking = false
    /// The image is being rolled back to this snapshot.
    package var rollingBack: SnapID?
    /// A number that changes with every rollback; nil before the first.
    package var lastRollback: UInt64?
    /// Nil unless objects of the image or of an ancestor were given up.
    package private(set) var lostRanges: LostRanges?
    /// The client that changes the image; nil before the first change, and after its owner has closed it.
    public package(set) var owner: ImageOwner?
    /// The Ceph client that owned the image last and has only paused, if no other has taken it since.
    var pausedOwner: ImageOwner?
    /// Who may write.
    package private(set) var attachments = ImageAttachments()
    package private(set) var activePaths = ActivePaths()
    /// The value of `ImageNaming.unformatted`; nil unless the image is a new volume.
    package private(set) var unformatted: Bytes?
    /// True if the header has the mark `ImageNaming.trashed`, which may be outdated.
    var hasTrashMark = false
    /// The size of a deleted parent before it was marked as final; nil for any other image.
    package private(set) var formerSize: ByteCount?
    /// True if the image belongs to a group.
    public package(set) var isInGroup = false
    /// The holder of the current hold, which delays changes briefly.
    var hold: Bytes?
    /// Set if the image is the source or the target of a migration.
    public internal(set) var move: ImageMove?
    /// The pool and id of the original image in a chain of migrations. To its users, this is still the same image.
    public internal(set) var origin: String?
    /// Set if the image is mirrored.
    package var mirror: ImageMirror?
    /// The image's snapshot limit; nil for the general limit.
    public internal(set) var snapshotLimit: UInt64?
    /// The snapshots, the oldest first, including those whose removal has started.
    public internal(set) var snapshots: [ImageSnapshot] = []
    /// The snapshot that the image was cloned from, as long as the image still inherits data from it.
    public package(set) var parent: ImageParent?
    /// The former parent of a recently flattened image. Set while clients that have the image open might still read
    /// from that parent.
    package var flattened: ImageParent?

    /// The parents of the image and of its snapshots.
    package var parents: [ImageParent] {
        ([parent, flattened] + snapshots.map(\.parent)).compactMap(\.self).reduce(into: []) { parents, parent in
            if !parents.contains(where: { $0.isSame(as: parent) }) { parents.append(parent) }
        }
    }

    /// True for a whole-object clone, as `rbd` creates them. Such a clone reads from its parent only where an object
    /// does not exist.
    package var hasWholeObjects: Bool { features & ImageFeature.ownBlocks == 0 }

    /// False if several clients may write at once: the feature `exclusive-lock` is off.
    public var hasExclusiveLock: Bool { features & ImageFeature.withoutLock == 0 }
    /// True if flattening also frees the snapshots from the parent: the feature `deep-flatten` is on.
    package var flattensDeeply: Bool { features & ImageFeature.deepFlatten.rawValue != 0 }
    /// True while librbd imports the image from outside the cluster.
    package var isImporting: Bool { features & ImageFeature.importing != 0 }

    /// True if every writer must ask a witness.
    package var isWitnessed: Bool { features & ImageFeature.witnessed != 0 }
    /// The owner, or the paused owner if there is none.
    var knownOwner: UInt64? { (owner ?? pausedOwner)?.client }

    /// The owner as seen by a client with this attachment; nil if that client is not allowed to write.
    func owner(for attachment: UInt64?) -> ImageOwner? { attachments.allowWrites(of: attachment) ? owner : nil }

    /// A guard that fails if a command is moving the image to the trash, or has done so since the header was read.
    package var trashGuard: ObjectOperation {
        .compareOmap(key: hasTrashMark ? ImageNaming.changing : ImageNaming.trashed, expected: nil)
    }

    /// The parent overlap of each snapshot that has a parent.
    package var overlaps: [SnapID: UInt64] {
        var overlaps: [SnapID: UInt64] = [:]
        for snapshot in snapshots {
            if let parent = snapshot.parent { overlaps[snapshot.id] = parent.overlap.rawValue }
        }
        return overlaps
    }

    /// The parent after the image is resized to `size` bytes. Truncated data never comes back.
    package func parent(within size: ByteCount) -> ImageParent? {
        guard hasWholeObjects, var parent else { return parent?.truncated(to: size) }
        parent.overlap = min(parent.overlap, size)
        return parent
    }

    /// The ranges that may differ from an earlier copy of this snapshot, because their objects were given up.
    package func lostRanges(since snapshot: SnapID) -> RangeSet<UInt64> {
        lostRanges?.changed(since: snapshot) ?? RangeSet()
    }

    /// The entry that records lost ranges for diffs from all snapshots up to `newest`; nil without ranges.
    package func entry(recordingLoss ranges: RangeSet<UInt64>, through newest: SnapID) -> KeyValue? {
        guard !ranges.isEmpty else { return nil }
        var lost = lostRanges ?? LostRanges()
        lost.add(ranges, snapshots: snapshots.map(\.id) + [newest])
        return KeyValue(ImageNaming.lostRanges, lost.encoded)
    }

    /// The snap context for writes.
    package var context: SnapContext {
        SnapContext(sequence: SnapID(snapshotSequence), snaps: snapshots.reversed().map(\.id)) ?? .none
    }

    /// The base-2 logarithm of the object size.
    public var order: UInt8 { layout.order }
    /// The object size in bytes.
    public var objectSize: UInt64 { layout.objectSize }
    /// The number of data objects when the image is fully allocated.
    public var objectCount: UInt64 { layout.objectCount(size.rawValue) }

    /// The size within which the image may have data objects.
    package var dataSize: ByteCount { max(size, formerSize ?? .zero) }

    /// The omap keys that are read from the header.
    static let keys = [
        ImageNaming.size, ImageNaming.order, ImageNaming.objectPrefix, ImageNaming.features,
        ImageNaming.snapshotSequence, ImageNaming.created, ImageNaming.removing, ImageNaming.rollingBack,
        ImageNaming.lastRollback, ImageNaming.shrinking, ImageNaming.owner, ImageNaming.parent, ImageNaming.flattened,
        ImageNaming.snapshotLimit, ImageNaming.group, ImageNaming.hold, ImageNaming.stripeUnit, ImageNaming.stripeCount,
        ImageNaming.move, ImageNaming.origin, ImageNaming.dataPool, ImageNaming.pausedOwner, ImageNaming.trashed,
        ImageNaming.mirror, ImageNaming.attachments, ImageNaming.unformatted, ImageNaming.activePaths,
        ImageNaming.formerSize, ImageNaming.lostRanges,
    ]

    /// The requests that read the header, for `init(decoding:)`.
    static let steps: [ObjectOperation] = [
        .getOmap(keys: keys),
        .listOmap(
            after: .empty, prefix: ImageNaming.snapshotPrefix, limit: UInt32(SnapLimits.contextSnaps)),
    ]

    /// Decodes the outputs of `steps`. Throws an error that says what is wrong with the header.
    package init(decoding outputs: [Bytes]) throws(WireError) {
        try self.init(decoding: outputs.first ?? .empty)
        guard outputs.count > 1 else { throw WireError("the snapshots are missing") }
        var reader = ByteReader(outputs[1])
        let entries = try reader.readArray(atMost: SnapLimits.contextSnaps) { r throws(WireError) in
            try KeyValue(from: &r)
        }
        guard try !reader.readBool() else {
            throw WireError("there are more than \(SnapLimits.contextSnaps) snapshots")
        }
        for entry in entries { snapshots.append(try ImageSnapshot(decoding: entry.value)) }
        snapshots.sort { $0.id < $1.id }
        guard SnapContext(sequence: SnapID(snapshotSequence), snaps: snapshots.reversed().map(\.id)) != nil else {
            throw WireError("snapshots \(snapshots.map(\.id)) are inconsistent with the newest, \(snapshotSequence)")
        }
    }

    package init(size: ByteCount, order: UInt8, objectPrefix: String, created: Timestamp) {
        self.init(size: size, layout: ImageLayout(order: order), objectPrefix: objectPrefix, created: created)
    }

    package init(size: ByteCount, layout: ImageLayout, objectPrefix: String, created: Timestamp) {
        self.size = size
        self.layout = layout
        self.objectPrefix = objectPrefix
        self.created = created
        features = layout.features
        snapshotSequence = 0
    }

    /// Decodes the output of a `getOmap` of `keys`. Throws an error that says what is wrong with the header.
    package init(decoding output: Bytes) throws(WireError) {
        var reader = ByteReader(output)
        let entries = try reader.readArray(atMost: Self.keys.count) { r throws(WireError) in try KeyValue(from: &r) }
        func value(_ key: Bytes) -> ByteReader? { entries.first { $0.key == key }.map { ByteReader($0.value) } }
        func required(_ key: Bytes) throws(WireError) -> ByteReader {
            guard let reader = value(key) else { throw WireError("'\(String(key))' is missing") }
            return reader
        }
        var field = try required(ImageNaming.size)
        size = ByteCount(try field.readU64())
        field = try required(ImageNaming.order)
        let order = try field.readU8()
        field = try required(ImageNaming.objectPrefix)
        objectPrefix = try field.readString(atMost: ObjectName.limit - 17)
        field = try required(ImageNaming.features)
        features = try field.readU64()
        field = try required(ImageNaming.snapshotSequence)
        snapshotSequence = try field.readU64()
        if var field = value(ImageNaming.created) {
            created = Timestamp(seconds: try field.readU32(), nanoseconds: try field.readU32())
        }
        isBeingRemoved = value(ImageNaming.removing) != nil
        isShrinking = value(ImageNaming.shrinking) != nil
        owner = try entries.first { $0.key == ImageNaming.owner }.map { entry throws(WireError) in
            try ImageOwner(decoding: entry.value)
        }
        pausedOwner = try entries.first { $0.key == ImageNaming.pausedOwner }.map { entry throws(WireError) in
            try ImageOwner(decoding: entry.value)
        }
        if let entry = entries.first(where: { $0.key == ImageNaming.attachments }) {
            attachments = try ImageAttachments(decoding: entry.value)
        }
        if let entry = entries.first(where: { $0.key == ImageNaming.activePaths }) {
            activePaths = try ActivePaths(decoding: entry.value)
            activePaths.prune(to: attachments)
        }
        if let entry = entries.first(where: { $0.key == ImageNaming.lostRanges }) {
            lostRanges = try LostRanges(decoding: entry.value)
        }
        unformatted = entries.first { $0.key == ImageNaming.unformatted }?.value
        hasTrashMark = value(ImageNaming.trashed) != nil
        isInGroup = value(ImageNaming.group) != nil
        hold = entries.first { $0.key == ImageNaming.hold }?.value
        move = try entries.first { $0.key == ImageNaming.move }.map { entry throws(WireError) in
            try ImageMove(decoding: entry.value)
        }
        mirror = try entries.first { $0.key == ImageNaming.mirror }.map { entry throws(WireError) in
            try ImageMirror(decoding: entry.value)
        }
        if var field = value(ImageNaming.origin) { origin = try field.readString(atMost: 128) }
        if var field = value(ImageNaming.formerSize) { formerSize = ByteCount(try field.readU64()) }
        if var field = value(ImageNaming.snapshotLimit) { snapshotLimit = try field.readU64() }
        if var field = value(ImageNaming.rollingBack) { rollingBack = SnapID(try field.readU64()) }
        if var field = value(ImageNaming.lastRollback) { lastRollback = try field.readU64() }
        if var field = value(ImageNaming.parent) { parent = try ImageParent(from: &field) }
        if var field = value(ImageNaming.flattened) { flattened = try ImageParent(from: &field) }
        if features & ImageFeature.dataPool.rawValue != 0 {
            field = try required(ImageNaming.dataPool)
            dataPool = PoolID(try field.readI64())
        }
        guard ImageLimits.order.contains(order) else { throw WireError("order \(order) is out of range") }
        layout = ImageLayout(order: order)
        if features & ImageFeature.striping.rawValue != 0 {
            var (unit, count) = (try required(ImageNaming.stripeUnit), try required(ImageNaming.stripeCount))
            let (stripeUnit, stripeCount) = (try unit.readU64(), try count.readU64())
            do throws(RBDError) {
                layout = try ImageLayout(order: order, stripeUnit: stripeUnit, stripeCount: stripeCount)
            } catch { throw WireError(error.description) }
        }
        guard dataSize <= ImageLimits.size.upperBound else { throw WireError("size \(dataSize) is out of range") }
        guard !objectPrefix.isEmpty else { throw WireError("the object prefix is empty") }
        let unknown = features & ~ImageFeature.known
        guard unknown == 0 else {
            throw WireError("features \(String(unknown, radix: 16)) are not known to this version: upgrade it")
        }
    }

    package var entries: [KeyValue] {
        var entries = [
            KeyValue(ImageNaming.size, ImageNaming.number(size.rawValue)),
            KeyValue(ImageNaming.order, .encoding { $0.writeU8(order) }),
            KeyValue(ImageNaming.objectPrefix, ImageNaming.string(objectPrefix)),
            KeyValue(ImageNaming.features, ImageNaming.number(features)),
            KeyValue(ImageNaming.snapshotSequence, ImageNaming.number(snapshotSequence)),
        ]
        if !layout.isStandard {
            entries += [
                KeyValue(ImageNaming.stripeUnit, ImageNaming.number(layout.stripeUnit)),
                KeyValue(ImageNaming.stripeCount, ImageNaming.number(layout.stripeCount)),
            ]
        }
        if let dataPool {
            entries.append(KeyValue(ImageNaming.dataPool, .encoding { $0.writeI64(dataPool.rawValue) }))
        }
        if let parent { entries.append(KeyValue(ImageNaming.parent, parent.encoded)) }
        if let created {
            for key in [ImageNaming.created, ImageNaming.accessed, ImageNaming.modified] {
                entries.append(KeyValue(key, created.encoded))
            }
        }
        return entries
    }
}
