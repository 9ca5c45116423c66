import Wire

/// Identifies an index shard of a bucket. The first shard is the bucket's own object and has the number 0.
public struct IndexShardID: Identifier {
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
public struct IndexShardRange: Hashable, Sendable {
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
    public struct Move: Hashable, Sendable {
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

    public init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("a leaf's range", supported: Self.version) { r, version throws(WireError) in
            var range = IndexShardRange(of: try UniqueID(from: &r))
            range.start = try r.readBytes(atMost: S3FormatLimits.name)
            range.end = try r.readOptional { r throws(WireError) in try r.readBytes(atMost: S3FormatLimits.name) }
            range.next = try r.readOptional { r throws(WireError) in IndexShardID(try r.readU64()) }
            range.moving = try r.readOptional { r throws(WireError) in
                Move(
                    start: try r.readBytes(atMost: S3FormatLimits.name), other: IndexShardID(try r.readU64()),
                    isArriving: try r.readBool())
            }
            if version >= 2 {
                range.changes = try r.readU64()
                let others = try r.readU64()
                range.moving?.otherChanges = others
            }
            return range
        }
    }

    public var encoded: Bytes {
        .encoding { writer in
            writer.versioned(Self.version) { writer in
                bucket.encode(into: &writer)
                writer.writeBytes(start)
                writer.writeOptional(end) { $0.writeBytes($1) }
                writer.writeOptional(next) { $0.writeU64($1.rawValue) }
                writer.writeOptional(moving) { writer, move in
                    writer.writeBytes(move.start)
                    writer.writeU64(move.other.rawValue)
                    writer.writeBool(move.isArriving)
                }
                writer.writeU64(changes)
                writer.writeU64(moving?.otherChanges ?? 0)
            }
        }
    }
}
