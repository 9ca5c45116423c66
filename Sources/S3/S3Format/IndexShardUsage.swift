import Wire

/// The usage totals of an index shard, stored in its omap entry `sums`.
public struct IndexShardUsage: Hashable, Sendable {
    /// The number of current objects, and the bytes of their content.
    public var objects: UInt64 = 0
    public var bytes: UInt64 = 0
    /// The bytes that all versions take in this shard's omap.
    public var rows: UInt64 = 0
    /// The number of older versions and delete markers, and the bytes of their content.
    public var versions: UInt64 = 0
    public var versionBytes: UInt64 = 0

    public init() {}

    /// The usage of one version, whose entry is in a row of the kind `entry` or `version`.
    public init(_ entry: ObjectEntry, _ name: Bytes, in kind: IndexShardRow) {
        rows = entry.rowBytes(name)
        if kind == .entry { (objects, bytes) = (1, entry.size) } else { (versions, versionBytes) = (1, entry.size) }
    }

    public init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("a leaf's sums", supported: 2) { r, version throws(WireError) in
            var sums = IndexShardUsage()
            (sums.objects, sums.bytes, sums.rows) = (try r.readU64(), try r.readU64(), try r.readU64())
            if version >= 2 { (sums.versions, sums.versionBytes) = (try r.readU64(), try r.readU64()) }
            return sums
        }
    }

    /// The encoded totals. If the shard has versions, a gateway without versioning support cannot decode its totals.
    /// This keeps such a gateway from splitting or merging the shard.
    public var encoded: Bytes {
        .encoding(capacity: 48) { writer in
            writer.writeRecord(isExtended: versions > 0) { writer in
                for sum in [objects, bytes, rows] { writer.writeU64(sum) }
            } extension: { writer in
                for sum in [versions, versionBytes] { writer.writeU64(sum) }
            }
        }
    }

    public mutating func add(_ other: IndexShardUsage) { combine(other, &+) }
    public mutating func subtract(_ other: IndexShardUsage) { combine(other, &-) }

    private mutating func combine(_ other: IndexShardUsage, _ operation: (UInt64, UInt64) -> UInt64) {
        objects = operation(objects, other.objects)
        bytes = operation(bytes, other.bytes)
        rows = operation(rows, other.rows)
        versions = operation(versions, other.versions)
        versionBytes = operation(versionBytes, other.versionBytes)
    }
}
