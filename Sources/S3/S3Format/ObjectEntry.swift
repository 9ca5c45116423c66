import Wire

/// An ETag: the content's MD5, or for a multipart object the MD5 of the parts' MD5s and the number of parts.
public struct EntityTag: Hashable, Sendable, CustomStringConvertible, WireValue {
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
public struct ObjectEntry: Hashable, Sendable, WireRecord {
    /// The combined size and ETag of a static large object's segments. The entry's own size and ETag are those of the
    /// manifest.
    public struct Joined: Hashable, Sendable, WireRecord {
        public var size: UInt64
        public var tag: EntityTag

        public init(size: UInt64, tag: EntityTag) { (self.size, self.tag) = (size, tag) }

        public init(fields: inout Fields<Self>) throws(WireError) {
            size = try fields.next(\.size)
            tag = try fields.next(\.tag)
        }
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

    public init(fields: inout Fields<Self>) throws(WireError) {
        let version = try fields.versioned("an object's entry", supported: 2) { .required($0.isExtended ? 2 : 1) }
        modified = try fields.next(\.modified)
        size = try fields.next(\.size)
        tag = try fields.next(\.tag)
        location = try fields.next(\.location)
        detailBytes = try fields.next(\.detailBytes)
        guard version >= 2 else { return }
        ownStamp = try fields.next(\.ownStamp)
        isNumbered = try fields.next(\.isNumbered)
        isMarker = try fields.next(\.isMarker)
        isEncrypted = try fields.next(\.isEncrypted)
        lock = try fields.next(\.lock)
        revision = try fields.next(\.revision)
        expires = try fields.next(\.expires)
        joined = try fields.next(\.joined)
    }
}
