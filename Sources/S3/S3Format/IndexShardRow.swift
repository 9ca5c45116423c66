import Wire

/// The kinds of rows in a leaf's ordered map, by the byte that their keys begin with.
///
/// A leaf is an object that has the rows of a range of a bucket's objects. Rows are sorted by the names of these, as bytes, so a list reads
/// them in order.
public enum IndexShardRow: UInt8, Sendable {
    /// `b`: the content of a small object.
    case content = 0x62
    /// `e`: what lists show, and where the content is. An object exists when it has this row: nothing else tells.
    case entry = 0x65
    /// `g`: content that no object has any more, by when it is to be removed.
    case garbage = 0x67
    /// `l`: where another leaf of the bucket is, by the end of its range. Only the bucket's own object has them, and they are hints.
    case leaf = 0x6c
    /// `s`: how much the leaf has, a single row.
    case sums = 0x73
    /// `u`: an upload in parts that was begun.
    case upload = 0x75
    /// `x`: headers and metadata.
    case details = 0x78

    /// The rows that belong to the names of objects, and go where these go.
    public static let ofNames: [IndexShardRow] = [.content, .entry, .upload, .details]

    /// Behind all keys of these rows.
    public var end: Bytes { Bytes([rawValue + 1]) }

    /// The key of the row that an object of this name has.
    public func key(_ name: Bytes) -> Bytes {
        .encoding(capacity: name.count + 1) { writer in
            writer.writeU8(rawValue)
            writer.writeRaw(name)
        }
    }

    /// What all keys of these rows begin with.
    public var prefix: Bytes { Bytes([rawValue]) }

    /// The name in a key.
    public static func name(in key: Bytes) -> Bytes { key[min(1, key.count)..<key.count] }
}

/// The limits of what is stored, in one place.
public enum S3FormatLimits {
    /// Bytes of an object's name.
    public static let name = 1024
    /// Bytes of an object's content that the leaf has itself.
    public static let content = 2048
    /// Bytes of headers and metadata of an object.
    public static let details = 64 << 10
    /// Changes of one request to a leaf.
    public static let changes = 1000
    /// Bytes of an owner's name, and of other texts.
    public static let text = 255
}
