import Wire

/// The kinds of entries in an index shard's omap, by the first byte of their keys.
///
/// An index shard is a RADOS object that indexes a range of a bucket's objects. Its entries sort bytewise by object
/// name, so a listing reads them in order.
public enum IndexShardRow: UInt8, Sendable {
    /// `b`: the content of a small object.
    case content = 0x62
    /// `c`: a setting of the bucket, by name. Only the bucket's own object has these.
    case setting = 0x63
    /// `e`: the entry of an object's current version: what listings show, and the content's location. It alone decides
    /// whether an object exists.
    case entry = 0x65
    /// `g`: unreferenced content, sorted by the time at which it may be removed.
    case garbage = 0x67
    /// `k`: how far the bucket's lifecycle rules have been applied. Only the bucket's own object has it.
    case lifecycle = 0x6b
    /// `l`: a hint to another shard of the bucket, keyed by the end of its range. Only the bucket's own object has
    /// these.
    case shardHint = 0x6c
    /// `n`: the `VersionHistory` of a name.
    case history = 0x6e
    /// `s`: the shard's usage totals, a single omap entry.
    case sums = 0x73
    /// `u`: a multipart upload in progress.
    case upload = 0x75
    /// `v`: the entry of an older version, or of any delete marker, keyed by its `VersionPosition`.
    case version = 0x76
    /// `x`: headers and metadata.
    case details = 0x78

    /// The kinds that are keyed by object name, and so move with a range of names.
    public static let ofNames: [IndexShardRow] = [.content, .entry, .history, .upload, .version, .details]

    /// A key that sorts after all omap entries of this kind.
    public var end: Bytes { Bytes([rawValue + 1]) }

    /// The omap key of this kind for an object name.
    public func key(_ name: Bytes) -> Bytes {
        .encoding(capacity: name.count + 1) { writer in
            writer.writeU8(rawValue)
            writer.writeRaw(name)
        }
    }

    /// The key prefix of this kind.
    public var prefix: Bytes { Bytes([rawValue]) }

    /// The object name in an omap key.
    public static func name(in key: Bytes) -> Bytes { key[min(1, key.count)..<key.count] }
}

/// The limits of the stored format.
public enum S3FormatLimits {
    /// The maximum length of an object key, in bytes.
    public static let name = 1024
    /// The maximum size of content stored inline in the index shard, in bytes.
    public static let content = 2048
    /// The maximum size of an object's headers and metadata, in bytes.
    public static let details = 64 << 10
    /// The maximum number of changes in one request to a shard.
    public static let changes = 1000
    /// The maximum length of an owner's name and other strings, in bytes.
    public static let text = 255
    /// The maximum length of a bucket's name, in bytes.
    public static let bucketName = 256
    /// The maximum size of an encoded entry, in bytes.
    public static let entry = 1024
    /// The maximum number of versions of a name. A shard cannot be split within a name.
    public static let versions: UInt32 = 10_000
    /// The number of versions of a name that may have inline content.
    public static let inlineVersions: UInt32 = 100
    /// Content is encrypted in segments of this many bytes. Each is followed by a tag of `segmentTag` bytes.
    public static let segment: UInt64 = 32 << 10
    public static let segmentTag: UInt64 = 16
}
