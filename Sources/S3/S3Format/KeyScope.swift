import Wire

/// The permissions of a restricted access key. Such a key cannot change the settings of a bucket.
public struct KeyScope: Hashable, Sendable {
    public enum Right: String, CaseIterable, Sendable {
        case read, list, write, delete
        case deleteVersions = "delete-versions"
    }

    /// The only bucket that the key may access; nil for no such restriction.
    public var bucket: Name?
    /// What the names of objects must begin with.
    public var prefix: Name
    public var rights: Set<Right>

    public init(bucket: Name?, prefix: Name = "", rights: Set<Right>) {
        (self.bucket, self.prefix, self.rights) = (bucket, prefix, rights)
    }

    /// The names of the rights, in a fixed order.
    public var rightNames: [String] { Right.allCases.filter(rights.contains).map(\.rawValue) }

    init(from reader: inout ByteReader) throws(WireError) {
        bucket = try reader.readOptional { r throws(WireError) in try r.readName(atMost: S3FormatLimits.bucketName) }
        prefix = try reader.readName(atMost: S3FormatLimits.name)
        let rightNames = try reader.readArray(atMost: S3FormatLimits.text) { r throws(WireError) in
            try r.readString(atMost: S3FormatLimits.text)
        }
        rights = Set(rightNames.compactMap(Right.init))
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeOptional(bucket) { $0.writeName($1) }
        writer.writeName(prefix)
        writer.writeArray(rightNames) { $0.writeString($1) }
    }
}
