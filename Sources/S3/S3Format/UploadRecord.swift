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
public struct UploadRecord: Hashable, Sendable, WireRecord {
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

    public init(fields: inout Fields<Self>) throws(WireError) {
        let version = try fields.versioned("an upload", supported: 2) { .required($0.lock.isEmpty ? 1 : 2) }
        bucket = try fields.next(\.bucket)
        key = try fields.next(\.key, atMost: S3FormatLimits.name)
        startTime = try fields.next(\.startTime)
        details = try fields.next(embedded: \.details, atMost: S3FormatLimits.details)
        checksum = try fields.next(\.checksum, atMost: S3FormatLimits.text)
        checksumIsOfWhole = try fields.next(\.checksumIsOfWhole)
        if version >= 2 { lock = try fields.next(\.lock) }
    }
}

/// A part of an upload.
public struct PartRecord: Hashable, Sendable, WireRecord {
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

    public init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("a part of an upload")
        digest = try fields.next(
            \.digest, read: { r throws(WireError) in try r.readRaw(16).compacted() }, write: { $0.writeRaw($1) })
        size = try fields.next(\.size)
        location = try fields.next(\.location)
        modified = try fields.next(\.modified)
        checksum = try fields.next(\.checksum, atMost: S3FormatLimits.text)
    }
}

/// The parts that an object consists of, in order.
public struct Manifest: Hashable, Sendable, WireRecord {
    public struct Part: Hashable, Sendable, WireRecord {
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

        public init(fields: inout Fields<Self>) throws(WireError) {
            number = try fields.next(\.number)
            size = try fields.next(\.size)
            body = try fields.next(\.body)
            order = try fields.next(\.order)
            checksum = try fields.next(\.checksum, atMost: S3FormatLimits.text)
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

    public init(fields: inout Fields<Self>) throws(WireError) {
        let version = try fields.versioned("a list of parts", supported: 2) {
            .required($0.parts.contains { $0.body.pool != nil } ? 2 : 1)
        }
        parts = try fields.next(\.parts, atMost: Self.partLimit)
        for index in parts.indices where version >= 2 {
            parts[index].body.pool = try fields.derived(PoolID?.self) { $0.parts[index].body.pool }
        }
    }
}
