import Wire

/// The usage totals of an index shard, stored in its omap entry `sums`.
public struct IndexShardUsage: Hashable, Sendable, WireRecord {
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

    /// If the shard has versions, a gateway without versioning support cannot decode its totals. This keeps such a
    /// gateway from splitting or merging the shard.
    public init(fields: inout Fields<Self>) throws(WireError) {
        let version = try fields.versioned("a leaf's sums", supported: 2) { .required($0.versions > 0 ? 2 : 1) }
        objects = try fields.next(\.objects)
        bytes = try fields.next(\.bytes)
        rows = try fields.next(\.rows)
        guard version >= 2 else { return }
        versions = try fields.next(\.versions)
        versionBytes = try fields.next(\.versionBytes)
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
