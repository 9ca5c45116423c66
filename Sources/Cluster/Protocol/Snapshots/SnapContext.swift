import Storage
import Wire

/// The snapshots that a writer knows of. This is sent with every write. At the first write after a newer snapshot, the
/// object is cloned.
public struct SnapContext: Hashable, Sendable {
    /// The newest snapshot that the writer knows of, even if it was removed since.
    public let sequence: SnapID
    /// The snapshots that exist, newest first.
    public let snaps: [SnapID]

    /// No snapshots.
    public static let none = SnapContext(sequence: .none)

    private init(sequence: SnapID) {
        self.sequence = sequence
        snaps = []
    }

    /// Nil when the snapshots are not in descending order, are newer than `sequence`, or are more than
    /// `SnapLimits.contextSnaps`.
    public init?(sequence: SnapID, snaps: [SnapID]) {
        guard sequence <= .last, snaps.count <= SnapLimits.contextSnaps, snaps.first.map({ $0 <= sequence }) ?? true,
            snaps.last.map({ $0 > .none }) ?? true, zip(snaps, snaps.dropFirst()).allSatisfy({ $0 > $1 })
        else { return nil }
        self.sequence = sequence
        self.snaps = snaps
    }

    /// True when the writer knows of no snapshot, past or present.
    @inlinable public var isNone: Bool { sequence == .none }

    @inlinable
    public init(from reader: inout ByteReader) throws(WireError) {
        guard try reader.readBool() else {
            self = .none
            return
        }
        try self.init(present: &reader)
    }

    @usableFromInline
    init(present reader: inout ByteReader) throws(WireError) {
        let sequence = SnapID(try reader.readU64())
        let snaps = try reader.readArray(atMost: SnapLimits.contextSnaps) { r throws(WireError) in
            SnapID(try r.readU64())
        }
        guard let context = SnapContext(sequence: sequence, snaps: snaps) else {
            throw WireError("snapshots of a context are out of order")
        }
        self = context
    }

    /// The context as bytes: one byte when there are no snapshots.
    @inlinable
    public func encode(into writer: inout ByteWriter) {
        writer.writeBool(!isNone)
        if !isNone { encodePresent(into: &writer) }
    }

    @usableFromInline
    func encodePresent(into writer: inout ByteWriter) {
        writer.writeU64(sequence.rawValue)
        writer.writeArray(snaps) { $0.writeU64($1.rawValue) }
    }
}

/// An object with all its versions, as returned by `listSnaps`.
public struct ObjectSnapshots: Hashable, Sendable {
    /// A version that is kept for snapshots.
    public struct Clone: Hashable, Sendable {
        /// The clone's ID: the `sequence` in the snap context of the write that created it.
        public var id: SnapID
        /// The snapshots that have this version, newest first.
        public var snaps: [SnapID]
        /// The clone's size in bytes.
        public var size: UInt64
        /// Ranges in which the clone is known to be the same as the next newer version.
        public var overlap: [Range<UInt64>]

        public init(id: SnapID, snaps: [SnapID], size: UInt64, overlap: [Range<UInt64>]) {
            self.id = id
            self.snaps = snaps
            self.size = size
            self.overlap = overlap
        }
    }

    /// The newest snapshot that a write to the object knew of.
    public var sequence: SnapID
    /// The clones, oldest first.
    public var clones: [Clone]
    /// The size of the head in bytes; nil when there is none now.
    public var headSize: UInt64?

    public init(sequence: SnapID, clones: [Clone], headSize: UInt64?) {
        self.sequence = sequence
        self.clones = clones
        self.headSize = headSize
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        sequence = SnapID(try reader.readU64())
        clones = try reader.readArray(atMost: SnapLimits.clones) { r throws(WireError) in
            let id = SnapID(try r.readU64())
            let snaps = try r.readArray(atMost: SnapLimits.contextSnaps) { r throws(WireError) in
                SnapID(try r.readU64())
            }
            let size = try r.readU64()
            let overlap = try r.readArray(atMost: SnapLimits.overlapRanges) { r throws(WireError) in
                let (from, to) = (try r.readU64(), try r.readU64())
                guard from < to else { throw WireError("an empty overlap at \(from)") }
                return from..<to
            }
            return Clone(id: id, snaps: snaps, size: size, overlap: overlap)
        }
        headSize = try reader.readOptional { r throws(WireError) in try r.readU64() }
    }

    public func encode(into writer: inout ByteWriter) {
        writer.writeU64(sequence.rawValue)
        writer.writeArray(clones) { writer, clone in
            writer.writeU64(clone.id.rawValue)
            writer.writeArray(clone.snaps) { $0.writeU64($1.rawValue) }
            writer.writeU64(clone.size)
            writer.writeArray(clone.overlap) { writer, range in
                writer.writeU64(range.lowerBound)
                writer.writeU64(range.upperBound)
            }
        }
        writer.writeOptional(headSize) { $0.writeU64($1) }
    }
}

/// The limits of snapshots.
public enum SnapLimits {
    /// The maximum number of snapshots in one snap context, and so of one image.
    public static let contextSnaps = 1024
    /// The maximum number of clones of one object, including those that are to be trimmed. A write that would make more
    /// waits for the trimming.
    public static let clones = 4096
    /// Bytes that the omap of an object may take in the journal record that clones it. A write that
    /// would have to preserve more is refused with EFBIG.
    public static let clonedOmap = 8 << 20
    /// The granularity in bytes with which versions of an object are compared.
    public static let overlapBlock: UInt64 = 4096
    /// The maximum number of ranges of one overlap: every other block of the largest object.
    public static let overlapRanges = Int(StorageLimits.objectSize / overlapBlock / 2) + 1
    /// Clones that a PG trims at a time.
    public static let trimsInFlight = 2
    /// Ranges of removed snapshots that a PG checks at a time, to confirm that nothing is left of them.
    public static let rangesPerCheck = 64
}
