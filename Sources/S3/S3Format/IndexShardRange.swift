import Wire

/// A leaf among those of its bucket. The first one is the bucket's own object and has the number 0.
public struct IndexShardID: Identifier {
    public var rawValue: UInt64
    public init(rawValue: UInt64) { self.rawValue = rawValue }
    /// The leaf that a bucket begins with.
    public static let first = IndexShardID(0)

    /// The object that is this leaf of a bucket.
    public func object(of bucket: Name) -> ObjectName {
        self == .first ? BucketRecord.object(bucket) : ObjectName("leaf.\(String(rawValue, radix: 16))")
    }
}

/// Which objects have their rows in a leaf: an attribute of it. Every request to a leaf checks it, so whoever knows an older state of the
/// bucket finds out.
public struct IndexShardRange: Hashable, Sendable {
    /// The attribute's name.
    public static let attribute: Name = "range"

    /// The bucket, which has another number when it was removed and made again.
    public var bucket: UniqueID
    /// The first name that belongs here.
    public var start: Bytes
    /// The first name that does not any more; nil in the last leaf.
    public var end: Bytes?
    /// The leaf that goes on there.
    public var next: IndexShardID?
    /// The part of the leaf that nobody may change now, as two leaves have it. It reaches to the end.
    public var moving: Move?
    /// How often all this has changed: so nobody takes it for what it was when it has only become the same again.
    public var changes: UInt64 = 0

    /// A part that moves from one leaf to another. Whoever finds it so may finish that: each step can be repeated.
    public struct Move: Hashable, Sendable {
        public var start: Bytes
        /// The leaf that will have it, or that has had it.
        public var other: IndexShardID
        /// True where it comes from there.
        public var isArriving: Bool
        /// For all of a leaf that goes to the one before it: the `changes` of that one when the move began. It takes the leaf
        /// only while it has no others.
        public var otherChanges: UInt64

        public init(start: Bytes, other: IndexShardID, isArriving: Bool, otherChanges: UInt64 = 0) {
            (self.start, self.other, self.isArriving) = (start, other, isArriving)
            self.otherChanges = otherChanges
        }
    }

    /// All names of a bucket.
    public init(of bucket: UniqueID) {
        self.bucket = bucket
        start = .empty
    }

    /// Whether an object of this name has its rows here.
    public func contains(_ name: Bytes) -> Bool { name >= start && end.map { name < $0 } ?? true }

    /// Whether a name belongs to the part that nobody may change now.
    public func isMoving(_ name: Bytes) -> Bool { moving.map { name >= $0.start } ?? false }

    /// 2: with the numbers of changes.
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

/// How much a leaf has: its row of sums.
public struct IndexShardUsage: Hashable, Sendable {
    /// Objects, and the bytes of their contents.
    public var objects: UInt64 = 0
    public var bytes: UInt64 = 0
    /// Bytes of the rows that objects have here.
    public var rows: UInt64 = 0

    /// None.
    public init() {}

    public init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("a leaf's sums", supported: 1) { r, _ throws(WireError) in
            var sums = IndexShardUsage()
            sums.objects = try r.readU64()
            sums.bytes = try r.readU64()
            sums.rows = try r.readU64()
            return sums
        }
    }

    public var encoded: Bytes {
        .encoding(capacity: 32) { writer in
            writer.versioned(1) { writer in for sum in [objects, bytes, rows] { writer.writeU64(sum) } }
        }
    }

    /// The sums with an object of this name.
    public mutating func add(_ entry: ObjectEntry, _ name: Bytes) {
        objects &+= 1
        bytes &+= entry.size
        rows &+= entry.rowBytes(name)
    }

    /// The sums with those of other rows.
    public mutating func add(_ other: IndexShardUsage) {
        objects &+= other.objects
        bytes &+= other.bytes
        rows &+= other.rows
    }

    /// The sums without those of other rows.
    public mutating func subtract(_ other: IndexShardUsage) {
        objects &-= other.objects
        bytes &-= other.bytes
        rows &-= other.rows
    }

    /// The sums without it.
    public mutating func subtract(_ entry: ObjectEntry, _ name: Bytes) {
        objects &-= 1
        bytes &-= entry.size
        rows &-= entry.rowBytes(name)
    }
}
