import Storage
import Wire

/// The object `run.NUMBER` of a gateway instance. Its omap lists the blocks of 1000 content IDs that are in use.
public enum InstanceRecord {
    /// The name prefix of these objects.
    public static let prefix = "run."
    /// The omap key prefix of the blocks.
    public static let rows = Bytes("r")
    /// The key prefix of the omap entries that list the pools this instance has written to, except `s3.data`. Each key
    /// ends with a pool ID in decimal.
    public static let pools = "p"

    public static func object(_ run: UInt64) -> ObjectName { ObjectName(prefix + String(run, radix: 16)) }

    /// The instance number in an object's name.
    public static func instance(_ object: ObjectName) -> UInt64? {
        Name(object.description).dropping(prefix).flatMap { UInt64($0.text, radix: 16) }
    }

    /// The key of the block that begins at `start`.
    public static func key(_ start: UInt64) -> Bytes {
        .encoding(capacity: 9) { writer in
            writer.writeRaw(rows)
            writer.writeU64(start.byteSwapped)
        }
    }

    /// The first content ID of the block with this omap key.
    public static func start(in key: Bytes) throws(WireError) -> UInt64 {
        var reader = ByteReader(key)
        _ = try reader.readU8()
        return try reader.readU64().byteSwapped
    }
}

/// The object or upload that stored content belongs to. It is an xattr of the content's first piece.
public enum ContentOwner: Hashable, Sendable {
    /// The attribute's name.
    public static let attribute: Name = "of"

    /// The object, in whatever bucket has that name when the content is complete.
    case object(bucket: Name, key: Name)
    /// A part of this upload.
    case part(upload: UInt64)

    public init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        switch try reader.readU8() {
        case 0:
            self = .object(
                bucket: try reader.readName(atMost: S3FormatLimits.bucketName),
                key: try reader.readName(atMost: S3FormatLimits.name))
        case 1: self = .part(upload: try reader.readU64())
        case let other: throw WireError("unknown owner \(other) of a content")
        }
    }

    public var encoded: Bytes {
        .encoding { writer in
            switch self {
            case .object(let bucket, let key):
                writer.writeU8(0)
                writer.writeName(bucket)
                writer.writeName(key)
            case .part(let upload):
                writer.writeU8(1)
                writer.writeU64(upload)
            }
        }
    }
}
