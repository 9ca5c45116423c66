import Wire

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

/// The entry of an object's version in the bucket index. The version exists only if it has one.
public struct ObjectEntry: Hashable, Sendable {
    /// The combined size and ETag of a static large object's segments. The entry's own size and ETag are those of the
    /// manifest.
    public struct Joined: Hashable, Sendable {
        public var size: UInt64
        public var tag: EntityTag

        public init(size: UInt64, tag: EntityTag) { (self.size, self.tag) = (size, tag) }
    }

    /// Milliseconds since 1970.
    public var modified: UInt64
    /// Bytes of the content, before encryption.
    public var size: UInt64
    public var tag: EntityTag
    public var location: ContentLocation
    /// The size of the omap entry with the headers and metadata; 0 if there is none.
    public var detailBytes: UInt32 = 0

    /// The version's stamp; nil if it is derived from `modified`.
    public var ownStamp: UInt64?
    /// False for the null version.
    public var isNumbered = false
    public var isMarker = false
    public var isEncrypted = false
    public var lock = ObjectLock()
    /// Counts changes of the details, because conditional changes compare only the entry.
    public var revision: UInt32 = 0
    /// When the object expires, in milliseconds since 1970.
    public var expires: UInt64?
    public var joined: Joined?

    public init(modified: UInt64, size: UInt64, tag: EntityTag, location: ContentLocation) {
        (self.modified, self.size, self.tag, self.location) = (modified, size, tag, location)
    }

    /// A delete marker.
    public init(markerAt modified: UInt64) {
        self.init(modified: modified, size: 0, tag: EntityTag(Bytes(repeating: 0, count: 16)), location: .inline)
        isMarker = true
    }

    /// Orders the versions of a name.
    public var stamp: UInt64 { ownStamp ?? modified << VersionID.randomBits }
    public var version: VersionID { isNumbered ? .numbered(stamp) : .null }

    /// Whether the content has an omap entry of its own.
    public var hasContentRow: Bool { location == .inline && size > 0 }

    /// The size of that omap entry's value.
    public var inlineBytes: UInt64 { hasContentRow ? size &+ (isEncrypted ? S3FormatLimits.segmentTag : 0) : 0 }

    /// The approximate size of the version's omap entries.
    func rowBytes(_ name: Bytes) -> UInt64 {
        let keys = 1 + (detailBytes > 0 ? 1 : 0) + (hasContentRow ? 1 : 0)
        return UInt64(keys * (name.count + 1)) + 64 + UInt64(detailBytes) + (hasContentRow ? size : 0)
    }

    private var isExtended: Bool {
        ownStamp != nil || isMarker || isEncrypted || !lock.isEmpty || revision > 0 || expires != nil || joined != nil
    }

    public init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("an object's entry", supported: 2) { r, version throws(WireError) in
            let (modified, size) = (try r.readU64(), try r.readU64())
            let tag = try EntityTag(from: &r)
            var entry = ObjectEntry(modified: modified, size: size, tag: tag, location: try ContentLocation(from: &r))
            entry.detailBytes = try r.readU32()
            guard version >= 2 else { return entry }
            entry.ownStamp = try r.readOptional { r throws(WireError) in try r.readU64() }
            (entry.isNumbered, entry.isMarker) = (try r.readBool(), try r.readBool())
            entry.isEncrypted = try r.readBool()
            entry.lock = try ObjectLock(from: &r)
            entry.revision = try r.readU32()
            entry.expires = try r.readOptional { r throws(WireError) in try r.readU64() }
            entry.joined = try r.readOptional { r throws(WireError) in
                Joined(size: try r.readU64(), tag: try EntityTag(from: &r))
            }
            return entry
        }
    }

    public var encoded: Bytes {
        .encoding(capacity: 112) { writer in
            writer.writeRecord(isExtended: isExtended) { writer in
                writer.writeU64(modified)
                writer.writeU64(size)
                tag.encode(into: &writer)
                location.encode(into: &writer)
                writer.writeU32(detailBytes)
            } extension: { writer in
                writer.writeOptional(ownStamp) { $0.writeU64($1) }
                writer.writeBool(isNumbered)
                writer.writeBool(isMarker)
                writer.writeBool(isEncrypted)
                lock.encode(into: &writer)
                writer.writeU32(revision)
                writer.writeOptional(expires) { $0.writeU64($1) }
                writer.writeOptional(joined) { writer, joined in
                    writer.writeU64(joined.size)
                    joined.tag.encode(into: &writer)
                }
            }
        }
    }
}
