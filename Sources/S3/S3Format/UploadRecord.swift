import Storage
import Wire

/// A multipart upload: an attribute of the object `upload.NUMBER`, whose omap lists the parts.
///
/// | key | value |
/// |---|---|
/// | `p` and the part's number | a part |
/// | `m` and an attempt | the manifest of that attempt to complete the upload |
/// | `g`… | parts that were replaced, see `Garbage` |
///
/// It is kept as long as the S3 object that was made from it.
public struct UploadRecord: Hashable, Sendable {
    /// The names of this attribute, and of the one that marks the upload as closed to new parts.
    public static let attribute: Name = "upload"
    public static let closed: Name = "closed"

    public var bucket: UniqueID
    public var key: Name
    /// Milliseconds since 1970.
    public var startTime: UInt64
    /// The headers and metadata of the future object.
    public var details: ObjectDetails
    /// The S3 name of the parts' checksum algorithm; empty for none. The object's checksum covers either the parts'
    /// checksums or the whole content.
    public var checksum = ""
    public var checksumIsOfWhole = false
    /// The lock that the client asked for.
    public var lock = ObjectLock()

    public init(bucket: UniqueID, key: Name, startTime: UInt64, details: ObjectDetails) {
        (self.bucket, self.key, self.startTime, self.details) = (bucket, key, startTime, details)
    }

    static let objectPrefix = "upload."
    /// The RADOS object that stores an upload.
    public static func object(_ number: UInt64) -> ObjectName {
        ObjectName(objectPrefix + String(number, radix: 16))
    }

    public init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("an upload", supported: 2) { r, version throws(WireError) in
            let (bucket, key) = (try UniqueID(from: &r), try r.readName(atMost: S3FormatLimits.name))
            let began = try r.readU64()
            let details = try ObjectDetails(decoding: try r.readBytes(atMost: S3FormatLimits.details))
            var record = UploadRecord(bucket: bucket, key: key, startTime: began, details: details)
            record.checksum = try r.readString(atMost: S3FormatLimits.text)
            record.checksumIsOfWhole = try r.readBool()
            if version >= 2 { record.lock = try ObjectLock(from: &r) }
            return record
        }
    }

    public var encoded: Bytes {
        .encoding { writer in
            writer.writeRecord(isExtended: !lock.isEmpty) { writer in
                bucket.encode(into: &writer)
                writer.writeName(key)
                writer.writeU64(startTime)
                writer.writeBytes(details.encoded)
                writer.writeString(checksum)
                writer.writeBool(checksumIsOfWhole)
            } extension: { writer in
                lock.encode(into: &writer)
            }
        }
    }
}

/// A part of an upload.
public struct PartRecord: Hashable, Sendable {
    /// The MD5.
    public var digest: Bytes
    public var size: UInt64
    /// Never inline, unless the part is empty.
    public var location: ContentLocation
    /// Milliseconds since 1970.
    public var modified: UInt64
    /// In header format; empty for none.
    public var checksum: String

    public init(digest: Bytes, size: UInt64, location: ContentLocation, modified: UInt64, checksum: String) {
        (self.digest, self.size, self.location) = (digest, size, location)
        (self.modified, self.checksum) = (modified, checksum)
    }

    /// The key prefix of part entries.
    public static let prefix = Bytes("p")

    /// The key of a part's omap entry.
    public static func key(_ number: UInt16) -> Bytes {
        .encoding(capacity: 3) { writer in
            writer.writeU8(UInt8(ascii: "p"))
            writer.writeU16(number.byteSwapped)
        }
    }

    /// The part number in an omap key.
    public static func number(in key: Bytes) throws(WireError) -> UInt16 {
        var reader = ByteReader(key)
        _ = try reader.readU8()
        return try reader.readU16().byteSwapped
    }

    public init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("a part of an upload", supported: 1) { r, _ throws(WireError) in
            PartRecord(
                digest: try r.readRaw(16).compacted(), size: try r.readU64(), location: try ContentLocation(from: &r),
                modified: try r.readU64(), checksum: try r.readString(atMost: S3FormatLimits.text))
        }
    }

    public var encoded: Bytes {
        .encoding(capacity: 96) { writer in
            writer.versioned(1) { writer in
                writer.writeRaw(digest)
                writer.writeU64(size)
                location.encode(into: &writer)
                writer.writeU64(modified)
                writer.writeString(checksum)
            }
        }
    }
}

/// The parts that an object consists of, in order.
public struct Manifest: Hashable, Sendable {
    public struct Part: Hashable, Sendable {
        public var number: UInt16
        public var size: UInt64
        public var body: BodyID
        public var order: UInt8
        /// In header format; empty for none.
        public var checksum: String

        public init(number: UInt16, size: UInt64, body: BodyID, order: UInt8, checksum: String) {
            (self.number, self.size, self.body, self.order) = (number, size, body, order)
            self.checksum = checksum
        }
    }

    public var parts: [Part]

    public init(_ parts: [Part]) { self.parts = parts }

    /// The maximum number of parts of an upload.
    public static let partLimit = 10_000

    /// The omap key prefix of manifests.
    public static let prefix = Bytes("m")

    /// The omap key of the manifest for an attempt.
    public static func key(_ attempt: UInt32) -> Bytes {
        .encoding(capacity: 5) { writer in
            writer.writeU8(UInt8(ascii: "m"))
            writer.writeU32(attempt)
        }
    }

    public init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        parts = try reader.versioned("a list of parts", supported: 2) { r, version throws(WireError) in
            var parts = try r.readArray(atMost: Self.partLimit) { r throws(WireError) in
                Part(
                    number: try r.readU16(), size: try r.readU64(), body: try BodyID(from: &r), order: try r.readU8(),
                    checksum: try r.readString(atMost: S3FormatLimits.text))
            }
            for index in parts.indices where version >= 2 {
                parts[index].body.pool = try r.readOptional { r throws(WireError) in PoolID(try r.readI64()) }
            }
            return parts
        }
    }

    public var encoded: Bytes {
        .encoding(capacity: 48 * parts.count + 16) { writer in
            writer.writeRecord(isExtended: parts.contains { $0.body.pool != nil }) { writer in
                writer.writeArray(parts) { writer, part in
                    writer.writeU16(part.number)
                    writer.writeU64(part.size)
                    part.body.encode(into: &writer)
                    writer.writeU8(part.order)
                    writer.writeString(part.checksum)
                }
            } extension: { writer in
                for part in parts { writer.writeOptional(part.body.pool) { $0.writeI64($1.rawValue) } }
            }
        }
    }
}
