import Wire

/// The unique ID of stored content: the gateway instance that wrote it, and a number that this instance assigned.
public struct BodyID: Hashable, Sendable {
    public var instance: UInt64
    public var number: UInt64

    public init(instance: UInt64, number: UInt64) { (self.instance, self.number) = (instance, number) }

    public init(from reader: inout ByteReader) throws(WireError) {
        instance = try reader.readU64()
        number = try reader.readU64()
    }

    public func encode(into writer: inout ByteWriter) {
        writer.writeU64(instance)
        writer.writeU64(number)
    }

    /// The RADOS object that stores a piece of the content.
    public func object(piece: UInt64) -> ObjectName {
        ObjectName("body.\(String(instance, radix: 16)).\(String(number, radix: 16)).\(String(piece, radix: 16))")
    }
}

/// Where the content of an object is.
public enum ContentLocation: Hashable, Sendable {
    /// Inline in the index shard's omap. An empty object has no content entry.
    case inline
    /// In RADOS objects of its own, cut into pieces of 2^`order` bytes.
    case body(BodyID, order: UInt8)
    /// In the parts listed by one attempt to complete the upload with this number.
    case upload(UInt64, attempt: UInt32)

    public init(from reader: inout ByteReader) throws(WireError) {
        switch try reader.readU8() {
        case 0: self = .inline
        case 1:
            let body = try BodyID(from: &reader)
            let order = try reader.readU8()
            guard (12...27).contains(order) else { throw WireError("pieces of 2^\(order) bytes") }
            self = .body(body, order: order)
        case 2: self = .upload(try reader.readU64(), attempt: try reader.readU32())
        case let other: throw WireError("unknown content location \(other)")
        }
    }

    public func encode(into writer: inout ByteWriter) {
        switch self {
        case .inline: writer.writeU8(0)
        case .body(let body, let order):
            writer.writeU8(1)
            body.encode(into: &writer)
            writer.writeU8(order)
        case .upload(let number, let attempt):
            writer.writeU8(2)
            writer.writeU64(number)
            writer.writeU32(attempt)
        }
    }
}

/// An ETag: the content's MD5, or for a multipart object the MD5 of the parts' MD5s and the number of parts.
public struct EntityTag: Hashable, Sendable, CustomStringConvertible {
    /// 16 bytes.
    public var digest: Bytes
    /// 0 unless the object is multipart.
    public var parts: UInt16

    public init(_ digest: Bytes, parts: UInt16 = 0) { (self.digest, self.parts) = (digest, parts) }

    public init(from reader: inout ByteReader) throws(WireError) {
        digest = try reader.readRaw(16)
        parts = try reader.readU16()
    }

    public func encode(into writer: inout ByteWriter) {
        writer.writeRaw(digest)
        writer.writeU16(parts)
    }

    /// As S3 writes it, without quotes.
    public var description: String { digest.hexadecimal + (parts == 0 ? "" : "-\(parts)") }
}

/// An object's entry in the bucket index. The object exists only if it has one.
public struct ObjectEntry: Hashable, Sendable {
    /// Milliseconds since 1970.
    public var modified: UInt64
    /// Bytes of the content.
    public var size: UInt64
    public var tag: EntityTag
    public var location: ContentLocation
    /// The size of the omap entry with the headers and metadata; 0 if there is none.
    public var detailBytes: UInt32 = 0

    public init(modified: UInt64, size: UInt64, tag: EntityTag, location: ContentLocation) {
        (self.modified, self.size, self.tag, self.location) = (modified, size, tag, location)
    }

    /// Whether the content has an omap entry of its own.
    public var hasContentRow: Bool { location == .inline && size > 0 }

    /// The approximate size of the object's omap entries.
    func rowBytes(_ name: Bytes) -> UInt64 {
        let keys = 1 + (detailBytes > 0 ? 1 : 0) + (hasContentRow ? 1 : 0)
        return UInt64(keys * (name.count + 1)) + 64 + UInt64(detailBytes) + (hasContentRow ? size : 0)
    }

    private static let version: UInt8 = 1

    public init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("an object's entry", supported: Self.version) { r, _ throws(WireError) in
            let (modified, size) = (try r.readU64(), try r.readU64())
            let tag = try EntityTag(from: &r)
            var entry = ObjectEntry(modified: modified, size: size, tag: tag, location: try ContentLocation(from: &r))
            entry.detailBytes = try r.readU32()
            return entry
        }
    }

    public var encoded: Bytes {
        .encoding(capacity: 80) { writer in
            writer.versioned(Self.version) { writer in
                writer.writeU64(modified)
                writer.writeU64(size)
                tag.encode(into: &writer)
                location.encode(into: &writer)
                writer.writeU32(detailBytes)
            }
        }
    }
}
