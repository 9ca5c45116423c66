import Wire

/// Identifies an index shard of a bucket. The first shard is the bucket's own object and has the number 0.
public struct IndexShardID: Identifier, WireValue {
    public var rawValue: UInt64
    public init(rawValue: UInt64) { self.rawValue = rawValue }
    /// The only shard of a new bucket.
    public static let first = IndexShardID(0)

    /// The object that stores this shard.
    public func object(of bucket: Name) -> ObjectName {
        self == .first ? BucketRecord.object(bucket) : ObjectName("leaf.\(String(rawValue, radix: 16))")
    }
}

/// The range of object names that an index shard holds, stored as its attribute. Every request to a shard checks it, so
/// a gateway notices when its view of the bucket is stale.
public struct IndexShardRange: Hashable, Sendable, WireRecord {
    /// The attribute's name.
    public static let attribute: Name = "range"

    /// The bucket's ID, which changes when the bucket is removed and created again.
    public var bucket: UniqueID
    /// The first name in the range.
    public var start: Bytes
    /// The first name after the range; nil in the last shard.
    public var end: Bytes?
    /// The shard that starts at `end`.
    public var next: IndexShardID?
    /// The part of the range that is frozen, because two shards hold it. It extends to `end`.
    public var moving: Move?
    /// Counts changes of the range, so that a range that was changed and restored does not compare equal.
    public var changes: UInt64 = 0

    /// A range of names that moves from one shard to another. Any gateway may finish the move: each step is idempotent.
    public struct Move: Hashable, Sendable, WireRecord {
        public var start: Bytes
        /// The destination shard, or the source if `isArriving`.
        public var other: IndexShardID
        /// True if the range moves from `other` to this shard.
        public var isArriving: Bool
        /// For a merge into the preceding shard: the value of that shard's `changes` when the move began. The preceding
        /// shard accepts the omap entries only if its `changes` still has this value.
        public var otherChanges: UInt64

        public init(start: Bytes, other: IndexShardID, isArriving: Bool, otherChanges: UInt64 = 0) {
            (self.start, self.other, self.isArriving) = (start, other, isArriving)
            self.otherChanges = otherChanges
        }

        public init(fields: inout Fields<Self>) throws(WireError) {
            start = try fields.next(\.start, atMost: S3FormatLimits.name)
            other = try fields.next(\.other)
            isArriving = try fields.next(\.isArriving)
            // The range stores this count after its own fields.
            otherChanges = 0
        }
    }

    /// The range of all names of a bucket.
    public init(of bucket: UniqueID) {
        self.bucket = bucket
        start = .empty
    }

    /// Whether this shard holds the object with this name.
    public func contains(_ name: Bytes) -> Bool { name >= start && end.map { name < $0 } ?? true }

    /// Whether a name is in the frozen part.
    public func isMoving(_ name: Bytes) -> Bool { moving.map { name >= $0.start } ?? false }

    /// Version 2 adds the change counts.
    private static let version: UInt8 = 2

    public init(fields: inout Fields<Self>) throws(WireError) {
        let version = try fields.versioned("a leaf's range", supported: Self.version) { _ in .skippable(Self.version) }
        bucket = try fields.next(\.bucket)
        start = try fields.next(\.start, atMost: S3FormatLimits.name)
        end = try fields.next(\.end, atMost: S3FormatLimits.name)
        next = try fields.next(\.next)
        moving = try fields.next(\.moving)
        guard version >= 2 else { return }
        changes = try fields.next(\.changes)
        let otherChanges = try fields.derived(UInt64.self) { $0.moving?.otherChanges ?? 0 }
        moving?.otherChanges = otherChanges
    }
}
